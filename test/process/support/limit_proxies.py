# SPDX-License-Identifier: Apache-2.0
"""Runs the rate limits in packaging/proxy in front of an application and three nodes with users."""
import contextlib
import fcntl
import http.client
import re
import socket
import threading
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

import pytest

from cluster import PRELOAD, Process, clean_environment, free_port
from programs import needs, needs_traefik
from support.cli import run_quipu
from support.limit_clients import key_of
from support.proxies import CONFIGS
from waiting import SLOW, eventually

FILES = {"nginx": "nginx.conf", "caddy": "Caddyfile", "traefik": "traefik.yml"}
LIMIT = "limit=100&window=60s"
ORIGIN = "https://app.example.com"
PATIENCE_S = 10 * SLOW  # of a visitor; three nodes get 1 s each
NGINX_MAIN = """daemon off; master_process off; user nobody nogroup; pid nginx.pid; error_log stderr notice;
events { worker_connections 2048; }
http { access_log log; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi;
       uwsgi_temp_path uwsgi; scgi_temp_path scgi; include site; }"""
CADDY_OPTIONS = "\n{\n\tadmin off\n\tauto_https off\n"
TRAEFIK_OPTIONS = ["--global.checkNewVersion=false", "--global.sendAnonymousUsage=false", "--accessLog"]
ADMIT = {"nginx": ("@quipu_unreachable { return 403; }", "@quipu_unreachable { return 204; }"),
         "caddy": ("respond 503", "respond 200")}
# For tests in which no node fails. On a loaded machine, a check that timed out would be resent and count twice.
PATIENT = {"nginx": ("read_timeout 1s", "read_timeout 30s"), "caddy": ("header_timeout 1s", "header_timeout 30s"),
           "traefik": ("HeaderTimeout: 1s", "HeaderTimeout: 30s")}


class Message(NamedTuple):
    start: object  # a request's method and target, or a response's status
    headers: http.client.HTTPMessage
    body: bytes


class Recorder(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def read_body(self):
        if "Transfer-Encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]:
            body += chunk
        return body

    def answer(self):
        self.server.requests.append(Message(f"{self.command} {self.path}", self.headers, self.read_body()))
        self.server.clients.add(self.client_address)
        status, headers = self.server.respond(self.path)
        body = b"" if self.command == "HEAD" else b"{}"
        head = "".join(f"{name}: {value}\r\n" for name, value in {"Content-Length": 2, **headers}.items())
        self.wfile.write(f"HTTP/1.1 {status} Status\r\n{head}\r\n".encode() + body)
        self.close_connection |= headers.get("Connection") == "close"

    do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = do_OPTIONS = do_PATCH = answer

    def log_message(self, *arguments):
        pass


class Server(ThreadingHTTPServer):
    """The application, or a mock of a node. It records its requests."""
    request_queue_size = 512

    def __init__(self, stack, respond=lambda path: (200, {})):
        self.port, self.respond, self.requests, self.clients = free_port(), respond, [], set()
        super().__init__(("127.0.0.1", self.port), Recorder)
        threading.Thread(target=self.serve_forever, args=(0.01,)).start()
        stack.callback(self.server_close)
        stack.callback(self.shutdown)


class Proxy:
    def __init__(self, site, nodes, edits):
        self.port, check_port = free_port(), free_port()
        folder = site.cluster.folder / f"{site.kind}-{self.port}"
        folder.mkdir()
        self.log, self.secrets = folder / "log", {site.token.split(".")[1]}
        text = site.shipped
        for old, new in edits:
            assert text.count(old) == 1, old
            text = text.replace(old, new)
        ports = {"3000": site.application.port, "8088": self.port, "8089": check_port,
                 **{f"800{i}": node.port for i, node in enumerate(nodes)}}
        if not site.has_namespace:
            text = text.replace("listen 8088", "listen 127.0.0.1:8088").replace("=:8088", "=127.0.0.1:8088")
            text = text.replace(":8088 {", ":8088 {\n\tbind 127.0.0.1")
        text = re.sub(rf"(?<=[: ])({'|'.join(ports)})\b", lambda port: str(ports[port[0]]), text)
        text = text.replace("TOKEN", site.token)
        if site.kind == "nginx":
            (folder / "site").write_text(text)
            (folder / "main").write_text(NGINX_MAIN)
            words = [needs("nginx"), "-p", folder, "-c", folder / "main"]
        elif site.kind == "traefik":
            (folder / "routes.yml").write_text(text)
            words = [needs_traefik(), *TRAEFIK_OPTIONS, *re.findall(r"--entryPoints\S+", text),
                     f"--providers.file.filename={folder}/routes.yml"]
        else:
            assert text.count("\n{\n") == 1, "the global options"
            (folder / "Caddyfile").write_text(text.replace("\n{\n", CADDY_OPTIONS))
            words = [needs("caddy"), "run", "--config", folder / "Caddyfile"]
        homes = dict.fromkeys(("HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"), str(folder))
        process = Process(words, self.log, clean_environment({**homes, "no_proxy": "*"}), folder)
        site.stack.callback(self.assert_no_secret_is_logged)
        site.stack.callback(process.wait, 10)
        site.stack.callback(process.popen.kill)

        def listens():
            assert process.alive, self.log.read_text()
            for port in [self.port] + [check_port] * (site.kind != "nginx"):
                socket.create_connection(("127.0.0.1", port)).close()
            return site.kind != "traefik" or self.preflight().start == 200  # it loads its routes later
        eventually(listens, 30, "the proxy listens")

    def assert_no_secret_is_logged(self):
        """Runs after every test, so it covers each error that any of them provokes."""
        log = self.log.read_text("latin-1")
        for secret in self.secrets:
            assert not (secret in log and re.search(rf"\b{re.escape(secret)}\b", log)), f"{self.log} has {secret}"

    def preflight(self, origin=ORIGIN):
        return self.visit(None, "OPTIONS /a", [f"Origin: {origin}", "Access-Control-Request-Method: PUT",
                                               "Access-Control-Request-Headers: content-type,x-api-key"])

    def visit(self, key="ann", start="GET /", headers=(), body=b"", source="127.0.0.1"):
        """Sends the bytes as they are given, on a new connection."""
        if key:
            self.secrets.add(key)
        lines = [f"{start} HTTP/1.1", *([] if key is None else [f"X-Api-Key: {key}"]), *headers]
        if not any(header.startswith("Host:") for header in headers):
            lines.append("Host: shop.example")
        if body and "Transfer-Encoding: chunked" in headers:
            body = b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)
        elif body:
            lines.append(f"Content-Length: {len(body)}")
        host = "::1" if ":" in source else "127.0.0.1"
        with socket.create_connection((host, self.port), PATIENCE_S, (source, 0)) as connection:
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):  # a refusal need not wait for the rest
                connection.sendall("\r\n".join([*lines, "", ""]).encode("latin-1") + body)
            with http.client.HTTPResponse(connection, method=start.split()[0]) as response:
                response.begin()
                return Message(response.status, response.headers, response.read())

    def statuses(self, count, key="ann"):
        return Counter(self.visit(key).start for _ in range(count))


