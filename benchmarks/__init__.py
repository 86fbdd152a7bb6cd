"""Measurements on lab hosts, not tests: `make bench` runs them and writes docs/project/performance.md."""
