"""The real apt and dpkg on a test host, with a repository and a state of their own."""

from __future__ import annotations

from shlex import quote
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

# A test host shares /var/cache with the machine, so everything is below /srv.
_PREPARE = """
rm -rf /srv/apt /srv/tool.conf /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/*
mkdir -p /srv/apt && cd /srv/apt
mkdir -p repo cache/archives/partial lists/partial dpkg/updates dpkg/info
: > dpkg/status
echo 'deb [trusted=yes] copy:/srv/apt/repo ./' > /etc/apt/sources.list
printf 'admindir /srv/apt/dpkg\n' > /etc/dpkg/dpkg.cfg.d/own
echo 'Dir::Cache "/srv/apt/cache"; Dir::State "/srv/apt"; Dir::State::status "/srv/apt/dpkg/status";
Dir::Log "/srv/apt"; Acquire::Retries "0"; Acquire::http::Proxy "DIRECT";
APT::Get::Never-Include-Phased-Updates "true";' > /etc/apt/apt.conf.d/own
"""
_INDEX = """
cd /srv/apt/repo
for file in *.deb; do
    dpkg-deb -f "$file"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$file" "$(wc -c < "$file")" "$(sha256sum "$file")"
done > Packages
"""


class Apt:
    """The packages of one host. It has none at first."""

    def __init__(self, lab: Lab, node: str) -> None:
        self.lab = lab
        self.node = node
        self.run(_PREPARE)

    def run(self, script: str) -> str:
        return self.lab.run(self.node, f"set -e; umask 022\n{script}").stdout

    def publish(self, name: str, version: int, *fields: str, postinst: str = "", conffile: str = "") -> None:
        """Add a package to the repository. `conffile` is the text of /srv/tool.conf."""
        common = ("Architecture: all", "Maintainer: nobody <a@example.org>", "Description: test")
        files = {
            "DEBIAN/control": "\n".join((f"Package: {name}", f"Version: {version}", *fields, *common)),
            "DEBIAN/postinst": f"#!/bin/sh\n{postinst}",
            f"srv/apt/{name}.txt": name,  # dpkg forgets a package whose paths all belong to another one
        }
        if conffile:
            files |= {"DEBIAN/conffiles": "/srv/tool.conf", "srv/tool.conf": conffile}
        lines = ["cd /srv/apt; rm -rf build; mkdir -p build/DEBIAN build/srv/apt"]
        lines += [f"printf '%s\\n' {quote(text)} > build/{path}" for path, text in files.items()]
        self.run("\n".join([*lines, "chmod 755 build/DEBIAN/postinst; dpkg-deb -b build repo", _INDEX]))

    def install(self, *names: str, conffile: str = "") -> None:
        """Install version 1 of packages."""
        for name in names:
            self.publish(name, 1, conffile=conffile)
            self.run(f"dpkg -i /srv/apt/repo/{name}_1_all.deb")

    def configured(self) -> dict[str, int]:
        """Return the version of each package that is completely installed."""
        rows = map(str.split, self.run("dpkg --list").splitlines())
        return {row[1]: int(row[2]) for row in rows if row[0] in {"ii", "hi"}}

    def lock(self, path: str, seconds: int) -> None:
        """Let another program hold a lock below /srv/apt."""
        take = f"file = open('/srv/apt/{path}', 'w'); fcntl.lockf(file, fcntl.LOCK_EX); open('/srv/apt/locked', 'w')"
        self.run(f'systemd-run -q python3 -c "import fcntl, time; {take}; time.sleep({seconds})"')
        self.run("until rm /srv/apt/locked; do sleep 0.1; done")
