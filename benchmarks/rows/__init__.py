"""The rows of `benchmarks.accuracy`: table.py defines them, and trial.py runs and scores them."""
