"""Lists the modules of the package, for tests that read its source."""

from pathlib import Path

import nornir_etcd

_PACKAGE = Path(nornir_etcd.__file__).parent
MODULES = {
    ".".join(path.relative_to(_PACKAGE.parent).with_suffix("").parts).removesuffix(".__init__"): path
    for path in sorted(_PACKAGE.rglob("*.py"))
}
"""The file of each module, by the module's full name."""
