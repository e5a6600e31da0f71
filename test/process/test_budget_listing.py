# SPDX-License-Identifier: Apache-2.0
"""Listing budgets, their history, their deletion, and what the audit log says about them."""
import contextlib
import itertools
import json
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from datetime import datetime

import pytest

from holds import start_unguarded, upgrade
from raw_resp import encode
from support.budgets import DAY, HOUR, MINUTE, RespBudgets, fails, read_pages, run_many, start
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from support.levels import PATIENT
from support.slowness import running
from waiting import eventually

LARGE = 5000  # more top-ups or holds than one step deletes


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    return start(cluster, 1, "--data-dir", "none", "--log-format", "json", environment=clock.environment)[0]


@pytest.fixture
def api(node, protocol):  # noqa: F811
    return protocol(node)


def column(rows, *fields):
    return [" ".join(row[field] for field in fields if field in row) for row in rows]


# --- The list

def test_each_page_of_the_list_may_come_from_another_node(cluster, protocol):  # noqa: F811
    nodes = start(cluster, 3, "--data-dir", "none")
    apis, client = [protocol(node) for node in nodes], nodes[0].redis()
    names = sorted([*(f"n{number}" for number in range(300)), "a", "a b", "a/b", "a:b", "a:sums", "é", "z" * 245])
    run_many(nodes[0], [("TOPUP", name, "p", 1) for name in names])
    client.hset("plain:sums", "total", 1)
    client.set("text:sums", 1)
    assert len(apis[0].call("list", None)[1]) == 100
    for limit in 7, len(names), 1000:
        rows = read_pages(apis, "list", None, limit=limit)
        assert column(rows, "name") == names and rows[0] == apis[1].info("a")
    for options, expected in [({"prefix": "a:"}, ["a:b", "a:sums"]), ({"match": "a?b"}, ["a b", "a/b", "a:b"]),
                              ({"prefix": "n1", "match": "*99"}, ["n199"]), ({"match": "*:sums"}, ["a:sums"])]:
        assert column(read_pages(apis, "list", None, limit=2, **options), "name") == expected


def test_a_budget_is_listed_after_any_step_that_gives_it_a_balance(node, api):
    api.set("allowance", 1, "day")
    api.topup("expiring", "pay", 1, ttl_ms=HOUR)
    api.settle("cost", "job", 1, budgets=[{"name": "further"}])
    api.reserve("hold", "job", 0, HOUR)
    assert api.charge("refused", "job", 1) == "refused" and api.balance("read") == (0, 0, 0)
    assert column(api.list(), "name") == ["allowance", "cost", "expiring", "further", "hold"]


def test_a_damaged_budget_does_not_hide_the_others(cluster, protocol):  # noqa: F811
    node = start_unguarded(cluster)
    for name in "abc":
        RespBudgets(node).topup(name, "pay", 1)
    node.redis().set("a:spent", "much")
    node.redis().sadd("b:spent", 1)
    api = protocol(upgrade(node))
    assert [(row["name"], "error" in row) for row in api.list()] == [("a", True), ("b", True), ("c", False)]


def test_bad_paging_is_explained(api):
    for step, name in ("list", None), ("history", "a"):
        for option, value in ("limit", 0), ("limit", 1001), ("limit", "x"), ("cursor", "x"), ("cursor", "9_9_9"):
            with fails(f"^ERR .*{option}"):
                api.call(step, name, **{option: value})


# --- The history

