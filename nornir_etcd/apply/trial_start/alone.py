"""Rewrites etcd's arguments, environment and configuration file so that it starts as a new single-member cluster.

Only valid values are replaced, each where it is given. So etcd still rejects what it would reject at a real start, such
as a flag that is also set by a variable.
"""

import re
from collections.abc import Callable, Collection, Mapping

from nornir_etcd.deployment.files.arguments import flag_name, variable_name
from nornir_etcd.deployment.files.config_edit import edited_config
from nornir_etcd.deployment.files.invocation import Invocation
from nornir_etcd.etcd.durations import QUICK_ELECTION
from nornir_etcd.plan.start.differences import LISTEN_FLAGS
from nornir_etcd.settings.addresses import parse_ip

FlagChanges = dict[str, str | None]
"""New flag values by flag name. The value None removes the flag."""

STREAM_OUTPUTS = ("default", "stderr", "stdout")
"""The values of --log-outputs that write to no file and no journal."""
MAX_ELECTION_MS = 50000  # maxElectionMs in server/embed/config.go
_URL = r"(https?://)(\[[^\]]+\]|[^:/\[]+)(:.*)"


def trial_invocation(
    invocation: Invocation, scratch: str, is_local: Callable[[str], bool], kept_logs: Collection[str] = ()
) -> Invocation:
    """Return a copy of etcd's invocation for a trial start: a single-member cluster on loopback, with empty data.

    Args:
        invocation: the arguments, environment and configuration of the member's next start.
        scratch: an empty folder for the data. The caller must provide the returned `config` there, as the file config.
        is_local: returns whether the host has an address. Any other address stays, so that etcd fails on it.
        kept_logs: the files in --log-outputs that the trial may write to.

    Raises:
        ValueError: the configuration file cannot be edited; the message has one line.
    """
    flags = invocation.flags()
    changes = (
        {"data-dir": f"{scratch}/data"}
        | _network_changes(flags, is_local)
        | _logging_changes(flags, kept_logs)
        | _election_changes(flags)
    )
    if flags.get("wal-dir"):
        changes["wal-dir"] = f"{scratch}/wal"
    if not invocation.config_path:
        return _with_flags(invocation, changes)
    edited = invocation._replace(config=edited_config(invocation.config, changes))
    return _with_flags(edited, {"config-file": f"{scratch}/config"})


def _network_changes(flags: Mapping[str, str], is_local: Callable[[str], bool]) -> FlagChanges:
    """Return the flag changes for a single-member cluster. Each host address maps to its own loopback address."""
    loopback: dict[str, str] = {}

    def loopback_url(url: str, flag: str) -> str:
        unused_address = f"127.0.1.{len(loopback) + 1}"
        if url.startswith(("unix:", "unixs:")):  # etcd would remove the socket of the running member
            return f"{url.partition(':')[0].replace('unix', 'http')}://{loopback.setdefault(url, unused_address)}:2379"
        match = re.fullmatch(_URL, url.strip())
        host = match[2].strip("[]") if match else ""
        address = parse_ip(host)
        if flag not in LISTEN_FLAGS:
            moves = True
        # etcd binds to no host name but localhost, except for metrics (checkBindURLs in embed/config.go).
        elif address is None:
            moves = host == "localhost" or flag == "listen-metrics-urls"
        else:
            moves = is_local(host) and not address.is_unspecified
        return f"{match[1]}{loopback.setdefault(host, unused_address)}{match[3]}" if match and moves else url

    advertised = "initial-advertise-peer-urls"
    given = {**dict.fromkeys(("listen-peer-urls", advertised), "http://localhost:2380"), **flags}
    names = [flag for flag in (*LISTEN_FLAGS, advertised) if flag in given]
    urls = {flag: [loopback_url(url, flag) for url in given[flag].split(",")] for flag in names}
    changes: FlagChanges = {flag: ",".join(values) for flag, values in urls.items()}
    changes["initial-cluster"] = ",".join(f"{flags.get('name', 'default')}={url}" for url in urls[advertised])
    if flags.get("initial-cluster-state") == "existing":
        changes["initial-cluster-state"] = "new"
    if not flags.get("initial-cluster"):
        changes |= dict.fromkeys(flag for flag in flags if flag.startswith("discovery"))
    return changes


def is_log_file(output: str) -> bool:
    """Whether a value of --log-outputs is the path of a file."""
    return output not in {"", "systemd/journal", *STREAM_OUTPUTS}


def _logging_changes(flags: Mapping[str, str], kept_logs: Collection[str]) -> FlagChanges:
    """Return the flag changes that make a trial log its start, and keep it out of the member's log files."""
    changes: FlagChanges = {}
    if flags.get("log-level", "").lower() in {"warn", "warning", "error", "dpanic", "panic", "fatal"}:
        changes["log-level"] = "info"
    if flags.get("log-format") == "console":
        changes["log-format"] = "json"
    if "log-package-levels" in flags:
        changes["log-package-levels"] = "embed=INFO"
    for flag in ("log-outputs", "log-output"):
        outputs = (flags.get(flag) or "default").split(",")
        if not set(outputs) <= set(STREAM_OUTPUTS):
            streams = [output if output in STREAM_OUTPUTS else "stderr" for output in outputs]
            changes[flag] = ",".join(dict.fromkeys([*streams, *(output for output in outputs if output in kept_logs)]))
            changes["enable-log-rotation"] = None
    return changes


def _election_changes(flags: Mapping[str, str]) -> FlagChanges:
    """Return the flag changes that shorten elections, unless etcd would refuse the member's own values."""
    times = (flags.get("heartbeat-interval", "100"), flags.get("election-timeout", "1000"))
    if not all(re.fullmatch("[1-9][0-9]{0,5}", time) for time in times):
        return {}
    heartbeat_ms, election_ms = map(int, times)
    is_valid = 5 * heartbeat_ms <= election_ms <= MAX_ELECTION_MS
    return {**QUICK_ELECTION} if is_valid else {}


def _with_flags(invocation: Invocation, changes: FlagChanges) -> Invocation:
    """Return a copy of the invocation with the changes in its arguments and variables. New flags become arguments."""
    program, *arguments = invocation.words
    words = []
    given = set()
    while arguments:
        word = arguments.pop(0)
        name, equals, _ = word.lstrip("-").partition("=")
        if not word.startswith("-") or name not in changes:
            words.append(word)
            continue
        given.add(name)
        if not equals and arguments and not arguments[0].startswith("-"):
            del arguments[0]
        if changes[name] is not None:
            words.append(f"--{name}={changes[name]}")
    variables = dict(variable.partition("=")[::2] for variable in invocation.variables)
    for name in [flag_name(variable) for variable, value in variables.items() if value]:
        if name in changes:
            given.add(name)
            variables[variable_name(name)] = changes[name] or ""
    added = [f"--{name}={value}" for name, value in changes.items() if name not in given and value is not None]
    environment = tuple(f"{name}={value}" for name, value in variables.items())
    return invocation._replace(words=(program, *added, *words), variables=environment)
