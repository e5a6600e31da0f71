# SPDX-License-Identifier: Apache-2.0
"""Fills a server with keys of every type, and reads them back."""
import redis

from support.redis_source import NAMES

VALUES = [*NAMES, b"", b"007", b"1.50", b"-2.5", b"1,234", b" 1", b"0.30000000000000004", b"inf", b"HYLL", b"a\nb",
          b"9223372036854775807.000000000001", b"x" * 21]
SCORES = [0.1, -1e300, 5e-324, 1e20, 1.234, 7, float("inf"), float("-inf")]


def fill(client: redis.Redis) -> None:
    client.mset({f"s{at}": value for at, value in enumerate(VALUES)})
    client.mset({"hits": 5, "largest": b"\x01" * (512 << 10), "binary": bytes(range(256)) * 2048})
    client.hset("ordered", mapping={f"f{at * 7 % 31}": value[:60] for at, value in enumerate(VALUES)})
    client.hset("wide", mapping={at: "x" * at for at in range(1200)})
    client.zadd("name", {**dict(zip(NAMES, SCORES * 2)), "value": float("inf"), "": 0})
    client.zadd("ranking", {at: at / 8 for at in range(5000)})
    client.sadd("tags", "", *NAMES, *range(1500))
    client.pfadd("few", "a", "b")
    client.pfadd("many", *range(20000))
    for name in ("s0", "ordered", "ranking", "tags", "many"):
        assert client.pexpire(name, 900000)


def contents(client: redis.Redis) -> dict:
    """The fields of a small hash are in order. A HyperLogLog is compared without its cached estimate."""
    readers = {b"hash": lambda name: (list if name == b"ordered" else sorted)(client.hgetall(name).items()),
               b"zset": lambda name: client.zrange(name, 0, -1, withscores=True), b"set": client.smembers,
               b"string": lambda name: (client.pfcount(name), client.get(name)[16:]) if name in (b"few", b"many")
               else client.get(name)}
    return {name: readers[client.type(name)](name) for name in client.keys()}
