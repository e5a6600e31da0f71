# SPDX-License-Identifier: Apache-2.0
"""./dev bench at a tiny size: the shape of its table, not its figures."""
import contextlib
import importlib
import os
import re
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest
import redis

from cluster import QUIPU, ROOT
from npm_clients import node_js
from programs import needs
from test_partition import network  # noqa: F401 (fixture)
from waiting import pass_time

HELPERS = str(Path(QUIPU).resolve().parents[1] / "bench")
needs_postgresql = pytest.mark.skipif(not any(Path("/usr/lib/postgresql").glob("*/bin/postgres")),
                                      reason="only ./dev bench installs PostgreSQL")


def bench(*arguments):
    environment = {**os.environ, "BENCH_HELPERS": HELPERS}
    return subprocess.run([sys.executable, ROOT / "bench" / "bench.py", "--program", QUIPU, "--counters", "500",
                           "--runs", "2", "--seconds", "0.01", *arguments], capture_output=True, text=True, timeout=120,
                          env=environment)


def test_selected_rows_have_a_column_for_every_server():
    result = bench("hit-script", "random-ttl", "memory-tt?", "--baseline", QUIPU,
                   "--rival", "Other=redis-server --hz 20")
    assert result.returncode == 0, result.stderr
    header, _, *lines = [line for line in result.stdout.splitlines() if line.startswith("|")]
    assert re.findall(r"Quipu / (\w+)", header) == ["Redis", "Other", "baseline"]
    assert "`random-ttl`" in result.stdout and "`memory-ttl`" in result.stdout and "`hot`" not in result.stdout
    assert all(len(re.findall(r"\d \(\S+–\S+\)", line)) == 4 for line in lines)


@pytest.mark.parametrize("row, unit", [("cost-connection", "CPU µs/connection"), ("cost-batch", "item / INCR"),
                                       ("cost-metrics", "with customers / empty"), ("cost-dashboard", "% of a core")])
def test_cost_rows_measure_single_requests(row, unit):
    if row == "cost-dashboard":
        needs("chromium")
        node_js()
    result = bench(row, "--runs", "1")
    assert result.returncode == 0, result.stderr
    assert re.search(rf"\| {unit} \| \d", result.stdout), result.stdout


@pytest.mark.parametrize("row, unit", [("memory-meter-3", "bytes/bucket"),
                                       pytest.param("usage-day", "all / PostgreSQL's", marks=needs_postgresql)])
def test_rows_on_full_meters(row, unit):
    result = bench(row, "--runs", "1")
    assert result.returncode == 0, result.stderr
    assert re.search(rf"\| {unit} \| -?\d", result.stdout), result.stdout


def test_bad_link_row_compares_with_the_healthy_cluster(network):  # noqa: F811 (skips without namespaces)
    result = bench("link-slow", "--runs", "1", "--seconds", "0.4")
    assert result.returncode == 0, result.stderr
    for unit in "rate afterwards / healthy", "longest wait ms":
        assert re.search(rf"\| {unit} \| \d", result.stdout), result.stdout


def test_nginx_script_compares_requests_with_and_without_the_check():
    needs("nginx")
    result = subprocess.run([sys.executable, ROOT / "bench" / "nginx_limit.py", "--program", QUIPU, "--runs", "2",
                             "--requests", "10"], capture_output=True, text=True, timeout=120)
    assert result.returncode == 0, result.stderr
    assert re.findall(r"^\| (\w+)(?: \| -?\d\S* \S+){3} \|$", result.stdout, re.MULTILINE) == ["Median", "p99"]


def paid_api(*arguments):
    """The cells of the table's rows."""
    result = subprocess.run([sys.executable, ROOT / "bench" / "paid_api.py", "--program", QUIPU, "--scale", "0.001",
                             "--seconds", "0.2", *arguments], capture_output=True, text=True, timeout=120,
                            env={**os.environ, "BENCH_HELPERS": HELPERS})
    assert result.returncode == 0, result.stderr
    return [line.strip("| ").split(" | ") for line in result.stdout.splitlines()[2:]]


