"""Builds the survey, the one script that reads a host, and parses its output.

Script and parser share one format: parts between marker lines with a random token, each with its exit code and stderr.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Literal, NamedTuple

from nornir_etcd.deployment.files.pod import MAX_FILE_BYTES
from nornir_etcd.deployment.files.service import WRAPPERS
from nornir_etcd.deployment.runtimes import Runtime
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.deployment.runtimes.systemd import NO_APISERVER
from nornir_etcd.etcd.wal import HEAD_BYTES, member_and_cluster_id
from nornir_etcd.model import apiserver
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.kubespray import host_of
from nornir_etcd.model.observation import (
    ApiServerState,
    DataDirectory,
    FileState,
    HostObservation,
    KeptData,
    Listener,
    Process,
)
from nornir_etcd.model.paths import PURGED_INFIX, REMOVED_INFIX, REPLACED_INFIX, RESTORED_INFIX, Layout
from nornir_etcd.model.selinux import parse_denials
from nornir_etcd.observe.scripts import listeners, processes, targets
from nornir_etcd.observe.scripts.answer import CommandOutput, HostOutput, split, unpack_output, with_packed_output
from nornir_etcd.observe.scripts.boot import boot_script, parse_boot
from nornir_etcd.observe.scripts.preflight import DETAILS, clock_bounds, host_details_script, parse_host_details
from nornir_etcd.observe.scripts.start import parse_start, start_script
from nornir_etcd.settings.addresses import parse_ip
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown
from nornir_etcd.util.shell_scripts import load_scripts

READ_CLOCK = "date +%s.%N"

_KINDS: dict[str, Literal["file", "directory"]] = {
    "regular file": "file",
    "regular empty file": "file",
    "directory": "directory",
}
_YEAR_10000 = 253402300800
"""The start of the year 10000 in seconds since the epoch. Python does not support dates from then on."""
# GNU: stat: cannot statx '/x': No such ...; busybox: stat: can't stat '/x': No such ...
_ABSENT = r"(?m) '(/[^']*)': (?:No such file or directory|Not a directory)$"

_FOLDER = r"(?m)^([^|\n]*)\|([0-7]{1,6})\|([^|\n]*)$"
_PLAIN_PATH = r"(?a)(?:/(?!\.\.?(?:/|$))[\w.+@=,-]+)+"
_WAL_FILE = r"[0-9a-f]{16}-([0-9a-f]{16})\.wal"  # a sequence number, and the raft index at which the file begins
_SOURCE = r" src ([0-9a-fA-F.:]+)"
_ADDRESS = r" inet6? ([0-9a-fA-F.:]+)"

# A data directory that is a mount point may contain lost+found, and the data of a removed member. etcd accepts both: it
# only warns about unknown names (identifyDataDirOrDie in server/etcdmain/etcd.go).
_IGNORED_ENTRIES = (
    rf"lost\+found|member(?:{re.escape(REMOVED_INFIX)}|{re.escape(PURGED_INFIX)})\d{{8}}T\d{{6}}Z(?:-\d+)?"
)
_RESTORE_ENTRIES = (
    rf"member({re.escape(RESTORED_INFIX)}|{re.escape(REPLACED_INFIX)})([\w.-]+)"
    rf"|\.(?:restoring|replay|rehearsal)-[\w.-]+"
)


class Survey(NamedTuple):
    """The parameters for reading one host. `script` builds the shell script, and `parse` reads its output.

    Args:
        paths: paths of etcd's files. Settings allow no paths that a shell would split.
        runtime: the container runtime.
        token: random letters and digits that do not occur in the output.
        address: the member's own address. If it is an IP address, checks whether the host has it.
        peers: addresses of the other members.
        facts: what to read besides that which every observation has.
    """

    paths: Layout
    runtime: Runtime
    token: str
    address: str = ""
    peers: Sequence[str] = ()
    facts: Fact = Fact.INSTALLED

    def script(self) -> str:
        """Return the script (POSIX sh) that reads a host."""
        paths = self.paths
        runtime = self.runtime
        functions = load_scripts(
            "observe/scripts/selinux.sh",
            "observe/scripts/service.sh",
            processes.FUNCTIONS,
            "observe/scripts/survey.sh",
            facts=" ".join(str(fact.name).lower() for fact in self.facts),
            token=self.token,
            observed=" ".join(paths.observed),
            texts=" ".join(paths.texts),
            keys=" ".join(_judged_keys(paths)),
            follows_links="yes" if paths.foreign else "",
            limit=MAX_FILE_BYTES + 1,
            wrappers=" ".join(WRAPPERS),
            unit=paths.unit,
            kept_units=" ".join(paths.kept_units),
            is_service="yes" if paths.deploy_mode.unit else "",
            user=paths.user,
            data=paths.data,
            guard=paths.guard,
            removed=REMOVED_INFIX,
            replaced=REPLACED_INFIX,
            wal_head=HEAD_BYTES,
            processes="yes" if _reads_process(paths) else "",
            is_unlisted="yes" if paths.deploy_mode.is_in_container else "",
            fifths=5 * min(len(self.peers) + 1, 10),
            peers=" ".join(self.peers),
            address=self.address if parse_ip(self.address) else "",
        )
        list_containers = f"list_containers() {{\n{runtime.list_containers()}\n}}"
        list_images = f"list_images() {{ {runtime.list_images()}; }}"
        find_member = f"find_member() {{ {paths.find_member}; }}"
        sections = [listeners.shell_functions(), functions, list_containers, list_images, find_member]
        return with_packed_output("\n".join([*sections, *self._optional_functions(), "survey"]))

    def _optional_functions(self) -> Iterator[str]:
        """Yield the shell functions for the requested facts. The host would have to parse the others in vain."""
        if Fact.PACKAGES in self.facts:
            yield load_scripts("observe/scripts/packages.sh")
        if Fact.EXPOSURE in self.facts:
            yield load_scripts(targets.FUNCTIONS)
        if Fact.START in self.facts:
            yield start_script(self.paths)
        if Fact.BOOT in self.facts:
            yield boot_script(self.paths)
        if self.facts & DETAILS:
            yield host_details_script(self.paths, self.runtime)

    def parse(self, host: str, stdout: bytes, times: tuple[float, float] | None = None) -> HostObservation:
        """Parse the script's output into a host's observation. Missing parts become unknown values.

        Args:
            host: the host's name in the inventory.
            stdout: the script's stdout.
            times: start and end of the query, in seconds since the epoch by the controller's clock.
        """
        paths = self.paths
        runtime = self.runtime
        peers = self.peers
        output = split(unpack_output(stdout), self.token)
        if not {"uid", "clock", "ended"} <= output.keys():
            return HostObservation(
                host=host, error=Unknown(f"{host}: the script that reads the host's state broke off")
            )
        text_parts = {path: output[f"text:{path}"] for path in (*paths.texts, *paths.kept_units, paths.unit)}
        files = _file_states(output, paths)
        texts = {path: part.stdout for path, part in text_parts.items() if not part.code}
        uid = _user_id(output["uid"])
        sockets = _listeners(output)
        process = None
        if not isinstance(sockets, Unknown) and _reads_process(paths):
            running = processes.parse_processes(output["processes"].stdout)
            sockets = processes.with_published(sockets, running)
            process = processes.process_at(self.address, running, sockets)
        containers = output.read(
            "containers",
            runtime.parse_containers,
            "containers of the runtime" if paths.deploy_mode.is_run_by_kubelet else "the service",
        )
        if not isinstance(containers, Unknown):
            containers = paths.deploy_mode.runs(containers, self._process_as_container(process, sockets))
        return HostObservation(
            host=host,
            uid=int(uid) if uid else -1,
            hostname=output["hostname"].stdout.strip(),
            etcd_uid=_user_id(output["user"]) if "user" in output else "0",
            clock=(clock_bounds(output["clock"].stdout) or (0.0,))[0],
            files=files,
            texts=texts,
            public_keys={key: output[f"key:{key}"].stdout for key in _judged_keys(paths) if f"key:{key}" in output},
            containers=containers,
            images=output.read("images", runtime.parse_images, "images of the runtime"),
            data=_data_directory(output, files.get(paths.data), paths),
            data_owners=output.read("owned", lambda text: frozenset(map(int, text.split())), "owners of the data"),
            beside={name: text.rpartition(" ")[2] for name, text in _pairs(output, "beside", "|")},
            packages=dict(_pairs(output, "packages", "|")) if Fact.PACKAGES in self.facts else NOT_READ,
            listeners=sockets,
            process=process,
            sources=_source_addresses(output, peers),
            has_address=_has_address(output),
            addresses=output.read("addresses", lambda text: frozenset(re.findall(_ADDRESS, text)), "addresses"),
            apiserver=_apiserver_state(output, files, texts, paths, runtime),
            host_details=parse_host_details(output, paths, runtime, peers, times),
            has_selinux=not output["selinux"].code,
            denials=parse_denials(output["selinux"].stdout),
            boot=parse_boot(output),
            targets=targets.targets_at(self.address, sockets, output),
            last_start=output.read("start", parse_start) if Fact.START in self.facts else None,
        )

    def _process_as_container(
        self, process: Process | None, sockets: Maybe[tuple[Listener, ...]]
    ) -> Maybe[Container | None]:
        """Describe the member's process as a container, for a host on which no runtime lists it."""
        if isinstance(sockets, Unknown):
            return None
        if process is not None:
            cgroup = next(socket.cgroup for socket in sockets if socket.pid == process.pid)
            pid = str(process.pid)
            return Container(pid, "CONTAINER_RUNNING", pod="", attempt=0, image_id="", created_ns=0, cgroup=cgroup)
        if holders := processes.holders_at(self.address, sockets):
            return Unknown(f"the process on its ports (pid {min(holders)}) does not have {self.paths.database} open")
        return None


