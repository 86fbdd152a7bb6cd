"""Tests of the push script name their runs with these tokens."""

from __future__ import annotations

TOKEN = "20260102T030405Z-0011aabb"  # noqa: S105 - names a push
LATER = "20260102T030406Z-0011aabb"