def test_paid_api_starts_on_the_data_of_its_day(tmp_path):
    assert paid_api("day", "--data", tmp_path / "data")[1][:2] == ["Ended requests", "8,640"]
    assert len(paid_api("start", "--data", tmp_path / "data", "--runs", "2")) == 2


def test_paid_api_runs_in_two_regions_and_through_an_outage():
    assert [row[0] for row in paid_api("ids")] == ["1", "2"]
    assert [row[1] for row in paid_api("outage")] == ["3"] * 2 + ["2"] * 10


def test_cloud_selects_its_group_of_rows():
    names = [line.split()[0] for line in bench("cloud", "--list").stdout.splitlines()]
    assert "cloud-strict-slow" in names and all(name.startswith("cloud-") for name in names)


def test_cloud_rows_delay_the_syncs_of_both_servers():
    result = bench("cloud-exact", "cloud-slow", "--runs", "1")
    assert result.returncode == 0, result.stderr
    ours, theirs = re.search(r"`cloud-exact`:.*\| p50 ms \| (\S+) \S+ \| (\S+)", result.stdout).groups()
    assert min(float(ms.replace(",", "")) for ms in (ours, theirs)) >= 2  # no machine shortens the delay
    assert re.search(r"\| p50 / healthy \| \d", result.stdout), result.stdout


@needs_postgresql
def test_budget_rows_have_their_own_table_with_postgresql():
    result = bench("cloud-budget-busy", "cloud-exact", "--runs", "1")
    assert result.returncode == 0, result.stderr
    assert re.findall(r"Quipu / (\w+)", result.stdout) == ["Redis", "PostgreSQL"]
    for unit in "k requests/s", "CPU µs/request":
        assert re.search(rf"\| {unit} (\| \S+ \S+ ){{2}}\| \d", result.stdout.split("/ PostgreSQL")[1]), result.stdout


@pytest.mark.parametrize("row, unit", [
    ("ledger-request", "CPU with the exporter, on / off"), ("ledger-export", "k rows/s"),
    ("ledger-memory", "bytes/row toward --max-memory"), ("ledger-statement", "ms"),
    ("ledger-holds", "charge: on / off"),
    pytest.param("ledger-export-pg", "peak MB", marks=needs_postgresql),
    pytest.param("ledger-statement-pg", "ms", marks=needs_postgresql)])
def test_ledger_rows_measure_quipu_alone(row, unit):
    result = bench(row, "--runs", "1", "--seconds", "0.05")
    assert result.returncode == 0, result.stderr
    assert re.search(rf"\| {unit} \| \d[^|]*\|$", result.stdout, re.MULTILINE), result.stdout


@pytest.fixture
def ledgers(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "bench")
    monkeypatch.setenv("BENCH_HELPERS", HELPERS)
    return importlib.import_module("budget_ledger")


@pytest.fixture(params=["Quipu", pytest.param("PostgreSQL", marks=needs_postgresql)])
def ledger(request, ledgers):
    """The row, and one side of it with two budgets."""
    row = ledgers.Ledger("row", "", importlib.import_module("cloud").cloud("strict"), budgets=2)
    with contextlib.ExitStack() as stack:
        if request.param == "Quipu":
            yield row, ledgers.QuipuLedger(ledgers.Product("Quipu", [str(QUIPU)], True), row, stack)
        else:
            yield row, ledgers.PostgresLedger(*ledgers.debian_postgres(), row, stack)


def test_both_ledgers_count_a_step_once_and_fail_a_wrong_run(ledgers, ledger, monkeypatch):
    row, side = ledger
    assert next(row.runs(side, 0))["p50 ms"] >= 6  # two steps, each with a sync and a round trip

    def send(step, expected):
        side.connections[0].sendall(step)
        assert side.connections[0].recv(4096) == expected
        side.catch_up()
        return side.spent_and_held()

    (reserve, held), (settle, settled) = side.steps(b"budget:000000000000", b"repeated")
    assert send(reserve, held) == send(reserve, held) == [48 * 2.75, 3.5]
    assert send(settle, settled) == send(settle, settled) == send(reserve, settled) == [49 * 2.75, 0]
    with pytest.raises(ledgers.BenchError, match="has spent 266.75 and holds 0.* after 48 requests"):
        next(row.runs(side, 0))
    monkeypatch.setattr(ledgers, "AMOUNT", b"%d" % (ledgers.CREDIT + 1))
    with pytest.raises(ledgers.BenchError, match="answered .*refused"):
        next(row.runs(side, 0))


