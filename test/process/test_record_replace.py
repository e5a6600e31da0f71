# SPDX-License-Identifier: Apache-2.0
"""quipu record --file --replace: corrected exports bill once, and a plain load warns when they may not."""
import collections
import contextlib
import gzip
import json
import random
import select
import socket
import socketserver
import subprocess
import threading
from decimal import Decimal
from types import SimpleNamespace

import pytest

from cluster import QUIPU, clean_environment, free_port, wait_mesh
from power import PoweredNode
from sharding import start_shards
from support.cli import output_at, run_at, run_quipu
from support.full_disk import fill_until_refused
from support.meter_events import pass_window
from support.meters import DAY, HOUR, MINUTE, NOW, TODAY, leaves, record, rfc3339, usage
from waiting import SLOW, eventually

START, END = TODAY - 5 * DAY, TODAY - DAY
RANGE = "--from", START, "--to", END
COLUMNS = "--name", "cost:{product}", "--amount-column", "cost", "--time-column", "start"
WARNING = "already had other amounts"


@pytest.fixture
def node(cluster):
    return cluster.new("--data-dir", "none").start()


def start_nodes(cluster, count, *flags):
    nodes = cluster.start(count, *cluster.QUICK, *flags)
    for node in nodes:
        node.wait_ready()
    return nodes


def table(*rows):
    """Each row has a meter, an amount, a time and optionally an id."""
    return "name,amount,time,id\n" + "".join(",".join(map(str, (*row, "")[:4])) + "\n" for row in rows)


def export(invoice, **costs):
    return "invoice,start,product,cost\n" + "".join(f"{invoice},{START},{name},{n}\n" for name, n in costs.items())


def load(node, text, *options):
    run = run_at(node, "record", "--file", "-", *options, stdin=text)
    assert run.returncode == 0, run.stderr
    return run


def replace(node, text, *options, bounds=RANGE):
    return load(node, text, "--replace", *bounds, *options)


def refusal(node, text, *options, status=1):
    return output_at(node, "record", "--file", "-", *options, stdin=text, status=status)


def sums(node, *options, by="hour", start=START, end=END):
    """The complete sums that are not zero, by meter and start."""
    rows = json.loads(output_at(node, "usage", "--from", start, "--to", end, "--by", by, "--complete", "--json",
                                *options))
    return {(row["name"], row["start"]): Decimal(row["amount_string"]) for row in rows if row["amount_string"] != "0"}


def expected(rows, unit=HOUR):
    result = collections.defaultdict(Decimal)
    for name, amount, at, *_ in rows:
        result[name, rfc3339(at - at % unit)] += Decimal(amount)
    return {key: amount for key, amount in result.items() if amount}


# --- One run

def test_a_reissued_export_warns_and_a_replacement_corrects_it(node):
    provisional, final = export("", vm=30), export(4711, vm=30)
    assert "warning" not in load(node, provisional, *COLUMNS).stderr
    warning = load(node, final, *COLUMNS).stderr
    for part in ("1 period that", f"cost:vm now has 60 at {rfc3339(START)}, and the file has 30", "--replace",
                 "--id-column", "expected if other files"):
        assert part in warning
    assert replace(node, final, *COLUMNS, "--dry-run").stdout == "cost:vm\t60\t30\t-30\n"
    assert json.loads(replace(node, final, *COLUMNS, "--dry-run", "--json").stdout) == {
        "dry_run": True, "meters": [{"name": "cost:vm", "old": "60", "new": "30", "difference": "-30"}]}
    assert replace(node, final, *COLUMNS).stdout == "cost:vm\t60\t30\t-30\n"
    again = replace(node, final, *COLUMNS)
    assert again.stdout == "" and "0 meters changed" in again.stderr
    assert sums(node) == expected([("cost:vm", 30, START)])
    # Nodes remember this id across releases.
    assert record(node, "cost:vm", -30, START, "ID", f"replace:{START}:60:1") == 0


