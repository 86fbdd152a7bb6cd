"""What must not be left when a command has completed: stray files, keys, processes and firewall rules."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab.node import Node
    from tests.steps.stage import Stage

SEARCHED = (
    "/etc/kubernetes /etc/etcd* /etc/systemd/*etcd* /etc/systemd/system/*etcd* /usr/local/bin/*etcd* "
    "/usr/local/lib/etcd* /var/lib/etcd* /var/lib/nornir-etcd* /var/backups/etcd* /run/nornir-etcd*"
)
TEMPORARY = ("/tmp", "/var/tmp")  # noqa: S108 - they are only listed
"""These are read on the host's own disk: if this checkout is in one of them, a host also sees the machine's files."""
LIST = f"""
find {SEARCHED} -path '*/member/*' -type d -prune -o ! -type d -printf '%p\\n' 2>/dev/null
find /var/lib/etcd/member/snap -type f ! -name db ! -name '*.snap' 2>/dev/null
find {SEARCHED} -type f -size -64k -perm /077 -exec grep -l 'PRIVATE KEY' {{}} + 2>/dev/null | sed 's/^/readable key /'
nft list tables | sed 's/^/firewall /'
[ $(pgrep -cx etcd) -le 1 ] || echo 'a second etcd'
pgrep -x 'etcdutl|etcdctl' | sed 's/^/a program of etcd: /'
"""
TIME = r"\d{8}T\d{6}Z"
GENERATION = rf"/etc/kubernetes/pki/etcd/\.\.{TIME}-\w{{8}}/"
ON_HOSTS = (
    r"/etc/kubernetes/manifests/(etcd|kube-apiserver)\.yaml",
    rf"/etc/kubernetes/(etcd\.yaml\.former(-{TIME})?|kube-apiserver\.yaml\.nornir-etcd-{TIME})",
    r"/etc/kubernetes/pki/apiserver-etcd-client(-key)?\.pem",
    rf"(/etc/kubernetes/pki/(etcd/)?|{GENERATION})(ca\.pem|etcd\.pem|etcd-key\.pem|\.\.data)",
    "/run/nornir-etcd/lock",
    r"/var/lib/nornir-etcd-history\.jsonl",
    rf"/etc/systemd/etcd\.service\.former(-{TIME})?",
    rf"/var/lib/etcd(/member)?\.removed-{TIME}/.*",
)
"""Patterns of what a command leaves on purpose."""
AFTER_FAILED_RECOVERY = (rf"/etc/kubernetes/etcd\.yaml\.stopped-{TIME}",)
"""The manifest of a member without data is not put back, since that member would start empty."""
AFTER_EXPIRY = (r"(/etc/kubernetes/pki/etcd|certs/\w+(/authorities/etcd-\w+)?)/ca\.(pem|crt)\.former",)
"""An expired CA stays beside the new one, on the hosts and on the controller."""
AFTER_ADOPTION = (r"certs/\w+/former-[\dTZ.]+/(ca|client)(-key)?\.pem",)
"""The controller keeps the CA that it had before, and its certificate."""
ON_CONTROLLER = (
    r"(config|hosts|groups|defaults)\.yaml|nornir\.log|out|err|report\.json|events\.jsonl",
    r"certs/\w+/(\.gitignore|\.lock|trust\.json)",
    r"certs/\w+/(client|(authorities/etcd-\w+/)?ca|(members|apiservers)/node-\d)(-key)?\.pem",
    r"certs/\w+/(members|apiservers)/node-\d\.replaces",
    r"backups/(\w+/)?\.gitignore",
    r"\.nightly/\.gitignore|(\.nightly|backups)/\w+/nightly\.last",
    rf"backups/\w+/({TIME}\.(json|proof|tar\.zst)|[0-9a-f]{{1,16}}\.start)",  # an ID is not padded
)


def listed(node: Node) -> set[str]:
    """Return the files of a host where commands write, and a line for each other thing that may be left."""
    temporary = {
        f"{top}/{path.relative_to(node.disk.machine_path(top))}"
        for top in TEMPORARY
        for path in node.disk.machine_path(top).rglob("*")
        if not path.is_dir()
    }
    return temporary | set(node.run(LIST, check=False).stdout.splitlines())


def leftovers(stage: Stage, before: dict[str, set[str]], kept: tuple[str, ...]) -> Iterator[str]:
    """Yield what is left that was not there before the command, and that it does not leave on purpose.

    `kept` has the patterns of what only this case may leave.
    """
    meant = (*ON_HOSTS, *kept)
    for host in stage.running:
        now = listed(stage.lab.node(host))
        new = now - before.get(host, set())
        yield from (f"{host}: {line}" for line in sorted(new) if not _is_meant(line, meant))
        if len(generations := {match[0] for line in now if (match := re.match(GENERATION, line))}) > 1:
            yield f"{host}: keys of more than one generation: {sorted(generations)}"
    folder = stage.workspace.directory
    for path in sorted(folder.rglob("*")):
        name = str(path.relative_to(folder))
        if path.is_file() and name not in before.get("", ()) and not _is_meant(name, (*ON_CONTROLLER, *kept)):
            yield f"controller: {name}"
        if path.is_file() and b"PRIVATE KEY" in path.read_bytes() and path.stat().st_mode & 0o077:
            yield f"controller: readable key {name}"


def present(stage: Stage) -> dict[str, set[str]]:
    """Return what is on each host, and under the empty name what is in the workspace."""
    folder = stage.workspace.directory
    on_hosts = {host: listed(stage.lab.node(host)) for host in stage.running}
    return on_hosts | {"": {str(path.relative_to(folder)) for path in folder.rglob("*")}}


def _is_meant(line: str, patterns: tuple[str, ...]) -> bool:
    return any(re.fullmatch(pattern, line) for pattern in patterns)
