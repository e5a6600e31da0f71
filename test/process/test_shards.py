# SPDX-License-Identifier: Apache-2.0
"""--shards-file: redirects, the slot map through failovers, and what keeps shards apart."""
import json
import random
import re
import shutil
import socket
import subprocess
import time
from urllib.parse import quote, urlsplit

import pytest
import redis

from certificates import Authority, Visitor
from cluster import Cluster, free_port, wait_mesh
from programs import needs, needs_redis_72
from raw_resp import Raw
from sharding import Shard, all_nodes, new_shards, run_shards, slot_of, start_shards, wait_routes, write_shards_file
from support.cli import run_quipu as quipu
from test_users import hash_of
from waiting import eventually

CROSS_SLOT = b"-CROSSSLOT Keys in request don't hash to the same slot\r\n"
ABORTED = b"-EXECABORT Transaction discarded because of previous errors.\r\n"
CALL = "return redis.pcall(unpack(ARGV))"
FAILOVER = (*Cluster.QUICK, "--peer-timeout-ms", 1500)


@pytest.fixture(scope="module")
def shards(tmp_path_factory):
    """Three shards of one node. No test leaves a key on a shard that does not own it."""
    cluster = Cluster(tmp_path_factory.mktemp("shards"))
    try:
        made = start_shards(cluster, 3, 1, "--durability", "async")
        yield made
        assert cluster.unexpected_deaths() == []
        for shard in made:
            assert all(shard.owns(key) for key in shard.nodes[0].redis().keys())
    finally:
        cluster.discard()


def raw(node, version=2):
    return Raw(node.host, node.port, version, tls=node.visitor and node.visitor.context)


def moved(key, node):
    return f"-MOVED {slot_of(key)} {node.id}\r\n".encode()


def refused_start(node):
    done = quipu("serve", *node.flags)
    assert done.returncode != 0 and done.stderr.count("\n") == 1, done
    return done.stderr


# --- The Redis protocol

def keyed_calls(node):
    """For each command of the table that names keys: its name, and its words with None for each key."""
    connection = node.redis(decode_responses=True).connection_pool.get_connection("COMMAND")
    connection.send_command("COMMAND")
    for name, arity, flags, first, last, step, *_ in (row for command in connection.read_response()
                                                      for row in (command, *command[9])):
        words = name.split("|")
        if name.startswith("eval"):
            words += ["return 1", 2, None, None]
        elif "movablekeys" in flags:
            words += [None] * (first > 0) + [2, None, None]
        elif first > 0:
            end = last if last > 0 else first + 2 * step - 1
            words += [None if at >= first and (at - first) % step == 0 else 1 for at in range(len(words), end + 1)]
        if None in words:
            yield name, words + [1] * (abs(arity) - len(words))


def filled(words, *keys):
    """The last key fills the remaining places."""
    rest = list(keys)
    return [word if word is not None else rest.pop(0) if len(rest) > 1 else rest[0] for word in words]


def test_every_command_with_keys_is_routed(shards):
    [node], [owner] = shards[0].nodes, shards[1].nodes
    client, names = raw(node), shards[0].keys("table")
    own, neighbour, foreign = next(names), next(names), shards[1].key("table")
    calls = dict(keyed_calls(node))
    assert {"incr", "mset", "rename", "evalsha", "zunionstore", "sintercard", "object|encoding", "watch",
            "quipu.record", "quipu.drain", "quipu.limit"} <= calls.keys()
    assert client.ask_all([["READONLY"], ["QUIPU.LOCAL"], ["ASKING"]]) == [b"+OK\r\n"] * 3  # none lifts the check
    for name, words in calls.items():
        call, count = filled(words, foreign), words.count(None)
        assert client.ask(*call) == moved(foreign, owner), name
        assert client.ask_all([["MULTI"], call, ["EXEC"]])[1:] == [moved(foreign, owner), ABORTED], name
        assert re.search(b"non local key|not allowed from script", client.ask("EVAL", CALL, 0, *call)), name
        for odd in range(count if count > 1 else 0):
            for other in neighbour, foreign:
                keys = [other if at == odd else own for at in range(count)]
                assert client.ask(*filled(words, *keys)) == CROSS_SLOT, (name, keys)
        reply = client.ask(*filled(words, f"{{{own}}}{name}", f"{{{own}}}:second"))
        assert not re.match(b"-(MOVED|CROSSSLOT)", reply), name
    assert all(shards[0].owns(key) for key in node.redis().keys())


