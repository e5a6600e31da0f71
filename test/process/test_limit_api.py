# SPDX-License-Identifier: Apache-2.0
"""QUIPU.LIMIT and /v1/limits on healthy nodes: decisions, levels, errors, Quipu-Key, users and shards."""
import contextlib
import json
import re
import time

import pytest

from cluster import PRELOAD, Cluster, wait_digests
from sharding import start_shards
from support.cli import output_at
from support.levels import PATIENT, TOLERANT, ask, start, wait_exact, wait_strict
from support.limit_clients import (WAYS, Failure, InMulti, InMultiOverHttp, OverHttp, OverRedisHttp, OverResp, admitted,
                                   assert_exact, bucket_name, command_of, counted, decision_of, every_way, key_of,
                                   path_of, race)
from support.voters import wait_voters
from test_backup import restore
from test_users import http_as, password, users_text  # noqa: F401 (fixture)
from waiting import eventually, pass_time

DAY_S = 86_400
OK = b"+OK\r\n"
SECRET = "sk-live-0123456789-never-stored"


@contextlib.contextmanager
def shared_cluster(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("limits"))
    try:
        yield cluster
        assert cluster.unexpected_deaths() == []
    finally:
        cluster.discard()


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    """Three nodes with two workers each, whose default level is local."""
    with shared_cluster(tmp_path_factory) as cluster:
        yield start(cluster, 3, *PATIENT)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """Tests compare its digests, so none may give it a key that expires soon."""
    with shared_cluster(tmp_path_factory) as cluster:
        yield start(cluster, 1, "--log-level", "debug")[0]


@pytest.fixture
def name(request):
    """A key of this test's own, for the shared nodes."""
    return re.sub(r"\W", "-", request.node.name)


def as_client(http, client, path, method="GET", body=None):
    return decision_of(http(method, path, body, {"Quipu-Key": client}))


# --- Decisions

@pytest.mark.parametrize("ways", [*([way] * 4 for way in WAYS), WAYS], ids=[*(way.__name__ for way in WAYS), "mixed"])
def test_three_nodes_admit_exactly_the_limit(nodes, name, ways):
    assert_exact(race([way(node) for way in ways for node in nodes], name))
    eventually(lambda: [counted(node, name) for node in nodes] == [100] * 3)


@every_way
def test_costs(node, name, way):
    check = way(node)
    assert check(name, 10, cost=0) == (True, 10, 0) and not node.redis().exists(name)
    assert [check(name, 10, cost=cost)[:2] for cost in (7, 4, 0, 3, 1, 0)] == [
        (True, 3), (False, 3), (True, 3), (True, 0), (False, 0), (True, 0)]
    assert [check(name, limit)[:2] for limit in (5, 12)] == [(False, 0), (True, 1)], "each request carries the limit"


def test_lengths_and_databases_count_separately(node, name):
    check = OverHttp(node)
    assert [check(name, 1, window).allowed for window in ("1d", "24h", "86400000ms", "2d")] == [1, 0, 0, 1]
    assert check(name, 1, "1d", db=3).allowed and counted(node, name, db=3) == 1


def test_headers_and_statuses(node, name):
    answers = [node.http.post(path_of(name, 1, "1d", **options)) for options in ({}, {}, {"status": 403})]
    assert [(answer.status, decision_of(answer).allowed) for answer in answers] == [(200, 1), (429, 0), (403, 0)]
    assert {answer.headers["RateLimit-Policy"] for answer in answers} == {'"default";q=1;w=86400'}
    assert node.http.get(path_of(name, 7, "1ms", cost=0)).headers["RateLimit-Policy"] == '"default";q=7;w=1'
    assert not {"RateLimit", "Retry-After", "Cache-Control"} & node.http.get("/v1/counters").headers.keys()


