"""The text of a service is read as systemd reads it, and an edit changes what was asked for and not a byte more."""

from __future__ import annotations

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd.deployment.files import unit
from nornir_etcd.deployment.files.arguments import flag_name
from nornir_etcd.deployment.files.service import unit_flags
from nornir_etcd.deployment.files.unit_edit import edited_unit
from tests.unit.deployment.files.pod_samples import changes
from tests.unit.deployment.files.unit_samples import BY_HAND, DROP_IN, KUBESPRAY


def test_flags_come_from_the_command_its_environment_and_drop_ins() -> None:
    assert unit_flags(KUBESPRAY) == {
        "data-dir": "/var/lib/etcd",
        "election-timeout": "5000",
        "name": "etcd1",
        "proxy": "off",
        "trusted-ca-file": "/etc/ssl/etcd/ssl/ca.pem",
        "enable-v2": "true",
        "experimental-initial-corrupt-check": "True",
    }
    assert unit_flags(BY_HAND) == {
        "enable-v2": "true",
        "max-wals": "5",
        "quota-backend-bytes": "100",
        "name": "db1",
        "data-dir": "/var/lib/etcd",
        "auto-tls": "",
        "snapshot-count": "10000",
    }
    assert [word.value for word in unit.command_words(BY_HAND)][:3] == ["/usr/bin/etcd", "--name", "db1"]


def test_a_drop_in_replaces_the_command() -> None:
    assert unit.command_words(DROP_IN)[0].value == "/usr/local/bin/etcd"
    assert unit_flags(DROP_IN)["max-wals"] == "7"
    assert unit_flags(DROP_IN)["name"] == "x"
    with pytest.raises(ValueError, match=r"--name.*variable"):
        edited_unit(DROP_IN, {"name": "y"}, "3.5.16")
    assert "etcd --max-wals=8 $ARGS" in edited_unit(DROP_IN, {"max-wals": "8"}, "3.5.16")


def test_windows_line_ends_do_not_matter_and_stay() -> None:
    before = BY_HAND.partition("### /usr/bin")[0].replace("\n", "\r\n").replace(".service\r", ".service")
    text = before.replace(".conf\r", ".conf") + "### /usr/bin/etcd\netcd Version: 3.5.16\n"
    assert unit_flags(text) == unit_flags(BY_HAND)
    after = edited_unit(text, {"auto-tls": None, "snapshot-count": "5", "pre-vote": "true"}, "3.5.16")
    assert after.count("\r\n") == text.count("\r\n")
    assert "  --snapshot-count 5 \\\r\n  --pre-vote=true\r\n" in after


def test_lines_that_end_in_cr_are_read_compared_and_edited() -> None:
    def with_variables(content: str) -> str:
        return unit.join_parts(unit.parts(KUBESPRAY) | {"/etc/etcd.env": content})

    text = with_variables("# ours\rETCD_NAME=a\rETCD_PROXY=off\rETCD_MAX_WALS=5\r# end\r\n")
    after = edited_unit(text, {"name": "b", "proxy": None, "pre-vote": "true"}, "3.5.16")
    assert after == with_variables("# ours\rETCD_NAME=b\rETCD_MAX_WALS=5\rETCD_PRE_VOTE=true\r# end\r\n")
    assert unit.without_comments(after) != unit.without_comments(text)


@pytest.mark.parametrize("header", ["", "[Service]\n[Install]\n", "[service]\n", "[Service] # quota\n"])
def test_a_setting_only_counts_in_its_section(header: str) -> None:
    assert "quota-backend-bytes" not in unit_flags(BY_HAND.replace(".conf\n[Service]\n", f".conf\n{header}"))


def test_a_file_with_a_space_in_its_path_is_edited() -> None:
    text = KUBESPRAY.replace("=/etc/etcd.env", "=/etc/my etcd").replace("/etc/etcd.env", r"/etc/my\040etcd")
    assert "ETCD_NAME=b\n" in unit.parts(edited_unit(text, {"name": "b"}, "3.5.16"))["/etc/my etcd"]


def test_the_file_that_a_drop_in_names_stays_with_it() -> None:
    own = {"/etc/systemd/system/etcd.service": "[Service]\nExecStart=/bin/etcd\n"}
    added = {"/etc/systemd/system/service.d/a.conf": "[Service]\nEnvironmentFile=/etc/proxy\n", "/etc/proxy": "A=b\n"}
    program = {"/bin/etcd": "etcd Version: 3.5.16\n"}
    present = unit.join_parts(own | added | program)
    assert unit.with_drop_ins(unit.join_parts(own | program), present) == present


def test_a_drop_in_of_all_services_is_read_and_not_edited() -> None:
    text = BY_HAND.replace("etcd.service.d", "service.d")
    assert unit_flags(text) == unit_flags(BY_HAND)
    with pytest.raises(ValueError, match="it also applies to other services"):
        edited_unit(text, {"quota-backend-bytes": "200"}, "3.5.16")


