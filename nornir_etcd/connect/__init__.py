"""Connects to the member on a host of the inventory: directly, or through the host's SSH session."""
