# SPDX-License-Identifier: Apache-2.0
"""redis-py clients that run the operations of histories.py on keys of every type, like sim/strict/transactions.c."""
import contextlib
import dataclasses
import itertools
import math
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis

from support.histories import KEYS, Operation, is_serializable
from waiting import SLOW, eventually

TYPES = ("counter", "decimal", "string", "hash", "zset", "set", "hyperloglog", "meter")
TAKE_IDS = ("counter", "decimal", "meter")
KINDS = ("read", "add", "add", "add", "create", "swap", "delete", "pop", "transfer", "transfer")
OPERATIONS_MAX, UNKNOWN_MAX, VALUE_MAX = 24, 6, 6  # of a history; they keep the search cheap
DAY_MS = 86_400_000
TODAY_MS = int(time.time() * 1000) // DAY_MS * DAY_MS
EXPIRY_MS = TODAY_MS + 3 * DAY_MS  # plus the operation's TTL, so that no key expires
TTL_UNIT_MS = 60_000  # after a stall, a node does not shorten a TTL by less than the stall lasted

# Reads all keys and runs an operation. Returns 1 if that has applied, and each key's value and TTL before it.
SCRIPT = f"""
local type, kind, name = ARGV[1], ARGV[2], ARGV[3]
local key, to, amount, limit, ttl = ARGV[4] + 1, ARGV[5] + 1, tonumber(ARGV[6]), tonumber(ARGV[7]), tonumber(ARGV[8])
local function read(k)
    if type == 'counter' then return tonumber(redis.call('GET', k)) end
    if type == 'decimal' then return redis.call('GET', k) * 4 end
    if type == 'string' then return tonumber(redis.call('GET', k):sub(2)) end
    if type == 'zset' then return redis.call('ZCARD', k) end
    if type == 'set' then return redis.call('SCARD', k) end
    if type == 'hyperloglog' then return redis.call('PFCOUNT', k) end
    if type == 'hash' then
        local fields = redis.call('HMGET', k, 'sum', 'copy')
        return fields[1] == fields[2] and tonumber(fields[1])
    end
    local usage = redis.call('QUIPU.USAGE', k, '{TODAY_MS}', '{TODAY_MS + 2 * DAY_MS}')
    for i = 1, #usage, 2 do if usage[i] == 'total' then return tonumber(usage[i + 1]) end end
end
local function write(k, from, value)
    if value == 0 or (type == 'hyperloglog' and value < from) then redis.call('DEL', k) end
    if value == 0 then return end
    if type == 'counter' then redis.call('SET', k, value, 'KEEPTTL') end
    if type == 'decimal' then redis.call('SET', k, value / 4, 'KEEPTTL') end
    if type == 'string' then redis.call('SET', k, 'v' .. value, 'KEEPTTL') end
    if type == 'hash' then redis.call('HINCRBY', k, 'sum', value - from) redis.call('HSET', k, 'copy', value) end
    if type == 'meter' then redis.call('QUIPU.RECORD', k, value - from) end
    if type == 'hyperloglog' then for i = 1, value do redis.call('PFADD', k, i) end end
    if type == 'set' then for i = from + 1, value do redis.call('SADD', k, name .. ':' .. i) end end
    if type == 'zset' then for i = from + 1, value do redis.call('ZINCRBY', k, i, name .. ':' .. i) end end
    if type == 'set' and value < from then redis.call('SPOP', k, from - value) end
    if type == 'zset' and value < from then redis.call('ZPOPMIN', k, from - value) end
    if ttl > 0 and (kind ~= 'add' or from == 0) then
        redis.call('PEXPIREAT', k, string.format('%.0f', {EXPIRY_MS} + ttl * {TTL_UNIT_MS}))
    end
end
local values, reply, writes = {{}}, {{0}}, {{}}
for i, k in ipairs(KEYS) do
    local expiry = redis.call('PEXPIRETIME', k)
    values[i] = expiry == -2 and 0 or read(k) or -1
    reply[i + 1] = {{values[i], expiry > 0 and (expiry - {EXPIRY_MS}) / {TTL_UNIT_MS} or 0}}
end
local value = values[key]
if kind == 'add' and value + amount <= limit then writes[key] = value + amount end
if kind == 'create' and value == 0 or kind == 'swap' and value == limit then writes[key] = amount end
if kind == 'pop' and value > 0 then writes[key] = value - 1 end
if kind == 'transfer' and value >= amount and values[to] + amount <= limit then
    writes[key], writes[to] = value - amount, values[to] + amount
end
for i, new in pairs(writes) do write(KEYS[i], values[i], new) reply[1] = 1 end
return reply
"""


