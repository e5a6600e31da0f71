# SPDX-License-Identifier: Apache-2.0
"""quipu record --file: files as people save them, repeated runs, and nodes that fail meanwhile."""
import contextlib
import json
import re
import subprocess
from datetime import datetime, timedelta, timezone
from decimal import Decimal

import pytest

from cluster import QUIPU, clean_environment, free_port
from test_cli import fails, quipu
from waiting import eventually

WHEN = (datetime.now(timezone.utc) - timedelta(days=3)).replace(hour=10, minute=3, second=11, microsecond=0)
AT, MS = WHEN.strftime("%Y-%m-%dT%H:%M:%SZ"), int(WHEN.timestamp()) * 1000
BERLIN = ("--tz", "Europe/Berlin")
UTC = ("--tz", "UTC")

# The text, what it means or a part of the refusal, and the options.
TIMES = [(text, "2025-11-20T15:03:11Z", ()) for text in (
    "2025-11-20T15:03:11Z", "2025-11-20 15:03:11+00", "2025-11-20T20:33:11+05:30", "2025-11-20 10:03:11 -0500",
    "2025-11-20 16:03:11 +0100 CET", "2025-11-20 15:03:11 UTC", "20251120T150311Z", "Thu, 20 Nov 2025 15:03:11 GMT",
    "20/Nov/2025:16:03:11 +0100", "2025-11-20T16:03:11+01:00[Europe/Berlin]", "1763650991", "1763650991000",
    "1763650991000000", "1763650991000000000", "1763650991.0")]
TIMES += [(text, "2025-11-20T15:03:11Z", BERLIN) for text in (
    "2025-11-20 16:03:11", "20.11.2025 16:03:11", "11/20/2025 4:03:11 PM", "November 20, 2025, 4:03:11\u202fpm",
    "2025/11/20 16:03:11", "2025-11-20T15:03:11Z", "1763650991")]
TIMES += [("1763650991.25", "2025-11-20T15:03:11.250Z", ()), ("2025-07-01 12:00:00", "2025-07-01T10:00:00Z", BERLIN),
          ("2025-11-20", "2025-11-19T23:00:00Z", BERLIN), ("11/20/2025 12:30:00 AM", "2025-11-20T00:30:00Z", UTC),
          ("2025-09-07", "2025-09-07T04:00:00Z", ("--tz", "America/Santiago")),  # a day without a midnight
          ("2025-10-26 01:59:59", "2025-10-25T23:59:59Z", BERLIN), ("2025-10-26 02:00:00", "occurs twice", BERLIN),
          ("2025-10-26 03:00:00", "2025-10-26T02:00:00Z", BERLIN), ("2025-03-30 02:30:00", "does not exist", BERLIN),
          ("2025-03-30 03:00:00", "2025-03-30T01:00:00Z", BERLIN),
          ("01/02/2025", "2025-02-01T00:00:00Z", (*UTC, "--date-order", "dmy")),
          ("1/2/25", "2025-01-02T00:00:00Z", (*UTC, "--date-order", "mdy")),
          ("20/11/2025", "order of --date-order", (*UTC, "--date-order", "mdy")), ("01/02/2025", "--date-order", UTC),
          ("20/11/25", "--date-order", UTC), ("2025-11-20 15:03:11", "--tz", ()), ("2025-11-20", "--tz", ()),
          ("2025-11-20 15:03:11 IST", "abbreviation", UTC), ("45981.62721", "number of days", UTC),
          ("1.76365E+12", "rounded", ()), ("176365099100", "not a valid time", UTC), ("15:03:11", "not a valid", UTC),
          ("2025-02-30", "not a valid", UTC), ("2025-11-20 13:03 PM", "not a valid", UTC), ("", "--at", UTC)]
