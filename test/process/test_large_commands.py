# SPDX-License-Identifier: Apache-2.0
"""A large command is refused whole or applied whole, and other clients see a key whole while one replaces it."""
import re
import resource
import time
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Callable, NamedTuple, Optional

import pytest

from certificates import Authority, Visitor
from cluster import QUIPU, ROOT
from raw_resp import Raw, encode
from support.slowness import running
from waiting import SLOW, eventually

MIB = 1 << 20
MINUTE = 60_000
NOW_MS = int(time.time()) * 1000
CAP_BYTES = 512_000_000
CAP = ("prlimit", f"--as={CAP_BYTES}")


class Type(NamedTuple):
    add: Callable  # (key, names) -> the commands that add them; one, if the type has such a command
    count: Callable  # (client, key) -> how many there are
    remove: Optional[str] = None
    read: Optional[tuple] = None  # the command that lists all members, without its key
    stores: tuple = ()  # commands that store the key "source" in the key "board"


def integer(reply):
    assert reply[:1] == b":", reply
    return int(reply[1:])


def pairs(names, pair):
    return [word for name in names for word in pair(name)]


TYPES = {
    "KEY_COUNTER": Type(lambda key, names: [("MSET", *pairs(names, lambda name: (f"{key}:{name}", 1)))],
                        lambda client, key: integer(client.ask("DBSIZE"))),
    "KEY_HASH": Type(lambda key, names: [("HSET", key, *pairs(names, lambda name: (name, 1)))],
                     lambda client, key: integer(client.ask("HLEN", key)), "HDEL", ("HKEYS",)),
    "KEY_SORTED_SET": Type(lambda key, names: [("ZADD", key, *pairs(names, lambda name: (1, name)))],
                           lambda client, key: integer(client.ask("ZCARD", key)), "ZREM", ("ZRANGE", 0, -1),
                           ("ZUNIONSTORE board 2 source none", "ZINTERSTORE board 2 source source",
                            "ZDIFFSTORE board 2 source none", "ZRANGESTORE board source 0 -1")),
    "KEY_SET": Type(lambda key, names: [("SADD", key, *names)],
                    lambda client, key: integer(client.ask("SCARD", key)), "SREM", ("SMEMBERS",),
                    ("SUNIONSTORE board source none", "SINTERSTORE board source source",
                     "SDIFFSTORE board source none")),
    "KEY_HYPERLOGLOG": Type(lambda key, names: [("PFADD", key, *names)],
                            lambda client, key: integer(client.ask("PFCOUNT", key))),
    "KEY_METER": Type(lambda key, names: [("QUIPU.RECORD", f"{key}:{name}", 1) for name in names],
                      lambda client, key: integer(client.ask("DBSIZE"))),
}
LISTED = [name for name, row in TYPES.items() if row.read]
COPIES = ("RENAME source board", "COPY source board REPLACE")
REPLACEMENTS = [(name, command) for name in LISTED for command in COPIES + TYPES[name].stores]


def test_the_table_has_every_type():
    listed = re.search(r"enum key_type \{(.*?), KEY_TYPES", (ROOT / "src/keyspace/key_type.h").read_text(), re.S)
    assert set(re.findall(r"\w+", listed[1])) == set(TYPES)


def test_the_table_has_every_storing_command():
    stores = set(re.findall(r'NAME\("((?!restore)\w+store)"\)', (ROOT / "src/resp/table.c").read_text()))
    assert {command.split()[0].lower() for row in TYPES.values() for command in row.stores} == stores


def names(count, prefix="m", width=0):
    return [f"{prefix}-{i}".rjust(width, "x") for i in range(count)]


def connect(node):
    return Raw(node.host, node.port, timeout=120 * SLOW)


def fill(client, kind, key, members):
    for start in range(0, len(members), 5000):
        for reply in client.ask_all(TYPES[kind].add(key, members[start:start + 5000])):
            assert reply[:1] != b"-", reply


# Memory

def directly(client, commands):
    return client.ask(*commands[0]) if len(commands) == 1 else in_transaction(client, commands)


