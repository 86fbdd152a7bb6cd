"""The task `put_file`, which does the work of Ansible's modules `copy` and `template`. Begin with `put.py`.

It is part of the engine because a template sees the whole inventory. `plan/file_change.py` decides what changes, and
`apply/hosts/file.py` reads and writes the file.
"""