def _reads_process(paths: Layout) -> bool:
    """Whether the member's flags come from its process. Our own manifests list them all, and the kubelet obeys."""
    return paths.foreign or not paths.deploy_mode.is_run_by_kubelet


def _judged_keys(paths: Layout) -> list[str]:
    """Return the keys that are compared with their certificates. Kubespray's for other hosts are too many for that."""
    pairs = paths.pairs.items() if paths.foreign else ()
    clients = [key for path, key in pairs if "[" not in path and not host_of(path, paths.certificate)]
    return list(dict.fromkeys((*paths.keys, *clients)))


def _user_id(answer: CommandOutput) -> str:
    """Return the number that `id -u` has printed; empty if it has printed anything else."""
    text = answer.stdout.strip()
    return text if re.fullmatch("[0-9]{1,10}", text) else ""


def _listeners(output: HostOutput) -> Maybe[tuple[Listener, ...]]:
    """Return the listeners on etcd's ports, without an etcd that has ended in the meantime."""
    sockets = output.read("ports", listeners.parse_listeners, "ports")
    if isinstance(sockets, Unknown) or "etcds" not in output:
        return sockets
    return listeners.without_ended_etcd(sockets, output["etcds"].stdout)


def _source_addresses(output: HostOutput, peers: Sequence[str]) -> Maybe[tuple[str, ...]]:
    """Return the addresses that the host uses to connect to its peers, from `ip route get`."""
    text = output["routes"].stdout
    addresses = tuple(dict.fromkeys(re.findall(_SOURCE, text)))
    return addresses if addresses or not peers else Unknown(text.strip()[:80] or "ip route get printed nothing")


