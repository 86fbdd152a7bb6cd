"""The script that reads an EncryptionConfiguration, in real shells: all but the keys leaves the host."""

from __future__ import annotations

import base64
import hashlib
import json
import shutil
import subprocess
import time
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.model.encryption_config import EncryptionConfig, EncryptionKey, keys_for
from nornir_etcd.observe.encryption import config_script, parse_output
from tests.effort import SHELLS, examples

if TYPE_CHECKING:
    from pathlib import Path

SALT = "0123abcd"
SECRET = "q83v/+8BI0VniavN7wEjRWeJq83vASNFZ4mrze8BI0U="  # noqa: S105 - of no cluster
LOWER = "0123456789abcdef0123456789abcdef"
"""Valid base64 of 24 bytes."""


def output(folder: Path, text: str, shell: str = "dash") -> subprocess.CompletedProcess[bytes]:
    (folder / "keys").write_bytes(text.encode())
    script = config_script(str(folder / "keys"), SALT)
    if not shutil.which(shell):
        pytest.skip(f"needs {shell}")
    words = [shell, "-c", script]
    if shell == "busybox":
        words = [shell, "sh", "-c", f'awk() {{ busybox awk "$@"; }}\n{script}']
    variables = {"LC_ALL": "C", "PATH": "/usr/bin:/bin"}
    return subprocess.run(words, capture_output=True, check=False, env=variables)  # noqa: S603 - the script under test


def read(folder: Path, text: str, shell: str = "dash") -> EncryptionConfig:
    done = output(folder, text, shell)
    assert done.returncode == 0, done.stderr
    return parse_output(done.stdout)[0]


def key(provider: str, name: str, secret: str) -> EncryptionKey:
    return EncryptionKey(provider, name, hashlib.sha256(f"{SALT}{secret.rstrip('=')}\n".encode()).hexdigest())


SECRETS = st.sampled_from([16, 24, 32]).flatmap(lambda size: st.binary(min_size=size, max_size=size))
KEYS = st.fixed_dictionaries(
    {
        "name": st.sampled_from(["key1", "a:b", "2024-01-01", "007", "no", "secret", "a key", "x#y", "ключ"]),
        "secret": SECRETS.map(lambda secret: base64.b64encode(secret).decode()),
    }
)
PROVIDERS = st.one_of(
    st.just({"identity": {}}),
    st.just({"kms": {"apiVersion": "v2", "name": "vault", "endpoint": "unix:///run/kms.sock", "timeout": "3s"}}),
    st.builds(
        lambda kind, keys: {kind: {"keys": keys}},
        st.sampled_from(["aescbc", "aesgcm", "secretbox"]),
        st.lists(KEYS, min_size=1, max_size=3),
    ),
)
RESOURCES = st.sampled_from(["secrets", "certificatesigningrequests", "*.*", "*.", "*.apps", "a1.k8s.example"])
ENTRIES = st.fixed_dictionaries(
    {
        "resources": st.lists(RESOURCES, min_size=1, max_size=3, unique=True),
        "providers": st.lists(PROVIDERS, min_size=1, max_size=3),
    }
)
WRITERS = [
    yaml.safe_dump,
    lambda config: yaml.safe_dump(config, sort_keys=False, explicit_start=True).replace("\n", "\r\n"),
    lambda config: yaml.safe_dump(config, default_flow_style=True, width=10**6),
    lambda config: yaml.safe_dump(config, default_style='"'),
    lambda config: json.dumps(config, separators=(",", ":"), ensure_ascii=False),
    lambda config: json.dumps(config, indent="\t").replace("/", "\\/").replace("+", "\\u002b"),
]


def keys_in(provider: dict[str, Any]) -> list[EncryptionKey]:
    ((kind, options),) = provider.items()
    if "keys" not in options:
        return [EncryptionKey(kind, options.get("name", ""))]
    return [key(kind, one["name"], one["secret"]) for one in options["keys"]]