POINT, COMMA = ("--decimal", "point"), ("--decimal", "comma")
# The delimiter, the text, its value or a part of the refusal, and the options.
AMOUNTS = [(",", "1.234", "1.234", ()), (";", "1,5", "1.5", ()), (";", "\u22122,50", "-2.5", ()),
           (",", "1,234", "--decimal", ()), (";", "1.234", "--decimal", ()), ("\t", "1.234", "--decimal", ()),
           (",", "1,234.5", "--decimal", ()), (",", "1,234", "1234", POINT), (",", "1,234", "1.234", COMMA),
           (";", "1.234.567,5", "1234567.5", COMMA), (";", "1\u202f234,5", "1234.5", COMMA),
           (",", "12,34,567", "1234567", POINT), (",", "1,5", "decimal point", POINT),
           (";", "0.125", "decimal comma", COMMA), (",", "1.23457E+11", "rounded", ()), (",", "5%", "not a number", ()),
           (",", "1.2345678E7", "12345678", ()), (",", "1.2345E+03", "1234.5", ()), (";", "1,25E+01", "12.5", ()),
           (",", "1.0E7", "10000000", ()), (",", "1.23E+03", "rounded", ()), (",", "3.5E-4", "0.00035", ()),
           (",", "", "--amount", ()), (",", "", "2", ("--amount", "2"))]
FILES = [f"name,amount,at,id\nm,1.5,{AT},e\n",
         f"\ufeffEvent ID;Timestamp;Quantity (GB);Meter\r\ne;{AT};1,5;m\r\n;;;\r\n",
         f"Usage report\n\nid\tvalue\tname\ttime\ne\t1.5\tm\t{MS}\n",
         f"name,amount,date,time,id\nm,1.5,{AT[:10]},{AT[11:]},e\n",
         f'{{"name":"m","amount":0.15E+01,"at":{MS},"id":"e"}}\n',
         f'[{{"meter":"m","qty":"1.5","ts":"{AT}","id":"e"}}]']


@pytest.fixture
def node(cluster):
    return cluster.new("--data-dir", "none").start()


def load(node, text, *options):
    """Returns the counts of recorded, duplicate and refused rows, and standard error without the columns used."""
    data = text if isinstance(text, bytes) else text.encode()
    run = quipu("record", "--file", "-", "--json", *options, node=node, stdin=None, input=data)
    report = json.loads(run.stdout)
    assert run.returncode == (report["refused"] > 0 or not report["finished"]), run
    errors = re.sub("(?m)^columns: .*\n", "", run.stderr.decode())
    return (report["recorded"], report["duplicate"], report["refused"]), errors


def total(node, name="m"):
    return sum(Decimal(value.decode()) for value in node.redis().execute_command("QUIPU.BUCKETS", name, 0)[1][1::2])


def test_times(cluster):
    nowhere = f"127.0.0.1:{free_port()}"
    for text, expected, options in TIMES:
        run = quipu("record", "--file", "-", "--dry-run", "--node", nowhere, *options, stdin=None,
                    input=f'name,amount,time\nm,1,"{text}"\n'.encode())
        if expected.endswith("Z"):
            assert run.returncode == 0 and f"times: {expected} to" in run.stdout.decode(), (text, run)
        else:
            assert run.returncode == 1 and expected in run.stderr.decode().partition("line 2: ")[2], (text, run)


def test_amounts(node):
    for number, (delimiter, text, expected, options) in enumerate(AMOUNTS):
        counts, errors = load(node, f'name|time|amount\nm{number}|{AT}|"{text}"\n'.replace("|", delimiter), *options)
        if expected[-1].isdigit():
            assert counts == (1, 0, 0) and total(node, f"m{number}") == Decimal(expected), (text, errors)
        else:
            assert counts == (0, 0, 1) and expected in errors, (text, errors)


def test_every_format_gives_the_event_that_a_client_would_send(node):
    assert node.redis().execute_command("QUIPU.RECORD", "m", "1.5", "AT", AT, "ID", "e") == 1
    for text in FILES + [FILES[0].encode("utf-16")]:
        assert load(node, text) == ((0, 1, 0), ""), text
    assert load(node, FILES[0], "--db", 1) == ((1, 0, 0), "")
    assert total(node) == Decimal("1.5")


