"""Helpers that know nothing of etcd: text files, YAML, quantities, escaping, shell scripts and threads.

The same kind of input arrives from inventories, command lines and hosts. Each kind has one parser here, so that it has
the same notation and limits everywhere. For example, a size or a duration may always have a unit:

>>> from nornir_etcd.util.quantities import parse_bytes, parse_seconds
>>> parse_bytes("2 KiB"), int(parse_seconds("1h 30min")), parse_bytes("1,500")
(2048, 5400, None)

Begin with `textfile`, through which users' files are read. For YAML, `yaml_document` loads a file, `yaml_writer` writes
a new one, `yaml_text` edits an existing one without reformatting it, and `yaml_errors` describes a mistake in one.
"""
