# SPDX-License-Identifier: Apache-2.0
"""`quipu budget`. test_budgets.py covers the rules of the steps."""
import contextlib
import csv
import io
import json
import os
import pty
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from cluster import QUIPU, clean_environment
from holds import start_unguarded, upgrade
from sharding import start_shards
from support.cli import output_at, run_at, run_quipu
from support.levels import wait_strict
from waiting import eventually

COLUMNS = "name,spent,held,available,cap,allowance,period,period_spent,period_end,expiring,expires_at".split(",")
LIST_CSV_COLUMNS = COLUMNS + "purchased,tz,start,next_allowance,next_period,next_tz,next_start".split(",")


@pytest.fixture
def node(cluster):
    return wait_strict(cluster.start(1, "--data-dir", "none"))[0]


def budget(node, words, status=0):
    return output_at(node, "budget", *words.split(), status=status)


def cells(text):
    return [line.split("\t") for line in text.splitlines()]


def top_up(node, names, id="pay"):
    pipeline = node.redis().pipeline(transaction=False)
    for name in names:
        pipeline.execute_command("QUIPU.BUDGET", "TOPUP", name, id, 1)
    pipeline.execute()


def on_terminal(node, *words):
    leader, follower = pty.openpty()
    shown = b""
    with subprocess.Popen([QUIPU, "budget", *words, "--node", node.id], stdout=follower, stderr=follower,
                          env=clean_environment({"NO_COLOR": "1"})) as process:
        os.close(follower)
        with contextlib.suppress(OSError):  # the end of a terminal's output
            while chunk := os.read(leader, 4096):
                shown += chunk
    os.close(leader)
    assert process.returncode == 0, shown
    return shown.decode()


@contextlib.contextmanager
def stub(status, body):
    """The address of a ready, unsharded node that gives one response to all reads of budgets."""
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            code, text = (status, json.dumps(body).encode()) if "/budgets" in self.path else (200, b"{}")
            self.send_response(code)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_command_line(node):
    def run(words, status=0):
        return output_at(node, "budget", *words.split(), "--db", 2, status=status)

    assert run("topup a 10 --id pay") == "credited\n"
    assert run("reserve a month 4 --id r --ttl 60s --cap 0,5") == run("renew a --id r --ttl 2m") == "held\n"
    assert "HTTP 402: the budget month has only 1 available" in run("reserve a month 2 --id r2 --ttl 60s --cap 0,5", 1)
    assert "the budget a has only 6 available" in run("reserve a month 7 --id r3 --ttl 60s --cap 0,50", 1)
    explanation = " ".join(run("--help").split())
    assert "quipu budget get NAME |" in explanation and "spent, held and available, and the cap" in explanation
    assert run("get month --cap 6") == "0\t4\t2\t6\n"
    assert run("settle a 2.5 --id r") == run("release a --id r --consistency local") == "settled\n"
    assert run("refund a 1 --id r") + run("topup a -0.5 --id undo") == "refunded\ncredited\n"
    assert json.loads(run("get a --json"))["available"] == "8"
    for words, message in [("spend a", "allowed: get, topup"), ("settle a --id r", "NAME... AMOUNT"),
                           ("get a b", "usage"), ("release a", "needs --id"), ("get a --id r", "does not apply"),
                           ("renew a --id r", "needs --ttl"), ("renew a --id r --ttl 60", "a duration"),
                           ("settle a 1 --id r --cap 1", "does not apply"), ("get a --consistency x", "strict, exact"),
                           ("reserve a b 1 --id r --ttl 1s --cap 1", "one number for each budget")]:
        assert message in run(words, 2), words


