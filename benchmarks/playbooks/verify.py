"""For pyinfra: verify etcd."""

from pyinfra import host
from pyinfra.operations import server

server.shell(name="Read the member, its files and its container", commands=[host.data.read_member])