def test_every_resolution_equals_the_file_and_other_times_stay(node):
    old, minute = TODAY - 100 * DAY, NOW - NOW % MINUTE - 10 * MINUTE
    untouched = [("m", 7, old - 1), ("other", 9, START)]
    load(node, table(*untouched, ("m", 1, old + HOUR), ("m", 2, old + DAY), ("m", 3, START), ("m", 4, minute),
                     ("early", 5, START)))
    rows = [("m", "0.1", old + 5), ("m", "0.2", old + 9 * HOUR), ("m", 3, START + HOUR), ("m", 4, minute + MINUTE)]
    run = replace(node, table(*rows, ("m", 50, NOW + HOUR), ("early", 50, old - 1)), bounds=("--from", rfc3339(old)))
    assert run.stdout == "early\t5\t0\t-5\nm\t10\t7.3\t-2.7\n"
    assert "outside the range are not recorded: 2, first in line 6" in run.stderr
    assert {bucket: amount for bucket, amount in leaves(node, "m").items() if amount != "0"} == {
        f"day:{rfc3339(old - DAY)}": "7", f"day:{rfc3339(old)}": "0.3", f"hour:{rfc3339(START + HOUR)}": "3",
        f"minute:{rfc3339(minute + MINUTE)}": "4"}
    assert list(leaves(node, "other").values()) == ["9"]


def test_a_month_is_not_rounded_into_its_neighbour(cluster):
    node = cluster.new("--data-dir", "none", "--meter-hour-retention", "70d").start()
    first = TODAY - (int(rfc3339(TODAY - DAY)[8:10]) + 1) * DAY  # the last day of a month that has ended
    month = "--month", rfc3339(first)[:7], "--tz"
    text = table(("m", 1, first + 18 * HOUR - 1), ("m", 2, first + 18 * HOUR))
    assert "--replace does not round" in refusal(node, text, "--replace", *month, "Asia/Kolkata")
    assert "--round" in refusal(node, text, "--replace", *month, "Asia/Kolkata", "--round", "hour", status=2)
    replace(node, text, "--db", 2, bounds=(*month, "Asia/Dhaka"))
    assert output_at(node, "usage", *month, "Asia/Dhaka", "--db", 2) == "m\t1\n"
    assert node.redis().dbsize() == 0


@pytest.mark.parametrize("has_ids", [False, True])
def test_a_plain_load_after_a_replacement_adds_only_new_rows(cluster, has_ids):
    node = cluster.new("--data-dir", "none", "--id-window-ms", 1000).start()

    def rows(prefix, count):
        return [("m", len(prefix), START + i * 29, f"{prefix}{i}" if has_ids else "") for i in range(count)]
    old, new = rows("a", 10), rows("bb", 2500)  # more ids in a minute than one command takes
    load(node, table(*old))
    replace(node, table(*new, *new[:5] * has_ids))
    for _ in range(2):
        assert [load(node, table(*file)).stdout[:11] for file in (old, new)] == ["0 recorded,"] * 2
        pass_window([node])
    assert WARNING not in load(node, table(*rows("bb", 2501))).stderr
    assert sums(node) == expected(rows("bb", 2501))


def test_an_id_with_a_corrected_amount_does_not_count_again(node):
    old, new = table(("m", 1, START, "e")), table(("m", 2, START, "e"))
    load(node, old)
    replace(node, new)
    for text in old, new:
        assert run_at(node, "record", "--file", "-", stdin=text).stdout.startswith("0 recorded")
    assert sums(node) == expected([("m", 2, START)])


def test_files_can_replace_each_other_in_turn(node):
    for amount in 1, 2, 1, 2, 1, 3, 1, 2:
        replace(node, table(("m", amount, START, "e")))
        assert sums(node) == expected([("m", amount, START)])


