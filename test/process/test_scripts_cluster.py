# SPDX-License-Identifier: Apache-2.0
"""Lua scripts behind a load balancer: the script cache and the effects reach every node."""
import pytest
import redis

from cluster import wait_counts, wait_mesh
from raw_resp import Raw
from script_stories import LIMITER


def test_script_loaded_on_one_node_runs_at_once_on_another(cluster):
    nodes = cluster.start(3)
    clients = [node.redis() for node in nodes]
    for number in range(90):
        sha = clients[number % 3].script_load(f"redis.call('incr', KEYS[1]) return {number}")
        assert clients[(number + 1) % 3].evalsha(sha, 1, "default") == number
        assert clients[(number + 2) % 3].pipeline().evalsha(sha, 1, "default").execute() == [number]
    wait_counts(nodes, 180)
    [sha] = clients[0].pipeline().script_load("return 'from a transaction'").execute()
    for client in reversed(clients):  # each miss completes an exchange; a copy still in flight would survive the flush
        assert client.script_exists(sha, "0" * 40) == [True, False]
    clients[2].script_flush()
    for client in clients:
        with pytest.raises(redis.exceptions.NoScriptError):
            client.evalsha(sha, 0)


def test_scripts_reach_nodes_that_restart_or_join(cluster):
    nodes = cluster.start(2)
    shas = [nodes[0].redis().script_load(f"return {number} --" + "x" * 200_000) for number in range(5)]
    for node in nodes:
        node.kill()
        assert node.start().redis().evalsha(shas[-1], 0) == 4
        wait_mesh(nodes)
    late = cluster.new(peers=nodes[:1]).start()
    late.wait_ready()
    assert [late.redis().evalsha(sha, 0) for sha in shas] == list(range(5))


def test_pipeline_keeps_its_order_while_a_peer_is_stalled(cluster):
    node, stalled = cluster.start(2)
    stalled.freeze()
    commands = [("INCR", "a"), ("EVALSHA", "0" * 40, 0), ("SCRIPT", "LOAD", "return 1"), ("INCR", "a")]
    replies = Raw(node.host, node.port).ask_all(commands)
    assert [reply.split()[0] for reply in replies] == [b":1", b"-NOSCRIPT", b"$40", b":2"]


def test_node_with_scripts_off_still_takes_their_effects(cluster):
    on = cluster.new().start()
    off = cluster.new("--scripts", "off", peers=[on]).start()
    wait_mesh([on, off])
    off.wait_ready()
    sha = on.redis().script_load(LIMITER)
    assert on.redis().evalsha(sha, 1, "default", 60000) == [1, 60000]
    wait_counts([off], 1)
    for command in (("EVAL", "return 1", 0), ("EVALSHA_RO", sha, 0), ("SCRIPT", "LOAD", "return 1")):
        assert b"--scripts off" in Raw(off.host, off.port).ask(*command)


def test_monitor_shows_commands_that_consult_peers_once(cluster):
    node, _ = cluster.start(2)
    monitor = Raw(node.host, node.port)
    monitor.ask("MONITOR")
    commands = [("SCRIPT", "LOAD", "return 1"), ("EVALSHA", "0" * 40, 0), ("SCRIPT", "EXISTS", "0" * 40), ("PING",)]
    Raw(node.host, node.port).ask_all(commands)
    assert [monitor.read().decode().split('"')[1] for _ in commands] == [command[0] for command in commands]
