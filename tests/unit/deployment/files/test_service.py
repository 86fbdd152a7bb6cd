"""The units that people have are read, and either edited correctly or refused with the cause."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.deployment.files import unit
from nornir_etcd.deployment.files.arguments import HiddenFlagsError
from nornir_etcd.deployment.files.pod import MAX_FILE_BYTES
from nornir_etcd.deployment.files.service import (
    docker_options,
    effective_flags,
    executable_path,
    release_of,
    unit_flags,
)
from nornir_etcd.deployment.files.unit_edit import edited_unit
from tests.effort import examples
from tests.unit.deployment.files.services import (
    CONFIG,
    ETCD,
    READS,
    RELEASE,
    SHAPES,
    VARIABLES,
    service,
)


@pytest.mark.parametrize("shape", SHAPES)
def test_a_usual_unit_is_read_and_edited(shape: str) -> None:
    text = SHAPES[shape]
    flags = effective_flags(text)
    assert (flags["name"], flags["data-dir"]) == ("m1", "/data")
    assert (executable_path(text), release_of(text), docker_options(text)) == (ETCD, RELEASE, "")
    changes = {"name": "m$2 %", "initial-cluster": "a=https://[::1]:2380,b=https://b:2380", "max-wals": "7"}
    after = edited_unit(text, changes, "3.6.1")
    assert effective_flags(after) == flags | changes
    assert list(unit.parts(after)) == list(unit.parts(text))
    assert release_of(after) == "3.6.1"
    assert edited_unit(after, changes, "3.6.1") == after
    assert edited_unit(edited_unit(text, {"max-wals": "7"}, RELEASE), {"max-wals": None}, RELEASE) == text


def test_a_new_flag_goes_to_the_file_that_a_package_keeps_for_it() -> None:
    text = SHAPES["Debian and Ubuntu"]
    assert edited_unit(text, {"max-wals": "7"}, RELEASE) == text.replace('"x"\n', '"x"\nETCD_MAX_WALS=7\n')


def test_an_edit_of_the_command_keeps_its_variables_in_place() -> None:
    text = service(f"{ETCD} $EMPTY --max-wals=1 --name $N", "Environment=N=m1")
    after = edited_unit(text, {"max-wals": None, "pre-vote": "true"}, RELEASE)
    assert f"ExecStart={ETCD} $EMPTY --name $N --pre-vote=true\n" in after


@pytest.mark.parametrize(
    ("command", "lines", "data"),
    [
        (f"{ETCD} --data-dir data", ["WorkingDirectory=-/var/lib/etcd/"], "/var/lib/etcd/data"),
        (f"{ETCD} --name m1", ["WorkingDirectory=%S/etcd"], "/var/lib/etcd/m1.etcd"),
        (ETCD, ["WorkingDirectory=/srv", "WorkingDirectory="], "/default.etcd"),
        (f"{ETCD} --data-dir /data", ["WorkingDirectory=~"], "/data"),
        (ETCD, ["Environment=ETCD_DATA_DIR=/data", "UnsetEnvironment=ETCD_DATA_DIR"], "/default.etcd"),
        (f":{ETCD} --data-dir=/${{A}}", ["Environment=A=a"], "/${A}"),
    ],
)
def test_the_data_directory_is_the_one_that_the_process_gets(command: str, lines: list[str], data: str) -> None:
    assert effective_flags(service(command, *lines))["data-dir"] == data


def test_only_the_files_that_the_unit_names_are_its_environment() -> None:
    files = {"/etc/etcd/1.env": "ETCD_NAME=a\n", "/etc/etcd/2.env": "ETCD_NAME=b\n", CONFIG: "ETCD_NAME=c\n"}
    text = service(ETCD, "EnvironmentFile=/etc/etcd/*.env", f'Environment="UNUSED=--config-file {CONFIG}"', files=files)
    assert unit_flags(text) == {"name": "b"}


FLATCAR = '#!/bin/bash\nETCD_IMAGE_TAG=v3.5.16\nexec /usr/bin/docker run --env-file /run/etcd.env image etcd "$@"\n'


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (service(f"{ETCD} $ETCD_OPTS", program=FLATCAR), f"the script {ETCD}"),
        (service(f"/usr/bin/nice {ETCD}", program="#!/bin/sh\nETCD_NAME=a exec /opt/etcd\n"), f"the script {ETCD}"),
        (service("etcd", program="#!/bin/sh\nexec /opt/etcd --name a\n"), f"the script {ETCD}"),
        (service("/usr/bin/nice /opt/etcd-wrapper"), "started by /opt/etcd-wrapper"),
        (service(f"/usr/bin/nice sudo -u etcd {ETCD}"), "started by sudo"),
        (service(f"/usr/bin/nice /usr/sbin/chroot /jail {ETCD}"), "started by /usr/sbin/chroot"),
        (service(f"/usr/bin/env --ignore-environment {ETCD}"), "a command line of /usr/bin/env"),
        (service(f"/usr/bin/env ETCD_NAME=a {ETCD}"), "a command line of /usr/bin/env"),
        (service(f"/bin/bash -lc {ETCD}"), "a command line of /bin/bash"),
        (service(f"/bin/sh -c '. /etc/etcd.sh; {ETCD}'"), "a command line of /bin/sh"),
        (service(f"/bin/sh -c 'ETCD_NAME=a {ETCD}'"), "a command line of /bin/sh"),
        (service(f"/bin/sh -c '{ETCD} --name $(hostname)'"), "a command line of /bin/sh"),
        (service(f"/bin/sh -c '{ETCD} # --name a'"), "a command line of /bin/sh"),
        (service(ETCD, "RootDirectory=/jail"), "RootDirectory=/jail"),
        (service(ETCD, "WorkingDirectory=~"), "WorkingDirectory=~"),
        (service(f"{ETCD} --name %b"), "specifier %b"),
        (service(f"{ETCD} --config-file {CONFIG}"), f"{CONFIG}, which is not there"),
        (service(ETCD, READS, files={VARIABLES: "### /etc/etcd.conf\nETCD_NAME=a\n"}), "comment `### /etc/etcd.conf`"),
        (service(ETCD, READS, files={VARIABLES: f"A=1\n### {VARIABLES}\nB=1\n"}), f"{VARIABLES} has the comment"),
    ],
    ids=lambda value: value[-30:] if "\n" not in value else "",
)
def test_what_may_change_the_flags_on_their_way_hides_them(text: str, cause: str) -> None:
    with pytest.raises(HiddenFlagsError, match=cause):
        effective_flags(text)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (service(f"/bin/sh -c '{ETCD} --name=\"${{N}}\"'", "Environment=N=m1"), "the command line of a shell"),
        (service(f"/bin/sh -c {ETCD}"), "the unit has no EnvironmentFile"),
        (service(f"{ETCD} $A", 'Environment="A=--name m1"'), "variable.*expands"),
        (service(f"{ETCD} --data-dir=/${{ETCD_NAME}}", "Environment=ETCD_NAME=m1"), "would also change other values"),
        (service(ETCD, "EnvironmentFile=/run/e", files={"/run/e": "ETCD_NAME=m1\n"}), "/run/e: another program"),
        (service(ETCD, READS, files={VARIABLES: "# M\ufffdller\n"}), f"{VARIABLES}: it is not UTF-8"),
        (service(ETCD, READS, files={VARIABLES: "#" * MAX_FILE_BYTES + "\n"}), f"{VARIABLES}: it has more than"),
        (service(f"{ETCD} --config-file={CONFIG}", files={CONFIG: "name: &a a\ncors: *a\n"}), f"^{CONFIG}: .* alias"),
    ],
    ids=lambda value: value[-30:] if "\n" not in value else "",
)
def test_what_cannot_be_edited_safely_is_still_read(text: str, cause: str) -> None:
    assert effective_flags(text)["data-dir"].startswith("/")
    with pytest.raises(ValueError, match=cause):
        edited_unit(text, {"name": "m2"}, RELEASE)


_WORDS = (
    *(ETCD, "/bin/sh", "-c", "env", "nice", "@", "-", "--", "--name", "--name=a", "--config-file", CONFIG, "a"),
    *(
        "$A",
        "${A}",
        "$$",
        "%H",
        "%%",
        '"',
        "'",
        '""',
        "\\",
        "\\\n",
        "\n",
        "\nExecStart=",
        "\nEnvironmentFile=",
        "\n### /a\n",
    ),
)
_COMMANDS = st.lists(st.sampled_from(_WORDS), max_size=6).map(" ".join)


@pytest.mark.costly
@examples(1000)
@given(st.sampled_from(["", f"{ETCD} "]), _COMMANDS, _COMMANDS, st.none() | st.just("m2"))
def test_any_command_is_edited_or_refused_in_one_line(program: str, command: str, value: str, name: str | None) -> None:
    text = service(program + command, READS, files={VARIABLES: f"A={value}\n"})
    try:
        before = effective_flags(text)
        after = effective_flags(edited_unit(text, {"name": name}, RELEASE))
    except ValueError as error:
        assert len(str(error).splitlines()) == 1  # noqa: PT017 - either way is right
        return
    assert after.get("name") == name
    assert after.keys() - {"name"} == before.keys() - {"name"}
