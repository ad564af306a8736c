"""What a person has said about the footage, and how a teacher learns from it, in `adapt` and in projects alike.

- `file` stores the answers, and `marks` says what each covers after the later ones.
- `frames` has the rule by which an answer finds its frame, and `locating` applies it to a target and its videos.
- `correction` spreads the answers to all that looks alike, and `learning` trains the teacher's head on that.
- `questions` chooses what to ask next, and `lesson` is the state behind the page of `crossfade review`.
"""
