# SPDX-License-Identifier: Apache-2.0
"""Redis commands over HTTP: the format, errors, rights and limits. test_upstash.py runs the client packages."""
import contextlib
import json
from base64 import b64decode, b64encode
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import Cluster
from http_client import Http
from raw_resp import Raw, encode
from sharding import all_nodes, start_shards
from support.cli import run_quipu
from support.levels import PATIENT, start
from waiting import eventually

ONE, PIPELINE, TRANSACTION = "/v1/redis", "/v1/redis/pipeline", "/v1/redis/multi-exec"
ORIGIN = "https://app.example.org"
MIB = 1 << 20
DROPPED = {"error": "ERR the command has run, but its reply does not fit in --max-client-memory"}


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
    "", ",]", "]x", ',["GET",01]]', ',["GET",1.]]', ',["GET","\\x"]]', ',["GET","\\ud80"]]', ',["GET","\n"]]',
    ',["GET","n', ',["GET" "n"]]', ',["GET",-true]]', ',["GET",nul]]', ',["GET",[1}]]', ',["GET",{1:2}]]',
    pytest.param(',["GET",' + "[" * 100_000, id="deep")])
def test_a_malformed_body_runs_nothing(node, tail):
    for route in PIPELINE, TRANSACTION:
        answer = node.http.post(route, '[["INCR","n"]' + tail)
        assert answer.status == 400 and answer.json["error"].startswith("ERR invalid body at byte")
    assert result(node, "EXISTS", "n") == 0


@pytest.mark.parametrize("command, cause", [
    (b'["GET",null]', "null"), (b"[null]", "null"), (b'["GET",["n",["]"]]]', "array"), (b'["GET",{"a":{}}]', "object"),
    (b'["GET","\\ud800"]', "surrogate"), (b'["GET","\\udc00\\ud800\\n"]', "surrogate"), (b'["GET","\xff"]', "UTF-8"),
    (b"[]", "with a name"), (b'"GET"', "with a name"), (b"null", "with a name"),
    pytest.param(b'["ECHO","' + b"x" * (MIB + 1) + b'"]', "1 MiB", id="long"),
    (b'["client","REPLY","OFF"]', "needs a connection"), (b'["SUBSCRIBE","c"]', "needs a connection"),
    (b'["PSUBSCRIBE","c"]', "needs a connection"), (b'["MONITOR"]', "needs a connection"),
    (b'["SHUTDOWN"]', "needs a connection")])
def test_an_invalid_command_fails_alone_only_in_a_pipeline(node, command, cause):
    body = b'[%b,["INCR","n"],%b,%b,["MGET","n","n"],%b]' % ((command,) * 4)
    for answer in node.http.post(ONE, command), node.http.post(TRANSACTION, b'[["INCR","n"],%b]' % command):
        assert answer.status == 400 and cause in answer.json["error"]
    [error] = node.http.post(PIPELINE, b"[%b]" % command).json
    assert cause in error["error"]
    assert node.http.post(PIPELINE, body).json == [error, {"result": 1}, error, error, {"result": ["1", "1"]}, error]


@pytest.mark.parametrize("command", [
    "MULTI", "EXEC", "DISCARD", "WATCH n", "SELECT 1", "AUTH a b", "HELLO 3", "QUIT", "RESET", "POST",
    "QUIPU.CONSISTENCY exact"])
def test_a_command_that_would_affect_the_others_fails_the_request(node, command):
    words = command.split()
    for route, body in (ONE, words), (PIPELINE, [["INCR", "n"], words]), (TRANSACTION, [["INCR", "n"], words]):
        answer = node.http.post(route, body)
        assert answer.status == 400 and answer.json["error"].startswith(f"ERR {words[0]} needs a connection")
    assert result(node, "EXISTS", "n") == 0


def test_every_character_is_decoded_and_encoded(node):
    for plane in range(17):
        text = "".join(chr(code) for code in range(plane << 16, plane + 1 << 16) if not 0xd800 <= code < 0xe000)
        for escapes in True, False:
            is_equal = node.http.post(ONE, json.dumps(["ECHO", text], ensure_ascii=escapes)).json == {"result": text}
            assert is_equal, plane
    assert node.http.post(ONE, r'["ECHO","\/\u00C9"]').json == {"result": "/É"}


def test_only_a_post_from_an_allowed_origin_runs(node):
    for route in ONE, PIPELINE, TRANSACTION, ONE + "/incr/n":
        assert node.http("GET", route, ["INCR", "n"]).status in (404, 405)
    assert node.http.post(ONE, ["INCR", "n"], Origin="https://other.example").status == 403
    allowed = node.http("OPTIONS", PIPELINE, None, {"Origin": ORIGIN}).headers["Access-Control-Allow-Headers"]
    assert {"Authorization", "Upstash-Encoding", "Upstash-Sync-Token"} <= set(allowed.split(", "))
    assert result(node, "INCR", "n", Origin=ORIGIN, Content_Type="application/x-www-form-urlencoded") == 1


