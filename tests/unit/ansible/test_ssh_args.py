"""Arguments for ssh, and what a session goes by of them."""

from __future__ import annotations

import shlex

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.ansible import connection, proxy_command
from tests.mentions import Mentions

NAME = "ansible_ssh_common_args"


def read(text: str) -> connection.Connection:
    return connection.read_connection({NAME: text})


def texts(pairs: list[tuple[str, str]]) -> list[str]:
    return [text for _, text in pairs]


@pytest.mark.parametrize(
    ("text", "proxy"),
    [
        ("-o ProxyJump=bastion", "ssh -W '[%h]:%p' bastion"),
        ("-oProxyJump=ops@bastion.example.com:2222", "ssh -l ops -p 2222 -W '[%h]:%p' bastion.example.com"),
        ("-J bastion", "ssh -W '[%h]:%p' bastion"),
        ("-C -J a,ops@b:23,c", "ssh -J a,ops@b:23 -W '[%h]:%p' c"),
        ("-J [2001:db8::1]:22", "ssh -p 22 -W '[%h]:%p' 2001:db8::1"),
        ("-o ProxyCommand='ssh -W %h:%p -q bastion' -J other", "ssh -W %h:%p -q bastion"),
        ("-o 'ProxyCommand ssh -W %h:%p bastion'", "ssh -W %h:%p bastion"),
        ("-o proxyjump=none", ""),
        ("-o ControlMaster=auto -o ControlPersist=60s", ""),
    ],
)
def test_a_route_through_jump_hosts_becomes_a_proxy_command(text: str, proxy: str) -> None:
    found = read(text)
    assert (found.proxy, found.faults, found.notes) == (proxy, [], [])


def test_login_key_and_port_are_taken_the_first_of_each() -> None:
    found = read("-i ~/.ssh/a -o IdentityFile=b -l ops -p 2222 -o User=root -o Port=22")
    assert (found.extras["key_file"], found.username, found.port) == ("~/.ssh/a", "ops", 2222)


def test_what_is_not_taken_over_is_listed() -> None:
    found = read("-o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -vA -F cfg -o Ciphers=x")
    assert texts(found.notes) == [
        Mentions("StrictHostKeyChecking:", "`nornir-etcd hosts trust`"),
        Mentions("UserKnownHostsFile:", "`nornir-etcd hosts trust`"),
        "-v",
        "-A",
        "-F",
        "-o Ciphers",
    ]


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        (
            "-o ProxyJump='a b'",
            Mentions("ProxyJump", "[USER@]HOST[:PORT]", without=["a b"]),
        ),
        ("-J", Mentions("-J", "requires argument")),
        ("bastion", Mentions("only options", "quotes", without=["bastion"])),
        ("-o 'x", Mentions("ssh", "No closing quotation")),
    ],
)
def test_what_cannot_be_taken_over_is_reported(text: str, fault: Mentions) -> None:
    assert read(text).faults == [(NAME, fault)]


WAYS_WITH_A_PASSWORD = (
    *("sshpass -p hunter2X ssh -W %h:%p j", "sshpass -phunter2X ssh j", "sshpass -p 'my hunter2X' ssh -W %h:%p j"),
    *(r"sshpass -p my\ hunter2X ssh j", r"""sshpass -p "a\"hunter2X" ssh j""", """sshpass -p 'a'"hunter2X" ssh j"""),
    *("env SSHPASS=hunter2X sshpass -e ssh j", "SSHPASS=hunter2X sshpass -e ssh -W %h:%p j"),
    *("sshpass -v -p hunter2X ssh j", "sshpass -vphunter2X ssh j", "sshpass -P word -phunter2X ssh j"),
    *("nc --proxy-auth u:hunter2X --proxy p:1 %h %p", "ncat --proxy-aut u:hunter2X --proxy p:1 %h %p"),
    *(
        "socat - PROXY:p:%h:%p,proxyport=3128,proxyauth=u:hunter2X",
        "socat - PROXY:p:%h:%p,proxyauthorization=u:hunter2X",
    ),
    *("curl -u u:hunter2X -x p", "curl --proxy-user u:hunter2X x", "curl http://u:hunter2X@p"),
    *("connect -H u:hunter2X@p:8080 %h %p", "HTTP_PROXY_PASSWORD=hunter2X connect -H p:8080 %h %p"),
    *("proxytunnel -p p:8080 -P u:hunter2X -d %h:%p", "proxytunnel --proxyauth=u:hunter2X -p p -d %h:%p"),
    *("cloudflared access ssh --hostname %h --service-token-secret hunter2X", "htc -F p:3128 -A u:hunter2X %h %p"),
    *("websocat --basic-auth u:hunter2X ws://%h", "websocat -H Authorization:hunter2X ws://%h", "x --pass hunter2X %h"),
    *("chisel client --auth u:hunter2X %h", "boundary connect -token hunter2X", "sh -c 'echo hunter2X | x %h'"),
    *("x hunter2X %h", "x -k hunter2X", "x --key=hunter2X", "x %h %p <<< hunter2X", "x --secret /hunter2X %h"),
    *("plink -pw hunter2X j -nc %h:%p", "http_proxy=http://u:hunter2X@p x", "sh -c 'sshpass -p hunter2X ssh j'"),
)


@pytest.mark.parametrize("way", WAYS_WITH_A_PASSWORD)
def test_no_password_in_a_proxy_command_is_taken_over_or_printed(way: str) -> None:
    for text in (f"-o {shlex.quote(f'ProxyCommand={way}')}", f"-o ProxyCommand={way}", way):
        found = read(text)
        assert "hunter2X" not in " ".join((found.proxy, *texts(found.notes), *texts(found.faults))), text


@pytest.mark.parametrize(
    "way",
    [
        *("sshpass -e ssh -p 2222 -W %h:%p j", "sshpass -f /root/pw ssh -W %h:%p -p 2222 j", "ssh -p 2222 -W %h:%p j"),
        *("./way 2201 %h", "~/bin/way --hop bastion.example.com:22 %h:%p", "/opt/way -4 192.0.2.1 %r@%h"),
        *(
            "cloudflared access ssh --hostname %h",
            "aws ssm start-session --target %h --document-name AWS-StartSSHSession",
        ),
        *("corkscrew p 8080 %h %p /home/me/.auth", "ssh -J a@b:22,c@d:22 -W %h:%p x", "nc -X connect -x p:3128 %h %p"),
    ],
)
def test_a_proxy_command_without_a_password_is_taken_as_it_is(way: str) -> None:
    assert read(f"-o {shlex.quote(f'ProxyCommand={way}')}").proxy == way


@given(
    st.text(max_size=30)
    | st.lists(st.sampled_from(["-o", "-J", "-i", "-4A", "ProxyJump=a", "x", "=", "-"])).map(" ".join)
)
def test_anything_is_read_to_its_end(text: str) -> None:
    found = read(text)
    assert "\n" not in "".join(texts(found.faults)) or "\n" in text


def test_templates_with_a_secret_are_found_by_name_by_vault_and_through_other_variables() -> None:
    variables = {"a": "{{ b }}", "b": "{{ a }} {{ closed }}", "closed": {"__ansible_vault": "x"}, "key_path": "/k"}
    text = "{{ a }} {{ hostvars['gate'].gate_pw }} {{- token_file }} {{ key_path }} {{ bypass }} gate_pass"
    assert list(proxy_command.secret_templates(text, variables)) == ["closed", "hostvars['gate'].gate_pw"]