def test_bad_arguments_are_usage_errors(node):
    for words, message in [
            ("get", "usage: quipu budget get NAME"), ("charge a 1", "charge needs --id"),
            ("charge a 1 --id r --ttl 1s", "--ttl does not apply"), ("set a 5", "set NAME ALLOWANCE PERIOD"),
            ("set a b 5 day", "usage"), ("set a 5 day --id r", "--id does not apply"), ("delete a b", "usage"),
            ("history", "history NAME"), ("list a b", "usage"), ("list a --match b", "usage"),
            ("list --cap 1", "--cap does not apply"), ("get a --tz UTC", "--tz does not apply"),
            ("get a --start 2027-01-01", "--start does not apply"), ("delete a --match a", "--match does not apply"),
            ("delete a --format csv", "--format does not apply"), ("list --format xml", "table, csv, json"),
            ("list --format csv --json", "since --json"), ("topup a \udcff 1 --id r", "UTF-8"),
            ("set a 5 day --restart", "--restart needs --start"), ("get a --restart", "--restart does not apply"),
            ("list --as-of 2027-01-01", "--as-of does not apply"), ("get a --below 1", "--below does not apply"),
            ("charge a 1 --id r --to topups", "--to does not apply"),
            ("revoke a", "revoke needs --id"), ("topup a 1 --id r --meter m=1", "--meter does not apply"),
            ("refund a 1 --id r --limit l=1/1s", "--limit does not apply"),
            ("charge a 1 --id r --max-holds 1", "--max-holds does not apply"),
            ("reserve a b 1 --id r --ttl 1s --max-holds 1", "one item for each budget"),
            ("reserve a 1 --id r --ttl 1s --max-holds=", "one item for each budget"),
            ("charge a 1 --id r" + " --meter m=1" * 17, "at most 16 times"),
            *((f"charge a 1 --id r --meter {text}", "NAME=AMOUNT") for text in ("m", "m=", "=1", "\udcff=1")),
            *((f"charge a 1 --id r --limit {text}", "NAME=LIMIT/WINDOW") for text in ("1/1s", "l/1s=1"))]:
        assert message in budget(node, words, 2), words
    assert "month, quarter or year" in budget(node, "set a 5 decade", 1)
    assert node.redis().dbsize() == 0


def test_allowance_charge_expiring_credit_and_delete(node):
    created = budget(node, "set a 100 month --tz Europe/Berlin --start 2020-01-15")
    assert created == budget(node, "get a")
    assert budget(node, "charge a team 30 --id r --cap 0,40") == "charged\n"
    assert "the budget team has only 10 available" in budget(node, "charge a team 11 --id r2 --cap 0,40", 1)
    assert budget(node, "topup a bonus 5 --id gift --ttl 90d") == "credited\n"
    info = json.loads(budget(node, "get a --json"))
    assert (info["tz"], info["start"]) == ("Europe/Berlin", "2020-01-15")
    row = ["30", "0", "75", "0", "100", "month", "30", info["period_end"], "5", info["expires_at"]]
    assert cells(budget(node, "get a")) == [row]
    assert budget(node, "get a --format csv").splitlines() == [",".join(COLUMNS[1:]), ",".join(row)]
    assert cells(budget(node, "get bonus"))[0][:9] == ["0", "0", "5", "0", "-", "-", "-", "-", "5"]
    assert on_terminal(node, "get", "bonus").split()[:7] == "SPENT HELD AVAILABLE CAP EXPIRING EXPIRES_AT 0".split()
    assert on_terminal(node, "get", "team").split() == "SPENT HELD AVAILABLE CAP 30 0 10 40".split()
    assert budget(node, "delete a") + budget(node, "get a") == "deleted\n0\t0\t0\t0\n"
    assert "no such budget" in budget(node, "delete a", 1)


def test_meters_follow_charges_settlements_and_refunds(node):
    name = "cost:plan=pro,eu/1"
    budget(node, "topup a 10 --id pay")
    others = " ".join(f"--meter=m{number}={number}" for number in range(1, 16))
    for words in [f"charge a 3 --id r --meter {name}=3 {others}", f"settle a 2 --id s --meter {name}=2",
                  f"refund a 0.25 --id back --meter {name}=0.25"] * 2:
        budget(node, words)
    for option, message in (("--meter m1=1,5", "meters[0] (m1)"), ("--limit l=1/soon", "limits[0] (l)")):
        assert message in budget(node, f"charge a 1 --id bad {option}", 1)
    assert cells(budget(node, "get a"))[0][0] == "4.75"
    usage = {row[0]: row[-1] for row in cells(output_at(node, "usage", "*", "--last", "24h"))}
    assert usage == {name: "4.75", **{f"m{number}": str(number) for number in range(1, 16)}}


