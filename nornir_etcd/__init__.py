"""Deploy, verify and operate etcd with Nornir.

from nornir_etcd import deploy, load_workspace

report = deploy(load_workspace("~/etcd"))
"""

import lazy_loader

from nornir_etcd import exceptions  # noqa: F401 - so that `import nornir_etcd` is enough to name one in `except`

# Each name in __init__.pyi is imported on first use, so that importing a pure module does not load Nornir and SSH.
__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