@pytest.mark.costly
@pytest.mark.parametrize("shell", SHELLS)
@examples(300)
@given(entries=st.lists(ENTRIES, min_size=1, max_size=3), writer=st.sampled_from(range(len(WRITERS))))
def test_any_configuration_is_read_in_its_order(
    tmp_path_factory: pytest.TempPathFactory, shell: str, entries: list[dict[str, Any]], writer: int
) -> None:
    config = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": entries}
    expected: dict[str, tuple[EncryptionKey, ...]] = {}
    for entry in entries:
        for resource in entry["resources"]:
            name = "*" if resource == "*." else resource
            expected[name] = (*expected.get(name, ()), *(one for each in entry["providers"] for one in keys_in(each)))
    done = output(tmp_path_factory.mktemp("keys"), WRITERS[writer](config), shell)
    assert parse_output(done.stdout)[0] == expected
    options = [options for entry in entries for provider in entry["providers"] for options in provider.values()]
    assert not [one for each in options for one in each.get("keys", ()) if one["secret"][:20].encode() in done.stdout]


def by_hand(secret: str) -> str:
    return f"""\ufeff# former key: {LOWER}
kind: EncryptionConfiguration
resources:
  - resources:
      - secrets # {SECRET}
    providers:
      - aescbc:
          keys:
            - name: key1
              {secret}
      - identity: {{}}
"""


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize("form", ["{}", "'{}' # new", "|\n                {}", ">-\n                {}", "&first {}"])
def test_a_key_has_one_fingerprint_however_it_is_written(tmp_path: Path, shell: str, form: str) -> None:
    text = by_hand(f"secret: {form.format(SECRET)}")
    assert read(tmp_path, text, shell) == {"secrets": (key("aescbc", "key1", SECRET), EncryptionKey())}


@pytest.mark.costly
@pytest.mark.parametrize("secret", [SECRET, LOWER])
@examples(800)
@given(data=st.data())
def test_no_slip_in_the_file_lets_a_key_out(
    tmp_path_factory: pytest.TempPathFactory, secret: str, data: st.DataObject
) -> None:
    text = by_hand(f"secret: {secret}")
    name = text.index("key1")
    for _ in range(data.draw(st.integers(1, 2))):
        at = data.draw(st.integers(0, len(text)) | st.integers(name, name + 30))
        text = text[:at] + data.draw(st.text(" \n:#\"'{[-&*|x", max_size=2)) + text[at + data.draw(st.integers(0, 2)) :]
    done = output(tmp_path_factory.mktemp("keys"), text)
    assert not [at for at in range(len(secret) - 15) if secret[at : at + 16].encode() in done.stdout + done.stderr]


@pytest.mark.parametrize(
    "line", [f"secret:{SECRET}", SECRET, f"secret: {SECRET[:20]}\n                {SECRET[20:]}", f'secret: "{SECRET}']
)
def test_nothing_is_printed_of_a_file_that_is_not_understood(tmp_path: Path, line: str) -> None:
    done = output(tmp_path, by_hand(line))
    assert (done.returncode, len(done.stdout.split())) == (1, 1)
    assert b"has a form of YAML" in done.stderr


@pytest.mark.parametrize(("name", "field"), [("*key1", "*secret: "), ("&key1", "&secret: "), ("# key1", "secret")])
def test_a_key_is_not_taken_for_a_missing_name(tmp_path: Path, name: str, field: str) -> None:
    done = output(tmp_path, by_hand(field + LOWER).replace("key1", name))
    assert (done.returncode, len(done.stdout.split())) == (1, 1)


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize("slip", ["[*", "{&", ",*"])
def test_a_part_of_a_key_is_not_taken_for_an_alias(tmp_path: Path, shell: str, slip: str) -> None:
    done = output(tmp_path, by_hand(f"secret: {LOWER[:10]}{slip}{LOWER[12:]}"), shell)
    assert LOWER[12:].encode() not in done.stdout + done.stderr


