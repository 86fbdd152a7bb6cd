"""How the tests of each folder run."""

from __future__ import annotations

from dataclasses import dataclass

SCRIPTS = (".ci/pythons", ".ci/ranges")
"""Each counts as one test."""


@dataclass(frozen=True)
class Folder:
    processes: int
    """So many run side by side."""
    estimate: float
    """Seconds of a test that was never measured."""
    quick: bool = False
    """It has thousands of short tests, so their seconds are kept by file and not by function."""


ON_HOSTS = Folder(processes=2, estimate=58)
"""A test host needs a core of its own. Long tests on hosts took 58 s on average, in each of two processes."""
ALONE = Folder(processes=1, estimate=300)
"""Also for a folder that is not named below: it is safe for any test to have the machine to itself."""
FOLDERS = {
    # These wait much, so more of them run side by side than there are cores.
    "tests/unit": Folder(processes=4, estimate=0.5, quick=True),
    "tests/contract": Folder(processes=4, estimate=3, quick=True),
    "tests/lab": ON_HOSTS,
    "tests/faults": ON_HOSTS,
    "tests/matrix": ON_HOSTS,
    "tests/steps": ON_HOSTS,
    "tests/kubernetes": ALONE,
    ".ci": ALONE,
}
"""In the order of the parts."""


def file_of(test: str) -> str:
    return test.partition("::")[0]


def function_of(test: str) -> str:
    """Return the ID of a test without its parameters."""
    file, separator, name = test.partition("::")
    return file + separator + name.partition("[")[0]


def folder_of(test: str) -> str:
    """Return the first folder below tests/, such as `tests/unit`, or the folder of a script."""
    return "/".join(file_of(test).split("/")[:-1][:2])


def rules_of(folder: str) -> Folder:
    return FOLDERS.get(folder, ALONE)