def test_limits_and_max_holds_refuse_like_a_lack_of_credit(node):
    budget(node, "topup a team 10 --id pay")
    limits = "--limit wide=100/1d --limit k=1,/v1=5/1d"
    assert budget(node, f"charge a 1 --id r {limits},5") == budget(node, f"charge a 1 --id r {limits},5") == "charged\n"
    assert "HTTP 429: the rate limit k=1,/v1 is reached; retry in " in budget(node, f"charge a 1 --id r2 {limits}", 1)
    budget(node, "reserve a 0 --id back --ttl 1h")
    budget(node, f"settle a 0 --id back {limits},-1")
    assert budget(node, f"reserve a team 1 --id job --ttl 1h --max-holds 1,1 {limits}") == "held\n"
    for holds, name in (("1,", "a"), (",1", "team"), ("2,1", "team")):
        message = budget(node, f"reserve a team 1 --id job2 --ttl 1h --max-holds {holds}", 1)
        assert "HTTP 429" in message and f"budget {name} " in message and "hold" in message
    assert budget(node, "get a") == "1\t1\t8\t0\n"


def test_revoke_is_in_the_history(node):
    budget(node, "topup a team 10 --id pay")
    budget(node, "charge a 3 --id r")
    budget(node, "reserve team 2 --id job --ttl 1h")
    assert budget(node, "revoke a team --id pay") == budget(node, "revoke a team --id pay") == "revoked\n"
    assert "top-up" in budget(node, "revoke a --id other", 1)
    rows = cells(budget(node, "history a"))
    assert [row[:3] for row in rows] == [["revoke", "pay", "-7"], ["topup", "pay", "10"]]
    assert {len(row) for row in rows} == {9}
    assert on_terminal(node, "get", "team").split() == "SPENT HELD AVAILABLE CAP CARRIED 0 2 0 0 2".split()
    assert budget(node, "get team") == "0\t2\t0\t0\n"


def test_scheduled_plan_is_shown_without_changing_the_columns_of_scripts(node):
    budget(node, "set a 100 quarter")
    budget(node, "set a 900 year --start 2100-01-01")
    for words, columns, csv_columns in (("get a", COLUMNS[1:], COLUMNS[1:]), ("list", COLUMNS, LIST_CSV_COLUMNS)):
        titles, row = (line.split() for line in on_terminal(node, *words.split()).splitlines())
        assert titles[-3:] + row[-3:] == "NEXT_ALLOWANCE NEXT_PERIOD NEXT_START 900 year 2100-01-01".split()
        info = json.loads(budget(node, f"{words} --json"))
        assert (info["period"], info["next_period"]) == ("quarter", "year")
        assert cells(budget(node, words)) == [[info.get(column, "-") for column in columns]]
        assert budget(node, f"{words} --format csv").splitlines()[0].split(",") == csv_columns


def test_restart_grants_once_and_reports_replayed_and_outdated_plans(node):
    def set_plan(allowance, as_of):
        run = run_at(node, "budget", "set", "a", allowance, "year", "--restart", "--start", now_ms, "--as-of", as_of)
        assert (run.returncode, run.stdout) == (0, budget(node, "get a"))
        return cells(run.stdout)[0][2], run.stderr

    budget(node, f"set a 500 year --start {node.redis().time()[0] * 1000 - 3_600_000}")
    budget(node, "charge a 500 --id trial")
    now_ms = node.redis().time()[0] * 1000
    assert set_plan(500, now_ms) == ("500", "")
    budget(node, "charge a 100 --id paid")
    assert set_plan(500, now_ms) == ("400", "quipu budget: already applied\n")
    available, message = set_plan(900, now_ms - 1000)
    assert available == "400" and message.startswith("quipu budget: outdated: ")


def test_start_renewal_schedules_for_the_end_of_the_period(node):
    budget(node, "set a 100 year --start 2020-01-31")
    info = json.loads(budget(node, "set a 200 year --start renewal --json"))
    assert (info["allowance"], info["next_allowance"], info["next_start"]) == ("100", "200", info["period_end"])


def test_replayed_step_is_reported_on_standard_error(node):
    for words, state in ("topup a 5 --id pay", "credited\n"), ("charge a 1 --id job", "charged\n"):
        runs = [run_at(node, "budget", *words.split()) for _ in range(2)]
        assert [(run.returncode, run.stdout, run.stderr) for run in runs] == [
            (0, state, ""), (0, state, "quipu budget: already applied\n")]


def test_refund_goes_to_purchased_credit_on_request(node):
    budget(node, "topup a 100 --id pay")
    budget(node, "charge a 70 --id before")
    budget(node, "set a 50 year")
    budget(node, "charge a 50 --id after")
    assert "topups" in budget(node, "refund a 20 --id back --to bank", 1)
    assert budget(node, "refund a 20 --id back --to topups") == "refunded\n"
    info = json.loads(budget(node, "get a --json"))
    assert (info["purchased"], info["allowance_left"]) == ("50", "0")


