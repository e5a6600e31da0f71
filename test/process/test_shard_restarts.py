# SPDX-License-Identifier: Apache-2.0
"""A shard's node that stops, has a full disk or returns empty: where its clients go, and what they count."""
import contextlib
import json
import select
import shutil
import signal
import subprocess
import time

import pytest

from cluster import PRELOAD, Cluster, wait_digests
from npm_clients import start_node_js
from raw_resp import Raw
from sharding import Shard, all_nodes, new_shards, run_shards, slot_of, start_shards, wait_routes, write_shards_file
from support.slowness import slow_disk
from waiting import SLOW, always, eventually

EXACT = ("--consistency", "exact", "--barrier-timeout-ms", 10000)
STEP_DOWN_S = 5
OK, QUEUED = b"+OK\r\n", b"+QUEUED\r\n"
ABORTED = b"-EXECABORT Transaction discarded because of previous errors.\r\n"


def raw(node):
    return Raw(node.host, node.port)


def moved(key, node):
    return f"-MOVED {slot_of(key)} {node.id}\r\n".encode()


def terminate(node):
    node.may_be_dead = True
    node.process.signal(signal.SIGTERM)


def wait_not_ready(node, reason):
    eventually(lambda: reason in node.http.get("/readyz").body.decode(), 10, f"{node.id} says '{reason}'")
    assert node.http.get("/readyz").status == 503


def prepare_disk(node):
    """Before the node starts."""
    faults = node.cluster.folder / f"faults-{node.port}"
    faults.mkdir()
    node.environment = {"LD_PRELOAD": str(PRELOAD), "QUIPU_POWER_DIR": str(node.data), "QUIPU_POWER_LOG": "/dev/null",
                        "QUIPU_POWER_FAULTS": str(faults), "ASAN_OPTIONS": "verify_asan_link_order=0"}


def fill_disk(node, shard):
    """Uses up the space that the journal has reserved."""
    (node.cluster.folder / f"faults-{node.port}" / "full").touch()
    client, key = raw(node), shard.key("filler")
    eventually(lambda: client.ask_all(["SET", f"{{{key}}}{at}{'x' * 900}", 1, "PX", 1] for at in range(200))[-1] != OK,
               60, "the disk is full")
    wait_not_ready(node, "writes are refused")


# --- Current clients under load

class Load:
    def __init__(self, stack, shards):
        self.shards = shards
        config = {"nodes": [{"host": "localhost", "port": node.port} for node in all_nodes(shards)],
                  "tags": [shard.key() for shard in shards], "callers": 2, "pauseMs": 40}
        self.process = stack.enter_context(start_node_js("shard_load.js", json.dumps(config), stdin=subprocess.PIPE,
                                                         stdout=subprocess.PIPE))
        stack.callback(self.process.kill)
        self.ask("start")
        self.wait_progress()

    def ask(self, word="report"):
        print(word, file=self.process.stdin, flush=True)
        assert select.select([self.process.stdout], [], [], 60)[0], "the clients do not answer"
        return json.loads(self.process.stdout.readline())

    def wait_progress(self):
        """Until every counter has had several more increments."""
        before = self.ask()

        def has_progress():
            stuck = {key: tally["errors"][-1:] for key, tally in self.ask().items()
                     if tally["acknowledged"] < before[key]["acknowledged"] + 5}
            assert not stuck, stuck
            return True
        eventually(has_progress, 20, "all clients are served")

    def finish(self):
        """Returns the errors by counter. Every running node has the acknowledged count, with its TTL."""
        tallies = self.ask("stop")
        for shard in self.shards:
            wait_digests(shard.nodes)
            for client in (node.redis() for node in shard.nodes):
                for key, tally in tallies.items():
                    if shard.owns(key):
                        halves = len(tally["errors"]) if key.endswith("pipeline") else 0  # only the EXPIRE failed
                        assert 0 <= int(client.get(key)) - tally["acknowledged"] <= halves, (key, tally)
                        assert tally["stale"] == 0 and client.ttl(key) > 0, (key, tally)
        return {key: tally["errors"] for key, tally in tallies.items() if tally["errors"]}


