"""What every other package builds on: errors, files, locks, devices, versions, and the migrations of stored data."""