def _has_address(output: HostOutput) -> Maybe[bool]:
    """Return whether the host has the member's address: the kernel then has a route of type `local` to it."""
    if "own" not in output:
        return NOT_READ
    route = output["own"]
    if route.code and "RTNETLINK answers" not in route.stderr:  # "No route" is also a valid answer.
        return Unknown(f"ip route get: {route.stderr[:80]}")
    return route.stdout.startswith("local ")


def _file_states(output: HostOutput, paths: Layout) -> dict[str, FileState]:
    """Return the state of each observed path. Omit a path that stat neither describes nor reports as absent."""
    rows = [line.split("|", 5) for line in output["stat"].stdout.splitlines()]
    stat = {row[5]: row for row in rows if len(row) == 6}  # noqa: PLR2004 - the fields of the format
    absent = set(re.findall(_ABSENT, output["stat"].stderr))
    sums = {path: digest for digest, path in _pairs(output, "sums", "  ")}
    links = dict(_pairs(output, "links", "|"))
    behind = {path: real for path, real in _pairs(output, "behind", "|") if re.fullmatch(_PLAIN_PATH, real)}
    folder_owners = _private_folder_owners(output)
    states: dict[str, FileState] = {}
    for path in paths.observed:
        state = None
        if path in stat:
            state = _parse_stat_row(stat[path], sums.get(path, ""), links.get(path))
        elif path in links:  # The link is broken.
            state = FileState(kind="link", target=links[path])
        elif path in absent:
            state = FileState(kind="absent")
        if state is not None:
            closed = _harmless_mode_bits(state, folder_owners.get(path, set()), output)
            states[path] = state._replace(closed=closed, behind=behind.get(path, ""))
    return states


