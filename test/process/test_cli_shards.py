# SPDX-License-Identifier: Apache-2.0
"""The CLI on a sharded cluster: through any node it sees all keys, and says so when a shard is missing."""
import json
import queue
import re
import shutil
import signal
import subprocess
import threading
import time

import pytest

from certificates import Authority, Visitor
from cluster import QUIPU, ROOT, clean_environment, wait_digests, wait_mesh
from releases import release
from sharding import SLOTS, Shard, all_nodes, new_shards, run_shards, start_shards
from support.all_types import contents, fill
from support.cli import run_quipu
from test_cli import Stub, fails, http, out, quipu
from waiting import SLOW, eventually

DAY_MS = 86400000
YESTERDAY_MS = (int(time.time() * 1000) // DAY_MS - 1) * DAY_MS
YESTERDAY = ("--from", YESTERDAY_MS, "--to", YESTERDAY_MS + DAY_MS)
TYPES = re.search(r'DATA_TYPE_NAMES "(.*)"', (ROOT / "src/command/data_type.h").read_text())[1].split(", ")


@pytest.fixture
def shards(cluster):
    return start_shards(cluster, 3, 1)


def label(shard) -> str:
    return f"{shard.first}-{shard.last}"


def owner(shards, key):
    return next(shard for shard in shards if shard.owns(key)).nodes[0]


def reshard(*words, node) -> str:
    """An import that succeeds, and warns of nothing but undrained counts."""
    run = quipu("import", *words, node=node)
    assert run.returncode == 0 and all(b"undrained counts" in line for line in run.stderr.splitlines()), run
    return run.stdout.decode()


def table(text: str) -> dict:
    rows = [line.split("\t") for line in text.splitlines()]
    assert len({row[0] for row in rows}) == len(rows), "a name is repeated"
    return {row[0]: row[1] for row in rows}


def events_file(tmp_path, count: int):
    rows = "".join(f"m{at % 30},2,{YESTERDAY_MS + at},e{at}\n" for at in range(count))
    (tmp_path / "events.csv").write_text("name,amount,time,id\n" + rows)
    return tmp_path / "events.csv"


class Watch:
    def __init__(self, node, *words):
        self.process = subprocess.Popen([QUIPU, "watch", *words, "--node", node.id], stdout=subprocess.PIPE,
                                        stderr=subprocess.DEVNULL, env=clean_environment(), text=True)
        self.lines = queue.Queue()
        threading.Thread(target=lambda: [self.lines.put(line) for line in self.process.stdout], daemon=True).start()

    def expect(self, *lines: str) -> None:
        missing = set(lines)
        while missing:
            missing.discard(self.lines.get(timeout=20 * SLOW).rstrip("\n"))

    def __enter__(self):
        return self

    def __exit__(self, *_rest):
        self.process.kill()
        self.process.wait()


def test_every_subcommand_is_accounted_for():
    """A new subcommand needs a decision about shards, and a test here."""
    by_key = "get incr set del del-hash explain record budget"
    all_shards = "list hashes usage watch top import export status verify backup forget accept-usage ledger"
    one_node = "drain bench peers join leave"
    offline = "serve restore check hash-password create-token help"
    listed = re.findall(r'^    \{ "([a-z-]+)", ', (ROOT / "src/cli/dispatch.c").read_text(), re.M)
    assert sorted(listed) == sorted(f"{by_key} {all_shards} {one_node} {offline}".split())


def test_keys_go_to_their_shards(shards):
    node, names = shards[0].nodes[0], [shard.key() for shard in shards]
    for shard, name in zip(shards, names):
        fields, meter = shard.key("h"), shard.key("m")
        assert out("set", name, 5, node=node) == "5\n"
        assert [quipu("incr", name, 2, "--id", "a", node=node).stdout for _ in range(2)] == [b"7\n"] * 2
        assert out("incr", name, "0.5", node=node) == "7.5\n" and out("incr", name, node=node) == "8.5\n"
        assert "8.5" in out("explain", name, node=node)
        assert out("incr", "--hash", fields, "f", 3, node=node) == "3\n"
        assert out("list", "--hash", fields, node=node) == out("get", fields, "--types", "all", node=node) == "f\t3\n"
        assert "hash" in out("explain", fields, node=node) and out("del-hash", fields, node=node) == ""
        out("record", meter, 4, "--at", YESTERDAY_MS, node=node)
        assert sorted(shard.nodes[0].redis().keys()) == [name.encode(), meter.encode()]
    assert table(out("get", *names, node=node)) == dict.fromkeys(names, "8.5")
    assert shards[1].nodes[0].id in fails(1, "drain", names[1], node=node)
    assert out("del", *names, node=node) == "" and "no counter" in fails(1, "get", names[2], node=node)


def test_listings_and_reports_cover_all_shards(shards, tmp_path):
    node, counters = shards[1].nodes[0], {f"c{at}": str(at + 1) for at in range(4000)}
    (tmp_path / "rows").write_text("".join(f"{name},{value}\n" for name, value in counters.items()))
    assert out("import", tmp_path / "rows", node=node) == "4000 were added\n"
    assert table(out("list", node=node)) == counters
    exported = out("export", "--format", "tsv", node=node)
    assert table(exported) == {"name": "value", **counters}
    for shard in shards:
        shard.nodes[0].redis().hset(shard.key("h"), "f", 1)
    assert table(out("hashes", node=node)) == {shard.key("h"): "1" for shard in shards}
    assert quipu("list", node=node).stderr.count(b"hashes are not shown") == 1

    for expected in ({"recorded": 12000, "duplicate": 0}, {"recorded": 0, "duplicate": 12000}):
        report = json.loads(quipu("record", "--file", events_file(tmp_path, 12000), "--json", node=node).stdout)
        assert {name: report[name] for name in expected} == expected
    rows = json.loads(out("usage", *YESTERDAY, "--complete", "--by", "day", "--json", node=node))
    assert [(row["name"], row["amount"], row["complete"]) for row in rows] == \
        [(name, 800, True) for name in sorted(f"m{at}" for at in range(30))]

    status = json.loads(out("status", "--json", "--check", node=node))["shards"]
    assert [(item["first"], item["report"]["node"]) for item in status] == [(s.first, s.nodes[0].id) for s in shards]
    assert re.findall("^shard (.*)", out("status", node=node), re.M) == [label(shard) for shard in shards]
    assert json.loads(out("verify", "--json", node=node))["equal"] is True
    assert out("verify", node=node).splitlines()[-1].startswith("equal")


def test_top_ranks_across_shards(shards):
    names = [f"t{at}" for at in range(30)]
    for at, name in enumerate(names):
        for _ in range(at // 2 + 1):
            owner(shards, name).redis().incr(name)
    ranked = [key for shard in shards for key in shard.nodes[0].http.get("/v1/top").json["keys"]]
    expected = [key["name"] for key in sorted(ranked, key=lambda key: (-key["requests"], key["name"]))][:20]
    assert all(any(shard.owns(name) for name in expected) for shard in shards)
    assert [row["name"] for row in json.loads(out("top", "--json", node=shards[0].nodes[0]))] == expected

    clients = {shard.key(): shard.nodes[0].redis() for shard in shards}
    with subprocess.Popen([QUIPU, "top", "--sort", "change", "--json", "--node", shards[0].nodes[0].id],
                          stdout=subprocess.PIPE, env=clean_environment()) as top:
        eventually(lambda: all([client.incr(name) for name, client in clients.items()]) and top.poll() is not None,
                   20, "top ends")
        assert top.returncode == 0 and {row["name"] for row in json.load(top.stdout)} == set(clients)


def test_import_names_refused_lines_across_shards(shards, tmp_path):
    names = [shard.key() for shard in shards]
    shards[2].nodes[0].redis().hset(names[2], "f", 1)
    (tmp_path / "rows").write_text("".join(f"{name},1\n" for name in reversed(names)))
    run = quipu("import", tmp_path / "rows", "--set", node=shards[0].nodes[0])
    assert run.returncode == 1 and f"line 1: {names[2]} ".encode() in run.stderr and b"nothing was" in run.stderr
    run = quipu("import", tmp_path / "rows", node=shards[0].nodes[0])
    assert run.returncode == 1 and f"line 1: {names[2]} ".encode() in run.stderr and b"--skip 3" in run.stderr
    assert [shard.nodes[0].count(name) for shard, name in zip(shards[:2], names)] == [1, 1]


def test_bench_measures_one_shard_and_says_so(shards):
    run = quipu("bench", "--seconds", 1, "--connections", 1, "--json", node=shards[2].nodes[0])
    assert run.returncode == 0 and f"only shard {label(shards[2])}".encode() in run.stderr, run
    assert json.loads(run.stdout)["increments"] > 0 and out("list", node=shards[0].nodes[0]) == ""


def test_one_node_down_then_a_whole_shard(cluster, tmp_path):
    near, far = shards = start_shards(cluster, 2, 2, *cluster.QUICK)
    node, names = near.nodes[0], [shard.key() for shard in shards]
    (tmp_path / "rows").write_text("".join(f"{name},1\n" for name in names))
    out("import", tmp_path / "rows", node=node)
    wait_digests(far.nodes)
    lost = far.primary()
    [spare] = [other for other in far.nodes if other is not lost]
    events = events_file(tmp_path, 60).read_bytes().splitlines(keepends=True)
    with Watch(node, *names) as watch, Watch(node, names[1]) as far_watch, \
            subprocess.Popen([QUIPU, "record", "--file", "-", "--format", "csv", "--node", node.id], bufsize=0,
                             stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, env=clean_environment()) as record:
        record.stdin.write(b"".join(events[:31]))
        eventually(lambda: len(quipu("usage", *YESTERDAY, "--partial", node=node).stdout.splitlines()) == 30, 10,
                   "half is recorded")
        watch.expect(*(f"{name}\t1" for name in names))
        far_watch.expect(f"{names[1]}\t1")
        lost.kill()
        assert out("incr", names[1], node=node) == "2\n"
        watch.expect(f"{names[1]}\t2")
        record.communicate(b"".join(events[31:]), timeout=30 * SLOW)
        assert record.returncode == 0
    assert table(out("list", "k", node=node)) == {names[0]: "1", names[1]: "2"}
    assert len(out("export", "--match", "k*", node=node).splitlines()) == 2
    assert f"shard {label(far)}" in fails(1, "usage", *YESTERDAY, "--complete", "--timeout", "1ms", node=node)
    assert json.loads(quipu("verify", "--json", node=node).stdout)["equal"] is False
    assert [shard["report"] for shard in json.loads(out("accept-usage", "--json", node=node))["shards"]] == [{}, {}]
    assert "no shard has" in fails(1, "forget", "localhost:1", node=node)
    eventually(lambda: quipu("forget", lost.id, node=node).returncode == 0, 10, "the member is forgotten")
    assert list(table(quipu("usage", *YESTERDAY, node=node).stdout.decode()).values()) == ["4"] * 30

    spare.kill()
    message = f"no node of shard {label(far)} responds"
    assert out("get", names[0], node=node) == "1\n"
    for words in (["get", names[1]], ["incr", names[1]], ["list", "k"], ["hashes"], ["status"], ["verify"], ["export"],
                  ["watch"], ["top", "--sort", "change"], ["import", tmp_path / "rows"], ["backup", tmp_path / "b"],
                  ["record", "--file", tmp_path / "events.csv"], ["import", f"redis://{node.id}"],
                  ["usage", *YESTERDAY, "--timeout", "1ms"]):
        run = quipu(*words, node=node)
        assert run.returncode == 1 and message in run.stderr.decode(), run
    assert node.count(names[0]) == 1 and not list(tmp_path.glob("b*"))
    assert json.loads(quipu("status", "--json", node=node).stdout)["shards"][1]["report"] is None
    for words in (["usage", *YESTERDAY, "--partial"], ["usage", "--last", "3d"], ["top"]):  # they print the other shard
        run = quipu(*words, "--json", node=node)
        assert run.returncode == 1 and message in run.stderr.decode(), run
        assert json.loads(run.stdout) and not any(row.get("complete") for row in json.loads(run.stdout))


def test_check_of_a_backup(shards, tmp_path):
    archive = tmp_path / "all.tar"
    out("backup", archive, node=shards[0].nodes[0])
    labels = [label(shard) for shard in shards]
    assert [line.split()[-1] for line in out("check", archive).splitlines()] == labels
    assert [report["shard"] for report in json.loads(out("check", "--json", archive))["shards"]] == labels
    whole = archive.read_bytes()
    second = whole.index(f"shard-{labels[1]}.tar".encode())
    for content, cause, reports in [(whole[:-3000], f"shard-{labels[2]}.tar: the backup is truncated", 2),
                                    (whole[:second], "truncated", 1),
                                    (whole[:second] + bytes(512) + whole[second + 512:], "lacks a shard", 1),
                                    (whole[:1024] + b"x" * 300 + whole[1324:], f"shard-{labels[0]}.tar: ", 2)]:
        archive.write_bytes(content)
        run = run_quipu("check", archive)
        assert run.returncode == 1 and cause in run.stderr and run.stdout.count("; cluster ") == reports, run


def test_backup_and_restore(cluster, shards, tmp_path):
    names, archive = [shard.key() for shard in shards], tmp_path / "all.tar"
    for name in names:
        out("incr", name, 3, node=shards[0].nodes[0])
    assert json.loads(out("backup", archive, "--json", node=shards[0].nodes[0]))["bytes"] == archive.stat().st_size
    assert subprocess.check_output(["tar", "tf", archive], text=True).split() == \
        [f"shard-{label(shard)}.tar" for shard in shards]
    for words in ([], ["1-2"]):
        assert ", ".join(map(label, shards)) in fails(1, "restore", archive, tmp_path / "none", *words)
    assert "truncated" in fails(1, "restore", "-", tmp_path / "none", label(shards[2]), stdin=None,
                                input=archive.read_bytes()[:-3000])
    assert not (tmp_path / "none").exists()
    restored = new_shards(cluster, 3, 1)
    for shard in shards:
        shard.nodes[0].kill()
    out("restore", "-", restored[0].nodes[0].data, label(restored[0]), stdin=None, input=archive.read_bytes())
    for shard in restored[1:]:
        out("restore", archive, shard.nodes[0].data, label(shard))
    run_shards(restored)
    assert table(out("list", node=restored[2].nodes[0])) == dict.fromkeys(names, "3")


def test_login_reaches_every_shard(cluster, tmp_path):
    users = tmp_path / "users"
    for name, *rights in (("root", "admin"), ("web", "reader", "k")):
        (tmp_path / name).write_text(quipu("create-token", users, name, *rights).stdout.decode())
    (tmp_path / "secret").write_text("s" * 32)
    shards = new_shards(cluster, 2, 1, "--users-file", users, "--peer-secret-file", tmp_path / "secret")
    node, (user, password) = shards[0].nodes[0], (tmp_path / "root").read_text().strip().split(".", 1)
    for member in all_nodes(shards):
        member.login = (user, password)
        member.http = member.new_http()
    run_shards(shards)
    for name in [shard.key(prefix) for shard in shards for prefix in "kx"]:
        out("incr", name, "--id", "a", "--token-file", tmp_path / "root", node=node)
    visible = {shard.key(): "1" for shard in shards}
    assert table(out("list", "--token-file", tmp_path / "web", node=node)) == visible
    assert "401" in fails(1, "list", node=node)
    target, login = cluster.new().start(), (tmp_path / "web").read_text().strip().replace(".", ":", 1)
    assert json.loads(reshard(f"redis://{login}@{node.id}", "--json", node=target))["recent_ids"] == 2
    assert table(out("list", node=target)) == visible


def test_certificate_of_every_shard_is_checked(cluster, tmp_path):
    authority = Authority(tmp_path)
    pair, other = authority.vouch("node"), authority.vouch("other", "serverAuth", "DNS:other.example")
    near, far = shards = new_shards(cluster, 2, 1, "--tls-cert", pair.cert, "--tls-key", pair.key,
                                    "--tls-ca", authority.ca)
    for node in all_nodes(shards):
        node.visitor = Visitor(authority)
        node.http = node.new_http()
    run_shards(shards)
    words = ("incr", far.key(), "--tls-ca", authority.ca)
    assert out(*words, node=near.nodes[0]) == "1\n"
    shutil.copy(other.cert, pair.cert)
    shutil.copy(other.key, pair.key)
    far.nodes[0].process.signal(signal.SIGHUP)
    eventually(lambda: far.nodes[0].log_lines("SIGHUP: certificates reloaded"), 5)
    assert f"TLS handshake with {far.nodes[0].id} failed" in fails(1, *words, node=near.nodes[0])


@pytest.mark.parametrize("second", [{"first": 9}, {"last": 16382}, {"last": 16384}, {"nodes": []}, {"nodes": [5]},
                                    {"nodes": ["localhost:1,localhost:2"]}, {"nodes": ["ann@localhost:1"]}])
def test_malformed_map(second):
    items = [{"first": 0, "last": 7, "nodes": ["localhost:1"]},
             {"first": 8, "last": 16383, "nodes": ["localhost:1"], **second}]
    with Stub(http(json.dumps({"shards": items}).encode())) as stub:
        assert "unexpected response" in fails(1, "list", node=stub)


def test_redirect_is_not_followed_outside_the_map(cluster):
    other = cluster.new().start()
    head = f"HTTP/1.1 307 Moved\r\nLocation: http://{other.id}/v1/counters/a/increment\r\n".encode()
    with Stub(http(b"{}", head)) as stub:
        assert "307" in fails(1, "incr", "a", node=stub)
    assert other.redis().dbsize() == 0


# --- changing the number of shards

SCRIPT = "return redis.call('INCREX', KEYS[1], 'BYINT', 4, 'ID', 'by script')"


def send_with_ids(shards) -> None:
    """Every kind of write that has an id. A second call must change nothing."""
    for at in range(300):
        owner(shards, f"n{at % 9}").redis().execute_command("INCREX", f"n{at % 9}", "BYINT", at, "ID", at, "EX", 900,
                                                            "ENX")
    for at in range(6):
        def run(key, command, *words):
            owner(shards, f"{key}{at}").redis().execute_command(command, f"{key}{at}", *words)
        run("price", "INCREX", "BYFLOAT", "0.25", "ID", "a")
        run("gone", "INCREX", "BYINT", 1, "ID", "a")
        run("retyped", "INCREX", "BYINT", 1, "ID", "a")
        run("meter", "QUIPU.RECORD", "1.5", "ID", "untimed")
        run("meter", "QUIPU.RECORD", 2, "AT", YESTERDAY_MS, "ID", "timed")
        run("gone-meter", "QUIPU.RECORD", 1, "ID", "a")
        owner(shards, f"script{at}").redis().eval(SCRIPT, 1, f"script{at}")
        assert quipu("incr", f"http{at}", "--id", "a", "--db", 3, node=shards[0].nodes[0]).returncode == 0


def exported(node) -> list:
    """Without the times, which a copy shifts, and with a meter's ids in whatever periods it keeps them."""
    rows = [json.loads(line) for line in out("export", "--types", "all", node=node).splitlines()]
    kept = [row for row in rows if not row.get("field", "").startswith("ids:") and row.get("type") != "hyperloglog"]
    return sorted(json.dumps({**row, "expires_at_ms": "expires_at_ms" in row}) for row in kept)


def expiry_times(shards) -> dict:
    clients = [shard.nodes[0].redis() for shard in shards]
    return {key: client.pexpiretime(key) for client in clients for key in client.keys()}


def test_resharding_keeps_types_ttls_and_ids(cluster):
    first = [Shard(0, SLOTS - 1, [cluster.new().start()])]
    three, two, one = [start_shards(cluster, count, 1) for count in (3, 2, 1)]
    client = first[0].nodes[0].redis()
    fill(client)
    plain = contents(client)
    send_with_ids(first)
    for at in range(6):
        client.delete(f"gone{at}", f"gone-meter{at}", f"retyped{at}")
        client.hset(f"retyped{at}", "f", 1)
    for name in ("meter0", "price0"):
        assert client.pexpire(name, 900000)
    expected, times = exported(first[0].nodes[0]), expiry_times(first)
    with_ttl = {key["type"] for key in map(json.loads, out("list", "--types", "all", "--json", node=first[0].nodes[0])
                                           .splitlines()) if "name" in key and times[key["name"].encode()] > 0}
    assert with_ttl == set(TYPES)

    for source, target, runs in ((first, three, 1), (three, two, 2), (three, one, 1)):
        for db in (0, 3) * runs:
            reshard(f"redis://{source[-1].nodes[0].id}/{db}", "--types", "all", node=target[0].nodes[0])
        send_with_ids(target)
        assert exported(target[0].nodes[0]) == expected
        assert expiry_times(target) == pytest.approx(times, abs=30000)
        for name in (b"few", b"many"):
            copy = owner(target, name).redis()
            assert (copy.pfcount(name), copy.get(name)[16:]) == plain[name]
        assert "another" in fails(1, "incr", "n1", 77, "--id", 1, node=target[0].nodes[0])


def test_ids_that_two_nodes_import_are_not_corrected(cluster):
    """The import is repeated on another node, which has not heard of the first run. A retry on a third is corrected."""
    source, *targets = [cluster.new().start() for _ in range(4)]

    def send(node) -> None:
        node.redis().execute_command("INCREX", "hits", "BYINT", 5, "ID", "a")
        node.redis().execute_command("QUIPU.RECORD", "meter", 5, "ID", "a")
    send(source)
    for target in targets[:2]:
        out("import", f"redis://{source.id}", "--types", "all", node=target)
    targets[2].redis().execute_command("INCREX", "hits", "BYINT", 5, "ID", "a")
    for target in targets[1:]:
        out("join", target.id, node=targets[0])
    wait_mesh(targets)
    eventually(lambda: targets[0].count("hits") == 5 and all(node.metric("quipu_duplicates_waiting") == 0
                                                             for node in targets), 20, "the retry is corrected")
    wait_digests(targets)
    targets[0].kill()
    targets[0].start().wait_ready()
    for target in targets:
        send(target)
        assert target.count("hits") == 5
        assert table(quipu("usage", "--last", "1h", node=target).stdout.decode()) == {"meter": "5"}
    assert sum(node.metric("quipu_duplicates_corrected_total") for node in targets) <= 1


def test_imported_event_is_a_replay_at_any_time_until_its_meter_is_deleted(cluster):
    source, target = cluster.new().start(), cluster.new().start()

    def record(node, event, *at):
        return node.redis().execute_command("QUIPU.RECORD", "m", 5, *(("AT", *at) if at else ()), "ID", event)
    assert record(source, "resent", YESTERDAY_MS + 1) == record(source, "deleted", YESTERDAY_MS) == 1
    source.redis().delete("m")
    assert record(source, "a", YESTERDAY_MS) == record(source, "resent", YESTERDAY_MS + 7200000) == 1
    for _ in range(2):
        out("import", f"redis://{source.id}", "--types", "all", node=target)
    target.kill()
    target.start().wait_ready()
    for node in source, target:
        for event in "a", "resent":
            assert [record(node, event, *at) for at in ([YESTERDAY_MS], [YESTERDAY_MS - DAY_MS], [])] == [0] * 3
        assert record(node, "deleted", YESTERDAY_MS) == 1
        assert table(quipu("usage", "--last", "4d", node=node).stdout.decode()) == {"m": "15"}
        node.redis().delete("m")
        assert record(node, "a", YESTERDAY_MS + 1) == record(node, "resent", YESTERDAY_MS + 7200000) == 1


def test_import_fails_if_the_source_cannot_give_its_ids(cluster):
    source, target = cluster.new(), cluster.new().start()
    source.program = release("0.4.0")
    source.start().redis().incr("hits")
    result = quipu("import", f"redis://{source.id}", node=target)
    assert result.returncode == 1 and b"QUIPU.RECEIPTS" in result.stderr


def test_resharding_warns_until_the_source_is_drained(cluster, shards):
    source, target = cluster.new().start(), shards[0].nodes[0]
    client = source.redis()
    assert client.incrby("usage", 7) and client.set("limit", 1, ex=600)
    for words in ["--dry-run"], []:
        result = quipu("import", f"redis://{source.id}", "--json", *words, node=target)
        [warning] = json.loads(result.stdout)["warnings"]
        assert result.returncode == 0 and "1 counter without a TTL may hold undrained counts" in warning
    assert b"undrained" in quipu("import", f"redis://{target.id}", "--dry-run", node=source).stderr
    assert client.execute_command("QUIPU.DRAIN", "usage")[3] == 7
    out("import", f"redis://{source.id}", node=target)


def test_import_warns_of_uncorrected_duplicates(cluster):
    a, b, c = cluster.start(3, *cluster.QUICK)
    target = cluster.new().start()

    def warnings() -> list[str]:
        return json.loads(quipu("import", f"redis://{a.id}", "--json", node=target).stdout).get("warnings", [])
    c.kill()
    a.kill()
    b.redis().execute_command("INCREX", "hits", "BYINT", 5, "ID", "retried")
    b.kill()
    a.start().redis().execute_command("INCREX", "hits", "BYINT", 5, "ID", "retried")
    b.start()
    eventually(lambda: a.count("hits") == 10 and a.metric("quipu_duplicates_waiting") == 1, 20, "a duplicate waits")
    assert ["not corrected yet" in warning for warning in warnings()] == [True]
    c.start()
    eventually(lambda: a.metric("quipu_duplicates_waiting") == 0, 20, "the duplicate is corrected")
    assert warnings() == [] and target.count("hits") == 5


def test_bad_receipts_are_refused(cluster):
    client = cluster.new().start().redis()
    for words in (("QUIPU.RECEIPTS", -1), ("QUIPU.ADDRECEIPT", "a", "short", 1), ("QUIPU.ADDRECEIPT", "a", "x" * 13, 1),
                  ("QUIPU.ADDRECEIPT", "a", "x" * 12, "one"),
                  *(("QUIPU.ADDRECEIPT", "a", b"x" * 12 + b"day:2026-01-01\0" + end, 1) for end in (b"", b"x" * 10))):
        with pytest.raises(Exception, match="cursor|receipt"):
            client.execute_command(*words)
    assert client.dbsize() == 0
    client.mset({"a": 1, "b": 1})
    tag = client.scan(0, count=1)[0] % (1 << 20)
    assert client.execute_command("QUIPU.RECEIPTS", (1 << 44) + ((2 ** 63 - 1) << 20 | tag)) == [b"0", []]
