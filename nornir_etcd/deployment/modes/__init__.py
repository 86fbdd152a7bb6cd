"""How etcd is started on a host: one module for each form of deployment, all with the same interface.

Nothing outside this folder asks which form a member has. To add one, write its module, and add it to `FORMS` and to the
values of etcd_deploy_mode.
"""

from nornir_etcd.deployment.modes.base import ChangeableMode, Form
from nornir_etcd.deployment.modes.process import PlainProcess
from nornir_etcd.deployment.modes.static_pod import StaticPod
from nornir_etcd.deployment.modes.systemd import DockerService, Service
from nornir_etcd.settings import Settings

__all__ = ["FORMS", "ChangeableMode", "Form", "form_of", "other_form", "reader_of", "require_changeable"]

_CLASSES: tuple[type[Form], ...] = (Service, DockerService, PlainProcess, StaticPod)
FORMS = {mode_class.mode: mode_class for mode_class in _CLASSES}
"""The forms by the value of etcd_deploy_mode."""


def form_of(settings: Settings) -> Form:
    """Return the expected form of a member with these settings."""
    return FORMS[settings.etcd_deploy_mode](settings)


def other_form(form: Form) -> Form:
    """Return the form from which, and to which, a member in this one can be moved."""
    return FORMS[form.other_mode](form.settings)


def reader_of(text: str) -> type[ChangeableMode]:
    """Return the form that a text belongs to. A host also keeps texts of a member's earlier form."""
    for mode_class in FORMS.values():
        if issubclass(mode_class, ChangeableMode) and mode_class.recognises(text):
            return mode_class
    return StaticPod


def require_changeable(mode: Form) -> ChangeableMode:
    """Return `mode` as a `ChangeableMode`, for code that edits a member's definition, or stops or starts the member.

    Raises:
        NotImplementedError: the mode is read-only. Commands refuse that earlier, with the code `member.read_only`.
    """
    if not isinstance(mode, ChangeableMode):
        raise NotImplementedError(f"a member with etcd_deploy_mode {mode.mode} cannot be changed")
    return mode
