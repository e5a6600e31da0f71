# SPDX-License-Identifier: Apache-2.0
"""The rate limit through partitions, failed nodes, a full or stuck disk, full memory, and behind HAProxy."""
import types
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import Cluster, Http, wait_digests, wait_mesh
from power import PoweredNode
from support.hosts import isolated, start_hosts  # noqa: F401 (fixture)
from support.levels import PATIENT, TOLERANT, ask, start, wait_exact, wait_strict
from support.limit_clients import (WAYS, Failure, OverHttp, OverResp, admitted, assert_exact, command_of, counted,
                                   decision_of, key_of, path_of, race)
from support.proxies import Haproxy
from support.voters import wait_voters
from test_max_memory import LIMIT, fill
from test_partition import network  # noqa: F401 (fixture)
from test_stall import DISCARDED, give_up, half_close, read_all, stalled, wait_discarded
from waiting import always, eventually, pass_time


def wait_counted(nodes, key, expected):
    eventually(lambda: [counted(node, key) for node in nodes] == [expected] * len(nodes), 20, f"all count {expected}")


def clients_of(nodes):
    return [way(node) for way in WAYS for node in nodes]


def test_counts_add_up_after_a_partition(start_hosts):  # noqa: F811
    a, b, c = nodes = wait_exact(start_hosts(3, *Cluster.QUICK))
    assert admitted(OverHttp(a).batch(10, "k", 100)) == 10
    wait_counted(nodes, "k", 10)
    with isolated(c, nodes):
        for node, way, count in (a, OverHttp, 20), (b, OverResp, 20), (c, OverHttp, 30):
            assert admitted(way(node).batch(count, "k", 100)) == count
        assert [admitted(OverResp(node).batch(150, "both", 100)) for node in (a, c)] == [100, 100]
        assert c.http.post(path_of("k", 100, cost=0)).headers["Quipu-Consistency"] == "local"
    wait_counted(nodes, "k", 80)
    wait_counted(nodes, "both", 200)
    assert admitted(OverHttp(c).batch(30, "k", 100)) == 20
    assert [OverHttp(node)("both", 100)[:2] for node in nodes] == [(False, 0)] * 3


def test_a_strict_limit_holds_in_a_partition(start_hosts):  # noqa: F811
    a, b, c = nodes = wait_voters(wait_strict(start_hosts(3, *TOLERANT, "--consistency", "strict")))
    assert admitted(OverHttp(c).batch(10, "k", 100)) == 10
    with isolated(c, nodes):
        eventually(lambda: c.http.get("/count").status == 503, 20, "the minority knows that it is one")
        for way in WAYS:
            with pytest.raises(Failure, match="^503 |NOREPLICAS"):
                way(c)("k", 100)
        wait_strict([a, b])
        assert admitted(race(clients_of([a, b]), "k")) == 90
    wait_strict(nodes)
    assert not OverHttp(c)("k", 100).allowed
    wait_counted(nodes, "k", 100)


def test_counts_add_up_across_regions(cluster):
    [near] = start(cluster, 1, *PATIENT, "--region", "eu")
    far = cluster.new(*PATIENT, "--region", "us", peers=[near]).start()
    wait_mesh([near, far])
    wait_exact([near, far])
    eventually(lambda: near.members()[far.id].get("region") == "us")
    assert admitted(OverHttp(far).batch(30, "k", 100)) == 30
    wait_counted([near, far], "k", 30)
    far.freeze()
    assert admitted(OverHttp(near).batch(50, "k", 100)) == 50, "a region does not wait for another"
    far.thaw()
    wait_counted([near, far], "k", 80)
    assert admitted(OverHttp(far).batch(30, "k", 100)) == 20


@pytest.mark.parametrize("fault", ["kill", "freeze"])
def test_the_limit_holds_when_a_node_fails(cluster, fault):
    """The node that fails has admitted the last requests, so it has the region's lock."""
    a, b, c = nodes = start(cluster, 3, *TOLERANT)
    assert admitted(OverHttp(c).batch(40, "k", 100)) == 40
    wait_counted(nodes, "k", 40)
    getattr(c, fault)()
    eventually(lambda: all(node.members()[c.id]["state"] == "down" for node in (a, b)), 15)
    assert admitted(race(clients_of([a, b]), "k")) == 60
    if fault == "kill":
        c.start().wait_ready()
    else:
        c.thaw()
    assert not OverHttp(c)("k", 100).allowed
    wait_counted(nodes, "k", 100)


