"""Accuracy, speed and ablations; README.md has the commands."""
