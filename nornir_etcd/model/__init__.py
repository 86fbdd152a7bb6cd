"""The data about a cluster: its expected state, and observations of it."""
