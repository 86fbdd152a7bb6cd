"""A port's kind of TLS follows from etcd's flags."""

import pytest

from nornir_etcd.etcd.transport import port_tls_mode

HTTP = "http://10.0.0.1:2379"
HTTPS = "https://10.0.0.1:2379"
FILES = {"cert-file": "a.crt", "trusted-ca-file": "ca.crt"}


@pytest.mark.parametrize(
    ("listen", "advertised", "flags", "expected"),
    [
        ("", "", {}, "none"),
        (f"{HTTP},http://127.0.0.1:2379", HTTP, {}, "none"),
        (HTTP, HTTP, FILES, "none"),
        (f"https://127.0.0.1:2379,{HTTP}", HTTP, FILES, "none"),
        ("http://0.0.0.0:2379,https://0.0.0.0:2479", HTTP, FILES, "none"),
        (f"http://127.0.0.1:2379,{HTTPS}", HTTPS, FILES, "mutual"),
        ("http://localhost:2379,https://0.0.0.0:2379", "https://etcd-1:2379", FILES, "mutual"),
        (f"{HTTP},{HTTPS}", HTTP, FILES, "mutual"),
        (HTTPS, HTTPS, {"cert-file": "a.crt"}, "server"),
        (HTTPS, HTTPS, {"cert-file": "a.crt", "client-cert-auth": "false"}, "server"),
        (HTTPS, HTTPS, {"cert-file": "a.crt", "client-cert-auth": ""}, "mutual"),
        (HTTPS, HTTPS, FILES | {"client-cert-auth": "false"}, "mutual"),
        (HTTPS, HTTPS, {"auto-tls": "true"}, "auto"),
        (HTTPS, HTTPS, FILES | {"auto-tls": "true"}, "mutual"),
    ],
)
def test_the_url_that_others_use_decides(listen: str, advertised: str, flags: dict[str, str], expected: str) -> None:
    urls = {"listen-client-urls": listen, "advertise-client-urls": advertised}
    assert port_tls_mode(urls | flags, "client") == expected
    peer_urls = {"listen-peer-urls": listen, "initial-advertise-peer-urls": advertised}
    assert port_tls_mode(peer_urls | {f"peer-{name}": value for name, value in flags.items()}, "peer") == expected
