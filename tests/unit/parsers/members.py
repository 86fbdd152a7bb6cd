"""What a member shows of itself: its metrics, its log and its certificates."""

from __future__ import annotations

import json
import ssl
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from nornir_etcd.etcd import log, log_entries, metrics
from nornir_etcd.etcd.counters import parse_counters
from nornir_etcd.etcd_client.connection import load_pem_file
from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.observe.activity.log.answer import parse_digest
from nornir_etcd.observe.containers import MAX_LOG_LINES, truncated_lines
from nornir_etcd.pki import certificate, keys
from nornir_etcd.runbooks.commands.member_log import MemberLog
from nornir_etcd.ssh.result import CompletedScript
from nornir_etcd.unknown import Unknown
from tests.unit.etcd import log_samples, metric_samples
from tests.unit.parsers.disks import as_path
from tests.unit.parsers.mutations import as_file, binary_number, flipped, number, of_text, replaced
from tests.unit.parsers.reader import Reader
from tests.unit.parsers.scenes import HOST, WORK, scene
from tests.unit.parsers.texts import DATA
from tests.unit.parsers.trees import of_json

if TYPE_CHECKING:
    from random import Random

    from nornir_etcd.etcd.answers import Metrics
    from nornir_etcd.unknown import Maybe

_FIGURES = (b"0", b"-1", b"5e-324", b"0.5", b"1e-300", b"9e18", b"9.223372036854775807e18", b"3e11", b"1e308", b"-Inf")
_RELEASED = DATA / "releases/aa3f642/workspace/certs/example"


def _scrape() -> bytes:
    ids = [hexadecimal(member) for member in scene().world.ids[1].values()]
    singles = (*metrics._GAUGES, metrics.COMPACTED_AT, metrics.COMPACTIONS)
    rows = [f'{metrics.ACTIVE_PEERS}{{Local="{ids[0]}",Remote="{peer}"}} 1\n' for peer in ids[1:]]
    rows += [f"{name} 5\n" for name in singles]
    trips = {peer: {"0.001": 2, "0.002": 9, "+Inf": 9} for peer in ids[1:]}
    return metric_samples.text(trips=trips) + "".join(rows).encode()


def _figure(content: bytes, chance: Random) -> bytes:
    """Put a number that the format allows in place of a value or a bound."""
    return replaced(content, rb'(?m)(?<= )[\d.e+]+$|(?<=le=")[^"]+', chance, lambda _: chance.choice(_FIGURES))


def scrapes() -> list[Reader]:
    sample = _scrape()
    valid = metrics.parse_metrics(sample, 1.0)

    def read(content: bytes) -> Maybe[Metrics]:
        metrics.server_id(content)
        parse_counters(content)
        metrics.cluster_version_in(content)
        scrape = metrics.parse_metrics(content, 3.0)
        if isinstance(scrape, Unknown):
            return scrape
        for last, first in ((scrape, valid), (valid, scrape)):
            metrics.may_be_slow(metrics.WAL_FSYNC, 0.01, last, first if metrics.is_continuation(last, first) else None)
            metrics.read_metrics(last, first, window=2)
        return metrics.read_metrics(scrape)

    mutations = (*of_text(("{", "}", 'le="1",', "_bucket", "_sum")), number, *[_figure] * 8)
    return [Reader([sample], mutations, read, memory_per_byte=50)]


def checked_scrapes() -> list[Reader]:
    def use(read: Maybe[Metrics], chance: Random) -> None:
        observation = scene().observation()
        observation.endpoints[HOST] = observation.endpoints[HOST]._replace(metrics=read)
        scene().verify(observation, chance)
        scene().plan("maintain", observation)

    return [reader._replace(mutations=[_figure], use=use) for reader in scrapes()]


def _log_lines(content: bytes) -> list[str]:
    return truncated_lines(CompletedScript(0, content, b"", 0.0))[-MAX_LOG_LINES:]


def _logs() -> list[bytes]:
    peer = hexadecimal(scene().world.ids[1][HOST])
    line = log_samples.line
    milestones = (
        line(log_entries.PEER_ACTIVE, 1, peer_id=peer),
        line(log_entries.PROBE_FAILED, 30, remote_peer_id=peer, error="EOF"),
        line(log_entries.PEER_INACTIVE, peer_id=peer),
        line(log_entries.ALARM_RAISED, alarm="NOSPACE"),
    )
    console = f"2026-12-25T18:22:37.5Z\twarn\traft\ta.go:7\tslow\t{json.dumps({'error': 'EOF'})}"
    differs = (log_samples.differs(1, ["https://192.0.2.12:2380"]), log_samples.END)
    made = (milestones, log_samples.DAMAGED, differs, (log_samples.NEW, log_samples.OLD, console))
    return [*("\n".join(lines).encode() for lines in made), (DATA / "crictl/logs-stderr.txt").read_bytes()]