def wait_glide_connected(node):
    """While valkey-glide backs off from a node that was down, it fails the pipelines that are redirected there."""
    eventually(lambda: b"lib-name=Glide" in raw(node).ask("CLIENT", "LIST"), 20, f"valkey-glide returns to {node.id}")


def test_rolling_restart_costs_cluster_clients_no_error(cluster):
    shards = start_shards(cluster, 2, 2, *EXACT)
    with contextlib.ExitStack() as stack:
        load = Load(stack, shards)
        for _ in range(2):  # a node that returns is last in line, so each is the primary once
            primaries = [shard.primary() for shard in shards]
            for node in primaries:
                terminate(node)
                wait_not_ready(node, "shutting down")
                load.wait_progress()
            assert [node.wait_end(STEP_DOWN_S + 15) for node in primaries] == [0, 0]
            for node in primaries:
                node.start()
            wait_routes(shards)
            for node in primaries:
                wait_glide_connected(node)
            load.wait_progress()
        assert load.finish() == {}


def test_clients_leave_a_full_disk_and_an_empty_one(cluster):
    shards = first, second = new_shards(cluster, 2, 3, *EXACT)
    for node in first.nodes:
        prepare_disk(node)
    run_shards(shards)
    with contextlib.ExitStack() as stack:
        load = Load(stack, shards)
        full = first.primary()
        fill_disk(full, first)
        load.wait_progress()
        (cluster.folder / f"faults-{full.port}" / "full").unlink()
        full.wait_ready()
        load.ask("stop")  # a request in flight at a kill may or may not count
        emptied = second.primary()
        wait_digests(second.nodes)
        emptied.kill()
        shutil.rmtree(emptied.data)
        for node in second.nodes:  # so that the clients are back before the empty node has met a peer
            if node is not emptied:
                node.freeze()
        emptied.start()
        load.ask("start")
        for node in second.nodes:
            node.thaw()
        load.wait_progress()
        wait_routes(shards)
        errors = load.finish()
    assert all(len(texts) <= 10 for texts in errors.values()), "only requests at the moment of a failure may fail"


# --- Stepping down

@pytest.mark.parametrize("flags", [(), ("--cluster-mode",)], ids=["any node", "cluster mode"])
def test_node_that_steps_down_redirects_new_requests_and_finishes_begun_ones(cluster, flags):
    shard, _ = start_shards(cluster, 2, 2, *flags)
    node, key = shard.primary(), shard.key()
    [successor] = (other for other in shard.nodes if other is not node)
    begun, local, client = raw(node), raw(node), raw(node)
    assert begun.ask_all([["MULTI"], ["INCR", key]]) == [OK, QUEUED]
    began = time.monotonic()
    terminate(node)
    wait_not_ready(node, "shutting down")
    assert client.ask_all([["INCR", key], ["EVAL", "return 1", 1, key], ["READONLY"], ["GET", key], ["MULTI"],
                           ["INCR", key], ["EXEC"]]) == [moved(key, successor)] * 2 + [
        OK, moved(key, successor), OK, moved(key, successor), ABORTED]
    assert begun.ask_all([["EXPIRE", key, 100], ["EXEC"]]) == [QUEUED, b"*2\r\n:1\r\n:1\r\n"]
    # HTTP clients would not remember a redirect.
    assert node.http.post(f"/v1/counters/{key}/increment", {}).json["value"] == 2
    assert node.http.post("/v1/redis", ["INCR", key]).json == {"result": 3}
    assert local.ask_all([["QUIPU.LOCAL"], ["INCR", key]]) == [OK, b":4\r\n"]
    terminate(node)
    assert node.wait_end() == 0 and node.log_lines("SIGTERM: stopping")
    assert SLOW > 1 or time.monotonic() - began < STEP_DOWN_S, "the second signal skips the wait"
    eventually(lambda: successor.redis().get(key) == b"4")
    assert successor.stop() == 0 and not successor.log_lines("stepping down"), "it has no successor"


