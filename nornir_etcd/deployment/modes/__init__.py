"""The deploy modes: the ways in which etcd is started on a host, one for each value of etcd_deploy_mode.

Every member can be observed, but nornir-etcd can only change a member if it knows what starts it. The types say so:

    DeployMode                  can be observed
        PlainProcess            "process"
        ChangeableMode          can also be configured, stopped and started
            StaticPod           "manifest"
            Service             "systemd"
                DockerService   "docker"

For example, mypy accepts `member.deploy_mode.runtime`, but refuses `member.deploy_mode.stop()`. Code that changes a
member writes `require_changeable(member.deploy_mode).stop()`.

Planners, checks and tasks ask a mode about its properties, and never test for a particular mode. To add a mode, write
its class, and add it to `_CLASSES` and to the values of etcd_deploy_mode. Begin reading with `base.py`.
"""

from nornir_etcd.deployment.modes.base import ChangeableMode, DeployMode
from nornir_etcd.deployment.modes.process import PlainProcess
from nornir_etcd.deployment.modes.static_pod import StaticPod
from nornir_etcd.deployment.modes.systemd import DockerService, Service
from nornir_etcd.settings import Settings

__all__ = [
    "DEPLOY_MODES",
    "ChangeableMode",
    "DeployMode",
    "deploy_mode_of",
    "mode_of_definition",
    "other_deploy_mode",
    "require_changeable",
]

_CLASSES: tuple[type[DeployMode], ...] = (Service, DockerService, PlainProcess, StaticPod)
DEPLOY_MODES = {mode_class.mode: mode_class for mode_class in _CLASSES}
"""The class of each deploy mode, by the value of etcd_deploy_mode."""


def deploy_mode_of(settings: Settings) -> DeployMode:
    """Return the deploy mode that a member with these settings is expected to have."""
    return DEPLOY_MODES[settings.etcd_deploy_mode](settings)


def other_deploy_mode(mode: DeployMode) -> DeployMode:
    """Return the deploy mode that a member in `mode` can be moved to or from, such as a service for a static Pod."""
    return DEPLOY_MODES[mode.other_mode](mode.settings)


def mode_of_definition(text: str) -> type[ChangeableMode]:
    """Return the class of the deploy mode that can parse a definition.

    That need not be the member's current mode, because a host keeps the definition from before a move.
    """
    for mode_class in DEPLOY_MODES.values():
        if issubclass(mode_class, ChangeableMode) and mode_class.recognises(text):
            return mode_class
    return StaticPod


def require_changeable(mode: DeployMode) -> ChangeableMode:
    """Return `mode` as a `ChangeableMode`, for code that edits a member's definition, or stops or starts the member.

    Raises:
        NotImplementedError: the mode is read-only. Commands refuse that earlier, with the code `member.read_only`.
    """
    if not isinstance(mode, ChangeableMode):
        raise NotImplementedError(f"a member with etcd_deploy_mode {mode.mode} cannot be changed")
    return mode