def _private_folder_owners(output: HostOutput) -> dict[str, set[str]]:
    """Return, for each path, the user IDs of the owners of those parent folders that only their owner may enter."""
    rows = [line.split("|") for line in output["above"].stdout.splitlines()]
    modes = re.findall(_FOLDER, output["above"].stdout)
    folders = {folder: owner for folder, mode, owner in modes if not int(mode, 8) & 0o011}
    return {
        row[1]: {owner for folder, owner in folders.items() if row[0].startswith(f"{folder}/")}
        for row in rows
        if len(row) == 2  # noqa: PLR2004 - where it really is, and its path
    }


def _harmless_mode_bits(state: FileState, folder_owners: set[str], output: HostOutput) -> int:
    """Return the permission bits of a file that are harmless, because of a private parent folder or its group.

    Even if these bits are set, only root, the file's owner and etcd's user get access.
    """
    user, _, group = state.owner.partition(":")
    if folder_owners & {"0", user, output["user"].stdout.strip()}:
        return 0o077
    return 0o070 if group and group in {"0", output["group"].stdout.strip()} else 0


def _parse_stat_row(row: list[str], sha256: str, target: str | None) -> FileState | None:
    """Return the state of a path from a row of stat and, for a link, its target; None if the row is invalid."""
    file_type, mode, owner, size, mtime, _ = row
    kind: Literal["file", "directory", "link", "other"] = _KINDS.get(file_type, "other") if target is None else "link"
    try:
        state = FileState(kind, int(mode, 8), owner, int(size), sha256, target or "", float(mtime))
    except ValueError:
        return None
    return state if 0 <= state.mtime < _YEAR_10000 else None


def _pairs(output: HostOutput, name: str, separator: str) -> list[tuple[str, str]]:
    lines = output[name].stdout.splitlines()
    return [(first, second) for first, _, second in (line.partition(separator) for line in lines)]


