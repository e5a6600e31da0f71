# SPDX-License-Identifier: Apache-2.0
"""The sizing table of OPERATING.md and the load that the chart promises, against a scaled-down cluster."""
import random
import re
from typing import NamedTuple

import pytest

from cluster import ROOT, wait_digests
from support.budgets import Clock, start
from support.levels import wait_strict
from support.memory import HEADROOM, charge, contents, packed_bytes, send_all, used_bytes
from support.meters import DAY, HOUR, MINUTE
from test_chart import CHART, pod_of, render
from waiting import eventually

MIB = 1 << 20
UNITS = ("requests a second", "customers", "meters")


class Sizes(NamedTuple):
    keys: float
    ids: float
    machine: float


def read_load(text):
    return tuple(int(found[1].replace(",", "")) if (found := re.search(rf"(\d[\d,]*) {unit}", text)) else 0
                 for unit in UNITS)


def read_table():
    section = (ROOT / "docs" / "OPERATING.md").read_text().split("### Sizing")[1].split("\n#")[0]
    rows = [line.strip("|").split("|") for line in section.splitlines() if line.startswith("|")][2:]
    return [(title, Sizes(*(int(cell.replace(",", "")) * MIB for cell in cells))) for title, *cells in rows]


def default_ms(setting):
    page = (ROOT / "docs" / "reference" / "settings.md").read_text()
    count, unit = re.search(rf"^\| `--{setting}` \| `(\d+)([mhd])`", page, re.MULTILINE).groups()
    return int(count) * {"m": MINUTE, "h": HOUR, "d": DAY}[unit]


(BASE_TITLE, BASE), *UNIT_ROWS, EXAMPLE, (LEDGER_TITLE, LEDGER) = read_table()
CHART_LOAD = read_load((CHART / "values.yaml").read_text())


def table_sizes(rate=0, customers=0, meters=0, base=Sizes(0, 0, 0)):
    rows = [[size * amount / max(read_load(title)) for size in sizes]
            for amount, (title, sizes) in zip((rate, customers, meters), UNIT_ROWS)]
    return Sizes(*map(sum, zip(base, *rows)))


def by_charge(budget):
    return [charge(budget, "tokens", "calls")]


def by_reservation(budget):
    command, _, _, request, *cost = charge(budget, "tokens", "calls")
    return [(command, "RESERVE", budget, request, "1.25", 60_000), (command, "SETTLE", budget, request, *cost)]


class Service:
    """Three nodes with the default retentions, whose clocks skip the time between requests."""

    def __init__(self, cluster, folder):
        self.clock = Clock(folder, "2031-01-15T23:10")  # meters are largest at the end of a day
        self.nodes = start(cluster, 3, "--durability", "async", "--outage-grace-ms", 1000,
                           environment=self.clock.environment)
        self.empty = self.used_bytes()
        self.kept = 0  # the tombstones that may wait for an absent member

    def used_bytes(self):
        wait_digests(self.nodes, 30)
        return max(map(used_bytes, self.nodes))

    def growth(self):
        eventually(lambda: all(node.metric("quipu_tombstones") <= self.kept for node in self.nodes), 30)
        return self.used_bytes() - self.empty

    def skip(self, ms):
        self.clock.advance(ms)
        wait_strict(self.nodes)

    def add_customers(self, count):
        names = [f"customer:{number:07}" for number in range(count)]
        send_all(self.nodes[0], (("QUIPU.BUDGET", "TOPUP", name, "p" * 36, 10 ** 6) for name in names))
        return names

    def serve(self, rate, customers, pay=by_charge, writers=3):
        """Runs for longer than the retention, and returns the highest growth. Customers differ in size."""
        names, peak = self.add_customers(customers), 0
        quarter_ms = default_ms("budget-id-retention") // 4
        weights = [1 / rank for rank in range(1, customers + 1)]
        interval_ms = quarter_ms + 5 * MINUTE
        for pause_ms in [-5 * interval_ms % DAY] + 5 * [interval_ms]:  # it ends at the same time of day
            self.skip(pause_ms)
            batch = names + random.choices(names, weights, k=max(0, round(rate * quarter_ms / 1000) - customers))
            for index, node in enumerate(self.nodes[:writers]):
                send_all(node, (step for name in batch[index::writers] for step in pay(name)))
            peak = max(peak, self.growth())
        return peak

    def serve_through_outage(self, rate, customers, pay=by_charge):
        """The worst case: the node that has stored all requests dies, so the others cannot free them."""
        self.serve(rate, customers, pay, writers=1)
        lost = self.nodes.pop(0)
        self.kept = lost.metric("quipu_counters")
        lost.kill()
        eventually(lambda: all(node.members()[lost.id].get("excused") for node in self.nodes), 30)
        return self.serve(rate, customers, pay, writers=2)

    def fill_meters(self, count):
        """Every node adds to every bucket that a meter keeps."""
        def cost():
            return f"{random.randrange(1000)}.{random.randrange(10 ** 6):06}"

        def record(node, times):
            send_all(node, (("QUIPU.RECORD", f"tokens:customer:{number:07}", cost(), "AT", at)
                            for at in times for number in range(count)))
        now = self.nodes[0].redis().time()[0] * 1000
        end, times = now - now % HOUR + HOUR, []
        for unit, period, batch in ("day", DAY, DAY), ("hour", HOUR, DAY), ("minute", MINUTE, HOUR):
            times += range(end - default_ms(f"meter-{unit}-retention") - batch, end, period)
        stored = self.nodes[0].metric("quipu_counters")
        # The first sweep tells a meter which old minutes and hours it need not store.
        record(self.nodes[0], times[:1] + times[-200:])
        self.skip(11 * MINUTE)
        for node in self.nodes:
            record(node, times)
        self.skip(11 * MINUTE)
        expected = pytest.approx(count * len(times), rel=0.005)
        eventually(lambda: self.nodes[0].metric("quipu_counters") - stored == expected, 30)