@needs_postgresql
def test_cpu_of_postgresql_includes_backends_that_have_exited(ledgers):
    config = importlib.import_module("cloud").cloud("strict")
    with ledgers.running_postgres(*ledgers.debian_postgres(), config) as (primary, _, _):
        before = primary.cpu_seconds()
        with primary.connect() as connection:
            pid = int(ledgers.query(connection, "SELECT pg_backend_pid()"))
            while (used := importlib.import_module("servers").process_seconds(pid)) < 0.2:
                ledgers.query(connection, "SELECT count(*) FROM generate_series(1, 100000)")
            assert primary.cpu_seconds() - before >= used
        primary.wait_for("the backend exited", lambda: not Path(f"/proc/{pid}").exists())
        assert primary.cpu_seconds() - before >= used - 0.02  # user and system time are each rounded down to a tick


@needs_postgresql
def test_request_row_compares_both_forms_with_redis_and_postgresql():
    result = bench("cloud-request")
    assert result.returncode == 0, result.stderr
    assert "| Quipu / Redis with PostgreSQL |" in result.stdout
    for unit in "one call, p50", "one call, p99", "three calls, p50", "three calls, p99", "limit, p50", "charge, p50":
        assert re.search(rf"\| {unit} ms (\| \S+ \S+ ){{2}}\| \d", result.stdout), result.stdout


def test_request_rows_run_on_quipu_alone():
    result = bench("cloud-request-*", "--alone", "--runs", "1", "--redis", "not-installed")
    assert result.returncode == 0, result.stderr
    assert re.findall(r"`cloud-request-(\w+)`:[^|]+\|[^|]+\| \d\S* \S+ \|\n", result.stdout) == [
        "cpu", "quiet", "5", "primary", "rate"]


@pytest.fixture
def paid(ledgers):
    return importlib.import_module("paid_request")


@pytest.mark.parametrize("is_quipu", [True, pytest.param(False, marks=needs_postgresql)])
def test_a_paid_request_is_charged_once_and_a_wrong_run_fails(paid, is_quipu):
    product = paid.Product("server", [str(QUIPU) if is_quipu else "redis-server"], is_quipu)
    with contextlib.ExitStack() as stack:
        side = (paid.QuipuSide if is_quipu else paid.RedisPostgresSide)(product, paid.REQUEST_ROWS[0], 1, stack)
        application, calls = paid.Application(side), side.forms(stack)[0]
        assert min(map(sum, application.send(calls, 100, 0.1))) >= 2  # no machine shortens the sync
        assert side.totals() == (10, 27.5, 12_000)
        application.check_totals()

        def send_changed(old, new):
            application.send([replace(call, message=call.message.replace(old, new)) for call in calls], 100, 0.01)

        for _ in range(2):
            send_changed(paid.ID.encode(), b"x" * len(paid.ID))
        with pytest.raises(paid.BenchError, match="spent 30.25 and recorded 13200 after 12 requests"):
            application.check_totals()
        with pytest.raises(paid.BenchError, match="unexpected reply: .*refused"):
            send_changed(b"budget:", b"unpaid:")


def test_request_latency_includes_the_wait_for_a_connection(paid):
    """Ten requests arrive at once for one connection, whose replies come in two parts, 20 ms apart."""
    client, server = socket.socketpair()
    with ThreadPoolExecutor() as threads, client, server:
        server.settimeout(60)
        timings = threads.submit(paid.generate, [paid.Call([[client]], b"x", b":", marks=1)], 10 * 2 ** 30, 2 ** -30, 1)
        for _ in range(10):
            assert server.recv(100) == b"x"
            server.sendall(b":1")
            pass_time(0.02)
            server.sendall(b"\r\n")
        assert [ms >= 20 * position for position, (ms,) in enumerate(timings.result(), 1)] == [True] * 10


