"""The result of `diagnose`: its fields in `model.py`, and how it is shown."""
