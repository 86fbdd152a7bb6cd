"""The one command that reads a host, run by real shells on a real tree, and the reading of its answer.

`crictl` is a fake here: it prints what a real one printed (tests/data/crictl). The lab's tests run it on hosts.
"""

from __future__ import annotations

import gzip
import hashlib
import os
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from nornir_etcd.deployment.modes import DEPLOY_MODES
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import DataDirectory, FileState, HostObservation
from nornir_etcd.model.paths import layout
from nornir_etcd.observe.scripts.survey import Survey
from nornir_etcd.unknown import Unknown
from tests.effort import SHELLS, examples
from tests.mentions import Mentions
from tests.unit.builders import make_layout
from tests.unit.etcd.wal_files import wal
from tests.unit.observe.scripts.hosts import (
    CLUSTER_ID,
    CONTAINERD,
    IMAGE,
    NODE_ID,
    RECORDED,
    TOKEN,
    TOOLS,
    Tree,
    answer,
)


@pytest.mark.parametrize("mode", DEPLOY_MODES)
def test_the_script_fits_into_the_packet_that_follows_its_request(mode: str) -> None:
    """A longer one waits a round trip: see `Transport.start_command`. 2 KiB are left for sudo and for longer paths."""
    settings = make_layout("/etc/kubernetes/pki", "/etc/kubernetes", "/var/lib/etcd").deploy_mode.settings
    paths = layout(settings.model_copy(update={"etcd_deploy_mode": mode, "container_runtime": "docker"}))
    script = Survey(paths, paths.deploy_mode.runtime, TOKEN, facts=Fact.ALL).script()
    assert len(gzip.compress(script.encode())) < 30 * 1024


@pytest.fixture
def tree(tmp_path: Path) -> Tree:
    return Tree(tmp_path)


@pytest.mark.parametrize("shell", SHELLS)
def test_a_host_with_nothing_on_it_is_read_whole(shell: str, tree: Tree) -> None:
    tree.shell = shell
    tree.containers = "cat ps-none.json"
    seen = tree.survey()
    assert seen.error is None
    assert (seen.host, seen.uid, seen.hostname) == ("node-1", os.getuid(), os.uname().nodename)
    assert seen.clock > 1.7e9
    assert seen.files == {path: FileState("absent") for path in tree.paths.observed}
    assert seen.texts == {}
    assert seen.data == DataDirectory("absent")
    assert (seen.containers, seen.container) == ((), None)


@pytest.mark.costly
@pytest.mark.parametrize("shell", SHELLS)
def test_a_folder_that_lets_nobody_in_closes_all_that_is_in_it(shell: str) -> None:
    with TemporaryDirectory() as folder:  # tmp_path is in a folder of mode 0700
        tree = Tree(Path(folder), shell=shell)
        tree.deploy()
        key = f"{tree.paths.etcd}/etcd-key.pem"
        Path(key).resolve().chmod(0o604)
        for path in (*Path(key).resolve().parents, Path(tree.paths.etcd)):
            if path.is_relative_to(folder):
                path.chmod(0o755)
        assert tree.survey().files[key].open_bits == 0o004
        Path(folder).chmod(0o700)
        assert tree.survey().files[key].open_bits == 0
        os.chown(folder, 4711, 4711)
        assert tree.survey().files[key].open_bits == 0o004, "another user may enter it"


@pytest.mark.parametrize(("address", "found"), [("127.0.0.1", True), ("192.0.2.1", False), ("2001:db8::1", False)])
def test_the_host_reports_whether_the_address_is_its_own(address: str, found: bool, tree: Tree) -> None:
    tree.address = address
    tree.tools = (*TOOLS, "ip")
    assert tree.survey().has_address is found


def test_without_ip_the_owner_of_an_address_is_unknown(tree: Tree) -> None:
    tree.address = "127.0.0.1"
    assert isinstance(tree.survey().has_address, Unknown)


