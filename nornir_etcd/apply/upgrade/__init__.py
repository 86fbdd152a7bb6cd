"""Upgrades and downgrades members. `rehearsal` tries a release on a copy of the data, and `member` switches to it."""
