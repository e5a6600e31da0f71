# SPDX-License-Identifier: Apache-2.0
"""`quipu budget import`: its files, its report, and faults during it."""
import contextlib
import csv
import gzip
import io
import itertools
import json
import socket
import socketserver
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import QUIPU, clean_environment
from sharding import all_nodes, start_shards
from support.budgets import FLAGS, RespBudgets, run_many, start
from support.cli import output_at, run_at, run_quipu
from support.levels import wait_strict
from waiting import eventually

HEADER = "name,allowance,period,tz,start,period_spent,balance\n"
CUSTOMERS = HEADER + ("acme,1000,month,Europe/Berlin,2020-01-31,250.5,40\n"
                      "prepaid,,,,,,75\n"
                      "debtor,10,day,,,,-3\n")
CREATED = b"*1\r\n$7\r\ncreated\r\n"
MANY = 1500  # several batches


@pytest.fixture
def node(cluster):
    return wait_strict(cluster.start(1, "--data-dir", "none"))[0]


def load(node, text, *options, status=0):
    run = run_at(node, "budget", "import", "-", *options, stdin=text)
    assert run.returncode == status, run.stderr
    return run


def summary(created=0, updated=0, unchanged=0, rest=""):
    return f"{created} created, {updated} updated, {unchanged} unchanged{rest}\n"


def listed(node, *fields):
    """All fields, or those that are named."""
    rows = [json.loads(line) for line in output_at(node, "budget", "list", "--json").splitlines()]
    return {row.get("name", row.get("name_base64")): tuple(map(row.get, fields)) if fields else row for row in rows}


def messages(run):
    return [line.removeprefix("quipu budget: ").replace("standard input, ", "") for line in run.stderr.splitlines()]


def many_rows(names):
    return HEADER + "".join(f"{name},100,year,,,30,5\n" for name in names)


def check_many(node, names):
    assert listed(node, "period_spent", "purchased", "available") == dict.fromkeys(names, ("30", "5", "75"))


@contextlib.contextmanager
def relay(node, after_writes=0, act=lambda: None, rewrite=lambda replies: replies, dropped=0):
    """The address of a proxy for the node. Once it has passed on that many IMPORT steps without DRY_RUN, it calls
    `act`, and from then on it passes the replies through `rewrite`. It closes the first `dropped` connections."""
    connections = itertools.count()
    is_reached = threading.Event()
    sent = bytearray()

    def pass_replies(server, client):
        with contextlib.suppress(OSError):
            while replies := server.recv(1 << 16):
                client.sendall(rewrite(replies) if is_reached.is_set() else replies)
        with contextlib.suppress(OSError):
            client.shutdown(socket.SHUT_RDWR)

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            if next(connections) < dropped:
                return
            with contextlib.suppress(OSError), socket.create_connection((node.host, node.port)) as server:
                threading.Thread(target=pass_replies, args=(server, self.request), daemon=True).start()
                while requests := self.request.recv(1 << 16):
                    sent.extend(requests)
                    is_due = not is_reached.is_set() and sent.count(b"IMPORT") - sent.count(b"DRY_RUN") >= after_writes
                    if is_due:
                        is_reached.set()
                    server.sendall(requests)
                    if is_due:
                        act()
                server.shutdown(socket.SHUT_RDWR)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"127.0.0.1:{proxy.server_address[1]}"
        finally:
            proxy.shutdown()


def test_budgets_are_created_once(node):
    assert load(node, CUSTOMERS, "--dry-run").stdout == "dry run: " + summary(3)
    assert node.redis().dbsize() == 0
    run = load(node, CUSTOMERS)
    assert (run.stdout, run.stderr) == (summary(3), "")
    assert listed(node, "allowance", "period", "tz", "start", "period_spent", "purchased", "available") == {
        "acme": ("1000", "month", "Europe/Berlin", "2020-01-31", "250.5", "40", "789.5"),
        "prepaid": (None, None, None, None, None, "75", "75"),
        "debtor": ("10", "day", "UTC", None, "0", "0", "7")}
    RespBudgets(node).charge("acme", "job", 760)
    digest = node.digest()
    assert load(node, CUSTOMERS).stdout == load(node, CUSTOMERS, "--update").stdout == summary(unchanged=3)
    assert json.loads(load(node, CUSTOMERS, "--json", "--dry-run").stdout) == {
        "created": 0, "updated": 0, "unchanged": 3, "uncredited": 0, "skipped": 0, "dry_run": True}
    assert node.digest() == digest
    assert load(node, CUSTOMERS, "--db", 3).stdout == summary(3)
    assert RespBudgets(node, db=3).available("prepaid") == 75


