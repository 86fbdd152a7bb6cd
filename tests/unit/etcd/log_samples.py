"""These samples are lines of etcd's log."""

from __future__ import annotations

import json
from typing import Any

SNAPSHOT = "failed to find database snapshot file (snap: snapshot file doesn't exist)"
TOCOMMIT = "tocommit(309) is out of range [lastIndex(157)]. Was the raft log corrupted, truncated, or lost?"
NEW = (
    '{"level":"warn","ts":"2026-12-18T02:35:08.306929Z","caller":"embed/config_logging.go:161",'
    '"msg":"rejected connection on peer endpoint","remote-addr":"10.77.0.121:53996","server-name":"",'
    '"ip-addresses":["10.77.0.12"],"dns-names":["node-2"],"error":"tls: \\"10.77.0.121\\" does not match any of '
    'DNSNames [\\"node-2\\"] (lookup node-2 on 192.0.2.53:53: no such host)"}'
)
OLD = (
    '2026-12-18 02:35:05.474859 I | embed: rejected connection from "10.77.0.122:40406" (error "tls: '
    '\\"10.77.0.122\\" does not match any of DNSNames [\\"node-3\\"] (lookup node-3 on 192.0.2.53:53: no such host)", '
    'ServerName "", IPAddresses ["10.77.0.13"], DNSNames ["node-3"])'
)


def zap(level: str, msg: str, error: str = "", **more: Any) -> str:
    return json.dumps({"level": level, "msg": msg, **({"error": error} if error else {}), **more})


def capnslog(level: str, said: str) -> str:
    return f"2026-11-26 00:33:02.421071 {level} | etcdmain: {said}"


DAMAGED = (
    zap("fatal", "discovery failed", "walpb: crc mismatch"),
    zap("fatal", "failed to read WAL, cannot be repaired", "walpb: crc mismatch: expected: 1 computed: 2"),
    zap("panic", "failed to open database", "invalid database", path="/var/lib/etcd/member/snap/db"),
    zap("panic", "failed to open database", "checksum error"),
    zap("panic", "failed to recover v3 backend from snapshot", SNAPSHOT),
    zap("panic", TOCOMMIT),
    capnslog("C", "walpb: crc mismatch"),
    capnslog("C", "cannot open database at /var/lib/etcd/member/snap/db (invalid database)"),
    capnslog("C", f"recovering backend from snapshot error: {SNAPSHOT}"),
    f"panic: {TOCOMMIT}",
    "panic: cannot use none as id",
    "panic: freepages: failed to get all reachable pages (page 0: invalid type: unknown<00>)",
    "panic: assertion failed: Page expected to be: 42, but self identifies as 0",
)


def differs(number: object, urls: object) -> str:
    more = {"remote-peer-hash": number, "remote-peer-endpoints": urls}
    return zap("warn", "found different hash values from remote peer", **more)


END = zap("fatal", "discovery failed", "f0fcb810e2ac2354 found data inconsistency with peers")


def line(message: str, second: int = 37, **fields: str) -> str:
    named = {name.replace("_", "-"): value for name, value in fields.items()}
    return json.dumps(
        {"level": "warn", "ts": f"2026-12-25T18:22:{second:02}.5Z", "caller": "a.go:1", "msg": message, **named}
    )
