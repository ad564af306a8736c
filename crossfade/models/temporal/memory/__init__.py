"""A memory of key frames, with which a slow frame model need not see every frame of a video.

`light_branch` reads every frame, `carriers` bring the classes of key frames to it, and `module` weighs their votes.
`crossfade.methods.memory` trains them, and `crossfade.inference.remembering` runs them on a video.
"""
