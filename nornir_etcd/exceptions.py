"""All errors that nornir_etcd raises intentionally.

NornirEtcdError
├── InventoryError          the inventory or a setting is wrong (exit code 2)
├── PkiError                a certificate or key is unusable, or none can be issued
├── RemoteError             an operation on a host failed
│   ├── HostUnreachable         no route, no answer, name not resolved
│   ├── HostRefused             the port answers "connection refused"
│   ├── HostKeyUnknown          the host's key is not in known_hosts
│   ├── HostKeyChanged          the host's key differs from the one in known_hosts
│   ├── AuthenticationFailed    the host does not accept the user or key
│   ├── ConnectionLost          the session broke while a command was running
│   ├── CommandMissing          a command is not installed on the host
│   ├── CommandFailed           a command exited with a code other than 0
│   └── CommandTimeout          a command exceeded its time limit
├── EtcdError               an RPC to etcd failed
│   ├── EtcdUnreachable         nothing answers at the endpoint
│   ├── EtcdTlsError            the TLS handshake failed
│   ├── EtcdTimeout             no answer in time (no quorum, or overloaded)
│   └── EtcdRefused             etcd answered with an error
├── LocksRefused            another operator works on the cluster, or a lock cannot be taken
├── ImageError              an image archive is unusable, or a registry rejects the image
├── BackupError             a backup cannot be stored, read or decrypted
│   ├── BackupDamaged           a backup differs from what was stored, or is incomplete
│   └── BackupNotTested         no machine can test-restore a backup, which may be intact
└── StepFailed              a step did not have the expected result
"""

from nornir_etcd.spelling import current_options


class NornirEtcdError(Exception):
    """An error in one line: "HOST: THING: expected X, found Y; REMEDY", or "HOST: THING: CAUSE; REMEDY".

    Args:
        thing: a short description of the problem.
        host: inventory name of the affected host; empty if there is none.
        expected: the value that was expected, such as a version, a number, a mode or a path.
        found: the value that was found instead; without `expected`, the cause, such as the error of a program.
        remedy: what the operator can do.
    """

    def __init__(self, thing: str, *, host: str = "", expected: str = "", found: str = "", remedy: str = "") -> None:
        self.thing = thing
        self.host = host
        self.expected = expected
        self.found = found
        self.remedy = remedy
        super().__init__(thing)

    @property
    def parts(self) -> tuple[str, str, str, str]:
        """The problem, expected, found and remedy for `problem_line`. Without `expected`, `found` joins the problem."""
        if self.expected:
            return self.thing, self.expected, self.found, self.remedy
        return ": ".join(filter(None, (self.thing, self.found))), "", "", self.remedy

    def __str__(self) -> str:
        return " ".join(problem_line(self.host, *self.parts).split())


class _Several(NornirEtcdError):
    """An error that reports several problems at once.

    Args:
        problems: strings, errors or refusals. Each is shown as one line.
    """

    def __init__(self, *problems: object) -> None:
        self.causes = problems  # The original objects are kept for the fields of errors and refusals.
        self.problems = tuple(map(str, problems))
        super().__init__("; ".join(self.problems))

    def __str__(self) -> str:
        return "\n".join(self.problems)


class InventoryError(_Several):
    """The inventory or a setting is wrong."""


class PkiError(NornirEtcdError):
    """A certificate or key is unusable, or none can be issued."""


class RemoteError(NornirEtcdError):
    """An operation on a host failed."""


class HostUnreachable(RemoteError):
    """The host has no route or does not answer, or its name does not resolve."""


class HostRefused(RemoteError):
    """The SSH port answers "connection refused"."""


class HostKeyUnknown(RemoteError):
    """The host's key is not in known_hosts."""


class HostKeyChanged(RemoteError):
    """The host's key differs from the one in known_hosts."""


class AuthenticationFailed(RemoteError):
    """The host does not accept the user, key or password."""


class ConnectionLost(RemoteError):
    """The session broke while a command was running. It is unknown whether it finished."""


class CommandMissing(RemoteError):
    """A command is not installed on the host."""


class CommandFailed(RemoteError):
    """A command exited with a code other than 0."""


class CommandTimeout(RemoteError):
    """A command exceeded its time limit."""


class EtcdError(NornirEtcdError):
    """An RPC to etcd failed."""

    is_other_server = False  # True if the server that answered is certainly not etcd.


class EtcdUnreachable(EtcdError):
    """Nothing answers at the endpoint."""


class EtcdTlsError(EtcdError):
    """The TLS handshake with the endpoint failed."""


class EtcdTimeout(EtcdError):
    """The member did not answer in time: there is no quorum, or it is overloaded."""


class EtcdRefused(EtcdError):
    """Etcd answered with an error."""


class LocksRefused(_Several):
    """Another operator works on the cluster, or a lock cannot be taken. Nothing has been changed."""


class ImageError(NornirEtcdError):
    """An image archive is unusable, or a registry rejects the image."""


class BackupError(NornirEtcdError):
    """A backup cannot be stored, read or decrypted."""


class BackupDamaged(BackupError):
    """A backup differs from what was stored, or is incomplete."""


class BackupNotTested(BackupError):
    """No machine can test-restore a backup, which may be intact."""


class StepFailed(NornirEtcdError):
    """A step did not have the expected result."""


def argument(name: str, value: str = "") -> str:
    """Return a runbook's argument as a message should name it: the Python keyword, or the command-line option.

    Args:
        name: the argument's name in Python.
        value: a suffix such as `=True`. It is appended to the Python keyword, but not to an option. `=False` gives
            `--no-NAME` for a flag that is on by default.
    """
    options = current_options()
    return options.get(name + value) or options.get(name, name + value)


def problem_line(host: str, problem: str, expected: str, found: str, remedy: str) -> str:
    """Return "HOST: PROBLEM: expected X, found Y; REMEDY", without the parts that are empty."""
    facts = ", ".join(f"{word} {value}" for word, value in (("expected", expected), ("found", found)) if value)
    line = ": ".join(filter(None, (host, problem, facts)))
    return f"{line}; {remedy}" if remedy else line


def one_line(error: Exception) -> str:
    """Return an error's message in one line, or its type if it has none."""
    return " ".join(str(error).split()) or type(error).__name__
