"""These helpers load a notebook and run it as Jupyter does."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import nbclient
import nbformat

from tests.kernel import kernel_config

NOTEBOOK = Path(__file__).parents[2] / "notebooks" / "ops.ipynb"


def load_notebook(path: Path = NOTEBOOK) -> Any:
    """Return the notebook as it is kept."""
    return nbformat.read(path, as_version=4)  # type: ignore[no-untyped-call] # nbformat's own


def execute_notebook(notebook: Any) -> list[str]:
    """Run a notebook, and return what it displayed while a cell ran."""
    drawn: list[str] = []

    class Client(nbclient.NotebookClient):
        def process_message(self, msg: Any, cell: Any, cell_index: int) -> Any:
            if msg["msg_type"] == "update_display_data":
                drawn.append(msg["content"]["data"]["text/html"])
            return super().process_message(msg, cell, cell_index)

    with kernel_config() as config:
        Client(notebook, timeout=240, kernel_name="python3", config=config).execute()
    return drawn
