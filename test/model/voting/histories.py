# SPDX-License-Identifier: Apache-2.0
"""Random histories with failures and arbitrary member lists, and the oracle."""
from dataclasses import replace
from typing import Callable

from .protocol import Node, Protocol, Writes

STEPS = 120
NODES_MAX = 6

Step = Callable[[int, int], None]


class World(Protocol):
    # --- Faults ---

    def restart(self, name: int, _: int) -> None:
        node = self.nodes[name]
        node.held, node.round, node.chosen, node.highest = node.disk, None, 0, 0
        node.configuration, acceptor = node.journaled
        node.foreign = node.journaled_foreign
        node.acceptor = replace(acceptor, floor=frozenset() if self.mutation == "restart_clears_floor" else node.disk)

    def restart_group(self, name: int, _: int) -> None:
        for peer in set(self.group) - {name}:
            self.restart(peer, peer)

    def partition(self, name: int, _: int) -> None:
        self.group = [other for other in self.nodes if other == name or self.random.random() < 0.6]
        if self.random.random() < 0.5:
            self.group = self.random.sample(sorted(self.nodes), len(self.nodes) // 2 + 1)

    def may_lose(self, name: int) -> bool:
        """The condition of the promise: one voter's disk at a time, and not the only one."""
        current = self.nodes[name].configuration
        names = [voter for voter, _ in current.voters]
        if len(names) < 2 or not set(names) <= set(self.nodes):
            return False
        if current != self.configuration_of(current.number, names, current.region):
            return False
        is_stopping = any(r.electorate == current and r.value and r.value.stop for r in self.sent)
        return not is_stopping and all(node.journaled[0] == current for node in self.nodes.values())

    def lose_disk(self, name: int, peer: int) -> None:
        """The node learns its members from a peer, together with the configuration."""
        if name != peer and self.may_lose(name):
            self.nodes[name] = Node(next(self.tokens), frozenset({name}))
            self.gossip(name, peer)

    def force_out(self, name: int, peer: int) -> None:
        """An operator overrides the vote, for a node that is gone for good."""
        if name != peer and self.may_lose(peer):
            del self.nodes[peer]
            self.group.remove(peer)
            self.nodes[name].forced_out |= {peer}
            self.forget(name, name)

    def forget(self, name: int, _: int) -> None:
        """Removes the members that the node knows to be renamed or forced out."""
        node = self.nodes[name]
        node.forgotten |= node.forced_out - set(self.nodes)
        node.members -= node.forgotten
        node.unmet -= node.forgotten

    def join(self, name: int, _: int) -> None:
        if len(self.nodes) < NODES_MAX and not self.has_removed_founder:
            new, self.next_name = self.next_name, self.next_name + 1
            self.nodes[new] = Node(next(self.tokens), frozenset({new}))
            self.group.append(new)
            self.gossip(name, new)
            self.gossip(new, name)

    def time_out(self, name: int, _: int) -> None:
        """A timer removes all members beyond a partition. Only one side can do so before a region has voters."""
        if self.nodes[name].configuration.number > 0:
            self.nodes[name].members = frozenset(self.group)
        elif not self.has_removed_founder:
            self.has_removed_founder = True
            for peer in self.group:
                self.nodes[peer].members &= frozenset(self.group)

    # --- The oracle ---

    def is_serializable(self) -> bool:
        shown: list[Writes] = [frozenset()]
        for turn in self.acknowledged:
            shown.append(shown[-1] | turn.shown())
        if not all(shown[turn.earlier] <= turn.before for turn in self.acknowledged):
            return False
        # A write that ran before an acknowledged turn, which did not see it, never takes effect.
        if any(w < turn.began and w not in turn.before for w in self.effective for turn in self.acknowledged):
            return False
        ordered = sorted(self.effective)
        return all(a in self.writers[b].before or b in self.writers[a].before
                   for i, a in enumerate(ordered) for b in ordered[i + 1:])

    def recovers(self) -> bool:
        """Once all nodes are connected, and those that no longer exist are forgotten, a turn is acknowledged."""
        self.group, self.suggest_odds, self.stall_odds = sorted(self.nodes), 0, 0
        name, before = self.group[0], len(self.acknowledged)
        self.has_removed_founder, self.delivery_odds = False, 1
        self.nodes[name].forgotten |= set(range(self.next_name)) - set(self.nodes)
        for attempt in range(40):
            if attempt % 4 == 0:
                for peer in self.group:
                    self.gossip(name, peer)
                self.forget(name, name)
                self.gossip_with_all(name, name)
                self.nodes[name].highest = max(node.acceptor.promised for node in self.nodes.values())
                self.begin(name, name)
            if not self.nodes[name].round:
                self.begin(name, name)
            self.exchange(name, name)
            if len(self.acknowledged) > before:
                return True
        return False

    def faults(self) -> tuple[Step, ...]:
        return self.restart, self.restart_group, self.lose_disk, self.force_out, self.join, self.time_out

    def fault_weight(self) -> float:
        return self.random.choice((0, 0, 2, 12))

    def is_right(self) -> bool:
        steps = (self.gossip, self.gossip_with_all, self.replicate, self.begin, self.exchange, self.whole_turn,
                 self.hand_over, self.deliver_late, self.advance, self.partition, *self.faults())
        weights = [w * self.random.choice((1, 1, 4)) for w in (1, 1, 2, 3, 4, 8, 4, 4, 2, 6)]
        weights += [self.fault_weight() for _ in self.faults()]
        self.suggest_odds = self.random.choice((0, 0.05, 0.3))
        for step in self.random.choices(steps, weights, k=STEPS):
            step(self.random.choice(self.group), self.random.choice(self.group))
        return self.recovers() and self.is_serializable()
