# SPDX-License-Identifier: Apache-2.0
"""The stories of redis_stories.py about combining, moving and sampling. Commands are separated by " / ".

A set has no order, so each one that is shown has a single member. test_algebra.py compares larger ones."""
import itertools

ALGEBRA_COMMANDS = """SUNION SINTER SDIFF SUNIONSTORE SINTERSTORE SDIFFSTORE SINTERCARD ZUNION ZINTER ZDIFF ZINTERCARD
    ZRANGESTORE SMOVE SPOP SRANDMEMBER""".split()
KEYS = "FLUSHALL / ZADD x 0.5 a 2 b inf c 4 d / ZADD y 0.25 a -inf c 5 e / SADD s a e f / SADD t a / SET n 1"
SHOW = "TYPE k / TTL k / ZUNION 1 k WITHSCORES"
TARGETS = ("PING", "SET k 1", "HSET k a 1", "ZADD k 7 a 8 old", "SADD k a old", "PFADD k a")
COUNTED = """3 x y s / 2 s x / 2 x s / 2 x none / 2 none x / 1 none / 2 x x / 2 s t / 2 x n / 2 none n / 1 n BOGUS / 0 x
    -1 x / x x / 3 x y / 9223372036854775807 x""".replace("\n", " / ").split(" / ")
OPTIONS = ("", "WITHSCORES", "WEIGHTS 2 -1", "weights 1", "WEIGHTS 1 x", "AGGREGATE SUM", "AGGREGATE MIN",
           "aggregate max", "AGGREGATE", "AGGREGATE x", "LIMIT 1", "LIMIT 0", "LIMIT -1", "LIMIT x", "LIMIT")
COUNTS = "0 1 5 -1 -3 x 1.0 9223372036854775807 -9223372036854775808".split() + ["", "1 1", "1 WITHVALUES"]

ALGEBRA_STORIES = {
    "reading sorted set algebra": KEYS + "\n" + "\n".join(
        f"ZUNION {keys} WITHSCORES / ZINTER {keys} WITHSCORES / ZDIFF {keys} WITHSCORES / ZINTERCARD {keys}"
        f" / SINTERCARD {keys}" for keys in COUNTED),
    "options of algebra": KEYS + "\n" + "\n".join(
        f"{call} {' '.join(options)}" for options in itertools.combinations_with_replacement(OPTIONS, 2)
        for call in ("ZUNION 2 x y", "ZINTER 2 x y", "ZDIFF 2 x y", "ZINTERCARD 2 x y", "SINTERCARD 2 s s")),
    "reading set algebra": KEYS + " / SADD u e f\n" + "\n".join(
        f"SUNION {keys} / SINTER {keys} / SDIFF {keys}"
        for keys in ("t", "t t", "none", "t none", "none t", "t n", "none n", "n none", "t x")
    ) + " / SINTER s t / SINTER s t u / SDIFF s u / SDIFF s u t / SDIFF t s / SDIFF t u",
    "storing set algebra": "\n".join(
        f"{KEYS} / {target} / EXPIRE k 100 / {name}STORE k {keys} / {SHOW}"
        for name in ("SUNION", "SINTER", "SDIFF") for target in TARGETS
        for keys in ("s t", "k s", "s none", "none", "s x")),
    "storing ranges": "\n".join(
        f"{KEYS} / {target} / EXPIRE k 100 / ZRANGESTORE k {rest} / {SHOW}" for target in TARGETS
        for rest in ("x 1 2", "k 0 0", "x 9 10", "none 0 -1", "s 0 -1")),
    "options of zrangestore": KEYS + " / ZADD w 0 a 0 b 0 c 0 d\n" + "\n".join(
        f"ZRANGESTORE k {bounds} {' '.join(options)} / ZRANGE k 0 -1 WITHSCORES"
        for bounds in ("x 1 3", "x inf (1", "w (a +") for options in itertools.combinations_with_replacement(
            ("", "REV", "BYSCORE", "BYLEX", "WITHSCORES", "LIMIT 1 2", "LIMIT 1"), 2)),
    "moving members": "\n".join(
        f"{KEYS} / {target} / EXPIRE k 100 / EXPIRE t 200 / SMOVE {rest} / {SHOW} / SMEMBERS t / TTL t"
        for target in TARGETS for rest in ("t k a", "t k none", "none k a", "k k a", "k k none", "k t a")),
    "random members": "\n".join(
        f"{KEYS} / SRANDMEMBER {key} {count} / SPOP {key} {count} / EXISTS {key}"
        for key in ("t", "none", "x") for count in COUNTS),
    "algebra in scripts and transactions": f"""
        {KEYS} / MULTI / SUNIONSTORE k s t / SINTERCARD 2 k s / SDIFF t k / SMOVE t m a / SPOP m / ZDIFF 2 x y / EXEC
        WATCH k / SINTERSTORE k s none / MULTI / EXEC / WATCH s / SINTER s none / MULTI / EXEC / SADD t a
        EVAL return{{redis.call('sinter',KEYS[1],KEYS[2]),redis.call('zinter',2,'x','y','withscores')}} 2 s t
        EVAL redis.setresp(3);return{{redis.call('sinter','s','t'),redis.call('zinter',2,'x','y','withscores')}} 0
        EVAL redis.call('zrangestore',KEYS[1],KEYS[2],0,1);return(redis.call('zintercard',2,'k','s')) 2 k x
        EVAL_RO return(redis.call('sintercard',2,KEYS[1],KEYS[2])) 2 s t
        EVAL redis.call('smove',KEYS[1],KEYS[2],'a');return(redis.call('spop',KEYS[2],2)) 2 t m
        EVAL return(redis.call('wait',0,0)) 0 / EVAL return(redis.pcall('wait',0,-1)) 0
        COMMAND GETKEYS ZUNION 2 a b WITHSCORES / COMMAND GETKEYS SINTERCARD 1 a LIMIT 1 / COMMAND GETKEYS ZDIFF 3 a b
        COMMAND GETKEYS SDIFFSTORE a b c / COMMAND GETKEYS ZRANGESTORE a b 0 1 / COMMAND GETKEYS SMOVE a b c""",
}