def in_transaction(client, commands):
    return client.ask_all([("MULTI",), *commands, ("EXEC",)], batch=2000)[-1]


def in_small_commands(client, kind, members):
    return in_transaction(client, [command for start in range(0, len(members), 10)
                                   for command in TYPES[kind].add("k", members[start:start + 10])])


def in_script(client, kind, members):
    """Passes the arguments on in chunks, since Lua limits unpack."""
    commands = TYPES[kind].add("k", members)
    if len(commands) > 1:
        return client.ask("EVAL", "for _, key in ipairs(ARGV) do redis.call('QUIPU.RECORD', key, 1) end return 1", 0,
                          *(command[1] for command in commands))
    head = commands[0][:1 if kind == "KEY_COUNTER" else 2]
    call = f"redis.call({', '.join(map(repr, head))}, unpack(ARGV, i, math.min(i + 999, #ARGV)))"
    return client.ask("EVAL", f"for i = 1, #ARGV, 1000 do {call} end return 1", 0, *commands[0][len(head):])


WAYS = {"command": lambda client, kind, members: directly(client, TYPES[kind].add("k", members)),
        "transaction": in_small_commands, "script": in_script}


def is_refusal(reply):
    return reply[:1] == b"-" and b"OOM" in reply


def assert_whole(client, kind, reply, count):
    found = TYPES[kind].count(client, "k")
    if is_refusal(reply):
        assert found == 0
    else:
        assert not re.search(rb"(^|\n)-", reply), reply[:200]
        assert found == (pytest.approx(count, rel=0.03) if kind == "KEY_HYPERLOGLOG" else count)


def capped(cluster, *flags):
    if b"libjemalloc" not in QUIPU.read_bytes():
        pytest.skip("a sanitizer needs terabytes of address space")
    return cluster.new(*flags, prefix=CAP).start()


def assert_serves(node):
    assert connect(node).ask_all([("FLUSHALL",), ("PING",)]) == [b"+OK\r\n", b"+PONG\r\n"]
    assert node.stop() == 0


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("kind", TYPES)
def test_a_write_beyond_the_memory_limit_changes_nothing(cluster, kind, way):
    client = connect(cluster.new("--max-memory", 2 * MIB).start())
    reply = WAYS[way](client, kind, names(6000, width=1000))
    assert is_refusal(reply) == (kind != "KEY_HYPERLOGLOG")
    assert_whole(client, kind, reply, 6000)
    if is_refusal(reply):
        reply = WAYS[way](client, kind, names(200, width=1000))
        assert not is_refusal(reply)
        assert_whole(client, kind, reply, 200)


@pytest.mark.parametrize("kind", LISTED)
def test_a_write_that_crosses_the_memory_limit_is_whole(cluster, kind):
    node = cluster.new("--max-memory", MIB).start()
    client, added = connect(node), 0
    for batch in range(1000):
        if is_refusal(directly(client, TYPES[kind].add("k", names(50, f"b{batch}", width=500)))):
            break
        added += 50
    assert 0 < TYPES[kind].count(client, "k") == added < 50_000


@pytest.mark.parametrize("kind, name", [("KEY_HASH", "hash"), ("KEY_SORTED_SET", "zset"), ("KEY_SET", "set")])
def test_http_refuses_members_beyond_the_memory_limit(cluster, kind, name):
    node = cluster.new("--max-memory", MIB).start()
    members = [member if name == "set" else {"name": member, "value": 1} for member in names(9000, width=60)]
    assert node.http.post("/v1/keys/k/members", {"type": name, "members": members}).status == 507
    assert TYPES[kind].count(connect(node), "k") == 0


@pytest.mark.parametrize("kind", LISTED)
def test_only_new_members_count_against_the_memory_limit(cluster, kind):
    client, members = connect(cluster.new().start()), names(3000, width=200)
    fill(client, kind, "k", members)
    client.ask("CONFIG", "SET", "maxmemory", 1)
    for way in ("command", "transaction"):
        assert not is_refusal(WAYS[way](client, kind, members))
    assert integer(client.ask(TYPES[kind].remove, "k", *members)) == len(members)