def _apiserver_state(
    output: HostOutput, files: dict[str, FileState], texts: dict[str, str], paths: Layout, runtime: Runtime
) -> Maybe[ApiServerState | None]:
    """Return the host's API server; None if it is certain that it has neither a manifest nor a running container."""
    parse = partial(runtime.parse_containers, name=apiserver.CONTAINER)
    containers = output.read("containers", parse, "containers of the runtime")
    path = paths.apiserver_manifest
    unreadable = Unknown(f"{path} could not be read")
    if path in texts:
        try:
            return ApiServerState(apiserver.parse_apiserver(texts[path]), containers)
        except ValueError as error:
            return ApiServerState(Unknown(f"{path}: {error}"), containers)
    if path not in files:
        return unreadable
    if files[path].kind != "absent":
        return ApiServerState(unreadable, containers)
    if isinstance(containers, Unknown):
        return None if NO_APISERVER in output["containers"].stdout.splitlines() else containers
    return ApiServerState(None, containers) if any(container.running for container in containers) else None


def _data_directory(output: HostOutput, state: FileState | None, paths: Layout) -> Maybe[DataDirectory]:
    if state is None:
        return Unknown(f"{paths.data} could not be read")
    if state.kind == "absent":
        return DataDirectory("absent", kept=tuple(_kept_data(output["former"].stdout, paths)))
    if output["data"].code or "wal" not in output:
        return Unknown(f"{paths.data} could not be listed")
    names = [name for name in output["data"].stdout.splitlines() if name not in paths.certificates_in_data]
    content = tuple(
        name for name in names if name and not re.fullmatch(rf"{_IGNORED_ENTRIES}|{_RESTORE_ENTRIES}", name)
    )
    data = _present_data(output, paths, content)
    if isinstance(data, Unknown):
        return data
    tokens = [match.groups() for name in names if (match := re.fullmatch(_RESTORE_ENTRIES, name))]
    return data._replace(
        restored=tuple(token for kind, token in tokens if kind == RESTORED_INFIX),
        replaced=tuple(token for kind, token in tokens if kind == REPLACED_INFIX),
        former=tuple(ids for _, ids in _previous_data(output["former"].stdout)),
        kept=tuple(_kept_data(output["former"].stdout, paths)),
    )


def _previous_data(text: str) -> Iterator[tuple[str, tuple[int, int]]]:
    """Yield the folder, and the member and cluster IDs, of all data that was set aside. Skip unreadable WAL files."""
    for line in text.splitlines():
        head, _, folder = line.partition("|")
        with suppress(ValueError):
            yield folder, member_and_cluster_id(bytes.fromhex(head))


def _kept_data(text: str, paths: Layout) -> Iterator[KeptData]:
    pattern = rf"{re.escape(paths.data)}(?:/member)?{re.escape(REMOVED_INFIX)}(\d{{8}}T\d{{6}}Z(?:-\d+)?)(?:/member)?"
    for folder, ids in _previous_data(text):
        if name := re.fullmatch(pattern, folder):
            yield KeptData(name[1], folder, *ids)


def _present_data(output: HostOutput, paths: Layout, content: tuple[str, ...]) -> Maybe[DataDirectory]:
    wal = output["wal"]
    if wal.code:
        return Unknown(f"{paths.guard}/wal could not be read: {wal.stderr or 'no reason given'}")
    dump, _, last_file = wal.stdout.partition("last ")
    name = re.match(_WAL_FILE, last_file)
    index = int(name[1], 16) if name else 0
    try:
        head = bytes.fromhex("".join(dump.split()))
    except ValueError as error:
        return Unknown(f"{paths.guard}/wal could not be read: {error}")
    if not head:
        return _directory_without_wal(content, output["guard"], "it is empty")
    try:
        return DataDirectory("member", *member_and_cluster_id(head), content, least_index=index)
    except ValueError as error:
        return _directory_without_wal(content, output["guard"], str(error))


def _directory_without_wal(content: tuple[str, ...], guard: CommandOutput, damage: str) -> DataDirectory:
    if not content:
        return DataDirectory("empty")
    inside = tuple(f"member/{name}" for name in guard.stdout.splitlines() if name)
    if content == ("member",) and not guard.code and not inside:
        return DataDirectory("guard", content=content)
    return DataDirectory("other", content=content + inside, log_damage=damage if "member/wal" in inside else "")
