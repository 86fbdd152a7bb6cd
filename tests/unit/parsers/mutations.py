"""Changes to any bytes and to any text. Each takes all its choices from a seeded `Random`."""

from __future__ import annotations

import codecs
import re
from typing import TYPE_CHECKING

from nornir_etcd.deployment.files.pod import MAX_FILE_BYTES

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from random import Random

    from tests.unit.parsers.reader import Mutation

EDGES = (0, 1, 2, 3, 7, 16, 127, 128, 255, 256, 4095, 4096, 2**15, 2**16 - 1, 2**31 - 1, 2**31, 2**32 - 1, 2**40)
WIDE_EDGES = (*EDGES, 2**52, 2**63 - 1, 2**63, 2**64 - 1)
NUMBERS = (
    *map(str, WIDE_EDGES),
    *("-1", "-0", "-9223372036854775809", "08", "0x1f", "1_0", "1.5", ".", "1e-320", "1e308", "1e999", "-1e999"),
    *("NaN", "+Inf", "-Inf", "9" * 30, "9" * 400, "9" * 5000, "0001", "9999", "99999", "\u0663", "\u00b2", ""),
)
WORDS = (
    *" \t\n\r\0\x0c\x85\u2028\ufeff\ufffd\"'\\|=:,;#$%&*!?@/-[]{}()<>",
    *("\\\n", "\\n", "\\x00", "\\ud800", "\x1b[2J", "\u202e", "\u00e4", "\U0001f600", "..", "//", "[/x]", "null"),
    *("http://[", "https://:x", "https://a:99999", "https://[::1]:2380", "unix://a"),
)
_NOT_UTF8 = (b"\xff", b"\xc3", b"\xed\xa0\x80", b"\xe4\xf6\xfc")
_LARGE = 150
"""One of so many repetitions fills the limit for a file on a host. Each of those costs as much as a hundred others."""


def span(content: bytes, chance: Random) -> tuple[int, int]:
    start = chance.randint(0, len(content))
    return start, min(len(content), start + chance.choice((1, 2, 8, 40, 400)))


def replaced(content: bytes, pattern: bytes, chance: Random, by: Callable[[bytes], bytes]) -> bytes:
    """Return the content with one match of a pattern replaced."""
    matches = [match.span() for match in re.finditer(pattern, content)]
    start, end = chance.choice(matches) if matches else span(content, chance)
    return content[:start] + by(content[start:end]) + content[end:]


def many(part: bytes, chance: Random) -> bytes:
    if chance.randrange(_LARGE) == 0:
        return part * (MAX_FILE_BYTES * 9 // 10 // max(1, len(part)))
    return part * min(chance.choice((2, 2, 3, 20, 120, 1100)), 2 + 4000 // max(1, len(part)))


def cut(content: bytes, chance: Random) -> bytes:
    return content[: chance.randint(0, len(content))]


def dropped(content: bytes, chance: Random) -> bytes:
    start, end = span(content, chance)
    return content[:start] + content[end:]


def spliced(content: bytes, chance: Random) -> bytes:
    at = chance.randint(0, len(content))
    return content[:at] + content[slice(*span(content, chance))] + content[at:]


def flipped(content: bytes, chance: Random) -> bytes:
    """Flip a bit of a byte that is not zero: most of a page or a tar is."""
    start = chance.randint(0, len(content))
    used = re.compile(rb"[^\0]").search(content, start) or re.search(rb"[^\0]", content)
    if used is None:
        return content
    return content[: used.start()] + bytes([used[0][0] ^ 1 << chance.randrange(8)]) + content[used.end() :]


def overwritten(content: bytes, chance: Random) -> bytes:
    start, end = span(content, chance)
    size = end - start
    return content[:start] + chance.choice((bytes(size), b"\xff" * size, chance.randbytes(size))) + content[end:]


def repeated(content: bytes, chance: Random) -> bytes:
    start, end = span(content, chance)
    return content[:start] + many(content[start:end], chance) + content[end:]


def noise(_content: bytes, chance: Random) -> bytes:
    return chance.randbytes(chance.choice((0, 1, 8, 100, 5000)))


def rough(content: bytes, chance: Random) -> bytes:
    """Make one of the changes that know no format. Few formats survive them, so they share one place in a list."""
    return chance.choice((cut, cut, dropped, spliced, flipped, overwritten, repeated, noise))(content, chance)


def binary_number(content: bytes, chance: Random) -> bytes:
    width = chance.choice((1, 2, 4, 8))
    number = (chance.choice(WIDE_EDGES) % 256**width).to_bytes(width, chance.choice(("little", "big")))
    at = chance.randint(0, max(0, len(content) - width))
    return content[:at] + number + content[at + width :]


def number(content: bytes, chance: Random) -> bytes:
    return replaced(content, rb"\d+", chance, lambda _: chance.choice(NUMBERS).encode())


def words(*own: str) -> Mutation:
    """Return the mutation that puts a special word, or many of it, at the place of a word or beside it."""

    def mutate(content: bytes, chance: Random) -> bytes:
        new = chance.choice(own if own and chance.randrange(3) else WORDS).encode()
        new = many(new, chance) if chance.randrange(5) == 0 else new
        pattern = chance.choice((rb"[\w./-]+", rb"[^\w]"))
        return replaced(content, pattern, chance, lambda old: chance.choice((new, old + new, new + old)))

    return mutate


def lines(*own: str) -> Mutation:
    """Return the mutation that drops, repeats or moves a line, or adds one of these."""

    def mutate(content: bytes, chance: Random) -> bytes:
        rows = content.splitlines(keepends=True) or [b""]
        at = chance.randrange(len(rows))
        added = f"{chance.choice(own)}\n".encode() if own else b"\n"
        rows[at] = chance.choice(
            (b"", many(rows[at], chance), chance.choice(rows) + rows[at], added + rows[at], rows[at] + added)
        )
        return b"".join(rows)

    return mutate


def encoded(content: bytes, chance: Random) -> bytes:
    """Save a text as another system does."""
    text = content.decode(errors="replace")
    at = chance.randint(0, len(content))
    return chance.choice(
        (
            codecs.BOM_UTF8 + content,
            content.replace(b"\n", b"\r\n"),
            content.replace(b"\n", b"\r"),
            content.replace(b"  ", b"\t"),
            content.rstrip(b"\n"),
            text.encode("utf-16"),
            content[:at] + chance.choice(_NOT_UTF8) + content[at:],
        )
    )


def of_text(special: Sequence[str] = (), rows: Sequence[str] = ()) -> tuple[Mutation, ...]:
    """Return the mutations of a text, whose format has these special words and lines."""
    return (
        rough,
        number,
        number,
        words(*special),
        words(*special),
        words(*special),
        lines(*rows),
        lines(*rows),
        encoded,
    )


def as_text(content: bytes) -> str:
    """Return the output of a host's script as the package decodes it."""
    return content.decode(errors="replace")


def as_file(content: bytes) -> str:
    """Return as much of a file as a host's script prints."""
    return as_text(content[: MAX_FILE_BYTES + 1])
