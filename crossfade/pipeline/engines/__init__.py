"""What a project's flows and tasks run on: DVC's graph, this machine, Slurm, Ray, and Prefect's server.

Importing these modules loads no torch, so that a flow starts quickly and takes little memory on a login node.
"""