@pytest.mark.parametrize("level", ["local", "exact", "strict"])
def test_command_that_ran_is_answered_before_the_new_primary_is_named(cluster, level):
    """node-redis drops its connection to a former primary, and its users resend the unanswered commands."""
    shards = shard, _ = new_shards(cluster, 2, 2, "--consistency", level, "--barrier-timeout-ms", 10000)
    for node in shard.nodes:
        node.environment = slow_disk(sync_ms=50)
    run_shards(shards)
    node, key = shard.primary(), shard.key()
    [successor] = (other for other in shard.nodes if other is not node)
    client, observer = raw(node), raw(node)
    eventually(lambda: client.ask("INCR", key) == b":1\r\n", 20)
    client.send("INCR", key)
    terminate(node)
    eventually(lambda: b"slave" in observer.ask("ROLE"), 10, "the node names another primary")
    is_answered = bool(select.select([client.socket], [], [], 0)[0])
    reply = client.read()
    assert reply == moved(key, successor) or (reply == b":2\r\n" and is_answered), reply


def test_other_shards_name_the_new_primary_before_the_first_redirect(cluster):
    """Otherwise their maps would send a client back, and node-redis would drop its connection to the new primary."""
    shards = start_shards(cluster, 3, 2)
    for shard, observed in zip(shards, shards[1:]):
        node, key = shard.primary(), shard.key()
        client, observers = raw(node), [raw(other) for other in observed.nodes]
        terminate(node)
        redirect = eventually(lambda: (reply := client.ask("GET", key)).startswith(b"-MOVED") and reply)
        assert [observer.ask("GET", key) for observer in observers] == [redirect] * 2


@pytest.mark.parametrize("level", ["fresh", "exact", "strict"])
def test_no_command_runs_behind_a_redirected_transaction(cluster, level):
    """The aborted EXEC waits for the peer. Meanwhile node-redis drops the connection, and the rest is resent."""
    shard, _ = start_shards(cluster, 2, 2, "--consistency", level, "--barrier-timeout-ms", 10000)
    node, key = shard.primary(), shard.key()
    [successor] = (other for other in shard.nodes if other is not node)
    client, redirect = raw(node), moved(key, successor)
    terminate(node)
    eventually(lambda: client.ask("GET", key) == redirect, 10)
    eventually(lambda: raw(successor).ask("INCR", key) == b":1\r\n", 10, "the successor takes the lock")
    assert client.ask_all([["MULTI"], ["INCR", key], ["EXEC"], ["INCR", key]]) == [OK, redirect, ABORTED, redirect]


def test_clients_are_not_redirected_to_a_silent_member(cluster):
    shards = shard, _ = start_shards(cluster, 2, 3)
    node, key = shard.primary(), shard.key()
    frozen, healthy = (other for other in shard.nodes if other is not node)
    healthy.kill()
    healthy.start()  # a node that returns is last in line
    wait_routes(shards)
    eventually(lambda: healthy.http.get("/readyz/synced").status == 200, 10)
    client = raw(node)
    frozen.freeze()
    eventually(lambda: any(member["node"] == frozen.id and member["last_heard_ms"] > 1000
                           for member in node.http.get("/v1/cluster").json["members"]), 10)
    terminate(node)
    redirect = eventually(lambda: (reply := client.ask("GET", key)).startswith(b"-MOVED") and reply, 10)
    frozen.thaw()
    assert redirect == moved(key, healthy)


def test_blocked_client_does_not_prevent_stepping_down(cluster):
    shard, _ = start_shards(cluster, 2, 2)
    node, key = shard.primary(), shard.key()
    blocked, client = raw(node), raw(node)
    assert blocked.ask("INCR", key) == b":1\r\n"
    blocked.send("WAIT", 5, 0)
    assert client.ask("PING") == b"+PONG\r\n"
    terminate(node)
    wait_not_ready(node, "shutting down")
    assert client.ask("INCR", key).startswith(b"-MOVED")
    blocked.close()
    assert node.wait_end(STEP_DOWN_S + 15) == 0


def test_unsharded_node_does_not_step_down(cluster):
    node, _ = cluster.start(2, "--cluster-mode")
    assert node.stop() == 0 and not node.log_lines("stepping down")


# --- Nodes that are not ready