def test_each_page_of_the_history_may_come_from_another_node(cluster, protocol):  # noqa: F811
    """Pipelined steps share a millisecond, so pages end among rows with the same time."""
    nodes = start(cluster, 3, "--data-dir", "none")
    apis, ids = [protocol(node) for node in nodes], [f"id {number}" for number in range(60)]
    # The script of release 0.5.0 stored its top-ups like this, without a time.
    nodes[0].redis().zadd("a:entries", {f"3 a:request:old {id}": "inf" for id in ids[:20]})
    run_many(nodes[0], [step for id in ids for step in (
        ("TOPUP", "a", f"pay {id}", 2), ("RESERVE", "a", id, 1, HOUR), ("CHARGE", "a", f"fee {id}", 1),
        ("REFUND", "a", f"fee {id}", 1))])
    whole = apis[0].history("a", limit=1000)
    assert sorted(column(whole[:60], "type", "id", "amount")) == sorted(f"hold {id} 1" for id in ids)
    assert sorted(column(whole[60:180], "type", "id", "amount")) == sorted(
        row for id in ids for row in (f"topup pay {id} 2", f"refund fee {id} 1"))
    assert column(whole[60:180], "at") == sorted(column(whole[60:180], "at"), key=datetime.fromisoformat, reverse=True)
    assert sorted(whole[180:], key=str) == sorted(
        ({"type": "topup", "id": f"old {id}", "amount": "3", "left": "3"} for id in ids[:20]), key=str)
    for limit in 1, 7, 60, 100:
        assert read_pages(apis, "history", "a", limit=limit) == whole


def test_the_history_has_open_holds_then_credits_then_the_last_100_periods(api, clock):  # noqa: F811
    assert api.history("a") == []
    api.set("a", 1000, "day")
    api.topup("a", "trial", 5, ttl_ms=HOUR)
    api.reserve("a", "expired", 1, HOUR)
    for day in range(1, 104):
        api.charge("a", f"day {day}", day)
        clock.advance(DAY * (1 + day % 2))
    for _ in range(2):  # the latest period is stored only by the next write
        periods = [row for row in api.history("a", limit=30) if row["type"] == "period"]
        assert column(periods[:100], "allowance", "spent") == [f"1000 {day}" for day in range(103, 3, -1)]
        api.refund("a", "day 103", 2)
    assert len(periods) == 100
    for id in "open", "released", "settled":
        api.reserve("a", id, 3, HOUR)
    assert (api.release("a", "released"), api.settle("a", "settled", 1)) == ("released", "settled")
    hold, refund, topup, period = api.history("a")[:4]
    assert column([hold, refund, topup, period], "type", "id", "amount") == [
        "hold open 3", "refund day 103 2", "topup trial 5", "period"]
    assert hold.keys() == {"type", "id", "amount", "expires_at"} and "expires_at" not in refund
    assert (datetime.fromisoformat(topup["expires_at"]) - datetime.fromisoformat(topup["at"])).total_seconds() == 3600


def test_equal_ids_of_different_first_budgets_are_different_credits(api):
    for user in "ann", "bob":
        api.topup(user, "welcome", 5, ttl_ms=HOUR, budgets=[{"name": "team"}])
        api.settle(user, "job", 2, budgets=[{"name": "team"}])
        api.refund(user, "job", 1, budgets=[{"name": "team"}])
    assert api.balance("team") == (2, 0, 8)
    assert sorted(column(api.history("team"), "type", "id")) == ["refund job"] * 2 + ["topup welcome"] * 2


# --- Deletion

def use_every_key(api, clock, name):  # noqa: F811
    api.set(name, 10, "hour")
    api.topup(name, "pay", 100)
    api.topup(name, "trial", 5, ttl_ms=30 * DAY)
    for number in range(6):
        api.charge(name, f"fee {number}", 1)
        clock.advance(7 * HOUR)
    api.reserve(name, "open", 1, DAY, cap=3)
    api.reserve(name, "expired", 1, 1)
    api.refund(name, "fee 5", 1)


def test_a_deleted_budget_leaves_no_key_and_forgets_its_ids(node, api, clock):  # noqa: F811
    client = node.redis()
    client.hset("a:request:notes", "text", "mine")
    use_every_key(api, clock, "a")
    client.set("a:plan", "pro")
    own = {b"a:request:notes", b"a:plan"}
    keys = set(client.keys()) - own
    for name in "a:b", "ab":
        api.reserve(name, "open", 0, DAY)
    others = set(client.keys()) - keys
    assert [api.delete("a"), api.delete("a")] == ["deleted", "absent"] and set(client.keys()) == others
    assert api.info("a") == {"name": "a", "spent": "0", "held": "0", "available": "0", "cap": "0", "purchased": "0"}
    assert api.history("a") == [] and column(api.list(), "name") == ["a:b", "ab"]
    assert (api.renew("a", "open", HOUR), api.topup("a", "pay", 7)) == ("expired", "credited")
    for _ in range(2):
        assert [api.charge("a", "fee 5", 2) for _ in range(2)] == ["charged"] * 2 and api.balance("a") == (2, 0, 5)
        assert (api.delete("a"), api.topup("a", "pay", 7)) == ("deleted", "credited")


