# SPDX-License-Identifier: Apache-2.0
"""Collecting counts: one node reads and resets a key in a script or transaction while another adds to it."""
import itertools
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import pytest

from cluster import wait_digests, wait_mesh
from power import PoweredNode
from raw_resp import Raw
from support.levels import PATIENT, level, wait_exact
from waiting import eventually, pass_time

TYPE_TABLE = Path(__file__).resolve().parents[2] / "src/keyspace/key_type.h"
ROUNDS = 6


class Type(NamedTuple):
    """Commands with the key `k`. A write adds 1, or the new member `n`."""
    write: str
    read: str
    total: object  # of the reply to the read
    resets: tuple = ()  # besides those of any type


def number(reply):
    return int(reply or 0)


def sum_of_buckets(reply):
    return sum(map(int, reply[1][1::2]))


TYPES = {
    "COUNTER": Type("INCR k", "GET k", number, ("SET k 0", "GETDEL k", "GETSET k 0", "MSET k 0", "PEXPIRE k -1")),
    "HASH": Type("HINCRBY k f 1", "HGET k f", number, ("HDEL k f", "HSET k f 0")),
    "SORTED_SET": Type("ZINCRBY k 1 m", "ZSCORE k m", number,
                       ("ZREM k m", "ZADD k 0 m", "ZPOPMIN k", "ZREMRANGEBYRANK k 0 -1")),
    "SET": Type("SADD k n", "SCARD k", number, ("SPOP k 1000000",)),
    "METER": Type("QUIPU.RECORD k 1", "QUIPU.BUCKETS k 0", sum_of_buckets),
}
ANY_TYPE = ("DEL k", "UNLINK k", "RENAME k old", "SUNIONSTORE k empty", "FLUSHDB")
SKETCHES = {"HYPERLOGLOG"}  # a delete wins over a concurrent write, and takes all of it


def test_every_type_is_covered():
    names = re.search(r"enum key_type \{(.*?)\}", TYPE_TABLE.read_text(), re.S)[1]
    assert set(re.findall(r"KEY_(\w+)", names)) - {"TYPES"} == set(TYPES) | SKETCHES


def words(command, **replacements):
    return [replacements.get(word, word) for word in command.split()]


def lua(command, key):
    return ", ".join(key if word == "k" else repr(word) for word in command.split())


def by_script(client, read, reset, key="KEYS[1]"):
    source = f"""local found = redis.call({lua(read, key)})
        for i = 1, 500000 do end
        redis.pcall({lua(reset, key)})
        return found"""
    return client.eval(source, *([1, "k"] if key != "'k'" else [0]))


def by_script_without_keys(client, read, reset):
    return by_script(client, read, reset, "'k'")


def by_transaction(client, read, reset):
    pipeline = client.pipeline().execute_command(*words(read)).eval("for i = 1, 500000 do end", 0)
    return pipeline.execute_command(*words(reset)).execute(raise_on_error=False)[0]


def raw_client(node):
    client = node.redis(socket_timeout=60)
    client.response_callbacks.clear()
    return client


def collect_while_writing(writer, collector, kind, collect, reset):
    """Returns how much was written and how much was collected."""
    client, written, collected = raw_client(writer), 0, 0

    def collect_often():
        return sum(kind.total(collect(collector, kind.read, reset)) for _ in range(ROUNDS))

    with ThreadPoolExecutor() as pool:
        collecting = pool.submit(collect_often)
        while not collecting.done():
            client.execute_command(*words(kind.write, n=written))
            written += 1
        collected = collecting.result()
    assert client.execute_command("WAIT", 1, 30000) == 1
    return written, collected + kind.total(collect(collector, kind.read, "DEL k"))


@pytest.mark.parametrize("collect", [by_script, by_script_without_keys, by_transaction])
def test_a_reset_clears_only_what_the_script_or_transaction_could_read(cluster, collect):
    a, b = cluster.start(2, "--durability", "async", *PATIENT)
    collector, wrong = raw_client(a), {}
    for name, kind in TYPES.items():
        for reset in (*kind.resets, *ANY_TYPE):
            if reset == "FLUSHDB" and collect is by_transaction:
                continue  # it lets other clients and peers in
            written, collected = collect_while_writing(b, collector, kind, collect, reset)
            if collected != written:
                wrong[name, reset] = written, collected
            assert collector.execute_command("WAIT", 1, 30000) == 1
    assert wrong == {}


def start_endless_script(node, command):
    """Returns once it runs. Its connection is new, so it has a worker to itself. A write also holds up commits."""
    script = Raw(node.host, node.port)
    source = f"redis.call({lua(command, 'KEYS[1]')}) redis.log(redis.LOG_WARNING, 'looping') while true do end"
    script.send("EVAL", source, 1, "k")
    eventually(lambda: "looping" in node.log_text(), 10, "the script runs")
    return script


@pytest.mark.parametrize("command", ["GET k", "INCRBY k 0"])
def test_a_long_script_delays_only_the_merging(cluster, command):
    """The backlog exceeds the node's queue, and the script outlasts the peer timeout."""
    a, b = cluster.start(2, "--script-timeout-ms", 2500, "--heartbeat-ms", 100, "--peer-timeout-ms", 2000)
    writer, value = b.redis(), b"%d" + bytes(range(38, 256)) * 2000
    script = start_endless_script(a, command)
    for index in range(50):
        writer.set(f"large:{index}", value % index)
        writer.incr("k")
    assert b"exceeded the time limit" in script.read()
    assert writer.wait(1, 30000) == 1
    assert a.redis().get("k") == b"50"
    wait_digests([a, b])
    assert [node.log_lines("is down") for node in (a, b)] == [[], []]