class History:
    def __init__(self, number):
        self.type, self.has_ttls = TYPES[number % len(TYPES)], number % 3 > 0
        self.has_timed_events = self.type == "meter" and number // len(TYPES) % 2 == 0  # a DEL forgets their ids
        self.keys = [f"strict:{number}:{key}" for key in range(KEYS)]
        self.operations = []  # also those that await their reply

    def has_room(self, operations_max):
        return len(self.operations) < operations_max and sum(not op.effect for op in self.operations) < UNKNOWN_MAX

    def script(self, op):
        limit = min(op.limit, 1 << 30)
        return "EVAL", SCRIPT, KEYS, *self.keys, self.type, op.kind, op.sent, op.key, op.to, op.amount, limit, op.ttl

    def own_commands(self, op):
        """Of the type, if it has any for the operation, and a function from the first one's reply to the effect."""
        key, scale = self.keys[op.key], 4 if self.type == "decimal" else 1
        expiry_ms = EXPIRY_MS + op.ttl * TTL_UNIT_MS
        expiry, with_id = ("PXAT", expiry_ms) if op.ttl else (), ("ID", op.id) if op.id else ()
        if op.kind == "delete":
            return [("DEL", key)], lambda reply: "applied" if reply else "none"
        if op.kind == "create" and self.type in ("counter", "decimal", "string"):
            value = f"v{op.amount}" if self.type == "string" else f"{op.amount / scale:g}"
            return [("SET", key, value, "NX", *expiry)], lambda reply: "applied" if reply else "none"
        if op.kind == "add" and self.type == "meter":
            expire = [("PEXPIREAT", key, expiry_ms, "NX")] if op.ttl else []
            record = ("QUIPU.RECORD", key, op.amount, *(("AT", TODAY_MS) if self.has_timed_events else ()), *with_id)
            return [record, *expire], lambda is_new: "applied" if is_new else "replayed"
        if op.kind == "add" and self.type in TAKE_IDS:
            by = ("BYFLOAT" if scale > 1 else "BYINT", f"{op.amount / scale:g}", "UBOUND", f"{op.limit / scale:g}")
            return ([("INCREX", key, *by, *expiry, *(["ENX"] if op.ttl else []), *with_id)],
                    lambda reply: "replayed" if reply[2:] == [1] else "applied" if float(reply[1]) else "none")
        return [], None

    def run(self, client, op):
        """Sets the effect and what was seen. A single command goes alone or into a transaction that also reads."""
        commands, effect_of = self.own_commands(op)
        if len(commands) == 1 and op.sent % 2:
            op.effect = effect_of(client.execute_command(*commands[0]))
            return
        if commands:
            transaction = client.pipeline()
            for command in self.script(Operation("read")), *commands:
                transaction.execute_command(*command)
            (_, *seen), reply, *_ = transaction.execute()
            op.effect = effect_of(reply)
        else:
            has_applied, *seen = client.execute_command(*self.script(op))
            op.effect = "applied" if has_applied else "none"
        op.seen = tuple(map(tuple, seen))