def fill(node):
    run_many(node, [step for number in range(LARGE) for step in (
        ("TOPUP", "a", f"pay {number}", 2), ("RESERVE", "a", f"open {number}", 1, HOUR),
        ("CHARGE", "a", f"fee {number}", 1))])


@pytest.mark.parametrize("level", ["strict", "exact"])
def test_a_large_budget_is_deleted_on_every_node_while_others_are_used(cluster, protocol, level):  # noqa: F811
    nodes = start(cluster, 2, "--data-dir", "none", *PATIENT)
    fill(nodes[0])
    other, ids = RespBudgets(nodes[0]), itertools.count()
    with running(lambda: other.settle("b", next(ids), 1)):
        assert protocol(nodes[1]).delete("a", consistency=level) == "deleted"
    assert nodes[1].redis().keys("a:*") == []
    eventually(lambda: nodes[0].redis().keys("a:*") == [])


@pytest.mark.parametrize("request_", [encode(["QUIPU.BUDGET", "DELETE", "a"]),
                                      b"DELETE /v1/budgets/a HTTP/1.1\r\nHost: localhost\r\n\r\n"],
                         ids=["resp", "http"])
def test_a_deletion_that_has_begun_ends_without_its_client(node, request_):
    """The budget's open requests are deleted last, in several slices."""
    fill(node)
    client = node.redis()
    with contextlib.closing(node.connect()) as leaver:
        leaver.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # closes with a reset
        leaver.sendall(request_)
        eventually(lambda: any(not client.exists("a:spent") for _ in range(1000)), 15)
    eventually(lambda: client.dbsize() == 0, 15)


def test_a_budget_with_many_ended_requests_loses_all_their_ids_at_once(cluster, protocol):  # noqa: F811
    """A client creates the budget again as soon as it reads as deleted, whether or not the deletion has answered."""
    nodes = start(cluster, 2, "--data-dir", "none", *PATIENT)
    client, count = RespBudgets(nodes[0]), 40_000
    price = Decimal("1000000000.000000000001")  # with many digits, fewer requests fill a block

    def charge_all(ids):
        pipeline = nodes[0].redis().pipeline(transaction=False)
        for id in ids:
            pipeline.execute_command("QUIPU.BUDGET", "CHARGE", "a", id, str(price), "CAP", str(count * price))
        assert all(reply == [b"charged"] for reply in pipeline.execute())

    charge_all(range(count))
    assert nodes[0].redis().hlen("a:entries:ended:0") > 4096, "the key is too large to delete in one commit"
    old_and_new = range(count - 100, count + 100)
    with ThreadPoolExecutor(1) as pool:
        deletion = pool.submit(protocol(nodes[1]).delete, "a")
        eventually(lambda: any(nodes[0].redis().exists("a:spent") == 0 for _ in range(200)), 15)
        charge_all(old_and_new)
        assert deletion.result() == "deleted"
    charge_all(old_and_new)
    assert Decimal(client.info("a")["available"]) == (count - len(old_and_new)) * price


def test_no_reader_sees_more_credit_while_a_large_budget_is_deleted(node, api):
    fill(node)
    reader, seen = RespBudgets(node), []
    with running(lambda: seen.append(reader.available("a"))):
        eventually(lambda: seen)
        assert api.delete("a") == "deleted"
    assert max(seen) == 0


def test_changes_of_an_allowance_and_deletions_are_logged(node, api):
    for allowance in 10, 10, 20:
        api.set("a", allowance, "day")
    with fails("period"):
        api.set("a", 30, "decade")
    api.topup("a", "pay", 1, ttl_ms=MINUTE)
    assert [api.delete("a"), api.delete("a")] == ["deleted", "absent"]
    node.stop()
    events = [event for event in map(json.loads, node.log_text().splitlines()) if event.get("key") == "a"]
    assert column(events, "message") == ["allowance changed"] * 2 + ["budget deleted"]
    assert "20 per day" in str(events[1]) and all("address" in event for event in events)