def test_an_admitted_request_survives_a_crash(cluster):
    [node] = start(cluster, 1)
    assert all(node.http("GET", path_of("k", 9), None, {"Quipu-Key": "a"}).status == 200 for _ in range(4))
    node.kill()
    node.start().wait_ready()
    assert admitted(OverResp(node).batch(9, key_of("k", "a"), 9)) == 5


@pytest.mark.parametrize("query", ["", "&consistency=local"])
def test_a_frozen_node_discards_the_get_of_a_closed_connection(cluster, query):
    """A proxy has timed out and asked another node, so the request would count twice."""
    a, _, c = nodes = start(cluster, 3)
    request = f"GET {path_of('k', 9)}{query} HTTP/1.1\r\nHost: localhost\r\nQuipu-Key: a\r\n\r\n".encode()
    used, waiting = c.connect(), c.connect()
    used.sendall(request)
    assert used.recv(4096).startswith(b"HTTP/1.1 200")
    wait_counted(nodes, key_of("k", "a"), 1)
    with stalled(c):
        give_up(used, request)
        give_up(c.connect(), request.replace(b"GET", b"HEAD"))
        half_closed = half_close(c.connect(), request)
        waiting.sendall(request)
        assert a.http("GET", path_of("k", 9) + query, None, {"Quipu-Key": "a"}).status == 200
    assert DISCARDED in read_all(half_closed) and waiting.recv(4096).startswith(b"HTTP/1.1 200")
    wait_discarded(c, 3)
    wait_counted(nodes, key_of("k", "a"), 3)


def assert_no_room(node, name, reply, reply_to_proxy):
    for way in WAYS:
        with pytest.raises(Failure, match=f"^507 |{reply}"):
            way(node)(name, 9)
    with pytest.raises(Failure, match=reply_to_proxy):
        OverHttp(node)(name, 9, status=403)


def test_a_full_disk_admits_nothing(cluster):
    """The key has a write that cannot be committed. The errors do not wait for it, so a proxy can try another node."""
    powered = PoweredNode(cluster)
    [node] = wait_exact([powered.node.start()])
    check = OverHttp(node)
    assert check("k", 9).allowed
    powered.fail_nth("ENOSPC+", "write", 1)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(OverHttp(node), "k", 9)
        eventually(lambda: node.log_lines("writes are refused"), 5)
        assert_no_room(node, "k", "MISCONF", "^503 .*problem:unavailable")
        assert not waiting.done()
        powered.mend()
        assert waiting.result(10).allowed
    assert eventually(lambda: node.http.get("/readyz").status == 200) and check("k", 9)[:2] == (True, 6)


def skip_sync_over_http(node):
    return OverHttp(node)("k", 9, sync="false").allowed


def skip_sync_in_a_list(node):
    body = {"limits": [{"name": "k", "limit": 9, "window": "366d"}], "sync": False}
    return node.new_http(30).post("/v1/limits", body).status == 200


def skip_sync_over_resp(node):
    return ask(node, *command_of("k", 9), "NOSYNC").startswith(b"*3\r\n:1")


def skip_sync_over_redis_http(node):
    return node.new_http(30).post("/v1/redis", [*command_of("k", 9), "NOSYNC"]).json["result"][0]


@pytest.mark.parametrize("send", [skip_sync_over_http, skip_sync_in_a_list, skip_sync_over_resp,
                                  skip_sync_over_redis_http])
def test_nosync_replies_before_the_disk_until_that_is_a_second_behind(cluster, send):
    powered = PoweredNode(cluster, "--workers", 1)
    [node] = wait_exact([powered.node.start()])
    with ThreadPoolExecutor(1) as pool:
        with powered.stuck():
            assert send(node)
            pass_time(1.1)
            late = pool.submit(send, node)
            always(lambda: not late.done(), 0.3)
        assert late.result(10)
    assert counted(node, "k") == 2
    powered.lose_power(None)
    node.start().wait_ready()
    assert counted(node, "k") == 2