def test_meters_that_have_left_the_file(node):
    columns = "--name", "{{[c]}}:{product}", *COLUMNS[2:]
    load(node, export(1, vm=1, db=2, idle=0), *columns)
    node.redis().set("{[c]}:counter", 5)
    record(node, "{c}:other", 3, START)
    warning = replace(node, export(2, vm=1), *columns).stderr
    assert "not in the file: 1, such as {[c]}:db" in warning and "--match" in warning
    run = replace(node, export(2, vm=1), *columns, "--match", r"{\[c\]}:*")
    assert run.stdout == "{[c]}:db\t2\t0\t-2\n" and "warning" not in run.stderr
    assert "warning" not in replace(node, export(2, vm=1), *columns).stderr
    assert sums(node) == expected([("{[c]}:vm", 1, START), ("{c}:other", 3, START)])


def test_refusals_write_nothing(node):
    node.redis().set("counter", 5)
    good, digest = table(("m", 1, START)), node.digest()
    for text, options, cause in (
            (table(("m", 1, START), ("m", "x", START)), RANGE, 'line 3: the amount "x"'),
            (table(("m", 1, START, "e"), ("m", 2, START, "e")), RANGE, "another amount"),
            (good + '"m,1', RANGE, "a quote is not closed"),
            (table(("m", 1, START), ("counter", 1, START)), RANGE, "counter: the key exists and is not a meter"),
            (table(("m", 2**62, START), ("m", 2**62, START)), RANGE, "does not fit"),
            (table(("m", 1, START), ("m", 2, START)), (*RANGE, "--skip", 2), "--skip omits this event"),
            (table(("m", 1, END)), RANGE, "no row from"),
            ("", RANGE, "no row from"),
            (good, ("--from", START, "--to", TODAY + 2 * DAY), "--from DATE without --to"),
            (good, ("--from", START - MINUTE), "--replace does not round"),
            (good, ("--from", TODAY - 100 * DAY + HOUR), "--meter-hour-retention"),
            (good, ("--from", TODAY - 100 * DAY + HOUR), "move --from and --to inward"),
            (json.dumps({"data": [{"name": "m", "amount": 1, "time": START}], "has_more": True}), RANGE, "later pages"),
            (good, ("--from", "2001-01-01"), "--meter-day-retention")):
        errors = refusal(node, text, "--replace", *options)
        assert cause in errors and "nothing was recorded" in errors and "retrying" not in errors, errors
    cut = gzip.compress(table(*[("m", i, START) for i in range(30000)]).encode())[:-4]
    run = subprocess.run([QUIPU, "record", "--file", "-", "--replace", "--from", str(START), "--node", node.id],
                         input=cut, capture_output=True, timeout=60, check=False, env=clean_environment())
    assert run.returncode == 1 and b"nothing was recorded" in run.stderr
    nowhere = SimpleNamespace(id=f"127.0.0.1:{free_port()}")
    assert "warning" not in refusal(nowhere, good, "--replace", *RANGE, "--dry-run")
    assert node.digest() == digest


def test_usage_errors(node):
    for option in ("--month", "2026-11"), ("--to", END), ("--match", "*"):
        assert f"{option[0]} needs --replace" in refusal(node, "", *option, status=2)
    for options, cause in (((), "one range"), (("--to", END), "one range"), ((*RANGE, "--month", "2026-11"), "one"),
                           (("--month", "11"), "YYYY-MM"), (("--from", END, "--to", START), "must be before"),
                           ((*RANGE, "--growing"), "--growing"),
                           ((*RANGE, "--match", ""), "--match"), (("--from", START + 1), "whole minutes")):
        assert cause in refusal(node, "", "--replace", *options, status=2)
    assert "--replace needs --file" in output_at(node, "record", "m", "--replace", status=2)


def test_a_user_needs_the_permission_for_every_meter(cluster, tmp_path):
    for name, role in ("writer", "writer"), ("reader", "reader"):
        (tmp_path / name).write_text(run_quipu("create-token", tmp_path / "users", name, role, "cost:").stdout)
    node = cluster.new("--data-dir", "none", "--users-file", tmp_path / "users").start()
    for name, meter in ("writer", "other"), ("reader", "cost:db"):
        errors = refusal(node, table(("cost:vm", 1, START), (meter, 1, START)), "--replace", *RANGE, "--token-file",
                         tmp_path / name)
        assert "NOPERM" in errors and "nothing was recorded" in errors
    login = "--token-file", tmp_path / "writer"
    assert "warning" not in load(node, export(1, vm=1, db=2), *COLUMNS, *login).stderr
    assert "such as cost:db" in replace(node, export(2, vm=3), *COLUMNS, *login).stderr


