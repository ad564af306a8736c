"""Pictures, videos and optical flow: reading, writing and estimating them."""