@pytest.mark.costly
@pytest.mark.parametrize("shell", SHELLS)
def test_a_deployed_host_is_read_whole(shell: str, tree: Tree) -> None:
    tree.shell = shell
    tree.deploy()
    seen = tree.survey()
    paths = tree.paths
    assert seen.error is None
    assert set(seen.files) == set(paths.observed)
    key = seen.files[f"{paths.etcd}/etcd-key.pem"]
    assert (key.kind, key.mode, key.target) == ("link", 0o600, "..data/etcd-key.pem")
    assert (key.owner, key.size) == (f"{os.getuid()}:{os.getgid()}", len("content of etcd-key.pem\n"))
    assert key.sha256 == hashlib.sha256(b"content of etcd-key.pem\n").hexdigest()
    assert seen.files[f"{paths.ca_dir}/etcd.pem"].target == "etcd/etcd.pem"
    assert seen.files[f"{paths.etcd}/..data"].target == "..20261122"
    folder = seen.files[paths.etcd]
    assert (folder.kind, folder.mode, folder.sha256) == ("directory", 0o700, "")
    manifest = seen.files[paths.definition]
    assert (manifest.kind, manifest.mode) == ("file", 0o600)
    assert abs(seen.clock - manifest.mtime) < 60
    assert seen.texts == {
        paths.ca: "content of ca.pem\n",
        f"{paths.etcd}/etcd.pem": "content of etcd.pem\n",
        f"{paths.etcd}/ca.pem": "content of ca.pem\n",
        f"{paths.ca_dir}/etcd.pem": "content of etcd.pem\n",
        paths.definition: "kind: Pod\n\n",
    }
    assert seen.data == DataDirectory("member", NODE_ID, CLUSTER_ID, ("member",))
    assert seen.container is not None
    assert (seen.container.state, seen.container.pod, seen.container.image_id) == (
        "CONTAINER_RUNNING",
        "etcd-node-1",
        IMAGE,
    )
    assert not isinstance(seen.images, Unknown)
    assert seen.images["registry.ikubeops.local/ikubeops/etcd:3.5.16-0"] == IMAGE


def test_the_content_of_a_key_is_not_read(tree: Tree) -> None:
    tree.deploy()
    assert b"content of etcd-key.pem" not in tree.output()


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize(
    ("entries", "state"),
    [
        ((), "empty"),
        (("lost+found/",), "empty"),
        (("member/",), "guard"),
        (("member/", "lost+found/"), "guard"),
        (("member.removed-20260102T030405Z/wal/", "member.purged-20260102T030405Z-2/"), "empty"),
        (("member/", "member.removed-20260102T030405Z/"), "guard"),
        (("member.removed/",), "other"),
        (("member/", "notes"), "other"),
        (("member/.hidden",), "other"),
        (("member/snap/", "member/wal/"), "other"),
        (("member/wal.tmp/", "member/snap/db"), "other"),
        (("backup.tar",), "other"),
        ((".hidden",), "other"),
        (("member",), "other"),
        (("two\nlines",), "other"),
    ],
)
def test_a_data_directory_is_what_is_in_it(shell: str, entries: tuple[str, ...], state: str, tree: Tree) -> None:
    tree.shell = shell
    data = Path(tree.paths.data)
    data.mkdir(parents=True)
    for entry in entries:
        if entry.endswith("/"):
            (data / entry).mkdir(parents=True)
        else:
            tree.write(f"{data}/{entry}", b"x")
    found = tree.survey().data
    assert not isinstance(found, Unknown)
    assert found.state == state


@pytest.mark.parametrize("content", [b"", b"no WAL", bytes(1024), wal(1, 2)[:30]])
def test_a_wal_that_cannot_be_read_is_unknown_and_never_a_guard(content: bytes, tree: Tree) -> None:
    tree.write(f"{tree.paths.guard}/wal/0000000000000000-0000000000000000.wal", content)
    found = tree.survey().data
    assert isinstance(found, Unknown) or found.state == "other"