def test_pipeline_runs_only_its_own_keys(shards):
    chance = random.Random(1)
    pool = [bytes(chance.choices(b"{}ab\xff\0", k=length)) + b"p" for length in range(70) for _ in range(3)]
    keys = [key for key in dict.fromkeys(pool) for _ in range(chance.randint(1, 3))]
    owners = {key: next(shard.nodes[0] for shard in shards if shard.owns(key)) for key in keys}
    for node in all_nodes(shards):
        replies = raw(node).ask_all(["INCR", key] for key in keys)
        for at, (key, reply) in enumerate(zip(keys, replies)):
            counted = b":%d\r\n" % keys[:at + 1].count(key)
            assert reply == (counted if owners[key] is node else moved(key, owners[key])), key


def test_transaction_has_one_slot(shards):
    client, names = raw(shards[0].nodes[0]), shards[0].keys("multi")
    one, other = next(names), next(names)
    assert client.ask_all([["MULTI"], ["INCR", one], ["INCR", other], ["EXEC"], ["EXISTS", one], ["EXISTS", other]]) \
        == [b"+OK\r\n", b"+QUEUED\r\n", b"+QUEUED\r\n", CROSS_SLOT, b":0\r\n", b":0\r\n"]
    tagged = [["MULTI"], ["INCR", one], ["PING"], ["INCR", f"{{{one}}}:2"], ["EXEC"]]
    assert client.ask_all(tagged)[-1] == b"*3\r\n:1\r\n+PONG\r\n:1\r\n"


def test_transaction_of_a_local_connection_has_one_shard(shards):
    client, names = raw(shards[0].nodes[0]), shards[0].keys("local")
    start = [["QUIPU.LOCAL"], ["MULTI"], ["INCR", next(names)]]
    assert client.ask_all([*start, ["INCR", next(names)], ["EXEC"]])[-1] == b"*2\r\n:1\r\n:1\r\n"
    assert client.ask_all([*start, ["INCR", shards[1].key("local")], ["EXEC"]])[-1].startswith(b"-EXECABORT")


def test_commands_without_keys_cover_one_shard(shards):
    clients, keys = [shard.nodes[0].redis(db=5) for shard in shards], [shard.key("db").encode() for shard in shards]
    for client, key in zip(clients, keys):
        assert client.execute_command("INCREX", key, "ID", "same") == [1, 1, 0]
        assert client.keys() == list(client.scan_iter()) == [key] and client.dbsize() == 1
    assert clients[0].flushdb() and [client.dbsize() for client in clients] == [0, 1, 1]
    sha = clients[0].script_load("return 'one shard'")
    assert [client.script_exists(sha) for client in clients] == [[True], [False], [False]]
    info = clients[0].info()
    assert (info["cluster_enabled"], info["redis_mode"]) == (1, "cluster")
    assert b"cluster\r\n" in raw(shards[0].nodes[0]).ask("HELLO", 3)


def test_login_in_a_pipeline_does_not_lift_the_check(cluster):
    users = cluster.folder / "users"
    users.write_text(f"default admin * {hash_of('secret')}\n")
    first, second = new_shards(cluster, 2, 1, "--users-file", users, "--consistency", "exact")
    client, key = raw(first.nodes[0].start()), second.key()
    replies = client.ask_all([["INCR", key], ["AUTH", "secret"], ["INCR", key], ["AUTH", "secret"], ["INCR", key]])
    assert replies[0].startswith(b"-NOAUTH") and replies[2] == replies[4] == moved(key, second.nodes[0])
    http = first.nodes[0].http
    assert [http.get(path).status for path in ("/v1/shards", f"/v1/counters/{key}")] == [401, 401]


# --- HTTP

