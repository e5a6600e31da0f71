# SPDX-License-Identifier: Apache-2.0
"""Clients that increment one key while a test changes the cluster. The nodes' default level must be `strict`."""
import threading
from concurrent.futures import ThreadPoolExecutor

from support.levels import UNCONFIRMED, connect
from waiting import eventually


class Counting:
    """A client on each of the nodes increments one key. None may get an error, or a value that another has had."""

    def __init__(self, nodes, unconfirmed_max=0, key="busy"):
        self.key = key
        self.unconfirmed, self.unconfirmed_max = [], unconfirmed_max
        self.stop, self.values = threading.Event(), [[] for _ in nodes]
        self.pool = ThreadPoolExecutor(len(nodes))
        self.runs = [self.pool.submit(self.run, connect(node), values) for node, values in zip(nodes, self.values)]

    def run(self, client, values):
        while not self.stop.wait(0.002):
            reply = client.ask("INCR", self.key)
            if reply.startswith(UNCONFIRMED) and len(self.unconfirmed) < self.unconfirmed_max:
                self.unconfirmed.append(reply)
                continue
            assert reply.startswith(b":"), reply
            values.append(int(reply[1:]))

    def progress(self):
        before = [len(values) for values in self.values]
        eventually(lambda: any(run.done() for run in self.runs) or
                   all(len(values) >= count + 10 for values, count in zip(self.values, before)), 20, "clients go on")

    def __enter__(self):
        self.progress()
        return self

    def __exit__(self, *_):
        self.progress()
        self.stop.set()
        self.pool.shutdown()
        for run in self.runs:
            run.result()
        values = sorted(value for values in self.values for value in values)
        assert len(set(values)) == len(values) > values[-1] - values[0] - len(self.unconfirmed)
