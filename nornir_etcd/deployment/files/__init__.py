"""Reads and edits the files that start programs: manifests, units, configuration files."""
