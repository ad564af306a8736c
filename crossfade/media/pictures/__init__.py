"""What the names, formats and pixels of pictures say about them."""
