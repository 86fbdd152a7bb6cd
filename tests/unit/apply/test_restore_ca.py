"""The controller's former CA is kept when it gets that of the hosts, even if the run is killed at any point."""

from __future__ import annotations

import os
from contextlib import suppress
from itertools import count
from pathlib import Path

import pytest

from nornir_etcd.pki import keys
from nornir_etcd.signers import private_files
from nornir_etcd.signers.replacement import replace_cas
from nornir_etcd.signers.store import CertificateStore
from tests.unit.builders import authority, more_authorities


class KilledError(Exception):
    pass


@pytest.mark.parametrize("names", [("ca.pem", "ca-key.pem"), ("ca.crt", "ca.key")])
def test_the_former_ca_is_never_lost(names: tuple[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    old = dict(zip(names, (authority().pem, keys.dump_key(authority().key)), strict=True))
    ca = more_authorities()[0]
    new = {"ca-key.pem": keys.dump_key(ca.key), "ca.pem": ca.pem}
    for limit in count():
        folder = tmp_path / str(limit)
        private_files.make_private_folder(folder)
        private_files.write_private_files(*((folder / name, pem) for name, pem in (old | {"other": b"x"}).items()))
        renames = count()

        def rename(source: Path, target: Path, renames: count[int] = renames, limit: int = limit) -> None:
            if next(renames) == limit:
                raise KilledError
            os.replace(source, target)  # noqa: PTH105 - Path.replace is this function

        with monkeypatch.context() as patch, suppress(KilledError):
            patch.setattr(Path, "rename", rename)
            patch.setattr(Path, "replace", rename)
            replace_cas(folder, new)
        is_finished = CertificateStore(folder).read().ca.certificate == ca.pem
        if not is_finished:
            replace_cas(folder, new)
        assert {name: (folder / name).read_bytes() for name in (*new, "other")} == new | {"other": b"x"}
        assert set(old.values()) <= {path.read_bytes() for path in folder.glob("former-*/*")}
        if is_finished:
            break
