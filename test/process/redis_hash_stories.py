# SPDX-License-Identifier: Apache-2.0
"""The stories of redis_stories.py about databases, hashes, RENAME and COPY. Commands are separated by " / "."""

HASH_COMMANDS = ("HINCRBY HGET HMGET HGETALL HSET HMSET HSETNX HDEL HEXISTS HLEN HKEYS HVALS HSCAN RENAME RENAMENX "
                 "COPY").split()
ON_A_HASH = ("GET k / INCR k / DECRBY k 2 / GETSET k 1 / GETDEL k / GETEX k / GETEX k EX 9 / STRLEN k / SET k 1 GET / "
             "MGET k / EXISTS k / TOUCH k / SET k 1 / SET k 1 NX / SET k 1 XX / SET k 1 KEEPTTL / SETNX k 1 / "
             "SETEX k 500 1 / MSET k 1 / MSETNX k 1 / DEL k / UNLINK k / PERSIST k / EXPIRE k 0 / EXPIRE k 500 NX / "
             "EXPIRE k 500 GT / EXPIRE k 500 LT / EXPIRE k 9000 / HDEL k f / FLUSHDB").split(" / ")

HASH_STORIES = {
    "databases": """
        SET a 1 / SELECT 15 / GET a / INCR a / INCR a / MSET b 1 c 2 / DBSIZE / KEYS b* / SELECT 16 / SELECT -1 / GET a
        SELECT 1 / DBSIZE / RANDOMKEY / HSET a f 1 / RANDOMKEY / SCAN 0 COUNT 1000 / INFO keyspace / FLUSHDB / DBSIZE
        SELECT 0 / GET a / KEYS * / MULTI / SELECT 15 / INCR a / EXEC / GET a
        WATCH a / SELECT 0 / INCR a / MULTI / EXEC / WATCH a / INCR a / SELECT 15 / MULTI / EXEC
        FLUSHALL / INFO keyspace / SET a 1 / RESET / EXISTS a""",
    "hashes": """
        HGET h f / HMGET h f g / HGETALL h / HLEN h / HKEYS h / HVALS h / HDEL h f / HEXISTS h f / HSCAN h 0 BOGUS
        HINCRBY h f 5 / HINCRBY h f -7 / HGETALL h / HKEYS h / HVALS h / HSCAN h 0 / HINCRBY h f x / HINCRBY h '' 0
        HSET h g 1 g 2 f 3 / HMSET h i 9223372036854775807 / HINCRBY h i 1 / HSETNX h g 9 / HSETNX h j 9
        HMGET h f g none '' i j / HLEN h / HEXISTS h g / TYPE h / DBSIZE / KEYS * / SET a 1
        SCAN 0 TYPE hash COUNT 1000 / SCAN 0 TYPE string COUNT 1000 / HSCAN h 0 MATCH g COUNT 1 / HSCAN h x
        HSCAN h 0 COUNT 0 / HSCAN h 0 TYPE hash / HSCAN h 0 MATCH / HSET h f word
        WATCH h / HINCRBY h f 1 / MULTI / EXEC / WATCH h / HGET h f / MULTI / HINCRBY h f 1 / EXPIRE h 100 / EXEC
        HSET h f 1 new 1 / TTL h / HDEL h f f g none / HDEL h '' i j new / EXISTS h / HINCRBY h f 1 / TTL h
        HINCRBY a f 1 / HGET a f / HMGET a f / HGETALL a / HSET a f 1 / HMSET a f 1 / HSETNX a f 1 / HDEL a f
        HEXISTS a f / HLEN a / HKEYS a / HVALS a / HSCAN a 0""",
    "other commands on a hash": "\n".join(
        f"DEL k / HSET k f 1 / EXPIRE k 1000 / {command} / TYPE k / TTL k / DBSIZE / HGETALL k"
        for command in ON_A_HASH),
    "rename and copy": "\n".join(
        f"""FLUSHALL / {source} / EXPIRE a 1000 / {target} / {command}
            MGET a b / HGETALL a / HGETALL b / TTL a / TTL b / DBSIZE / SELECT 2 / TYPE a / TTL a / SELECT 0"""
        for source in ("PING", "SET a 1", "HSET a f 1") for target in ("PING", "SET b 2 EX 500", "HSET b g 2")
        for command in ("RENAME a b / RENAME b a / RENAME a a / RENAMENX a b / RENAMENX a a / COPY a b / COPY a a / "
                        "COPY a b REPLACE / COPY a a DB 2 / COPY a b DB 16 / COPY a b DB x / "
                        "COPY a b DB").split(" / ")),
}
