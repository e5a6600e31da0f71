# SPDX-License-Identifier: Apache-2.0
"""The measurement of budgets."""
import itertools

from load import spread
from servers import Server
from workloads import Results, Size, Workload

TOPUPS_MAX = 100_000


class Reservations(Workload):
    """The CPU time of a reservation on a budget with 100,000 top-ups (at most --counters), divided by that on a budget
    with one. The target is at most 1.2. Each reservation is released, so that both have equally many holds."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        server, = servers
        if not server.product.is_quipu:
            return
        count = max(100, int(5000 * size.seconds))

        def cost_us(budget: str, run: int) -> float:
            before = server.cpu_seconds()
            spread(servers, f"QUIPU.BUDGET RESERVE {budget} {run}:{{n}} 1 60000; "
                            f"QUIPU.BUDGET RELEASE {budget} {run}:{{n}}", range(count), 32, 1)
            return (server.cpu_seconds() - before) * 1e6 / count

        for budget, topups in ("new", 1), ("old", min(TOPUPS_MAX, size.counters)):
            spread(servers, f"QUIPU.BUDGET TOPUP {budget} {{n}} 10.{{n}}", range(topups), 100, 1)
        for run in itertools.count():
            order = ("new", "old") if run % 2 else ("old", "new")
            costs = {budget: cost_us(budget, run) for budget in order}
            yield {"CPU µs/reserve and release": costs["old"], "CPU / after one top-up": costs["old"] / costs["new"]}
