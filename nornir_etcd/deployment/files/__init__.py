"""Parses and edits the files that start etcd: manifests, units, environment files and configuration files.

A flag can reach etcd as an argument, as an environment variable or as a key in a configuration file, and these files
often belong to another tool. So each parser follows the rules of the program that really reads the file: etcd, systemd
or the kubelet. Each editor parses its own result, and raises ValueError if anything but the requested values has
changed. Comments and formatting stay:

>>> from nornir_etcd.deployment.files.config_edit import edited_config
>>> edited_config("snapshot-count: 10000  # tuned", {"snapshot-count": "5000"})
'snapshot-count: 5000  # tuned'

Begin with `arguments.py`. Then read `pod.py` for static Pods, or `unit.py` and `service.py` for services.
"""
