"""These samples are etcd configuration files in the shapes that people write."""

from __future__ import annotations

import json
import re

import yaml

BLOCK = """\
# the first member
name: 'm1'   # as in the member list
wal-dir:

# bytes
quota-backend-bytes: 100
proxy: off
proxy-refresh-interval: 30000
client-transport-security:
  # for clients
  cert-file: /tls/server.crt
  key-file:
  client-cert-auth: yes

peer-transport-security:
  cert-file: "/tls/peer.crt"
  # the last of the section

log-outputs: [stderr]
cipher-suites: [
  A,
  B
]
grpc-keepalive-interval: 60000000000
auto-compaction-retention: "1"
# the end
"""
SETTINGS = yaml.safe_load(BLOCK) | {"proxy": "off"}
SHAPES = {
    "block": BLOCK,
    "windows": "\ufeff" + BLOCK.replace("\n", "\r\n"),
    "marked": f"---\n{BLOCK}...\n",
    "two documents": f"{BLOCK}---\nname: other\n",
    "indented": re.sub("(?m)^(?=.)", "  ", BLOCK),
    "tabs": BLOCK.replace(": ", ":\t").replace("   #", "\t#"),
    "no last newline": BLOCK.removesuffix("\n# the end\n"),
    "folded": BLOCK.replace('retention: "1"\n', "retention: >-\n  1\n\n"),
    "repeated keys": f"name: old\nquota-backend-bytes: 1\n{BLOCK}",
    "capitals": BLOCK.replace("name:", "Name:"),
    "dashes": yaml.safe_dump(SETTINGS),
    "flow": yaml.safe_dump(SETTINGS, default_flow_style=True),
    "flow with comments": json.dumps(SETTINGS, indent=1).replace(",\n", ", # why\n").replace("\n}", ",\n}"),
    "json": json.dumps(SETTINGS, indent=2),
    "json with tabs": json.dumps(SETTINGS, indent="\t"),
    "json on one line": json.dumps(SETTINGS, separators=(",", ":")),
}