def test_many_meters_in_shards(cluster):
    node = start_shards(cluster, 2, 1, "--data-dir", "none")[0].nodes[0]
    old, new = {f"p{i}": 1 for i in range(10000)}, {f"p{i}": i % 3 for i in range(100, 10100)}
    assert "warning" not in load(node, export(1, **old), *COLUMNS).stderr
    assert "added to at least" in load(node, export(2, **old), *COLUMNS).stderr
    assert "not in the file: 100," in replace(node, export(3, **new), *COLUMNS, "--dry-run").stderr
    assert "not in the file: 100," in replace(node, export(3, **new), *COLUMNS, "--dry-run", "--match", "typo").stderr
    assert "not in the file" not in replace(node, export(3, **new), *COLUMNS, "--match", "cost:*").stderr
    assert load(node, export(3, **new), *COLUMNS).stdout.startswith("0 recorded")
    assert sums(node, by="day", end=START + DAY) == expected([(f"cost:{name}", n, START) for name, n in new.items()])


# --- The warning of a plain load

def test_appending_gives_no_warning_at_all(node):
    rows = [("m", 2**i, START + i) for i in range(4)]
    assert not any("warning" in load(node, table(*rows[:count])).stderr for count in (1, 2, 3))
    assert "--source" in load(node, table(*reversed(rows))).stderr


def test_only_amounts_from_elsewhere_in_the_same_period_warn(node):
    rows = [("m", 2**i, START + i * MINUTE) for i in range(8)]
    record(node, "m", 1000, START + HOUR)
    for text, options in ((table(*rows[:2]), ()), (table(*rows[:2]), ()),
                          (table(*rows[:3], ("m", 5, START + 2 * HOUR)), ()),  # around the other amount
                          (table(*rows[:4]), ("--skip", 3)), (table(*rows[:5]), ("--from", START + 4 * MINUTE)),
                          (table(*rows[:6], ("m", 1, START, "e"), ("m", 1, START, "e")), ()),
                          (table(("n", 1, START), ("n", 2, START)), ("--skip", 2)),  # the first is never recorded
                          (table(("m", 1, START + HOUR, "e")), ()), (table(("m", 1, START + HOUR)), ("--dry-run",))):
        errors = load(node, text, *options).stderr
        assert WARNING not in errors and "cannot check" not in errors, text
    errors = load(node, table(("m", 1, START + 9), ("m", 1, START + HOUR + 9), ("m", 1, START + 3 * HOUR))).stderr
    assert errors.count(WARNING) == 1 and "to 2 periods" in errors


def test_the_warning_reads_no_buckets_for_a_new_day_and_needs_no_peer(cluster):
    node, frozen = start_nodes(cluster, 2)
    frozen.freeze()
    for day in range(2):
        rows = [(f"m{i % 3}", 1, START + day * DAY + i * 7 * MINUTE) for i in range(100)]
        assert WARNING not in load(node, table(*rows), "--timeout", "12s").stderr
    assert "cmdstat_quipu.buckets" not in node.redis().info("commandstats")
    assert WARNING in load(node, table(("m0", 5, START)), "--timeout", "12s").stderr
    assert "cmdstat_quipu.buckets" in node.redis().info("commandstats")


# --- Failures and concurrent runs

OLD = [(f"m{i % 3}", 1, START + i * 25 * MINUTE) for i in range(0, 60, 2)]
NEW = [(f"m{i % 3}", i, START + i * 7 * MINUTE) for i in range(1, 120)]


