# SPDX-License-Identifier: Apache-2.0
"""quipu record --file and import: totals, money, reused ids, defaults, JSON wrappers and padded gzip files."""
import csv
import gzip
import io
import json
import re
import shlex
from decimal import Decimal

import pytest

from cluster import ROOT
from test_cli import fails, quipu
from test_record_file import AT, COMMA, MS, POINT, load, node, total  # noqa: F401 (fixture)

BY_PRODUCT = ("--name", "{product}", "--amount-column", "cost", "--at", AT)


def table(rows, delimiter):
    text = io.StringIO()
    csv.writer(text, delimiter=delimiter).writerows(rows)
    return text.getvalue()


def objects(rows):
    return [dict(zip(rows[0], row)) for row in rows[1:]]


def json_lines(values):
    return "".join(json.dumps(value) + "\n" for value in values)


FORMATS = {"csv": lambda rows: table(rows, ","), "semicolons": lambda rows: table(rows, ";"),
           "tsv": lambda rows: table(rows, "\t"), "jsonl": lambda rows: json_lines(objects(rows)),
           "array": lambda rows: json.dumps(objects(rows)), "wrapper": lambda rows: json.dumps({"data": objects(rows)})}


@pytest.fixture(params=FORMATS)
def write(request):
    """Writes a header and rows in one of the formats."""
    return lambda *rows: FORMATS[request.param](rows)


def test_rows_of_totals_are_refused(node, write):  # noqa: F811
    for label in "Total", "TOTAL:", "Totals", "Sub-total", "Grand Total":
        text = write(("product", "cost"), ("vm", 10), ("db", 5), (label, 15))
        for name in "cost:{product}", "constant":
            counts, errors = load(node, text, "--name", name, *BY_PRODUCT[2:])
            assert counts[2] == 1 and f'"{label}" looks like a sum' in errors, errors
    assert (total(node, "cost:vm"), total(node, "constant"), node.redis().dbsize()) == (10, 15, 3)
    text = write(("who", "product", "cost"), ("a", "vm", "1.0044"), ("a", "db", "2.0044"), ("a", "Subtotal", "3.01"),
                 ("b", "vm", 4), ("Subtotal", "", 4), ("Grand total", "", "7.01"))
    for name in "{who}:{product}", "{who}:{product|none}":
        counts, errors = load(node, text, "--name", name, *BY_PRODUCT[2:])
        assert counts[2] == 3 and "is empty" not in errors, errors
    for last in ("", "Total", 1), ("Total", "", 1):
        counts, errors = load(node, write(("time", "product", "cost"), (AT, "vm", 1), last), *BY_PRODUCT[:4])
        assert counts[2] == 1 and "looks like a sum" in errors and total(node, "vm") == 1


def test_names_that_resemble_totals_load(node, write):  # noqa: F811
    def check(header, rows, warns, name="cost:{product}"):
        counts, errors = load(node, write(header, *rows), "--dry-run", "--name", name, *BY_PRODUCT[2:])
        assert counts == (len(rows), 0, 0) and errors.count("may be a sum") == warns, (rows, errors)

    header = "product", "cost"
    check(header, [("vm", 10), ("Total Energies", 7), ("Total Energies", 17), ("requests:total", 34)], 0)
    check(header, [("vm", 10), ("db", 5), ("Total Energies", 15)], 1)
    check(header, [("Total", 5), ("Total", 5), ("vm", 1), ("Total", 11)], 1)
    check((*header, "kind"), [("vm", 5, "total"), ("db", 5, "total")], 1)
    check((*header, "time"), [("vm", 5, AT), ("Total", 7, AT), ("Total", 12, AT)], 0)
    check((*header, "time"), [("input", 10, AT), ("output", 5, AT), ("total", 15, AT)], 1)


def test_import_refuses_totals(node, write):  # noqa: F811
    text = write(("name", "value"), ("a", 10), ("b", 5), ("Grand Total", 15))
    assert b"like a sum" in quipu("import", "-", node=node, stdin=None, input=text.encode()).stderr
    assert node.redis().dbsize() == 0


