# SPDX-License-Identifier: Apache-2.0
"""Writes and reads the keys of the recordings in test/releases."""
from support.budgets import Resending, RespBudgets
from support.ended_requests import (SPENT, check_requests, check_shared_requests, end_requests, end_shared_requests,
                                    stored_forms)
from support.recordings import DAY_MS, START_S

EXPIRY = 4_000_000_000
# A command, which also names its key, and what read_value returns.
OTHER_TYPES = [(("INCRBYFLOAT", "0.1"), b"0.1"), (("SET", b"text\xff"), b"text\xff"), (("SADD", "a"), {b"a"}),
               (("ZINCRBY", "1.5", "a"), [(b"a", 1.5)]), (("PFADD", "a", "b"), 2)]
# The keys of the random workload, and its longest TTL that passes while it runs.
COUNTERS, HASHES = [f"counter:{i}" for i in range(60)], [f"hash:{i}" for i in range(30)]
SHORT_MS = 400
BUDGET_DB = 1  # `read` leaves it out, because only a budget's steps can interpret its keys
CHARGES = 150  # enough for three levels of blocks


def write(node, suffix, version):
    """Returns the expected (value, expiry time) by (database, key)."""
    client, expected = node.redis(), {}
    client.incrby(b"plain\xf5" + suffix, -7)
    expected[0, b"plain\xf5" + suffix] = (b"-7", -1)
    client.set(b"expiring" + suffix, 5, exat=EXPIRY)
    client.incr(b"expiring" + suffix)
    expected[0, b"expiring" + suffix] = (b"6", EXPIRY * 1000)
    client.incr(b"deleted" + suffix)
    client.delete(b"deleted" + suffix)
    if version >= 2:
        client.hset(b"hash" + suffix, mapping={"a": 1, "b": 2})
        client.expireat(b"hash" + suffix, EXPIRY)
        expected[0, b"hash" + suffix] = ({b"a": b"1", b"b": b"2"}, EXPIRY * 1000)
        node.redis(db=15).incr(b"other" + suffix)
        expected[15, b"other" + suffix] = (b"1", -1)
    if version >= 3:
        assert increment_once(node, suffix) == [3, 3, 0]
        expected[0, b"billed" + suffix] = (b"3", -1)
    if version >= 4:
        for words, value in OTHER_TYPES:
            key = words[0].encode() + suffix
            client.execute_command(words[0], key, *words[1:])
            assert client.expireat(key, EXPIRY)
            expected[0, key] = (value, EXPIRY * 1000)
        client.execute_command("QUIPU.RECORD", b"QUIPU.RECORD" + suffix, "2.5")
        expected[0, b"QUIPU.RECORD" + suffix] = (b"2.5", -1)
    if version >= 7:
        write_budget(node, suffix.decode())
    return expected


def write_budget(node, tag):
    api = Resending(RespBudgets(node, db=BUDGET_DB))
    end_requests(api, "a", tag)
    end_shared_requests(api, "a", tag)
    charge_many(api, tag)
    assert stored_forms(node, "a", BUDGET_DB) == {"packed"}


def charge_many(api, tag):
    assert {api.charge("a", f"{tag} {number}", "0.5") for number in range(CHARGES)} == {"charged"}


class LocalBudgets(RespBudgets):
    """A restored node may lack a majority."""

    def call(self, *words, **options):
        return super().call(*words, consistency="local", **options)


def check_budget(node, is_within_retention):
    api, tags = LocalBudgets(node, db=BUDGET_DB), ("-in-snapshot", "-in-journal")
    assert stored_forms(node, "a", BUDGET_DB) == ({"packed"} if is_within_retention else set())
    for tag in tags if is_within_retention else ():
        check_requests(api, "a", tag)
        check_shared_requests(api, "a", tag)
        charge_many(api, tag)
    assert api.balance("a")[:2] == (len(tags) * (SPENT + CHARGES / 2), 0)


def increment_once(node, suffix):
    """Returns the value, the amount and whether it was a replay."""
    return node.redis().execute_command("INCREX", b"billed" + suffix, "BYINT", 3, "ID", "event")


def read_value(client, key):
    if key.startswith(b"PFADD"):
        return client.pfcount(key)
    if key.startswith(b"QUIPU.RECORD"):
        day = START_S // 86400 * DAY_MS
        usage = client.execute_command("QUIPU.USAGE", key, day - DAY_MS, day + DAY_MS, "STEP", "day")
        return usage[usage.index(b"total_string") + 1]
    readers = {b"hash": client.hgetall, b"set": client.smembers,
               b"zset": lambda name: client.zrange(name, 0, -1, withscores=True)}
    return readers.get(client.type(key), client.get)(key)


def read(node, databases=(0, 15)):
    found = {}
    for db in databases:
        client = node.redis(db=db)
        for key in client.keys():
            found[db, key] = (read_value(client, key), client.execute_command("PEXPIRETIME", key))
    return found
