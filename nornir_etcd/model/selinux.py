"""What SELinux has denied on a host, and which denial explains why etcd does not start."""

import re
from collections.abc import Iterable
from typing import NamedTuple

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.paths import Layout

_RECORD = r"(?m)audit\((\d{1,12}(?:\.\d{1,9})?):\d+\): (.{0,2000})"
_ACCESS = r"avc: +denied +(\{[\w ]+\})"
_QUOTED_FIELDS = r'\b(?:comm|path|name|src|dest|scontext|tcontext|tclass)=(?:"[^"]*"|\S+)'
_CONTAINER_ROOT = r'(?<=path=")/\S*/rootfs(?=/)'
RUNTIME_SECONDS = 10
"""A runtime's denial that does not name etcd only counts for this long after it has created etcd's container."""


class AccessDenial(NamedTuple):
    """An access that SELinux has denied."""

    time: float  # seconds since the epoch, host's clock
    text: str  # the audit record, without the numbers of processes and inodes


def parse_denials(text: str) -> tuple[AccessDenial, ...]:
    """Return the denials in lines of the audit log or of the kernel's log, oldest first."""
    denials = set()
    for time, record in re.findall(_RECORD, text):
        if access := re.search(_ACCESS, record):
            fields = " ".join(re.findall(_QUOTED_FIELDS, re.sub(_CONTAINER_ROOT, "", record)))
            denials.add(AccessDenial(float(time), f"denied {access[1]} for {fields}"))
    return tuple(sorted(denials))


def denial_fault(denials: Iterable[AccessDenial], began: float, paths: Layout) -> Fault | None:
    """Return the last denial that concerns a start of etcd, which began at that time of the host's clock."""
    since = [denial for denial in denials if denial.time >= began]
    by_runtime = [denial for denial in since if denial.time <= began + RUNTIME_SECONDS]
    # A denial to enter a folder only has the last part of its path.
    names = ["etcd", *(f'name="{name}"' for path in (paths.data, paths.etcd) for name in path.split("/") if name)]
    of_etcd = [denial for denial in since if any(name in denial.text for name in names)] or by_runtime
    if not of_etcd:
        return None
    programs = ["/usr/local/bin"] if paths.deploy_mode.uses_host_binaries else []
    compare = " ".join(["restorecon -nRv", paths.data, paths.etcd, paths.definition, *programs])
    remedy = f"on the host, `{compare}` lists wrong labels, and `audit2why -a` says what the policy lacks"
    return Fault(f"SELinux {of_etcd[-1].text}", remedy)