def test_every_bad_row_is_named_and_nothing_is_written(node):
    node.redis().sadd("taken:sums", "x")
    rows = [("good,5,day", None), ("a,five,day", 'allowance "five" is not a number'), ("b,5,decade", '"decade"'),
            ("c,5,day,Mars/Olympus", "Mars/Olympus"), ("d,5", "period is missing"), ("e,-5,day", "allowance"),
            ("f,5,day,,01/02/2020", "--date-order"), ("g,,,,,7", "period_spent needs"),
            ("good,6,day", "also in line 2"),
            (",5,day", "name is missing"), ('h,"1,000",day', "--decimal"), ("1.23457E+17,5,day", "rounded"),
            ('" i",5,day', "outer spaces"), ("j,5,day,,,,,extra", "beyond the header"), ("taken,5,day", "another type"),
            ("k,5,day,,2020-01-01 10:00 EST", "column tz"), ("l" * 300 + ",,,,,,1", "bytes"), ("fine,5,day", None)]
    run = load(node, HEADER + "".join(f"{row}\n" for row, _ in rows), status=1)
    causes = [(line, cause) for line, (_, cause) in enumerate(rows, 2) if cause]
    *named, last = messages(run)
    assert (run.stdout, last) == ("", f"{len(causes)} invalid rows; nothing was imported")
    assert len(named) == len(causes) and named[1].startswith('line 4, budget "b": the period must be')
    for message, (line, cause) in zip(named, causes):
        assert message.startswith(f"line {line}") and cause in message, message
    assert node.redis().dbsize() == 1


def test_last_row_of_a_long_file_is_checked_before_the_first_is_written(node):
    run = load(node, many_rows(f"c{i}" for i in range(MANY)) + "late,5,decade\n", status=1)
    assert f'line {MANY + 2}, budget "late"' in run.stderr and node.redis().dbsize() == 0


@pytest.mark.parametrize("text, message", [
    ("name,alowance,period\na,5,day\n", '"alowance" is unknown; did you mean allowance?'),
    ("name,Balance USD\na,5\n", "did you mean balance?"),
    ("name,credits\na,5\n", "did you mean balance?"),
    ("name,allowance,period,start_date\na,5,day,2020-01-01\n", "did you mean start?"),
    ("name,allowance,period,period_spend\na,5,day,1\n", "did you mean period_spent?"),
    ("name,balance,purchased\na,5,5\n", '"purchased" means the same as an earlier one'),
    ("customer,balance\na,5\n", "has no column titled name"),
    ("a,5,day\nb,5,day\n", "such as name, allowance, period and balance"),
    ('{"name":"a"}\n{"name":"b","balanse":5}\n{"name":"c","balanse":5}\n', 'line 2: the member "balanse" is unknown'),
    ('{"name":"a","balance":true}\n', "must be a string or a number"),
    ("name,balance\na,5\nb,6\nTotal,11\n", "looks like a sum of other rows"),
    ('name,balance\na,5\n"b,6\n', "a quote is not closed")])
def test_file_that_would_be_misread_is_refused(node, text, message):
    run = load(node, text, status=1)
    assert len(messages(run)) == 2 and message in run.stderr and "nothing was imported" in run.stderr, run.stderr
    assert node.redis().dbsize() == 0


def test_doubtful_input_gets_a_warning(node):
    run = load(node, "name,email,status,balance\na,a@example.com,active,5\nTotal,,,7\nExported on Monday")
    assert run.stdout == summary(3)
    assert [message.split(": ", 2)[2] for message in messages(run)] == [
        'the column "email" is unknown, and is ignored', 'the column "status" is unknown, and is ignored',
        'the row "Total" may be a sum of other rows, but is read as data',
        'the last line "Exported on Monday" has no line end; check that the file was not cut off',
        'the row "Exported on Monday" has only a name, but is read as a budget']
    for text in ("", HEADER):
        run = load(node, text)
        assert run.stdout == summary() and "has no budgets" in run.stderr


