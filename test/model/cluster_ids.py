# SPDX-License-Identifier: Apache-2.0
"""A model of the cluster IDs, and of the handshake that compares them (src/cluster/cluster_id.h).

Usage: cluster_ids.py [histories] [mutation]

Each history is one situation that an operator can create. Claims travel one at a time, so a node often decides by an
outdated one, and links break at any moment. The oracle names the groups that the operator means. No ID may ever be
shared by two of them, and each must end up with a single ID. The model leaves out storage, time and releases."""
import random
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple, Optional

MUTATIONS = ("any_node_gives_up_the_id", "former_ids_are_dropped", "proposal_is_kept", "discovery_moves_proposals",
             "newcomers_ignore_age", "backups_unite_anywhere", "upgraded_members_stay_apart")
PROPOSAL = sys.maxsize  # as the time of creation


class Identity(NamedTuple):
    created: int
    id: int
    ids: frozenset[int]  # with the former ones
    backup: int = 0
    is_upgraded: bool = False


class Claim(NamedTuple):
    identity: Identity
    is_owner: bool  # the only node that may give the ID up
    is_newcomer: bool
    is_alone: bool
    lists: bool
    has_member: bool
    has_discovered: bool


@dataclass(eq=False)
class Node:
    identity: Identity
    is_owner: bool = False
    is_newcomer: bool = False
    peers: set["Node"] = field(default_factory=set)
    members: set["Node"] = field(default_factory=set)
    discovered: set["Node"] = field(default_factory=set)
    answered: set["Node"] = field(default_factory=set)

    def claim(self, to: "Node") -> Claim:
        return Claim(self.identity, self.is_owner, self.is_newcomer, not self.members, to in self.peers,
                     to in self.members, to in self.discovered)


class Message(NamedTuple):
    sender: Node
    receiver: Node
    claim: Claim
    replies_left: int


class World:
    def __init__(self, seed: int, mutation: Optional[str]):
        self.random, self.mutation, self.time = random.Random(seed), mutation, 100
        self.nodes: list[Node] = []
        self.messages: list[Message] = []

    def identity(self, created: int, backup: int = 0, is_upgraded: bool = False) -> Identity:
        number = self.random.getrandbits(64)
        return Identity(created, number, frozenset([number]), backup, is_upgraded)

    def add(self, count: int, identity: Callable[[], Identity], is_new: bool = False) -> list[Node]:
        nodes = [Node(identity(), is_new, is_new) for _ in range(count)]
        self.nodes += nodes
        return nodes

    def cluster(self, count: int) -> list[Node]:
        identity = self.identity(self.random.randrange(50))
        nodes = self.add(count, lambda: identity)
        for node in nodes:
            node.members = set(nodes) - {node}
        return nodes

    def with_peers(self, count: int) -> list[Node]:
        return self.add(count, lambda: self.identity(PROPOSAL))

    def without_peers(self, count: int) -> list[Node]:
        return self.add(count, lambda: self.identity(self.random.randrange(90, 100)), is_new=True)

    def gives_up(self, own: Claim, peer: Claim) -> bool:
        has_discovered = own.has_discovered or peer.has_discovered
        if own.identity.created == PROPOSAL:
            return own.lists or own.has_member or peer.has_member or (
                has_discovered and self.mutation == "discovery_moves_proposals")
        if peer.identity.created == PROPOSAL or not own.is_owner:
            return False
        is_older = peer.identity < own.identity or self.mutation == "newcomers_ignore_age"
        is_found = has_discovered and own.is_newcomer and (is_older or not peer.is_newcomer)
        return (is_older or own.is_alone) and (peer.has_member or is_found)

    def belong_together(self, own: Claim, peer: Claim) -> bool:
        if own.identity.backup and own.identity.backup == peer.identity.backup:
            return own.lists or peer.lists or self.mutation == "backups_unite_anywhere"
        are_upgraded = own.identity.is_upgraded and peer.identity.is_upgraded
        return are_upgraded and own.has_member and peer.has_member and self.mutation != "upgraded_members_stay_apart"

    def unite(self, node: Node, other: Identity) -> None:
        first = min(node.identity, other)
        ids = frozenset([first.id]) if self.mutation == "former_ids_are_dropped" else node.identity.ids | other.ids
        node.is_owner &= first.id == node.identity.id or self.mutation == "any_node_gives_up_the_id"
        node.identity = first._replace(ids=ids, backup=node.identity.backup or other.backup)

    def receive(self, message: Message) -> None:
        node, peer = message.receiver, message.claim
        own = node.claim(message.sender)
        waits = self.gives_up(peer, own) and own.identity < peer.identity
        if own.identity.ids & peer.identity.ids:
            self.unite(node, peer.identity)
            node.members.add(message.sender)
            node.answered.add(message.sender)
        elif self.belong_together(own, peer) or (self.gives_up(own, peer) and not waits):
            node.is_owner &= self.mutation == "any_node_gives_up_the_id"
            if own.identity.created == PROPOSAL != peer.identity.created and self.mutation != "proposal_is_kept":
                node.identity = peer.identity
            self.unite(node, peer.identity)
        if message.replies_left > 0:
            self.messages.append(Message(node, message.sender, node.claim(message.sender), message.replies_left - 1))

    def settle(self, node: Node) -> None:
        """The rule of bootstrap.h: all members have had answers from their configured peers."""
        group = [node]
        for member in group:
            group += [other for other in self.nodes if other in member.members and other not in group]
        is_alike = all(member.identity.ids & node.identity.ids for member in group)
        if node.identity.created == PROPOSAL and is_alike and all(one.peers <= one.answered for one in group):
            self.time += 1
            node.identity = node.identity._replace(created=self.time)

    def step(self, loss: float) -> None:
        if self.messages and self.random.random() < 0.7:
            message = self.messages.pop(self.random.randrange(len(self.messages)))
            if self.random.random() >= loss:
                self.receive(message)
            return
        node, other = self.random.sample(self.nodes, 2)
        self.settle(node)
        if other in node.peers | node.members | node.discovered:
            self.messages.append(Message(other, node, other.claim(node), 3))