def test_repeated_writes_in_a_transaction_count_once(cluster):
    client = connect(cluster.new("--max-memory", MIB).start())
    assert in_transaction(client, [("HINCRBY", "k", "x" * 200, 1)] * 20_000).endswith(b":20000\r\n")


@pytest.mark.parametrize("kind, command", [pair for pair in REPLACEMENTS if not pair[1].startswith("RENAME")])
def test_a_copy_beyond_the_memory_limit_leaves_its_target(cluster, kind, command):
    node = cluster.new().start()
    client = connect(node)
    fill(client, kind, "source", names(6000, width=1000))
    fill(client, kind, "board", ["old"])
    client.ask("CONFIG", "SET", "maxmemory", int(node.metric("quipu_counters_memory_bytes")) + MIB)
    assert is_refusal(client.ask(*command.split()))
    assert TYPES[kind].count(client, "board") == 1
    client.ask("CONFIG", "SET", "maxmemory", 100 * MIB)
    assert not is_refusal(client.ask(*command.split()))
    assert TYPES[kind].count(client, "board") == 6000


def test_half_a_million_scores_are_refused_by_a_small_node(cluster):
    node = capped(cluster, "--max-memory", "30mb")
    assert is_refusal(WAYS["command"](connect(node), "KEY_SORTED_SET", names(500_000)))
    assert node.redis().dbsize() == 0


@pytest.mark.parametrize("kind", [kind for kind in TYPES if kind != "KEY_METER"])
def test_the_largest_commands_do_not_end_a_capped_process(cluster, kind):
    node = capped(cluster, "--max-memory", "10gb")
    client = connect(node)
    for members in names(400_000), names(60_000, width=1000), names(20_000):
        reply = WAYS["command"](client, kind, members)
        assert_whole(client, kind, reply, len(members))
        client.ask("FLUSHALL")
    assert not is_refusal(reply)
    assert node.stop() == 0


@pytest.mark.parametrize("kind", LISTED)
def test_a_large_removal_does_not_end_a_capped_process(cluster, kind):
    node = capped(cluster)
    client, members = connect(node), names(280_000)
    fill(client, kind, "k", members)
    count = len(members)
    while is_refusal(reply := client.ask(TYPES[kind].remove, "k", *members[:count])):
        count = count * 6 // 7
    assert (integer(reply), TYPES[kind].count(client, "k")) == (count, len(members) - count)
    assert node.stop() == 0


@pytest.mark.parametrize("way", ["transaction", "script"])
@pytest.mark.parametrize("kind", TYPES)
def test_a_large_section_does_not_end_a_capped_process(cluster, kind, way):
    node = capped(cluster, "--max-memory", "10gb")
    client, count = connect(node), 60_000 if kind == "KEY_METER" else 300_000
    assert_whole(client, kind, WAYS[way](client, kind, names(count)), count)
    assert node.stop() == 0


def test_a_script_that_writes_without_end_fails_in_a_capped_process(cluster):
    node = capped(cluster, "--script-timeout-ms", 60_000)
    script = "local text = string.rep('x', 100000) for i = 1, 1e9 do redis.call('HSET', KEYS[1], i, text) end"
    assert is_refusal(connect(node).ask("EVAL", script, 1, "k"))
    assert_serves(node)


def test_concurrent_commands_share_the_room_of_a_capped_process(cluster):
    node = capped(cluster, "--max-memory", "10gb", "--workers", 4)
    count, clients = 150_000, [connect(node) for _ in range(4)]
    requests = [encode(TYPES["KEY_SORTED_SET"].add(f"k{i}", names(count))[0]) for i in range(len(clients))]
    for client, request in zip(clients, requests):
        client.socket.sendall(request[:-1])
    for client in clients:
        client.socket.sendall(b"\n")
    replies = [client.read() for client in clients]
    assert b":%d\r\n" % count in replies
    for i, reply in enumerate(replies):
        assert integer(clients[0].ask("ZCARD", f"k{i}")) == (0 if is_refusal(reply) else count)
    assert node.stop() == 0


