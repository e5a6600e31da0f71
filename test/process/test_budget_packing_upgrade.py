# SPDX-License-Identifier: Apache-2.0
"""Budgets write the records of release 0.8.0 until every member of every region is upgraded, and pack them after."""
from cluster import QUIPU, wait_digests, wait_mesh
from releases import release
from support.budgets import FLAGS, Resending, RespBudgets, metered
from support.ended_requests import (SPENT, check_requests, check_shared_requests, end_requests, end_shared_requests,
                                    stored_forms)
from support.levels import wait_strict
from support.voters import EAST, WEST, forget, list_each_other, start_together, wait_voters
from test_versions import assert_earlier_refuses
from waiting import always, eventually

REFUSAL = "releases up to 0.8.0 cannot read the budgets of this cluster; upgrade the older node"


def client(node):
    return Resending(RespBudgets(node))


def start_old_regions(cluster, east_count):
    """The last node is alone in the second region."""
    nodes = list_each_other([cluster.new(*FLAGS, *region) for region in [EAST] * east_count + [WEST]])
    for node in nodes:
        node.program = release("0.8.0")
    wait_mesh(start_together(nodes))
    return wait_voters(nodes[:-1]) + wait_voters(nodes[-1:])


def restart(node, program):
    node.stop()
    node.program = program
    wait_strict([node.start()])


def exchange_requests(nodes, name):
    """Each node ends requests, and each recognizes them all. Returns how they are stored."""
    for node in nodes:
        end_requests(client(node), name, node.id)
        end_shared_requests(client(node), name, node.id)
    check_recognized(nodes, name, nodes)
    return stored_forms(nodes[0], name)


def check_recognized(nodes, name, writers):
    wait_digests(nodes, 30)
    for api in map(client, nodes):
        for writer in writers:
            check_requests(api, name, writer.id)
            check_shared_requests(api, name, writer.id)


def wait_packing(node):
    api, ids = client(node), iter(range(10_000))
    eventually(lambda: api.release(node.id, next(ids)) and "packed" in stored_forms(node, node.id), 20, "steps pack")


def test_two_regions_upgrade_node_by_node(cluster):
    *east, west = nodes = start_old_regions(cluster, 3)
    restart(east[0], QUIPU)
    assert exchange_requests(nodes, "mixed region") == {"text"}
    for node in east[1:]:
        restart(node, QUIPU)
    assert exchange_requests([east[0], west], "old region") == {"text"}
    restart(east[0], release("0.8.0"))
    check_recognized(east[:1], "old region", [east[0], west])
    for node in east[0], west:
        restart(node, QUIPU)
    for node in east[0], west:
        wait_packing(node)
    assert exchange_requests([east[0], west], "upgraded") == {"packed"}

    end_requests(client(west), "mixed region", "later")
    assert stored_forms(west, "mixed region") == {"text", "packed"}
    check_recognized([east[1], west], "mixed region", nodes)
    check_requests(client(east[1]), "mixed region", "later")
    assert client(west).balance("mixed region")[0] == 5 * SPENT and metered(west, "tokens") == 9 * 14
    assert not any(node.log_lines("broken(?! pipe)|divergent|malformed|cannot read") for node in nodes)


def test_a_member_that_is_down_delays_packing_but_does_not_end_it(cluster):
    east, west = nodes = start_old_regions(cluster, 1)
    west.kill()
    for name in "upgraded", "restarted":
        restart(east, QUIPU)
        assert exchange_requests([east], name) == {"text"}
    east.wait_ready(30)  # it has stopped waiting for its peer
    assert exchange_requests([east], "ready") == {"text"}
    west.start()
    check_recognized(nodes, "restarted", [east])
    restart(west, QUIPU)
    wait_packing(east)
    wait_digests(nodes)
    for node in nodes:
        node.kill()
    for node in nodes:  # the second has only received packed records
        assert exchange_requests([node.start()], f"alone {node.id}") == {"packed"}
        node.kill()


def test_packing_begins_when_the_last_old_member_is_forgotten(cluster):
    east, west = start_old_regions(cluster, 1)
    west.kill()
    restart(east, QUIPU)
    forget(east, west)
    wait_packing(east)


def test_a_cluster_can_be_downgraded_until_a_request_ends(cluster):
    nodes = start_old_regions(cluster, 1)
    exchange_requests(nodes, "a")
    for program in QUIPU, release("0.8.0"):
        for node in nodes:
            restart(node, program)
        wait_mesh(nodes)
        check_recognized(nodes, "a", nodes)


def test_release_0_8_is_refused_once_a_request_is_packed(cluster):
    east, west = nodes = start_old_regions(cluster, 1)
    for node in nodes:
        restart(node, QUIPU)
    wait_packing(east)
    for node in nodes:
        eventually(lambda: node.log_lines("moved to format version 7"))
        node.redis().incr("on disk")
        assert_earlier_refuses(node, release("0.8.0"))
    old = cluster.new(*FLAGS, "--region", "north", peers=nodes)
    old.program = release("0.8.0")
    old.start()
    eventually(lambda: all(node.log_lines(REFUSAL) for node in (east, west, old)), 15)
    always(lambda: old.http.get("/v1/counters/on%20disk").status != 200, 1, "the old node receives nothing")
    assert exchange_requests(nodes, "a") == {"packed"}
    restart(old, QUIPU)
    check_recognized([east, old], "a", nodes)