@pytest.mark.parametrize("shell", SHELLS)
def test_an_alias_stands_for_its_own_key(tmp_path: Path, shell: str) -> None:
    first, second = "old", "the-key-of-the-first-quarter"
    keys = [f"&{first} {SECRET}", f"&{second} {LOWER}", f"*{second}", f"*{first}"]
    text = by_hand("\n            - name: key1\n              ".join(f"secret: {one}" for one in keys))
    expected = [key("aescbc", "key1", secret) for secret in (SECRET, LOWER, LOWER, SECRET)]
    assert read(tmp_path, text, shell) == {"secrets": (*expected, EncryptionKey())}


@pytest.mark.parametrize("text", ["", "resources: []", "resources:\n- resources: [secrets]", by_hand("secrte: x")])
def test_another_document_is_no_configuration(tmp_path: Path, text: str) -> None:
    with pytest.raises(ValueError, match="not an EncryptionConfiguration"):
        read(tmp_path, text)


PLAIN = by_hand(f"secret: {SECRET}").removeprefix("\ufeff")
NOTATIONS = {
    "marker": f"{PLAIN}---\n",
    "end": f"%YAML 1.1\n--- # keys\n{PLAIN}...",
    "second document": f"{PLAIN}--- # former\n{LOWER}: [\n",
    "CR": PLAIN.replace("\n", "\r"),
    "tag": PLAIN.replace("key1", "!!str key1"),
    "merge": PLAIN.replace("name: key1", "<<: {name: key1}"),
}


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize("notation", NOTATIONS)
def test_the_first_document_is_read_in_any_notation(tmp_path: Path, shell: str, notation: str) -> None:
    assert read(tmp_path, NOTATIONS[notation], shell) == {"secrets": (key("aescbc", "key1", SECRET), EncryptionKey())}


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize(
    "name", ["the key of the first quarter", "rotated in May, by [ops]", "'Ann''s'", f"\n{' ' * 16}{'long-' * 5}key"]
)
def test_a_key_may_have_any_name(tmp_path: Path, shell: str, name: str) -> None:
    assert read(tmp_path, PLAIN.replace("key1", name), shell)["secrets"][0].name == yaml.safe_load(name)


@pytest.mark.parametrize(("name", "line"), [(f"key1 secret {LOWER}", ""), (f"a,{LOWER}", ""), (SECRET, "secret: a")])
def test_a_secret_in_a_name_stays_on_the_host(tmp_path: Path, name: str, line: str) -> None:
    done = output(tmp_path, by_hand(line).replace("key1", name))
    assert (done.returncode, len(done.stdout.split())) == (1, 1)
    assert b"the name in line 9 may contain a secret" in done.stderr


def test_a_large_file_is_not_cut_off(tmp_path: Path) -> None:
    assert b"limit of 256 KiB" in output(tmp_path, PLAIN + "\n" * 2**18).stderr


def test_a_resource_comes_before_its_group_and_that_before_all() -> None:
    config = {name: (EncryptionKey("aescbc", name),) for name in ("events", "*", "*.apps", "*.*")}
    resources = ("events", "secrets", "deployments.apps", "jobs.batch")
    assert [keys_for(config, resource)[0].name for resource in resources] == list(config)
    assert keys_for({"deployments": config["*"], "*": config["*"]}, "deployments.apps") == (EncryptionKey(),)


@pytest.mark.costly
def test_a_new_link_to_an_older_file_is_a_change(tmp_path: Path) -> None:
    older = tmp_path / "older"
    older.write_text("resources: [{resources: [secrets], providers: [{identity: {}}]}]")
    time.sleep(1.1)
    link = tmp_path / "keys"
    link.symlink_to(older)
    done = subprocess.run(["/bin/sh"], input=config_script(str(link), SALT).encode(), capture_output=True, check=True)
    assert parse_output(done.stdout)[1] == int(link.lstat().st_ctime) > older.stat().st_ctime
