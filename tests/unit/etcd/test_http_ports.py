"""The flags decide where HTTP requests go, and with which values a release works."""

import pytest

from nornir_etcd.etcd.flag_values import value_faults
from nornir_etcd.etcd.http_ports import HTTP_URLS, METRICS_URLS, WHITELIST, separate_ports, whitelisted_host
from nornir_etcd.etcd.versions import parse_version

METRICS = "http://127.0.0.1:2381"


@pytest.mark.parametrize(
    ("urls", "expected"),
    [
        ("", []),
        ("unix://http:0", [METRICS]),
        ("https://[::]:2382", ["https://192.0.2.1:2382", METRICS]),
        ("http://[::1]:80, https://192.0.2.9:443", ["https://192.0.2.9:443", "http://[::1]:80", METRICS]),
    ],
)
def test_the_port_for_metrics_comes_after_those_for_http(urls: str, expected: list[str]) -> None:
    assert [port.url for port in separate_ports({HTTP_URLS: urls, METRICS_URLS: METRICS}, "192.0.2.1")] == expected


@pytest.mark.parametrize(("names", "host"), [("", ""), ("a,*", ""), ("a\r\nb: c,d", "d"), ("::1", "[::1]:80")])
def test_only_a_plain_name_of_the_whitelist_is_sent(names: str, host: str) -> None:
    assert whitelisted_host({WHITELIST: names}) == host


@pytest.mark.parametrize(
    ("url", "is_taken"), [("https://0.0.0.0:2381", True), ("http://localhost:2381", True), ("http://[::1]:2381", False)]
)
def test_the_http_port_needs_a_socket_of_its_own(url: str, is_taken: bool) -> None:
    assert any(value_faults({HTTP_URLS: url, METRICS_URLS: METRICS}, parse_version("3.5.30"))) == is_taken


@pytest.mark.parametrize(
    ("flag", "value", "before", "first"),
    [
        ("v2-deprecation", "write-only-skip-check", "3.5.31", "3.5.32"),
        ("v2-deprecation", "write-only-skip-check", "3.6.12", "3.6.13"),
        ("cipher-suites", "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "3.4.21", "3.4.22"),
        ("peer-cert-allowed-cn", "a,b", "3.5.14", "3.5.15"),
        ("auth-token", "jwt,sign-method=EdDSA,priv-key=key.pem", "3.5.33", "3.6.0"),
    ],
)
def test_a_value_is_refused_before_its_first_release(flag: str, value: str, before: str, first: str) -> None:
    (fault,) = value_faults({flag: value}, parse_version(before))
    assert fault.found.endswith(f"needs {first} or later")
    for release in (first, "3.7.0"):
        assert not any(value_faults({flag: value}, parse_version(release)))
