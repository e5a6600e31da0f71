# SPDX-License-Identifier: Apache-2.0
"""Clients that keep a cluster busy or slow, and nodes with slow disks."""
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import QUIPU

SLOW_SYNC = QUIPU.parent.parent / "bench" / "libslow_sync.so"
SPIN = "redis.call('INCR', KEYS[1]) for i = 1, tonumber(ARGV[1]) do end"


@contextlib.contextmanager
def running(*requests):
    """Repeats each request in a thread of its own."""
    stop = threading.Event()

    def repeat(request):
        while not stop.is_set():
            request()
    with ThreadPoolExecutor(len(requests)) as pool:
        results = [pool.submit(repeat, request) for request in requests]
        try:
            yield
        finally:
            stop.set()
    for result in results:
        result.result()


def increments(node, level=None):
    client = node.redis(single_connection_client=True)
    if level:
        client.execute_command("QUIPU.CONSISTENCY", level)
    return lambda: client.incr("n")


def slow_script(node):
    """It runs for 100 ms or more."""
    client = node.redis(single_connection_client=True)
    return lambda: client.eval(SPIN, 1, "report", 20_000_000)


def slow_disk(sync_ms):
    """The environment of a node whose syncs take that long."""
    return {"LD_PRELOAD": str(SLOW_SYNC), "SLOW_SYNC_US": str(1000 * sync_ms),
            "ASAN_OPTIONS": "verify_asan_link_order=0"}


def start_with_slow_disk(cluster, *flags, peers=(), sync_ms=100):
    return cluster.new(*flags, peers=peers, environment=slow_disk(sync_ms)).start()