MONEY = {POINT: {"$2,500.00 ": "2500", "-$5": "-5", "$-5": "-5", "\u2212$5": "-5", "($1,200.50)": "-1200.5",
                 " $ (5.00)": "-5", "(5)": "-5", "5.25-": "-5.25", " $-   ": "0", "USD 7": "7", "7usd": "7",
                 "$7 USD": "7", "US$.50": "0.5", "\u20b912,34,567": "1234567", "(\u00a35)": "-5"},
         COMMA: {"1.234,50\u00a0\u20ac": "1234.5", "-5,5 EUR": "-5.5", "R$ 1.000": "1000",
                 "5,50 \u20ac": "5.5", "(2,5 z\u0142)": "-2.5"},
         (): {"$5": "5", "$0.125": "0.125"}}
NOT_MONEY = "$", "-", "()", "(5", "5)", "(-5)", "-5-", "-$-5", "$$5", "\u20ac5 USD", "5 MIO", "$5k", "5 CR", "1,000 GB"


def test_money(node, write):  # noqa: F811
    for options, amounts in MONEY.items():
        rows = [(f"{options}{number}", text) for number, text in enumerate(amounts)]
        assert load(node, write(("product", "cost"), *rows), *BY_PRODUCT, *options) == ((len(rows), 0, 0), "")
        assert {text: total(node, name) for name, text in rows} == {text: Decimal(amounts[text]) for text in amounts}
    counts, errors = load(node, write(("product", "cost"), *(("m", text) for text in NOT_MONEY)), *BY_PRODUCT, *POINT)
    assert counts == (0, 0, len(NOT_MONEY)) and all("is not a number" in line for line in errors.splitlines()), errors
    for text in "$2,500.00", "\u20ac1.234":
        assert "pass --decimal" in load(node, write(("product", "cost"), ("m", text)), *BY_PRODUCT)[1]


def test_mixed_currencies(node, write):  # noqa: F811
    text = write(("product", "cost"), ("m", "$1"), ("n", "\u20ac2"), ("m", "\u20ac4"), ("m", 8), ("m", "$16"))
    counts, errors = load(node, text, *BY_PRODUCT)
    assert counts == (4, 0, 1) and 'the currency "\u20ac" differs' in errors and total(node) == 25
    for title in "currency", "BillingCurrency", "lineItem/CurrencyCode", "concurrency":
        text = write(("product", "cost", title), ("m", 1, "usd"), ("m", 2, "USD"), ("m", 4, "EUR"), ("m", 8, "GBP"))
        counts, errors = load(node, text, *BY_PRODUCT, "--dry-run")
        assert counts == (4, 0, 0) and errors.count("the currency") == errors.count('"EUR"') == (title[:3] != "con")
        assert "the currency" not in load(node, text, "--name", f"{{{title}}}", *BY_PRODUCT[2:], "--dry-run")[1]


def test_an_id_in_another_minute_warns_once(node, write):  # noqa: F811
    header, first = ("name", "id", "time", "amount"), ("m", "a", MS, 1)
    assert load(node, write(header, first, first, ("n", "a", MS + 60000, 1))) == ((2, 1, 0), "")
    counts, errors = load(node, write(header, first, ("m", "a", MS + 60000, 1), ("m", "a", MS + 86400000, 2)))
    assert counts == (2, 1, 0) and errors.count("in another minute") == 1 and total(node) == 4


def test_a_default_that_every_row_gets_warns(node, write):  # noqa: F811
    header, options = ("project", "team", "amount"), ("--name", "{project|none}:{team|all}", "--at", AT, "--dry-run")
    assert load(node, write(header, ("", "x", 1), ("p", "", 1)), *options) == ((2, 0, 0), "")
    counts, errors = load(node, write(header, ("", None, 1), ("", None, 2)), *options)
    assert counts == (2, 0, 0) and all(f'"{title}" has no value in any row' in errors for title in header[:2])
    text = write(header, ("p", "x", 1))
    counts, errors = load(node, text, "--name", "{projct|none}", *options[2:])
    assert 'columns found: "project"' in errors
    assert ('"projct" has no value' if text[0] in "[{" else '"projct" is missing') in errors


def test_defaults_for_absent_members(node):  # noqa: F811
    text = json_lines([{"usage": {"n": 5}, "t": MS}, {"usage": None, "t": MS}, {"usage": {"n": 2}}])
    options = "--name", "m", "--time-column", "t", "--amount-column"
    assert load(node, text, *options, "usage.n")[0] == (1, 0, 2)
    defaults = "--amount", 0, "--at", AT
    assert load(node, text, *defaults, *options, "usage.n")[0] == (2, 1, 0) and total(node) == 7
    assert '"usage.m" has no value in any row' in load(node, text, *defaults, *options, "usage.m")[1]
    assert '"i" is missing' in load(node, text, *defaults, *options, "usage.m", "--id-column", "i")[1]


