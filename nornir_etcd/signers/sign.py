"""Signs a certificate locally or with cfssl, and checks the result before it is used."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
from datetime import UTC, datetime
from pathlib import Path
from subprocess import PIPE

from cryptography.hazmat.primitives.serialization import Encoding

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import keys
from nornir_etcd.pki.acceptance import certificate_faults
from nornir_etcd.pki.authority import Authority
from nornir_etcd.pki.leaf import REQUIRED_USAGES, Leaf, LeafRequest, issue, key_usages, signing_request, validity
from nornir_etcd.settings import Settings
from nornir_etcd.ssh.result import last_lines

TIMEOUT_SECONDS = 30
"""The time limit for one call of cfssl, which normally needs a few hundredths of a second."""

UNSTAMPED_VERSION = "dev"
"""The version that cfssl reports if it was built without its Makefile, as in distributions (cli/version/version.go)."""

_USAGES = {"serverAuth": "server auth", "clientAuth": "client auth"}
"""cfssl's names for usages (config/config.go, ExtKeyUsage)."""


def sign(authority: Authority, request: LeafRequest, settings: Settings, *, now: datetime) -> Leaf:
    """Return a new key and its certificate, signed by the CA through the cluster's `cert_signer`.

    Args:
        authority: the CA that signs.
        request: the expected certificate.
        settings: settings of a member of the cluster.
        now: the current time, with a time zone.

    Raises:
        PkiError: signing failed, or the result does not match the request.
    """
    if settings.cert_signer == "cfssl":
        leaf = _sign_with_cfssl(authority, request, find_cfssl(settings), now=now)
    else:
        leaf = issue(authority, request, now=now)
    problems = certificate_faults(
        leaf.certificate_pem,
        leaf.key_pem,
        trusted_pem=authority.pem,
        request=request,
        now=now,
        needs_root=settings.etcd_preset == "cfssl",
    )
    if not problems and (subject := certificates.describe(leaf.certificate_pem).subject) != request.common_name:
        problems = [f"is for '{subject}'"]
    if problems:
        raise PkiError(
            f"certificate of '{request.common_name}' from the signer {settings.cert_signer}",
            found=f"peers or clients would refuse it: {'; '.join(problems)}",
            remedy="nothing was written",
        )
    return leaf


def find_cfssl(settings: Settings) -> str:
    """Return the path of cfssl: from cfssl_dir, otherwise from PATH.

    Raises:
        PkiError: cfssl is missing, cannot be run, or has another version than cfssl_version.
    """
    path = Path(settings.cfssl_dir).absolute() / "cfssl"
    program = str(path) if path.exists() else shutil.which("cfssl")
    if program is None:
        problem = f"cert_signer is cfssl, but cfssl is neither at {path} (cfssl_dir) nor in PATH"
        raise PkiError(problem, remedy="put it there, or set cert_signer to local")
    output = _run_program([program, "version"], b"").decode(errors="replace")
    fields = dict(line.partition(":")[::2] for line in output.splitlines())
    version = fields.get("Version", "").strip().removeprefix("v")
    if version not in {settings.cfssl_version, UNSTAMPED_VERSION}:
        raise PkiError(
            program,
            expected=f"cfssl {settings.cfssl_version} (cfssl_version)",
            found=f"version {_safe_output(version.encode())}" if version else "no version in its output",
            remedy="set cfssl_version to this version, or cfssl_dir to the folder of the right one",
        )
    return program


def _sign_with_cfssl(authority: Authority, request: LeafRequest, program: str, *, now: datetime) -> Leaf:
    """Return a new key and its certificate from cfssl. Only the certificate's format is checked here.

    cfssl gets a certificate signing request, never the certificate's private key. It reads the CA's key from a pipe
    (its stdin, as /dev/stdin), so the unencrypted key is never on disk or in an argument.

    Raises:
        PkiError: cfssl fails, takes too long, or returns no certificate.
    """
    key = keys.make_key(request.key_type)
    not_before, not_after = validity(authority, request, now=now)
    with tempfile.TemporaryDirectory(prefix="nornir-etcd-") as folder:
        ca, config, csr = (Path(folder, name) for name in ("ca.pem", "config.json", "leaf.csr"))
        ca.write_bytes(authority.certificate.public_bytes(Encoding.PEM))  # cfssl does not accept bundles
        config.write_text(json.dumps(_cfssl_config(request, key, not_before, not_after)), encoding="utf-8")
        csr.write_bytes(signing_request(request, key))
        arguments = ["sign", "-loglevel=3", f"-ca={ca}", "-ca-key=/dev/stdin", f"-config={config}", str(csr)]
        output = _run_program([program, *arguments], keys.dump_key(authority.key))
    return Leaf(_parse_certificate(output, program) + authority.served_pem, keys.dump_key(key))


def _cfssl_config(
    request: LeafRequest, key: keys.PrivateKey, not_before: datetime, not_after: datetime
) -> dict[str, object]:
    """Return cfssl's configuration: one profile with exact dates, so that no certificate outlives its CA."""
    usages = [usage.replace("_", " ") for usage in key_usages(key)]
    profile = {
        "usages": usages + [_USAGES[usage] for usage in REQUIRED_USAGES[request.usage]],
        "expiry": f"{request.days * 24}h",  # required, but the dates take precedence (signer.FillTemplate)
        "not_before": _format_utc(not_before),
        "not_after": _format_utc(not_after),
    }
    return {"signing": {"default": profile}}


def _format_utc(time: datetime) -> str:
    return f"{time.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"


def _parse_certificate(output: bytes, program: str) -> bytes:
    """Return the certificate from cfssl's output, a JSON object."""
    try:
        certificate = certificates.load_certificate(json.loads(output)["cert"].encode())
    except ValueError, TypeError, KeyError, AttributeError, RecursionError, PkiError:
        raise PkiError(
            f"{program} sign",
            expected="a JSON object with a PEM certificate under cert",
            found=f"{len(output)} bytes of something else",
            remedy="check that this program is cfssl",
        ) from None
    return certificate.public_bytes(Encoding.PEM)


def _run_program(argv: list[str], stdin: bytes) -> bytes:
    """Run a program and return its stdout. Its environment is only PATH: other variables may hold a passphrase."""
    command = " ".join(argv[:2])
    environment = {"PATH": os.environ.get("PATH", os.defpath)}
    try:  # The settings name the program, and this module builds its arguments.
        process = subprocess.Popen(argv, stdin=PIPE, stdout=PIPE, stderr=PIPE, env=environment, start_new_session=True)  # noqa: S603
    except OSError as error:
        reason = error.strerror or type(error).__name__
        raise PkiError(f"{command} cannot be run on this machine", found=reason) from error
    with process:
        try:
            stdout, stderr = process.communicate(stdin, TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)  # Kill its children too, which would keep the pipes open.
            raise PkiError(f"{command} did not finish within {TIMEOUT_SECONDS} s") from None
    if process.returncode:
        raise PkiError(
            f"{command} failed", found=f"exit code {process.returncode}: {_safe_output(stderr) or 'no output'}"
        )
    return stdout


def _safe_output(output: bytes) -> str:
    """Return the last lines of a program's output as one line, unless they may contain a private key."""
    return "output not shown: it may contain a private key" if b"PRIVATE KEY" in output else last_lines(output)
