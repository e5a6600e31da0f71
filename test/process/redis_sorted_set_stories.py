# SPDX-License-Identifier: Apache-2.0
"""The stories of redis_stories.py about sorted sets. Commands are separated by " / "."""
import itertools

from redis_hash_stories import ON_A_HASH

SORTED_SET_COMMANDS = """ZADD ZINCRBY ZSCORE ZMSCORE ZCARD ZCOUNT ZLEXCOUNT ZRANK ZREVRANK ZRANGE ZREVRANGE
    ZREVRANGEBYSCORE ZRANGEBYLEX ZREVRANGEBYLEX ZREM ZREMRANGEBYSCORE ZREMRANGEBYRANK ZREMRANGEBYLEX ZPOPMIN ZPOPMAX
    ZRANGEBYSCORE ZSCAN ZUNIONSTORE ZINTERSTORE ZDIFFSTORE""".split()
SCORES = """0 -0 1.5 0.1 -0.005100000000000102 1798512833689.5713 1798512833689571 9007199254740993 4611686018427387904
    9223372036854775807 1e17 -1e300 5e-324 1e-400 1e400 inf -Infinity +1 01 1. .5 0x1p-2 nan 1x - ''""".split()
CALLS = """ZADD k 1 a / ZADD k XX 1 a / ZINCRBY k 1 a / ZSCORE k a / ZMSCORE k a b / ZCARD k / ZCOUNT k 0 1 / ZRANK k a
    ZLEXCOUNT k - + / ZREVRANK k a / ZRANGE k 0 -1 / ZREVRANGE k 0 -1 / ZRANGEBYSCORE k 0 1 / ZREVRANGEBYSCORE k 1 0
    ZRANGEBYLEX k - + / ZREVRANGEBYLEX k + - / ZREM k a / ZREMRANGEBYSCORE k 0 1 / ZREMRANGEBYRANK k 0 1 / ZPOPMIN k
    ZREMRANGEBYLEX k - + / ZPOPMAX k 0 / ZPOPMAX k 2 / ZSCAN k 0 / ZSCAN k 0 BOGUS / ZUNIONSTORE d 1 k / ZCOUNT k x 1
    ZINTERSTORE d 1 k BOGUS / ZDIFFSTORE d 1 k / ZADD k x a / ZPOPMIN k x""".replace("\n", " / ").split(" / ")
FIVE, SHOW = "DEL z / ZADD z 1 a 2 b 2 c 2.5 d inf e", "ZRANGE z 0 -1 WITHSCORES"
RANGE_OPTIONS = ("", "REV", "BYSCORE", "bylex", "WITHSCORES", "LIMIT 1 2", "LIMIT -1 2", "LIMIT 1 -1", "LIMIT 1",
                 "LIMIT x 1", "LIMIT 0 0")
RANGE_COMMANDS = [name for name in SORTED_SET_COMMANDS if "RANGE" in name and "REM" not in name]


def pairs(words: str) -> list[str]:
    return [" ".join(pair) for pair in itertools.product(words.split(), repeat=2)]


