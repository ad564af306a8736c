"""The code of earlier releases that today's crossfade does not need; `crossfade.legacy.names` says who gets it."""
