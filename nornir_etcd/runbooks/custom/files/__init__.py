"""Loads the Python file that a command runs, and describes a file's errors. Begin reading in `workspace_file`."""