def test_a_shared_connection_sends_without_waiting_and_matches_replies_in_order(paid):
    """Ten requests arrive at once. One write has nine and a half replies, and the rest follows 20 ms later."""
    client, server = socket.socketpair()
    call = paid.Call([[client]], b"x", b":", marks=1, is_shared=True)
    with ThreadPoolExecutor() as threads, client, server:
        server.settimeout(60)
        timings = threads.submit(paid.generate, [call], 10 * 2 ** 30, 2 ** -30, 1)
        assert [server.recv(1) for _ in range(10)] == [b"x"] * 10
        server.sendall(b":1\r\n" * 9 + b":1")
        pass_time(0.02)
        server.sendall(b"\r\n")
        assert len(timings.result()) == 10 and timings.result()[-1][0] >= 20


@pytest.mark.parametrize("is_shared, replies", [
    (True, b":1\r\n-ERR\r\n"), (True, b":1\r\n" * 3), (False, b":1\r\n" * 2)])
def test_the_generator_rejects_a_wrong_or_surplus_reply_after_a_good_one(paid, is_shared, replies):
    client, server = socket.socketpair()
    call = paid.Call([[client]], b"x", b":", marks=1, is_shared=is_shared)
    with ThreadPoolExecutor() as threads, client, server:
        server.settimeout(60)
        timings = threads.submit(paid.generate, [call], 2 * 2 ** 30, 2 ** -30, 1)
        for _ in range(2 if is_shared else 1):
            assert server.recv(1) == b"x"
        server.sendall(replies)
        with pytest.raises(paid.BenchError, match="unexpected reply"):
            timings.result()


@pytest.mark.parametrize("row, ratios", [
    ("cloud-shared", ["shared / pooled"]), ("cloud-ioredis", ["shared / pooled"]),
    ("cloud-reads", ["beside reads / alone"]), ("cloud-local-read", ["all nodes / alone", "one node / alone"])])
def test_traffic_rows_have_their_ratios_for_both_builds(row, ratios):
    if row == "cloud-ioredis":
        node_js()
    result = bench(row, "--baseline", QUIPU, "--redis", "not-installed")
    assert result.returncode == 0, result.stderr
    for percentile in "p50", "p99":
        assert re.findall(rf"\| ([^|]+), {percentile} (?:\| \d\S* \S+ ){{2}}\| \d", result.stdout) == ratios


@pytest.fixture
def traffic(paid):
    return importlib.import_module("mixed_traffic")


def test_traffic_rows_alternate_their_parts_and_check_the_totals(paid, traffic):
    order, applications = [], []

    class Row(traffic.Comparison):
        def parts(self, clients, stack):
            def part(name, ms):
                order.append(name)
                return {name: [[ms]]}

            applications.append(clients.application)
            return [lambda: part("first", 2), lambda: part("second", 3)]

    with contextlib.ExitStack() as stack:
        runs = Row("row", "", paid.cloud("local")).start(paid.Product("Quipu", [str(QUIPU)], True),
                                                         paid.Size(1, 3, 0.01), stack)
        assert [next(runs)["second / first, p50"] for _ in range(2)] == [1.5, 1.5]
        assert order == ["first", "second", "second", "first"]
        applications[0].requests += 1
        with pytest.raises(paid.BenchError, match="after 1 requests"):
            next(runs)


@pytest.mark.parametrize("is_shared", [False, True])
def test_ioredis_fails_on_a_refused_charge(paid, traffic, cluster, is_shared):
    node_js()
    with pytest.raises(paid.BenchError, match="unexpected reply: .*refused"):
        traffic.run_ioredis([cluster.new().start().port], is_shared, requests=3, customers=1)