@pytest.mark.parametrize(("systemd", "name"), [(253, None), (254, "etcd1")])
def test_the_release_of_systemd_decides_whether_a_comment_continues(systemd: int, name: str | None) -> None:
    text = KUBESPRAY.replace("ETCD_NAME", "# old \\\nETCD_NAME")
    assert unit_flags(f"{text}# specifiers systemd={systemd}\n").get("name") == name


def test_a_value_in_a_file_may_continue_on_the_next_line() -> None:
    text = KUBESPRAY.replace(
        "ETCD_NAME=etcd1\n", "ETCD_INITIAL_CLUSTER=m1=https://192.0.2.1:2380,\\\nm2=https://192.0.2.2:2380\n"
    )
    assert unit_flags(text)["initial-cluster"] == "m1=https://192.0.2.1:2380,m2=https://192.0.2.2:2380"
    assert "m2=https" not in edited_unit(text, {"initial-cluster": None}, "3.5.16")


def test_specifiers_have_their_value_or_are_named() -> None:
    """As in Debian's own unit. `observe/scripts/survey.sh` notes the values."""
    text = BY_HAND.replace("HOST=db1", "HOST=%H")
    assert unit_flags(f"{text}# specifiers H=db1.example l=db1\n")["name"] == "db1.example"
    with pytest.raises(ValueError, match="specifier %H"):
        unit_flags(text)


def test_flags_change_in_place_and_new_ones_are_added_to_the_others() -> None:
    gone = dict.fromkeys(("proxy", "enable-v2", "experimental-initial-corrupt-check"))
    wanted = {**gone, "feature-gates": "InitialCorruptCheck=true", "election-timeout": "4000"}
    after = edited_unit(KUBESPRAY, wanted, "3.6.11")
    assert [line for line in changes(KUBESPRAY, after) if not line.startswith("?")] == [
        "- ETCD_ELECTION_TIMEOUT=5000",
        "+ ETCD_ELECTION_TIMEOUT=4000",
        "- ETCD_PROXY=off",
        "+ ETCD_FEATURE_GATES=InitialCorruptCheck=true",
        "- ETCD_ENABLE_V2=true",
        "- ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=True",
        "- etcd Version: 3.5.16",
        "+ etcd Version: 3.6.11",
    ]


def test_a_command_on_several_lines_keeps_its_form() -> None:
    wanted = {"enable-v2": None, "auto-tls": None, "snapshot-count": "5", "max-wals": "6", "pre-vote": "true"}
    after = edited_unit(BY_HAND, {**wanted, "quota-backend-bytes": "200"}, "3.5.16")
    assert [line for line in changes(BY_HAND, after) if not line.startswith("?")] == [
        "- Environment=ETCD_ENABLE_V2=true",
        '- Environment="GOGC=80" ETCD_MAX_WALS=5 HOST=db1',
        '+ Environment="GOGC=80" ETCD_MAX_WALS=6 HOST=db1',
        "-   --auto-tls \\",
        "-   --snapshot-count 10000",
        "+   --snapshot-count 5 \\",
        "+   --pre-vote=true",
        "- Environment='ETCD_QUOTA_BACKEND_BYTES=100'",
        "+ Environment=ETCD_QUOTA_BACKEND_BYTES=200",
    ]


names = st.sampled_from(["name", "data-dir", "enable-v2", "max-wals", "snapshot-count", "proxy", "auto-tls", "new-one"])
values = st.text(st.characters(codec="utf-8", exclude_categories=["Cc", "Cs", "Zl", "Zp"]), max_size=8)


@given(st.sampled_from([KUBESPRAY, BY_HAND]), st.dictionaries(names, st.none() | values, max_size=5))
@example(KUBESPRAY, {"name": ""})
def test_an_edit_comes_to_what_was_asked_for_or_to_nothing(text: str, wanted: dict[str, str | None]) -> None:
    try:
        after = edited_unit(text, wanted, "3.5.16")
    except ValueError as error:
        assert len(str(error).splitlines()) == 1  # noqa: PT017 - either way is right
        return
    expected = {name: value for name, value in (unit_flags(text) | wanted).items() if value is not None}
    # etcd ignores an empty variable, so it is no flag.
    empty = {
        flag_name(word.value): "" for word in unit.environment_variables(after) if not word.value.partition("=")[2]
    }
    assert empty | unit_flags(after) == expected
    assert edited_unit(after, wanted, "3.5.16") == after
    assert len(changes(text, after)) <= 3 * len(wanted) * 2


@given(names, st.from_regex(r"[a-z0-9:/=.,-]{1,12}", fullmatch=True))
def test_usual_values_are_never_refused(name: str, value: str) -> None:
    for text in (KUBESPRAY, BY_HAND):
        assert unit_flags(edited_unit(text, {name: value}, "3.5.16"))[name] == value
        assert name not in unit_flags(edited_unit(text, {name: None}, "3.5.16"))


@given(st.text(), st.sampled_from(["{}", f"{KUBESPRAY}{{}}", KUBESPRAY.replace("Restart=always", "{}")]))
def test_any_text_is_read_or_refused_in_one_line(text: str, around: str) -> None:
    try:
        unit_flags(around.format(text))
    except ValueError as error:
        assert len(str(error).splitlines()) == 1  # noqa: PT017 - either way is right
