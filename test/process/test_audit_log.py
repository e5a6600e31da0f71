# SPDX-License-Identifier: Apache-2.0
"""What the log records about the start, failed logins, administrative commands, lost meters and refused writes."""
import contextlib
import itertools
import json
import re
from urllib.parse import quote

import pytest
import redis

from http_client import Http
from raw_resp import Raw
from test_cli import out
from test_users import WRONGPASS, password, users_text  # noqa: F401


@pytest.fixture
def node(cluster, tmp_path, users_text):  # noqa: F811
    (tmp_path / "users").write_text(users_text)
    made = cluster.new("--users-file", tmp_path / "users", "--log-format", "json")
    made.login = ("eve", password("eve"))
    made.http = made.new_http()
    return made


def events(node, message):
    return [event for event in map(json.loads, node.log_text().splitlines()) if message in event["message"]]


def admin_connection(node):
    client = Raw(node.host, node.port)
    assert client.ask("AUTH", *node.login) == b"+OK\r\n"
    return client


def test_start_line_and_warnings(node, tmp_path):
    (tmp_path / "secret").write_text("#0123456789abcdef\nfedcba9876543210\n")
    node.start("--durability", "async", "--peers", node.id, "--workers", 2, "--peer-secret-file", tmp_path / "secret")
    node.stop()
    [started] = [event for event in events(node, "started") if "version" in event]
    assert out("--version") == f"quipu {started['version']}\n"
    assert (started["cluster"], started["durability"]) == (node.cluster.name, "async")
    assert [event["message"].split()[0] for event in events(node, "more than once")] == ["--peers"]
    assert events(node, "ignored as a comment")


def test_failed_logins(node):
    client = Raw(node.start().host, node.port)
    assert client.ask("AUTH", "ann", "hunter2") == client.ask("HELLO", 3, "AUTH", "hunter2", "ann") == WRONGPASS
    answer = Http(node.host, node.port, login=("rob", "hunter2")).get("/peers")
    assert answer.status == 401 and b"password is wrong" in answer.body
    failed = events(node, "login failed")
    assert [event["user"] for event in failed] == ["ann", "(unknown)", "rob"]
    assert all(re.fullmatch(r"127\.0\.0\.1:\d+", event["address"]) for event in failed)
    assert node.metric("quipu_login_failures_total") == 3 and "hunter2" not in node.log_text()


def test_administrative_commands(node):
    admin_connection(node.start()).ask_all([
        ["INCR", "a"], ["CONFIG", "GET", "save"], ["CLIENT", "LIST"], ["FLUSHALL"], ["MULTI"], ["FLUSHDB"], ["EXEC"],
        ["CONFIG", "SET", "requirepass", "hunter2"], ["QUIPU.FORGET", "x" * 1000]])
    assert node.http.post("/join", {"id": node.id}).status == 200
    assert node.http.get("/v1/backup").status == 200
    logged = events(node, "admin command")
    assert [event["command"] for event in logged] == [
        "FLUSHALL", "FLUSHDB", "CONFIG SET requirepass", "QUIPU.FORGET ".ljust(256, "x"),
        f'/join {{"id": "{node.id}"}}', "/v1/backup"]
    assert {event["user"] for event in logged} == {"eve"}


def test_refused_writes_are_counted_and_do_not_flood_the_log(node):
    client = admin_connection(node.start("--max-memory", 1))
    replies = client.ask_all([["INCR", "a"], ["SET", "a", 1], ["MSET", "a", 1, "b", 1], ["MULTI"], ["INCR", "a"],
                              ["EXEC"]] * 250 + [["FLUSHALL"]])
    assert sum(b"OOM" in reply for reply in replies) == 1000
    answer = node.http.post("/v1/counters/a/increment")
    assert answer.status == 507 and b"--max-memory" in answer.body
    assert node.metric("quipu_memory_refusals_total") == 1001
    assert 20 <= len(events(node, "raise --max-memory")) < 500
    assert len(events(node, "admin command")) == 1


def meter_events(node):
    return [(event["event"], event.get("key"), event.get("to")) for event in events(node, "meter")
            if event.get("user") == "eve"]


def test_every_write_that_removes_a_meter_is_logged(node):
    """Each write command is tried with the meter in each position, until it removes it. The commands take turns
    running directly, in a transaction and in a script, because the log's rate is limited."""
    client, removers = node.start().redis(), set()
    tails = [(), (0,), (100_000,), (100_000, 1), (1, "set"), (1, "zset"), ("set",), ("zset", 0, -1), ("other",)]
    ways = itertools.cycle([client.execute_command, lambda *call: client.pipeline().execute_command(*call).execute(),
                            lambda *call: client.eval("return redis.call(unpack(ARGV))", 0, *call)])
    for name in [name for name, about in client.command().items() if "write" in about["flags"]]:
        way = next(ways)
        for words in [*(("m", *tail) for tail in tails), ("zset", "m"), ("zset", "m", "REPLACE"), ()]:
            client.pipeline().sadd("set", 1).zadd("zset", {1: 1}).execute_command("QUIPU.RECORD", "m", 1).execute()
            before = len(meter_events(node))
            with contextlib.suppress(redis.ResponseError):
                way(name, *words)
            removed = [event for event in meter_events(node)[before:] if event[0] != "meter_ttl"]
            assert len(removed) == (client.type("m") != b"meter"), (name, words, removed)
            if removed:
                removers.add(name)
                client.delete("m", "0", "zset")
                break
    assert removers >= {"del", "unlink", "set", "mset", "expire", "rename", "copy", "zunionstore", "flushall"}


def test_meter_events_name_the_key_as_text(node):
    client, name = node.start().redis(), 'm"\n{user}%s'
    for action in (lambda: client.rename(name, "new"), lambda: client.rename("new", name),
                   lambda: node.http("DELETE", "/v1/meters/" + quote(name, safe="")),
                   lambda: node.http("DELETE", "/v1/keys/" + quote(name, safe="")),
                   lambda: node.http("PUT", "/v1/keys/" + quote(name, safe=""), {"value": 1}),
                   lambda: client.pipeline().expire(name, 100).expire(name, 200).execute()):
        if client.type(name) == b"string":
            client.delete(name)
        client.execute_command("QUIPU.RECORD", name, 1)
        action()
    replaced, deleted = ("meter_replaced", name, None), ("meter_deleted", name, None)
    assert meter_events(node) == [("meter_renamed", name, "new"), replaced, ("meter_renamed", "new", name), deleted,
                                  deleted, replaced, ("meter_ttl", name, None)]
