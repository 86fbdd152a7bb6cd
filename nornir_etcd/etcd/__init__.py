"""Facts about etcd that hold for every cluster: releases, flags, file formats and responses.

What etcd accepts, stores and logs differs even between patch releases, and a member with one unknown flag does not
start. This package keeps that knowledge in tables and parsers, with their sources in etcd's code and changelogs.
Nothing here knows an inventory or a host: the caller passes a release, flags, log lines or the bytes of a file.

>>> from nornir_etcd.etcd.flags import knows_flag
>>> from nornir_etcd.etcd.versions import parse_version
>>> [knows_flag(parse_version(tag), "tls-min-version") for tag in ("3.4.25", "3.5.7", "3.5.8")]
[True, False, True]

Begin with `versions`, `flags` and `answers`. `database` and `raft_log` read a member's data directory, `log` reads its
output, and `keys` explains how Kubernetes names its keys.
"""