SORTED_SET_STORIES = {
    "scores": "\n".join(f"""DEL z / ZADD z {score} a / ZSCORE z a / ZSCAN z 0 / ZCOUNT z {score} {score}
        ZCOUNT z ({score} inf / ZINCRBY z inf b / ZINCRBY z {score} b / ZUNIONSTORE d 1 z WEIGHTS {score}
        ZRANGE d 0 -1 WITHSCORES""" for score in SCORES),
    "sorted sets": f"""
        {FIVE} / TYPE z / ZINCRBY z 0.25 a / ZINCRBY z -3 new / ZINCRBY z 1e-20 tiny / ZINCRBY z 1e-20 tiny / {SHOW}
        ZINCRBY z 1e300 b / ZINCRBY z -1e300 b / ZINCRBY z nx a / ZADD z 1 '' 3 a 4 a / ZMSCORE z a none '' / ZRANK z c
        ZREVRANK z c / ZRANK z none / ZREM z a a none / ZCARD z / ZSCAN z 0 MATCH [bc] COUNT 1 / ZSCAN z x
        ZSCAN z 0 COUNT 0 / SET a 1 / SCAN 0 TYPE zset COUNT 1000 / SCAN 0 TYPE string COUNT 1000 / EXPIRE z 100
        ZPOPMIN z / ZPOPMAX z / ZPOPMIN z 1 / ZPOPMAX z 2 / ZPOPMIN z -1 / TTL z / COPY z y / RENAME y z
        TTL z / {SHOW}
        WATCH z / ZINCRBY z 0.5 d / MULTI / EXEC / WATCH z / ZRANK z d / MULTI / ZPOPMIN z 9 / ZADD z 1 a / EXEC / TTL z
        EVAL return{{redis.call('zscore','z','a'),redis.call('zrange','z',0,1,'withscores')}} 0
        EVAL redis.setresp(3);return{{redis.call('zscore','z','a'),redis.call('zpopmin','z',1)}} 0
        EVAL redis.call('zadd',KEYS[1],0.1,'a');return(redis.call('zunionstore',KEYS[1],2,'z','other')) 1 z / {SHOW}
        COMMAND GETKEYS ZUNIONSTORE d 2 a b WEIGHTS 1 2 / COMMAND GETKEYS ZUNIONSTORE d 5 a b""",
    "ranks with scores": f"{FIVE} / SET n 1\n" + "\n".join(
        f"{name} {rest} {option}" for name in ("ZRANK", "ZREVRANK")
        for rest in ("z d", "z e", "z none", "none a", "n a")
        for option in ("withscore", "WITHSCORES", "WITHSCORE WITHSCORE")),
    "options of zadd": "\n".join(
        f"DEL z / ZADD z 2 a / ZADD z {' '.join(options)} {members} / {SHOW}"
        for count in range(4) for options in itertools.combinations(("NX", "xx", "GT", "LT", "CH", "INCR"), count)
        for members in ("3 a", "-1 a", "0 a", "2 a", "1 new", "3 a 1 b 2 b", "1")),
    "options of ranges": FIVE + "\n" + "\n".join(
        f"{name} z {bounds} {' '.join(options)}" for name in RANGE_COMMANDS for bounds in ("1 3", "3 1", "- [d", "+ (a")
        for options in itertools.combinations_with_replacement(RANGE_OPTIONS, 2)),
    "ranges by rank": "\n".join(
        f"{FIVE} / ZRANGE z {bounds} / ZREVRANGE z {bounds} / ZREMRANGEBYRANK z {bounds} / {SHOW}"
        for bounds in pairs("0 2 5 -1 -6 9223372036854775807 -9223372036854775808 1.0")),
    "ranges by score": "\n".join(
        f"""{FIVE} / ZRANGEBYSCORE z {bounds} / ZREVRANGEBYSCORE z {bounds} LIMIT 1 2 / ZCOUNT z {bounds}
            ZREMRANGEBYSCORE z {bounds} / {SHOW}""" for bounds in pairs("-inf 2 (2 2.5 +inf (inf ( [1")),
    "ranges by name": "\n".join(
        f"""DEL z / ZADD z 0 '' 0 a 0 b 0 ba 0 c / ZRANGEBYLEX z {bounds} / ZREVRANGEBYLEX z {bounds} LIMIT 1 2
            ZLEXCOUNT z {bounds} / ZREMRANGEBYLEX z {bounds} / {SHOW}""" for bounds in pairs("- + [ ( [b (b [bb b +b")),
    "storing sorted sets": "\n".join(
        f"""FLUSHALL / ZADD x 0.1 a 2 b inf c 4 d / ZADD y 0.2 a -inf c 5 e / ZADD w 0.3 a 1 c / {target} / EXPIRE z 100
            {name} z {rest} / {SHOW} / TTL z"""
        for name in SORTED_SET_COMMANDS[-3:] for target in ("SET z 1", "HSET z a 1", "ZADD z 7 a 8 old")
        for rest in ("3 x y w / 2 z x / 2 x none / 1 none / 2 x x / 2 x y WEIGHTS 2 0 / 2 x y AGGREGATE MIN / "
                     "2 y x aggregate max WEIGHTS 0 -1 / 2 x y AGGREGATE SUM / 2 x y WEIGHTS 1 / 1 x AGGREGATE / "
                     "0 x / x x / 3 x y / 1 x AGGREGATE BOGUS / 1 x WITHSCORES").split(" / ")),
    "sorted set commands on other keys": "\n".join(
        f"DEL k / {state} / {call} / TYPE k" for state in ("PING", "SET k 1", "HSET k a 1") for call in CALLS),
    "other commands on a sorted set": "\n".join(
        f"DEL k / ZADD k 1 f / EXPIRE k 1000 / {command} / TYPE k / TTL k / DBSIZE / ZCARD k"
        for command in [*ON_A_HASH, "HINCRBY k f 1", "HSCAN k 0"]),
}
