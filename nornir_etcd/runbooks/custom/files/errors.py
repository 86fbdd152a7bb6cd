"""Compiles a user's Python file, and describes its errors in one line."""

import traceback
from pathlib import Path
from types import CodeType

from nornir_etcd.exceptions import InventoryError, one_line
from nornir_etcd.util.installation import install_command


def compile_source(source: bytes, path: Path) -> CodeType:
    """Return the code of a file's content.

    Raises:
        InventoryError: it is not text that Python can read.
        SyntaxError: it is not valid Python.
    """
    if b"\0" in source:
        raise InventoryError(f"{path}: expected Python code, found binary data or UTF-16; save it as UTF-8")
    return compile(source, path, "exec", dont_inherit=True)


def describe_error(error: BaseException, script: Path) -> str:
    """Return the file, the line and the text of an exception that a script has raised."""
    if isinstance(error, SyntaxError) and error.filename:
        return f"{error.filename}: line {error.lineno or 1}: {type(error).__name__}: {error.msg}"
    location = error_location(error, script)
    # If the name has a dot, the package is installed and only lacks that submodule.
    if isinstance(error, ModuleNotFoundError) and error.name and "." not in error.name:
        # The package's name is not guessed: a package with the module's name may be an unrelated one.
        remedy = f"install its package with `{install_command('PACKAGE')}`"
        return f"{location}: the module {error.name} is missing; {remedy}"
    text = one_line(Exception(error))
    return f"{location}: {type(error).__name__}: {text}; set PYTHONDEVMODE=1 to see the traceback"


def error_location(error: BaseException, script: Path) -> str:
    """Return the innermost line of a traceback that is in the script, or in a file beside it."""
    folders = {script.parent, script.resolve().parent}
    for frame in reversed(traceback.extract_tb(error.__traceback__)):
        if Path(frame.filename).parent in folders:
            return f"{frame.filename}: line {frame.lineno}"
    return str(script)
