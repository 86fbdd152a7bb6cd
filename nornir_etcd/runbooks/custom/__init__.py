"""Users' own runbooks: `decorator` and `run` are what they see, the other modules carry it out."""
