"""Brings deleted objects of Kubernetes back: creates and completes each, and explains a refusal."""