def logs() -> list[Reader]:
    def read(content: bytes) -> list[str]:
        lines = _log_lines(content)
        damage = log.find_damage(lines)
        for reason in (log.exit_reason(lines), damage.text if damage else ""):
            assert "\n" not in reason
        log.failed_initial_check(lines)
        log.rejected_peer_addresses(lines)
        return lines

    def use(lines: list[str], chance: Random) -> None:
        shown = MemberLog(HOST, lines, last=3)
        assert "\x1b" not in (shown._repr_html_() if chance.randrange(4) else str(shown))

    return [Reader(_logs(), of_json(), read, use=use, memory_per_byte=100)]


def log_digests() -> list[Reader]:
    sample = (
        b"events\t0\tlarge_read\t10.0.0.3\t/registry/\x01033/\t1700000001.5\t1700000002.5\t2\t0.9\t0.5\t4000000\t60\n"
        b"gap\trotated\t1700000000\t1700000001\nnote\tfile\nsuppressed\t12\t1700000002\nend\tread\n"
    )

    def read(content: bytes) -> None:
        digest = parse_digest(content, 1700000000, 0)
        assert isinstance(digest, Unknown) or all((row.key + row.client).isprintable() for row in digest.events)

    return [Reader([sample], of_text(), read)]


def checked_logs() -> list[Reader]:
    def use(lines: list[str], chance: Random) -> None:
        host = scene().healthy.hosts[HOST]
        crashed = replace(host, containers=(replace(host.container, state="CONTAINER_EXITED"),), listeners=())
        observation = scene().observation(crashed, is_silent=True)
        milestones = {"master-2": tuple(log_entries.parse_log(lines)), "master-3": ()}
        observation = replace(observation, crash_logs={HOST: tuple(lines)}, milestones=milestones)
        scene().verify(observation, chance)
        scene().plan("members apply", observation)

    return [Reader(_logs(), of_json(), _log_lines, use=use)]


def _in_der(content: bytes, chance: Random) -> bytes:
    """Change what the first block of a PEM encodes."""
    with suppress(ValueError):
        label = content.partition(b"-----BEGIN ")[2].partition(b"-----")[0].decode()
        block, end, rest = content.decode().partition(f"-----END {label}-----\n")
        der = ssl.PEM_cert_to_DER_cert((block + end).replace(label, "CERTIFICATE"))
        der = chance.choice((flipped, flipped, flipped, binary_number))(der, chance)
        return (ssl.DER_cert_to_PEM_cert(der).replace("CERTIFICATE", label) + rest).encode()
    return flipped(content, chance)


_PEM_MUTATIONS = (*of_text(("-----", "-----BEGIN PKCS7-----"), ("Proc-Type: 4,ENCRYPTED",)), *[_in_der] * 20)


def pem_files() -> list[Reader]:
    ca = next(_RELEASED.glob("authorities/*/ca.pem")).read_bytes()
    leaf = (_RELEASED / "members/node-1.pem").read_bytes()

    def chain(pem: bytes) -> None:
        certificate.describe(certificate.only_certificates(pem))
        certificate.trust_anchors(pem, ca)
        certificate.trust_anchors(leaf, pem)

    def read(load: object, content: bytes) -> None:
        with as_path(content) as path:
            load_pem_file("", str(path), load)

    chains = [leaf, ca, leaf + ca, ssl.PEM_cert_to_DER_cert(leaf.decode())]
    key = (_RELEASED / "client-key.pem").read_bytes()
    return [
        Reader(chains, _PEM_MUTATIONS, partial(read, chain), (PkiError,)),
        Reader([key], _PEM_MUTATIONS, partial(read, keys.public_key_of), (PkiError,)),
    ]


def checked_certificates() -> list[Reader]:
    texts = scene().healthy.hosts[HOST].texts

    def use(sample: str, text: str, chance: Random) -> None:
        changed = {path: text if present == sample else present for path, present in texts.items()}
        observation = scene().observation(replace(scene().healthy.hosts[HOST], texts=changed))
        if observation.endpoints[HOST].served_client == sample.encode():
            observation.endpoints[HOST] = observation.endpoints[HOST]._replace(served_client=text.encode())
        scene().verify(observation, chance)
        scene().plan(chance.choice(list(WORK)), observation)

    pems = dict.fromkeys(text for text in texts.values() if text.startswith("-----BEGIN"))
    return [Reader([pem.encode()], _PEM_MUTATIONS, as_file, use=partial(use, pem)) for pem in pems]
