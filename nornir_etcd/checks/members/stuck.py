"""Names the cause that a host shows for an etcd that runs and does not answer."""

import re

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import BOTH, Check, Checks, ClusterState, Finding, MemberState
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.stuck import RESERVED_FILES, ProcessView, Thread
from nornir_etcd.report.figures import plural

_LOG_WRITE = r"pipe_write|sock_alloc_send|unix_|tty_write|wait_woken"
"""The kernel functions in which a write to a full pipe, socket or terminal waits. Go's connections never wait there."""

check = Checks()


def is_full(member: MemberState, state: ClusterState) -> bool:
    """Whether a member only accepts no new connection. It may well take part in the quorum."""
    view = state.observation.processes.get(member.name)
    return isinstance(view, ProcessView) and view.is_full


def _was_inspected(facts: ClusterFacts, member: str) -> bool:
    """Only members whose process runs and does not answer, in commands that change nothing."""
    return member in facts.state.observation.processes


@check.member("member.stuck", BOTH, "critical", only=_was_inspected, needs=Fact.START)
def _check_process(check: Check, member: MemberState) -> Finding:
    """Is the process of a member that does not answer free to work?

    The check reads its limit of open files, the connections to its client port, and its threads. A thread counts as
    blocked if it has not run for a second.

    Cause: A client leaks connections until etcd is at its limit. Or the process is stopped or frozen, waits for a disk,
    or cannot write its log because nothing reads it.

    Remedy: Restart the client that the finding names, or raise the limit of open files. Otherwise continue the process,
    or repair the disk or the program that reads etcd's log. etcd then answers again without a restart.
    """
    view = check.require(check.state.observation.processes[member.name], "its process could not be inspected")
    check = check.showing(open_files=view.open_files, file_limit=view.file_limit, waiting_connections=view.waiting)
    if fault := _blocked(member, view) or _at_limit(member, view):
        return check.critical(fault.reason, fault.remedy)
    return check.ok("its process has files to spare, and no thread is blocked")


def _blocked(member: MemberState, view: ProcessView) -> Fault | None:
    pid = member.host.pid
    if view.is_frozen or any(re.search("refrigerator|freezer", thread.function) for thread in view.threads):
        return Fault("etcd's cgroup is frozen", "find the tool that has paused it, and resume it with that tool")
    if any(thread.state == "T" for thread in view.threads):
        return Fault("etcd is stopped by a signal", f"if nobody needs that, on {member.name}, run `kill -CONT {pid}`")
    if any(thread.state == "t" for thread in view.threads):
        return Fault("a debugger has stopped etcd", f"end the process that /proc/{pid}/status names as TracerPid")
    if waiting := [thread for thread in view.threads if thread.state == "D"]:
        remedy = "see in the kernel's log (`dmesg`) whether the disk hangs, and whether its file system is frozen"
        return Fault(f"etcd waits for a disk: {_describe(waiting)}", remedy)
    if writing := [thread for thread in view.threads if re.search(_LOG_WRITE, thread.function)]:
        remedy = "restart the program that reads its output, such as systemd-journald or the container's runtime"
        return Fault(f"etcd cannot write its log, because nothing reads it: {_describe(writing)}", remedy)
    return None


def _describe(threads: list[Thread]) -> str:
    first = max(threads, key=lambda thread: bool(thread.file))
    function = f" in {first.function}" if first.function != "0" else ""
    return f"{plural(len(threads), 'thread')} blocked{function}{first.file and f' on {first.file}'}"


def _at_limit(member: MemberState, view: ProcessView) -> Fault | None:
    if not view.is_full:
        return None
    facts = [f"{view.open_files} of at most {view.file_limit} files are open ({RESERVED_FILES} are not for clients)"]
    facts += [f"{plural(view.waiting, 'connection')} waiting"] if view.waiting else []
    setting = "LimitNOFILE in its unit" if member.deploy_mode.unit else "its limit of open files"
    remedy = f"find the client with most connections (`ss -tnp`), and restart it; if it needs them, raise {setting}"
    if client := view.client:
        facts.append(f"{client.name} has {client.connections} of {client.total} connections")
        remedy = f"restart the client {client.name}; if it needs its connections, raise {setting}"
    return Fault(f"etcd accepts no new connection: {', '.join(facts)}", remedy)
