"""Check params.yaml and paths.yaml, and hash what results depend on besides them.

    python -m stages.versions

Reads: the user's data, the models that networks start from
Writes: artifacts/versions.json
"""

from crossfade.cli.stages import versions

if __name__ == "__main__":
    versions()
