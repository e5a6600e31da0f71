# SPDX-License-Identifier: Apache-2.0
"""Random commands of two clients go to Redis and to Quipu, which must say the same to each: what the stories of
redis_stories.py do not think of, above all of transactions."""
import contextlib
import itertools
import random
import socket

import pytest

from raw_resp import Raw
from redis_stories import LATER, LATEST

WORDS = {
    "NAME": "a b c",
    "FIELD": "f g h",
    "DB": "0 0 1",
    "NAMES": "a|b|c a|a b|",
    "NUMBER": "0 1 -1 5 100 9223372036854775807 -9223372036854775808 4611686018427387904",
    "ANY": "1 -1 5 9223372036854775807 x 1.5 01 +1 -0 0x10 1e3 9223372036854775808 -9223372036854775809 -",
    "END": f"EX|x EX|0 EX|-1 EX|9223372036854775807 EXAT|{LATER} PXAT|{LATER}000 EX KEEPTTL PERSIST",
    "SETTING": "NX XX GET nx bogus | | | |",
    "WHEN": f"{LATER} {LATEST} 1 0 -1 x 9223372036854775807",
    "IF": "NX XX GT LT | | | |",
}
# MULTI and EXEC stand there more than once, so that transactions are long and do end.
COMMANDS = """
SET NAME NUMBER SETTING END SETTING/SET NAME NUMBER/GET NAME/INCR NAME/DECR NAME/INCRBY NAME ANY/DECRBY NAME ANY
GETSET NAME NUMBER/GETDEL NAME/GETEX NAME END/GETEX NAME/MSET NAME NUMBER NAME NUMBER/MSET NAME NUMBER NAME
MSETNX NAME NUMBER NAME NUMBER/MGET NAMES/DEL NAMES/UNLINK NAMES/EXISTS NAMES/TOUCH NAMES/TYPE NAME/STRLEN NAME
PERSIST NAME/EXPIREAT NAME WHEN IF IF/EXPIREAT NAME WHEN/OBJECT ENCODING NAME/SETNX NAME NUMBER/SETEX NAME ANY
SETEX NAME 0 NUMBER/MULTI/MULTI/EXEC/EXEC/EXEC/EXEC x/DISCARD/WATCH NAMES/WATCH NAME/UNWATCH/PING/ECHO x/ECHO
NONSENSE x/FLUSHALL/RESET/SUBSCRIBE x/UNSUBSCRIBE/PUNSUBSCRIBE x/SELECT 99/SAVE x/CLIENT SETNAME NAME/CLIENT GETNAME
KEYS nothing*/SCAN 0 MATCH no* COUNT 1000/WAIT 0 0/CONFIG GET maxmemory-policy
"""
KINDS = [kind.split() for kind in COMMANDS.replace("\n", "/").split("/") if kind]
# Only in half of the sessions, since WRONGTYPE would otherwise hide much of the above.
HASH_COMMANDS = """
HINCRBY NAME FIELD ANY/HINCRBY NAME FIELD 1/HSET NAME FIELD NUMBER FIELD NUMBER/HMSET NAME FIELD NUMBER/HLEN NAME
HSETNX NAME FIELD NUMBER/HDEL NAME FIELD FIELD/HGET NAME FIELD/HMGET NAME f g h/HEXISTS NAME FIELD/EXPIRETIME NAME
HSCAN NAME 0 MATCH FIELD/SELECT DB/DBSIZE/RENAME NAME NAME/RENAMENX NAME NAME/COPY NAME NAME
COPY NAME NAME db DB REPLACE/HGETALL NAME/HKEYS NAME/HVALS NAME/FLUSHDB/EXPIREAT NAME WHEN
"""
HASH_KINDS = [kind for kind in KINDS if kind[0] != "OBJECT"] + 3 * [
    kind.split() for kind in HASH_COMMANDS.replace("\n", "/").split("/") if kind]
UNORDERED = ("HGETALL", "HKEYS", "HVALS")


def draw(chance: random.Random, kinds: list[list[str]]) -> list[str]:
    parts = [chance.choice(WORDS[word].split()) if word in WORDS else word for word in chance.choice(kinds)]
    return list(itertools.chain(*(part.strip("|").split("|") if part != "|" else [] for part in parts)))


