"""Whoever cannot reach the default registry, which is private, learns how to use the public one."""

import pytest

from nornir_etcd.images.provide import public_registry_advice

DEFAULT = "registry.ikubeops.local/ikubeops/etcd:3.5.16-0"
NO_NAME = "exit status 1: failed to do request: dial tcp: lookup registry.ikubeops.local: no such host"


@pytest.mark.parametrize("cause", [NO_NAME, "cannot connect: name or service not known", "no answer within 60 s"])
def test_the_public_registry_is_named_if_the_default_one_cannot_be_reached(cause: str) -> None:
    assert public_registry_advice(DEFAULT, cause).endswith('`registry: registry.k8s.io` and `registry_project: ""`')


def test_it_is_not_named_for_a_registry_that_the_user_has_set() -> None:
    assert public_registry_advice("registry.example.com/team/etcd:3.5.16-0", NO_NAME) == ""


def test_it_is_not_named_if_the_registry_answers() -> None:
    assert public_registry_advice(DEFAULT, f"exit status 1: {DEFAULT}: not found") == ""