ROW = {"name": "Müller", "allowance": 1200.5, "period": "month", "tz": "Asia/Tokyo", "start": "2020-02-01",
       "period_spent": None, "balance": "7"}
PLAIN = HEADER + "Müller,1200.5,month,Asia/Tokyo,2020-02-01,,7\n"
SPELLINGS = {
    "gzip": (gzip.compress(PLAIN.encode()),),
    "utf-16 tsv": (PLAIN.replace(",", "\t").replace("\n", "\r\n").encode("utf-16"),),
    "windows-1252": (PLAIN.encode("windows-1252"), "--encoding", "windows-1252"),
    "json lines": (json.dumps(ROW).encode(),),
    "json page": (json.dumps({"budgets": [ROW]}, indent=2).encode(),),
    "code fence": (f"```csv\n{PLAIN}```\n".encode(),),
    "sql dump": (PLAIN.replace(",,", ",NULL,").encode(),),
    "skipped row": ((HEADER + "bad,row\n" + PLAIN).encode(), "--skip", 2),
    "spreadsheet": ("\ufeffCustomers;;\n\n Purchased ;Name;Time zone;START;Period;Allowance;;\n"
                    "7,00 €;Müller ;Asia/Tokyo;01.02.2020;Monthly;1.200,50;;\n;;;;;;;\n".encode(),
                    "--decimal", "comma", "--date-order", "dmy")}


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_spellings_of_a_file_give_the_same_budget(node, tmp_path, spelling):
    content, *options = SPELLINGS[spelling]
    (tmp_path / "file").write_bytes(content)
    run = run_at(node, "budget", "import", tmp_path / "file", *options)
    warning = (f'quipu budget: warning: {tmp_path}/file, line 1: the line "```csv" is a Markdown code fence, and is '
               "ignored\n")
    assert (run.stdout, run.stderr) == (summary(1), warning if spelling == "code fence" else "")
    assert listed(node, "allowance", "period", "tz", "start", "purchased") == {
        "Müller": ("1200.5", "month", "Asia/Tokyo", "2020-02-01", "7")}


def test_start_without_an_offset_stays_in_the_zone_of_the_budget(node):
    starts = {"1/31/2020": "2020-01-31", "2020-01-31 09:30": "2020-01-31T09:30:00", "31 Jan 2020": "2020-01-31",
              "2020-01-31 09:30:00+01": "2020-01-31T08:30:00Z", "1580459400": "2020-01-31T08:30:00Z",
              "1580459400000": "1580459400000", "2020-01-31T09:30:00+01:00": "2020-01-31T09:30:00+01:00"}
    load(node, HEADER + "".join(f"{text},5,month,Asia/Tokyo,{text}\n" for text in starts))
    assert listed(node, "start") == {text: (stored,) for text, stored in starts.items()}


def test_existing_budget_that_misses_its_balance_is_named(node):
    RespBudgets(node).topup("prepaid", "payment", 1)
    assert load(node, CUSTOMERS, "--dry-run", status=1).stdout == "dry run: " + summary(2, rest=", 1 uncredited")
    run = load(node, CUSTOMERS, status=1)
    assert run.stdout == summary(2, rest=", 1 uncredited")
    named, advice = messages(run)
    assert named.startswith('line 3, budget "prepaid": uncredited') and named.endswith("balance of 75")
    assert RespBudgets(node).available("prepaid") == 1
    output_at(node, *advice.split("run: quipu ")[1].replace("NAME BALANCE", "prepaid 75").split())
    assert load(node, CUSTOMERS).stdout == summary(unchanged=3)
    assert RespBudgets(node).available("prepaid") == 76