EVENTS = [{"name": "m", "amount": 2 ** i, "time": AT, "id": f"e{i}"} for i in range(3)]


def test_wrappers(node):  # noqa: F811
    assert load(node, json.dumps({"events": EVENTS})) == ((3, 0, 0), "")
    page = {"object": "list", "count": 3, "note": '"data":[{', "meta": {"items": [{}]}, "errors": [], "data": EVENTS,
            "has_more": False}
    pages = json_lines([{"data": EVENTS[:1], "has_more": True}, {"data": []}, {"data": EVENTS[1:]}])
    for text in json.dumps(page), json.dumps(page, indent=2), pages, '{"events": [\n' + json.dumps(EVENTS)[1:] + "}":
        assert load(node, text) == ((0, 3, 0), ""), text
    assert load(node, json.dumps(page), "--skip", 2) == ((0, 1, 0), "")
    assert load(node, json_lines([{"rows": []}, *EVENTS]), "--skip", 1) == ((0, 3, 0), "")
    for text, message in ((json.dumps({**page, "has_more": True}), "lacks later pages"),
                          (json.dumps(page)[:-2] + "}", "invalid JSON"),
                          (json.dumps({**page, "items": EVENTS}), "second array")):
        counts, errors = load(node, text)
        assert counts == (0, 3, 0) and message in errors, errors
    assert "may be incomplete" in load(node, json.dumps(page)[:-1])[1]
    assert "item 2: the amount" in load(node, json.dumps({"data": [EVENTS[0], {**EVENTS[1], "amount": "x"}]}))[1]
    assert total(node) == 7
    large = json.dumps({"events": [{"name": "n", "amount": 1, "at": MS, "id": i, "text": "x" * 50000}
                                   for i in range(100)]})
    assert load(node, large)[0] == (100, 0, 0) and "may be incomplete" in load(node, large[:-1])[1]


def test_an_event_with_an_array_is_no_wrapper(node):  # noqa: F811
    event = {"items": [{"name": "inner", "amount": 5, "time": AT}], "name": "m", "amount": 1, "time": AT}
    for number, text in enumerate((json.dumps(event), json.dumps(event, indent=1))):
        assert load(node, text, "--source", number)[0] == (1, 0, 0)
    counts, errors = load(node, json.dumps({"items": [{"n": 4}, {"n": 8}]}), "--name", "m", "--amount-column",
                          "items.0.n", "--at", MS + 3_600_000)  # in an hour of its own, which no other file has filled
    assert counts == (1, 0, 0) and errors.count("\n") == 1 and '"items.1.n" is not counted' in errors
    assert load(node, '{"name":"m","items":[{"n"\n' + json_lines(EVENTS[:1]))[0] == (1, 0, 1)
    counts, errors = load(node, json.dumps({"events": EVENTS}), "--name", "m", "--amount", 10, "--at", AT)
    assert counts == (1, 0, 0) and "line 1" in errors and "is read as one event" in errors
    assert total(node) == 17 and node.redis().dbsize() == 1


def test_other_elements_of_an_array_warn(node):  # noqa: F811
    def errors(rows, path, *options):
        return load(node, json_lines(rows), "--dry-run", "--name", "m", "--at", AT, "--amount-column", path,
                    *options)[1]

    one, two, late = ({"results": items} for items in ([{"n": 10}], [{"n": 10}, {"n": 90}], [{}, {"n": 90}]))
    assert 'line 2: the member "results.1.n" is not counted' in errors([one, two], "Results.0.n")
    assert '"results.0.n" is not counted' in errors([two], "results.1.n")
    assert '"results.1.n" is not counted' in errors([one, late], "results.0.n", "--amount", 0)
    assert '"results.1.n" is not counted' in errors([{"data": [one, two]}], "results.0.n")
    assert '"data.1.results.0.n" is not counted' in errors([{"data": [one, one]}], "data.0.results.0.n")
    assert errors([two, one, {"results": [{"n": 1}, {"n": None}]}], "results.0.n", "--skip", 1) == ""
    assert errors([{"sample": [MS, 5]}], "sample.1", "--time-column", "sample.0") == ""
    assert load(node, json.dumps(two), "--name", "m", "--at", AT, "--amount-column", "n") == ((2, 0, 0), "")
    assert total(node) == 100


