"""`crossfade review`: the page on which a person corrects a model by clicks."""