def test_a_capped_process_without_a_memory_limit_fills_up_and_refuses(cluster):
    node = capped(cluster)
    client, text = connect(node), "x" * 500_000
    stored = next(i for i in range(1024) if is_refusal(client.ask("SET", f"k{i}", text)))
    assert stored > 100
    reply = client.ask("DEL", *(f"k{i}" for i in range(stored)))
    assert integer(client.ask("DBSIZE")) == (stored if is_refusal(reply) else 0)
    assert_serves(node)


def upload_without_end(node, size):
    """Returns a client whose request lacks its last byte."""
    client = connect(node)
    with suppress(ConnectionError):
        client.socket.sendall(encode(["EXISTS", *["x" * 100_000] * (size // 100_000)])[:-1])
    return client


def read_slowly(node, size):
    """Returns a client that has asked for a reply and does not read it."""
    client = connect(node)
    with suppress(ConnectionError):
        client.send("MGET", *["text"] * (size // 100_000))
        client.socket.recv(1)
    return client


def queue_without_end(node, size):
    client = connect(node)
    with suppress(ConnectionError, EOFError):
        client.ask_all([("MULTI",), *[("ECHO", "x" * 100_000)] * (size // 100_000)])
    return client


@pytest.mark.parametrize("occupy", [upload_without_end, read_slowly, queue_without_end])
def test_client_buffers_leave_a_capped_process_room_to_commit(cluster, occupy):
    node = capped(cluster, "--max-memory", "30mb")
    writer = connect(node)
    writer.ask("SET", "text", "x" * 100_000)
    clients = [occupy(node, size) for size in [17 * MIB] * 16 + [5 * MIB] * 12 + [MIB] * 30 + [200_000] * 40]
    hoard = "local t = {} for i = 1, 5000 do t[i] = i .. string.rep('x', 10000) end return 1"
    reply = writer.ask("EVAL", hoard, 0)
    assert reply == b":1\r\n" or b"ulimit -v" in reply
    peak_kib = int(re.search(r"VmPeak:\s*(\d+)", Path(f"/proc/{node.pid}/status").read_text())[1])
    assert peak_kib * 1024 < CAP_BYTES - 16 * MIB
    replies = writer.ask_all([("INCR", f"k{i}") for i in range(5000)], batch=1000)
    assert all(reply == b":1\r\n" or is_refusal(reply) for reply in replies)
    for client in clients:
        client.close()
    eventually(lambda: writer.ask("SET", "text", "y" * 10_000) == b"+OK\r\n", 30)
    assert node.stop() == 0


def leave_room(node, room):
    """Lowers the cap to what the process has mapped, its margin of 64 MiB, and `room`."""
    mapped = int(Path(f"/proc/{node.pid}/statm").read_text().split()[0]) * resource.getpagesize()
    resource.prlimit(node.pid, resource.RLIMIT_AS, (mapped + 64 * MIB + room, CAP_BYTES))


def is_cap_refusal(reply):
    return is_refusal(reply) and b"ulimit -v" in reply and b"maxmemory" not in reply


@pytest.mark.parametrize("kind", LISTED)
def test_a_refusal_names_the_limit_that_caused_it(cluster, kind):
    node = capped(cluster)
    client, read = connect(node), TYPES[kind].read
    fill(client, kind, "k", names(20_000, width=1000))
    leave_room(node, -16 * MIB)
    assert is_cap_refusal(client.ask(read[0], "k", *read[1:]))
    client.ask("CONFIG", "SET", "maxmemory", 1)
    assert client.ask("INCR", "new") == b"-OOM command not allowed when used memory > 'maxmemory'.\r\n"


@pytest.mark.parametrize("kind, pop", [("KEY_SET", "SPOP"), ("KEY_SORTED_SET", "ZPOPMIN")])
def test_a_pop_that_is_refused_removes_nothing(cluster, kind, pop):
    node = capped(cluster)
    client, count = connect(node), 12_000
    fill(client, kind, "k", names(count, width=1000))
    for room in range(-8, 200, 8):
        leave_room(node, room * MIB)
        if not is_refusal(reply := client.ask(pop, "k", count)):
            break
        assert TYPES[kind].count(client, "k") == count
    assert room > -8 and (reply.count(b"m-"), TYPES[kind].count(client, "k")) == (count, 0)


@pytest.mark.parametrize("kind", ["KEY_COUNTER", *LISTED])
def test_a_script_that_fills_a_capped_process_stops_between_two_commands(cluster, kind):
    node = capped(cluster, "--script-timeout-ms", 60_000)
    client, (command,) = connect(node), TYPES[kind].add("k", names(1000, "@", width=100))
    script = """for batch = 1, 1e9 do
                    local words = {}
                    for i, word in ipairs(ARGV) do words[i] = word:gsub('@', batch) end
                    local reply = redis.pcall(unpack(words))
                    if type(reply) == 'table' and reply.err then return {batch - 1, reply.err} end
                end"""
    leave_room(node, 16 * MIB)
    reply = client.ask("EVAL", script, 0, *command)
    assert b"(ulimit -v); the script's writes so far remain" in reply
    assert TYPES[kind].count(client, "k") == 1000 * integer(reply.split()[1]) > 0
    assert node.stop() == 0


SMALL_WRITES = {kind: lambda name, row=row: row.add(name, ["m"])[0] for kind, row in TYPES.items()} | {
    "id": lambda name: ("INCREX", "k", "BYINT", 1, "ID", name[-30:]),
    "bucket": lambda name: ("QUIPU.RECORD", "meter", 1, "AT", NOW_MS - int(name.split("-")[1]) * MINUTE)}


@pytest.mark.parametrize("kind", SMALL_WRITES)
def test_small_writes_end_when_a_capped_process_has_no_room(cluster, kind):
    node = capped(cluster, "--workers", 1, "--meter-minute-retention", "7d")
    client, writes = connect(node), [SMALL_WRITES[kind](name) for name in names(1000)]
    assert client.ask_all([("INCR", "k"), writes[0]])[1][:1] != b"-"
    leave_room(node, -16 * MIB)
    assert all(map(is_cap_refusal, client.ask_all(writes[1:500])[300:]))
    assert integer(client.ask("INCR", "k")) > 1
    leave_room(node, 16 * MIB)
    assert not any(map(is_refusal, client.ask_all(writes[500:])))


def test_a_capped_process_without_room_serves_only_a_few_new_connections(cluster, tmp_path):
    authority = Authority(tmp_path)
    pair, context = authority.vouch("node"), Visitor(authority).context
    context.check_hostname = False
    node = capped(cluster, "--tls-cert", pair.cert, "--tls-key", pair.key)
    silent = [connect(node) for _ in range(40)]
    # A worker takes its connections in order, so each must have answered a later one.
    assert all(client.ask("PING") == b"+PONG\r\n" for client in [connect(node) for _ in range(8)])
    leave_room(node, -16 * MIB)
    with pytest.raises((ConnectionError, EOFError)):
        connect(node).ask("PING")
    with pytest.raises(OSError):
        context.wrap_socket(silent[0].socket)
    for client in silent:
        client.close()
    eventually(lambda: is_served(node, context), 30)


def is_served(node, tls=None):
    with suppress(EOFError):
        return Raw(node.host, node.port, tls=tls).ask("PING") == b"+PONG\r\n"


def test_many_small_clients_do_not_end_a_capped_process(cluster):
    node = capped(cluster)
    writer, clients = connect(node), []
    unfinished = [("MULTI",), ("ECHO", "x" * 60_000)], encode(["ECHO", "x" * 40_000])[:-1]
    writer.ask("INCR", "k")
    leave_room(node, 8 * MIB)
    for _ in range(500):
        with suppress(OSError, EOFError):
            clients.append(connect(node))
            clients[-1].ask_all(unfinished[0])
            clients[-1].socket.sendall(unfinished[1])
    assert writer.ask("INCR", "k") == b":2\r\n"
    peak_kib = int(re.search(r"VmPeak:\s*(\d+)", Path(f"/proc/{node.pid}/status").read_text())[1])
    assert peak_kib * 1024 < resource.prlimit(node.pid, resource.RLIMIT_AS)[0] - 32 * MIB
    for client in clients:
        client.close()
    eventually(lambda: is_served(node) and writer.ask("INCR", "new")[:1] == b":", 30)
    assert node.stop() == 0


# Whole keys

@contextmanager
def reading(*readers):
    """Calls each reader in a loop while the block runs, and once more afterwards. Their failures end the test."""
    for read in readers:
        read()
    with running(*readers):
        yield
    for read in readers:
        read()


def readers_of(node, kind, count):
    """Each asserts that the board has `count` members, all with one prefix."""
    row, http = TYPES[kind], node.new_http(120 * SLOW)
    counter, lister, transactor, scripter = (connect(node) for _ in range(4))
    read = (row.read[0], "board", *row.read[1:])

    def check(reply):
        prefixes = re.findall(rb"\n(\w+)-\d+\r", reply)
        assert (len(prefixes), len(set(prefixes))) == (count, 1)

    def by_length():
        assert row.count(counter, "board") == count

    def by_script():
        assert integer(scripter.ask("EVAL", "return #redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))", 1, "board",
                                    *row.read)) == count

    def by_http():
        assert http.get("/v1/keys/board?limit=1").json["length"] == count
        if kind == "KEY_HASH":
            check("".join(f"\n{field['name']}\r" for field in http.get("/v1/hashes/board").json["fields"]).encode())
    return [by_length, lambda: check(lister.ask(*read)), lambda: check(in_transaction(transactor, [read])), by_script,
            by_http]


def replace_board(writer, kind, command, count, prefix, run=directly):
    writer.ask("DEL", "source")
    fill(writer, kind, "source", names(count, prefix))
    assert b"-" not in run(writer, [command.split()])


@pytest.mark.parametrize("kind, command, workers",
                         [(*pair, 2) for pair in REPLACEMENTS] + [(kind, COPIES[0], 1) for kind in LISTED])
def test_readers_see_a_whole_board(cluster, kind, command, workers):
    node = cluster.new("--workers", workers).start()
    writer, count = connect(node), 5000
    fill(writer, kind, "board", names(count, "a"))
    with reading(*readers_of(node, kind, count)):
        replace_board(writer, kind, command, count, "b")
        replace_board(writer, kind, command, count, "c", in_transaction)


@pytest.mark.parametrize("kind, command", REPLACEMENTS)
def test_exact_readers_on_another_node_see_a_whole_board(cluster, kind, command):
    nodes = cluster.start(2, "--consistency", "exact", "--barrier-timeout-ms", 5000)
    writer, count = connect(nodes[0]), 5000
    fill(writer, kind, "board", names(count, "a"))
    with reading(*readers_of(nodes[1], kind, count)):
        replace_board(writer, kind, command, count, "b")


@pytest.mark.parametrize("command", COPIES)
def test_readers_see_a_whole_meter(cluster, command):
    node = cluster.new("--workers", 1, "--meter-minute-retention", "7d").start()
    writer, reader, count = connect(node), connect(node), 6000
    now = int(node.redis().time()[0]) * 1000
    for key, amount in ("board", 1), ("source", 2):
        writer.ask_all(("QUIPU.RECORD", key, amount, "AT", now - i * MINUTE) for i in range(count))
    usage = ("QUIPU.USAGE", "board", (now // 86_400_000 - 40) * 86_400_000, (now // 86_400_000 + 1) * 86_400_000)
    seen = set()
    with reading(lambda: seen.add(re.search(rb"total\r\n(?:\$\d+\r\n|:)(\d+)", reader.ask(*usage))[1])):
        assert b"-" not in writer.ask(*command.split())
    assert seen == {b"%d" % count, b"%d" % (2 * count)}


@pytest.mark.parametrize("kind, read", [("KEY_SET", "SUNION board none"), ("KEY_SORTED_SET", "ZUNION 2 board none")])
def test_set_algebra_reads_a_whole_board(cluster, kind, read):
    node = cluster.new().start()
    writer, reader, count, seen = connect(node), connect(node), 5000, set()
    fill(writer, kind, "board", names(count, "a"))
    with reading(lambda: seen.add("".join(re.findall(r"\n(\w)-", reader.ask(*read.split()).decode())))):
        replace_board(writer, kind, COPIES[0], count, "b")
    assert seen == {"a" * count, "b" * count}


def test_the_largest_whole_board_delays_only_its_own_clients(cluster):
    node = cluster.new("--workers", 1).start()
    writer, reader, other, count = connect(node), connect(node), connect(node), 100_000
    fill(writer, "KEY_SORTED_SET", "board", names(count, "a"))
    fill(writer, "KEY_SORTED_SET", "source", names(count, "b"))
    writer.socket.sendall(encode(["INCR", "begun"]) + encode(["ZUNIONSTORE", "board", 1, "source"]) +
                          encode(["INCR", "ended"]))
    eventually(lambda: other.ask("EXISTS", "begun") == b":1\r\n", 30)
    reader.socket.sendall(encode(["ZREM", "board", "none"]) + encode(["ZCARD", "board"]) +
                          encode(["ZRANGE", "board", 0, 0]))
    assert in_transaction(other, [("ZINCRBY", "source", 1, "b-1"), ("EXPIRE", "source", 600), ("EXISTS", "ended")]
                          ).endswith(b":1\r\n:0\r\n")
    assert [reader.read() for _ in range(3)] == [b":0\r\n", b":%d\r\n" % count, b"*1\r\n$3\r\nb-0\r\n"]


@pytest.mark.parametrize("kind, store, update", [("KEY_SET", ("SUNIONSTORE", "board"), ("SADD", "board", "late")),
                                                 ("KEY_SORTED_SET", ("ZUNIONSTORE", "board", 101),
                                                  ("ZADD", "board", 1, "late"))])
def test_only_writers_wait_while_a_result_is_computed(cluster, kind, store, update):
    node = cluster.new("--workers", 1).start()
    writer, reader, updater = connect(node), connect(node), connect(node)
    fill(writer, kind, "source", names(5000))

    def reads_the_old_board():
        writer.ask("DEL", "board", "begun")
        fill(writer, kind, "board", ["old"])
        writer.socket.sendall(encode(["INCR", "begun"]) + encode([*store, "board", *["source"] * 100]))
        eventually(lambda: reader.ask("EXISTS", "begun") == b":1\r\n", 30)
        updater.send(*update)
        seen.append(TYPES[kind].count(reader, "board"))
        replies.add((writer.read(), writer.read(), updater.read(), TYPES[kind].count(reader, "board")))
        return seen[-1] == 1
    seen, replies = [], set()
    eventually(reads_the_old_board, 30)  # a reader that is slow finds the new one
    assert set(seen) <= {1, 5001, 5002}
    assert replies == {(b":1\r\n", b":5001\r\n", b":1\r\n", 5002)}


def test_a_client_that_disconnects_while_it_waits_blocks_nobody(cluster):
    node = cluster.new("--workers", 1).start()
    writer, other = connect(node), connect(node)
    fill(writer, "KEY_SET", "source", names(30_000))
    writer.socket.sendall(encode(["INCR", "begun"]) + encode(["COPY", "source", "board"]))
    eventually(lambda: other.ask("EXISTS", "begun") == b":1\r\n", 30)
    for command in ("SCARD", "board"), ("RENAME", "board", "board"):
        quitter = connect(node)
        quitter.send(*command)
        other.ask("PING")
        quitter.close()
    writer.close()
    assert integer(other.ask("SCARD", "board")) == 30_000


def test_concurrent_renames_of_one_source_leave_the_board(cluster):
    node = cluster.new().start()
    clients = [connect(node) for _ in range(4)]
    fill(clients[0], "KEY_SET", "source", names(5000))
    for client in clients:
        client.send("RENAME", "source", "board")
    assert [client.read()[:1] for client in clients].count(b"+") == 1
    assert integer(clients[0].ask("SCARD", "board")) == 5000
