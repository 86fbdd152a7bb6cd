"""A container, as reported by its runtime."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Container:
    """A container of etcd or of an API server, as reported by its runtime."""

    id: str
    state: str  # the state as the CRI names it: CONTAINER_RUNNING, CONTAINER_EXITED ...
    pod: str
    attempt: int  # restart count
    image_id: str
    created_ns: int  # nanoseconds since the epoch
    image: str = ""  # the image tag that the container was started from; empty if the runtime does not report it
    cgroup: str = ""  # the name in the cgroup of the container's processes, if that is not the container's ID

    def __post_init__(self) -> None:
        """Reject impossible numbers, which would otherwise break the report for all hosts."""
        if not 0 <= self.created_ns < 2**63 or not 0 <= self.attempt < 2**32:
            raise ValueError("a container with an impossible creation time or restart count")

    @property
    def running(self) -> bool:
        """Whether the runtime reports the container as running."""
        return self.state == "CONTAINER_RUNNING"

    @property
    def is_starting(self) -> bool:
        """Whether the container is created but has not run, so it has no log yet."""
        # A service is in this state while it waits for its restart, and then has the log of its last run.
        return self.state == "CONTAINER_CREATED" and bool(self.pod)

    @property
    def condition(self) -> str:
        """The state in a word that also fits a service, such as "exited"."""
        return self.state.removeprefix("CONTAINER_").lower()