@pytest.mark.parametrize(("before", "options", "after"), [
    ([], ["CONSISTENCY", "strict"], []), ([["INCR", "n"]], [], []), ([], [], [["WAITAOF", 1, 0, 0]]),
    ([["MULTI"], ["INCR", "n"]], [], [["EXEC"]]), ([["MULTI"]], [], [["INCR", "n"], ["EXEC"]])],
    ids=["strict", "pipeline", "waitaof", "last in a transaction", "first in a transaction"])
def test_nosync_weakens_no_other_promise(cluster, before, options, after):
    powered = PoweredNode(cluster)
    [node] = wait_strict([powered.node.start()])
    commands = [*before, [*command_of("k", 9), "NOSYNC", *options], *after]
    with ThreadPoolExecutor(1) as pool:
        with powered.stuck():
            replies = pool.submit(OverResp(node).raw.ask_all, commands)
            always(lambda: not replies.done(), 0.3)
        assert b"*3\r\n:1\r\n:8" in b"".join(replies.result(10))


def test_a_proxys_request_that_timed_out_on_a_slow_disk_is_not_counted(cluster):
    powered = PoweredNode(cluster, "--workers", 1)
    [node] = wait_exact([powered.node.start()])
    with powered.stuck():
        assert skip_sync_over_http(node)
        pass_time(1.1)
        with node.connect() as connection:
            connection.sendall(f"POST {path_of('k', 9, sync='false')} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            pass_time(0.3)
    wait_discarded(node, 1)
    assert counted(node, "k") == 1


def test_a_node_whose_disk_is_stuck_admits_no_second_limit(cluster):
    [peer] = start(cluster, 1)
    powered = PoweredNode(cluster, peers=[peer])
    node = powered.node.start()
    wait_mesh([peer, node])
    wait_exact([peer, node])
    with ThreadPoolExecutor(1) as pool, powered.stuck():
        assert admitted(OverHttp(peer).batch(10, "k", 9)) == 9
        late = pool.submit(skip_sync_over_http, node)
        eventually(lambda: late.done() or node.log_lines("disk is stuck"), 20)
        always(lambda: not (late.done() and late.result()), 0.5)


def test_nosync_is_exact_on_three_nodes(cluster):
    def send(node):
        check = OverHttp(node)
        return [check("k", 100, sync="false") for _ in range(30)]
    nodes = start(cluster, 3, *PATIENT)
    with ThreadPoolExecutor(9) as pool:
        assert_exact([decision for part in pool.map(send, nodes * 3) for decision in part])
    wait_counted(nodes, "k", 100)


def test_at_the_memory_limit_only_new_clients_are_refused(cluster):
    [node] = start(cluster, 1, "--max-memory", LIMIT, "--data-dir", "none")
    assert OverHttp(node)("known", 9).allowed
    eventually(lambda: fill(node, "INCR k{}") is not None and fill(node, "INCR more{}") == range(0), 30)
    assert_no_room(node, "new", "OOM", "^507 ")
    assert OverHttp(node)("new", 9, cost=0) == (True, 9, 0) and not node.redis().exists("new")
    assert [way(node)("known", 5).allowed for way in WAYS] == [True] * 4 + [False]
    assert OverHttp(node)("known", 9, "1d").allowed, "a new window of a known client"


def test_behind_the_packaged_haproxy(cluster, stack):
    nodes = start(cluster, 3, *TOLERANT)
    proxy = Haproxy(stack, cluster.folder, nodes)
    front = types.SimpleNamespace(host="127.0.0.1", port=proxy.resp, login=None,
                                  new_http=lambda timeout: Http("127.0.0.1", proxy.http, timeout, contract=None))
    proxy.wait_checked()
    assert_exact(race(clients_of([front] * 3), "k"))
    answers = [front.new_http(30)("GET", path_of("api", 1), None, {"Quipu-Key": client}) for client in "aba"]
    assert [decision_of(answer).allowed for answer in answers] == [True, True, False]
    wait_digests(nodes)
    nodes[0].kill()
    proxy.wait_checked()
    assert admitted(race(clients_of([front]), "k")) == 0
    assert_exact(race(clients_of([front] * 3), "later"))