@pytest.fixture
def service(cluster, tmp_path):
    return Service(cluster, tmp_path)


def check_figure(measured, documented, share_min=0.7):
    """The table must be enough, and must not waste much."""
    assert share_min * documented <= HEADROOM * measured <= documented


def test_the_table_adds_up():
    clients = int(re.search(r"--max-client-memory (\d+)MiB", BASE_TITLE)[1]) * MIB
    assert BASE.machine == 2 * BASE.keys + BASE.ids + clients + 66 * MIB
    for unit, (title, sizes) in zip(UNITS, UNIT_ROWS, strict=True):
        assert unit in title and sizes.machine == 2 * sizes.keys + sizes.ids
    assert table_sizes(*read_load(EXAMPLE[0]), base=BASE) == pytest.approx(EXAMPLE[1])
    assert LEDGER.machine == 2 * LEDGER.keys + LEDGER.ids


def test_requests(service):
    """A reservation leaves more than a charge. At this scale, the node's fixed overhead would distort the total."""
    service.serve_through_outage(0.25, 3, by_reservation)

    def has_settled():  # the last skip has expired hours of requests at once, and their collection takes a moment
        parts = contents(service.nodes[0])
        check_figure(parts["ended_requests_bytes"] + parts["tombstones_bytes"], table_sizes(0.25, 3).keys)
        return True
    eventually(has_settled, 30)


def test_ids_of_the_first_window_of_an_outage(service):
    node, _, lost = service.nodes
    name, = service.add_customers(1)
    lost.kill()
    wait_strict(service.nodes[:2])
    rate = 10
    send_all(node, (step for _ in range(rate * default_ms("id-window-ms") // 1000) for step in by_charge(name)))
    check_figure(contents(node)["ids_bytes"], table_sizes(rate).ids)


def test_customers(service):
    check_figure(service.serve(0, 500), table_sizes(customers=500).keys)


def test_meters(service):
    """A new cluster has short sequence numbers. test_packed_meters.c checks that an old one uses the allowance."""
    service.fill_meters(16)
    service.growth()
    packed_bytes(service.nodes[0])
    parts = contents(service.nodes[0])
    measured = sum(parts[f"meter_{unit}_bytes"] for unit in ("minutes", "hours", "days"))
    check_figure(measured, table_sizes(meters=16).keys, share_min=0.55)


def test_waiting_ledger_rows(cluster):
    count, growth = 5000, []
    for is_enabled in False, True:
        nodes = start(cluster, 3, "--durability", "async", "--cluster", f"ledger-{is_enabled}")
        assert nodes[0].http("PUT", "/v1/ledger", {"enabled": is_enabled}).status == 200
        send_all(nodes[0], [("QUIPU.BUDGET", "TOPUP", "customer:0000001", "payment", 10 ** 6)])
        send_all(nodes[0], (charge("customer:0000001", "tokens:customer:0000001", "calls:customer:0000001")
                            for _ in range(count)))
        wait_digests(nodes, 30)
        growth.append(max(map(used_bytes, nodes)))
    rows_per_hour = read_load(LEDGER_TITLE)[0] * 3600
    check_figure((growth[True] - growth[False]) / count * rows_per_hour, LEDGER.keys)


def test_the_charts_default_holds_its_load(service):
    rate, customers, meters = CHART_LOAD
    scale = 250
    service.fill_meters(meters // scale)
    check_figure(service.serve_through_outage(rate / scale, customers // scale) * scale, table_sizes(*CHART_LOAD).keys)


def test_the_charts_settings_follow_the_table():
    flags = " ".join(pod_of(render())["containers"][0]["args"])
    keys, ids = (int(re.search(rf"--{name}[= ](\d+)MiB", flags)[1]) * MIB for name in ("max-memory", "id-memory"))
    needed = table_sizes(*CHART_LOAD, base=BASE)
    assert all(CHART_LOAD) and 0.8 * keys <= needed.keys <= keys and needed.ids <= ids
