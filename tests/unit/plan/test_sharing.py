"""Whether the CAs go from the team's shared file to the controller, or the other way."""

from pathlib import Path

import pytest

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki.shared_cas import SharedFile, load_shared_file
from nornir_etcd.plan.certificates.installed import with_installed
from nornir_etcd.plan.certificates.sharing import Sharing
from nornir_etcd.unknown import Unknown
from nornir_etcd.util import textfile
from tests.mentions import Mentions
from tests.unit.builders import NOW, authority, deployed, empty_store, more_authorities
from tests.unit.commands import CERTS

PATH = Path("ca/example.json")
NEW = "etcd-20261122t120000z"


def shared(*trusted, ca=None, with_keys=("cluster",), recipients=("a",)):
    cas = {"cluster": (ca or authority()).pem.decode()} | {name: more_authorities()[0].pem.decode() for name in trusted}
    fields = {"certificates": cas, "with_keys": with_keys, "recipients": recipients, "keys": ""}
    return SharedFile(format=1, signer="cluster", trusted=("cluster", *trusted), **fields)


def planned(file, *, is_clone=False, keys=None):
    world = deployed()
    world.store = with_installed(empty_store() if is_clone else world.store, world.state.members, NOW)
    world.inputs = (Sharing(PATH, file, ("a",), world.store, keys or {}),)
    return world.plan(command=CERTS)


@pytest.mark.parametrize(
    ("file", "is_clone", "action"),
    [
        (None, False, "export-cas"),
        (None, True, ""),
        (shared(), False, ""),
        (shared(), True, "import-cas"),
        (shared(recipients=("a", "left")), False, "export-cas"),
        (shared(with_keys=()), False, "export-cas"),
        (shared(NEW), False, "import-cas"),
        (shared(ca=more_authorities()[1]), False, "export-cas"),
        (shared(ca=more_authorities()[1]), True, ""),
    ],
    ids=["missing", "nothing", "equal", "clone", "recipients", "keys", "ahead", "foreign", "foreign in a clone"],
)
def test_the_newer_side_wins_unless_the_hosts_contradict_it(file, is_clone, action):
    plan = planned(file, is_clone=is_clone)
    assert (plan.refusals, plan.consents) == ((), ())
    assert " ".join(step.action for step in plan.steps) == action


def test_a_copy_that_cannot_decrypt_newer_cas_does_not_overwrite_them():
    plan = planned(shared(NEW), keys=Unknown("it cannot be decrypted"))
    assert (plan.steps, plan.notes) == ((), ("it cannot be decrypted",))


@pytest.mark.parametrize(
    ("change", "place", "cause"),
    [
        (lambda text: text.replace(' "signer"', '<<<<<<< HEAD\n "signer"'), "line 3", "conflict markers"),
        (lambda text: text.replace(' "signer"', ' "keys": "",\n "signer"'), "field keys", "twice"),
        (lambda text: text[: text.index("BEGIN")], "line 8", "cut off"),
        (lambda text: text[: text.index(' "trusted"')], "line", "cut off"),
        (lambda text: text.replace('"format": 1,', '"format": 1'), "line 3", "not JSON"),
        (lambda _: "\n", "ca/example.json", "empty"),
        (lambda _: "[]", "line 1", "not a JSON object"),
        (lambda _: "[" * 100_000, "line 1", "Git"),
        (lambda text: text.replace('"format": 1', '"format": 2'), "field format", "update"),
        (lambda text: text.replace('"with_keys"', '"withkeys"'), "field with_keys", "missing"),
        (lambda text: text.replace('"keys": ""', '"keys": 7'), "field keys", "string"),
        (lambda text: text.replace('"keys": ""', '"keys": "a!b"'), "field keys", "Base64"),
        (lambda text: text.replace('"cluster":', '"../../x":'), "field certificates", "name"),
        (lambda text: text.replace('"cluster":', '"other":'), "field trusted", "not among the certificates"),
        (lambda text: text.replace('"signer": "cluster"', '"signer": "other"'), "field signer", "trusted"),
        (lambda text: text.replace("BEGIN", "BEGUN"), "field certificates.cluster", "PEM"),
    ],
)
def test_a_damaged_file_is_named_with_the_place_and_the_cause(change, place, cause):
    with pytest.raises(PkiError) as caught:
        load_shared_file(change(shared().model_dump_json(indent=1)), PATH)
    assert str(caught.value) == Mentions("ca/example.json", place, cause, lines=1)


def test_a_file_that_windows_has_saved_is_read(tmp_path):
    path = tmp_path / "example.json"
    path.write_text(shared().model_dump_json(indent=1), encoding="utf-8-sig", newline="\r\n")
    assert load_shared_file(textfile.read(path), path) == shared()