def test_node_with_a_full_disk_redirects_while_a_member_is_ready(cluster):
    shards = shard, _ = new_shards(cluster, 2, 2, *Cluster.QUICK, "--durability", "async")
    node, other = shard.nodes
    prepare_disk(node)
    run_shards(shards)
    key, client = shard.key(), raw(node)
    assert client.ask("INCR", key) == b":1\r\n"
    fill_disk(node, shard)
    assert client.ask_all([["INCR", key], ["GET", key], ["EVAL", "return 1", 1, key], ["MULTI"], ["PING"],
                           ["INCR", key], ["EXEC"]]) == [moved(key, other)] * 3 + [
        OK, QUEUED, moved(key, other), ABORTED]
    increment = ["INCR", key]
    for path, body in ((f"/v1/counters/{key}/increment", {}), ("/v1/increments", [{"name": key}]),
                       ("/increment", {"counter": key}), (f"/v1/meters/{key}/record", {}), ("/v1/redis", increment),
                       ("/v1/redis/pipeline", [increment] * 2), ("/v1/redis/multi-exec", [["PING"], increment])):
        answer = node.http.post(path, body)
        assert (answer.status, answer.headers.get("Location")) == (307, f"http://{other.id}{path}"), answer
    # What concerns this node stays here.
    assert node.http.get(f"/v1/counters/{key}/explain").status == 200
    assert node.http.post(f"/v1/counters/{key}/drain", {}).status == 507
    assert raw(node).ask_all([["QUIPU.LOCAL"], ["GET", key]]) == [OK, b"$1\r\n1\r\n"]
    other.kill()
    eventually(lambda: client.ask("GET", key) == b"$1\r\n1\r\n", 10, "without a ready member, it serves reads")
    assert client.ask("INCR", key).startswith(b"-MISCONF")


def test_empty_node_never_counts_from_zero(cluster):
    shard, _ = start_shards(cluster, 2, 2)
    node, other = shard.nodes
    key = shard.key()
    assert other.redis().incrby(key, 100) == 100
    node.kill()
    shutil.rmtree(node.data)
    other.freeze()
    client = raw(node.start())
    assert [reply[:12] for reply in client.ask_all([["INCR", key], ["EXPIRE", key, 9]])] == [b"-CLUSTERDOWN"] * 2
    assert node.http.post(f"/v1/counters/{key}/increment", {}).status == 503
    assert node.http.post("/v1/redis", ["INCR", key]).status == 503
    other.thaw()

    def is_served():
        reply = raw(node).ask("INCR", key)
        assert reply in (b":101\r\n", moved(key, other)) or reply.startswith(b"-CLUSTERDOWN") or pytest.fail(reply)
        return reply == b":101\r\n"
    eventually(is_served, 15)


def test_first_request_to_a_new_cluster_waits_for_it(cluster):
    """No node is ready, and no shard waits for another's readiness."""
    shards = new_shards(cluster, 2, 2)
    for node in all_nodes(shards):
        node.start(wait=False)
    for shard in shards:
        eventually(lambda: raw(shard.nodes[0]).ask("INCR", shard.key()) == b":1\r\n", 9)


@pytest.mark.parametrize("has_peers", [True, False], ids=["refused by its peers", "alone on its line"])
def test_empty_node_with_a_wrong_file_serves_no_keys(cluster, has_peers):
    first, second = start_shards(cluster, 2, 2)
    node, peer = first.nodes
    key = Shard(0, 5000, []).key()
    assert peer.redis().incrby(key, 100) == 100
    node.kill()
    shutil.rmtree(node.data)
    wrong = [Shard(0, 5000, [node, peer] if has_peers else [node]), Shard(5001, 16383, second.nodes)]
    at = node.flags.index("--shards-file") + 1
    right, node.flags[at] = node.flags[at], write_shards_file(cluster.folder / "wrong", wrong)
    assert raw(node.start()).ask("INCR", key).startswith(b"-CLUSTERDOWN")
    wait_not_ready(node, "its peers refuse" if has_peers else "another shard contradicts its --shards-file")
    assert node.log_lines("serves no keys until shard 5001-16383 agrees")
    for other in second.nodes:
        other.kill()
    always(lambda: node.http.get("/readyz").status == 503, 0.5)
    node.kill()
    shutil.rmtree(node.data)
    node.flags[at] = right
    node.start().wait_ready()
    assert node.redis().incr(key) == 101
