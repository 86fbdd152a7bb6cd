"""What single commands add to a run: readings, questions and sequences. Their files in `runbooks/` name them."""
