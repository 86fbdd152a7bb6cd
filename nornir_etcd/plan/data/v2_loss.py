"""Decides whether a restore or recovery drops keys of the v2 API. Both build the new data from the database alone."""

from nornir_etcd.model.backup_manifest import V2_KEYS, BackupManifest
from nornir_etcd.model.fault import Fault
from nornir_etcd.unknown import Maybe, Unknown

_SAVE = "save them from a running member with `curl URL/v2/keys?recursive=true`, and write them again afterwards"


def v2_losses(has_keys: Maybe[bool], manifest: BackupManifest | None = None) -> tuple[Fault, ...]:
    """Return the loss of the keys of the v2 API, if the cluster has any, or had any at the time of the backup.

    Args:
        has_keys: whether the cluster has such keys now.
        manifest: the backup to restore. Since it has the field `lacks`, it shows whether there were any.
    """
    if has_keys is True:
        return (Fault("the keys of the v2 API would be lost, because etcd's database does not have them", _SAVE),)
    if manifest is not None and V2_KEYS in manifest.lacks:
        return (Fault("the backup lacks the keys that the cluster had in the v2 API", ""),)
    if isinstance(has_keys, Unknown) and (manifest is None or "lacks" not in manifest.model_fields_set):
        return (Fault(f"any keys of the v2 API would be lost, and they could not be listed: {has_keys.reason}", ""),)
    return ()
