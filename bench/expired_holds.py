# SPDX-License-Identifier: Apache-2.0
"""The row ledger-holds: what the ledger adds to the steps of a budget whose plan has renewed under many holds."""
import contextlib
import http.client
import json
import struct
import tempfile
from pathlib import Path
from typing import Callable

import redis

from ledger_export import run_ledger
from servers import HOST, TIMEOUT_S, Config, Product, Server, helper
from workloads import Results, Size, Workload

MINUTE_S, HOUR_S = 60, 3600
CHARGES, REFUSALS, READS = 50, 100, 10
FEW_HOLDS = 1000


class SkippingNode:
    """One node whose clock can skip time."""

    def __init__(self, product: Product, config: Config, has_ledger: bool, stack: contextlib.ExitStack):
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quipu-bench-")))
        self.server, self.clock, self.skipped_s = Server(product, config, folder, None), folder / "clock", 0
        self.server.environment.update(LD_PRELOAD=helper("libskip_clock.so"), SKIP_CLOCK_FILE=str(self.clock))
        self.clock.write_bytes(bytes(16))
        self.server.start()
        stack.callback(self.server.kill)
        self.server.wait_for("it served budgets", lambda: bool(self.step("GET", "none")))
        if has_ledger:
            run_ledger(self.server, "enable")

    def step(self, *words: object) -> list[bytes]:
        return self.server.call("QUIPU.BUDGET", *words)

    def skip(self, seconds: int) -> None:
        self.skipped_s += seconds
        with self.clock.open("r+b") as file:
            file.write(struct.pack("qq", self.skipped_s, self.skipped_s))

    def cpu_us(self, count: int, action: Callable[[int], object]) -> float:
        before = self.server.cpu_seconds()
        for number in range(count):
            action(number)
        return (self.server.cpu_seconds() - before) * 1e6 / count

    def renew_under_holds(self, budget: str, holds: int) -> None:
        """Afterwards, the holds expire one by one over CHARGES minutes."""
        self.step("SET", budget, 2 * holds + CHARGES, "hour")
        with redis.Redis(HOST, self.server.port, socket_timeout=TIMEOUT_S) as client:
            pipeline = client.pipeline(transaction=False)
            for number in range(holds):
                ttl_ms = (HOUR_S + MINUTE_S // 2) * 1000 + (CHARGES - 1) * MINUTE_S * 1000 * number // holds
                pipeline.execute_command("QUIPU.BUDGET", "RESERVE", budget, number, 1, ttl_ms)
            if any(reply != [b"held"] for reply in pipeline.execute()):
                raise self.server.failure("refused a reservation")
        self.skip(HOUR_S)

    def charge(self, budget: str, request: int, amount: int, state: bytes) -> None:
        if (reply := self.step("CHARGE", budget, f"charge {request}", amount))[0] != state:
            raise self.server.failure(f"answered a charge of {amount} with {reply}")

    def refusal_us(self, budget: str) -> float:
        return self.cpu_us(REFUSALS, lambda number: self.charge(budget, -1 - number, 10 ** 9, b"refused"))

    def read_due_rows(self) -> None:
        with contextlib.closing(http.client.HTTPConnection(HOST, self.server.port, timeout=TIMEOUT_S)) as connection:
            cursor = ""
            while cursor is not None:
                connection.request("GET", f"/v1/ledger/due?consistency=strict&cursor={cursor}")
                if (response := connection.getresponse()).status != 200:
                    raise self.server.failure(f"answered a read of the due rows with {response.status}")
                cursor = json.load(response).get("cursor")

    def measure(self, holds: int) -> dict[str, float]:
        """CPU microseconds."""
        def skip_and_charge(number: int) -> None:
            self.skip(MINUTE_S)
            self.charge(expiring, number, 1, b"charged")

        few, half, expiring = "few", "half", "expiring"
        self.renew_under_holds(few, min(holds, FEW_HOLDS))
        self.skip(CHARGES * MINUTE_S)
        costs = {"refusal, 1,000 expired": self.refusal_us(few)}
        self.renew_under_holds(half, holds)
        self.charge(half, 0, 1, b"charged")  # stores the carried credit
        costs["due, none expired"] = self.cpu_us(READS, lambda _: self.read_due_rows())
        self.skip(CHARGES // 2 * MINUTE_S)
        costs["refusal, half expired"] = self.refusal_us(half)
        costs["due, half expired"] = self.cpu_us(READS, lambda _: self.read_due_rows())
        self.renew_under_holds(expiring, holds)
        costs["charge"] = self.cpu_us(CHARGES, skip_and_charge)
        return costs


class ExpiredHolds(Workload):
    """A budget has a twentieth of --counters holds. Each run starts a node without the ledger, and one with it."""

    def columns(self, products: list[Product]) -> list[Product]:
        return [product for product in products if product.is_quipu]

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        def measure(has_ledger: bool) -> dict[str, float]:
            with contextlib.ExitStack() as own:
                costs = SkippingNode(product, self.config, has_ledger, own).measure(max(CHARGES, size.counters // 20))
            return costs

        while True:
            off, on = measure(False), measure(True)
            results = {"due rows: half expired / none": on["due, half expired"] / on["due, none expired"]}
            for step in "charge", "refusal, 1,000 expired", "refusal, half expired":
                results |= {f"{step}: CPU µs, off": off[step], f"{step}: on / off": on[step] / off[step]}
            yield results


HOLD_ROWS = [ExpiredHolds("ledger-holds", "a plan renews under 50,000 holds, which then expire; with the ledger beside "
                          "without it; target: 1.5")]
