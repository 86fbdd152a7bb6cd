"""What tests need beyond Python. Without it they are skipped with the reason, and in CI they fail."""

from __future__ import annotations

import os
from pathlib import Path

from nornir_etcd.lab import LabError, archives
from nornir_etcd.lab.kubernetes import programs
from nornir_etcd.testing import cannot_run

HELM_RELEASE = "4.2.0"


def archive_folder() -> Path | None:
    """Return the folder with further releases of etcd, if the user has named one."""
    return _folder(archives.FOLDER_VARIABLE)


def kubernetes_programs() -> programs.KubernetesBinaries:
    """Return the real programs of Kubernetes."""
    try:
        return programs.find_programs(_folder(programs.FOLDER_VARIABLE))
    except LabError as error:
        cannot_run(str(error))


def helm_program() -> Path:
    """Return Helm 4, which applies on the server's side. It is installed when a test first asks for it."""
    try:
        folder = programs.install_packages(f"helm-{HELM_RELEASE}", [f"kubernetes-helm={HELM_RELEASE}"])
    except LabError as error:
        cannot_run(str(error))
    if folder is None:
        cannot_run("Helm is missing: install micromamba or conda")
    return folder / "helm"


def _folder(variable: str) -> Path | None:
    return Path(os.environ[variable]).absolute() if os.environ.get(variable) else None