def test_the_header_invites_no_burst(node, name):
    answer = node.http.post(path_of(name, 10_000, "1000s", cost=0))
    assert answer.headers["RateLimit"] == '"default";r=10000;t=1000'
    node.redis().hset(name, bucket_name("1d", time.time() - DAY_S + 3600, 10), 1)
    answer = node.http.post(path_of(name, 10, "1d"))
    assert answer.json["reset_ms"] <= 3600_000 and answer.headers["RateLimit"] == f'"default";r=8;t={DAY_S * 8 // 10}'


def test_a_window_edge_admits_no_second_burst(cluster):
    """Time passes in simulated suspends. The test's own pace does not matter."""
    clock, midnight = cluster.folder / "ahead", (int(time.time()) // DAY_S + 2) * DAY_S
    environment = {"LD_PRELOAD": str(PRELOAD.with_name("libclock.so")), "QUIPU_CLOCK_FILE": str(clock)}
    [node] = wait_exact(cluster.start(1, environment=environment))

    def bursts_at(seconds):
        clock.with_name("next").write_text(f"0 {midnight + seconds - int(time.time())}")
        clock.with_name("next").replace(clock)
        eventually(lambda: node.redis().set("probe", 1, ex=9) and node.redis().expiretime("probe") > midnight + seconds)
        return {admitted(way(node).batch(110, way.__name__, 100, "1d")) for way in WAYS}
    assert bursts_at(-300) == {100}
    assert bursts_at(5) == {0}
    assert bursts_at(DAY_S - 600) == {0}
    assert bursts_at(DAY_S + 5) == {100}
    assert counted(node, "OverHttp") == 100 and node.redis().expiretime("OverHttp") == midnight + 3 * DAY_S
    assert bursts_at(3 * DAY_S + 5) == {100}


@every_way
def test_a_lone_client_is_admitted_after_the_announced_wait(nodes, name, way):
    clients = [way(node) for node in nodes]
    for turn, cost in enumerate((1, 3, 2)):
        def rejection():
            decision = clients[turn](name, 3, "100ms", cost=cost)
            return not decision.allowed and decision
        wait_ms = eventually(rejection, 30, "two requests fall into one window").reset_ms
        assert 0 < wait_ms <= 100
        pass_time(wait_ms / 1000)
        assert clients[turn - 1](name, 3, "100ms", cost=cost).allowed


def test_a_lone_client_is_admitted_after_retry_after(nodes, name):
    node, path = nodes[0], path_of(name, 2, "1s", cost=2)
    wait_s = eventually(lambda: node.http.post(path).headers.get("Retry-After"), 30)
    assert wait_s == "1"
    pass_time(int(wait_s))
    assert node.http.post(path).status == 200


@every_way
def test_a_rejection_counts_nothing_and_shows_in_top(node, name, way):
    check = way(node)
    assert admitted(check.batch(2, name, 2)) == 2
    before = node.digest(), node.redis().pexpiretime(name), node.metric("quipu_bound_rejections_total")
    assert admitted(check.batch(5, name, 2)) == 0
    assert (node.digest(), node.redis().pexpiretime(name), node.metric("quipu_bound_rejections_total") - 5) == before
    [row] = json.loads(output_at(node, "top", name, "--sort", "rejections", "--json"))
    assert (row["name"], row["rejections"]) == (name, 5)


# --- Levels

def level_of(node, request):
    """Infers it from the node's metrics. A peer must be down, so that every exact request counts as a fallback."""
    signs = {"strict": "quipu_strict_turns_total", "exact": "quipu_lock_fallbacks_total",
             "fresh": "quipu_barrier_waits_total"}
    before = {level: node.metric(sign) for level, sign in signs.items()}
    assert request().allowed
    return next((level for level, sign in signs.items() if node.metric(sign) > before[level]), "local")


@pytest.mark.parametrize("default", ["local", "fresh", "strict"])
def test_the_level_is_at_least_exact_unless_the_client_chooses(cluster, default):
    node, peer, down = wait_voters(wait_strict(start(cluster, 3, *TOLERANT, "--consistency", default)))
    down.kill()
    wait_strict([peer, node])
    usual = "strict" if default == "strict" else "exact"

    def level(check, **options):
        return level_of(node, lambda: check("k", 1000, **options))
    for way in WAYS:
        assert level(way(node)) == usual, way
    for chosen in "local", "fresh", "exact", "strict":
        for way in OverHttp, OverResp, OverRedisHttp:
            check = way(node)
            assert [level(check, consistency=chosen), level(check)] == [chosen, usual], way
        for way in OverResp, InMulti:
            check = way(node)
            assert check.raw.ask("QUIPU.CONSISTENCY", chosen) == OK
            assert [level(check, consistency="strict"), level(check)] == ["strict", chosen], way
            assert check.raw.ask_all([["MULTI"], command_of("k", 9, consistency="strict"), ["DISCARD"]])[2] == OK
            assert level(check) == chosen, way
            assert check.raw.ask("RESET") == b"+RESET\r\n" and level(check) == usual, way
        for way in OverRedisHttp, InMultiOverHttp:
            check = way(node)
            check.query = f"?consistency={chosen}"
            assert level(check) == chosen, way
            check.query = ""
            assert level(check) == usual, way


# --- Errors

BAD_ARGUMENTS = [
    *(({"limit": limit}, "limit must be") for limit in (0, -1, "", "x", "1.5", " 1", 10 ** 15, 2 ** 64)),
    *(({"window": window}, "window must be")
      for window in (60, "0s", "-1s", "s", "", "1.5s", "1 s", "1w", "367d", "1m30s", f"{2 ** 64}ms")),
    *(({"cost": cost}, "cost must be") for cost in (-1, "", "x", "0.5", 2 ** 63)),
    ({"cost": 6}, "cost exceeds the limit"),
    ({"consistency": "eventual"}, "consistency must be"),
    ({"name": "n" * 1025}, "1,?024"),
]


@every_way
def test_a_bad_argument_names_its_cause(node, name, way):
    check, before = way(node), node.digest()
    for arguments, cause in BAD_ARGUMENTS:
        with pytest.raises(Failure, match=("^400 .*" if way is OverHttp else "ERR .*") + cause):
            check(**{"name": name, "limit": 5, **arguments})
    assert node.digest() == before


def test_bad_http_requests(node, name):
    route = f"/v1/limits/{name}"
    for query, body, cause in (
            ("", None, "limit must be"), ("?limit=5", None, "window must be"), ("?window=1s", None, "limit must be"),
            ("?limit=5&window=1s&status=500", None, "status must be"),
            ("?limit=5&window=1s&limit=6", None, "limit"), ("?limit=5&window=1s&burst=2", None, "burst"),
            ("?limit=5&window=1s&db=16", None, "db"), ("?limit=5&window=1s", {"cost": 2}, "takes no body"),
            ("", {"limit": 5, "window": "1s"}, "use the query"), ("?limit=5&window=1s&force=1", None, "force must be"),
            ("?limit=5&window=1s&sync=false&sync=true", None, "sync must be"),
            ("?limit=5&window=1s&cost=1&cost=2", None, "cost must be"), ("?" + "limit=1&" * 17, None, "1 to 16"),
            ("?limit=5&window=1s&key_header=", None, "key_header must be"),
            ("?limit=5&window=1s&key_header=a%20b", None, "key_header must be"),
            ("?limit=5&window=1s&key_header=a&ipv6_prefix=129", None, "ipv6_prefix must be"),
            ("?limit=5&window=1s&ipv6_prefix=64", None, "ipv6_prefix needs")):
        answer = node.http.post(route + query, body)
        assert answer.status == 400 and cause in answer.json["detail"], (query, answer)
    assert [node.http(method, path_of(name, 5)).status for method in ("PUT", "DELETE")] == [405, 405]
    assert not node.redis().exists(name)
    assert node.http.post(path_of(name, 5), {}).status == 200


def test_bad_commands(node, name):
    assert b"wrong number of arguments" in ask(node, "QUIPU.LIMIT", name, 5)
    for options in ["COST"], ["BURST", 1], ["COST", 1, "COST", 1], ["CONSISTENCY"], ["LIMIT"], ["LIMIT", "b", 1]:
        assert b"the options are COST n, LIMIT key" in ask(node, *command_of(name, 5), *options)
    assert b"not allowed from script" in ask(node, "EVAL", "return redis.call(unpack(ARGV))", 0, *command_of(name, 5))
    assert not node.redis().exists(name)


@every_way
def test_other_data_under_the_name_is_left_alone(node, name, way):
    for command, *values in ("SET", 1), ("SADD", "m"), ("HSET", "visits", 1):
        key = f"{name}:{command}"
        node.redis().execute_command(command, key, *values)
        before = node.digest()
        with pytest.raises(Failure, match="^409" if way is OverHttp else "WRONGTYPE"):
            way(node)(key, 5)
        assert node.digest() == before and node.redis().ttl(key) == -1


@every_way
def test_a_changing_window_points_to_a_budget(node, name, way):
    check = way(node)
    assert all(check(name, 5, f"{DAY_S * 1000 - elapsed}ms").allowed for elapsed in range(16))
    with pytest.raises(Failure, match="(^400 |ERR ).*daily budget"):
        check(name, 5, "23h")
    assert node.redis().hlen(name) == 16


# --- Quipu-Key

def test_only_the_digest_of_a_client_key_is_kept(node, name):
    path, key = path_of(name, 1), key_of(name, SECRET)
    assert [as_client(node.http, SECRET, path).allowed for _ in range(2)] == [True, False]
    refusal = node.http("GET", path + "&cost=x", None, {"Quipu-Key": SECRET})
    assert refusal.status == 400 and node.redis().keys(name + "*") == [key.encode()]
    assert not OverResp(node)(key, 1).allowed, "a Redis client can name the same key"
    journal = b"".join(file.read_bytes() for file in node.data.iterdir())
    top = output_at(node, "top", name + "*").encode()
    assert key[-32:].encode() in journal and key.encode() in top
    for text in journal, top, node.log.read_bytes(), refusal.body, node.http.get("/metrics").body:
        assert SECRET.encode() not in text


def test_each_value_is_a_client_of_its_own(node, name):
    """On one connection, whose header cache sees repeated heads, and heads that differ in one byte or line."""
    clients, http = ["a", "b", "A", "", "a, b", "x" * 4000, "x" * 3999 + "y"], node.new_http()
    for remaining in (5, 4), (3, 2):
        for client in clients:
            assert tuple(as_client(http, client, path_of(name, 6)).remaining for _ in range(2)) == remaining
    assert as_client(http, "a", path_of(name, 6)).remaining == 1
    assert as_client(http, "a", path_of(name + "2", 6)).remaining == 5
    assert as_client(http, "  a\t ", path_of(name, 6)).remaining == 0, "HTTP ignores spaces around a value"
    assert decision_of(http.post(path_of(name, 6))).remaining == 5
    assert set(node.redis(decode_responses=True).keys(name + ":*")) == {key_of(name, client) for client in clients}


def test_pipelined_and_repeated_client_keys(node, name):
    def head(*clients):
        fields = "".join(f"quipu-KEY: {client}\r\n" for client in clients)
        return f"GET {path_of(name, 2)} HTTP/1.1\r\nHost: localhost\r\n{fields}\r\n"
    with node.connect() as connection, connection.makefile("rb") as stream:
        connection.sendall(("".join(map(head, "aababb")) + head() + head("c", SECRET)).encode())
        replies = stream.read().decode()
    assert re.findall(r"HTTP/1.1 (\d+)", replies) == ["200", "200", "200", "429", "200", "429", "400", "400"]
    assert "duplicate Quipu-Key" in replies and SECRET not in replies + node.log_text()
    assert len(node.redis().keys(name + "*")) == 2


def test_the_query_can_name_the_header(node, name):
    """The requests differ only in their first line, so the connection's header cache serves them."""
    http, headers = node.new_http(), {"X-Api-Key": "a", "X-Api-Key2": "b", "Quipu-Key": "c"}
    for options, client in (({"key_header": "x-API-key"}, "a"), ({"key_header": "X-Api-Key2"}, "b"), ({}, "c"),
                            ({"key_header": "X-Missing"}, "")):
        assert [http("GET", path_of(name, 1, **options), None, headers).status for _ in range(2)] == [200, 429]
        assert counted(node, key_of(name, client)) == 1


@pytest.mark.parametrize(("bits", "client", "values"), [
    (64, "2001:db8::/64", ["2001:db8::1", "2001:DB8:0:0:ffff:1:2:3", "2001:db8::a:b:c:d", "192.0.2.1, 2001:db8::2"]),
    (64, "2001:db8:0:1::/64", ["2001:db8:0:1::", "2001:db8::1:2:3:4:5"]),
    (61, "2001:db8:0:8::/61", ["2001:db8:0:8::1", "2001:db8:0:f::1"]),
    (128, "::1/128", ["::1", "0::0001"]),
    (64, "192.0.2.7", ["192.0.2.7", "::ffff:192.0.2.7", "2001:db8::1,192.0.2.7"]),
    (64, "192.0.2.7", ["192.0.2.7:1", "192.0.2.7:50123", "[::ffff:192.0.2.7]:80", "::ffff:192.0.2.7:80",
                       "[::ffff:c000:207]", "192.0.2.1:80, 192.0.2.7:80", "[192.0.2.7]", "[192.0.2.7]:80"]),
    (64, "2001:db8::/64", ["[2001:db8::1]", "[2001:db8::2]:50123", "2001:db8:0:0:1:2:3:4:443", "2001:db8::3:50123"]),
    (128, "2001:db8::1:80/128", ["2001:db8::1:80", "[2001:db8::1:80]:80"]),
    *((64, text, [text]) for text in ("unix:", "key:123", ":1", "1", "[]", "[key]:1", "192.0.2.7:",
                                      "192.0.2.7:x", "192.0.2.7:123456", "192.0.2.7:1:2", "[::1]1", "[::1", ""))])
def test_the_addresses_of_one_network_are_one_client(node, name, bits, client, values):
    assert all(as_client(node.http, value, path_of(name, 9, ipv6_prefix=bits)).allowed for value in values)
    assert counted(node, key_of(name, client)) == len(values)


def status_with_lines(node, path, *lines):
    with node.connect() as connection, connection.makefile("rb") as stream:
        connection.sendall("\r\n".join([f"GET {path} HTTP/1.1", "Host: localhost", *lines, "", ""]).encode())
        return int(stream.readline().split()[1])


@pytest.mark.parametrize("options", [{}, {"ipv6_prefix": 64}], ids=["address", "network"])
def test_a_visitors_own_line_of_addresses_does_not_choose_the_key(node, name, options):
    path = path_of(name, 3, key_header="X-Forwarded-For", **options)
    claims = [], ["192.0.2.1"], ["192.0.2.2, 192.0.2.3", "x"], [""], ["192.0.2.4,"]
    statuses = [status_with_lines(node, path, *(f"x-forwarded-for: {value}" for value in claim), "Accept: */*",
                                  f"X-Forwarded-For: 198.51.100.4:{port}") for port, claim in enumerate(claims, 50123)]
    assert statuses == [200] * 3 + [429] * 2
    assert node.redis(decode_responses=True).keys(name + ":*") == [key_of(name, "198.51.100.4")]


@pytest.mark.parametrize("options", [{}, {"ipv6_prefix": 64}], ids=["address", "network"])
@pytest.mark.parametrize("header, line", [("X-Forwarded-For", "10.0.0.{0}, 198.51.100.4"),
                                          ("X-Original-Forwarded-For", "10.0.0.{0},198.51.100.4:{0}"),
                                          ("Forwarded", 'for=10.0.0.{0}, host=h{0};For="198.51.100.4:{0}";proto=http')])
def test_a_visitor_that_varies_the_first_address_has_one_limit(node, name, header, line, options):
    path = path_of(name, 5, key_header=header, **options)
    statuses = [status_with_lines(node, path, f"{header}: {line.format(number)}") for number in range(50)]
    assert statuses == [200] * 5 + [429] * 45
    assert node.redis(decode_responses=True).keys(name + ":*") == [key_of(name, "198.51.100.4")]


def test_without_a_prefix_only_the_headers_of_proxies_have_addresses(node, name):
    for header, value, client in (("X-Forwarded-For", "192.0.2.1:80 ,, [::1]:443,key:2", "key:2"),
                                  ("X-Forwarded-For", "192.0.2.1, [2001:DB8::1]:80", "2001:DB8::1"),
                                  ("X-Forwarded-For", "2001:DB8::1, 192.0.2.1,", ""), ("X-Api-Key", "a, b", "a, b"),
                                  ("X-Api-Key", "192.0.2.1:80", "192.0.2.1:80"), ("X-Api-Key", "key:1", "key:1")):
        assert status_with_lines(node, path_of(name, 1, key_header=header), f"{header}: {value}") == 200
        assert counted(node, key_of(name, client)) == 1, value
    assert status_with_lines(node, path_of(name, 1, key_header="X-Api-Key"), "X-Api-Key: a", "X-Api-Key: b") == 400


def test_the_lines_of_if_none_match_are_one_list(node):
    tag = node.http.get("/").headers["ETag"]
    for tags, status in ([tag, '"a"'], 304), (['"a"', tag], 304), (['"a"', '"b"'], 200), (["x" * 63] * 9, 200):
        assert status_with_lines(node, "/", *(f"If-None-Match: {value}" for value in tags)) == status


def test_the_longest_name_leaves_room_for_the_digest(node):
    assert as_client(node.http, "a", path_of("n" * 991, 1)).allowed
    with pytest.raises(Failure, match="^400 .*at most 991 bytes"):
        as_client(node.http, "a", path_of("n" * 992, 1))


def test_get_counts_only_with_a_client_key(node, name):
    http, path = node.http, path_of(name, 9)
    for target in path, path + "&cost=1":
        with pytest.raises(Failure, match="^400 .*Quipu-Key"):
            decision_of(http.get(target))
    assert http("HEAD", path).status == 400
    assert decision_of(http.get(path + "&cost=0")) == (True, 9, 0) and not node.redis().exists(name)
    assert as_client(http, "a", path, body="a visitor's body").remaining == 8
    assert http("HEAD", path, None, {"Quipu-Key": "a"}).headers["RateLimit"].startswith('"default";r=7;')
    assert as_client(http, "a", path, "POST").remaining == as_client(http, "a", path + "&cost=0").remaining == 6
    visitor = {"Quipu-Key": "a", "If-None-Match": "*", "If-Match": '"x"', "Idempotency-Key": "k"}
    assert [decision_of(http("GET", path, None, visitor)).remaining for _ in range(2)] == [5, 4]


# --- Users

def test_roles_and_prefixes(cluster, users_text):  # noqa: F811
    (cluster.folder / "users").write_text(users_text)
    node = cluster.new("--users-file", cluster.folder / "users").start()
    node.wait_ready()
    with pytest.raises(Failure, match="^401"):
        as_client(node.http, "a", path_of("user:1", 9))
    for way in WAYS:
        for user, key in ("rob", "user:1"), ("ann", "secret"):
            node.login = user, password(user)
            with pytest.raises(Failure, match="^403 .*problem:forbidden" if way is OverHttp else "NOPERM|^403"):
                way(node)(key, 9)
        assert way(node)("user:1", 9).allowed
    ann, rob = http_as(node, "ann"), http_as(node, "rob")
    assert as_client(ann, "a", path_of("user", 1)).allowed, "the prefix applies to the whole key"
    assert decision_of(rob.get(path_of("user:1", 9, cost=0))).remaining == 9 - len(WAYS)
    assert as_client(rob, "a", path_of("user", 1, cost=0)).remaining == 0
    for http, client, path in ((rob, "a", path_of("user", 1)), (rob, "b", path_of("user", 1)),
                               (rob, "a", path_of("secret", 1, cost=0)), (ann, "a", path_of("secret", 1))):
        with pytest.raises(Failure, match="^403 .*problem:forbidden"):
            as_client(http, client, path)
    node.login = "eve", password("eve")
    assert sorted(node.redis(decode_responses=True).keys()) == sorted(["user:1", key_of("user", "a")])


# --- Shards, and the key as an ordinary hash

def test_shards_route_the_whole_key(cluster):
    shards = start_shards(cluster, 2, 1)
    [node], [other], clients = shards[0].nodes, shards[1].nodes, [str(number) for number in range(20)]

    def locations(name):
        answers = [node.http("GET", path_of(name, 1), None, {"Quipu-Key": client}) for client in clients]
        assert all(answer.status in (200, 307) for answer in answers)
        return [answer.headers.get("Location") for answer in answers]
    there = f"http://{other.id}{path_of('api', 1)}"
    expected = [None if shards[0].owns(key_of("api", client)) else there for client in clients]
    assert locations("api") == expected and set(expected) == {None, there}
    assert as_client(other.http, clients[expected.index(there)], path_of("api", 1)).allowed
    own, foreign = (f"{{{shard.key()}}}" for shard in shards)
    assert set(locations(own)) == {None}
    assert set(locations(foreign)) == {f"http://{other.id}{path_of(foreign, 1)}"}
    for way in WAYS:
        with pytest.raises(Failure, match="MOVED|^307"):
            way(node)(foreign, 9)
        assert way(other)(foreign, 9).allowed
    assert all(shard.owns(key) for shard in shards for key in shard.nodes[0].redis().keys())


def test_explain_says_why_a_client_is_blocked(node, name):
    def lines():
        return re.findall(r"^limit +(.*)", output_at(node, "explain", name), re.MULTILINE)
    check, client = OverHttp(node), node.redis()
    client.hset(name, bucket_name("1d", time.time() - 21 * 3600, 1000), 100)
    assert check(name, 1000, "1d", cost=900).allowed and check(name, 5, "15m", cost=2).allowed
    assert check(name, 2_000_000, "1h").allowed and check(name, 1_000_050, "1h").allowed
    assert check(name, 1, "36h", cost=3, force="true").allowed
    assert lines() == ["1,000 of 1,000 a day, free again in 3 h", "2 of 5 in 15 minutes", "2 of 1,000,050 an hour",
                       "3 of 1 in 36 hours, free again in 1 d 12 h"]
    usage = node.http.get(f"/v1/keys/{name}").json["limits"][1]
    assert [usage[member] for member in ("window", "limit", "used", "remaining")] == ["15m", 5, 2, 3]
    fields = client.hkeys(name)
    client.hset(name, bucket_name("1h", time.time() - 3601, 5), 5)
    client.hdel(name, *fields)
    assert lines() == ["nothing is in use"]
    client.hset(name, "visits", 1)
    assert lines() == [] and "limits" not in node.http.get(f"/v1/keys/{name}").json


def test_deleting_the_key_resets_the_limit_on_all_nodes(nodes, name):
    key, path = key_of(name, "a"), path_of(name, 3)
    for _ in range(2):
        assert [as_client(node.http, "a", path).allowed for node in nodes * 2] == [True] * 3 + [False] * 3
        assert key in output_at(nodes[2], "list", name, "--types", "all")
        output_at(nodes[2], "del", key, "--types", "all")
        wait_digests(nodes)


def test_backup_and_export_keep_the_counts_and_the_ttl(cluster):
    [node], backup, rows = start(cluster, 1), cluster.folder / "backup.tar", cluster.folder / "rows"
    assert OverHttp(node)("api", 10, cost=7).allowed
    output_at(node, "backup", backup)
    rows.write_text(output_at(node, "export", "--types", "all"))
    restored, imported = restore(cluster.new(), backup).start(), cluster.new().start()
    for copy in restored, imported:
        copy.wait_ready()
    output_at(imported, "import", rows)
    for copy in restored, imported:
        assert copy.redis().pexpiretime("api") == node.redis().pexpiretime("api") > 0
        assert admitted(OverHttp(copy).batch(5, "api", 10)) == 3
