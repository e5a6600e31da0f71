# SPDX-License-Identifier: Apache-2.0
"""The stories of redis_stories.py about sets and HyperLogLogs. Commands are separated by " / "."""

SKETCH_COMMANDS = "SADD SREM SCARD SISMEMBER SMISMEMBER SMEMBERS SSCAN PFADD PFCOUNT PFMERGE".split()
ON_ANY_TYPE = ("INCR k / INCRBYFLOAT k 1.5 / GETSET k 1 / GET k / GETDEL k / GETEX k / GETEX k EX 9 / STRLEN k / "
               "GETRANGE k 0 4 / SET k 1 GET / SET k 1 NX GET / MGET k none k / EXISTS k / SET k 1 / SET k 1 NX / "
               "SET k 1 KEEPTTL / MSETNX k 1 / DEL k / PERSIST k / EXPIRE k 0 / HGET k f / HSET k f 1 / "
               "SCAN 0 TYPE string COUNT 1000 / SCAN 0 TYPE set COUNT 1000 / SADD k b / SREM k a / SCARD k / "
               "SISMEMBER k a / SMISMEMBER k a b / SMEMBERS k / SSCAN k 0 / PFADD k a / PFADD k / PFCOUNT k / "
               "PFCOUNT none k / PFMERGE k / PFMERGE other k / PFMERGE k none").split(" / ")
SKETCH_COMMANDS_ON_K = [command for command in ON_ANY_TYPE if command.split()[0] in SKETCH_COMMANDS]

SKETCH_STORIES = {
    "sets": """
        SCARD s / SMEMBERS s / SISMEMBER s a / SMISMEMBER s a b / SREM s a / SSCAN s 0 BOGUS / EXISTS s
        SADD s a / SMEMBERS s / SSCAN s 0 / SADD s a / SADD s a b b '' 1 / SCARD s / SMISMEMBER s a none '' 1 01
        TYPE s / DBSIZE / SSCAN s 0 MATCH b COUNT 100 / SSCAN s x / SSCAN s 0 COUNT 0
        SSCAN s 0 TYPE set / SSCAN s 0 MATCH / EXPIRE s 100 / SADD s c / TTL s / SREM s a a none
        WATCH s / SADD s d / MULTI / EXEC / WATCH s / SADD s d / SREM s none / MULTI / SADD s e / SCARD s / EXEC
        SREM s b '' 1 c d e / EXISTS s / SADD s a / TTL s
        EVAL return{redis.call('sadd',KEYS[1],'a'),redis.call('smembers',KEYS[1])} 1 s""",
    "encoding of a set": f"SADD s {'too-long-for-a-listpack' * 3} / OBJECT ENCODING s",
    "hyperloglogs": """
        PFCOUNT h / PFCOUNT h g / PFADD h / PFADD h / TYPE h / OBJECT ENCODING h / PFCOUNT h / GET h
        PFADD h a b c a '' / PFADD h c / PFADD h c d / PFCOUNT h / GET h / PFADD g d e / PFCOUNT h g none h
        EXPIRE g 100 / PFMERGE g h none / PFCOUNT g / TTL g / PFMERGE new / PFCOUNT new / PFMERGE all g all new
        WATCH h / PFADD h x / MULTI / EXEC / WATCH h / PFADD h x / MULTI / PFADD h y / PFCOUNT h / EXEC
        EVAL return{redis.call('pfadd',KEYS[1],'z'),redis.call('pfcount',KEYS[1])} 1 h
        DEL h / PFCOUNT h / PFADD h a / PFCOUNT h""",
    "commands on each type": "\n".join(
        f"FLUSHALL / {setup} / EXPIRE k 1000 / {command} / TYPE k / TTL k / DBSIZE / PFCOUNT k / SCARD k"
        for setup, commands in (("SADD k a", ON_ANY_TYPE), ("PFADD k a b / PFCOUNT k", ON_ANY_TYPE),
                                ("SET k 1", SKETCH_COMMANDS_ON_K), ("SET k HYLL-but-only-a-word", SKETCH_COMMANDS_ON_K),
                                ("HSET k a 1", SKETCH_COMMANDS_ON_K))
        for command in commands),
    "rename and copy sets and hyperloglogs": "\n".join(
        f"""FLUSHALL / {source} / {ttl} / {target} / {command}
            SMEMBERS a / SMEMBERS b / PFCOUNT a / PFCOUNT b / TTL a / TTL b / DBSIZE / SELECT 2 / PFCOUNT a
            SELECT 0"""
        for source in ("SADD a x", "PFADD a x y z", "PFADD a") for ttl in ("PING", "EXPIRE a 1000")
        for target in ("PING", "SET b 2 EX 500", "SADD b y", "PFADD b w / EXPIRE b 500")
        for command in ("RENAME a b", "RENAME a a", "COPY a b", "COPY a b REPLACE", "COPY a a DB 2")),
}
