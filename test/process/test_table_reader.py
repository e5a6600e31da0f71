# SPDX-License-Identifier: Apache-2.0
"""A cell means the same to `import`, `record --file` and `budget import`, and the CSV of every command keeps text."""
import csv
import gzip
import io
import itertools
import json
import os
from datetime import datetime, timedelta, timezone
from decimal import Decimal

import pytest

from cluster import Cluster
from support.budgets import RespBudgets
from support.cli import run_quipu
from support.levels import wait_strict
from support.tables import budgets, counters, delimited, importers, json_lines, run

WHEN = (datetime.now(timezone.utc) - timedelta(days=3)).replace(hour=10, minute=3, second=11, microsecond=0)
AT = WHEN.strftime("%Y-%m-%dT%H:%M:%SZ")
IMPORTERS = importers(AT)
POINT, COMMA = ("--decimal", "point"), ("--decimal", "comma")


@pytest.fixture(scope="module")
def shared_node(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("node"))
    yield wait_strict(cluster.start(1, "--data-dir", "none"))[0]
    cluster.discard()


@pytest.fixture
def node(shared_node):
    shared_node.redis().flushall()
    return shared_node


@pytest.fixture(params=IMPORTERS)
def importer(request):
    return IMPORTERS[request.param]


@pytest.fixture
def load(node, importer, tmp_path):
    """Loads a file into an empty node, and returns the exit status, the amounts and the messages."""
    def load_text(text, *options):
        node.redis().flushall()
        text = text.replace("AMOUNT", importer.amount).encode() if isinstance(text, str) else text
        (tmp_path / "file").write_bytes(text)
        result = run(node, *importer.words, tmp_path / "file", *options)
        messages = [line for line in result.stderr.decode().splitlines() if not line.startswith("columns")]
        return result.returncode, importer.contents(node), "\n".join(messages)
    return load_text


def table(*rows, delimiter=","):
    return delimited([("name", "AMOUNT"), *rows], delimiter)


# The delimiter, the cell, its value or a part of the refusal, and the options.
AMOUNTS = [(",", "1.234", "1.234", ()), ("|", "1.234", "1.234", ()), (",", "1.000", "1", ()), (";", "1,5", "1.5", ()),
           ("\t", "0,125", "0.125", ()), (",", "0,5", "--decimal comma", ()), ("|", "0,5", "--decimal comma", ()),
           (",", "0,5", "0.5", COMMA), (";", "1.234", "--decimal", ()), ("\t", "1.234", "--decimal", ()),
           (";", "1,234", "--decimal", ()), (",", "1,234.5", "1234.5", POINT), (";", "1\u202f234,5", "1234.5", COMMA),
           (",", "$2,500.00", "2500", POINT), (";", "5,50 €", "5.5", ()), (",", "$1.234", "--decimal", ()),
           (",", "(25.00)", "-25", ()), (",", "25.00-", "-25", ()), (",", "\u22123", "-3", ()),
           (",", "1.2345E+03", "1234.5", ()), (",", "1.23457E+11", "rounded", ()), (",", "5%", "not a number", ()),
           (",", str(2 ** 63), "64-bit", ())]


def test_amounts(load):
    for delimiter, cell, expected, options in AMOUNTS:
        status, amounts, messages = load(table(("a", cell), delimiter=delimiter), *options)
        if expected[-1].isdigit():
            assert (status, amounts, messages) == (0, {"a": Decimal(expected)}, ""), (delimiter, cell)
        else:
            assert (status, amounts) == (1, {}) and expected in messages, (delimiter, cell, messages)


def test_the_order_of_rows_changes_no_cell(load):
    for delimiter, refused in (",", "0,5"), (";", "1.234"):
        for rows in itertools.permutations([("a", "1.234"), ("b", "0,5")]):
            status, _, messages = load(table(*rows, delimiter=delimiter))
            assert status == 1 and [cell for _, cell in rows if f'"{cell}"' in messages] == [refused], messages


def test_json_numbers_are_exact(load):
    numbers = {"450359962737049.55": "450359962737049.55", "0.99999999999999999": "1", "1.2E+12": "1200000000000",
               '"1.234"': "1.234", "0.000000000001": "0.000000000001"}
    for text, expected in numbers.items():
        assert load(f'{{"name":"a","AMOUNT":{text}}}\n') == (0, {"a": Decimal(expected)}, "")


def test_import_keeps_a_fraction_that_a_double_would_lose(node):
    assert run(node, "import", data=b'{"name":"a","value":4503599627370497.5}').returncode == 0
    assert node.redis().get("a") == b"4503599627370497.5"


def test_files(load, importer):
    plain = f"name,{importer.amount}\nMüller,1.5\n"
    rows = [("name", importer.amount), ("Müller", "1.5")]
    files = [(gzip.compress(plain.encode()),), (plain.encode("utf-16"),), (plain.encode("utf-8-sig"),),
             (plain.encode("utf-16-le"), "--encoding", "UTF-16LE"), (plain.encode("latin-1"), "--encoding", "latin1"),
             ("Report\r\n\r\n AMOUNT (USD) ;NAME;\r\n1,5;Müller;\r\n;;\r\n",), (plain.replace("\n", "\r"),),
             (plain.strip(),), (json_lines(rows),), (f'{{"data":[{json_lines(rows)}],"has_more":false}}',)]
    for text, *options in files:
        assert load(text, *options) == (0, {"Müller": Decimal("1.5")}, ""), text
    status, amounts, messages = load(plain.encode("utf-16-le"))
    assert (status, amounts) == (1, {}) and "--encoding" in messages


