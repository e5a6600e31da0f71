# SPDX-License-Identifier: Apache-2.0
"""An HTTP load balancer whose responses a test decides."""
import contextlib
import socketserver
import threading
from http.client import HTTPConnection, parse_headers
from types import SimpleNamespace


def forward(node, method, path, body):
    with contextlib.closing(HTTPConnection(node.id, timeout=30)) as connection:
        connection.request(method, path, body, {"Content-Type": "application/json"} if body else {})
        response = connection.getresponse()
        return response.status, response.read()


@contextlib.contextmanager
def balancer(respond):
    """respond(method, path, body) returns the status and the body."""
    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            words, status, body = self.rfile.readline().decode().split(), 400, b""
            if len(words) == 3:
                length = int(parse_headers(self.rfile).get("Content-Length", 0))
                status, body = respond(words[0], words[1], self.rfile.read(length))
            self.wfile.write(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

    with socketserver.TCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield SimpleNamespace(id=f"127.0.0.1:{server.server_address[1]}")
        finally:
            server.shutdown()
