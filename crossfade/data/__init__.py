"""Data on disk and in memory: manifests, label spaces, clips and batches."""