def test_rows_without_ids_count_once_in_any_order_and_spelling(node):
    assert load(node, f"name,amount,time\nm,1,{AT}\nm,20,{AT}\nm,1,{AT}\n")[0] == (3, 0, 0)
    resaved = f"time;name;amount\r\n{MS};m;20,00\r\n{MS // 1000};m;+1\r\n{AT[:-1]};m;1\r\n"
    counts, warning = load(node, resaved, *UTC)
    assert counts == (0, 3, 0) and "expected if these rows were loaded before" in warning
    assert load(node, resaved + f"{MS};m;1\r\n{MS + 1};m;1\r\n", *UTC)[0] == (2, 3, 0)
    assert [load(node, resaved, *UTC, "--source", "web")[0] for _ in range(2)] == [(3, 0, 0), (0, 3, 0)]
    assert total(node) == 46
    for derived in f"row:{MS}:1:3", f"row:{MS}:1:2:web":  # nodes remember these across releases
        assert node.redis().execute_command("QUIPU.RECORD", "m", 1, "AT", MS, "ID", derived) == 0


def test_a_run_after_the_id_window_changes_nothing(cluster):
    node = cluster.new("--data-dir", "none", "--id-window-ms", 1000).start()
    text = f"name,amount,time,id\nm,1,{AT},a\nm,2,{MS + 1},a\nm,10,{AT},\nm,10,{AT},\n"
    assert load(node, text)[0] == (3, 0, 1)
    eventually(lambda: node.metric("quipu_ids") == 0, 30)
    assert load(node, text)[0] == (0, 3, 1) and total(node) == 21


def test_report_names_lines_and_causes_and_a_dry_run_predicts_it(node, tmp_path):
    node.redis().set("counter", 5)
    path = tmp_path / "events.csv"
    path.write_text("\n".join([
        "name,amount,time,id", f"m,1,{AT},a", f"m,1,{AT},a", f"m,2,{MS + 1},a", f"m,x,{AT},b", f"m,y,{AT},c",
        f"counter,1,{AT},d", "m,1,2001-12-01T00:00:00Z,e", "m,1,2201-12-01T00:00:00Z,f", f'"m"x,1,{AT},g',
        f"m,1,000,{AT},h", f"m,1,{AT},1.23457E+17", "Total,9,,", f"m,10,{MS + 1000},i", ""]))
    causes = ["line 4: the id \"a\" has another amount in the same minute in line 2", "lines 5 to 6: the amount \"x\"",
              "line 7: the key exists and is not a meter", "beyond the meter's retention", "hour in the future",
              "misplaced quote", "beyond the header's columns", "rounded by a spreadsheet", "looks like a sum"]
    for options, word, expected_total in (["--dry-run"], "valid", 0), ([], "recorded", 11):
        run = quipu("record", "--file", path, *options, node=node)
        assert run.returncode == 1 and total(node) == expected_total
        assert run.stdout.decode().splitlines() == [f"2 {word}, 1 duplicate, 10 refused",
                                                    f"times: {AT} to {AT[:-3]}12Z", "duplicate: line 3"]
        errors = run.stderr.decode().splitlines()[1:]
        assert len(errors) == len(causes) and all(cause in line for cause, line in zip(causes, errors)), errors
    assert node.redis().get("counter") == b"5"
    counts, errors = load(node, f'{{"name":"m",\n{{"name":"m","amount":1,"at":{MS}}}\n')
    assert counts == (1, 0, 1) and "line 1: invalid JSON" in errors
    assert "recorded with another amount" in load(node, f"name,amount,time,id\nm,2,{AT},a")[1]


def test_files_and_options_that_cannot_be_used(node):
    for text, cause in ((f"m,1,{AT}\n", "add a header"), (f"m,1,{AT}\nname,amount,time\n", "--skip"),
                        (f"who,what,when\nm,1,{AT}\n", "add a header"), ("name,time,timestamp\n", "rename one"),
                        (f'name,amount,time\n"m,1,{AT}\nm,1,{AT}\n', "line 2: a quote is not closed")):
        counts, errors = load(node, text)
        assert counts == (0, 0, 0) and cause in errors and "not read" in errors, errors
    assert "no events" in load(node, "")[1]
    assert "outer spaces" in load(node, f'name,amount,time\n"m ",1,{AT}\n')[1]
    assert "no seconds" in load(node, f"name,amount,time\nm,1,{AT[:16]}\n", *UTC)[1]
    assert load(node, "name,amount\nm,1\n", "--at", AT)[0] == (1, 0, 0)
    for words in (("m", "--dry-run"), ("m", "--file", "-"), ("--file", "-", "--id", "a"), ("--file", "-", "--tz", "X"),
                  ("--file", "-", "--at", AT[:10]), ("--file", "-", "--decimal", "x")):
        fails(2, "record", *words, node=node)
    assert "No such file" in fails(1, "record", "--file", "missing.csv", node=node)
    assert total(node) == 2


