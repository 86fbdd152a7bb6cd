"""Runs of a service and releases on a host, as systemd and the host show them."""

from __future__ import annotations

import pytest

from tests.unit.deployment.runtimes.samples import RUN, SYSTEMD


@pytest.mark.parametrize(
    ("active", "sub", "state"),
    [
        ("active", "running", "CONTAINER_RUNNING"),
        ("activating", "start", "CONTAINER_RUNNING"),  # it has no quorum yet
        ("activating", "auto-restart", "CONTAINER_CREATED"),
        ("inactive", "dead", "CONTAINER_EXITED"),
        ("failed", "failed", "CONTAINER_EXITED"),
    ],
)
def test_a_run_of_the_service_reads_like_a_container(active: str, sub: str, state: str) -> None:
    (found,) = SYSTEMD.parse_containers(RUN.format(active, sub))
    assert (found.id, found.attempt, found.image_id) == ("019f5063bcf14d1ea1b6a0b5d6a1d3a7", 2, "5eed")
    assert (found.state, found.created_ns, found.cgroup) == (state, 1797828397 * 10**9, "etcd.service")
    assert SYSTEMD.parse_containers(RUN.format(active, sub), "kube-apiserver") == ()


def test_a_run_has_the_release_of_a_program_that_was_replaced_on_disk() -> None:
    text = RUN.format("active", "running")
    (found,) = SYSTEMD.parse_containers(text.replace("=5eed\n", "=5eed\nRelease=3.5.30\n"))
    assert found.image == "etcd:3.5.30"
    assert SYSTEMD.parse_containers(text.replace("=5eed\n", "=5eed\nRelease=\n"))[0].image == ""


def test_a_service_that_has_never_started_has_no_run() -> None:
    never = RUN.replace("019f5063bcf14d1ea1b6a0b5d6a1d3a7", "").replace("Mon 2026-12-21 04:46:37 UTC", "")
    assert SYSTEMD.parse_containers(never.format("inactive", "dead")) == ()


def test_a_release_has_the_digest_of_its_program_and_that_of_its_image_if_it_is_known() -> None:
    text = "example.com/etcd:3.5.16-0 sha256:abc 111\netcd:3.5.30 222\n"
    assert SYSTEMD.parse_images(text) == {"example.com/etcd:3.5.16-0": "111", "etcd:3.5.30": "222"}
    assert SYSTEMD.parse_digests(text)["example.com/etcd:3.5.16-0"] == {"sha256:abc", "111"}
