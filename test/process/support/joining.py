# SPDX-License-Identifier: Apache-2.0
"""A new node that stays in the middle of its initial sync until the test lets it go on."""
import select
import socket
import threading
import time

import pytest

from cluster import free_port
from waiting import eventually

COUNTERS = 20000
LAST = "last"
PATIENT = ("--peer-timeout-ms", 60000)


class Valve:
    """A proxy to a node that passes the first 40 kB of each connection's replies, and the rest once it is opened.

    The 40 kB take two seconds, because a node applies part of a commit only if its transfer is slow or large."""

    def __init__(self, port):
        self.port, self.is_open, self.ends = port, False, False
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.id = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        while not self.ends:
            if select.select([self.listener], [], [], 0.01)[0]:
                with self.listener.accept()[0] as near, socket.create_connection(("127.0.0.1", self.port)) as far:
                    self.forward(near, far)
        self.listener.close()

    def forward(self, near, far):
        passed, began = 0, time.monotonic()
        while not self.ends:
            allowed = min(40000, 20000 * (time.monotonic() - began))
            for source in select.select([near, far] if self.is_open or passed < allowed else [near], [], [], 0.01)[0]:
                try:
                    data = source.recv(4096)
                    (far if source is near else near).sendall(data)
                except ConnectionError:
                    return
                if not data:
                    return
                passed += len(data) if source is far else 0


def hidden_node(cluster, *flags, **options):
    """A node that cannot be reached at its advertised address."""
    node = cluster.new(*flags, **options)
    node.flags += ["--node-id", f"127.0.0.1:{free_port()}", "--listen", f"127.0.0.1:{node.port}"]
    return node


@pytest.fixture
def valve(cluster):
    source = hidden_node(cluster, *PATIENT).start()
    source.redis().mset({f"counter:{i}": 100 for i in range(COUNTERS)})
    source.increment(100, LAST)
    source.redis(db=1).hincrby("usage", "calls", 100)
    made = Valve(source.port)
    yield made
    made.ends = True
    made.thread.join()


def half_filled(cluster, valve, *flags):
    node = hidden_node(cluster, *PATIENT, *flags, peers=[valve]).start()
    eventually(lambda: 0 < node.metric("quipu_initial_sync_ratio") < 1, 10)
    return node