@pytest.mark.parametrize("level", ["local", "exact"])
def test_every_route_with_a_key_redirects(shards, level):
    [node], [owner], key = shards[0].nodes, shards[2].nodes, shards[2].key("a/b c?")
    routes = {path: item for path, item in node.http.get("/openapi.json").json["paths"].items() if "{name}" in path}
    assert len(routes) > 10
    for path, item in routes.items():
        target = re.sub(r"{\w+}", quote(key, safe=""), path) + f"?db=1&consistency={level}"
        target += "&limit=1&window=1s&cost=0" * path.startswith("/v1/limits")
        for method in {"get", "put", "post", "delete"} & item.keys():
            answer = node.http(method.upper(), target, None if method == "get" else {})
            assert (answer.status, answer.headers.get("Location")) == (307, f"http://{owner.id}{target}"), answer
    assert node.redis(db=1).dbsize() == 0


def test_redis_commands_over_http_redirect_only_as_a_whole(shards):
    [node], [owner] = shards[0].nodes, shards[1].nodes
    own, foreign, third = (["INCR", shard.key("rest")] for shard in shards)
    for route, body in ("", foreign), ("/pipeline", [foreign, foreign]), ("/multi-exec", [foreign, foreign]):
        answer = node.http.post(f"/v1/redis{route}?db=2", body)
        assert (answer.status, answer.headers["Location"]) == (307, f"http://{owner.id}/v1/redis{route}?db=2")
    for commands in [own, foreign], [foreign, own], [foreign, third]:
        answer = node.http.post("/v1/redis/multi-exec?db=2", commands)
        assert answer.status == 400 and answer.json["error"].startswith("CROSSSLOT")
    assert node.http.post("/v1/redis/pipeline?db=2", [foreign, own]).json == [
        {"error": moved(foreign[1], owner)[1:-2].decode()}, {"result": 1}]
    forged = f"return redis.error_reply('MOVED {slot_of(own[1])} elsewhere:1')"
    assert node.http.post("/v1/redis", ["EVAL", forged, 0]).status == 400
    node.redis(db=2).flushdb()


def test_keys_in_a_query_or_body_redirect(shards):
    [node], key = shards[0].nodes, shards[1].key("basic")
    for method, target, body in (("GET", f"/count?counter={key}", None), ("GET", f"/v1/watch?name={key}", None),
                                 ("POST", "/increment", {"counter": key}), ("HEAD", f"/v1/keys/{key}", None)):
        answer = node.http(method, target, body)
        assert (answer.status, answer.headers["Location"]) == (307, f"http://{shards[1].nodes[0].id}{target}")
    quoted = shards[1].key('"\\')
    assert node.http.get(f"/v1/keys/{quoted}").json["location"].endswith(f"/v1/keys/{quote(quoted)}")
    followed = subprocess.check_output([needs("curl"), "-sL", "--noproxy", "*", "--json", '{"delta":5}',
                                        f"http://{node.id}/v1/counters/{key}/increment"])
    assert json.loads(followed)["value"] == 5


@pytest.mark.parametrize("route", ["/v1/increments", "/v1/records"])
def test_batch_stays_within_one_shard(shards, route):
    [node], [owner] = shards[0].nodes, shards[1].nodes
    own, foreign, third = ([next(names), next(names)] for names in (shard.keys(route[4:]) for shard in shards))

    def send(to, names):
        return to.http.post(route, [{"name": name} for name in names])
    for names in own + foreign, foreign + own, foreign + third, [*own, foreign[0], *own]:
        answer = send(node, names)
        assert (answer.status, answer.json["type"]) == (400, "urn:quipu:problem:cross-shard")
    assert send(node, foreign).headers["Location"] == f"http://{owner.id}{route}"
    assert not any(some.redis().keys(f"{route[4:]}*") for some in all_nodes(shards))
    for to, names in (node, own), (owner, foreign):
        assert send(to, names).status == 200 and all(to.redis().exists(name) for name in names)
    assert node.http.get(f"/v1/watch?name={own[0]}&name={foreign[0]}").status == 400


