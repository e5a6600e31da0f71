# SPDX-License-Identifier: Apache-2.0
"""Sends the requests of wide_cases.py, and fails unless they succeed.

A request is a line of text:

    INCR a; EXPIRE a 60       Redis commands; an argument with spaces goes into single quotes
    PUT /v1/keys/a {...}      an HTTP request, with an optional body
    $ quipu get a             a shell command, in a temporary directory, with QUIPU_NODE set to the server

and may contain these placeholders:

    {n}                       the size of the input
    {i}                       the request's number: below n in a setup, and from n upwards in a case
    {r}                       a random number below n
    <<text>>                  the text n times, with {j} counting from 0; in JSON, commas separate the copies
    {text}                    n bytes
    {amount}                  a random amount with four decimal places
    {past}                    a random time in the last 30 days; all times are Unix milliseconds
    {month_ago} {today} {tomorrow}    midnights in UTC
    {peer_port} {redis_port}  the ports of the last node, and of the Redis that has the same data
"""
import contextlib
import http.client
import os
import random
import re
import resource
import socket
import subprocess
import time
from pathlib import Path
from typing import Callable, Sequence

from servers import HOST, TIMEOUT_S, BenchError, Server

DAY_MS = 86_400_000
LAST_COMMAND, LAST_REPLY = b"ECHO end-of-batch\r\n", b"$12\r\nend-of-batch\r\n"
ERROR_REPLY = re.compile(rb"(?:\A|\r\n)-([A-Z]{3,}[^\r]*)")
EMPTY_REPLY = re.compile(rb"\A(?:\$-1|\*-1|\*0)\r\n")


def is_http(request: str) -> bool:
    return re.match(r"[A-Z]+ /", request) is not None


def is_shell(request: str) -> bool:
    return request.startswith("$ ")


def is_resp(request: str) -> bool:
    return not is_http(request) and not is_shell(request)


def needs_quipu(request: str) -> bool:
    return is_http(request) or "quipu" in request.lower()


def encode_commands(request: str) -> bytes:
    commands: list[list[str]] = [[]]
    for quoted, word in re.findall(r"'([^']*)'|(;|[^\s;]+)", request):
        if word == ";":
            commands.append([])
        else:
            commands[-1].append(quoted or word)
    return "".join(f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
                   for words in commands if words).encode()


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Client:
    """A client of the first of some servers, whose data has the given size."""

    def __init__(self, servers: list[Server], size: int, folder: Path, redis_port: int):
        self.servers, self.size, self.folder, self.port = servers, size, folder, servers[0].port
        self.next_number = size
        self.random = random.Random(size)
        self.resp = socket.create_connection((HOST, self.port), TIMEOUT_S)
        self.http = http.client.HTTPConnection(HOST, self.port, timeout=TIMEOUT_S)
        self.listeners: list[socket.socket] = []
        now = int(time.time() * 1000)
        today = now - now % DAY_MS
        self.placeholders: dict[str, Callable[[], object]] = {
            "n": lambda: size, "r": lambda: self.random.randrange(size), "text": lambda: "x" * size,
            "amount": lambda: f"{self.random.uniform(0.01, 2):.4f}",
            "past": lambda: now - self.random.randrange(30 * DAY_MS), "month_ago": lambda: today - 30 * DAY_MS,
            "today": lambda: today, "tomorrow": lambda: today + DAY_MS,
            "peer_port": lambda: servers[-1].port, "redis_port": lambda: redis_port}

    def close(self) -> None:
        self.http.close()
        for connection in self.resp, *self.listeners:
            connection.close()

    def understands(self, request: str) -> bool:
        return self.servers[0].product.is_quipu or not needs_quipu(request)

    def cpu_seconds(self) -> float:
        """Of the servers, and of all shell commands that have ended."""
        return sum(server.cpu_seconds() for server in self.servers) + children_seconds()

    def take_numbers(self, count: int) -> range:
        self.next_number += count
        return range(self.next_number - count, self.next_number)

    def expand(self, template: str, number: int) -> str:
        def repeat(match: re.Match[str]) -> str:
            separator = "," if is_http(template) else " "
            return separator.join(match[1].replace("{j}", str(j)) for j in range(self.size))

        text = re.sub(r"<<(.*?)>>", repeat, template).replace("{i}", str(number))
        return re.sub(r"\{([a-z_]+)\}", lambda match: str(self.placeholders[match[1]]()), text)

    def run(self, template: str, numbers: Sequence[int], pipeline: int = 1, expect: str = "") -> None:
        """Sends the request once for each number. Each reply must contain a match of `expect`."""
        step = pipeline if is_resp(template) else 1
        send = self.send_http if is_http(template) else self.send_shell if is_shell(template) else self.send_resp
        pattern = re.compile(self.expand(expect, 0).encode())
        for start in range(0, len(numbers), step):
            requests = [self.expand(template, number) for number in numbers[start:start + step]]
            reply = send("; ".join(requests))
            is_expected = len(pattern.findall(reply)) >= len(requests) if expect else not EMPTY_REPLY.match(reply)
            if not is_expected:
                raise self.failure(requests[0], f"unexpected reply {reply[:300]!r}")

    def failure(self, request: str, problem: str) -> BenchError:
        return BenchError(f"{self.servers[0].product.name} failed '{request[:100]}': {problem}")

    def send_resp(self, request: str) -> bytes:
        self.resp.sendall(encode_commands(request) + LAST_COMMAND)
        replies = bytearray()
        while not replies.endswith(LAST_REPLY):
            if not (received := self.resp.recv(1 << 20)):
                raise self.failure(request, "connection closed")
            replies += received
        if error := ERROR_REPLY.search(replies):
            raise self.failure(request, error[1].decode())
        return bytes(replies.removesuffix(LAST_REPLY))

    def send_http(self, request: str) -> bytes:
        method, path, *body = request.split(" ", 2)
        self.http.request(method, path, "".join(body).encode() or None)
        response = self.http.getresponse()
        content = response.read()
        # A batch reports its items' failures in a successful response.
        if response.status >= 300 or (method == "POST" and re.search(rb'"error":|"status":[45]', content)):
            raise self.failure(request, f"{response.status} {content[:300]!r}")
        return content

    def send_shell(self, request: str) -> bytes:
        environment = {**self.servers[0].environment, "QUIPU_NODE": f"{HOST}:{self.port}",
                       "PATH": f"{self.folder}:{os.environ['PATH']}"}
        result = subprocess.run(request.removeprefix("$ "), shell=True, cwd=self.folder, env=environment,
                                stdin=subprocess.DEVNULL, capture_output=True, timeout=TIMEOUT_S)
        if result.returncode != 0:
            raise self.failure(request, f"exit status {result.returncode}: {result.stderr[-300:]!r}")
        return result.stdout

    def listen(self, template: str) -> None:
        """Opens n connections that send the request and then stay idle."""
        for number in range(self.size):
            request = self.expand(template, number)
            connection = socket.create_connection((HOST, self.port), TIMEOUT_S)
            self.listeners.append(connection)
            connection.sendall(f"{request} HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode() if is_http(request)
                               else encode_commands(request))
            if not (reply := connection.recv(4096)).startswith((b"HTTP/1.1 200", b"*")):
                raise self.failure(request, f"unexpected reply {reply[:300]!r}")

    def reconnect(self) -> None:
        """Drops any reply that a failure has left unread, and an HTTP connection that may have timed out."""
        with contextlib.closing(self.resp):
            self.http.close()
        self.resp = socket.create_connection((HOST, self.port), TIMEOUT_S)
