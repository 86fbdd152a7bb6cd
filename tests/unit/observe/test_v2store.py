"""What `etcdutl check v2store` prints, as of 3.5.32 and later."""

from __future__ import annotations

import pytest

from nornir_etcd.observe.disks import v2store_verdict
from nornir_etcd.ssh.result import CompletedScript
from nornir_etcd.unknown import Unknown

LOGGED = b'2026-12-18T01:53:44Z\twarn\twal/util.go:90\tignored file in WAL directory\t{"path": "0.tmp"}\n'


@pytest.mark.parametrize(
    ("code", "out", "err", "found"),
    [
        (0, b"No custom content found in both v2store and WAL records.\n", LOGGED, True),
        (1, b"", LOGGED + b"Error: detected custom content in v2store\n", False),
        (1, b"", b"Error: detected custom v2 content in WAL records\n", False),
        (1, b"", b"Error: detected custom v2 content in both v2store and WAL records\n", False),
        (1, b"", b"Error: failed to read WAL: EOF\n", Unknown("Error: failed to read WAL: EOF")),
        (0, b"", b"", Unknown("etcdutl check v2store: exit code 0")),
    ],
)
def test_custom_data_are_distinguished_from_an_error_by_the_message_alone(
    code: int, out: bytes, err: bytes, found: object
) -> None:
    assert v2store_verdict(CompletedScript(code, out, err, 0)) == found
