# SPDX-License-Identifier: Apache-2.0
"""import and export of all types, and of those that --types selects."""
import csv
import json
import time

import pytest

from cluster import Node
from support.all_types import contents, fill
from support.redis_source import expiries, redis_server
from test_cli import out, quipu

ACCEPTED = [(b"a,1.50", b"1.5"), (b"a;-1,5", b"-1.5"), (b"name,value\na,1.234", b"1.234"), (b"a\t2.5E-05", b"0.000025"),
            ("a,\u22120.5".encode(), b"-0.5"), (b'{"name":"a","value":1000000.000000000001}', b"1000000.000000000001"),
            (b'[{"name":"a","type":"string","value":"007"}]', b"007"), (b"Name,Text\r\na,NULL\r\n", b"NULL"),
            (b"name,value,text\na,2,\\N", b"2"), (b'{"name":"a","text":""}', b""), (b"name,type,text\na,string,", b""),
            (b'{"name":"a","type":"string","value":""}', b"")]
REFUSED = [(b"a;1.234", "thousands"), (b'a,"1,234"', "thousands"), (b'a,"1,234.5"', "thousands"),
           (b"a,1.2E+12", "rounded"), (b"name,value\na,gold", "column text"), (b"name,value,text\na,1,x", "more than"),
           (b"name,value,text\na,,", "no value"), (b"name,type,value\na,string,\\N", "column text"),
           (b"name,type,value\na,counter,1.5", "plain integer"),
           (b"name,type,member,score\na,zset,m,nan", "not a number"), (b"name,type,value\na,set,m", "field is missing"),
           (b"name,type,text\na,hyperloglog,HYLL", "HyperLogLog"), (b"name,type,value\na,list,1", "not one of"),
           (b"name,type,field,value\na,meter,yesterday,1", "bucket"), (b"name,text\na," + b"x" * 524289, "512 KiB")]


@pytest.fixture
def node(cluster) -> Node:
    return cluster.new("--data-dir", "none").start()


@pytest.fixture
def load(node, tmp_path):
    def run(data: bytes, *flags: str):
        (tmp_path / "input").write_bytes(data)
        return quipu("import", tmp_path / "input", *flags, node=node)
    return run


@pytest.mark.parametrize("form", ["jsonl", "csv", "tsv"])
def test_round_trip_twice(node, load, form):
    client = node.redis()
    fill(client)
    before = contents(client), expiries(client)
    text = out("export", "--format", form, node=node)
    assert not set(text) & set("\x01\x9b\u202e")
    if form != "jsonl":
        csv.field_size_limit(1 << 22)
        for row in csv.DictReader(text.splitlines(), delimiter="," if form == "csv" else "\t"):
            assert not row["text"].lstrip().startswith(tuple("=+-@"))
    client.flushall()
    assert load(text.encode()).stderr == b"" and (contents(client), expiries(client)) == before
    refused = load(text.encode())
    assert refused.returncode == 1 and b"pass --set" in refused.stderr and contents(client) == before[0]
    for flags in ["--types", "all"], ["--set"]:
        assert load(text.encode(), *flags).stderr == b""
        assert (contents(client), expiries(client)) == before


