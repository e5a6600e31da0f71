# SPDX-License-Identifier: Apache-2.0
"""Scripts and transactions at --max-memory: they are refused whole or run whole, and the memory stays bounded."""
import contextlib

import pytest

from raw_resp import Raw
from support.memory import used_bytes

MIB = 1 << 20
SLIDING_WINDOW = """
redis.call('ZREMRANGEBYSCORE', {key}, 0, ARGV[1] - 60000)
if redis.call('ZCARD', {key}) >= 1000000 then return 0 end
redis.call('ZADD', {key}, ARGV[1], ARGV[2])
redis.call('PEXPIRE', {key}, 600000)
return 1"""
LIMITER = SLIDING_WINDOW.format(key="KEYS[1]")
CLEANUP = "return redis.call('DEL', unpack(KEYS))"
LONG = "x" * 900


@pytest.fixture
def node(cluster):
    return cluster.new("--max-memory", MIB, "--data-dir", "none").start()


@pytest.fixture
def client(node):
    with contextlib.closing(Raw(node.host, node.port)) as connection:
        yield connection


def reach_limit(client):
    assert client.ask("CONFIG", "SET", "maxmemory", 1) == b"+OK\r\n"


def transact(client, *commands):
    return client.ask_all([["MULTI"], *commands, ["EXEC"]])[-1]


@pytest.mark.parametrize("key, declared", [("KEYS[1]", 1), ("ARGV[3]", 0)], ids=["declared", "undeclared"])
def test_a_sliding_window_refuses_new_clients_and_serves_known_ones(node, client, key, declared):
    def request(name, number):
        return ["EVAL", SLIDING_WINDOW.format(key=key), declared, *[name][:declared], 1, number, name]

    replies = client.ask_all(request(f"{number}:{LONG}", 0) for number in range(2000))
    admitted = replies.count(b":1\r\n")
    assert 0 < admitted < len(replies) and all(reply.startswith((b":1", b"-OOM")) for reply in replies)
    assert used_bytes(node) < 1.25 * MIB
    reach_limit(client)
    assert client.ask("DBSIZE") == b":%d\r\n" % admitted
    client.ask("CONFIG", "SET", "maxmemory", MIB // 2)
    assert client.ask(*request(f"0:{LONG}", 1)) == b":1\r\n"


@pytest.mark.parametrize("script", [
    LIMITER,
    "redis.call('PEXPIRE', KEYS[1], 600000) return redis.call('ZADD', KEYS[1], 1, ARGV[2])",
    "redis.call('ZADD', KEYS[1], 1, 'first') redis.call('SET', ARGV[2], 1) return 1",
], ids=["removal first", "TTL first", "undeclared keys"])
@pytest.mark.parametrize("in_transaction", [False, True], ids=["alone", "in MULTI"])
def test_scripts_on_an_existing_key_stop_at_the_end_of_the_reserve(node, client, script, in_transaction):
    client.ask("ZADD", "log", 1, "first")
    reach_limit(client)
    calls = (["EVAL", script, 1, "log", 1, f"{number}:{LONG}"] for number in range(2000))
    replies = [transact(client, call) for call in calls] if in_transaction else client.ask_all(calls)
    assert replies[0].endswith(b":1\r\n") and any(b"OOM" in reply for reply in replies)
    assert used_bytes(node) < 1.25 * MIB
    assert client.ask("EVAL", CLEANUP, 2, "log", "missing") == b":1\r\n"


@pytest.mark.parametrize("removal", ["'DEL', KEYS[1]", "'PEXPIRE', KEYS[1], 1", "'HDEL', KEYS[1], 'f'",
                                     "'RENAME', KEYS[1], KEYS[2]"])
def test_a_refused_script_has_removed_nothing(client, removal):
    client.ask("HSET", "old", "f", 1)
    reach_limit(client)
    script = f"redis.call({removal}) redis.call('HSET', KEYS[2], 'g', 1)"
    assert client.ask("EVAL", script, 2, "old", "new").startswith(b"-OOM")
    assert client.ask("KEYS", "*") == b"*1\r\n$3\r\nold\r\n"


def test_a_large_script_is_refused_after_a_removal_too(client):
    script = "redis.call('DEL', KEYS[1]) for i = 1, #ARGV do redis.call('SADD', KEYS[1], ARGV[i]) end"
    assert client.ask("EVAL", script, 1, "set", *(f"{number}:{LONG}" for number in range(2000))).startswith(b"-OOM")
    assert client.ask("DBSIZE") == b":0\r\n"


def test_scripts_that_only_remove_data_run(client):
    client.ask("MSET", "a", 1, "b", 1, "c", 1, "d", 1, "e", 1)
    reach_limit(client)
    assert client.ask("EVAL", CLEANUP, 2, "a", "missing") == b":1\r\n"
    assert transact(client, ["EVAL", CLEANUP, 2, "b", "missing"]) == b"*1\r\n:1\r\n"
    sha = client.ask("SCRIPT", "LOAD", CLEANUP).split()[1]
    assert transact(client, ["EVALSHA", sha, 2, "c", "missing"]) == b"*1\r\n:1\r\n"
    lock = "if ARGV[1] == 'take' then return redis.call('SET', KEYS[1], 1) end return redis.call('DEL', KEYS[1])"
    assert [client.ask("EVAL", lock, 1, "d", "release") for _ in range(2)] == [b":1\r\n", b":0\r\n"]
    assert client.ask("EVAL", lock, 1, "d", "take").startswith(b"-OOM")


def test_transactions_that_begin_with_a_removal_create_no_key(client):
    client.ask("SET", "old", 1)
    reach_limit(client)
    for commands in ([["DEL", "old"], ["INCR", "new"]], [["RENAME", "old", "new"], ["INCR", "old"]],
                     [["DEL", "old"], ["EVAL", LIMITER, 1, "new", 1, 1]]):
        assert b"OOM" in transact(client, *commands)
    assert client.ask("KEYS", "*") == b"*1\r\n$3\r\nold\r\n"