@pytest.mark.parametrize("capacity", [0, 300, 1000, 2900, 7000])
def test_the_search_for_the_highest_request_rate_ends_just_below_it(paid, capacity):
    best = paid.highest_rate(lambda rate: 49 if rate <= capacity else 50)
    assert 0.9 * capacity <= 1000 * best["k requests/s"] <= capacity


def test_shards_row_compares_with_an_unsharded_node():
    result = bench("shards")
    assert result.returncode == 0, result.stderr
    assert len(re.findall(r"/ unsharded \| -?\d", result.stdout)) == 4, result.stdout


def test_budget_row_compares_with_a_new_budget():
    result = bench("budget-history")
    assert result.returncode == 0, result.stderr
    assert re.search(r"\| CPU / after one top-up \| \d", result.stdout), result.stdout


@pytest.mark.parametrize("row, ratios", [("growth", 4), pytest.param("pg", 2, marks=needs_postgresql)])
def test_list_rows_report_ratios(row, ratios):
    result = bench(f"budget-list-{row}")
    assert result.returncode == 0, result.stderr
    assert len(re.findall(r"/ (small|PostgreSQL's) \| \d", result.stdout)) == ratios, result.stdout


def test_rows_on_sketches_and_sets_compare_with_redis():
    result = bench("pfcount-add-small", "pfcount-30-large-3", "pfmerge", "?intercard", "--runs", "1")
    assert result.returncode == 0, result.stderr
    assert len(re.findall(r"\| CPU µs/request (?:\| \S+ \S+ ){2}\|", result.stdout)) == 5, result.stdout


def test_limit_rows_compare_with_a_script():
    result = bench("cloud-limit*", "limit-rejected*", "memory-limit")
    assert result.returncode == 0, result.stderr
    for unit in "p50 ms", "CPU µs/request", "bytes/client":
        assert len(re.findall(rf"\| {unit} (?:\| \S+ \S+ ){{2}}\|", result.stdout)) == 2, result.stdout


def test_steady_limit_row_has_figures_only_if_it_kept_its_pace():
    result = bench("limit-nosync", "--runs", "1", "--seconds", "0.2")  # a busy machine may fall behind
    assert ("| admitted % |" in result.stdout) != ("did not keep its pace" in result.stderr), result.stderr
    result = bench("limit-steady", "--seconds", "0.0001")  # 100 round trips and syncs in a millisecond
    assert result.returncode == 1 and "did not keep its pace" in result.stderr


@pytest.fixture
def sliding_log(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "bench")
    return importlib.import_module("rate_limits").SCRIPT


def test_the_limit_script_replies_like_quipu(cluster, redis_port, sliding_log):
    ours, theirs = cluster.new().start().redis(), redis.Redis("127.0.0.1", redis_port)
    for _ in range(12):
        *decision, reset_ms = ours.execute_command("QUIPU.LIMIT", "k", 10, "1d")
        assert theirs.eval(sliding_log, 1, "k", 10, 86_400_000) == [*decision, pytest.approx(reset_ms, abs=60_000)]
    assert theirs.pttl("k") > 0


def test_the_limit_script_is_an_exact_log(redis_port, sliding_log):
    """On a clock of whole hours, so that every member collides."""
    script, hour_ms = sliding_log.replace("redis.call('TIME')", "{ARGV[3] * 3600, '0'}"), 3_600_000
    client, log = redis.Redis("127.0.0.1", redis_port), []
    for hour in 10, 10, 11, 11, 14, 15, 15, 15, 16, 19, 20, 40:
        log = [earlier for earlier in log if earlier > hour - 5]
        is_allowed = len(log) < 3
        log += [hour] * is_allowed
        expected = [is_allowed, 3 - len(log), (log[0] + 5 - hour) * hour_ms]
        assert client.eval(script, 1, "log", 3, 5 * hour_ms, hour) == expected


def test_error_replies_fail_the_row_and_later_rows_still_run():
    result = bench("get", "memory", "--rival", "Broken=redis-server --rename-command GET gone")
    assert result.returncode == 1 and "unknown command" in result.stderr and "not measured: get\n" in result.stderr
    assert "`get`" not in result.stdout and "`memory`" in result.stdout