def test_purchased_credit_is_shown_on_a_terminal_unless_it_is_zero(node):
    budget(node, "set a 100 year")
    assert "PURCHASED" not in on_terminal(node, "list")
    budget(node, "topup b 7 --id pay")
    titles, *rows = (line.split() for line in on_terminal(node, "list").splitlines())
    assert [row[-1] for row in (titles, *rows)] == ["PURCHASED", "0", "7"]
    assert on_terminal(node, "get", "b").split() == "SPENT HELD AVAILABLE CAP PURCHASED 0 0 7 0 7".split()
    assert budget(node, "get b") == "0\t0\t7\t0\n"


def test_csv_of_a_list_ends_with_purchased_credit_and_plans(node):
    budget(node, "set a 100 year --tz +02:00 --start 1580459400000")
    budget(node, "set a 900 week --tz Asia/Tokyo --start 2100-01-01")
    budget(node, "topup a 7 --id pay")
    _, row = csv.reader(io.StringIO(budget(node, "list --format csv")))
    assert [cell or "-" for cell in row[:len(COLUMNS)]] == cells(budget(node, "list"))[0]
    assert row[len(COLUMNS):] == ["7", "'+02:00", "'1580459400000", "900", "week", "Asia/Tokyo", "2100-01-01"]


def test_list_selects_by_available_amount(node):
    for name, amount in ("a:1", -2), ("a:2", 10), ("b", 9.5):
        budget(node, f"topup {name} {amount} --id pay")
    for words, names in ("--below 10", ["a:1", "b"]), ("a: --below 11", ["a:1", "a:2"]), ("--below -1", ["a:1"]):
        assert [row[0] for row in cells(budget(node, f"list {words}"))] == names
    assert "below" in budget(node, "list --below few", 1)


def test_list_selects_by_prefix_or_pattern(node):
    assert budget(node, "list") == budget(node, "list --json") == ""
    assert budget(node, "list --format csv") == ",".join(LIST_CSV_COLUMNS) + "\n"
    top_up(node, ["b:2", "a:1", "b:1", "a&b+c"])
    for words, names in [("", ["a&b+c", "a:1", "b:1", "b:2"]), ("b", ["b:1", "b:2"]), ("b:*", ["b:1", "b:2"]),
                         ("*:1", ["a:1", "b:1"]), ("--match ?:[2-3]", ["b:2"]), ("a&b+", ["a&b+c"]), ("--db 1", [])]:
        assert cells(budget(node, f"list {words}")) == [[name, "0", "0", "1", "0", *"------"] for name in names]
    assert budget(node, "list a: --json") == budget(node, "list a: --format json") == budget(node, "get a:1 --json")


def test_list_merges_the_pages_of_all_shards_or_prints_nothing(cluster):
    shards = start_shards(cluster, 2, 1)
    nodes = [shard.nodes[0] for shard in shards]
    names = [[f"{number:04}{{{shard.key()}}}" for number in range(1100)] for shard in shards]
    for node, own in zip(nodes, names):
        eventually(lambda: run_at(node, "budget", "get", own[0]).returncode == 0, 15)
        top_up(node, own)
    assert [row[0] for row in cells(budget(nodes[1], "list"))] == sorted(names[0] + names[1])
    for node in nodes:
        assert cells(budget(node, f"history {names[0][7]}"))[0][:3] == ["topup", "pay", "1"]
    assert budget(nodes[0], f"delete {names[1][0]}") == "deleted\n"
    nodes[1].kill()
    run = run_at(nodes[0], "budget", "list")
    assert (run.returncode, run.stdout) == (1, "") and "no node of shard" in run.stderr


def test_damaged_budget_is_reported_and_hides_no_other(cluster):
    node = start_unguarded(cluster)
    top_up(node, "ab")
    node.redis().sadd("a:spent", "x")
    run = run_at(upgrade(node), "budget", "list")
    assert run.returncode == 1 and "cannot read the budget a: " in run.stderr
    assert [row[:2] for row in cells(run.stdout)] == [["a", "-"], ["b", "0"]]