@contextlib.contextmanager
def relay(node, command=b"QUIPU.RECORD", passed=0):
    """A TCP load balancer that holds the client's bytes from a command on, until `release` is set. It first forwards
    `passed` such commands. Like a socket's buffer, it delivers them even if the client has gone."""
    gate = SimpleNamespace(holds=threading.Event(), release=threading.Event(), delivered=threading.Event())

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), node.connect(60 * SLOW) as upstream:
                while True:
                    source = select.select([self.request, upstream], [], [])[0][0]
                    data = source.recv(1 << 20)
                    if not data:
                        return
                    if source is upstream:
                        self.request.sendall(data)
                    elif data.count(command) > passed and not gate.holds.is_set():
                        self.hold(upstream, data)
                    else:
                        upstream.sendall(data)

        def hold(self, upstream, data):
            cut = len(command.join(data.split(command)[:passed + 1]))
            upstream.sendall(data[:cut])
            gate.holds.set()
            gate.release.wait()
            upstream.sendall(data[cut:])
            upstream.recv(1, socket.MSG_PEEK)
            gate.delivered.set()

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        gate.id = f"127.0.0.1:{server.server_address[1]}"
        try:
            yield gate
        finally:
            gate.release.set()
            server.shutdown()


@contextlib.contextmanager
def held_run(path, rows, gate, *others, options=()):
    path.write_text(table(*rows))
    addresses = ",".join(target.id for target in (gate, *others))
    words = [QUIPU, "record", "--file", path, "--replace", *RANGE, "--node", addresses, *options]
    with subprocess.Popen(list(map(str, words)), stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True,
                          env=clean_environment()) as run:
        try:
            assert gate.holds.wait(30 * SLOW)
            yield run
        finally:
            run.kill()


def assert_success(run):
    errors = run.communicate(timeout=90 * SLOW)[1]
    assert run.returncode == 0, errors


@pytest.mark.parametrize("command, passed, rerun", [
    (b"QUIPU.RECORD", 0, NEW), (b"QUIPU.RECORD", 7, NEW), (b"QUIPU.ADDIDS", 7, NEW),
    (b"QUIPU.RECORD", 0, [(name, amount + 100, at) for name, amount, at in NEW + OLD])],
    ids=["before", "midway", "ids", "other file"])
def test_a_killed_run_is_repeated_and_its_last_batch_arrives_late(cluster, tmp_path, command, passed, rerun):
    nodes = start_nodes(cluster, 2)
    load(nodes[0], table(*OLD))
    with relay(nodes[0], command, passed) as gate:
        with held_run(tmp_path / "new.csv", NEW, gate) as run:
            run.kill()
        replace(nodes[1], table(*rerun))
        assert sums(nodes[1]) == expected(rerun)
        gate.release.set()
        assert gate.delivered.wait(30 * SLOW)
    assert load(nodes[0], table(*rerun)).stdout.startswith("0 recorded")
    assert sums(nodes[1]) == expected(rerun)


@pytest.mark.parametrize("fault, command", [("kill", b"QUIPU.USAGE"), ("kill", b"QUIPU.RECORD"),
                                            ("kill", b"QUIPU.ADDIDS"), ("freeze", b"QUIPU.RECORD")])
def test_a_run_continues_on_another_node(cluster, tmp_path, fault, command):
    lost, other = start_nodes(cluster, 2)
    load(lost, table(*OLD))
    with relay(lost, command, 2) as gate, held_run(tmp_path / "new.csv", NEW, gate, other,
                                                   options=("--timeout", "30s")) as run:
        getattr(lost, fault)()
        gate.release.set()
        assert any("retrying" in line for line in run.stderr)
        if command == b"QUIPU.RECORD":
            eventually(lambda: usage(other, "m2", START, END)["total"] >= sum(range(2, 120, 3)), 30)
        lost.thaw() if fault == "freeze" else lost.start()
        assert_success(run)
    assert load(other, table(*NEW)).stdout.startswith("0 recorded")
    assert sums(other) == expected(NEW)


