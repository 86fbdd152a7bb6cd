"""A restore adds the keys that API servers lack, removes none, and needs a consent for what stays unreadable."""

from __future__ import annotations

import base64
import json
from dataclasses import replace
from itertools import takewhile
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from nornir_etcd.engine.options import Confirmations
from nornir_etcd.etcd.encryption_counts import EncryptionCount
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.key_files import KeyFiles, SavedKeys, saved_keys
from nornir_etcd.model.later_writes import REPLACED_SINCE
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state
from nornir_etcd.pki import keys
from nornir_etcd.pki.token_keys import token_keys
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.key_additions import edited_files
from nornir_etcd.plan.data.restore_apiservers import with_key_plan
from nornir_etcd.plan.data.restore_ca import ca_step, hosts_with_other_ca
from tests.mentions import Mentions
from tests.unit.builders import authority, empty_store, make_cluster, more_authorities
from tests.unit.deployment.files.pod_samples import KUBEADM
from tests.unit.plan.others import PKI, kubeadms
from tests.unit.plan.restores import BACKUP, MANIFEST, planned, running
from tests.unit.plan.test_restore import actions, carry_out
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from nornir_etcd.plan.data.restoration import Restoration

HOST = "master-1"
PATHS = layout(make_cluster().members[0].settings)
CONFIG = f"{PKI}/keys.yaml"
NEW_CONFIG = f"{PKI}/encryption-config.yaml"
SA = f"{PKI}/sa.pub"
OLD, NEW = (base64.b64encode(bytes([number]) * 32).decode() for number in (1, 2))
PLAIN: dict[str, Any] = {"identity": {}}
PRIVATE = keys.dump_key(keys.make_key("ecdsa-p256"))
((OLD_ID, OLD_PEM),) = token_keys(keys.dump_key(keys.make_key("ecdsa-p256"))).items()
((NEW_ID, NEW_PEM),) = token_keys(PRIVATE).items()
REBUILT = BACKUP._replace(history=REPLACED_SINCE)


def key(name: str, secret: str, provider: str = "aesgcm") -> dict[str, Any]:
    return {provider: {"keys": [{"name": name, "secret": secret}]}}


def config(*providers: dict[str, Any], resources: tuple[str, ...] = ("secrets",)) -> str:
    return yaml.safe_dump({"resources": [{"resources": list(resources), "providers": list(providers)}]})


def host(text: str = "", public_key: bytes = NEW_PEM, path: str = CONFIG) -> KeyFiles:
    flag = f"    - --encryption-provider-config={path}\n" if text else ""
    contents = {SA: public_key} | ({path: text.encode()} if text else {})
    return KeyFiles(PATHS, KUBEADM.replace("    - --secure-port", f"{flag}    - --secure-port"), contents)


def backup(text: str = "", public_key: bytes = NEW_PEM, path: str = CONFIG, ca: bytes = b"") -> SavedKeys:
    files = host(text, public_key, path)
    contents = {**files.contents, PATHS.apiserver_manifest: files.manifest.encode(), PATHS.ca: ca}
    return saved_keys({"gone": contents}, PATHS)


def row(name: str = "old", provider: str = "aesgcm", resource: str = "secrets") -> EncryptionCount:
    return EncryptionCount(resource=resource, provider=provider, key=name, count=12, example="/registry/secrets/a/b")


def restoring(files: KeyFiles, saved: SavedKeys, *counts: EncryptionCount, data: Restoration = REBUILT) -> Restoration:
    return with_key_plan(data, running().state, counts, saved, {HOST: files})


def written(files: KeyFiles, saved: SavedKeys, *counts: EncryptionCount) -> dict[str, str]:
    """Return the edited files. Neither the same step nor the next plan may find anything to do in them."""
    restoration = restoring(files, saved, *counts)
    assert not restoration.losses
    additions = restoration.key_additions[HOST]
    edited = edited_files(files, additions, saved)
    after = KeyFiles(
        PATHS, edited.get(PATHS.apiserver_stopped, files.manifest.encode()).decode(), {**files.contents, **edited}
    )
    assert not edited_files(after, additions, saved)
    assert not restoring(after, saved, *counts).key_additions
    assert OLD not in repr((restoration, saved, after, planned(running(), restoration)))
    return {path: content.decode() for path, content in edited.items()}


def entries(text: str) -> list[tuple[list[str], list[Any]]]:
    return [(entry["resources"], entry["providers"]) for entry in yaml.safe_load(text.expandtabs(1))["resources"]]


