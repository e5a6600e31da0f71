# SPDX-License-Identifier: Apache-2.0
"""An import destroys nothing silently, in its target or its source, and a dry run says what the import would."""
import json
import re
import time
from pathlib import Path

import pytest

from cluster import free_port
from support.redis_source import as_user, dry_run_near_maxmemory, redis_server, source_server
from test_cli import out, quipu

TABLE = (Path(__file__).resolve().parents[2] / "src/command/data_type.h").read_text()
TYPES = re.search(r'DATA_TYPE_NAMES "(.*)"', TABLE)[1].split(", ")
SCALARS = {"counter", "decimal", "string"}
MINUTE, HOUR, DAY = 60000, 3600000, 86400000
NOW = int(time.time() * 1000) // MINUTE * MINUTE
TODAY = NOW // DAY * DAY
CREATE = {"counter": ("SET", 7), "decimal": ("SET", "7.5"), "string": ("SET", "HYLL is text"), "hash": ("HSET", "f", 7),
          "zset": ("ZADD", 7, "m"), "set": ("SADD", "m"), "hyperloglog": ("PFADD", "m"),
          "meter": ("QUIPU.RECORD", 7, "AT", TODAY - DAY)}
# How a key of Redis can be large; None stands for the data. Redis has no meters, and the others are short.
LARGE = {"counter": [], "decimal": [], "hyperloglog": [], "meter": [], "string": [("SET", None)],
         "hash": [("HSET", "f", None), ("HSET", None, 1)], "zset": [("ZADD", 1, None)], "set": [("SADD", None)]}


@pytest.fixture
def node(cluster):
    return cluster.new("--data-dir", "none").start()


@pytest.fixture
def load(node, tmp_path):
    """Imports a file after a dry run, which must change nothing and predict the outcome."""
    def run(data: str, *flags: str):
        path, before = tmp_path / "input", dump(node)
        path.write_text(data)
        flags = flags or ("--types", "all")
        dry = quipu("import", path, "--dry-run", *flags, node=node)
        assert dump(node) == before
        real = quipu("import", path, *flags, node=node)
        assert (dry.returncode, facts(dry)) == (real.returncode, facts(real))
        assert real.returncode == 0 or dump(node) == before
        return real
    return run


def facts(run) -> str:
    text = (run.stdout + run.stderr).decode().replace("quipu import: nothing was imported\n", "")
    text = re.sub("the latest allowed is .*", "", text)
    return re.sub(r"\b(would not be|was not|were not|would be|was|were|would drop|dropped)\b", "", text)


def dump(node) -> list[str]:
    return sorted(out("export", "--types", "all", node=node).splitlines())


def create(client, kind: str, name: str) -> None:
    client.execute_command(CREATE[kind][0], name, *CREATE[kind][1:])


def agree(a: str, b: str) -> bool:
    return a == b or {a, b} <= SCALARS


def refused_keys(run) -> set[str]:
    return set(re.findall(r"(\w+>\w+) (?:was not|would not be) (?:set|added): ", run.stderr.decode()))


def buckets(*rows: tuple[str, int, object]) -> str:
    return "name,type,field,value\n" + "".join(f"m,meter,{kind}:{start},{amount}\n" for kind, start, amount in rows)


def total(node) -> bytes:
    reply = node.redis().execute_command("QUIPU.USAGE", "m", TODAY - 40 * DAY, TODAY + DAY)
    return reply[reply.index(b"total_string") + 1]


@pytest.mark.parametrize("source", ["file", "pipe", "server"])
def test_no_key_changes_its_type(cluster, node, load, source):
    other = cluster.new("--data-dir", "none").start()
    for old in TYPES:
        for new in TYPES:
            create(node.redis(), old, f"{old}>{new}")
            create(other.redis(), new, f"{old}>{new}")
    conflicts = {f"{old}>{new}" for old in TYPES for new in TYPES if not agree(old, new)}
    before, rows = dump(node), dump(other)
    if source == "file":
        run = load("\n".join(rows))
        assert b"nothing was imported" in run.stderr
    else:
        words = [f"redis://{other.id}"] if source == "server" else []
        dry, run = (quipu("import", *words, "--types", "all", *flags, node=node, stdin=None,
                          input="\n".join(rows).encode()) for flags in (["--dry-run"], []))
        assert dry.returncode == 1 and refused_keys(dry) == conflicts
        assert dump(node) == sorted([row for row in before if json.loads(row)["name"] in conflicts] +
                                    [row for row in rows if json.loads(row)["name"] not in conflicts])
    assert run.returncode == 1 and refused_keys(run) == conflicts


def test_a_refused_key_of_redis_does_not_stop_the_copy(node, tmp_path):
    with redis_server(tmp_path, db=0) as (source, url):
        source.mset(dict.fromkeys(range(25000), 1))
        name = source.scan(0)[1][0].decode()
        create(node.redis(), "meter", name)
        run = quipu("import", url, node=node)
    assert run.returncode == 1 and f"{name} was not set: the key is a meter".encode() in run.stderr
    assert node.redis().dbsize() == 25000 and node.redis().type(name) == b"meter"


def test_events_for_a_meter_get_advice(node, load):
    create(node.redis(), "meter", "usage")
    run = load("name,amount,at,id\nusage,100,2030-01-31T10:03:11Z,e1\nusage,50,2030-01-31T10:40:00Z,e2\n")
    assert run.returncode == 1 and b"lines 2 to 3" in run.stderr and b"quipu record --file" in run.stderr