def rows(start, end):
    return "".join(f"m,1,{MS + i}\n" for i in range(start, end)).encode()


@contextlib.contextmanager
def half_loaded(nodes, *options):
    """A run that has recorded 100 rows, and waits for more."""
    words = [QUIPU, "record", "--file", "-", "--json", "--node", ",".join(node.id for node in nodes), *options]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0,
                          env=clean_environment()) as run:
        try:
            run.stdin.write(b"name,amount,time\n" + rows(0, 100))
            eventually(lambda: all(total(node) == 100 for node in nodes), 10)
            yield run
        finally:
            run.kill()


@pytest.mark.parametrize("fault", ["kill", "freeze", "stop"])
def test_another_node_takes_over(cluster, fault):
    nodes = cluster.start(2, *cluster.QUICK)
    for node in nodes:
        node.wait_ready()
    with half_loaded(nodes, "--timeout", "8s") as run:
        getattr(nodes[0], fault)()
        output, errors = run.communicate(rows(100, 300), timeout=60)
    report = json.loads(output)
    assert run.returncode == 0 and report["recorded"] + report["duplicate"] == 300 and b"retrying" in errors
    nodes[0].thaw() if fault == "freeze" else nodes[0].start().wait_ready()
    eventually(lambda: [total(node) for node in nodes] == [300, 300], 20)


def test_a_run_that_gave_up_can_be_repeated(cluster):
    node = cluster.new().start()
    with half_loaded([node], "--timeout", "200ms") as run:
        node.kill()
        output, errors = run.communicate(rows(100, 300), timeout=60)
    assert run.returncode == 1 and not json.loads(output)["finished"] and b"run the same command again" in errors
    assert load(node.start(), b"name,amount,time\n" + rows(0, 300))[0] == (200, 100, 0)
    assert total(node) == 300


def test_waits_while_the_node_is_out_of_memory(node):
    text = rows(100, 200).replace(b"m,", b"new,") + rows(100, 12000)
    with half_loaded([node]) as run:
        node.redis().set("filler", "x" * 400_000)
        node.redis().config_set("maxmemory", int(node.metric("quipu_counters_memory_bytes")) - 100_000)
        counts, errors = load(node, f"name,amount,time\nother,1,{AT}\n", "--timeout", "200ms")
        assert counts == (0, 0, 0) and "still has no room: OOM" in errors and "line 1 on" in errors
        run.stdin.write(text[:5000])
        assert run.stderr.readline().startswith(b"columns: ") and b"waiting for room" in run.stderr.readline()
        node.redis().config_set("maxmemory", 0)
        output, _ = run.communicate(text[5000:], timeout=60)
    assert run.returncode == 0 and json.loads(output)["recorded"] == 12100
    assert (total(node), total(node, "new")) == (12000, 100)


def test_times_without_an_offset_are_read_as_utc_and_counted(node):
    for at in AT[:-1], AT, MS:
        assert node.redis().execute_command("QUIPU.RECORD", "m", 1, "AT", at) == 1
        assert node.http.post("/v1/meters/m/record", {"at": at}).status == 200
        assert node.http.post("/v1/records", [{"name": "m", "at": at}, {"name": "m", "at": AT}]).status == 200
    assert node.redis().execute_command("QUIPU.BUCKETS", "m", 0)[1] == [f"hour:{AT[:14]}00:00Z".encode(), b"12"]
    assert node.metric("quipu_times_without_offset_total") == 3
