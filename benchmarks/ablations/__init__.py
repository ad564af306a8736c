"""What single parts add: `python -m benchmarks.ablations.NAME`."""
