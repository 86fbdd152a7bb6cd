"""The parser for what `disks` in boot.sh prints."""

import posixpath
import re
from collections.abc import Iterator

from nornir_etcd.deployment.files.process import decode_octal_escapes
from nornir_etcd.model.machine import FSTAB, Disks, DiskUnit, MountedFileSystem, MountEntry

_MOUNT = r"(?m)^mount \d+ \d+ (\S+) (\S+) (/\S*)(?: \S+){1,9}? - (\S+) (\S*)"
_OPTIONS = r"noauto|nofail|_netdev|r?bind|subvol=.*|x-systemd\.(?:automount|(?:wanted|required)-by=.*)"


def parse_disks(text: str, above: str) -> Disks:
    """Parse a host's mounts. `above` is the survey's part of that name, with the resolved paths of etcd's files."""
    paths = re.findall(r"(?m)^path ([01])\|([^|\n]+)\|(.*)$", text)
    real = {path: target for target, path in re.findall(r"(?m)^(/[^|\n]*)\|(/[^|\n]*)$", above)}
    real |= {path: target for _, path, target in paths if target}
    missing = frozenset(path for code, path, _ in paths if code == "1")
    swaps = map(decode_octal_escapes, re.findall(r"(?m)^/proc/swaps:(/\S+)", text))
    program = re.search(r"(?m)/exe -> (/.*)$", text)
    wal = re.search(r"(?m)^l[^>\n]*> (/.*)/[0-9a-f-]{33}\.wal$", text)
    return Disks(
        mounted=tuple(
            MountedFileSystem(
                decode_octal_escapes(path), decode_octal_escapes(source), kind, device, decode_octal_escapes(root)
            )
            for device, root, path, kind, source in re.findall(_MOUNT, text)
        ),
        fstab=tuple(
            entry._replace(path=real.get(entry.path) or posixpath.normpath(entry.path)) for entry in _parse_fstab(text)
        ),
        units={unit.name: unit for unit in _parse_units(text)},
        swaps=tuple(swap for swap in swaps if swap not in missing),
        real=real,
        missing=missing,
        program=program[1].removesuffix(" (deleted)") if program else "",
        wal=wal[1] if wal else "",
    )


def _parse_fstab(text: str) -> Iterator[MountEntry]:
    """Yield the lines of fstab(5). systemd accepts a line that ends after the mount point."""
    for line in re.findall(rf"(?m)^{FSTAB}:(.*)$", text):
        source, path, kind, options, *_ = [*map(decode_octal_escapes, line.split()), "", "", "", ""]
        if path and not source.startswith("#"):
            yield MountEntry(_device_path(source), path, kind, _relevant_options(options))


def _device_path(source: str) -> str:
    """Return the link in /dev/disk that systemd waits for if a source is a tag such as UUID=, or else the source."""
    tag = re.fullmatch(r"((?:PART)?(?:UUID|LABEL))=(.*)", source.replace('"', ""))
    return f"/dev/disk/by-{tag[1].lower()}/{tag[2]}" if tag else source


def _relevant_options(text: str) -> frozenset[str]:
    options = set()
    for option in text.split(","):
        if re.fullmatch(_OPTIONS, option):
            options.add(option)
        elif option == "auto":  # A later `auto` overrides `noauto`.
            options.discard("noauto")
    return frozenset(options)


def _parse_units(text: str) -> Iterator[DiskUnit]:
    for block in text.split("\n\n"):
        values = dict(re.findall(r"(?m)^([A-Za-z]+)=(.*)$", block))
        since = values.get("ActiveEnterTimestampMonotonic", "")
        if "Id" not in values or not re.fullmatch("[0-9]{1,20}", since):
            continue
        name = values["Id"]
        source = _device_path(values.get("What", ""))
        yield DiskUnit(
            name=name,
            entry=MountEntry(source, values.get("Where", ""), "", _relevant_options(values.get("Options", "")), name),
            state=values.get("UnitFileState", ""),
            is_from_fstab=values.get("SourcePath") == FSTAB,
            wanted_by=(*values.get("WantedBy", "").split(), *values.get("RequiredBy", "").split()),
            active_since=int(since),
            # The two timestamps are equal if systemd did not start the mount, but only noticed it.
            was_started=values.get("InactiveExitTimestampMonotonic", since) != since,
        )
