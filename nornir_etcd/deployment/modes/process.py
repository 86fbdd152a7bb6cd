"""etcd as a process that something else starts: a supervisor, Docker Compose, cron, or a person in a shell."""

from nornir_etcd.deployment.modes.base import DeployMode
from nornir_etcd.deployment.runtimes import Runtime, runtime
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.deployment.runtimes.processes import Processes
from nornir_etcd.unknown import Maybe, Unknown


class PlainProcess(DeployMode):
    """The read-only deploy mode: nornir-etcd does not know what starts etcd, so it never stops the member."""

    mode = "process"
    other_mode = "process"
    is_in_container = True

    title = "a process"
    starter = "a program that nornir-etcd does not know"

    @property
    def runtime(self) -> Runtime:
        return Processes(runtime(self.settings.container_runtime))

    def runs(self, listed: tuple[Container, ...], own: Maybe[Container | None]) -> Maybe[tuple[Container, ...]]:  # noqa: ARG002
        if isinstance(own, Unknown):
            return own
        return (own,) if own else ()
