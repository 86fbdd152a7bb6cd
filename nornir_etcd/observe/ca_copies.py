"""Searches the hosts for copies of a CA, which show who else trusts it."""

import re
from collections.abc import Sequence

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.model.cluster import Cluster
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, read_or_unknown
from nornir_etcd.util.shell_scripts import shell_call

FOLDERS = "/etc /opt/kube* /srv/kube* /var/lib/kubernetes /usr/local/share/ca-certificates"
"""The folders in which guides and installers keep the CAs of etcd and Kubernetes, as patterns for a shell."""
MAX_COPIES = 20


def observe_ca_copies(
    nr: Nornir, cluster: Cluster, cas: Sequence[x509.Certificate]
) -> dict[str, Maybe[tuple[str, ...]]]:
    """Return the paths of the files that have one of these CAs, by host. This takes one round trip to each host."""
    # The last full line of a certificate is a part of its signature, so no other certificate has it.
    lines = [ca.public_bytes(Encoding.PEM).decode().splitlines()[-3] for ca in cas]
    search = shell_call("grep", "-rlsF", *(word for line in lines for word in ("-e", line)))
    script = f"{search} {FOLDERS} | head -n {MAX_COPIES}"
    return run_on_hosts(
        nr, _search_ca_copies, hosts=[member.name for member in cluster.members], cluster=cluster, script=script
    )


def _search_ca_copies(task: Task, cluster: Cluster, script: str) -> Maybe[tuple[str, ...]]:
    def read() -> tuple[str, ...]:
        deadline = cluster.member(task.host.name).settings.etcd_host_timeout
        answer = run_script(
            task.host, task.nornir.config, script, deadline=deadline, purpose="look for copies of the CA"
        )
        return tuple(re.findall(r"(?am)^/[\w./+@=,-]+$", answer.stdout.decode(errors="replace")))

    return read_or_unknown(read)