def test_an_unreachable_member_refuses_the_run(cluster):
    node, lost = start_nodes(cluster, 2)
    lost.kill()
    eventually(lambda: usage(node, "m", START, END).get("reason") == "member_unreachable", 30)
    errors = refusal(node, table(*NEW), "--replace", *RANGE, "--timeout", "4s")
    assert f"the member {lost.id} is unreachable" in errors and "nothing was recorded" in errors
    assert node.redis().dbsize() == 0


def test_events_of_another_region_are_replaced_too(cluster):
    [near] = start_nodes(cluster, 1, "--region", "eu")
    far = cluster.new(*cluster.QUICK, "--region", "us", peers=[near]).start()
    wait_mesh([near, far])
    load(far, table(*OLD))
    far.freeze()
    assert "nothing was recorded" in refusal(near, table(*NEW), "--replace", *RANGE, "--timeout", "4s")
    far.thaw()
    replace(near, table(*NEW))
    assert sums(far) == expected(NEW)
    assert replace(far, table(*NEW)).stdout == ""


@pytest.mark.parametrize("full, message", [("own", "No space left"), ("peer", "has confirmed the events")],
                         ids=["own", "peer"])
def test_a_disk_is_full_for_part_of_a_run(cluster, tmp_path, full, message):
    disk = PoweredNode(cluster, *cluster.QUICK)
    nodes = [disk.node.start(), cluster.new(*cluster.QUICK, peers=[disk.node]).start()]
    wait_mesh(nodes)
    node, other = nodes if full == "own" else reversed(nodes)
    load(node, table(*OLD))
    # With a short timeout, the command would retry past the relay before the disk is full.
    with relay(node, passed=7) as gate, held_run(tmp_path / "new.csv", NEW, gate, options=("--timeout", "120s")) as run:
        disk.fault("full", on=True)
        fill_until_refused(disk.node)
        gate.release.set()
        assert any(message in line for line in run.stderr)
        disk.fault("full", on=False)
        assert_success(run)
    assert replace(other, table(*NEW)).stdout == ""
    assert load(node, table(*NEW)).stdout.startswith("0 recorded")
    assert sums(node) == sums(other) == expected(NEW)


def test_concurrent_runs_on_two_nodes(cluster, tmp_path):
    nodes = start_nodes(cluster, 2)
    for rows in OLD, NEW, OLD, NEW:
        with relay(nodes[0]) as a, relay(nodes[1]) as b, held_run(tmp_path / "a.csv", rows, a) as first, \
                held_run(tmp_path / "b.csv", rows, b) as second:
            a.release.set()
            b.release.set()
            assert_success(first)
            assert_success(second)
        assert sums(nodes[0]) == expected(rows)


@pytest.mark.parametrize("has_ids", [False, True])
def test_random_files_against_an_oracle(cluster, has_ids):
    nodes, chance, files = start_nodes(cluster, 3), random.Random(86 + has_ids), []
    old = TODAY - 80 * DAY

    def random_row():
        at = chance.choice([old, START]) + chance.randrange(3) * DAY + chance.randrange(3 * HOUR)
        return (f"m{chance.randrange(6)}", Decimal(chance.randrange(-999, 9999)) / 1000, at,
                f"e{chance.getrandbits(60)}" if has_ids else "")
    for _ in range(8):
        kept = [row for row in (files or [[]])[-1] if chance.random() < 0.6]
        rows = chance.choice([kept + [random_row() for _ in range(chance.randrange(1, 40))]] * 3 + files[-2:-1])
        chance.shuffle(rows)
        files.append(rows)
        if chance.random() < 0.5:
            load(chance.choice(nodes), table(*rows))
        replace(chance.choice(nodes), table(*rows), "--match", "m*", bounds=("--from", old, "--to", END))
        load(chance.choice(nodes), table(*chance.choice(files)))
        assert sums(chance.choice(nodes), by="day", start=old) == expected(rows, DAY)
        assert sums(chance.choice(nodes)) == expected(row for row in rows if row[2] >= START)