def test_an_api_server_without_encryption_gets_a_file_at_a_path_that_the_backup_does_not_choose() -> None:
    edited = written(host(), backup(config(key("old", OLD)), path=f"{PKI}/ca.key"), row())
    assert list(edited) == [NEW_CONFIG, PATHS.apiserver_stopped]
    assert entries(edited[NEW_CONFIG]) == [(["secrets"], [key("old", OLD), PLAIN])]
    added = set(edited[PATHS.apiserver_stopped].splitlines()) - set(KUBEADM.splitlines())
    assert added == {f"    - --encryption-provider-config={NEW_CONFIG}"}


@pytest.mark.parametrize("name", ["new", "old"])
@pytest.mark.parametrize("form", ["yaml", "json"])
def test_only_needed_keys_are_added_and_behind_the_hosts_own(name: str, form: str) -> None:
    text = f"# an earlier key\n{config(key(name, NEW))}"
    if form == "json":
        text = json.dumps(yaml.safe_load(text), indent="\t")
    saved = backup(config(key("old", OLD), key("retired", OLD), PLAIN))
    edited = written(host(text), saved, row(), row("", "identity"))
    assert entries(edited[CONFIG]) == [(["secrets"], [key(name, NEW), key("old", OLD), PLAIN])]
    assert edited[CONFIG].startswith(text[:20])


def test_a_wildcard_comes_after_the_resources_that_it_would_hide() -> None:
    wide = yaml.safe_load(config(key("old", OLD), resources=("*.*",)))
    wide["resources"].insert(0, {"resources": ["secrets"], "providers": [key("other", NEW)]})
    edited = written(host(), backup(yaml.safe_dump(wide)), row(resource="configmaps"), row("other"))
    assert [resources for resources, _ in entries(edited[NEW_CONFIG])] == [["secrets"], ["*.*"]]


def test_plain_values_need_no_key_from_the_backup() -> None:
    own = host(config(key("new", NEW), resources=("secrets", "configmaps")))
    for edited in (written(own, SavedKeys(), row("", "identity")), written(own, backup())):
        assert entries(edited[CONFIG])[0][1] == [key("new", NEW), PLAIN]


ALIASED = "resources: [{resources: [secrets], providers: [&a {identity: {}}]}, {resources: [pods], providers: [*a]}]"
UNMOUNTED = replace(host(), manifest=KUBEADM.replace(f"mountPath: {PKI}", "mountPath: /pki").replace(SA, "/pki/sa.pub"))


@pytest.mark.parametrize(
    ("files", "saved", "needed", "remedy"),
    [
        (host(), SavedKeys(), row(), "add the aesgcm key old"),
        (host(), backup(config(key("old", "c2hvcnQ="))), row(), "add the aesgcm key old"),
        (host(), backup(config({"kms": {"name": "vault"}})), row("vault", "kms"), "add the KMS plugin vault"),
        (
            host(config(key("old", NEW, "aescbc"))),
            backup(config(key("old", OLD, "aescbc"))),
            row("old", "aescbc"),
            "rename",
        ),
        (host(ALIASED), backup(config(key("old", OLD))), row(), "without aliases"),
        (UNMOUNTED, backup(config(key("old", OLD))), row(), "a file that it mounts"),
    ],
    ids=["bare", "invalid-key", "kms", "aescbc-namesake", "aliases", "not-mounted"],
)
def test_what_stays_unreadable_is_a_loss(
    files: KeyFiles, saved: SavedKeys, needed: EncryptionCount, remedy: str
) -> None:
    restoration = restoring(files, saved, needed)
    (loss,) = restoration.losses
    assert (loss.problem, loss.remedy) == (Mentions("unreadable", "secrets (12)", HOST), Mentions(remedy))
    assert not restoration.key_additions


def test_the_steps_for_a_namesake_and_for_a_missing_mount_let_the_restore_add_the_key() -> None:
    saved = backup(config(key("old", OLD, "aescbc")))
    assert OLD in written(host(config(key("renamed", NEW, "aescbc"))), saved, row("old", "aescbc"))[CONFIG]
    assert OLD in written(host(config(PLAIN)), saved, row("old", "aescbc"))[CONFIG]


def test_what_cannot_be_checked_is_only_a_warning() -> None:
    for files in ({}, {HOST: host("not a configuration")}):
        restoration = with_key_plan(REBUILT, running().state, [row()], SavedKeys(), files)
        assert not restoration.losses
        assert Mentions("aesgcm key old", "not checked") in restoration.key_warnings


def test_the_token_key_is_appended_and_shown_in_the_plan_and_in_the_question() -> None:
    saved = backup(public_key=OLD_PEM)
    assert written(host(), saved) == {SA: (NEW_PEM + OLD_PEM).decode()}
    _, plan = planned(running(), restoring(host(), saved))
    assert actions(plan)[-4:] == ["compare-data", "add-keys", "start-apiserver", "keep-former-data"]
    assert [step.reason for step in plan.steps if step.action is Action.ADD_KEYS] == [Mentions(OLD_ID[:16], SA)]
    assert plan.consents[0].text == Mentions(HOST, OLD_ID[:16], "retired on purpose")


