"""These helpers load a notebook and run it as Jupyter does."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any

import nbclient
import nbformat

from tests.kernel import kernel_config

NOTEBOOK = Path(__file__).parents[2] / "notebooks" / "ops.ipynb"


def load_notebook(path: Path = NOTEBOOK) -> Any:
    """Return the notebook as it is kept."""
    return nbformat.read(path, as_version=4)  # type: ignore[no-untyped-call] # nbformat's own


def execute_notebook(notebook: Any, answer: Callable[[str], str] | None = None) -> list[str]:
    """Run a notebook, and return what it displayed while a cell ran.

    `answer` gets each question of `input`. Without it, the kernel has no input, as under `jupyter execute`.
    """
    drawn: list[str] = []

    async def answer_questions(kernel: Any) -> None:
        while answer:
            request = await kernel.get_stdin_msg()
            kernel.input(answer(request["content"]["prompt"]))

    class Client(nbclient.NotebookClient):
        async def async_execute_cell(self, *arguments: Any, **options: Any) -> Any:
            assert self.kc
            self.kc.allow_stdin = answer is not None
            answering = asyncio.create_task(answer_questions(self.kc))
            try:
                return await super().async_execute_cell(*arguments, **options)
            finally:
                answering.cancel()

        def process_message(self, msg: Any, cell: Any, cell_index: int) -> Any:
            if msg["msg_type"] == "update_display_data":
                drawn.append(msg["content"]["data"]["text/html"])
            return super().process_message(msg, cell, cell_index)

    with kernel_config() as config:
        Client(notebook, timeout=240, kernel_name="python3", config=config).execute()
    return drawn


def outputs(cell: Any) -> str:
    """Return what a cell displays in the end."""
    data = [output["data"] for output in cell.outputs if "data" in output]
    printed = [output["text"] for output in cell.outputs if "text" in output]
    return "\n".join([*printed, *(one.get("text/html", one["text/plain"]) for one in data)])
