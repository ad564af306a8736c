"""Finds the frame that each label belongs to; `match` weighs its name against the picture that it was drawn on."""