def test_update_keeps_missing_values_and_scheduled_changes(node):
    load(node, CUSTOMERS)
    RespBudgets(node).set("debtor", 99, "week", start="2100-01-01")
    raised = "name,allowance,period,balance\nacme,2000,,500\ndebtor,20,,\nnew,5,day,1\n"
    assert load(node, raised).stdout == summary(1, unchanged=2)
    assert load(node, raised, "--update").stdout == summary(updated=2, unchanged=1)
    fields = "allowance", "period", "tz", "start", "period_spent", "purchased", "next_allowance"
    assert listed(node, *fields)["acme"] == ("2000", "month", "Europe/Berlin", "2020-01-31", "250.5", "40", None)
    run = load(node, "name,allowance,start\nacme,3000,Renewal\ndebtor,30,renewal\n", "--update", status=1)
    assert run.stdout == summary(updated=1, rest=", 1 skipped")
    assert messages(run)[0].startswith('line 3, budget "debtor": skipped') and "quipu budget set" in messages(run)[1]
    plans = listed(node, "allowance", "next_allowance")
    assert (plans["acme"], plans["debtor"]) == (("2000", "3000"), ("20", "99"))


def fill_for_list(node):
    names = ["=1+1", "'=x", "-a", "@b", "007", "'007", "''1", "1.23457E+17", "2027-01-31", 'a,"é"', " padded ", "name",
             "Total", "NULL", "o'neil", "'quoted", "back\\slash", "two\nlines", "cr\r", "\ufeffbom", b"b\xff\\"]
    run_many(node, [("TOPUP", name, "pay", 2) for name in names])
    api = RespBudgets(node)
    api.set("offset", 100, "year", tz="+02:00", start=1580459400000)
    api.charge("offset", "job", 30)
    api.set("later", 100, "month", start="2100-01-01")
    api.set("scheduled", 100, "year", tz="Asia/Tokyo", start="2020-01-31")
    api.set("scheduled", 200, "week", tz="-05:00", start="2100-01-01")
    api.topup("gift", "pay", 5, ttl_ms=10 ** 10)
    return len(names) + 4


@pytest.mark.parametrize("format", ["csv", "json"])
def test_list_is_imported_unchanged(node, format):
    count = fill_for_list(node)
    digest = node.digest()
    run = load(node, output_at(node, "budget", "list", "--format", format), "--update")
    assert run.stdout == summary(unchanged=count) and node.digest() == digest
    assert len(messages(run)) == (format == "csv"), "only the escapes of unprintable names get a warning"


def test_edited_list_changes_only_the_allowances(node):
    count = fill_for_list(node)
    fields = "period", "tz", "start", "period_spent", "purchased", "expiring", "next_allowance", "next_tz", "next_start"
    before = listed(node, *fields)
    rows = list(csv.reader(io.StringIO(output_at(node, "budget", "list", "--format", "csv"))))
    edited = io.StringIO()
    csv.writer(edited, quoting=csv.QUOTE_ALL).writerows(["150" if cell == "100" else cell for cell in row]
                                                        for row in rows)
    assert load(node, edited.getvalue(), "--update").stdout == summary(updated=3, unchanged=count - 3)
    assert listed(node, *fields) == before
    assert [name for name, row in listed(node, "allowance").items() if row == ("150",)] == [
        "later", "offset", "scheduled"]


def test_list_creates_budgets_elsewhere_and_names_what_they_lack(node, cluster):
    count = fill_for_list(node)
    other = wait_strict(cluster.start(1, "--data-dir", "none"))[0]
    run = load(other, output_at(node, "budget", "list", "--format", "csv"), status=1)
    fields = "allowance", "period", "tz", "start", "period_spent", "purchased", "expiring", "expires_at", "available"
    assert run.stdout == summary(count) and listed(other, *fields) == listed(node, *fields)
    _, scheduled = messages(run)
    assert '"scheduled": a scheduled change' in scheduled
    run = load(other, "name,spent,available,allowance,period\nold,4,6,10,day\n", status=1)
    assert "spent and allowance_left are not imported" in run.stderr and "available is not imported" in run.stderr


def test_list_names_the_budgets_whose_balance_a_copy_changes(node, cluster):
    api = RespBudgets(node)
    api.topup("debtor", "pay", 10)
    api.settle("debtor", "job", 40)
    api.set("raised", 100, "year")
    api.topup("raised", "pay", 100)
    api.charge("raised", "job", 150)
    api.set("raised", 200, "year")
    other = wait_strict(cluster.start(1, "--data-dir", "none"))[0]
    debtor, raised = messages(load(other, output_at(node, "budget", "list", "--format", "csv"), status=1))
    assert '"debtor": available will differ' in debtor and '"raised": available will differ' in raised


