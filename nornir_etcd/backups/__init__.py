"""Writes, lists, verifies and prunes backups, and reads snapshots. This package connects to no host of a cluster.

A run can be killed at any moment, and a partial backup must never be mistaken for a usable backup. So a file appears in
a store only when it is complete, and a backup counts only if it has a manifest. The manifest is written last and
removed first. There is no separate index that could disagree with the files.

For example, a backup of the cluster `shop` consists of these files, in the order in which they are written:

    shop/ID.tar.zst   the archive with the snapshot (ID.tar.zst.age if it is encrypted)
    shop/ID.json      the manifest, with the size and SHA-256 of the archive and of each file in it
    shop/ID.proof     the result of the last successful test restore, if there was any

If a run is killed after the first file, no backup is listed, and pruning removes the archive once it is a day old.

Begin reading at `store.py`, then `archive.py` (saving and fetching) and `catalogue.py` (listing and retention).
`snapshot.py` opens snapshots that other tools have saved. The manifest is defined in `model/backup_manifest.py`.
"""