@pytest.mark.parametrize("version", [2, 3])
def test_random_sessions_are_alike(cluster, redis_port, version):
    node = cluster.new("--data-dir", "none").start()
    for seed in range(300):
        chance, said = random.Random(seed), []
        pairs = [(Raw("127.0.0.1", redis_port, version), Raw(node.host, node.port, version)) for _ in range(2)]
        for server in pairs[0]:
            assert server.ask("FLUSHALL") == b"+OK\r\n"
        for _ in range(60):
            who, command = int(chance.random() < 0.3), draw(chance, HASH_KINDS if seed % 2 else KINDS)
            theirs, ours = (server.ask(*command) for server in pairs[who])
            said.append((who, " ".join(command)))
            if command == ["EXEC"] and theirs in (b"_\r\n", b"*-1\r\n") and ours != theirs:
                break  # what was changed and changed back has not changed: docs/REDIS.md
            if command[0] in UNORDERED or (command == ["EXEC"] and any(text.startswith(UNORDERED) for _, text in said)):
                theirs, ours = sorted(theirs.split()), sorted(ours.split())
            assert ours == theirs, f"seed {seed}: {said}"
        for server in itertools.chain(*pairs):
            server.close()


def pieces(text: str) -> list[bytes]:
    """Apart by bars and line ends; escaped as in Python."""
    rows = text.strip("\n").replace("\n", "|").split("|")
    return [row.encode().decode("unicode_escape").encode("latin-1") for row in rows]


SOUND = pieces(r"""
PING\r\n|PING\n|GET a\r\n|SET a "5"\r\n|SET a '6'\r\n|ECHO "a\\x41\\n\\q"\r\n|ECHO 'it\\'s'\r\n|ECHO a"b"\r\n
ECHO a\tb\r\n|ECHO a\x0bb\r\n|ECHO ""\r\n|""\r\n|"" a\r\n|ECHO a\rb\r\n|  ECHO   a  \r\n|NOSUCH a 'b c'\r\n|+OK\r\n
$4\r\nPING\r\n|*1\r\n$4\r\nPING\r\n|*2\r\n$4\r\nECHO\r\n$2\r\nab\r\n|*2\r\n$4\r\nECHO\r\n$0\r\n\r\n|*1\r\n$0\r\n\r\n
GET\r\n|DEL a\r\n|CLIENT REPLY OFF\r\n|CLIENT REPLY ON\r\n|CLIENT REPLY SKIP\r\n|CLIENT REPLY x\r\n|MULTI\r\n
EXEC\r\n|DISCARD\r\n|INCR a\r\n|INCR a\r\n|SUBSCRIBE x\r\n|UNSUBSCRIBE x\r\n|HELLO 4\r\n|RESET\r\n|SELECT 0\r\n
WATCH a\r\n|WAIT 0 0\r\n
""")
BROKEN = pieces(r"""
ECHO "a\r\n|ECHO "a"b\r\n|*x\r\n|*+1\r\n|*01\r\n|* 1\r\n|*1\r\n$-1\r\n|*1\r\n$04\r\nPING\r\n|*1\r\n$4 \r\nPING\r\n
*1\r\n:5\r\n|*1\r\nPING\r\n
""")


def hear_all(host: str, port: int, parts: list[bytes]) -> bytes:
    """What comes back until the server hangs up."""
    client = Raw(host, port)
    client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with contextlib.suppress(ConnectionError):
        for part in parts:
            client.socket.sendall(part)
    heard = b""
    with contextlib.suppress(ConnectionError):
        while more := client.socket.recv(65536):
            heard += more
    client.close()
    return heard


def test_random_bytes_are_alike(cluster, redis_port):
    """Lines and arrays in one stream, cut anywhere, and perhaps broken in the end."""
    node = cluster.new("--data-dir", "none").start()
    for seed in range(600):
        chance = random.Random(seed)
        said = b"".join(chance.choices(SOUND, k=chance.randint(1, 8)))
        cut = chance.randrange(len(said))  # not in what is broken: bytes that come behind the end make it a reset
        # Redis stays when it may not answer what ends the connection.
        said += b"RESET\r\nQUIT\r\n" if b"REPLY" in said or chance.random() < 0.5 else chance.choice(BROKEN)
        theirs, ours = (hear_all(host, port, [b"FLUSHALL\r\n" + said[:cut], said[cut:]])
                        for host, port in (("127.0.0.1", redis_port), (node.host, node.port)))
        assert ours == theirs, f"seed {seed}: {said!r}"


def test_random_patterns_are_alike(cluster, redis_port):
    node = cluster.new("--data-dir", "none").start()
    chance, letters, answers = random.Random(1), "ab]-[^\\*?c", []
    patterns = ["".join(chance.choices(letters, k=chance.randint(1, 6))) for _ in range(3000)]
    names = [*letters, "ab", "a]", "a-", "a*", "[a", "ba\\", "abc"]
    for host, port in (("127.0.0.1", redis_port), (node.host, node.port)):
        client = Raw(host, port)
        client.ask("FLUSHALL")
        client.ask("MSET", *itertools.chain(*((name, 1) for name in names)))
        replies = client.ask_all([("KEYS", pattern) for pattern in patterns])
        answers.append([sorted(reply.split(b"\r\n")) for reply in replies])
        client.close()
    for pattern, theirs, ours in zip(patterns, *answers):
        assert ours == theirs, pattern
