# SPDX-License-Identifier: Apache-2.0
"""The shipped proxies on three nodes, judged by a log of request times that knows nothing of the algorithm.

A node decides at an unknown moment between a request and its reply. The oracle reports only what is wrong for every
choice of those moments, so a loaded machine makes it more lenient, and never fails it.
"""
import itertools
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import pytest

from support import limit_proxies
from support.levels import TOLERANT
from support.limit_proxies import LIMIT
from waiting import eventually, pass_time

bare_site = limit_proxies.bare_site
TICK_S = 0.002  # the nodes' clocks have whole milliseconds


class Request(NamedTuple):
    sent: float
    replied: float
    status: int = 200
    retry_after: int = 0


def violations(log, limit, window):
    """Maps each broken promise to a request that shows it."""
    admitted, found = [request for request in log if request.status == 200], {}
    for request in log:
        if request.status == 200:
            surely = sum(request.sent <= other.sent and other.replied < request.sent + window - TICK_S
                         for other in admitted)
            if surely > (limit if limit <= 10 else limit * 11 // 10):
                found["too many admitted"] = request
        elif request.status == 429:
            possibly = sum(other.sent <= request.replied and other.replied > request.sent - window - TICK_S
                           for other in admitted)
            if possibly < limit:
                found["refused within the limit"] = request
            if not 0 < request.retry_after <= window:
                found["wrong Retry-After"] = request
        else:
            found["failed"] = request
    return found


@pytest.mark.parametrize("limit, log, expected", [
    (1, [(0, 0), (9, 9, 429, 1), (10, 10)], []),
    (1, [(0, 0), (11, 11, 429, 1)], ["refused within the limit"]),
    (1, [(0, 2), (11, 11, 429, 1)], []),
    (1, [(0, 0), (1, 1, 429, 11)], ["wrong Retry-After"]),
    (10, [(0, 0)] * 10 + [(9, 9)], ["too many admitted"]),
    (10, [(0, 0)] * 10 + [(9, 11)], []),
    (100, [(0, 0)] * 110, []),
    (100, [(0, 0)] * 111, ["too many admitted"]),
    (1, [(0, 0, 503)], ["failed"])])
def test_the_oracle(limit, log, expected):
    assert list(violations([Request(*request) for request in log], limit, 10)) == expected


def clients(limit, window):
    """Each repeats its steps: a number of concurrent requests, and the pause after their replies."""
    safe = window + 2 * TICK_S
    return {"paced": [(1, safe / limit)],
            "bursty": [(limit, safe)],
            "greedy": [(3, window / max(limit, 20))],
            "greedy at the edge": [(1, 0.9 * window), (limit, 0.1 * window), (limit, safe)],
            "greedy in bursts": [(1, 0.3 * window), (limit + 1, 0.4 * window)]}


def run_client(proxies, key, steps, seconds):
    def send(proxy):
        sent = time.monotonic()
        response = proxy.visit(key)
        return Request(sent, time.monotonic(), response.start, int(response.headers.get("Retry-After", 0)))
    log, turns, end = [], itertools.cycle(proxies), time.monotonic() + seconds
    with ThreadPoolExecutor(4) as pool:
        for count, pause in itertools.cycle(steps):
            log += pool.map(send, itertools.islice(turns, count))
            if time.monotonic() + pause > end:
                return log
            pass_time(pause)


@pytest.mark.parametrize("limit, window, seconds", [(1, 1, 4), (10, 1, 4), (100, 3, 10), (100, 60, 85)],
                         ids=["1", "10", "100", "shipped"])
def test_paced_bursty_and_greedy_clients(bare_site, limit, window, seconds):
    """Each proxy prefers another node. Every kind of client runs twice: on one proxy, and on all three in turn."""
    nodes = bare_site.start_nodes(*TOLERANT)
    for node in nodes:
        eventually(lambda: node.http.post(f"/v1/limits/api:a?{LIMIT}").headers["Quipu-Consistency"] == "exact", 15)
    proxies = [bare_site.proxy((LIMIT, f"limit={limit}&window={window}s"), nodes=nodes[i:] + nodes[:i], is_patient=True)
               for i in range(3)]
    runs = {f"{name} on {count}": (proxies[:count], steps)
            for name, steps in clients(limit, window).items() for count in (1, 3)}
    with ThreadPoolExecutor(len(runs)) as pool:
        futures = {key: pool.submit(run_client, fronts, key, steps, seconds) for key, (fronts, steps) in runs.items()}
    logs = {key: future.result() for key, future in futures.items()}
    served = [request.headers["X-Api-Key"] for request in bare_site.application.requests]
    for key, log in logs.items():
        print(f"{key}: {served.count(key)} of {len(log)} admitted", *violations(log, limit, window), sep="; ")
    for key, log in logs.items():
        assert violations(log, limit, window) == {}, key
        assert served.count(key) == sum(request.status == 200 for request in log), key
        assert key.startswith("greedy") or served.count(key) == len(log), key
