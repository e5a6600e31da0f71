# SPDX-License-Identifier: Apache-2.0
"""Redis commands over HTTP: the format, errors, rights and limits. test_upstash.py runs the client packages."""
import json
from base64 import b64decode

import pytest

from cluster import Cluster
from http_client import Http
from support.cli import run_quipu
from support.levels import PATIENT, start

ONE, PIPELINE, TRANSACTION = "/v1/redis", "/v1/redis/pipeline", "/v1/redis/multi-exec"
ORIGIN = "https://app.example.org"


@pytest.fixture(scope="module")
def shared_node(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("redis_http"))
    try:
        node = cluster.new("--data-dir", "none", "--allow-origin", ORIGIN).start()
        node.wait_ready()
        yield node
        assert cluster.unexpected_deaths() == []
    finally:
        cluster.discard()


@pytest.fixture
def node(shared_node):
    shared_node.redis().flushall()
    return shared_node


def result(node, *command, query="", **headers):
    answer = node.http.post(ONE + query, list(command), **headers)
    assert answer.status == 200, answer
    return answer.json["result"]


def test_replies_become_json(node):
    assert result(node, "SET", "text", 'é"\n\0😀') == "OK"
    assert node.redis().get("text") == 'é"\n\0😀'.encode()
    assert result(node, "MGET", "text", "missing") == ['é"\n\0😀', None]
    assert result(node, "INCRBY", "n", 2 ** 63 - 1) == 2 ** 63 - 1
    assert result(node, "SMEMBERS", "missing") == []
    script = "return {1, {}, {{'a', {ok='b'}}}, {err='ERR c'}, false}"
    assert result(node, "EVAL", script, 0) == [1, [], [["a", "b"]], {"error": "ERR c"}, None]


def test_the_deepest_reply_of_a_script_is_converted(node):
    script = "local t = {1} for i = 2, 128 do t = {t} end return t"
    answer = node.http.post(TRANSACTION, [["EVAL", script, 0]])
    assert answer.body == b'[{"result":' + b"[" * 128 + b"1" + b"]" * 128 + b"}]"


@pytest.mark.parametrize("written", ["0.10", "-1e+3", "123456789012345678901234567890", "true", "false"])
def test_numbers_and_booleans_are_passed_on_as_written(node, written):
    assert node.http.post(ONE, f' [ "ECHO" ,\n{written} ] ').json == {"result": written}


def test_base64_covers_every_string_but_a_whole_ok(node):
    node.redis().set("binary", b"\xff\0")
    commands = [["SET", "k", "OK"], ["GET", "k"], ["PING"], ["MGET", "binary"], ["INCR", "k"], ["INCR", "n"],
                ["EVAL", "return {{ok='OK'}}", 0]]
    for route in PIPELINE, TRANSACTION:
        node.redis().delete("n")
        assert node.http.post(route, commands, Upstash_Encoding="base64").json == [
            {"result": "OK"}, {"result": "T0s="}, {"result": "UE9ORw=="}, {"result": ["/wA="]},
            {"error": "ERR value is not an integer or out of range"}, {"result": 1}, {"result": ["T0s="]}]
    assert b64decode(result(node, "GET", "binary", Upstash_Encoding="base64")) == b"\xff\0"
    assert result(node, "GET", "binary") == "\ufffd\0"


def test_errors_keep_their_text(node):
    for command, start_of_error in (["EVALSHA", "0" * 40, 0], "NOSCRIPT"), (["GET"], "ERR wrong"), (["X"], "ERR unk"):
        answer = node.http.post(ONE, command)
        assert answer.status == 400 and answer.json["error"].startswith(start_of_error)


def test_a_command_that_cannot_be_queued_fails_only_a_transaction(node):
    commands = [["INCR", "n"], ["INCR"], ["INCR", "n"]]
    error = {"error": "ERR wrong number of arguments for 'incr' command"}
    answer = node.http.post(TRANSACTION, commands)
    assert (answer.status, answer.json) == (400, error)
    assert node.http.post(PIPELINE, commands).json == [{"result": 1}, error, {"result": 2}]


@pytest.mark.parametrize("tail", [
    "", ",]", "]x", ",[]]", ',"GET"]', ',["GET",null]]', ',["GET",["n"]]]', ',["GET",{}]]', ',["GET",01]]',
    ',["GET",1.]]', ',["GET","\\x"]]', ',["GET","\\ud800"]]', ',["GET","n', ',["GET" "n"]]', ',["GET",-true]]'])
def test_a_malformed_body_runs_nothing(node, tail):
    for route in PIPELINE, TRANSACTION:
        answer = node.http.post(route, '[["INCR","n"]' + tail)
        assert answer.status == 400 and answer.json["error"].startswith("ERR invalid body at byte")
    assert result(node, "EXISTS", "n") == 0


@pytest.mark.parametrize("command", [
    "MULTI", "EXEC", "DISCARD", "WATCH n", "SELECT 1", "AUTH a b", "HELLO 3", "client REPLY OFF", "SUBSCRIBE c",
    "PSUBSCRIBE c", "MONITOR", "QUIT", "RESET", "POST", "QUIPU.CONSISTENCY exact", "SHUTDOWN"])
