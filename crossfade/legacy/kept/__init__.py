"""Code that only programs written for earlier releases need; `crossfade.legacy.names` maps their names to it."""