def test_spending_of_a_period_that_has_ended_is_left_out(node):
    run = load(node, "name,allowance,period,period_spent,period_end\n"
                     "ended,100,year,90,2020-01-01T00:00:00Z\n"
                     "seconds,100,year,90,1577836800\n"
                     "running,100,year,90,2099-01-01T00:00:00Z\n")
    assert listed(node, "available") == {"ended": ("100",), "seconds": ("100",), "running": ("10",)}
    assert run.stderr == ""
    assert '"soon" is not a valid time' in load(node, "name,period_end\nunclear,soon\n", status=1).stderr


def test_import_waits_for_a_load_balancer_that_closes_its_first_connections(node):
    with relay(node, dropped=3) as address:
        run = run_quipu("budget", "import", "-", "--node", address, stdin=CUSTOMERS)
    assert (run.returncode, run.stdout) == (0, summary(3)) and "retrying" in run.stderr


def test_bad_arguments_are_reported(node, tmp_path):
    for words, message in [("import", "usage: quipu budget import FILE"), ("import a b", "usage"),
                           ("import - --tz UTC", "--tz does not apply to import"), ("import - --id r", "--id does not"),
                           ("import - --consistency local", "--consistency does not"), ("import - --timeout x", "30s"),
                           ("import - --format table", "jsonl, csv, tsv"), ("import - --decimal x", "point, comma"),
                           ("import - --date-order x", "dmy"), ("delete a --dry-run", "--dry-run does not apply"),
                           ("set a 5 day --update", "--update does not apply to set")]:
        assert message in output_at(node, "budget", *words.split(), status=2), words
    assert "No such file" in output_at(node, "budget", "import", tmp_path / "absent", status=1)


def test_roles_and_prefixes_apply(cluster):
    users = cluster.folder / "users"
    for role in "reader", "writer":
        (cluster.folder / role).write_text(run_quipu("create-token", users, role, role, "acme:").stdout)
    node = cluster.new("--users-file", users).start()
    node.wait_ready()
    reader, writer = (("--token-file", cluster.folder / role) for role in ("reader", "writer"))
    own = "name,balance\nacme:a,1\nacme:b,2\n"
    assert "requires a login" in load(node, own, status=1).stderr
    refusal, last = messages(load(node, own, *reader, status=1))
    assert "NOPERM" in refusal and last == "nothing was imported"
    assert messages(load(node, own + "other,3\n", *writer, status=1))[0] == (
        'line 4, budget "other": the user\'s prefixes do not cover this budget')
    assert load(node, own, *writer).stdout == summary(2)


def test_rows_go_to_their_shards(cluster):
    nodes = all_nodes(start_shards(cluster, 2, 1))
    names = [f"{{c{i}}}" for i in range(MANY)]
    run = load(nodes[0], many_rows([*names, "untagged"]), status=1)
    assert len(messages(run)) == 2 and '"untagged": with shards' in run.stderr
    assert load(nodes[0], many_rows(names)).stdout == summary(MANY)
    assert load(nodes[1], many_rows(names)).stdout == summary(unchanged=MANY)
    check_many(nodes[0], names)
    nodes[1].kill()
    assert "nothing was imported" in load(nodes[0], many_rows(f"new{name}" for name in names), status=1).stderr