def test_unsharded_node_is_one_shard(cluster):
    node = cluster.new().start()
    node.wait_ready()
    expected = {"shards": [{"first": 0, "last": 16383, "own": True, "primary": node.id, "nodes": [node.id]}]}
    eventually(lambda: node.http.get("/v1/shards").json == expected)


# --- The slot map

def masters(node):
    """The port of each range's master, on which all three listings must agree."""
    client = node.redis(decode_responses=True)
    connection = client.connection_pool.get_connection("CLUSTER")

    def ask(subcommand):
        connection.send_command("CLUSTER", subcommand)
        return connection.read_response()

    def pairs(items):
        return dict(zip(items[::2], items[1::2]))
    by_slots = {(first, last): master[1] for first, last, master, *_ in ask("SLOTS")}
    by_shards = {tuple(shard["slots"]): member["port"] for shard in map(pairs, ask("SHARDS"))
                 for member in map(pairs, shard["nodes"]) if member["role"] == "master"}
    by_nodes = {(int(first), int(last)): int(port)
                for port, first, last in re.findall(r"@(\d+) \S*master.* (\d+)-(\d+)\n", ask("NODES"))}
    connection.disconnect()
    assert by_slots == by_shards == by_nodes
    return list(by_slots.values())


def assert_follows(shard, index, observers, gone):
    """Within two seconds of the shard's own failover, every observer names the successor."""
    survivors = [node for node in shard.nodes if node not in gone]
    successor = Shard(shard.first, shard.last, survivors).primary()
    eventually(lambda: all(node.http.get("/v1/shards").json["shards"][index]["primary"] == successor.id
                           for node in observers), 2, f"the other shard names {successor.id}")
    for node in observers + survivors:
        eventually(lambda: masters(node)[index] == successor.port, 10, f"{node.id} lists {successor.id}")
    for node in observers:
        assert node.http.get(f"/v1/keys/{shard.key()}").headers["Location"].split("/")[2] == successor.id
    return successor


def test_listings_agree_with_redis_cli(cluster):
    shards = start_shards(cluster, 2, 2)
    for node in all_nodes(shards):
        assert masters(node) == [shard.primary().port for shard in shards]
        eventually(lambda: b"fail" not in raw(node).ask("CLUSTER", "NODES"))
        info = raw(node).ask("CLUSTER", "INFO")
        assert all(line in info for line in (b"state:ok", b"slots_ok:16384", b"known_nodes:4", b"size:2"))
    report = subprocess.check_output([needs("redis-cli"), "--cluster", "check", shards[0].nodes[0].id], text=True)
    assert "All nodes agree" in report and "All 16384 slots covered" in report and report.count("replicates") == 2
    assert all(node.redis().incr(shard.key()) for shard in shards for node in shard.nodes), "replicas serve too"


def test_roles_agree_with_the_listings(cluster):
    shard, other = start_shards(cluster, 2, 2)
    master = shard.primary()
    [replica] = (node for node in shard.nodes if node is not master)

    def ask(node, *words):
        connection = node.redis(decode_responses=True).connection_pool.get_connection("ROLE")
        connection.send_command(*words)
        return connection.read_response()

    def agreed_offset():
        of_master, of_replica = (node.redis().info("replication") for node in (master, replica))
        offset = of_master["master_repl_offset"]
        assert (of_master["role"], of_master["connected_slaves"]) == ("master", 1)
        assert (of_master["slave0"]["port"], of_master["slave0"]["offset"]) == (replica.port, offset)
        assert [of_replica[name] for name in ("role", "master_port", "master_link_status", "master_repl_offset",
                                              "slave_repl_offset")] == ["slave", master.port, "up", offset, offset]
        assert ask(master, "ROLE") == ["master", offset, [["localhost", str(replica.port), str(offset)]]]
        assert ask(replica, "ROLE") == ["slave", "localhost", master.port, "connected", offset]
        for node in master, replica, other.nodes[0]:
            assert [listed[listed.index("replication-offset") + 1]
                    for listed in ask(node, "CLUSTER", "SHARDS")[0][3]] == [offset, offset]
        return offset
    before = eventually(agreed_offset, 10, "an offset above 0, which Lettuce needs to read from a replica")
    assert replica.redis().incr(shard.key())
    eventually(lambda: agreed_offset() > before, 10)
    for node, hello, flag in (master, "master", "myself,master"), (replica, "replica", "myself,slave"):
        assert ask(node, "HELLO", 2)[-3] == hello and flag in ask(node, "CLUSTER", "NODES")


