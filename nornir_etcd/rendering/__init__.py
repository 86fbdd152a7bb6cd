"""Renders the manifests and units of members with nornir-jinja2. Planners and checks only get the text."""
