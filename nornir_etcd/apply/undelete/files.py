"""Writes deleted objects to files for kubectl."""

import json
import shlex
from copy import deepcopy
from dataclasses import replace
from pathlib import Path

from nornir_etcd.apply.undelete.stages import check_complete
from nornir_etcd.apply.undelete.undeletion import Undeletion
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.objects import metadata
from nornir_etcd.plan.undelete.item import file_name
from nornir_etcd.signers.private_files import make_private_folder, write_gitignore, write_private_files
from nornir_etcd.util import yaml_writer


def write_objects(work: Undeletion, folder: Path) -> None:
    """Write each planned object to a file that only this user can read. kubectl takes them in the order of their names.

    Raises:
        PkiError: a file cannot be written.
        StepFailed: the folder cannot be created, or an object is unreadable.
    """
    planned = work.with_state("planned")
    try:
        if not folder.is_dir():
            make_private_folder(folder.parent)
            folder.mkdir(mode=0o700)
            write_gitignore(folder)
    except OSError as error:
        raise StepFailed(f"{folder} cannot be created", found=error.strerror or str(error)) from error
    files = {}
    written = {}
    for item in planned:
        body = deepcopy(item.body)
        if item.owners:
            metadata(body)["ownerReferences"] = work.references(item)
        files[folder / file_name(item.id)] = yaml_writer.document(body).encode()
        written[item.id] = replace(item, state="written")
        # A manifest cannot set field managers, so they go into a `.managers` file, which kubectl skips in a folder.
        if any(entry.get("operation") == "Apply" and not entry.get("subresource") for entry in item.managers):
            patch = {"metadata": {"managedFields": work.managers(item, {})}}
            files[folder / f"{file_name(item.id)}.managers"] = json.dumps(patch).encode()
            written[item.id] = written[item.id].with_note("kubectl takes over its fields", _managers_remedy(folder))
    write_private_files(*files.items())
    work.items.update(written)
    check_complete(work)


def _managers_remedy(folder: Path) -> str:
    patch = 'kubectl patch -f "${f%.managers}" --type=merge --patch-file "$f"'
    return f"afterwards, give them back with `for f in {shlex.quote(str(folder))}/*.managers; do {patch}; done`"
