# SPDX-License-Identifier: Apache-2.0
"""Hashes and databases beyond single replies, which test_same_as_redis.py compares: clusters, disks, HTTP, the CLI."""
import shutil
import socket
import struct
import subprocess
import threading

import pytest
import redis

from cluster import QUIPU, Cluster, clean_environment, wait_digests, wait_mesh
from events import Watch
from raw_resp import Raw, read_reply
from support.cli import output_at as quipu
from waiting import eventually


def test_increments_add_up_and_survive_backup_and_restore(cluster):
    nodes = cluster.start(3, *Cluster.QUICK)
    longest = b"\xf5" * 1024
    for number, node in enumerate(nodes):
        node.wait_ready()
        for field in (b"shared", longest, number):
            node.redis(db=3).hincrby(longest, field, 2)
        node.redis(db=4).incr(longest)
    assert nodes[0].redis(db=3).expireat(longest, 4102444800)
    expected = {b"shared": b"6", longest: b"6", b"0": b"2", b"1": b"2", b"2": b"2"}
    eventually(lambda: all(node.redis(db=3).hgetall(longest) == expected for node in nodes), 10)
    wait_digests(nodes)
    quipu(nodes[1], "verify")
    quipu(nodes[1], "backup", cluster.folder / "backup.tar")
    for node in nodes:
        node.kill()
    node = nodes[1]
    shutil.rmtree(node.data)
    quipu(node, "restore", cluster.folder / "backup.tar", node.data)
    quipu(node, "check", node.data)
    client = node.start().redis(db=3)
    assert client.hgetall(longest) == expected and client.expiretime(longest) == 4102444800
    assert client.info("keyspace") == {"db3": {"keys": 1, "expires": 1, "avg_ttl": 0},
                                       "db4": {"keys": 1, "expires": 0, "avg_ttl": 0}}
    with pytest.raises(redis.ResponseError, match="hash field must be at most 1024 bytes"):
        client.hincrby("h", longest + b"x")


def test_a_counter_hides_a_hash_of_the_same_name(cluster):
    one, other = nodes = [cluster.new(*Cluster.QUICK).start() for _ in range(2)]
    one.redis().hincrby("k", "f", 1)
    other.redis().incrby("k", 7)
    assert one.http.post("/join", {"id": other.id}).status == 200
    wait_mesh(nodes)
    wait_digests(nodes)
    for client in (one.redis(), other.redis()):
        assert (client.get("k"), client.keys(), client.dbsize()) == (b"7", [b"k"], 1)
        with pytest.raises(redis.ResponseError, match="WRONGTYPE"):
            client.hincrby("k", "f", 1)
    assert other.redis().delete("k") == 1
    eventually(lambda: one.redis().dbsize() == 0)


def test_scans_return_what_exists_throughout_once(cluster):
    node = cluster.new("--data-dir", "none").start()
    client = node.redis(decode_responses=True)
    names = [f"s{number}" for number in range(3000)]
    client.hset("big", mapping={prefix + name: 1 for name in names for prefix in ("", "gone-")})
    for name in names[:300]:
        client.hset(name, mapping={"a": 1, "b": 2})
    seen = []
    for name, _ in client.hscan_iter("big", match="s*"):
        seen.append(name)
        client.pipeline().hdel("big", f"gone-{name}").hincrby("big", f"new-{name}").execute()
    assert sorted(seen) == sorted(names)
    assert sorted(client.scan_iter(match="s*")) == sorted(names[:300]) and client.dbsize() == 301
    assert sorted(quipu(node, "list", "--hash", "big", "s").splitlines()) == sorted(f"{name}\t1" for name in names)


def test_notifications_are_those_of_redis(cluster, redis_port):
    node = cluster.new("--data-dir", "none").start()
    steps = {"HINCRBY h f 1": "new hincrby", "HSET h g 1": "hset", "EXPIRE h 100": "expire", "HINCRBY h i 1": "hincrby",
             "PERSIST h": "persist", "HDEL h f": "hdel", "DEL h": "del", "HSET h f 1": "new hset",
             "PEXPIRE h 1000": "expire expired", "INCR h": "new incrby"}
    for host, port in (("127.0.0.1", redis_port), (node.host, node.port)):
        server, listener = Raw(host, port), Raw(host, port)
        server.ask_all([("FLUSHALL",), ("CONFIG", "SET", "notify-keyspace-events", "KAn")])
        listener.ask("SUBSCRIBE", "__keyspace@12__:h")
        server.ask_all([("INCR", "h"), ("SELECT", "12")])
        for command, events in steps.items():
            server.ask(*command.split())
            assert [read_reply(listener.stream).split()[-1].decode() for _ in events.split()] == events.split(), command
        server.close()
        listener.close()


