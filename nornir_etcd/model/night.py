"""What the last run of `nightly` has left for the verifications until the next one. No plan depends on it."""

from pydantic import AwareDatetime

from nornir_etcd.model.backup_manifest import StoredRecord


class Comparison(StoredRecord):
    """The result of comparing the data of all members."""

    at: AwareDatetime
    member_ids: tuple[str, ...]  # hexadecimal
    problem: str = ""  # how the data differs; empty if it is equal
    remedy: str = ""


class NightRecord(StoredRecord):
    """A run of `nightly` on a cluster."""

    at: AwareDatetime
    parts: tuple[str, ...]  # the parts that were selected, whatever their results were
    untested: str = ""  # why the test restore was skipped; empty if it was not
    untested_remedy: str = ""
    uncompared: str = ""  # why the members' data could not be compared, unless another problem explains that
    comparison: Comparison | None = None  # the last one that had a result, which may be from an earlier night

    @property
    def expects_backups(self) -> bool:
        """Whether the store should get a backup each day. A job that only tests them relies on another one for that."""
        return "backup" in self.parts or "prove" in self.parts
