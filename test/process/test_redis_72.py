# SPDX-License-Identifier: Apache-2.0
"""What Redis 7.2 does differently from 7.0. Each test also runs on Redis 7.2, as a control, if that is installed."""
import random
import re
import struct

import pytest
import redis

from raw_resp import Raw
from redis_versions import print_double


@pytest.fixture(params=["quipu", "control"])
def address(request, cluster):
    if request.param == "quipu":
        node = cluster.new("--data-dir", "none").start()
        return node.host, node.port
    port = request.getfixturevalue("redis_72_port")
    redis.Redis("127.0.0.1", port).flushall()
    return "127.0.0.1", port


def bulk(text):
    return b"$%d\r\n%s\r\n" % (len(text), text)


DOUBLES = b"""19.99 0.1 20000.1 -0.30000000000000004 0.000001 1e-7 1.2345e-4 0.0012345 1234.5678901 1.23456789012e+4
    100000000000000000 4611686018427387904 4611686018427389000 1e+19 12345678901230000000 1.5e+19 -1.5e-10
    5e-324 2.2250738585072014e-308 1.7976931348623157e+308 inf -inf""".split()


def test_doubles_are_printed_in_their_shortest_form(address):
    old, new = Raw(*address), Raw(*address, 3)
    for text in DOUBLES:
        old.ask("ZADD", "z", text, "m")
        assert old.ask("ZSCORE", "z", "m") == bulk(text) and new.ask("ZSCORE", "z", "m") == b",%s\r\n" % text
        assert old.ask("ZSCAN", "z", 0).endswith(bulk(text))
        assert old.ask("ZUNION", 1, "z", "WITHSCORES").endswith(bulk(text))
        assert new.ask("EVAL", "return {double = tonumber(ARGV[1])}", 0, text) == b",%s\r\n" % text
        if text != b"4611686018427389000":  # Quipu passes every 64-bit integer on with all its digits
            assert old.ask("EVAL", "return redis.call('ECHO', tonumber(ARGV[1]))", 0, text) == bulk(text)
    assert old.ask("ZINCRBY", "z", "19.99", "new") == bulk(b"19.99")
    assert old.ask("EVAL", "redis.call('SET', 'k', 0.1) return redis.call('GET', 'k')", 0) == bulk(b"0.1")


def test_random_doubles_have_the_digits_of_python(cluster):
    node, chance = cluster.new("--data-dir", "none").start(), random.Random(1)
    numbers = [struct.unpack("d", struct.pack("Q", chance.randrange(1, 0x7ff << 52)))[0] for _ in range(1000)]
    numbers += [round(chance.uniform(-1, 1), chance.randrange(1, 18)) * 10 ** chance.randrange(-9, 25) or 1.0
                for _ in range(3000)]
    commands = [command for number in numbers for command in (("ZADD", "z", repr(number), "m"), ("ZSCORE", "z", "m"))]
    assert Raw(node.host, node.port).ask_all(commands)[1::2] == [bulk(print_double(number)) for number in numbers]


def test_a_script_records_the_amount_that_it_names(cluster):
    client = cluster.new("--data-dir", "none").start().redis()
    client.eval("redis.call('QUIPU.RECORD', 'm', 20000.1) redis.call('INCRBYFLOAT', 'n', 12345.6789012)", 0)
    assert b"20000.1" in client.execute_command("QUIPU.BUCKETS", "m", 0)[1] and client.get("n") == b"12345.6789012"


def test_a_rank_comes_with_its_score(address):
    old, new = Raw(*address), Raw(*address, 3)
    old.ask("ZADD", "z", 1, "a", 2.5, "b")
    assert old.ask("ZRANK", "z", "b", "WITHSCORE") == b"*2\r\n:1\r\n$3\r\n2.5\r\n"
    assert new.ask("ZREVRANK", "z", "b", "withscore") == b"*2\r\n:0\r\n,2.5\r\n"
    assert [client.ask("ZRANK", "z", "c", "WITHSCORE") for client in (old, new)] == [b"*-1\r\n", b"_\r\n"]


def test_wait_in_a_script_returns_at_once(address):
    client, script = Raw(*address), "redis.call('INCR', 'n') return redis.call('WAIT', 1, 0)"
    assert client.ask("EVAL", script, 0) == b":0\r\n"
    replies = client.ask_all([("MULTI",), ("EVAL", script, 0), ("GET", "n"), ("EXEC",)])
    assert replies[-1] == b"*2\r\n:0\r\n" + bulk(b"2")


SCRIPT_ERRORS = {
    "redis.call('INCR', 'text')": ({"ERR": 1}, 1),
    "redis.call('HGET', 'text', 'f')": ({"WRONGTYPE": 1}, 1),
    "redis.call('NONSENSE')": ({"ERR": 1}, 1),
    "redis.call()": ({"ERR": 1}, 1),
    "redis.pcall('INCR', 'text')": ({"ERR": 1}, 0),
    "return redis.pcall('HGET', 'text', 'f')": ({"WRONGTYPE": 1}, 1),
    "local e = redis.pcall('INCR', 'text') redis.pcall('HGET', 'text', 'f') error(e)": ({"ERR": 1, "WRONGTYPE": 1}, 1),
    "redis.pcall('INCR', 'text') error('mine')": ({"ERR": 2}, 1),
    "return redis.error_reply('LIMITED try later')": ({"LIMITED": 1}, 1),
    "return redis.error_reply('WRONGTYPE mine')": ({"WRONGTYPE": 1}, 1),
    "error({err = 'QUOTA is used up'})": ({"QUOTA": 1}, 1),
    "return {{err = 'A b'}, {err = 'A c'}, {err = 'word'}}": ({"A": 2, "ERR": 1}, 1),
}


def error_counts(client):
    text = client.ask("INFO", "errorstats").decode()
    return {code: int(count) for code, count in re.findall(r"errorstat_(.*):count=(\d+)", text)}


def test_an_error_of_a_script_counts_once_under_its_code(address):
    raw, client = Raw(*address), redis.Redis(*address)
    client.set("text", "word")
    for script, (codes, failed_calls) in SCRIPT_ERRORS.items():
        client.config_resetstat()
        raw.ask("EVAL", script, 0)
        assert error_counts(raw) == codes, script
        assert client.info("stats")["total_error_replies"] == sum(codes.values()), script
        assert client.info("commandstats")["cmdstat_eval"]["failed_calls"] == failed_calls, script


def test_the_codes_of_scripts_are_bounded(cluster):
    node = cluster.new("--data-dir", "none").start()
    texts = ["a:b c", "x" * 32 + " y", " z", *(f"C{number} text" for number in range(130)), "C0 again"]
    client = Raw(node.host, node.port)
    client.ask_all([("EVAL", "return {err = ARGV[1]}", 0, text) for text in texts])
    assert error_counts(client) == {f"C{number}": 1 for number in range(128)} | {"C0": 2, "ERR": 5}
    assert node.metric('quipu_command_errors_total{code="ERR"}') == len(texts)