def test_history_follows_cursors(node):
    pipeline = node.redis().pipeline(transaction=False)
    for number in range(1100):
        pipeline.execute_command("QUIPU.BUDGET", "TOPUP", "a", f"pay{number}", 1)
    pipeline.execute()
    budget(node, "reserve a 2 --id job --ttl 1h")
    rows = [json.loads(line) for line in budget(node, "history a --json").splitlines()]
    assert [row["type"] for row in rows] == ["hold"] + ["topup"] * 1100 and len({row["id"] for row in rows}) == 1101
    table = csv.DictReader(io.StringIO(budget(node, "history a --format csv")))
    assert [{column: cell for column, cell in row.items() if cell} for row in table] == rows
    assert [row[1] for row in cells(budget(node, "history a"))] == [row["id"] for row in rows]


def test_names_and_ids_stay_text(node):
    texts = {"\x1b[2J": r"\x1b[2J", "007": "'007", "=1+1": "'=1+1", 'a,"é"': 'a,"é"', b"b\xff": r"b\xff"}
    top_up(node, texts)
    for text in texts:
        top_up(node, ["z"], text)
    budget(node, "topup z -9 --id undo")
    listed = list(csv.DictReader(io.StringIO(budget(node, "list --format csv"))))
    assert [row["name"] for row in listed] == [*texts.values(), "z"] and listed[-1]["available"] == "-4"
    history = csv.DictReader(io.StringIO(budget(node, "history z --format csv")))
    assert {row["id"] for row in history} == {*texts.values(), "undo"}
    for words in ("list", "history z"):
        assert "'=1+1\t" in budget(node, words)
        for format in ("table", "csv", "json"):
            shown = on_terminal(node, *words.split(), "--format", format)
            assert "[2J" in shown and "\x1b" not in shown


def test_odd_names_work_with_a_warning(node):
    run = run_at(node, "budget", "topup", "acme", 1, 500, "--id", "pay")
    assert (run.returncode, run.stdout, run.stderr) == (0, "credited\n", (
        'quipu budget: warning: the name "1" looks like a number; this topup of 500 applies to "acme" and "1"\n'))
    for name, reason in [("-", "punctuation"), ("--force", "punctuation"), ("–ttl", "punctuation"), ("1,", "number"),
                         ("€", "punctuation"), ("$NAME", "punctuation"), ("user:", "punctuation"), ("a,b", "list"),
                         ("acme\r", "unprintable"), ("\ufeffacme", "unprintable"), (" acme", "white space"),
                         ("acme\u00a0", "white space")]:
        run = run_quipu("budget", "topup", "--node", node.id, "--id", "pay", "--", name, 10)
        assert run.stdout == "credited\n" and reason in run.stderr and run.stderr.count("\n") == 1, (name, run.stderr)
        assert node.redis().execute_command("QUIPU.BUDGET", "GET", name)[2] == b"10"
    for words in ("reserve 1 2 --id r --ttl 1h", "renew 1 --id r --ttl 1h", "settle 1 2 --id r", "release 1 --id r",
                  "refund 1 2 --id r", "charge 1 2 --id c", "set 1 2 day", "delete 1"):
        run = run_at(node, "budget", *words.split())
        assert run.returncode == 0 and 'warning: the name "1"' in run.stderr, words
    assert r'the id "pay\x0d" has unprintable' in run_at(node, "budget", "topup", "a", 1, "--id", "pay\r").stderr
    for words in ("get 1", "list 1", "topup acme {acme}:2027-01 ann@example.com Müller 東京 o'neil -5 --id 17"):
        assert run_at(node, "budget", *words.split()).stderr == ""


def test_pages_fail_over_to_another_node(node):
    top_up(node, "a")
    with stub(503, {"detail": "no majority"}) as address:
        for words in (["list"], ["history", "a"]):
            run = run_quipu("budget", *words, "--node", f"{address},{node.id}")
            assert run.stdout == output_at(node, "budget", *words) != "" and "retrying on" in run.stderr


@pytest.mark.parametrize("body", [{}, {"budgets": [1, 2]}, {"budgets": [], "cursor": "same"},
                                  {"budgets": [], "cursor": 1}])
def test_malformed_response_is_reported(body):
    with stub(200, body) as address:
        for words in (["list"], ["get", "a"]):
            run = run_quipu("budget", *words, "--node", address)
            assert (run.returncode, run.stdout) == (1, "") and "unexpected response" in run.stderr


def test_long_list_has_one_heading(node):
    top_up(node, [f"b{i}" for i in range(1001)])
    shown = on_terminal(node, "list")
    assert (shown.count("NAME"), shown.count("\n")) == (1, 1002)