def test_a_token_key_comes_back_only_if_the_control_plane_was_built_again() -> None:
    same = MANIFEST.model_copy(update={"cluster_id": hexadecimal(running().state.cluster_id), "revision": 1})
    data = BACKUP._replace(manifest=same)
    retired = restoring(host(), backup(public_key=OLD_PEM, ca=authority().pem), data=data)
    assert (retired.key_additions, retired.losses) == ({}, ())
    assert retired.key_warnings == (Mentions(OLD_ID[:16], "retired on purpose", "not added"),)
    rebuilt = restoring(host(), backup(public_key=OLD_PEM, ca=more_authorities()[0].pem), data=data)
    assert rebuilt.key_additions[HOST].token_ids == (OLD_ID,)
    assert restoring(host(), SavedKeys(), data=data).key_warnings == ()
    assert restoring(host(), SavedKeys()).key_warnings == (Mentions("sa.key", "tokens are rejected"),)


def test_a_file_with_the_private_token_key_is_not_edited() -> None:
    saved = backup(public_key=OLD_PEM)
    private = host(public_key=PRIVATE)
    assert [loss.remedy for loss in restoring(private, saved).losses] == [Mentions("openssl pkey", "second")]
    second = f"    - --service-account-key-file={PKI}/more.pub\n    - --secure-port"
    followed = KeyFiles(
        PATHS, KUBEADM.replace("    - --secure-port", second), {SA: PRIVATE, f"{PKI}/more.pub": NEW_PEM}
    )
    assert list(written(followed, saved)) == [f"{PKI}/more.pub"]


def test_one_option_accepts_all_losses_and_an_unfinished_restore_needs_none() -> None:
    world = running()
    data = BACKUP._replace(losses=(Fault("first", "do this"), Fault("second")))
    restoration, plan = planned(world, data)
    assert [consent.kind for consent in plan.consents] == ["loss", "restore"]
    refusal = Confirmations(confirm="example", ask=lambda _: True).refusal(plan.consents[0])
    assert refusal == Refused("confirm.loss", "example", "first", "second", "do this", "accept_loss")
    assert Confirmations(accept_loss=True).refusal(plan.consents[0]) is None
    for step in takewhile(lambda step: step.action is not Action.STOP_MEMBER, plan.steps):
        carry_out(world, step, restoration.token)
    assert [consent.kind for consent in planned(world, data)[1].consents] == ["restore"]
    assert [consent.kind for consent in planned(world, data._replace(sha256="cd"))[1].consents] == ["loss", "restore"]


def test_the_controller_takes_the_ca_of_an_adopted_cluster_only_if_all_hosts_have_the_same_new_one() -> None:
    old, new = kubeadms(), kubeadms()
    state = new.state()
    assert ca_step(state, new.store, BACKUP) is None
    for store, ca, action in (
        (old.store, old.ca, Action.ADOPT_CA),
        (empty_store(), old.ca, Action.ADOPT_CA),
        (empty_store(), new.ca, Action.RESTORE_CAS),
    ):
        step = ca_step(state, store, BACKUP._replace(cas=(ca.pem,)))
        assert step is not None
        assert step.action is action
    new.files["node3"] = kubeadms().files["node3"]
    assert hosts_with_other_ca(new.state(), old.store.known) == []
    assert hosts_with_other_ca(running().state, old.store.known) == []


def restoring_kubeadms(files: KeyFiles, saved: SavedKeys) -> Restoration:
    state = running().state
    members = tuple(
        replace(member, settings=member.settings.model_copy(update={"etcd_preset": "kubeadm"}))
        for member in state.cluster.members
    )
    state = cluster_state(replace(state.cluster, members=members), state.observation)
    return with_key_plan(REBUILT, state, [row()], saved, {HOST: files})


def test_a_new_file_stays_with_kubeadm_upgrade_and_is_named_for_kubeadm_join() -> None:
    restoration = restoring_kubeadms(host(), backup(config(key("old", OLD))))
    assert restoration.kubeadm_key_file == NEW_CONFIG
    assert restoration.key_warnings == (Mentions("kubeadm join", f"copy {NEW_CONFIG} from {HOST}"),)


def test_a_flag_that_the_restored_configuration_of_kubeadm_lacks_is_named() -> None:
    text = config(key("old", OLD))
    assert restoring_kubeadms(host(text), backup(text)).key_warnings == ()
    for saved in (backup(), backup(text, path=f"{PKI}/former.yaml")):
        assert restoring_kubeadms(host(text), saved).key_warnings == (Mentions("upgrade", CONFIG, "kubeadm-config"),)
