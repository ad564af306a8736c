"""How the frozen transformer that teachers and students share is run."""
