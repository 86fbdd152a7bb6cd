"""A stand-in for the API server's ConfigMap kubeadm-config, on a lab host. tests/kubernetes has the real one.

kubectl is the real one. Each change needs the present resourceVersion, as in the real API.
"""

from __future__ import annotations

import http.server
import json
import sys
from pathlib import Path

PORT = 8001


class Api(http.server.BaseHTTPRequestHandler):
    """Answers every request with the ConfigMap, which is in a file."""

    store = Path(sys.argv[-1])

    def do_GET(self) -> None:
        """Send it, or else the next of the statuses in the file `statuses`."""
        script = self.store.with_name("statuses")
        status, *later = (script.read_text().split() if script.exists() else []) or ["200"]
        script.write_text(" ".join(later))
        self._answer(int(status), self.store.read_bytes() if status == "200" else b"{}")

    def do_PUT(self) -> None:
        """Replace it, unless somebody else has changed it."""
        sent = json.loads(self._body())
        present = json.loads(self.store.read_bytes())
        version = present["metadata"]["resourceVersion"]
        if sent["metadata"]["resourceVersion"] != version:
            self._answer(409, b"{}")
            return
        sent["metadata"]["resourceVersion"] = str(int(version) + 1)
        self.store.write_text(json.dumps(sent))
        self._answer(200, self.store.read_bytes())

    def _body(self) -> bytes:
        if "Content-Length" in self.headers:
            return self.rfile.read(int(self.headers["Content-Length"]))
        found = b""
        while size := int(self.rfile.readline(), 16):  # chunked
            found += self.rfile.read(size)
            self.rfile.readline()
        return found

    def _answer(self, status: int, content: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)


if __name__ == "__main__":
    http.server.HTTPServer(("127.0.0.1", PORT), Api).serve_forever()