class Site:
    def __init__(self, kind, cluster, stack, has_namespace=False):
        needs_traefik() if kind == "traefik" else needs(kind)
        self.shipped, self.has_namespace = (CONFIGS / FILES[kind]).read_text(), has_namespace
        self.kind, self.cluster, self.stack, self.token = kind, cluster, stack, "proxy.unused"
        self.application = Server(stack)

    def start_nodes(self, *flags):
        """The first can have disk faults."""
        users = self.cluster.folder / "users"
        self.token = run_quipu("create-token", users, "proxy", "spender", "api:").stdout.strip()
        own_token = run_quipu("create-token", users, "test", "writer", "api:").stdout.strip()
        self.faults, self.nodes = self.cluster.folder / "faults", []
        self.faults.mkdir()
        for _ in range(3):
            node = self.cluster.new("--users-file", users, *flags, peers=self.nodes)
            node.login = tuple(own_token.split("."))
            node.http = node.new_http()
            self.nodes.append(node)
        first = self.nodes[0]
        first.data.mkdir(mode=0o700)
        first.environment |= {"LD_PRELOAD": str(PRELOAD), "ASAN_OPTIONS": "verify_asan_link_order=0",
                              "QUIPU_POWER_DIR": str(first.data), "QUIPU_POWER_FAULTS": str(self.faults)}
        for node in self.nodes:
            node.start(wait=False)
        for node in self.nodes:
            node.wait_ready()
        return self.nodes

    def proxy(self, *edits, nodes=None, admits=False, is_patient=False):
        chosen = [table[self.kind] for table, is_chosen in ((ADMIT, admits), (PATIENT, is_patient)) if is_chosen]
        return Proxy(self, nodes or self.nodes, [*edits, *chosen])

    def mock_nodes(self, status, headers):
        return [Server(self.stack, lambda path: (200, {}) if path == "/readyz" else (status, headers))
                for _ in range(3)]

    def counted(self, node, key="ann"):
        with node.redis() as client:
            return sum(map(int, client.hvals(key_of("api", key))))

    @contextlib.contextmanager
    def stuck(self, fault):
        with open(self.faults / fault, "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield


@pytest.fixture(params=["nginx", "caddy"])
def bare_site(request, cluster):
    with contextlib.ExitStack() as stack:
        yield Site(request.param, cluster, stack)


@pytest.fixture
def site(bare_site):
    """Each node has verified the token, which on a loaded machine can take longer than a proxy waits."""
    for node in bare_site.start_nodes():
        assert node.http.get(f"/v1/limits/api:a?{LIMIT}&cost=0").status == 200
    return bare_site


def only(*kinds):
    return pytest.mark.parametrize("bare_site", kinds, indirect=True)


also_traefik = only(*FILES)
each_choice = pytest.mark.parametrize("admits", [True, False], ids=["admit", "reject"])


def remaining(response):
    (header,) = response.headers.get_all("RateLimit")
    return int(re.fullmatch(r'"default";r=(\d+);t=\d+', header)[1])


def checks(mock):
    return [request for request in mock.requests if "/readyz" not in request.start]
