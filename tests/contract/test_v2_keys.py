"""A backup of a real member whose v2 API is on."""

import json
import ssl
import urllib.request

import pytest

from tests.contract.backups import TIMEOUT, cluster_of
from tests.contract.releases import OWN, programs
from tests.unit.program import PROGRAM, run

pytestmark = pytest.mark.contract


@pytest.mark.parametrize("flags", [[], ["--enable-v2"]])
def test_a_backup_is_incomplete_exactly_while_the_v2_store_has_a_key(tmp_path, flags):
    cluster = cluster_of(tmp_path / "one", programs(OWN, tmp_path))
    node = cluster.nodes[0]
    cluster.configure(node, flags)
    files = cluster.client_files
    context = ssl.create_default_context(cafile=cluster.ca.path)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # etcd's clients need no key identifiers
    context.load_cert_chain(files.cert, files.key)

    def v2(method):
        url = f"{node.client_url}/v2/keys/my%20network/%C3%BC%3F/config?value=10.244.0.0/16"
        request = urllib.request.Request(url, method=method)  # noqa: S310 - the test's own member
        urllib.request.urlopen(request, context=context, timeout=TIMEOUT).close()  # noqa: S310

    def back_up():
        tls = ("--cacert", str(cluster.ca.path), "--cert", str(files.cert), "--key", str(files.key))
        done = run(PROGRAM, "backup", "create", "--endpoints", node.client_url, *tls, "--output=r.json", cwd=tmp_path)
        (report,) = json.loads((tmp_path / "r.json").read_text())["clusters"]
        assert "only the database" in done.out
        return done.code, report["backup"]["lacks"], [finding["code"] for finding in report["findings"]]

    with cluster:
        cluster.wait_healthy()
        assert back_up() == (0, [], [])
        if flags:
            v2("PUT")
            assert back_up() == (1, ["v2-keys"], ["backup.complete"])
            v2("DELETE")  # Its directories stay.
            assert back_up() == (0, [], [])