@pytest.mark.parametrize("wanted", ["fresh", "exact"])
@pytest.mark.parametrize("command", ["GET k", "INCRBY k 0"])
def test_a_peer_is_not_blamed_for_a_long_script(cluster, wanted, command):
    flags = ("--script-timeout-ms", 2000, "--barrier-timeout-ms", 1000)
    a, b = wait_exact(cluster.start(2, *flags))
    fallbacks = [a.metric(name) for name in ("quipu_barrier_timeouts_total", "quipu_lock_fallbacks_total")]
    script = start_endless_script(a, command)
    b.increment(7)
    answer = a.new_http(60).get(f"/count?consistency={wanted}")
    assert (answer.json["count"], answer.headers["Quipu-Consistency"]) == (7, wanted)
    assert b"exceeded the time limit" in script.read()
    assert fallbacks == [a.metric(name) for name in ("quipu_barrier_timeouts_total", "quipu_lock_fallbacks_total")]
    assert level(b) == "exact"


def test_a_long_script_does_not_use_up_the_timeout_of_a_fresh_read(cluster):
    """The script holds up the append of the peer's write, which then takes over a fifth of the timeout."""
    flags = ("--script-timeout-ms", 3000, "--barrier-timeout-ms", 2500)
    [b] = cluster.start(1, *flags)
    machine = PoweredNode(cluster, *flags, peers=[b])
    a = machine.node.start()
    wait_mesh([a, b])
    wait_exact([a, b])
    script = start_endless_script(a, "INCRBY k 0")
    with ThreadPoolExecutor() as pool:
        with machine.stuck():
            b.increment(7)
            reading = pool.submit(a.new_http(60).get, "/count?consistency=fresh")
            eventually(lambda: "script aborted" in a.log_text(), 30, "the script has ended")
            pass_time(0.6)
        answer = reading.result()
    assert (answer.json["count"], answer.headers["Quipu-Consistency"]) == (7, "fresh")
    assert b"exceeded the time limit" in script.read()


def test_overlapping_scripts_do_not_starve_replication(cluster):
    a, b = cluster.start(2)
    source = "for i = 1, 2000000 do end return redis.call('GET', KEYS[1])"

    def poll(key):
        pipeline = a.redis().pipeline(transaction=False)
        eventually(lambda: pipeline.eval(source, 1, key).eval(source, 1, key).execute()[1], 30)

    keys = [f"flag:{index}" for index in range(4)]
    with ThreadPoolExecutor(len(keys)) as pool:
        polls = [pool.submit(poll, key) for key in keys]
        for key in keys:
            b.redis().set(key, 1)
            assert b.redis().wait(1, 30000) == 1
        for finished in polls:
            finished.result()


def visitors(count):
    return [f"visitor:{index}" for index in range(count)]


@pytest.mark.parametrize("grace_ms", [0, 200], ids=["short", "with garbage collection"])
def test_a_write_to_a_hyperloglog_is_deleted_whole_or_not_at_all(cluster, grace_ms):
    """The nodes run one after the other, so that each write is concurrent with its delete."""
    a, b = nodes = cluster.start(2, *cluster.QUICK, "--outage-grace-ms", grace_ms)
    writes = {"PFMERGE": lambda key, size: ("PFMERGE", key, f"source:{size}"),
              "PFADD": lambda key, size: ("PFADD", key, *visitors(size))}
    cases = {f"{write}:{reset}:{before}:{size}": (write, reset, before, size)
             for write in writes for reset in ("DEL k", "RENAME k old", "PEXPIRE k -1", "PEXPIRE k 1")
             for before, size in ((2, 3), (2, 3000), (1000, 3000))}
    client = a.redis()
    for key, (_, _, before, size) in cases.items():
        client.pipeline().pfadd(key, *visitors(before)).pfadd(f"source:{size}", *visitors(size)).execute()
    wait_digests(nodes)

    def wait_for_collection(prefix):
        """Deletes just after an excusal may be kept for the absent peer, so later ones have to follow."""
        held = a.metric("quipu_tombstones")
        batches = itertools.count(1)

        def is_collected():
            number, batch = next(batches), client.pipeline()
            garbage = [f"{prefix}:{number}:{index}" for index in range(1000)]
            for key in garbage:
                batch.incr(key)
            batch.delete(*garbage).execute()
            pass_time(0.5)
            return a.metric("quipu_tombstones") < held + (number - 0.5) * len(garbage)
        eventually(is_collected, 60, "garbage is collected")
    if grace_ms:
        wait_for_collection("before")  # with writes that are not finalized, the node would wait long for its peer
    b.stop()
    if grace_ms:
        eventually(lambda: re.search(r"quipu_peer_excused\S* 1", a.http.get("/metrics").body.decode()), 15)
    for key, (_, reset, _, _) in cases.items():
        client.execute_command(*words(reset, k=key))
    if grace_ms:
        wait_for_collection("during")
    a.stop()
    b.start()
    for key, (write, _, _, size) in cases.items():
        eventually(lambda: b.redis().execute_command(*writes[write](key, size)))
    a.start()
    wait_mesh(nodes)
    wait_digests(nodes, 30)
    for client in (node.redis() for node in nodes):
        counts = {key: (client.pfcount(key), client.pfcount(f"source:{size}")) for key, (*_, size) in cases.items()}
        assert {key: count for key, (count, whole) in counts.items() if count not in (0, whole)} == {}
