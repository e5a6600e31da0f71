# SPDX-License-Identifier: Apache-2.0
"""Redis servers and proxies to import from, and the contents of a server."""
import contextlib
import json
import socket
import socketserver
import subprocess
import threading
from urllib.parse import urlparse

import redis

from cluster import free_port
from programs import needs
from test_cli import quipu
from waiting import eventually

NAMES = [b"plain", b"=1+1", b"'=x", b" @a ", b"-1", b'"q"', b"a,b;c", b"\\x41", b"\xfb\x00\r\n\t", b"# x", b"name",
         "zähler".encode(), b"\x01" * 1024, "\x9b31m\u202e\x7f\U000e0041".encode(), b"\\N", b"NULL"]
USERS = {"all": "~* +@all", "safe": "~* +@all -@dangerous", "read": "~* +@read", "app": "~n:* +@read",
         "appslots": "~n:* +@read +cluster", "few": "~* +scan +dbsize +getrange +pttl +type +hscan"}


def contents(client):
    return {name: client.hgetall(name) if client.type(name) == b"hash" else client.get(name) for name in client.keys()}


def expiries(client):
    return {name: client.execute_command("PEXPIRETIME", name) for name in client.keys()}


@contextlib.contextmanager
def redis_server(folder, *flags, password=None, db=3):
    port = free_port()
    command = [needs("redis-server"), "--bind", "127.0.0.1", "--port", str(port), "--save", "", *map(str, flags)]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as process:
        try:
            client = redis.Redis("127.0.0.1", port, db=db, password=password)

            def answers():
                with contextlib.suppress(redis.ConnectionError):
                    return client.ping()
            eventually(answers, 10)
            yield client, f"redis://127.0.0.1:{port}"
        finally:
            process.kill()


@contextlib.contextmanager
def source_server(folder, *flags):
    folder.mkdir(exist_ok=True)
    users = [word for name, rules in USERS.items() for word in ("--user", name, "on", ">secret", *rules.split())]
    with redis_server(folder, *users, *flags, db=0) as server:
        yield server


def as_user(url, user):
    return url.replace("://", f"://{user}:secret@")


def port_of(url):
    return urlparse(url).port


def report(node, url, *flags):
    """The JSON report, whose warnings must be those on standard error. Only a key over a size limit may fail."""
    run = quipu("import", url, "--json", *flags, node=node)
    assert run.stdout, run
    result, messages = json.loads(run.stdout), run.stderr.decode().splitlines()
    is_incomplete = any(" over " in entry["reason"] for entry in result["skipped"])
    assert run.returncode == is_incomplete and (not is_incomplete or "are missing" in messages.pop()), run
    assert [f"quipu import: warning: {text}" for text in result.get("warnings", [])] == messages
    return result


def encode(reply):
    if isinstance(reply, list):
        return b"*%d\r\n" % len(reply) + b"".join(map(encode, reply))
    if isinstance(reply, Exception):
        return f"-{reply}\r\n".encode()
    return b":%d\r\n" % reply if isinstance(reply, int) else b"$%d\r\n%s\r\n" % (len(reply), reply)


@contextlib.contextmanager
def proxy(url, intercept):
    """Forwards each command to Redis, unless `intercept` returns a reply for it."""
    def read_frame(file):
        line = file.readline()
        if line[:1] == b"*":
            parts = [read_frame(file) for _ in range(int(line[1:]))]
            return line + b"".join(raw for raw, _ in parts), [value for _, value in parts]
        body = file.read(int(line[1:]) + 2) if line[:1] == b"$" and line[1:2] != b"-" else b""
        return line + body, body[:-2]

    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self):
            with socket.create_connection(("127.0.0.1", port_of(url))) as server, server.makefile("rb") as replies:
                with contextlib.suppress(ConnectionError):
                    while (frame := read_frame(self.rfile))[0]:
                        reply = intercept(frame[1])
                        if reply is None:
                            server.sendall(frame[0])
                        self.wfile.write(read_frame(replies)[0] if reply is None else encode(reply))

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        try:
            yield f"redis://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


def dry_run_near_maxmemory(node, source, url, *flags):
    """Returns the report and the bytes that Redis sent."""
    source.connection_pool.disconnect()
    eventually(lambda: source.info()["connected_clients"] == 1, 10)
    before = source.info()
    source.config_set("maxmemory-policy", "allkeys-lru")
    source.config_set("maxmemory", before["used_memory"] + (3 << 20))
    result = report(node, url + "/0", "--dry-run", *flags)
    after = source.info()
    assert after["evicted_keys"] == 0
    return result, after["total_net_output_bytes"] - before["total_net_output_bytes"]