def test_dry_run_predicts_refused_increments(node):
    for kind in TYPES:
        for new in ("counter", "hash"):
            create(node.redis(), kind, f"{kind}>{new}")
    node.redis().set("full>counter", 2**63 - 1)
    rows = [f"{name},{'f' if name.endswith('hash') else ''},1" for name in map(bytes.decode, node.redis().keys())]
    data = "\n".join(["name,field,value", *rows]).encode()
    dry, real = (quipu("import", *flags, node=node, stdin=None, input=data) for flags in (["--dry-run"], []))
    lines = [sum(int(last or first) - int(first) + 1 for first, last in
                 re.findall(r"import: lines? (\d+)(?: to (\d+))?: ", run.stderr.decode())) for run in (dry, real)]
    assert (dry.returncode, real.returncode) == (1, 1) and lines == [len(rows) - 3] * 2


def test_dry_run_needs_no_node():
    run = quipu("import", "--dry-run", "--node", f"127.0.0.1:{free_port()}", stdin=None, input=b"a,1")
    assert (run.returncode, run.stdout) == (0, b"1 would be added\n") and b"not checked against the node" in run.stderr


@pytest.mark.parametrize("kind", TYPES)
def test_rows_do_not_undo_each_other_silently(node, load, kind):
    rows = {}
    for other in TYPES:
        create(node.redis(), other, "k")
        rows[other], = dump(node)
        node.redis().flushall()
    for other in TYPES:
        run = load(rows[kind] + "\n" + rows[other])
        if kind == other == "set":
            assert (run.returncode, run.stderr) == (0, b"")
            node.redis().flushall()
            continue
        assert b"line 2: " in run.stderr and b"in line 1" in run.stderr, run
        assert (run.returncode == 0) == (agree(kind, other) and kind != "meter")
        assert run.returncode == 1 or b"overwritten by a later row: 1" in run.stdout
        node.redis().flushall()


@pytest.mark.parametrize("kind", TYPES)
def test_a_missing_column_empties_nothing(node, load, kind):
    create(node.redis(), kind, "k")
    field = {"meter": f"hour:{TODAY - DAY}", "hash": "f", "zset": "m"}.get(kind, "")
    header = "name,value,type" if kind == "set" else "name,value,type,field"
    for data in (f"{header}\nk,,{kind},{field}", json.dumps({"name": "k", "type": kind, "field": field or None})):
        assert load(data).returncode == 1


def test_buckets_that_a_meter_cannot_keep_together(node, load):
    day, hour = TODAY - 10 * DAY, TODAY - 5 * DAY
    for pair in ([("day", day, 5), ("hour", day - 17 * DAY, 2)], [("day", day, 5), ("minute", day + HOUR, 2)],
                 [("hour", hour, 5), ("minute", hour - MINUTE, 2)], [("hour", hour, 100), ("hour", hour, 50)]):
        for rows in (pair, pair[::-1]):
            run = load(buckets(*rows))
            assert run.returncode == 1 and b"line 3: " in run.stderr and b"line 2" in run.stderr
    rows = [("minute", NOW, 1), ("day", day, 2), ("hour", day + DAY, 4), ("hour", TODAY - 2 * HOUR, 8)]
    for ordered in (rows, rows[::-1]):
        assert load(buckets(*ordered)).stderr == b"" and total(node) == b"15"


def test_a_live_meter_keeps_its_detail(node, load):
    for at in (TODAY - 5 * DAY, NOW):
        node.redis().execute_command("QUIPU.RECORD", "m", 1, "AT", at)
    for kind, start in (("day", TODAY - 5 * DAY), ("day", TODAY - 3 * DAY), ("hour", NOW // HOUR * HOUR)):
        run = load(buckets((kind, start, 9)))
        assert run.returncode == 1 and b"line 2: " in run.stderr and b"would lose its shorter buckets" in run.stderr
    assert b"in the future" in load(buckets(("minute", TODAY + 3 * DAY, 1))).stderr
    run = load(buckets(("day", 1000 * DAY, 1), ("day", TODAY - 6 * DAY, 10), ("hour", TODAY - 4 * DAY, 20)))
    assert run.returncode == 0 and b"1 meter bucket beyond the node's retention" in run.stderr and total(node) == b"32"


def test_buckets_that_the_meter_has_merged(node, load):
    """The 1,440 minutes of an old export are two batches of a pipe."""
    day = TODAY - 10 * DAY
    assert load(buckets(("day", day, 720))).returncode == 0
    assert b"only longer buckets" in load(buckets(("hour", day - DAY, 2))).stderr
    assert b"another sum" in load(buckets(("hour", day, 2))).stderr
    data = buckets(*(("minute", day + at * MINUTE, "0.5") for at in range(1440)))
    assert load(data).stderr == b""
    out("import", "--types", "all", node=node, stdin=None, input=data.encode())
    assert total(node) == b"720"


@pytest.mark.parametrize("command", [command for kind in TYPES for command in LARGE[kind]], ids=str)
def test_large_keys_cause_no_eviction(node, tmp_path, command):
    def write(name: str, size: int) -> None:
        source.execute_command(command[0], name, *(b"x" * size if word is None else word for word in command[1:]))

    with source_server(tmp_path, "--user", "unsized", "on", ">secret", "~*", "+@all", "-memory") as (source, url):
        for at in range(60):
            write(f"large:{at}", 400000)
        write("small", 10)
        is_copied = command in (("SET", None), ("HSET", "f", None))
        for user in ("unsized", "all"):
            if user == "all" and command != ("HSET", None, 1):
                write("huge", 20 << 20)
            result, sent = dry_run_near_maxmemory(node, source, as_user(url, user), "--types", "all")
            source.config_set("maxmemory", 0)
            assert sum(result[kind] for kind in ("strings", "hashes", "zsets", "sets")) == (61 if is_copied else 1)
            assert sent < 61 * 400000