def test_data_that_was_set_aside_shows_which_clusters_were_replaced(tree: Tree) -> None:
    tree.write(f"{tree.paths.guard}/wal/0.wal", wal(1, 2))
    for number, folder in enumerate(
        (
            f"{tree.paths.data}.removed-20260102T030405Z/member",
            f"{tree.paths.guard}.removed-20260102T030405Z",
            f"{tree.paths.guard}.replaced-recover-2-4-30",
        ),
        3,
    ):
        tree.write(f"{folder}/wal/0.wal", wal(number, number))
    tree.write(f"{tree.paths.guard}.removed-20260102T030405Z-2/wal/0.wal", b"damaged")
    data = tree.survey().data
    assert isinstance(data, DataDirectory)
    assert (data.node_id, data.former) == (1, ((3, 3), (4, 4), (5, 5)))
    assert [kept.cluster_id for kept in data.kept] == [3, 4]


def test_data_that_was_set_aside_is_found_beside_an_absent_data_directory(tree: Tree) -> None:
    folder = f"{tree.paths.data}.removed-20260102T030405Z/member"
    tree.write(f"{folder}/wal/0.wal", wal(1, 2))
    assert tree.survey().data == DataDirectory("absent", kept=(("20260102T030405Z", folder, 1, 2),))


def test_the_ids_are_read_from_the_first_wal_file(tree: Tree) -> None:
    for name in ("0000000000000001-0000000000000010", "0000000000000000-0000000000000000"):
        tree.write(f"{tree.paths.guard}/wal/{name}.wal", wal(7, 8))
    tree.write(f"{tree.paths.guard}/wal/0.tmp", b"x")
    assert tree.survey().data == DataDirectory("member", 7, 8, ("member",), least_index=0x10)


@pytest.mark.parametrize("kind", ["file", "dangling link", "loop"])
def test_a_data_directory_that_is_none_is_unknown(kind: str, tree: Tree) -> None:
    data = tree.paths.data
    if kind == "file":
        tree.write(data, b"x")
    else:
        tree.link(data, data if kind == "loop" else "nowhere")
    assert isinstance(tree.survey().data, Unknown)


def test_a_data_directory_behind_a_link_is_read(tree: Tree) -> None:
    real = tree.root / "disk"
    real.mkdir()
    tree.link(tree.paths.data, str(real))
    seen = tree.survey()
    assert seen.files[tree.paths.data].kind == "link"
    assert seen.data == DataDirectory("empty")


@pytest.mark.parametrize("target", ["nowhere", "ca.pem"])
def test_a_link_that_leads_nowhere_is_a_link_and_not_absent(target: str, tree: Tree) -> None:
    tree.link(tree.paths.ca, target)
    assert tree.survey().files[tree.paths.ca] == FileState("link", target=target)


def test_a_file_instead_of_a_folder_makes_what_is_below_it_absent(tree: Tree) -> None:
    tree.write(tree.paths.ca_dir, b"a file")
    assert tree.survey().files[f"{tree.paths.etcd}/etcd.pem"] == FileState("absent")


@pytest.mark.costly
@pytest.mark.parametrize("tool", TOOLS)
@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_what_a_missing_tool_would_have_reported_is_unknown(shell: str, tool: str, tree: Tree) -> None:
    tree.shell = shell
    tree.deploy()
    whole = tree.survey()
    tree.tools = [name for name in TOOLS if name != tool]
    seen = tree.survey()
    invented_nothing(seen, whole)
    if tool in {"stat", "ls", "od"}:
        assert isinstance(seen.data, Unknown)


def invented_nothing(seen: HostObservation, whole: HostObservation) -> None:
    """Hold what was read of an incomplete answer to what is true: it says less, or the same."""
    if seen.error is not None:
        assert seen == HostObservation(seen.host, error=seen.error)
        return
    for path, state in seen.files.items():
        full = whole.files[path]
        assert full.kind in {state.kind, "link"}
        assert state.sha256 in {"", full.sha256}
    for path, text in seen.texts.items():
        assert text == whole.texts[path] or not text
    for name in ("data", "images", "containers"):
        assert isinstance(getattr(seen, name), Unknown) or getattr(seen, name) == getattr(whole, name)
    assert seen.uid in {-1, whole.uid}


def test_a_file_that_could_not_be_read_is_not_taken_for_an_empty_one() -> None:
    usual = {"uid": (0, "0\n", ""), "clock": (0, "1\n", ""), "ended": (0, "1\n", "")}
    failed = {
        f"text:{PATHS.definition}": (1, "", f"cat: {PATHS.definition}: Input/output error"),
        f"text:{PATHS.ca}": (0, "", ""),
    }
    assert Survey(PATHS, CONTAINERD, TOKEN).parse("h", answer(usual | failed)).texts == {PATHS.ca: ""}


