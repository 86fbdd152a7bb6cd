"""Which problems have appeared, changed or ended since the last run? Scheduled jobs report only that. Pure: no I/O."""

from nornir_etcd.report.diff import differences, to_line
from nornir_etcd.report.figures import moment
from nornir_etcd.report.model import Report


def news(before: Report | None, after: Report) -> list[str]:
    """Return the headline of a report, and a line for each problem that is not as before; nothing if all are.

    Figures that differ are no news, and neither is a new leader or version.

    Args:
        before: the report of the last run; None if there was none, so that every problem is new.
        after: the report of this run.
    """
    if before is None:
        return (
            [after.headline, "there is no earlier report, so all problems are new"]
            if after.causes or after.exit_code
            else []
        )
    changes = [change for change in differences(before, after) if change.direction != "changed"]
    if not changes:
        return []
    return [after.headline, f"since {moment(before.started_at)}:", *(f"  {to_line(change)}" for change in changes)]