@pytest.mark.parametrize("framing", ["Content-Length: 10485761\r\n\r\n",
                                     "Transfer-Encoding: chunked\r\n\r\nA00001\r\n"])
def test_an_oversized_body_is_refused_in_the_format_of_its_route(node, framing):
    for target in ONE, PIPELINE + "?db=1", TRANSACTION, "/increment":
        with node.connect() as connection, connection.makefile("rb") as response:
            connection.sendall(f"POST {target} HTTP/1.1\r\nHost: localhost\r\n{framing}".encode())
            head, body = response.read().split(b"\r\n\r\n")
        assert head.startswith(b"HTTP/1.1 413")
        member, limit = ("detail", "1 MiB") if target == "/increment" else ("error", "10 MiB")
        assert limit in json.loads(body)[member]


def test_only_the_redis_routes_take_a_large_body(node):
    assert node.http.post(ONE, '["PING"]'.ljust(10 * MIB)).json == {"result": "PONG"}
    head = f" HTTP/1.1\r\nHost: localhost\r\nContent-Length: {2 * MIB}\r\n\r\n"  # cached for the second request
    with node.connect() as connection, connection.makefile("rb") as response:
        connection.sendall((f"POST {ONE}{head}" + '["PING"]'.ljust(2 * MIB) + f"POST /increment{head}").encode())
        assert b'{"result":"PONG"}HTTP/1.1 413' in response.read()


def test_a_large_body_is_not_read_without_a_login(cluster):
    users = cluster.folder / "users"
    run_quipu("create-token", users, "web", "writer")
    node = cluster.new("--users-file", users).start()
    with node.connect() as connection, connection.makefile("rb") as response:
        connection.sendall(f"POST {ONE} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {10 * MIB}\r\n\r\n".encode())
        assert response.read().startswith(b"HTTP/1.1 401")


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


@pytest.mark.parametrize("name", ["EVAL", "EVAL_RO", "EVALSHA", "EVALSHA_RO"])
def test_a_script_may_declare_an_empty_key_but_not_use_it(cluster, name):
    users = cluster.folder / "users"
    token = run_quipu("create-token", users, "web", "writer", "page:").stdout.strip()
    web = {"Authorization": "Bearer " + token}
    node = cluster.new("--users-file", users).start()
    node.wait_ready()
    script = "return redis.call('EXISTS', KEYS[tonumber(ARGV[1])])"
    if "SHA" in name:
        script = result(node, "SCRIPT", "LOAD", script, **web)
    client = Raw(node.host, node.port)
    assert client.ask("AUTH", "web", token) == b"+OK\r\n"
    assert result(node, name, script, 2, "page:a", "", 1, **web) == 0
    assert client.ask(name, script, "2", "page:a", "", "1") == b":0\r\n"
    for command in [name, script, "2", "page:a", "", "2"], [name, script, "2", "", "other", "1"], ["GET", ""]:
        assert node.http.post(ONE, command, **web).status == 403
        assert b"access" in client.ask(*command)


def test_an_empty_key_of_a_script_belongs_to_no_shard(cluster):
    nodes = all_nodes(start_shards(cluster, 2, 1))
    for keys in ["k", ""], ["", "k"]:
        command = ["EVAL", "return redis.call('EXISTS', 'k')", "2", *keys]
        assert sorted(node.http.post(ONE, command).status for node in nodes) == [200, 307]
        assert sorted(Raw(node.host, node.port).ask(*command)[:6] for node in nodes) == [b"-MOVED", b":0\r\n"]


def test_large_requests_and_replies(node):
    unchecked = Http(node.host, node.port, timeout=90, contract=None)  # validating so many replies is slow
    for route in PIPELINE, TRANSACTION:
        body = [["SADD", route, f"member:{i:030}"] for i in range(100_001)]
        assert "100,000 commands" in unchecked.post(route, body).json["error"]
        assert unchecked.post(route, body[1:]).json == [{"result": 1}] * 100_000
        members = unchecked.post(ONE, ["SMEMBERS", route]).json["result"]
        assert sorted(members) == [f"member:{i:030}" for i in range(1, 100_001)]
    assert unchecked.post(ONE, ["EXISTS", *["x"] * (MIB - 1)]).json == {"result": 0}
    assert len(result(node, "ECHO", "x" * MIB)) == MIB
    assert "1,048,576 arguments" in unchecked.post(ONE, ["EXISTS", *["x"] * MIB]).json["error"]