def test_commands_that_need_a_connection_are_refused(node, command):
    words = command.split()
    for route, body in (ONE, words), (PIPELINE, [["INCR", "n"], words]), (TRANSACTION, [["INCR", "n"], words]):
        answer = node.http.post(route, body)
        assert answer.status == 400 and answer.json["error"].startswith(f"ERR {words[0]} needs a connection")
    assert result(node, "EXISTS", "n") == 0


def test_only_a_post_from_an_allowed_origin_runs(node):
    for route in ONE, PIPELINE, TRANSACTION, ONE + "/incr/n":
        assert node.http("GET", route, ["INCR", "n"]).status in (404, 405)
    assert node.http.post(ONE, ["INCR", "n"], Origin="https://other.example").status == 403
    allowed = node.http("OPTIONS", PIPELINE, None, {"Origin": ORIGIN}).headers["Access-Control-Allow-Headers"]
    assert {"Authorization", "Upstash-Encoding", "Upstash-Sync-Token"} <= set(allowed.split(", "))
    assert result(node, "INCR", "n", Origin=ORIGIN, Content_Type="application/x-www-form-urlencoded") == 1


@pytest.mark.parametrize("framing", ["Content-Length: 2000000\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n200000\r\n"])
def test_an_oversized_body_is_refused_in_the_format_of_its_route(node, framing):
    for target in ONE, PIPELINE + "?db=1", TRANSACTION, "/increment":
        with node.connect() as connection, connection.makefile("rb") as response:
            connection.sendall(f"POST {target} HTTP/1.1\r\nHost: localhost\r\n{framing}".encode())
            head, body = response.read().split(b"\r\n\r\n")
        assert head.startswith(b"HTTP/1.1 413")
        assert "1 MiB" in json.loads(body)["detail" if target == "/increment" else "error"]


def test_an_idempotency_key_is_reported_as_ignored(node):
    assert node.http.post(ONE, ["INCR", "n"], Idempotency_Key="x").headers["Quipu-Idempotency"] == "ignored"


def test_no_state_passes_to_the_next_request(cluster):
    node, peer = start(cluster, 2, *PATIENT)
    answer = node.http.post(ONE + "?db=3&consistency=exact", ["INCRBY", "n", 5])
    assert answer.headers["Quipu-Consistency"] == "exact"
    assert result(node, "EVAL", "redis.call('SELECT', 3) redis.setresp(3) return redis.call('GET', 'n')", 0) == "5"
    answer = node.http.post(PIPELINE, [["INCR", "n"], ["WAIT", 1, 0]])
    assert answer.json == [{"result": 1}, {"result": 1}] and "Quipu-Consistency" not in answer.headers
    assert result(peer, "GET", "n", query="?db=3&consistency=fresh") == "5"
    assert len(node.redis().client_list()) == 1


def test_each_request_has_the_rights_of_its_own_token(cluster):
    users = cluster.folder / "users"
    root, web, viewer = (
        {"Authorization": "Bearer " + run_quipu("create-token", users, *user).stdout.strip()}
        for user in (("root", "admin"), ("web", "writer", "page:"), ("viewer", "reader")))
    node = cluster.new("--users-file", users).start()
    node.wait_ready()
    for headers, command, status in (
            (root, ["INCR", "other"], 200), (web, ["INCR", "other"], 403), (web, ["INCR", "page:a"], 200),
            (web, ["EVAL", "return redis.call('INCR', 'other')", 0], 403), (web, ["FLUSHALL"], 403),
            (viewer, ["INCR", "page:a"], 403), (viewer, ["GET", "page:a"], 200), ({}, ["GET", "page:a"], 401)):
        answer = node.http.post(ONE, command, **headers)
        assert answer.status == status and ("error" in answer.json) == (status != 200), (command, answer)
    assert node.http.post(TRANSACTION, [["INCR", "page:a"], ["INCR", "other"]], **web).status == 403
    assert result(node, "KEYS", "*", **web) == ["page:a"]
    assert result(node, "MGET", "page:a", "other", **root) == ["1", "1"]


def test_cluster_mode_redirects_no_http_client(cluster):
    nodes = cluster.start(2, "--cluster-mode")
    for node in nodes:
        node.wait_ready()
        replies = node.http.post(PIPELINE, [["INCR", f"k{i}"] for i in range(20)]).json
        assert all("result" in reply for reply in replies)


def test_large_requests_and_replies(node):
    unchecked = Http(node.host, node.port, contract=None)  # validating 10,000 replies is slow
    for route in PIPELINE, TRANSACTION:
        body = [["SADD", route, f"member:{i:030}"] for i in range(10_001)]
        assert "10,000 commands" in node.http.post(route, body).json["error"]
        assert unchecked.post(route, body[1:]).json == [{"result": 1}] * 10_000
        assert sorted(result(node, "SMEMBERS", route)) == [f"member:{i:030}" for i in range(1, 10_001)]


def test_a_pipeline_stops_when_its_replies_are_too_large(node):
    node.redis().set("large", "x" * 500_000)
    patient = Http(node.host, node.port, timeout=90)  # 64 MiB of JSON take long on a busy machine
    replies = patient.post(PIPELINE, [["INCR", "n"], *[["GET", "large"]] * 140, ["INCR", "n"]]).json
    assert len(replies) == 142 and replies[0] == {"result": 1} and len(replies[130]["result"]) == 500_000
    assert replies[-1] == {"error": "ERR the replies exceed the limit of 64 MiB; this command has not run"}
    assert result(node, "GET", "n") == "1"