Groups = list[list[Node]]  # a node in none of them may end up anywhere


def discover(nodes: list[Node]) -> None:
    for node in nodes:
        node.discovered = set(nodes) - {node}


def start_together(world: World) -> Groups:
    """Beside another cluster on the same machine."""
    nodes, other = world.with_peers(world.random.randint(2, 5)), world.cluster(2)
    for index, node in enumerate(nodes):
        node.peers = {world.random.choice(nodes[:index] or nodes[1:])}
    discover(world.nodes)
    return [nodes, other]


def join_by_discovery(world: World) -> Groups:
    world.cluster(world.random.choice([0, 1, 1, 2]))
    world.without_peers(world.random.choice([2, 3, 8, 8]))
    discover(world.nodes)
    return [world.nodes]


def newcomers_between_clusters(world: World) -> Groups:
    groups = [world.cluster(2), world.cluster(2)]
    world.without_peers(2)
    discover(world.nodes)
    return groups


def new_nodes_list_two_clusters(world: World) -> Groups:
    groups, (one, other) = [world.cluster(2), world.cluster(2)], world.with_peers(2)
    one.peers, other.peers = {groups[0][0], other}, {groups[1][0], one}
    return groups


def first_node_loses_its_disk(world: World) -> Groups:
    """A new node lists it meanwhile."""
    members, (first,), (new,) = world.cluster(2), world.without_peers(1), world.with_peers(1)
    new.peers = {first}
    for member in members:
        member.members.add(first)
    return [world.nodes]


def restore(world: World) -> Groups:
    """On two nodes that replace a cluster, and once more for a look, while the original cluster runs."""
    live, restored = world.cluster(2), world.add(3, lambda: world.identity(60, backup=7))
    for node in restored:
        node.members = set(live)
    restored[0].peers = {restored[1]}
    discover(world.nodes)
    return [live, restored[:2], restored[2:]]


def upgrade(world: World) -> Groups:
    groups = [world.add(3, lambda: world.identity(world.random.randrange(50), is_upgraded=True)) for _ in range(2)]
    for group in groups:
        for node in group:
            node.members = set(group) - {node}
    groups[0][0].members.add(groups[1][0])  # a reused address
    return groups


SITUATIONS = (start_together, join_by_discovery, newcomers_between_clusters, new_nodes_list_two_clusters,
              first_node_loses_its_disk, restore, upgrade)


def are_apart(groups: Groups) -> bool:
    ids = [frozenset().union(*(node.identity.ids for node in group)) for group in groups]
    return sum(map(len, ids)) == len(frozenset().union(*ids))


def has_one_id(group: list[Node]) -> bool:
    return len({node.identity[:2] for node in group}) == 1 and group[0].identity.created != PROPOSAL


def is_right(seed: int, mutation: Optional[str] = None) -> bool:
    world = World(seed, mutation)
    groups = SITUATIONS[seed % len(SITUATIONS)](world)
    for step in range(5000):
        world.step(0.2 if step < 200 else 0)
        if not are_apart(groups):
            return False
        if step >= 300 and all(map(has_one_id, groups)):
            return True
    return False


def count_wrong(histories: int, mutation: Optional[str] = None) -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    wrong = count_wrong(int(sys.argv[1]) if len(sys.argv) > 1 else 2000, sys.argv[2] if len(sys.argv) > 2 else None)
    print(f"{wrong} histories are wrong")
    sys.exit(wrong > 0)
