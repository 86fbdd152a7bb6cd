"""A value of etcd_extra_args is refused if, and only if, a real etcd does not start with it."""

from __future__ import annotations

import subprocess
import time
from contextlib import suppress
from http.client import HTTPException
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import urlopen

import pytest

from nornir_etcd.etcd.flag_values import expected_if_invalid, value_faults
from nornir_etcd.etcd.flags import flag_faults, knows_flag
from tests.contract.releases import RELEASES, programs, version_of
from tests.ports import free_port

pytestmark = pytest.mark.contract

HANGING = 300
CIPHERS = (
    *("TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"),
    *(
        f"TLS_{exchange}_WITH_{cipher}"
        for exchange in ("RSA", "ECDHE_RSA", "ECDHE_ECDSA")
        for cipher in ("RC4_128_SHA", "AES_128_CBC_SHA256", "AES_256_CBC_SHA", "AES_256_GCM_SHA384")
    ),
    *("TLS_RSA_WITH_3DES_EDE_CBC_SHA", "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305"),
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
)
COMMON = (
    "auto-compaction-retention=1d",
    "auto-compaction-mode=periodic auto-compaction-retention=1.5h log-level=info grpc-keepalive-interval=.5h",
    "log-level=verbose",
)
RARE = (
    *(f"auto-compaction-retention={value}" for value in ("", "1.5", "-1", "010", "+5", "1_0", "3000000h", "1H")),
    *("auto-compaction-mode=revision auto-compaction-retention=1h", "auto-compaction-mode=Periodic"),
    *("auto-compaction-mode=", "auto-compaction-mode= auto-compaction-retention=1h"),
    *(f"log-level={value}" for value in ("DEBUG", "Debug", "warning", "", "dpanic", "trace")),
    *("logger=json", "logger=", "logger=capnslog", "log-format=text", "log-format=", "log-format=console"),
    *("log-outputs=default,stderr", "log-outputs=", "log-outputs=stderr,default.log"),
    *("enable-log-rotation=true", "enable-log-rotation=true log-outputs=stderr,a.log", "enable-log-rotation=false"),
    *(f"v2-deprecation={value}" for value in ("no", "gone", "not-yet", "write-only-skip-check")),
    *(f"tls-max-version={value}" for value in ("1.3", "TLS1.1", "TLS1.3", "")),
    *(f"auth-token={value}" for value in ("basic", "", "simple,a=b", "simple,a")),
    *(f"cipher-suites={value}" for value in (",".join(CIPHERS), "", "ECDHE-RSA-AES128-GCM-SHA256")),
    "cipher-suites=TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA384",
    *(f"cors={value}" for value in ("*", "", "https://a.example", "https://a.example:443,http://[::1]:80", "a:80")),
    *("cors=https://a.example:443/", "listen-client-http-urls=127.0.0.1:2382", "proxy=true", "discovery-fallback=no"),
    *(f"max-txn-ops={value}" for value in ("1__0", "1_0", "0x_10", 2**64)),
    *(f"max-concurrent-streams={2**32 - 1}", f"max-concurrent-streams={2**32}", f"backend-batch-limit={2**63}"),
    *("grpc-keepalive-interval=3000000h", "compact-hash-check-time=0", "experimental-compact-hash-check-time=0s"),
    *("listen-client-http-urls=http://etcd.example:2382", "listen-client-http-urls=http://:2382"),
    "metrics=any bcrypt-cost=99 backend-bbolt-freelist-type=any",
)


def starts(program: Path, flags: dict[str, str], folder: Path) -> bool:
    """Return whether etcd comes to serve its metrics, which it does last."""
    client, peer, metrics = (f"http://127.0.0.1:{free_port()}" for _ in range(3))
    own = {
        **dict.fromkeys(("listen-client-urls", "advertise-client-urls"), client),
        **dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), peer),
        "listen-metrics-urls": metrics,
        "initial-cluster": f"default={peer}",
        "data-dir": "data",
    }
    command = [program, *(f"--{name}={value}" for name, value in (own | flags).items())]
    deadline = time.monotonic() + HANGING
    with subprocess.Popen(command, cwd=folder, env={}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as etcd:  # noqa: S603
        try:
            while etcd.poll() is None:
                assert time.monotonic() < deadline
                with suppress(OSError, HTTPException), urlopen(f"{metrics}/metrics", timeout=HANGING):  # noqa: S310 - loopback
                    return True
                time.sleep(0.02)
            return False
        finally:
            etcd.kill()


@pytest.mark.parametrize(
    "cases", [pytest.param(COMMON, id="common"), pytest.param(RARE, id="rare", marks=pytest.mark.long)]
)
@pytest.mark.parametrize("release", RELEASES)
def test_what_is_refused_is_what_etcd_does_not_start_with(release: str, cases: tuple[str, ...], tmp_path: Path) -> None:
    program = programs(release, tmp_path) / "etcd"
    version = version_of(release)
    wrong = {}
    for case in cases:
        flags = dict(word.split("=", 1) for word in case.split())
        if any(knows_flag(version, name) is False for name in flags):
            continue
        faults = [*filter(None, map(expected_if_invalid, flags, flags.values(), strict=True))]
        is_refused = any((faults, [*value_faults(flags, version)], [*flag_faults(flags, version)]))
        with TemporaryDirectory(dir=tmp_path) as folder:
            if starts(program, flags, Path(folder)) == is_refused:
                wrong[case] = "refused" if is_refused else "accepted"
    assert wrong == {}