def test_import_goes_on_when_its_node_is_killed(cluster):
    nodes = start(cluster, 3)
    names = [f"c{i}" for i in range(MANY)]
    with relay(nodes[0], MANY // 3, nodes[0].kill) as address:
        run = run_quipu("budget", "import", "-", "--node", f"{address},{nodes[1].id}", stdin=many_rows(names))
    assert (run.returncode, run.stdout) == (0, summary(MANY)) and "retrying" in run.stderr, run.stderr
    check_many(wait_strict(nodes[2:])[0], names)


def test_import_goes_on_when_its_node_stops_answering(cluster):
    nodes = start(cluster, 3)
    names = [f"c{i}" for i in range(MANY)]
    with relay(nodes[0], MANY // 3, rewrite=lambda replies: b"") as address:
        run = run_quipu("budget", "import", "-", "--node", f"{address},{nodes[1].id}", "--timeout", "12s",
                        stdin=many_rows(names))
    assert (run.returncode, run.stdout) == (0, summary(MANY)) and "retrying" in run.stderr, run.stderr
    check_many(nodes[2], names)


def test_import_goes_on_when_a_node_of_a_shard_is_killed(cluster):
    shards = start_shards(cluster, 2, 3, *FLAGS)
    names = [f"{{c{i}}}" for i in range(10 * MANY)]
    victim, survivor = shards[1].nodes[:2]
    with ThreadPoolExecutor(1) as pool:
        run = pool.submit(load, victim, many_rows(names))
        eventually(lambda: victim.redis().dbsize() > 0, 60)
        victim.kill()
        assert run.result().stdout == summary(len(names))
    assert load(survivor, many_rows(names), "--dry-run").stdout == "dry run: " + summary(unchanged=len(names))


def test_killed_import_is_finished_by_a_second_run(node, tmp_path):
    names = [f"c{i}" for i in range(MANY)]
    (tmp_path / "file").write_text(many_rows(names))
    with relay(node, MANY // 3, lambda: process.kill(), lambda replies: b"") as address:
        process = subprocess.Popen([QUIPU, "budget", "import", tmp_path / "file", "--node", address],
                                   env=clean_environment())
        assert process.wait(60) == -9
    counts = json.loads(load(node, many_rows(names), "--json").stdout)
    assert counts["created"] + counts["unchanged"] == MANY and min(counts["created"], counts["unchanged"]) > 0
    check_many(node, names)


@pytest.mark.parametrize("error", [b"-UNCONFIRMED no answer\r\n", b"-NOREPLICAS no majority\r\n"])
def test_step_with_an_unknown_outcome_is_resent_and_counted_once(node, error):
    names = [f"c{i}" for i in range(MANY)]
    errors = [error] * 3

    def rewrite(replies):
        return replies.replace(CREATED, errors.pop(), 1) if errors and CREATED in replies else replies
    with relay(node, MANY // 3, rewrite=rewrite) as address:
        run = run_quipu("budget", "import", "-", "--node", address, stdin=many_rows(names))
    assert (run.returncode, run.stdout, errors) == (0, summary(MANY), []) and "retrying" in run.stderr, run.stderr
    check_many(node, names)


def test_import_gives_up_without_a_majority_and_can_be_repeated(cluster):
    nodes = start(cluster, 3)
    names = [f"c{i}" for i in range(MANY)]
    with relay(nodes[0], MANY // 3, lambda: [node.kill() for node in nodes[1:]]) as address:
        run = run_quipu("budget", "import", "-", "--node", address, "--timeout", "4s", stdin=many_rows(names))
    assert (run.returncode, run.stdout) == (1, "") and "giving up" in run.stderr, run.stderr
    assert "on may not be imported; it is safe to run the same command again" in messages(run)[-1]
    nodes[1].start()
    counts = json.loads(load(nodes[0], many_rows(names), "--json").stdout)
    assert counts["created"] + counts["unchanged"] == MANY
    check_many(nodes[0], names)


def test_budget_that_changes_after_the_check_is_reported(node):
    def interfere():
        RespBudgets(node).topup("used", "payment", 1)
        node.redis().sadd("taken:sums", "x")
    with relay(node, 2, interfere) as address:
        run = run_quipu("budget", "import", "-", "--node", address,
                        stdin=many_rows([*(f"c{i}" for i in range(MANY)), "used", "taken"]))
    assert (run.returncode, run.stdout) == (1, summary(MANY, rest=", 1 uncredited"))
    assert '"used": uncredited' in run.stderr and '"taken": one of' in run.stderr and "1 row became" in run.stderr


def test_full_node_stops_the_import(cluster):
    node = wait_strict(cluster.start(1, "--data-dir", "none", "--max-memory", 16 << 20))[0]
    run = load(node, many_rows(f"c{i}" for i in range(40_000)), status=1)
    refusal, advice = messages(run)
    assert "OOM" in refusal and "safe to run the same command again" in advice
