# SPDX-License-Identifier: Apache-2.0
"""quipu record --file: vendors' files, compressed files, and reloads that must not change an invoice."""
import gzip
import json
import time
from datetime import timedelta
from decimal import Decimal

import pytest

from test_cli import fails, quipu
from test_record_file import AT, MS, WHEN, load, node, total  # noqa: F401 (fixture)

DAY, NEXT_DAY = AT[:10], (WHEN + timedelta(1)).strftime("%Y-%m-%d")
NEW_YORK = ("--tz", "America/New_York")


def lines(*objects):
    return "".join(json.dumps(value) + "\n" for value in objects)


def cloud_event(number, subject, tokens):
    return {"specversion": "1.0", "id": str(number), "source": "api", "type": "chat", "subject": subject, "time": AT,
            "data": {"tokens": tokens, "cached": True, "parts": [{"kind": "caf\u00e9"}]}}


def stripe_event(number, customer, value):
    return {"object": "billing.meter_event", "created": MS // 1000 + 90000, "event_name": "chat", "livemode": False,
            "identifier": f"i{number}", "payload": {"value": value, "stripe_customer_id": customer},
            "timestamp": MS // 1000}


FOCUS = "BilledCost,BillingCurrency,ChargePeriodEnd,ChargePeriodStart,ResourceId,ServiceName,SubAccountId,Tags\n"
# A file whose meters a:chat and b:chat get 2.5 and 7, its options, and a column that a refusal must list.
VENDORS = {
    "cloudevents": (lines(cloud_event(1, "a", 2), cloud_event(2, "a", 0.5), cloud_event(3, "b", 7)),
                    ("--name", "{subject}:{type}", "--amount-column", "data.tokens"), "data.parts.0.kind"),
    "stripe": (json.dumps([stripe_event(1, "a", "2"), stripe_event(2, "a", "0.5"), stripe_event(3, "b", "7")],
                          indent=1),
               ("--name", "{payload.stripe_customer_id}:{event_name}", "--amount-column", "payload.value"),
               "payload.value"),
    "focus": (FOCUS + f'1.25,USD,{NEXT_DAY}T00:00:00Z,{AT},web,chat,a,"{{""env"":""x"",""n"":1}}"\n'
              f"125E-2,USD,{NEXT_DAY}T00:00:00Z,{AT},db,chat,a,NULL\n7,USD,{NEXT_DAY}T00:00:00Z,{AT},,chat,NULL,\n",
              ("--name", "{SubAccountId|b}:{servicename}", "--amount-column", "BilledCost", "--time-column",
               "ChargePeriodStart"), "SubAccountId"),
    "ai-costs": ("Cost report\nstart_time,end_time,amount_value,amount_currency,line_item,project_id\n"
                 + "".join(f"{MS // 1000},{MS // 1000 + 86400},{row}\n" for row in (
                     '2.0000000000000001,usd,"large, input",a', '0.5,usd,"large, output",a', "7,usd,small,b")),
                 ("--name", "{project_id}:chat", "--amount-column", "amount_value", "--time-column", "start_time"),
                 "line_item"),
}


@pytest.mark.parametrize("vendor", VENDORS)
def test_a_vendors_file_loads_with_the_options_that_its_refusal_suggests(node, vendor):  # noqa: F811
    text, options, column = VENDORS[vendor]
    counts, errors = load(node, text)
    assert counts[0] == 0 and f'"{column}"' in errors.partition("columns found: ")[2] and "--name" in errors, errors
    counts, errors = load(node, text, *options[:3], "missing", *options[4:])
    assert counts[0] == 0 and '"missing" is missing' in errors and f'"{column}"' in errors, errors
    assert load(node, text, *options) == ((3, 0, 0), "")
    assert load(node, gzip.compress(text.encode()), *options)[0] == (0, 3, 0)
    assert (total(node, "a:chat"), total(node, "b:chat")) == (Decimal("2.5"), 7)


def test_templates_and_chosen_columns(node):  # noqa: F811
    text = f"id,who,model,n,amount,ts,at\n1,acme,big,5,9,{AT},x\n1,acme,,6,9,{AT},x\n"
    options = "--amount-column", "n", "--time-column", "ts", "--id-column", ""
    run = quipu("record", "--file", "-", "--name", "{{{who}}}:{model}", *options, node=node, stdin=None,
                input=text.encode())
    assert run.returncode == 1 and total(node, "{acme}:big") == 5
    used, refusal = run.stderr.decode().splitlines()
    assert used == 'columns: name = "{{{who}}}:{model}", amount = "n", time = "ts"; ids from whole rows'
    assert 'line 3: the column "model" is empty' in refusal
    assert "no braces" in load(node, text, "--name", "who", *options)[1]
    assert "a string or a number" in load(node, lines({"usage": {"n": 1}, "at": AT}), "--name", "m")[1]
    assert "too deeply" in load(node, '{"a":' + "[" * 100 + "]" * 100 + "}\n")[1]
    for template in "", "{", "a}", "{}", "{a{b}", "{|x}", "{a}" * 9, "x" * 1025:
        assert "--name" in fails(2, "record", "--file", "-", "--name", template, node=node)
    fails(2, "record", "m", "--amount-column", "n", node=node)


def test_nested_members_are_used_only_if_chosen(node):  # noqa: F811
    text = lines({"name": "m", "amount": 1, "at": MS, "event": {"id": "a"}})
    assert load(node, text)[0] == (1, 0, 0)
    assert node.redis().execute_command("QUIPU.RECORD", "m", 1, "AT", MS, "ID", f"row:{MS}:1:1") == 0


def test_damaged_gzip_files_record_nothing(node, tmp_path):  # noqa: F811
    text = ("name,amount,time\n" + "".join(f"m,1250,{MS + i}\n" for i in range(20000))).encode()
    packed, path = gzip.compress(text, compresslevel=0), tmp_path / "events.csv.gz"
    for damaged, cause in ((packed[:-1], "truncated"), (packed[:2], "truncated"), (packed + b"junk", "corrupt"),
                           (packed.replace(b"m,1250", b"m,9250", 1), "corrupt")):
        path.write_bytes(damaged)
        assert cause in fails(1, "record", "--file", path, node=node) and total(node) == 0
    counts, errors = load(node, packed[:packed.index(b"\nm,1250", 100) + 5])
    assert "truncated" in errors and counts[1:] == (0, 0) and total(node) == 1250 * counts[0]
    path.write_bytes(gzip.compress(text[:1001]) + gzip.compress(text[1001:]))
    assert quipu("record", "--file", path, node=node).returncode == 0 and total(node) == 1250 * 20000
    path.write_bytes(gzip.compress(b"name,value\nk,3\n"))
    assert quipu("import", path, node=node).returncode == 0 and node.redis().get("k") == b"3"


def test_a_half_written_last_line(node):  # noqa: F811
    whole = f"name,amount,time,id\nm,1,{AT},a\nm,1250,{AT},evt-123456\n"
    for end in range(whole.index("m,1250") + 1, len(whole), 5):
        assert "left out" in load(node, whole[:end], "--growing")[1]
    assert "--growing" in load(node, whole[:-5], "--dry-run")[1]
    assert load(node, whole, "--growing") == ((1, 1, 0), "") and total(node) == 1251


@pytest.mark.parametrize("form", ["csv", "jsonl"])
def test_a_date_and_a_time_that_disagree(node, form, tmp_path):  # noqa: F811
    def text(date, created_at):
        row = {"name": "m", "amount": 5, "date": date, "created_at": created_at}
        return lines(row) if form == "jsonl" else ",".join(row) + "\n" + ",".join(map(str, row.values())) + "\n"

    late = text(DAY, f"{NEXT_DAY}T00:00:07Z")
    (tmp_path / "events").write_text(text(DAY, AT) + late)
    run = quipu("record", "--file", tmp_path / "events", node=node)
    assert run.returncode == 1 and b"--time-column" in run.stderr and total(node) == 0
    for options in (), ("--tz", "UTC"):
        counts, errors = load(node, late, *options)
        assert counts == (0, 0, 1) and "--time-column" in errors
    for accepted, options in ((late, NEW_YORK), (late, ("--time-column", "created_at")), (text(DAY, AT), ()),
                              (text("Monday", AT), ()), (text(DAY, f"{DAY}T23:00:00-05:00"), ())):
        assert load(node, accepted, "--dry-run", *options) == ((1, 0, 0), "")
    assert load(node, late, "--tz", "UTC", "--time-column", "date")[0] == (1, 0, 0)
    assert DAY.encode() in node.redis().execute_command("QUIPU.BUCKETS", "m", 0)[1][0]


def test_a_zone_in_the_title(node):  # noqa: F811
    node.redis().execute_command("QUIPU.RECORD", "m", 5, "AT", AT, "ID", "a")
    for title, hour in ("Timestamp (UTC)", 10), ("time_utc", 10), ("Time (GMT+2)", 12), ("Time (UTC-03:00)", 7):
        text = f"name,amount,id,{title}\nm,5,a,{DAY} {hour:02}:03:11\n"
        assert load(node, text) == ((0, 1, 0), "")
        counts, errors = load(node, text, *NEW_YORK)
        assert counts == (0, 0, 1) and "omit --tz" in errors
    assert "names a time zone" in load(node, f"name,amount,Time (PST)\nm,5,{AT[:-1]}\n", "--dry-run", *NEW_YORK)[1]


@pytest.mark.parametrize("header, row", [("time,name,amount\n", f"{AT},m,1\n"),
                                         ('{"about":"x"}\n', lines({"time": AT, "name": "m", "amount": 1}))])
def test_skipped_rows_keep_their_ids(node, header, row):  # noqa: F811
    assert load(node, header + row * 2, "--skip", 1) == ((2, 0, 0), "")
    assert load(node, header + row * 4, "--skip", 3) == ((2, 0, 0), "")
    assert load(node, header + row * 4, "--skip", 1)[0] == (0, 4, 0)


def test_parts_of_an_export(node):  # noqa: F811
    web, db = (f"name,amount,time,resource\nm,24,{AT},{resource}\n" for resource in ("web", "db"))
    assert "--source" not in load(node, web)[1] and "--source" in load(node, db)[1] and total(node) == 24
    assert [load(node, part, "--name", "n")[0] for part in (web, db, web)] == [(1, 0, 0), (1, 0, 0), (0, 1, 0)]
    converted = lines({"Resource": "db", "note": None, "time": MS, "amount": 24.0, "name": "m"})
    assert load(node, converted, "--name", "n")[0] == (0, 1, 0) and total(node, "n") == 48
    assert load(node, f"name,amount,time\nm,24,{AT}\n", "--amount-column", "amount")[0] == (0, 1, 0)


def test_rows_beyond_the_id_retention(cluster):
    short = cluster.new("--data-dir", "none", "--meter-id-retention", "1d").start()
    text = f"name,amount,time\nm,1,{AT}\nm,2,{int(time.time() * 1000)}\n"
    assert "--meter-id-retention (1 days): 1;" in load(short, text, "--dry-run")[1]
    assert load(short, text, "--from", f"{NEXT_DAY}T00:00:00Z") == ((1, 0, 0), "") and total(short) == 2


def test_names_that_look_alike(node):  # noqa: F811
    for name in ("Acme\u00a0Corp", "Acme  Corp", "Acme\u200b Corp", "Acme\u0301 Corp", "\uff21cme", "ACME Corp",
                 "Acm\u00e9 Corp"):
        counts, errors = load(node, f"name,amount,time\nAcme Corp,1,{AT}\n{name},1,{AT}\n", "--dry-run")
        assert counts == (2, 0, 0) and ("another meter" in errors) == (name != "Acm\u00e9 Corp"), name


def test_comments_above_json(node):  # noqa: F811
    row = {"name": "m", "amount": 1, "at": AT}
    for text in "# exported, 2030, 1, row\n" + lines(row), "// usage\n#v2\n" + lines(row), f"#a\n{json.dumps([row])}":
        assert load(node, text, "--dry-run") == ((1, 0, 0), ""), text
    assert "line 1: the line is not JSON" in load(node, "Usage\n" + lines(row))[1]
