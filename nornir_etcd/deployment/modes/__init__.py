"""How etcd is started on a host: one module for each form of deployment, all with the same interface.

Nothing outside this folder asks which form a member has. To add one, write its module, and add it to `FORMS` and to the
values of etcd_deploy_mode.
"""

from nornir_etcd.deployment.modes.base import Form
from nornir_etcd.deployment.modes.process import PlainProcess
from nornir_etcd.deployment.modes.static_pod import StaticPod
from nornir_etcd.deployment.modes.systemd import DockerService, Service
from nornir_etcd.settings import Settings

__all__ = ["FORMS", "Form", "form_of", "other_form", "reader_of"]

FORMS: dict[str, type[Form]] = {form.mode: form for form in (Service, DockerService, PlainProcess, StaticPod)}
"""The forms by the value of etcd_deploy_mode."""


def form_of(settings: Settings) -> Form:
    """Return the expected form of a member with these settings."""
    return FORMS[settings.etcd_deploy_mode](settings)


def other_form(form: Form) -> Form:
    """Return the form from which, and to which, a member in this one can be moved."""
    return FORMS[form.other_mode](form.settings)


def reader_of(text: str) -> type[Form]:
    """Return the form that a text belongs to. A host also keeps texts of a member's earlier form."""
    return next((form for form in FORMS.values() if form.recognises(text)), StaticPod)
