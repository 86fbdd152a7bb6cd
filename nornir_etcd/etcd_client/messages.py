"""The protobuf classes of the etcd messages that the program sends and reads, created from rpc.txtpb.

They have a separate descriptor pool. The etcd3 package's classes are not used, because they lack the fields for
learners, and importing them loads gRPC and etcd3. If a server does not know a field, it omits it; the field then reads
as zero, empty or false.
"""

from pathlib import Path
from typing import Any

from nornir_etcd.etcd.protobuf import message_class

_DEFINITIONS = Path(__file__).with_name("rpc.txtpb")


def __getattr__(name: str) -> Any:
    """Return a message class by its name. Its fields are known only at run time, hence Any."""
    try:
        return message_class(_DEFINITIONS, name)
    except KeyError:
        raise AttributeError(name) from None