def test_http(cluster):
    node = cluster.new("--data-dir", "none").start()
    http, path = node.http, "/v1/hashes/a%2Fb/fields/%FF"
    with Watch(node, name="a/b", prefix="a", db=2) as watch:
        assert watch.next().data["exists"] is False
        node.redis().incr("a/b")
        first = http.post(f"{path}/increment?db=2", {"delta": 5, "ttl_ms": 100000}).json
        summary = {"name": "a/b", "length": 1, "expires_at_ms": first["expires_at_ms"]}
        event = watch.next()
        assert (event.kind, event.data) == ("hash", summary)
    assert http.post(f"{path}/increment?db=2", {"ttl_ms": 1, "only_new": True}).json["value"] == 6
    assert http("PUT", f"{path}?db=2", {"value": 0, "ttl_ms": 1}, {"If-None-Match": "*"}).status == 412
    assert http.get("/v1/hashes/a%2Fb?db=2").json == {
        **summary, "fields": [{"name_base64": "/w==", "value": 6, "value_string": "6"}]}
    assert http.get("/v1/hashes?db=2").json == {"hashes": [summary]}
    assert http.get("/v1/counters?db=2").json == {"counters": []}
    assert http.get("/v1/counters/a%2Fb").json["value"] == 1


def test_cli(cluster):
    node = cluster.new("--data-dir", "none").start()
    for words, output in (("incr --hash h f 2", "2\n"), ("set --hash h g 5", "5\n"), ("get --hash h f", "2\n"),
                          ("import", "1 was added\n"), ("hashes", "h\t2\n"), ("list", "c\t4\n"), ("drain c", "4\n"),
                          ("del --hash h f", ""), ("list --hash h", "g\t5\n"), ("del-hash h", ""), ("hashes", "")):
        assert quipu(node, *words.split(), "--db", 9, stdin="c\t4\n") == output, words
        assert node.redis().dbsize() == 0
    assert 'no field "f"' in quipu(node, "get", "--hash", "h", "f", status=1)
    assert "0 to 15" in quipu(node, "list", "--db", 16, status=2)
    assert "--db does not apply to verify" in quipu(node, "verify", "--db", 1, status=2)


def test_the_memory_limit_refuses_only_new_fields(cluster):
    client = cluster.new("--data-dir", "none").start().redis()
    client.hincrby("h", "old")
    client.config_set("maxmemory", 1)
    script = "return redis.call('hincrby', KEYS[1], ARGV[1], 1)"
    for write in (lambda field: client.hincrby("h", field), lambda field: client.eval(script, 1, "h", field),
                  lambda field: client.pipeline().hincrby("h", field).execute(),
                  lambda field: client.hset("h", mapping={field: 8, "old": len(field)})):
        write("old")
        with pytest.raises(redis.ResponseError, match="maxmemory"):
            write("unknown")
    assert client.hgetall("h") == {b"old": b"3"}


def test_watch_and_top_say_that_they_omit_hashes(cluster):
    node = cluster.new("--data-dir", "none").start()
    node.redis().hincrby("h", "f")
    for words in (["watch"], ["top", "--sort", "change"]):
        with subprocess.Popen(["timeout", "30", QUIPU, *words, "h", "--node", node.id], stderr=subprocess.PIPE,
                              env=clean_environment()) as process:
            warning = process.stderr.readline()
            process.terminate()
        assert b"hashes are not shown" in warning


def test_list_says_when_it_omits_hashes(cluster):
    node = cluster.new("--data-dir", "none").start()
    node.redis().pipeline().hincrby("h", "f").incr("c").execute()
    warning = "hashes are not shown"
    for words, output, warns in (("list", "c\t1\n", True), ("list h --json", "", True), ("list c", "c\t1\n", False),
                                 ("list --db 1", "", False), ("list --hash h", "f\t1\n", False),
                                 ("hashes", "h\t1\n", False)):
        run = subprocess.run([QUIPU, *words.split(), "--node", node.id], capture_output=True, text=True,
                             env=clean_environment(), timeout=60, check=True)
        assert (run.stdout, run.stderr.count(warning)) == (output, warns), words


def test_transaction_follows_select_after_its_client_disconnects(cluster):
    node = cluster.new("--data-dir", "none").start()
    client = Raw(node.host, node.port)
    client.ask("EVAL", "for i = 1, 20000 do redis.call('incr', i) end", 0)
    client.ask_all([("MULTI",), ("INCR", "begun"), *[("KEYS", "none*")] * 500, ("SELECT", 1), ("FLUSHDB",),
                    ("INCR", "ended")])
    client.send("EXEC")
    eventually(lambda: node.redis().exists("begun"), 10)
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()
    eventually(lambda: any(node.redis(db=db).exists("ended") for db in (0, 1)), 60)
    assert [node.redis(db=db).dbsize() for db in (0, 1)] == [20001, 1]


def test_transaction_follows_select_beyond_its_reply_limit(cluster):
    node = cluster.new("--data-dir", "none").start()
    echoes = [("ECHO", b"x" * 2**20)] * 65
    Raw(node.host, node.port).ask_all([("MULTI",), *echoes, ("SELECT", 1), ("INCR", "a"), ("EXEC",)])
    assert [node.redis(db=db).get("a") for db in (0, 1)] == [None, b"1"]


