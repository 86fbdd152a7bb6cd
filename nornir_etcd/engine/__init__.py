"""Runs a runbook: observes, plans, applies, checks and reports, on every cluster."""
