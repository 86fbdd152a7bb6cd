"""Plans membership changes: which members join, leave or are repaired, and in which order."""