def test_two_titles_for_one_column_are_refused(load):
    status, amounts, messages = load("name,AMOUNT,AMOUNT (old)\na,1,2\n")
    assert (status, amounts) == (1, {}) and "means the same" in messages


def test_totals(load):
    for label in "Total", "Grand total", "Sum", "Gesamtergebnis":
        status, amounts, messages = load(table(("a", 10), ("b", "5.5"), (label, "15.5")))
        assert status == 1 and label not in amounts and "looks like a sum" in messages
    assert load(table(("a", 10), ("b", 5), ("Subtotal", 7)))[:2] == (0, {"a": 10, "b": 5, "Subtotal": 7})
    assert load(table(("a", 10), ("b", 5), ("sum", 15))) == (0, {"a": 10, "b": 5, "sum": 15}, "")


def test_a_currency_sign_in_another_encoding_is_explained(node, importer):
    result = run(node, *importer.words, "-", data=f"name;{importer.amount}\na;5 €\n".encode("cp1252"))
    assert result.returncode == 1 and b"--encoding" in result.stderr


def test_totals_without_a_header(node):
    assert b"looks like a sum" in run(node, "import", data=b"a\t1\nb\t2\nTotal\t3\n").stderr and counters(node) == {}
    assert run(node, "import", data=b"ok\t1\nfailed\t2\ntotal\t3\n").returncode == 0 and counters(node)["total"] == 3


@pytest.mark.parametrize("form", ["jsonl", "csv", "tsv"])
def test_an_export_may_have_a_counter_called_total(node, form):
    node.redis().mset({"a": "1.234", "b": 5, "Total": "6.234"})
    before, lines = counters(node), run(node, "export", "--format", form).stdout.splitlines(keepends=True)
    node.redis().flushall()
    result = run(node, "import", data=b"".join(sorted(lines, key=lambda line: (b"Total" in line, b"name" not in line))))
    assert (result.returncode, result.stderr, counters(node)) == (0, b"", before)


def test_no_break_spaces_in_names(load):
    assert load(table(("a\xa0", 1), ("\xa0b", 2))) == (0, {"a": 1, "b": 2}, "")
    assert load(table(("a\xa0", 1), delimiter="\t")) == (0, {"a": 1}, "")
    for text in 'name,AMOUNT\n"a\xa0",1\n', json_lines([("name", "AMOUNT"), ("a\xa0", 1)]):
        status, amounts, messages = load(text)
        assert (status, amounts) == (1, {}) and "outer spaces" in messages
    status, amounts, messages = load(table(("a\xa0b", 1)))
    assert (status, amounts) == (0, {"a\xa0b": 1}) and "unusual spaces" in messages


def test_names_that_a_spreadsheet_has_rounded_are_refused(load):
    status, amounts, messages = load(table(("1.23457E+17", 1)))
    assert (status, amounts) == (1, {}) and "rounded" in messages


@pytest.mark.parametrize("form", ["csv", "jsonl"])
def test_a_half_written_line_waits_while_the_file_is_open(node, importer, tmp_path, form):
    rows = [("name", importer.amount), ("a", 1000), ("b", 1234)]
    text = (delimited(rows) if form == "csv" else json_lines(rows)).encode()
    cut, path = text.index(b"1234") + 2, tmp_path / "log"
    with open(path, "wb", buffering=0) as log:
        log.write(text[:cut])
        first = run(node, *importer.words, path)
        assert first.returncode == 1 and b"still being written" in first.stderr
        assert importer.contents(node) == {"a": 1000}
        assert run(node, *importer.words, path, "--dry-run", "--growing").returncode == 0
        log.write(text[cut:])
        skip = first.stderr.decode().partition("--skip ")[2][:1]
        assert run(node, *importer.words, path, *(["--skip", skip] if skip else [])).returncode == 0
    assert importer.contents(node) == {"a": 1000, "b": 1234}


def test_replace_needs_the_line_that_is_being_written(node, tmp_path):
    with open(tmp_path / "log", "wb", buffering=0) as log:
        log.write(f"name,time,amount\nm,{AT},1000\nm,{AT},12".encode())
        result = run(node, "record", "--file", tmp_path / "log", "--replace", "--from", AT[:10])
    assert result.returncode == 1 and b"nothing was recorded" in result.stderr and node.redis().dbsize() == 0


def recorded_time(node, title, text, *options):
    result = run(node, "record", "--file", "-", "--dry-run", "--time-column", title, *options,
                 data=f"name,amount,{title}\nm,1,{text}\n".encode())
    return result.stdout.decode().partition("times: ")[2][:len(AT)] or result.stderr.decode()