def test_commands_have_the_routing_tips_of_redis(cluster, shards):
    def policies(port):
        connection = redis.Connection("127.0.0.1", port, decode_responses=True)
        connection.send_command("COMMAND")
        return {row[0]: [tip for tip in row[7] if "_policy:" in tip]
                for command in connection.read_response() for row in (command, *command[9])}
    port = free_port()
    with subprocess.Popen([needs_redis_72(), "--port", str(port), "--bind", "127.0.0.1", "--save", ""],
                          cwd=cluster.folder, stdout=subprocess.DEVNULL) as server:
        try:
            eventually(lambda: socket.create_connection(("127.0.0.1", port)).close() is None, 10)
            expected = policies(port)
        finally:
            server.kill()
    ours = policies(shards[0].nodes[0].port)
    assert ours == {name: expected.get(name, []) for name in ours} and ours["dbsize"]
    # Without shards, every master has all keys.
    assert not any(policies(cluster.new("--cluster-mode").start().port).values())


def test_map_follows_frozen_and_killed_primaries_with_tls_and_a_secret(cluster):
    authority, secret = Authority(cluster.folder), cluster.folder / "secret"
    pair = authority.vouch("node")
    secret.write_text("a secret of more than sixteen bytes\n")
    large, small = new_shards(cluster, 2, 3, *FAILOVER, "--peer-secret-file", secret, "--tls-only", "--tls-cert",
                              pair.cert, "--tls-key", pair.key, "--tls-ca", authority.ca)
    for node in all_nodes([large, small]):
        node.visitor = Visitor(authority)
        node.http = node.new_http()
    run_shards([large, small])
    assert urlsplit(small.nodes[0].http.get(f"/v1/keys/{large.key()}").headers["Location"]).scheme == "https"
    for _ in large.nodes:  # so that each observer's source is frozen once
        frozen = large.primary()
        frozen.freeze()
        assert_follows(large, 0, small.nodes, [frozen])
        frozen.thaw()
        wait_routes([large, small])
    killed = large.primary()
    killed.kill()
    successor = assert_follows(large, 0, small.nodes, [killed])
    assert raw(small.nodes[0]).ask("GET", large.key()) == moved(large.key(), successor)
    assert small.nodes[0].stop() == 0


def test_unreachable_shard_does_not_stop_the_others(cluster):
    first, second = new_shards(cluster, 2, 1)
    [node], [other] = first.nodes, second.nodes
    node.start().wait_ready()
    for _ in "before its first start", "after a crash":
        eventually(lambda: node.http.get("/v1/shards").json["shards"][1]["primary"] is None)
        assert masters(node) == [node.port, other.port] and node.redis().incr(first.key())
        assert re.search(rb"state:ok.*slots_fail:8192", raw(node).ask("CLUSTER", "INFO"), re.DOTALL)
        assert raw(node).ask("GET", second.key()) == moved(second.key(), other)
        other.start()
        wait_routes([first, second])
        other.kill()
    eventually(lambda: node.log_lines(f"shard 8192-16383 is unreachable: {other.id}: .*refused"))


def test_older_list_routes_to_nodes_that_joined_later(cluster):
    first, second = start_shards(cluster, 2, 1, *FAILOVER)
    [observer], [old] = first.nodes, second.nodes
    newer = cluster.folder / "newer"
    new = cluster.new(*FAILOVER, "--shards-file", newer)
    absent = f"localhost:{free_port()} not-started.invalid"
    newer.write_text(f"0-8191 {absent} {observer.id}\n8192-16383 {old.id} {new.id} never-started.invalid:1\n")
    assert old.redis().incr(second.key()) == 1
    second.nodes.append(new.start())
    wait_mesh([old, new])
    wait_routes([first, second])
    old.kill()
    assert assert_follows(second, 1, [observer], [old]) is new
    assert new.redis().get(second.key()) == b"1"