def test_a_host_without_crictl_is_unknown_in_its_containers(tree: Tree) -> None:
    tree.crictl = False
    seen = tree.survey()
    for found in (seen.containers, seen.images):
        assert isinstance(found, Unknown)
        assert "crictl" in found.reason
        assert "not found" in found.reason
    assert seen.container is None


def test_a_runtime_that_is_down_is_unknown_with_its_own_message(tree: Tree) -> None:
    first = (RECORDED / "runtime-down.txt").read_text(encoding="utf-8").splitlines()[0]
    tree.containers = tree.images = f"printf '%s\\n' '{first}' >&2; exit 1"
    seen = tree.survey()
    assert seen.containers == Unknown(Mentions("containers", first, lines=1))
    assert seen.images == Unknown(Mentions("images", first, lines=1))
    assert seen.data == DataDirectory("absent"), "the rest is known"


def test_warnings_of_a_runtime_that_answers_are_no_part_of_its_answer(tree: Tree) -> None:
    tree.containers = "echo 'level=warning msg=\"no config\"' >&2; cat ps-all.json"
    assert tree.survey().container is not None


def test_an_answer_that_is_no_list_is_unknown(tree: Tree) -> None:
    tree.images = "echo surprise"
    found = tree.survey().images
    assert isinstance(found, Unknown)
    assert found.reason == Mentions("images", "not be read")


HOSTILE = (
    f"\n{TOKEN[::-1]} begin uid\n0\n{TOKEN[::-1]} end uid 0\n\n",
    "\nbegin data\nend data 0\n",
    "$(touch /tmp/never) `id` ' \" \\ %s %d\n",
    "no newline at the end",
    "\n\n\nempty lines\n\n\n",
    "carriage\r\nreturn\x0bvertical\x0cfeed\x85\u2028\n",
)


@pytest.mark.parametrize("text", HOSTILE)
@pytest.mark.parametrize("shell", SHELLS)
def test_the_content_of_a_file_is_read_byte_for_byte_and_never_obeyed(shell: str, text: str, tree: Tree) -> None:
    tree.shell = shell
    tree.write(tree.paths.definition, text.encode())
    seen = tree.survey()
    assert seen.error is None
    assert seen.texts[tree.paths.definition] == text