@pytest.mark.parametrize("increment", [
    lambda node: node.redis().hincrby("h", "f"),
    lambda node: node.redis(db=1).incr("a"),
    lambda node: node.http.post("/v1/hashes/h/fields/f/increment").json["value"],
    lambda node: node.http.post("/v1/counters/a/increment?db=1").json["value"],
])
def test_first_increment_waits_for_the_peers_of_a_new_node(cluster, increment):
    def attempt():
        peer = cluster.new("--data-dir", "none").start()
        peer.freeze()
        node = cluster.new("--data-dir", "none", peers=[peer]).start()
        thaw = threading.Timer(0.2, peer.thaw)
        thaw.start()
        try:
            return increment(node) == 1
        except (redis.RedisError, KeyError):
            return False  # on a busy machine, the peer can answer after the node has stopped waiting
        finally:
            thaw.join()
    assert any(attempt() for _ in range(5))


def test_first_use_with_a_member_never_met_succeeds(cluster):
    seed, down = cluster.start(2)
    down.increment()
    eventually(lambda: seed.count() == 1)
    down.kill()
    node = cluster.new(peers=[seed]).start()
    eventually(lambda: node.count() == 1)
    client = Raw(node.host, node.port)
    commands = [("MULTI",), ("HINCRBY", "h", "f", 1), ("SELECT", 1), ("INCR", "a"), ("EXEC",)]
    assert client.ask_all(commands)[-1] == b"*3\r\n:1\r\n+OK\r\n:1\r\n"


def test_recreated_hash_does_not_inherit_the_ttl_of_the_deleted_one(cluster):
    """The peer merges a field, in which a deleted entry has expired, before the deletion of the hash's TTL."""
    nodes = cluster.start(2)
    for node in nodes:
        node.wait_ready()
    keys = ("HINCRBY", "HSET")  # each is named after the command that writes it

    def run(node, *commands):
        batch = [command.format(key, write=key).split() for key in keys for command in commands]
        assert Raw(node.host, node.port).ask_all([*batch, ("WAIT", 1, 20000)])[-1] == b":1\r\n"
    run(nodes[1], "{write} {} f 1", "HSET {} other 1", "PEXPIRE {} 1000", "SET timer 1 PX 1000")
    run(nodes[0], "HDEL {} f", "EXPIRE {} 1000")
    eventually(lambda: not nodes[0].redis().exists("timer"))
    run(nodes[0], "HLEN {}")
    run(nodes[0], "DEL {}", "{write} {} f 1")
    wait_digests(nodes)
    assert [node.redis().ttl(key) for node in nodes for key in keys] == [-1] * 4


def test_restarted_node_does_not_renew_fields_by_an_outdated_ttl(cluster):
    nodes = up, down = cluster.start(2)
    down.wait_ready()
    commands = [command for key in ("kept", "recreated", "shortened")
                for command in (("HINCRBY", key, "f", 5), ("PEXPIRE", key, 1000), ("EXPIRE", key, 1000))]
    assert Raw(down.host, down.port).ask_all([("MULTI",), *commands, ("EXEC",), ("WAIT", 1, 20000)])[-1] == b":1\r\n"
    down.kill()
    client = up.redis()
    client.pipeline().delete("recreated").hincrby("recreated", "f").pexpire("shortened", 1000).execute()
    eventually(lambda: not client.exists("shortened"))
    down.start().wait_ready()
    wait_digests(nodes)
    for client in (node.redis() for node in nodes):
        assert (client.hget("kept", "f"), client.ttl("recreated"), client.exists("shortened")) == (b"5", -1, 0)


def test_concurrent_renewal_does_not_expire_a_recreated_hash(cluster):
    """The nodes run in turns, so one renews the old hash without knowing that the other has replaced it."""
    nodes = writer, renewer = cluster.start(2)
    for node in nodes:
        node.wait_ready()
    keys = ("incremented", "set", "expiring", "deleted")
    commands = [command for key in keys
                for command in (("HSET", key, "f", 5), ("PEXPIRE", key, 1500), ("EXPIRE", key, 1000))]
    batch = [("MULTI",), *commands, ("SET", "timer", 1, "PX", 1500), ("EXEC",), ("WAIT", 1, 20000)]
    assert Raw(renewer.host, renewer.port).ask_all(batch)[-1] == b":1\r\n"
    renewer.kill()
    pipeline = writer.redis().pipeline().delete(*keys).hincrby("incremented", "f", 7).hset("set", "f", 7)
    pipeline.hincrby("expiring", "f", 7).expire("expiring", 2000).execute()
    writer.kill()
    client = renewer.start().redis()
    eventually(lambda: not client.exists("timer"))
    assert [client.hget(key, "f") for key in keys] == [b"5"] * 4
    client.hincrby("deleted", "f", 7)  # survives the DEL, and must still expire
    writer.start().wait_ready()
    for client in (node.redis() for node in nodes):
        eventually(lambda: [client.ttl(key) for key in keys[:2]] == [-1, -1])
    wait_digests(nodes)
    for client in (node.redis() for node in nodes):
        assert [client.hget(key, "f") for key in keys] == [b"7"] * 4
        assert 0 < client.ttl("deleted") <= 1000 < client.ttl("expiring")