def test_long_strings_are_converted_across_slices(node):
    unit = b'\0"\xff' + "é€😀".encode() + b"x"  # slices end at every offset of it
    data, make = unit * 250_000, "local s = string.rep(redis.call('GET', 'unit'), 250000) "
    node.redis().set("unit", unit)
    commands = [["EVAL", make + "return s", 0], ["EVAL", make + "return {s, '', {s}}", 0], ["INCR", "n"]]
    for count, (headers, text) in enumerate((({}, data.decode(errors="replace")),
                                             ({"Upstash_Encoding": "base64"}, b64encode(data).decode())), 1):
        is_equal = node.http.post(PIPELINE, commands, **headers).json == [
            {"result": text}, {"result": [text, "", [text]]}, {"result": count}]  # too long for pytest's diff
        assert is_equal
    command = ["EVAL", r"return {err = 'ERR ' .. string.rep('\1', 1000000)}", 0]
    assert len(node.http.post(PIPELINE, [command]).json[0]["error"]) == 1_000_004
    assert len(node.http.post(ONE, command).json["error"]) == 64 << 10


@pytest.fixture
def small_node(cluster):
    node = cluster.new("--data-dir", "none", "--workers", 2, "--max-client-memory", "64mb").start()
    node.wait_ready()
    node.redis().mset({"large": "x" * 500_000, "zeros": b"\0" * 500_000})
    return node


@pytest.mark.parametrize("level", ["local", "strict"])
@pytest.mark.parametrize("route", [PIPELINE, TRANSACTION])
@pytest.mark.parametrize("key, count", [("large", 70), ("zeros", 25), ("large", 130)])
def test_replies_that_do_not_fit_become_errors(small_node, route, key, count, level):
    commands = [["INCR", "n"], *[["GET", key]] * count, ["WAIT", 0, 0], ["INCR", "n"]]
    replies = small_node.http.post(f"{route}?consistency={level}", commands).json
    assert len(replies) == len(commands)
    assert (replies[0], replies[1], replies[-1]) == ({"result": 1}, DROPPED, {"result": 2})
    assert len(small_node.http.post(route, [["GET", "large"]] * 20).json[-1]["result"]) == 500_000
    assert small_node.metric("quipu_clients_evicted_total") == 0


def test_a_single_reply_that_does_not_fit_becomes_an_error(small_node):
    script = r"redis.call('INCR', 'n') return string.rep('\0', 15000000)"
    for command in ["EVAL", script, 0], ["MGET", *["large"] * 100]:
        answer = small_node.http.post(ONE, command)
        assert (answer.status, answer.json) == (400, DROPPED)
    assert result(small_node, "GET", "n") == "1"


def test_a_request_gets_a_response_even_if_its_short_replies_do_not_fit(small_node):
    small_node.redis().set("short", b"\0" * 500)
    answer = small_node.http.post(PIPELINE, [["INCR", "n"], *[["GET", "short"]] * 30_000])
    assert answer.status == 424 and "may have run" in answer.json["error"]
    assert result(small_node, "GET", "n") == "1"


def test_concurrent_large_requests_all_get_a_response(small_node):
    def count(_):
        client = Http(small_node.host, small_node.port, timeout=90, contract=None)
        return client.post(PIPELINE, [["INCR", "n"], *[["GET", "large"]] * 24]).json[0]["result"]
    with ThreadPoolExecutor(12) as pool:
        assert sorted(pool.map(count, range(24))) == list(range(1, 25))


def test_an_unread_response_outlasts_clients_that_grow(small_node):
    body = json.dumps([["GET", "large"]] * 30)
    with small_node.connect() as connection, connection.makefile("rb") as response:
        connection.sendall(f"POST {PIPELINE} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        assert response.readline().startswith(b"HTTP/1.1 200")
        hoarders = [Raw(small_node.host, small_node.port) for _ in range(16)]
        for hoarder in hoarders:  # each is smaller than the response
            with contextlib.suppress(ConnectionError):
                hoarder.socket.sendall(b"MULTI\r\n" + encode(("ECHO", "x" * MIB)) * 6)
        eventually(lambda: small_node.metric("quipu_clients_evicted_total") > 0)
        assert len(json.loads(response.read().split(b"\r\n\r\n")[1])) == 30


def test_a_pipeline_stops_when_its_replies_are_too_large(node):
    node.redis().set("large", "x" * 500_000)
    patient = Http(node.host, node.port, timeout=90)  # 64 MiB of JSON take long on a busy machine
    replies = patient.post(PIPELINE, [["INCR", "n"], *[["GET", "large"]] * 140, ["INCR", "n"]]).json
    assert len(replies) == 142 and replies[0] == {"result": 1} and len(replies[130]["result"]) == 500_000
    assert replies[-1] == {"error": "ERR the replies exceed the limit of 64 MiB; this command has not run"}
    assert result(node, "GET", "n") == "1"