def test_other_elements_of_a_flattened_array_warn(node, write):  # noqa: F811
    for title, warns in ("r.%d.n", 1), ("r/%d/n", 1), ("r[%d].n", 1), ("r__%d__n", 1), ("cost_202%d", 0), ("p9%d", 0):
        text = write(("name", "time", title % 0, title % 1), ("m", AT, 10, 90))
        counts, errors = load(node, text, "--dry-run", "--amount-column", title % 0)
        assert counts == (1, 0, 0) and errors.count("is not counted") == warns, title


def recipe(vendor):
    return shlex.split(re.search(f"# {vendor}.*\n(.*)", (ROOT / "docs/reference/event-files.md").read_text())[1])


def test_the_manuals_recipes_load_rows_with_empty_cells(node, write):  # noqa: F811
    day, idle = MS // 1000, (None,) * 4
    text = write(("start_time", "amount_value", "amount_currency", "quantity", "project_id"), (day - 86400, *idle),
                 (day, "1.250000000000000000000000000", "usd", "", ""), (day, "0E-6176", "usd", "0.0", "p"),
                 (day, 2, "usd", 7, "p"), (day + 86400, *idle))
    assert load(node, text, *recipe("OpenAI")) == ((5, 0, 0), "")
    assert (total(node, "cost:none"), total(node, "cost:p")) == (Decimal("1.25"), 2)
    counts, errors = load(node, text, *(word for word in recipe("OpenAI") if word not in ("--amount", "0")))
    assert counts == (0, 3, 2) and "pass --amount 0" in errors
    text = write(("ChargePeriodStart", "BilledCost", "ServiceName", "SubAccountId"), (AT, 3, "tax", None))
    assert load(node, text, *recipe("FOCUS"))[0] == (1, 0, 0) and total(node, "cost:none:tax") == 3


def test_the_parts_of_an_export_are_replaced_together(node, write):  # noqa: F811
    def replace(text, *options):
        run = quipu("record", "--file", "-", "--replace", "--from", MS - MS % 86_400_000, *options, node=node,
                    stdin=None, input=text.encode())
        assert run.returncode == 0, run
        return total(node), b"join all parts" in run.stderr

    first, second = (write(("name", "amount", "time"), ("m", amount, AT)) for amount in (10, 5))
    assert replace(first, "--source", "part1", "--dry-run") == (0, True)
    assert replace(first) == (10, False)
    assert replace(second, "--dry-run") == (10, True)
    assert replace(second, "--source", "part2") == (5, True)
    assert replace(first + second) == (15, True)
    assert replace(first + second) == (15, False)


def test_import_drops_no_element_silently(node):  # noqa: F811
    for row, status, message in (({"value": [10, 90]}, 1, b"must be a string or a number"),
                                 ({"results": [{"amount": 10}]}, 1, b"has no value"),
                                 ({"value": 1, "results": [{"amount": 10}]}, 0, b'"results" is unknown')):
        run = quipu("import", "-", node=node, stdin=None, input=json.dumps({"name": "a", **row}).encode())
        assert run.returncode == status and message in run.stderr, run


def test_import_reads_wrappers(node, tmp_path):  # noqa: F811
    path, rows = tmp_path / "keys.json", [{"name": "a", "value": 1}, {"name": "b", "value": 2}]
    for indent in None, 1:
        for value in {"counters": rows, "cursor": "0"}, {"items": rows, "name": "c", "value": 3}:
            path.write_text(json.dumps(value, indent=indent))
            assert quipu("import", path, node=node).returncode == 0
            assert node.redis().mget("a", "b", "c") == ([None, None, b"3"] if "name" in value else [b"1", b"2", None])
            node.redis().delete("a", "b", "c")


def test_gzip_with_zero_padding(node, write, tmp_path):  # noqa: F811
    path = tmp_path / "rows.gz"
    text = write(("name", "amount", "time"), ("m", 3, AT)).encode()
    for packed in (gzip.compress(text) + bytes(1), gzip.compress(text) + bytes(100000),
                   gzip.compress(text[:9]) + bytes(512) + gzip.compress(text[9:]) + bytes(512)):
        path.write_bytes(packed)
        assert quipu("record", "--file", path, node=node).returncode == 0 and total(node) == 3
    assert quipu("import", path, "--db", 1, node=node).returncode == 0
    assert quipu("get", "m", "--db", 1, node=node).stdout == b"3\n"
    path.write_bytes(packed + b"junk")
    assert "corrupt" in fails(1, "record", "--file", path, node=node)