@pytest.mark.costly
@settings(examples(25), suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(content=st.binary(max_size=300))
def test_any_bytes_in_a_file_are_read_and_leave_the_rest_alone(content: bytes, tree: Tree) -> None:
    tree.write(tree.paths.definition, content)
    seen = tree.survey()
    assert seen.error is None
    assert seen.texts[tree.paths.definition] == content.decode(errors="replace")
    assert seen.files[tree.paths.definition].sha256 == hashlib.sha256(content).hexdigest()
    assert seen.data == DataDirectory("absent")


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> tuple[Tree, bytes]:
    """Return a deployed host and its whole answer."""
    tree = Tree(tmp_path_factory.mktemp("whole"))
    tree.deploy()
    return tree, tree.output()


@pytest.mark.costly
@examples(400)
@given(share=st.floats(0, 1))
def test_an_answer_that_is_cut_anywhere_invents_nothing(share: float, whole: tuple[Tree, bytes]) -> None:
    tree, output = whole
    full = Survey(tree.paths, CONTAINERD, TOKEN).parse("node-1", output)
    seen = Survey(tree.paths, CONTAINERD, TOKEN).parse("node-1", output[: int(share * len(output))])
    invented_nothing(seen, full)
    if seen.error is not None:
        assert seen.error.reason == Mentions("node-1", "broke off")


def test_an_answer_that_is_cut_in_its_last_part_breaks_off(whole: tuple[Tree, bytes]) -> None:
    tree, output = whole
    end = output.rindex(f"\n{TOKEN} end images".encode())
    assert Survey(tree.paths, CONTAINERD, TOKEN).parse("node-1", output[: end + 1]).error is not None
    assert Survey(tree.paths, CONTAINERD, TOKEN).parse("node-1", output).error is None


PATHS = make_layout(ca_dir="/x/etcd-certs", kube_base_dir="/x/kube", data="/x/etcd")
NAMES = ("uid", "hostname", "clock", "stat", "sums", "links", "data", "guard", "wal", "containers", "images")
words = st.one_of(
    st.text(max_size=60),
    st.sampled_from(
        [
            "0",
            "\u00b2",
            "[" * 20000,
            "a|b|c|d|e|/x/etcd",
            "directory|700|0:0|4096|1|/x/etcd",
            "regular file|9|0:0|x|y|/x/etcd",
            '{"containers": [{}]}',
            '{"images": [{"repoTags": 5}]}',
            "stat: cannot statx '/x/etcd': No such file or directory",
        ]
    ),
)


@given(st.dictionaries(st.sampled_from(NAMES), st.tuples(st.integers(0, 255), words, words)))
def test_an_answer_that_makes_no_sense_is_read_without_an_error(parts: dict[str, tuple[int, str, str]]) -> None:
    usual = {"uid": (0, "0\n", ""), "clock": (0, "1\n", ""), "ended": (0, "1\n", "")}
    seen = Survey(PATHS, CONTAINERD, TOKEN).parse("h", answer(usual | parts))
    assert seen.error is None or "broke off" in seen.error.reason


@given(st.binary(max_size=400))
def test_any_bytes_are_an_answer_that_broke_off(output: bytes) -> None:
    assert Survey(PATHS, CONTAINERD, TOKEN).parse("h", output).error is not None


@pytest.mark.parametrize("absent", ["No such file or directory", "Not a directory"])
def test_only_a_path_that_is_named_itself_is_absent(absent: str) -> None:
    """An unreadable mount is not absent because a path that begins with its name is."""
    said = f"stat: cannot statx '/x/etcd': Input/output error\nstat: cannot statx '/x/etcd-certs/ca.pem': {absent}"
    usual = {"uid": (0, "0\n", ""), "clock": (0, "1\n", ""), "ended": (0, "1\n", ""), "stat": (1, "", said)}
    seen = Survey(PATHS, CONTAINERD, TOKEN).parse("h", answer(usual))
    assert seen.files == {PATHS.ca: FileState("absent")}
    assert seen.data == Unknown("/x/etcd could not be read")


def test_a_stat_that_makes_no_sense_leaves_the_path_unknown() -> None:
    usual = {"uid": (0, "0\n", ""), "clock": (0, "1\n", ""), "ended": (0, "1\n", "")}
    odd = {"stat": (0, "directory|rwx|0:0|4096|1|/x/etcd", "")}
    seen = Survey(PATHS, CONTAINERD, TOKEN).parse("h", answer(usual | odd))
    assert "/x/etcd" not in seen.files
    assert isinstance(seen.data, Unknown)


def test_an_observation_that_broke_off_holds_no_fact() -> None:
    seen = Survey(PATHS, CONTAINERD, TOKEN).parse("h", b"")
    assert seen == replace(HostObservation("h"), error=Unknown(Mentions("h:", "broke off")))


@pytest.mark.costly
@pytest.mark.parametrize("shell", SHELLS)
def test_a_host_with_gzip_gives_the_same_observation_in_fewer_bytes(shell: str, tree: Tree) -> None:
    tree.shell = shell
    tree.deploy()
    first = tree.survey()
    tree.tools = (*TOOLS, "gzip")
    packed = tree.output()
    assert len(packed) < len(gzip.decompress(packed)) / 2
    second = tree.asked.parse("node-1", packed)
    assert first.error is None
    assert (second.files, second.texts, second.data, second.images) == (
        first.files,
        first.texts,
        first.data,
        first.images,
    )


def test_compressed_output_that_is_cut_or_damaged_is_no_observation(tree: Tree) -> None:
    tree.deploy()
    tree.tools = (*TOOLS, "gzip")
    packed = tree.output()
    middle = len(packed) // 2
    for output in (packed[:2], packed[:middle], packed[:middle] + bytes(8) + packed[middle + 8 :]):
        assert "broke off" in str(tree.asked.parse("node-1", output).error)
