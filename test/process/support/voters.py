# SPDX-License-Identifier: Apache-2.0
"""Regions, their voters and one budget, as an operator and an application see them."""
from cluster import Cluster, wait_mesh
from support.cli import output_at
from support.levels import REFUSED, STRICT, TOLERANT, ask
from waiting import eventually

FLAGS = (*Cluster.QUICK, *STRICT, *TOLERANT)
EAST, WEST = ("--region", "east"), ("--region", "west")
HOLD_MS = 600_000
OVERRIDE = "--override-vote"


def probe(node):
    return node.http.get("/readyz/strict")


def strict_status(node):
    return node.http.get("/v1/cluster").json["strict"]


def wait_probes(nodes):
    """As a load balancer would. It sends no command, so it does not make the region use `strict`."""
    def is_ready(node):
        answer = probe(node)
        assert answer.status == 200, answer.body
        return True
    for node in nodes:
        eventually(lambda: is_ready(node), 20, f"{node.id} is ready for strict")
    return nodes


def wait_voters(nodes):
    """Until exactly these nodes are the voters of their region."""
    def are_voters():
        for node in nodes:
            status = strict_status(node)
            assert status["voters_chosen"] and status["voters"] == status["reachable"] == len(nodes), (node.id, status)
        return True
    eventually(are_voters, 20, "the region has chosen its voters")
    return wait_probes(nodes)


def check_serving(nodes):
    """The probe turns to 200, and then the first command succeeds."""
    for node in wait_probes(nodes):
        reply = ask(node, "INCR", f"served:{node.id}")
        assert reply.startswith(b":"), (node.id, reply)


def check_refusing(nodes, reason=""):
    """The probe turns to 503, and then a command is refused. Both give the reason."""
    def is_refusing(node):
        answer = probe(node)
        assert answer.status == 503 and f"not ready for strict: {reason}".encode() in answer.body, answer.body
        return True
    for node in nodes:
        eventually(lambda: is_refusing(node), 20, f"{node.id} is not ready for strict")
        reply = ask(node, "INCR", f"served:{node.id}")
        assert reply.startswith(REFUSED + reason.encode()), (node.id, reply)


def new_nodes(cluster, count, *flags, peers=()):
    """Nodes that are not started yet. Each lists `peers` and all of these nodes."""
    return list_each_other([cluster.new(*FLAGS, *flags) for _ in range(count)], peers)


def list_each_other(nodes, peers=()):
    for node in nodes:
        set_flag(node, "--peers", ",".join(peer.id for peer in (*peers, *nodes)))
    return nodes


def set_flag(node, flag, value):
    node.flags[node.flags.index(flag) + 1] = value


def start_together(nodes):
    for node in nodes:
        node.start(wait=False)
    for node in nodes:
        node.wait_live()
    return nodes


def start_region(cluster, count, *flags):
    return wait_voters(start_together(new_nodes(cluster, count, *flags)))


def start_regions(cluster, east_count, west_count, *flags):
    nodes = new_nodes(cluster, east_count + west_count, *flags)
    east, west = nodes[:east_count], nodes[east_count:]
    for node in nodes:
        node.flags += EAST if node in east else WEST
    wait_mesh(start_together(nodes))
    return wait_voters(east), wait_voters(west)


def start_regions_on_hosts(start_hosts, east_count, west_count, *flags):
    nodes = start_hosts(east_count + west_count, *FLAGS, *flags,
                        flags_of=lambda node: EAST if node.number <= east_count else WEST)
    return wait_voters(nodes[:east_count]), wait_voters(nodes[east_count:])


def wait_state(observers, members, state):
    """A member that a node no longer lists counts as `left`."""
    def agree():
        for node in observers:
            listed = node.members()
            states = {member.id: listed.get(member.id, {"state": "left"})["state"] for member in members}
            assert set(states.values()) == {state}, (node.id, states)
        return True
    eventually(agree, 20, f"the members are {state}")


def forget(node, member, *flags):
    """The command is refused for as long as any member still hears the other."""
    eventually(lambda: output_at(node, "forget", member.id, *flags) is not None, 20,
               f"{node.id} forgets {member.id}")


def leave(node):
    output_at(node, "leave")
    assert node.wait_end() == 0


def top_up(node, amount):
    answer = node.http.post("/v1/budgets/acme/topup", {"id": f"payment-{amount}", "amount": amount})
    assert answer.status == 200, answer


def reserve(node, request_id, amount):
    """Returns the status: 200 if the amount is held, 402 if the budget lacks it, and 503 without a majority."""
    return node.http.post("/v1/budgets/acme/reserve", {"id": request_id, "amount": amount, "ttl_ms": HOLD_MS}).status


def available(node):
    answer = node.http.get("/v1/budgets/acme")
    assert answer.status == 200, answer
    return int(answer.json["available"])


def fund(node):
    """Leaves 70 available."""
    top_up(node, 100)
    assert reserve(node, "first", 30) == 200


def check_budget(nodes):
    """All nodes serve, and together grant exactly what `fund` has left."""
    check_serving(nodes)
    assert [available(node) for node in nodes] == [70] * len(nodes)
    assert reserve(nodes[0], "rest", 70) == 200
    assert [reserve(node, "more", 1) for node in nodes] == [402] * len(nodes)
