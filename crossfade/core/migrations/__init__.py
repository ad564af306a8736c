"""Migrations of what earlier releases have stored. `crossfade update` and the reader of models call them."""