def test_cluster_mode_keeps_a_shards_clients_on_its_primary(cluster):
    first, _ = start_shards(cluster, 2, 2, "--cluster-mode")
    primary = first.primary()
    replies = {raw(node).ask("INCR", first.key()) for node in first.nodes}
    assert replies == {b":1\r\n", moved(first.key(), primary)}


@pytest.mark.parametrize("text, flags, logged", [
    ("0-99 {0}\n100-16383 {1}", (), "it owns other slots"),
    ("0-8191 {0}\n8192-16383 {1}", ("--cluster", "other"), "it belongs to another cluster"),
    ("0-8191 {0}\n8192-16383 {1}", ("--peer-secret-file", "secret"), "is unreachable"),
    (None, (), "is unreachable")], ids=["ranges", "name", "secret", "unsharded"])
def test_misconfigured_node_is_not_named_a_primary(cluster, text, flags, logged):
    node, other = all_nodes(new_shards(cluster, 2, 1))
    (cluster.folder / "secret").write_text("a secret of more than sixteen bytes\n")
    at = other.flags.index("--shards-file")
    del other.flags[at:at + 2]
    if text:
        (cluster.folder / "other").write_text(text.format(node.id, other.id))
        flags += ("--shards-file", "other")
    other.start(*flags).wait_ready()
    node.start()
    eventually(lambda: node.log_lines(logged))
    assert node.http.get("/v1/shards").json["shards"][1]["primary"] is None


# --- Shards stay apart

def test_shards_never_merge(cluster):
    shards = start_shards(cluster, 2, 1, *Cluster.QUICK, discover="loopback")
    plain, peer = (cluster.new(*Cluster.QUICK, discover="loopback") for _ in range(2))
    wait_mesh([plain.start(), peer.start()])  # discovery works
    for shard in shards:
        assert shard.nodes[0].redis().incr(shard.key())
    node, other = all_nodes(shards)
    for caller, called in (node, other), (node, plain), (plain, other):
        assert caller.http.post("/join", {"id": called.id}).status == 200
        eventually(lambda: caller.log_lines(f"{called.id} refused: it belongs to another shard"), 10)
    assert node.log_lines("another shard; check --shards-file")
    assert [list(some.members()) for some in (node, other)] == [[node.id], [other.id]]
    assert [some.redis().dbsize() for some in (node, other, plain, peer)] == [1, 1, 0, 0]
    assert node.http.get("/v1/cluster").json["cluster"] == cluster.name


def test_directory_and_backup_remember_their_range(cluster):
    first, second = start_shards(cluster, 2, 1)
    [node], [other] = first.nodes, second.nodes
    assert node.redis().incr(first.key()) == 1
    archive = cluster.folder / "backup.tar"
    archive.write_bytes(node.http.get("/v1/backup").body)
    for some in node, other:
        some.stop()
    assert "shard 0-8191" in quipu("check", node.data).stdout
    shutil.rmtree(other.data)
    assert "0-8191" in quipu("restore", archive, other.data).stdout
    assert "it holds slots 0-8191, but this node has slots 8192-16383" in refused_start(other)
    at = node.flags.index("--shards-file")
    write_shards_file(node.flags[at + 1], [Shard(0, 8190, [node]), Shard(8191, 16383, [other])])
    assert "it holds slots 0-8191, but this node has slots 0-8190" in refused_start(node)
    write_shards_file(node.flags[at + 1], [Shard(0, 8191, [other]), Shard(8192, 16383, [node])])
    assert other.start().redis().get(first.key()) == b"1"
    del node.flags[at:at + 2]
    assert "this node has slots 0-16383; add --shards-file" in refused_start(node)