def test_a_zone_in_a_title_is_a_word_of_its_own(node):
    local = (WHEN + timedelta(hours=9)).strftime("%Y-%m-%d %H:%M:%S")
    for title in "OUTCOME_AT", "mgmt_time", "MGMT_TIME", "cutcoff", "lastOutCall":
        assert "has no offset" in recorded_time(node, title, local), title
        assert recorded_time(node, title, local, "--tz", "Asia/Tokyo") == AT, title
    for title in "start_utc", "startUtc", "StartUTC", "UTCTime", "utcTime", "START GMT", "outcome_at (UTC)":
        assert recorded_time(node, title, AT[:-1]) == AT, title


END = datetime(datetime.now().year + 2, 11, 20, 15, 3, 11, tzinfo=timezone.utc)
# The title's suffix, the format, and the options.
TIMES = [("", "%Y-%m-%dT%H:%M:%SZ", ()), ("", "%Y-%m-%d 16:%M:%S +0100", ()), ("", str(int(END.timestamp())), ()),
         ("", f"{int(END.timestamp())}000000", ()), ("", "%a, %d %b %Y %H:%M:%S GMT", ()), ("", "%Y%m%dT%H%M%SZ", ()),
         (" (UTC)", "%d.%m.%Y %H:%M:%S", ()), (" (GMT+2)", "%B %d, %Y 5:%M:%S PM", ()),
         (" (UTC)", "%m/%d/%y %H:%M:%S", ("--date-order", "mdy"))]


@pytest.mark.parametrize("suffix, pattern, options", TIMES)
def test_expiry_times_have_the_forms_of_events(node, suffix, pattern, options):
    def load(*words, amount):
        text = delimited([("name", amount, f"expires_at{suffix}"), ("a", 5, END.strftime(pattern))])
        result = run(node, *words, "-", *options, data=text.encode())
        assert (result.returncode, result.stderr) == (0, b"")

    load("import", amount="value")
    assert node.redis().execute_command("EXPIRETIME", "a") == END.timestamp()
    load("budget", "import", amount="balance")
    assert RespBudgets(node).info("a")["expires_at"] == END.strftime("%Y-%m-%dT%H:%M:%SZ")


def test_times_that_were_cut_off_or_do_not_exist_are_refused(node):
    for text in ("2025-25", "11/20", "20/11/2", "2025-11-20 15:03:1", "2025-11-20 15:3", "2025-11-31", "2025-11-205",
                 "2025112", "Nov 20 23:03:11"):
        assert "is not a valid" in recorded_time(node, "t", text, "--tz", "UTC", "--date-order", "dmy"), text


NOT_TEXT = ["007", "TRUE", "false", "1e5", "SEPT2", "Mar 1", "9:30 PM", "$5", "(5)", "#N/A", "=1+1", "'007", "'TRUE"]
TEXT = ["acme", "march", "e5", "truest", "o'neil", "'quoted", "a\\b"]


def column_of(text, title):
    return {row[title] for row in csv.DictReader(io.StringIO(text.decode()))}


def test_every_csv_keeps_text_as_text(node):
    names, expected = NOT_TEXT + TEXT, {f"'{name}" for name in NOT_TEXT} | set(TEXT)
    client = node.redis()
    for name in names:
        client.execute_command("QUIPU.RECORD", name, 1, "AT", AT)
        client.execute_command("QUIPU.BUDGET", "TOPUP", "b", name, 1)
    assert column_of(run(node, "usage", "--from", AT[:10], "--format", "csv").stdout, "name") == expected
    assert column_of(run(node, "budget", "history", "b", "--format", "csv").stdout, "id") == expected
    for fill, writes, reads, contents in (
            (lambda name: client.set(name, 1), ["export"], ["import"], counters),
            (lambda name: RespBudgets(node).topup(name, "pay", 1), ["budget", "list"], ["budget", "import"], budgets)):
        client.flushall()
        for name in names:
            fill(name)
        text = run(node, *writes, "--format", "csv").stdout
        client.flushall()
        assert column_of(text, "name") == expected
        assert run(node, *reads, "-", data=text).stderr == b"" and contents(node) == dict.fromkeys(names, 1)


def test_a_statement_has_text_and_valid_json(cluster, tmp_path):
    node = wait_strict(cluster.start(1, "--data-dir", "none"))[0]
    database, meter = os.fspath(tmp_path / "ledger.db"), "tokens\u202e\\é"
    assert run(node, "ledger", "enable").returncode == 0
    RespBudgets(node).topup("b", "pay", 5)
    assert run(node, "budget", "charge", "b", 1, "--id", "TRUE", "--meter", f"{meter}=2").returncode == 0
    assert run(node, "ledger", "export", database).returncode == 0
    text = run_quipu("ledger", "statement", database, "b", "--from", AT[:10], "--format", "csv").stdout
    charge, = (row for row in csv.DictReader(io.StringIO(text)) if row["type"] == "charge")
    assert "\u202e" not in text and charge["id"] == "'TRUE"
    assert [item["amount"] for item in json.loads(charge["meters"])] == ["2"]
    assert json.loads(charge["meters"])[0]["name"].startswith("tokens\u202e")
