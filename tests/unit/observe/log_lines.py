"""Composes the lines of etcd's log, as its loggers and the container runtimes write them."""

import json
from collections.abc import Callable, Iterable
from datetime import datetime, timedelta, timezone

Logger = Callable[..., str]

SINCE = 1_709_251_190  # ten seconds before the end of a leap day
LARGE = 60_000_000


def stamp(at: float, hours: float = 0) -> str:
    time = datetime.fromtimestamp(SINCE + at, timezone(timedelta(hours=hours)))
    return f"{time:%Y-%m-%dT%H:%M:%S.%f%z}".replace("+0000", "Z")


def quoted(key: bytes) -> str:
    """Return bytes in protobuf's text format."""
    special = {10: r"\n", 13: r"\r", 9: r"\t", 34: r"\"", 92: r"\\"}
    return '"' + "".join(special.get(byte, chr(byte) if 32 <= byte < 127 else f"\\{byte:03o}") for byte in key) + '"'


def zap(at: float, message: str, fields: dict[str, object] | None = None, hours: float = 0) -> str:
    entry = {"level": "warn", "ts": stamp(at, hours), "caller": "etcdserver/util.go:170", "msg": message}
    return json.dumps(entry | (fields or {}), separators=(",", ":"), ensure_ascii=False)


def console(at: float, message: str, fields: dict[str, object] | None = None) -> str:
    return f"{stamp(at, -3.5)}\twarn\tetcdserver/util.go:170\t{message}" + (f"\t{json.dumps(fields)}" if fields else "")


def capnslog(at: float, message: str, hours: float = 0) -> str:
    return f"{stamp(at, hours)[:26].replace('T', ' ')} W | etcdserver: {message}"


def applied(at: float, request: str, size: int = 20, logger: Logger = zap, **fields: str) -> str:
    response = f"range_response_count:3 size:{size}"
    if logger is capnslog:
        result = f'with result "{response}" took too long (500ms) to execute'
        return capnslog(at, f"read-only range request {json.dumps(request)} {result}")
    common = {"took": "500ms", "expected-duration": "100ms", "prefix": "", "request": request, "response": response}
    return logger(at, "apply request took too long", common | fields)


def stats(at: float, request: str, size: int = 20, logger: Logger = zap, **changes: object) -> str:
    values = {"method": "Range", "count": 3, "remote": "10.0.0.3:4711", "took": "500ms"} | changes
    fields = {
        "time spent": values["took"],
        "remote": values["remote"],
        "response type": f"/etcdserverpb.KV/{values['method']}",
        "response count": values["count"],
        "response size": size,
        "request content": request,
    }
    return logger(at, "request stats", fields)


def fsync(at: float) -> str:
    return zap(at, "slow fdatasync", {"took": "1.5s"})


def wrapped(wrapper: str, lines: Iterable[str], width: int = 16384) -> bytes:
    """Return a log file of a runtime, which splits long lines."""
    rows = []
    for line in lines:
        for start in range(0, len(line), width):
            text = line[start : start + width]
            end = "\n" if start + width >= len(line) else ""
            if wrapper == "cri":
                rows.append(f"{stamp(1)} stderr {'F' if end else 'P'} {text}\n")
            elif wrapper == "docker":
                entry = json.dumps({"log": text + end, "stream": "stderr", "time": stamp(1)}, separators=(",", ":"))
                rows.append(entry.replace("<", r"\u003c").replace(">", r"\u003e").replace("&", r"\u0026") + "\n")
            else:
                rows.append(text + end)
    return "".join(rows).encode()
