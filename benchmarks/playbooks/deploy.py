"""For pyinfra: deploy etcd from finished files."""

from pyinfra import host
from pyinfra.operations import files, server

MODES = {"ca.pem": "644", "etcd.pem": "644", "etcd-key.pem": "600"}
pki = host.data.pki
source = f"files/{host.name}"

for path in (f"{pki}/etcd", "/var/lib/etcd/member"):
    files.directory(path=path, mode="700")
for name, mode in MODES.items():
    files.put(src=f"{source}/{name}", dest=f"{pki}/etcd/{name}", mode=mode, create_remote_dir=False)
    files.link(path=f"{pki}/{name}", target=f"etcd/{name}", create_remote_dir=False)
files.put(src=f"{source}/etcd.yaml", dest=host.data.manifest, mode="600", create_remote_dir=False)
server.shell(name="Wait until the member is healthy", commands=[host.data.await_health])