def test_meters_round_trip_twice(node, load):
    client, now_ms, day_ms = node.redis(), int(time.time() * 1000), 86400000
    for age_ms, amount in ((0, "0.25"), (120000, 3), (3 * day_ms, "1.5"), (100 * day_ms, 40)):
        client.execute_command("QUIPU.RECORD", "usage", amount, "AT", now_ms - age_ms)

    def usage() -> list:
        today = now_ms // day_ms * day_ms
        spans = (("day", today - 101 * day_ms), ("hour", today - 4 * day_ms), ("minute", (now_ms // 60000 - 5) * 60000))
        replies = [client.execute_command("QUIPU.USAGE", "usage", start, today + day_ms, "STEP", step)
                   for step, start in spans]
        return [{field: reply[reply.index(field) + 1] for field in (b"total", b"buckets")} for reply in replies]

    before, skipped = usage(), quipu("export", "--types", "counter", node=node)
    assert [reply[b"total"] for reply in before] == [b"44.75", b"4.75", b"3.25"]
    assert skipped.stdout == b"" and b"type meter" in skipped.stderr
    text = out("export", "--types", "meter", "--format", "csv", node=node).encode()
    for empties in (False, True, False):
        if empties:
            client.flushall()
        assert load(text, "--types", "all").stderr == b"" and usage() == before
    too_old = load(b"name,type,field,value\nusage,meter,minute:2001-01-01T00:00:00Z,1", "--types", "all")
    assert b"retention" in too_old.stderr and usage() == before


def test_meters_that_are_read_together_keep_their_own_buckets_and_ids(node, load):
    client, now_ms = node.redis(), int(time.time() * 1000)
    events = {f"m{i}": 6000 if i in (7, 8) else 1 + i % 3 for i in range(200)}  # two need several pages of ids

    def record_all():
        pipeline = client.pipeline(transaction=False)
        for name, count in events.items():
            for i in range(count):
                pipeline.execute_command("QUIPU.RECORD", name, name[1:], "AT", now_ms - i * 60000, "ID", f"{name}-{i}")
        pipeline.execute()

    def totals():
        return dict(line.split("\t") for line in out("usage", "--last", "7d", node=node).splitlines())

    record_all()
    text = out("export", node=node).encode()
    client.flushall()
    assert load(text).stderr == b""
    expected = {name: str(int(name[1:]) * count) for name, count in events.items()}
    assert totals() == expected
    record_all()
    assert totals() == expected


def test_types_narrow_an_export(node):
    client = node.redis()
    fill(client)
    run = quipu("export", "--format", "csv", "--types", "counter", node=node)
    assert run.returncode == 0 and sorted(run.stdout.splitlines()) == [
        b'"hits",5,0,counter,,,,', b'"s4",-1,0,counter,,,,', b"name,value,db,type,field,expires_at,encoding,text"]
    assert sum(int(line.split()[3].rstrip(":")) for line in run.stderr.decode().splitlines()) == client.dbsize() - 2
    run = quipu("export", "--types", "decimal,hyperloglog", node=node)
    assert sorted(json.loads(line)["type"] for line in run.stdout.splitlines()) == ["decimal"] * 2 + ["hyperloglog"] * 2


def test_files_as_people_write_them(node, load):
    for data, value in ACCEPTED:
        assert load(data, "--types", "all").stderr == b"" and node.redis().get("a") == value, data
    node.redis().flushall()
    for data, cause in REFUSED:
        run = load(data, "--types", "all")
        assert run.returncode == 1 and cause.encode() in run.stderr, (data[:60], run)
    assert b"sum of other rows" in load(b"a,0.1\nb,0.2\nTotal,0.3", "--types", "all", "--dry-run").stderr
    run = load(b"key;type;member;score\na;zset;m;1,5\nb;set;m;\n", "--types", "zset")
    assert run.stdout == b"1 was set\nskipped 1: not among --types\n"
    assert node.redis().keys() == [b"a"] and node.redis().zscore("a", "m") == 1.5


def test_copy_from_redis(node, tmp_path):
    target = node.redis(db=3)
    with redis_server(tmp_path) as (source, url):
        fill(source)
        expected, times = contents(source), expiries(source)
        source.lpush("list", 1)
        source.set("huge", b"x" * 524289)
        source.sadd("long", "a", "x" * 1025)
        out("import", url + "/3", "--types", "counter", node=node)
        assert sorted(target.keys()) == [b"hits", b"s4"]
        for flags in [], ["--types", "all"]:
            run = quipu("import", url + "/3", "--json", *flags, node=node)
            report = json.loads(run.stdout)
            assert run.returncode == 1 and b"the skipped keys are missing" in run.stderr
            assert contents(target) == expected and expiries(target) == pytest.approx(times, abs=60000)
            target.pfadd("few", "stale")
            target.zadd("ranking", {"stale": 1})
    assert sorted(entry["example"] for entry in report["skipped"]) == ["huge", "list", "long"]
    assert [report[kind] for kind in ("zsets", "sets", "hyperloglogs", "decimals", "hashes")] == [2, 1, 2, 2, 2]


def test_results_of_incrbyfloat_are_rounded_and_reported(node, tmp_path):
    exact = {"short": "9.5"}
    texts = {"padded": "01.0000000000001", "zeros": "1.00000000000010", "plus": "+1.0000000000001"}
    floats = {"sum": ("1000.09999999999999998", b"1000.1"), "whole": ("-999.99999999999999994", b"-1000"),
              "long": ("1234567890123456789.12345678901234567", b"1234567890123456789.123456789012")}
    with redis_server(tmp_path, db=0) as (source, url):
        source.mset({**exact, **texts, **{name: text for name, (text, _) in floats.items()}})
        assert "would round 3 to 12 decimal places" in out("import", url, "--types", "decimal", "--dry-run", node=node)
        report = json.loads(out("import", url, "--types", "counter,decimal", "--json", node=node))
        assert (report["decimals"], report["rounded"]["keys"], report["skipped"][0]["keys"]) == (4, 3, len(texts))
        assert contents(node.redis()) == {b"short": b"9.5", **{name.encode(): floats[name][1] for name in floats}}
        assert "round" not in out("import", url, "--types", "all", node=node)
        assert contents(node.redis()) == contents(source)
