"""The arguments of the commands that change members."""

from typing import Annotated

from nornir_etcd.runbooks.arguments import Option

UpdateApiserver = Annotated[
    bool | None,
    Option(
        "Update outdated --etcd-servers of the API servers on the hosts. Default: only if the members change.",
        python="Update outdated --etcd-servers of the API servers on the hosts. None: only if the members change.",
    ),
]
