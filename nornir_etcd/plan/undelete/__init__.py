"""Decides which deleted objects of Kubernetes come back, in which form and in which order."""