class Workload:
    """Two clients on each node compete for the keys of two histories at a time."""

    def __init__(self, nodes, seed):
        self.nodes, self.random = nodes, random.Random(seed)
        self.lock, self.clock = threading.Lock(), itertools.count(1)
        self.histories = [History(0), History(1)]
        self.open = self.histories[:]
        self.acknowledged = dict.fromkeys(nodes, 0)

    def draw_resend(self):
        history = self.random.choice(self.histories[-8:])
        answered = {op.id for op in history.operations if op.effect}
        unknown = [op for op in history.operations if op.id and op.id not in answered and op.ended < math.inf]
        with_id = [op for op in history.operations if op.id]
        candidates = unknown or (with_id if self.random.random() < 0.1 else [])
        if not candidates or not history.has_room(OPERATIONS_MAX + 8):
            return None
        return history, dataclasses.replace(self.random.choice(candidates), ended=math.inf, effect=None, seen=None)

    def draw_new(self):
        slot = self.random.randrange(len(self.open))
        if not self.open[slot].has_room(OPERATIONS_MAX):
            self.open[slot] = History(len(self.histories))
            self.histories.append(self.open[slot])
        history, unique = self.open[slot], next(self.clock)
        key = self.random.choice((0, 0, 0, 1, 1, 2))
        op = Operation(self.random.choice(KINDS), key, (key + self.random.randint(1, 2)) % KEYS,
                       self.random.randint(1, 3), VALUE_MAX, unique if history.has_ttls else 0)
        if op.kind == "add":
            op.id = unique if history.type in TAKE_IDS else 0
            op.limit = math.inf if history.type == "meter" else VALUE_MAX
        if op.kind == "swap":
            op.limit = self.random.randint(0, 3)
        return history, op

    def send(self, client, history, op):
        """For an operation that is in the history. Returns whether it was acknowledged."""
        try:
            history.run(client, op)
            op.ended = next(self.clock)
            return True
        except redis.BusyLoadingError:
            is_refused = True
        except (redis.ConnectionError, redis.TimeoutError):
            is_refused = False
        except redis.ResponseError as error:
            is_refused = "NOREPLICAS" in str(error)
            assert is_refused or "UNCONFIRMED" in str(error), error
            op.ended = next(self.clock)
        if is_refused or op.kind == "read":
            with self.lock:
                history.operations = [other for other in history.operations if other is not op]
        return False

    def add(self, history, op):
        op.sent = next(self.clock)
        history.operations.append(op)
        return history, op

    def run_client(self, node, stop):
        client, is_connected = node.redis(socket_timeout=2 * SLOW, socket_connect_timeout=1), False
        while not stop.wait(0.002 if is_connected else 0.05):
            with contextlib.suppress(redis.ConnectionError, redis.TimeoutError):
                is_connected = is_connected or client.ping()
            if is_connected:
                with self.lock:
                    request = self.add(*(self.draw_resend() or self.draw_new()))
                is_connected = self.send(client, *request)
                with self.lock:
                    self.acknowledged[node] += is_connected
        client.close()

    @contextlib.contextmanager
    def running(self):
        stop = threading.Event()
        with ThreadPoolExecutor(2 * len(self.nodes)) as pool:
            self.clients = [pool.submit(self.run_client, node, stop) for node in self.nodes * 2]
            try:
                yield
            finally:
                stop.set()
        for client in self.clients:
            client.result()

    def progress(self, nodes, count=10):
        goals = {node: self.acknowledged[node] + count for node in nodes}
        eventually(lambda: any(client.done() for client in self.clients) or
                   all(self.acknowledged[node] >= goal for node, goal in goals.items()), 30, "the clients go on")

    def check(self):
        """Adds a final read on every node."""
        for node in self.nodes:
            client = node.redis()
            for history in self.histories:
                eventually(lambda: self.send(client, *self.add(history, Operation("read"))), 15, f"{node.id} reads")
        assert {history.type for history in self.histories} == set(TYPES)
        for history in self.histories:
            assert is_serializable(history.operations, history.has_timed_events), "\n".join(
                [f"no serial order for the {history.type} keys {history.keys}:", *map(str, history.operations)])