def test_existing_cluster_takes_a_one_line_map_node_by_node(cluster):
    nodes = node, other = cluster.start(2)
    assert node.redis().incr("k") == 1
    node.stop()
    path = write_shards_file(cluster.folder / "shards", [Shard(0, 8191, [node]), Shard(8192, 16383, [other])])
    node.flags += ["--shards-file", path]
    assert "it holds slots 0-16383, but this node has slots 0-8191" in refused_start(node)
    write_shards_file(path, [Shard(0, 16383, nodes)])
    wait_mesh([node.start(), other])
    node.wait_ready()
    assert node.redis().incr("k") == 2
    eventually(lambda: other.count("k") == 2)


# --- The file

@pytest.mark.parametrize("text, error", [
    ("0-99 NODE\n101-16383 b:1", "gap: no line has slots 100-100"),
    ("1-16383 NODE", "gap: no line has slots 0-0"),
    ("0-16000 NODE", "gap: no line has slots 16001-16383"),
    ("100-16383 b:1\n0-100 NODE", "slots 0-100 and 100-16383 overlap"),
    ("0-16383 NODE\n0-16383 b:1", "overlap"),
    ("0-99 NODE b:1\n\n100-16383 B:1", "line 3: B:1 is listed twice"),
    ("0-16383 NODE NODE", "is listed twice"),
    ("0-16383 b:1", "is on no line"),
    ("0-16384 NODE", 'line 1: "0-16384" is not a slot range'),
    ("9-1 NODE", "is not a slot range"),
    ("NODE 0-16383", "is not a slot range"),
    ("0-16383 # NODE", "slots 0-16383 have no address"),
    ("0-99 NODE 100-16383 b:1", '"100-16383" is not an address'),
    ("0-16383 NODE b:70000", '"b:70000" is not an address'),
    ("0-16383 NODE redis://user:password@b:1", "is not an address"),
    ("0-16383 NODE 0.0.0.0:1", "is not an address that clients can reach"),
    ("// shards\n0-16383 NODE", "comments start with #"),
    ("0-99 NODE\r100-16383 b:1\r", "CR-only"),
    ("# nothing\n", "it has no shards"),
    pytest.param("0-16383 NODE " + " ".join(f"b:{port}" for port in range(1, 1026)), "more than 1024 peers", id="long"),
    (None, "No such file")])
def test_bad_file_names_the_cause(cluster, text, error):
    path = cluster.folder / "shards"
    node = cluster.new("--shards-file", path)
    if text is not None:
        path.write_bytes(text.replace("NODE", node.id).encode())
    said = refused_start(node)
    assert f"shards file {path}: " in said and error in said and "password" not in said
    assert not node.data.exists()


def test_file_may_come_from_any_editor(cluster):
    path, port = cluster.folder / "shards", free_port()
    node = cluster.new("--shards-file", path)
    path.write_bytes(f"\ufeff# slots, then nodes\r\n\r\n 100-16383\t127.0.0.1:{port},  absent.invalid # two\r\n"
                     f"0-99 {node.id}".encode())
    listed = [(shard["first"], shard["nodes"]) for shard in node.start().http.get("/v1/shards").json["shards"]]
    assert listed == [(0, [node.id]), (100, [f"127.0.0.1:{port}", f"absent.invalid:{node.port}"])]


def test_conflicting_settings_are_refused(cluster):
    node = new_shards(cluster, 2, 1)[0].nodes[0]
    node.flags += ["--cluster", "n" * 244]
    assert "--cluster has at most 243 bytes" in refused_start(node)
    node.flags += ["--sentinel", "mymaster"]
    assert "conflicts with --shards-file" in refused_start(node)


def test_a_response_that_covers_one_shard_names_it(cluster, shards):
    unsharded, start = cluster.new().start(), (int(time.time()) // 86400 - 2) * 86400000
    for path in ("counters", "hashes", "keys", "meters", f"meters?match=usage:*&from={start}&to={start + 86400000}",
                 "top", "top?sort=name", "verify"):
        answer = unsharded.http.get(f"/v1/{path}")
        assert answer.status == 200 and "shard" not in answer.json, answer
        for shard in shards:
            assert shard.nodes[0].http.get(f"/v1/{path}").json["shard"] == f"{shard.first}-{shard.last}"
    assert "each shard" in shards[0].nodes[0].http.get(f"/v1/meters?from={start}").json["warning"]
