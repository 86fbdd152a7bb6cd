"""The arguments of the commands that change members."""

from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import Option

if TYPE_CHECKING:
    from nornir.core.inventory import Host

Keep = Annotated[
    "str | Host | None",
    Option("Keep this host's data, if the members' data differs and no majority decides.", "HOST", kind=str | None),
]
UpdateApiserver = Annotated[
    bool | None,
    Option(
        "Update outdated --etcd-servers of the API servers on the hosts. Default: only if the members change.",
        python="Update outdated --etcd-servers of the API servers on the hosts. None: only if the members change.",
    ),
]
