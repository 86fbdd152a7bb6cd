"""Objects of Kubernetes are recognised under any prefix, and get a command that is right or none."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd.etcd.prefixes import Prefixes
from nornir_etcd.report.usage.advice import with_advice
from nornir_etcd.report.usage.tally import UsageTally
from tests.unit.report import samples

if TYPE_CHECKING:
    from nornir_etcd.report.usage.model import ResourceUsage

PROTOBUF = b"k8s\0\n\x09\n\x02v1\x12\x03Pod\x12"
ENCRYPTED = b"k8s:enc:aescbc:v1:key1:\x99"
CUSTOM = b'{"apiVersion":"batch.volcano.sh/v1alpha1","kind":"Job"'
OPAQUE = b"\x99\x98"
SIZE = 50 * 1024 * 1024


def resources(values: dict[str, bytes]) -> list[ResourceUsage]:
    prefixes = Prefixes()
    for key, value in values.items():
        prefixes.learn(key.encode(), value)
    tally = UsageTally([(key.encode(), SIZE, 1, 0, "") for key in sorted(values)], prefixes)
    revisions = {"revision": 9, "last_revision": 9, "compact_revision": 5}
    return with_advice(tally.report(source="", live=False, taken_at=samples.STARTED, db_size=0, **revisions)).resources


def commands(resource: ResourceUsage) -> list[str]:
    return re.findall("`kubectl get (.*?)`", " ".join(resource.advice))


@pytest.mark.parametrize(
    "prefix", ["/registry", "/kubernetes.io", "/registry-foo", "/clusters/a/registry", "/registry/a", "/a.example", ""]
)
@pytest.mark.parametrize(
    ("key", "value", "command"),
    [
        ("pods/namespaces/web", PROTOBUF, "pods -n namespaces"),
        ("secrets/ci/token", ENCRYPTED, "secrets -n ci"),
        ("minions/node-1", PROTOBUF, "nodes"),
        ("services/specs/ci/web", PROTOBUF, "services -n ci"),
        ("services/endpoints/ci/web", PROTOBUF, "endpoints -n ci"),
        ("controllers/ci/web", PROTOBUF, "replicationcontrollers -n ci"),
        ("deployments/ci/web", b'{"kind":"Deployment","apiVersion":"apps/v1"', "deployments -n ci"),
    ],
)
def test_a_built_in_resource_gets_its_command(prefix: str, key: str, value: bytes, command: str) -> None:
    (resource,) = resources({f"{prefix}/{key}": value})
    assert (resource.name, resource.prefix, commands(resource)) == (
        command.split(maxsplit=1)[0],
        prefix or "/",
        [command],
    )


@pytest.mark.parametrize("prefix", ["/registry", "/clusters/a", "/a.example", ""])
@pytest.mark.parametrize("value", [CUSTOM, ENCRYPTED, b"\xd9\xd9\xf7\xa4DkindCJobDspec"])
def test_a_custom_resource_with_a_built_in_name_keeps_its_group(prefix: str, value: bytes) -> None:
    custom, _ = resources({f"{prefix}/pods/ci/a": PROTOBUF, f"{prefix}/batch.volcano.sh/jobs/ci/a": value})
    assert commands(custom) == ["jobs.batch.volcano.sh -n ci"]


@pytest.mark.parametrize(
    ("key", "command"),
    [
        ("oauth/accesstokens/sha256~a", "oauthaccesstokens.oauth.openshift.io"),
        ("useridentities/ldap:a", "identities.user.openshift.io"),
        ("images/sha256:a", "images.image.openshift.io"),
        ("builds/pods/a", "builds.build.openshift.io -n pods"),
    ],
)
def test_openshift_gets_its_own_names(key: str, command: str) -> None:
    (resource,) = resources({f"/openshift.io/{key}": PROTOBUF})
    assert commands(resource) == [command]


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("/registry/masterleases/192.0.2.1", PROTOBUF),
        ("/registry/ranges/serviceips", PROTOBUF),
        ("/registry/oauth/accesstokens/a", PROTOBUF),
        ("/openshift.io/authorization/local/policies/ci/a", PROTOBUF),
        ("/aggregated/flunders/ci/a", b"k8s\0\x12\x07Flunder"),
        ("/aggregated/flunders/ci/a", ENCRYPTED),
        ("/calico/resources/v3/projectcalico.org/ippools/a", b'{"kind":"IPPool","apiVersion":"projectcalico.org/v3"'),
        ("/k8s-prod/events/ci/a", OPAQUE),
        ("/prod/configmaps/ci/a", OPAQUE),
    ],
)
def test_an_uncertain_name_gets_no_command(key: str, value: bytes) -> None:
    ((advice,),) = (resource.advice for resource in resources({key: value}))
    assert "kubectl" not in advice
    assert "do not delete them in etcd" in advice


@pytest.mark.parametrize("key", ["/shop/jobs/queue/1", "/service/pg/members/a", "pods/ci/a"])
def test_the_keys_of_other_programs_stay_theirs(key: str) -> None:
    other = next(part for part in resources({key: b'{"id": 1}', "/pods/ci/a": PROTOBUF}) if part.name != "pods")
    assert (other.prefix, commands(other)) == ("", [])
    assert "delete" not in other.advice[0]


def test_clusters_that_share_a_database_are_counted_apart() -> None:
    parts = resources({f"{prefix}/pods/ci/a": PROTOBUF for prefix in ("/a", "/b", "/registry")})
    assert [part.name for part in parts] == ["pods in /a", "pods in /b", "pods"]
    assert all(part.advice[0].endswith(f"--etcd-prefix={part.prefix}") for part in parts)


SEGMENTS = st.sampled_from(["", "registry", "pods", "minions", "a.b", "services", "specs", "(", "\0"])
VALUES = st.sampled_from([PROTOBUF, ENCRYPTED, CUSTOM, OPAQUE, b""])


@given(st.dictionaries(st.lists(SEGMENTS, max_size=7).map(lambda path: "/".join(["", *path])), VALUES, max_size=30))
@example({"//minions/": PROTOBUF, "/minions/": PROTOBUF})
def test_any_keys_are_counted_once_under_names_of_their_own(values: dict[str, bytes]) -> None:
    parts = resources(values)
    assert sum(part.key_count for part in parts) == len(values)
    assert len({part.name for part in parts}) == len(parts)
