#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of the level strict (docs/internals/STRICT.md): strict.py [histories] [mutation].

It has no lock, clock or failure detector, since safety must not depend on them: any node may start a turn or suggest
any voters at any time, any message may be late or lost, and member lists are arbitrary once the region has voters. A
set of writes stands for a version vector. The oracle uses only what clients are told, and which writes ever take
effect. A region has one to five voters. It begins without a configuration, either new or upgraded from release 0.6.0.
"""
import itertools
import random
import sys
from dataclasses import dataclass, field, replace
from typing import Iterable, Optional

STEPS = 120
BALLOT = 1000  # a proposal number is a multiple of this, plus the turn
NODES_MAX = 6
VOTERS_MAX = 5
MUTATIONS = ("publishes_before_vote", "half_suffices", "accepts_below_promise", "promises_twice",
             "promise_not_synced", "value_not_synced", "empty_value_not_synced", "floor_not_synced", "ignores_value",
             "completes_any_value", "skips_empty_value", "ignores_floors", "restart_clears_floor", "keeps_right",
             "runs_before_learning", "empty_disk_votes", "lost_voters_add_up", "any_configuration",
             "members_are_voters", "old_voters_suffice", "new_voters_suffice", "ignores_stop", "runs_after_stop",
             "keeps_old_value", "configuration_not_synced", "majority_founds", "removal_overrides")

Writes = frozenset[int]
Names = frozenset[int]


@dataclass(frozen=True, order=True)
class Configuration:
    number: int = 0                    # 0: there is none yet
    voters: tuple[tuple[int, int], ...] = ()  # names and tokens


@dataclass(frozen=True)
class Acceptor:
    promised: int = 0
    accepted: int = 0
    write: Optional[int] = None        # of the accepted value
    floor: Writes = frozenset()
    stop: Optional[Configuration] = None  # likewise: the next configuration


@dataclass
class Turn:
    before: Writes                     # what the node held when the commands ran
    earlier: int                       # how many turns had been acknowledged by then
    began: int                         # how many writes had run by then
    write: Optional[int]

    def shown(self) -> Writes:
        return self.before if self.write is None else self.before | {self.write}


@dataclass
class Round:
    electorate: Configuration
    number: int
    value: Optional[Acceptor]          # None in phase 1
    turn: Optional[Turn] = None        # None in a probe
    replies: dict[int, tuple[int, Acceptor]] = field(default_factory=dict)  # by name: the token and the state


@dataclass
class Node:
    token: int
    members: Names
    configuration: Configuration = Configuration()
    forced_out: Names = frozenset()    # by an operator
    held: Writes = frozenset()
    disk: Writes = frozenset()
    acceptor: Acceptor = Acceptor()
    journaled: tuple[Configuration, Acceptor] = (Configuration(), Acceptor())
    highest: int = 0
    chosen: int = 0                    # it may use the number after this one; 0: it needs a ballot
    round: Optional[Round] = None


class World:
    def __init__(self, seed: int, mutation: str, founders: int = 0):
        self.random, self.mutation = random.Random(seed), mutation
        self.tokens = itertools.count(1)
        names = frozenset(range(founders or self.random.choice((1, 2, 3, 3, 3, 4, 5, 5))))
        self.nodes = {name: Node(next(self.tokens), names) for name in names}
        self.enrolled = Configuration()  # the electorate of release 0.6.0
        if not founders and self.random.random() < 0.3:
            self.enrolled = self.configuration_of(0, names)
        self.write_odds, self.own_vote_odds, self.suggest_odds = (1, 0, 0) if founders else (0.7, 0.8, 0.3)
        self.next_name, self.stall_odds = len(names), self.random.choice((0, 0.1, 0.3))
        self.group = sorted(names)
        self.has_removed_founder = False
        self.suggestion: Optional[Configuration] = None  # of a script
        self.sent: list[Round] = []
        self.writers: list[Turn] = []  # by write
        self.acknowledged: list[Turn] = []
        self.effective: set[int] = set()

    def publish(self, node: Node, write: Optional[int]) -> None:
        if write is not None:
            node.held |= {write}
            self.effective.add(write)

    # --- Voters ---

    def configuration_of(self, number: int, names: Iterable[int]) -> Configuration:
        return Configuration(number, tuple((name, self.nodes[name].token) for name in sorted(names)))

    def electorate(self, node: Node) -> Configuration:
        """Before the first configuration, all members are voters, and have no tokens unless 0.6.0 enrolled them."""
        if node.configuration.number > 0:
            is_member = self.mutation == "members_are_voters"
            return replace(node.configuration, voters=tuple(
                voter for voter in node.configuration.voters if not is_member or voter[0] in node.members))
        if node.members == {name for name, _ in self.enrolled.voters}:
            return self.enrolled
        return Configuration(0, tuple((name, 0) for name in sorted(node.members)))

    def is_quorum(self, node: Node, configuration: Configuration, r: Round) -> bool:
        """A voter with another token has lost its disk."""
        intact = lost = missing = 0
        for name, token in configuration.voters:
            if name not in r.replies:
                is_removed = self.mutation == "removal_overrides" and name not in node.members
                missing += name not in node.forced_out and not is_removed
            elif r.replies[name][0] == token or (self.mutation == "empty_disk_votes" and token != 0):
                intact += 1
            else:
                lost += 1
        if self.mutation == "lost_voters_add_up" and token != 0 or self.mutation == "majority_founds" and token == 0:
            intact += lost * (intact > 0 or token == 0)
        has_majority = 2 * intact + (lost > 0 or self.mutation == "half_suffices") > len(configuration.voters)
        return has_majority or (missing == 0 and intact + lost > 0)

    def install(self, node: Node, configuration: Configuration) -> None:
        if configuration <= node.configuration:
            return
        node.configuration, node.chosen, node.round = configuration, 0, None
        node.acceptor = replace(node.acceptor, stop=None)
        if self.mutation != "keeps_old_value":
            node.acceptor = replace(node.acceptor, accepted=0, write=None)

    def gossip(self, name: int, peer: int) -> None:
        node, source = self.nodes[name], self.nodes[peer]
        node.forced_out |= source.forced_out
        self.install(node, source.configuration)
        if node.configuration.number > 0 or not self.has_removed_founder:
            node.members |= source.members

    def gossip_with_all(self, name: int, _: int) -> None:
        for peer in self.group:
            self.gossip(peer, name)

    def suggest(self, node: Node) -> Optional[Configuration]:
        if self.suggestion or self.random.random() >= (self.suggest_odds if node.configuration.number else 0.9):
            return self.suggestion
        names = self.random.choice((self.group, sorted(self.nodes)))
        if node.configuration.number == 0:
            names = sorted(node.members & set(self.nodes))
        elif self.random.random() < 0.6:
            names = self.random.sample(names, self.random.randint(1, len(names)))
        return self.configuration_of(node.configuration.number + 1, names[:VOTERS_MAX])

    # --- Acceptors ---

    def journal(self, node: Node) -> None:
        is_lost = self.mutation == "configuration_not_synced"
        node.journaled = (node.journaled[0] if is_lost else node.configuration, node.acceptor)

    def promise(self, node: Node, r: Round) -> bool:
        if r.number + (self.mutation == "promises_twice") <= node.acceptor.promised:
            return False
        node.acceptor = replace(node.acceptor, promised=r.number)
        if self.mutation != "promise_not_synced":
            self.journal(node)
        return True

    def accept(self, node: Node, r: Round, value: Acceptor) -> bool:
        old = node.acceptor
        if r.number < old.promised and self.mutation != "accepts_below_promise":
            return False
        node.acceptor = Acceptor(r.number, r.number, value.write, old.floor | value.floor, value.stop)
        node.held |= value.floor
        if self.mutation != "floor_not_synced":
            node.disk = node.held
        is_new_ballot = r.number // BALLOT != old.accepted // BALLOT and self.mutation != "empty_value_not_synced"
        if is_new_ballot or value.stop or value.write is not None and self.mutation != "value_not_synced":
            self.journal(node)
        return True

    def deliver(self, r: Round, name: int) -> None:
        node = self.nodes[name]
        if name in r.replies or (self.electorate(node) != r.electorate and self.mutation != "any_configuration"):
            return
        node.highest = max(node.highest, r.number)
        if self.promise(node, r) if r.value is None else self.accept(node, r, r.value):
            r.replies[name] = (node.token, node.acceptor)

    def deliver_late(self, name: int, _: int) -> None:
        if self.sent:
            self.deliver(self.random.choice(self.sent[-6:]), name)

    def replicate(self, name: int, peer: int) -> None:
        node = self.nodes[name]
        node.held |= self.nodes[peer].held
        write = node.acceptor.write
        if write is not None and write in node.held:
            node.acceptor = replace(node.acceptor, write=None, floor=node.acceptor.floor | {write})
            node.disk = node.held

    # --- Proposers. Any node may be one ---

    def send(self, name: int, r: Round) -> None:
        node = self.nodes[name]
        node.round, node.highest = r, max(node.highest, r.number)
        self.sent.append(r)
        if self.random.random() < self.own_vote_odds:
            self.deliver(r, name)

    def run(self, name: int, number: int) -> None:
        node = self.nodes[name]
        stop = self.suggest(node)
        if stop:
            self.send(name, Round(self.electorate(node), number, Acceptor(floor=node.held, stop=stop)))
            return
        write = len(self.writers) if self.random.random() < self.write_odds else None
        turn = Turn(node.held, len(self.acknowledged), len(self.writers), write)
        if write is not None:
            self.writers.append(turn)
        if self.mutation == "publishes_before_vote":
            self.publish(node, write)
        self.send(name, Round(self.electorate(node), number, Acceptor(write=write, floor=node.held), turn))

    def begin(self, name: int, _: int) -> None:
        node = self.nodes[name]
        chosen, node.chosen, node.round = node.chosen, 0, None
        own = node.acceptor
        has_learned = own.accepted == chosen and (own.write is None or own.write in node.held)
        if chosen > 0 and (has_learned or self.mutation == "runs_before_learning"):
            self.run(name, chosen + 1)
        else:
            ballot = max(node.highest, own.promised) // BALLOT + 1
            self.send(name, Round(self.electorate(node), ballot * BALLOT, None))

    def end_phase_1(self, name: int, r: Round) -> None:
        node, promises = self.nodes[name], [state for _, state in r.replies.values()]
        if self.mutation != "ignores_floors":
            node.held = node.held.union(*(p.floor for p in promises))
        best = max(promises, key=lambda p: p.accepted)
        if self.mutation == "completes_any_value":
            best = max(promises, key=lambda p: p.write is not None)
        write = None if self.mutation == "ignores_value" else best.write
        stop = None if self.mutation == "ignores_stop" else best.stop
        if stop is None and (write is None or write in node.held):
            write, stop = None, self.suggest(node)
        if write is None and stop is None and self.mutation == "skips_empty_value":
            node.round = None
            node.chosen, node.acceptor = r.number, replace(node.acceptor, accepted=r.number, write=None)
            return
        self.send(name, Round(r.electorate, r.number, Acceptor(write=write, floor=node.held, stop=stop)))

    def advance(self, name: int, _: int) -> None:
        node = self.nodes[name]
        r = node.round
        if not r or r.electorate != self.electorate(node):
            return
        stop = r.value.stop if r.value else None
        if not self.is_quorum(node, r.electorate, r) and not (stop and self.mutation == "new_voters_suffice"):
            return
        if stop and not self.is_quorum(node, stop, r) and self.mutation != "old_voters_suffice":
            return
        if r.value is None:
            self.end_phase_1(name, r)
            return
        self.publish(node, r.value.write)
        node.round, node.chosen = None, r.number
        if stop and (self.mutation != "runs_after_stop" or self.random.random() < 0.5):
            self.install(node, stop)
        elif stop:
            self.install(self.nodes[stop.voters[0][0]] if stop.voters[0][0] in self.nodes else node, stop)
        if r.turn:
            self.acknowledged.append(r.turn)

    def exchange(self, name: int, _: int) -> None:
        r = self.nodes[name].round
        for peer in self.group if r else ():
            if r and self.random.random() < 0.85:
                self.install(self.nodes[peer], self.nodes[name].configuration)
                self.deliver(r, peer)
        if self.random.random() >= self.stall_odds:
            self.advance(name, name)

    def whole_turn(self, name: int, _: int) -> None:
        """Stops at a random point, as a node does that fails."""
        for _ in range(self.random.choice((1, 2, 2, 3, 3, 3, 4))):
            if not self.nodes[name].round:
                self.begin(name, name)
            self.exchange(name, name)
        if not self.nodes[name].round and self.random.random() < 0.4:
            self.begin(name, name)

    def hand_over(self, name: int, peer: int) -> None:
        node, successor = self.nodes[name], self.nodes[peer]
        if name != peer and node.chosen > 0 and self.electorate(successor) == self.electorate(node):
            successor.chosen = node.chosen
            node.chosen *= self.mutation == "keeps_right"
            if self.random.random() < 0.7:
                self.replicate(peer, name)
            self.begin(peer, peer)

    # --- Faults ---

    def restart(self, name: int, _: int) -> None:
        node = self.nodes[name]
        node.held, node.round, node.chosen, node.highest = node.disk, None, 0, 0
        node.configuration, acceptor = node.journaled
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
        if current != self.configuration_of(current.number, names):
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
        elif not self.has_removed_founder and not self.enrolled.voters:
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
        """Once all nodes are connected, a turn is acknowledged."""
        self.group, self.suggest_odds, self.stall_odds = sorted(self.nodes), 0, 0
        name, before = self.group[0], len(self.acknowledged)
        self.has_removed_founder = False
        for attempt in range(200):
            if attempt % 4 == 0:
                for peer in self.group:
                    self.gossip(name, peer)
                self.gossip_with_all(name, name)
                self.nodes[name].highest = max(node.acceptor.promised for node in self.nodes.values())
                self.begin(name, name)
            if not self.nodes[name].round:
                self.begin(name, name)
            self.exchange(name, name)
            if len(self.acknowledged) > before:
                return True
        return False

    def is_right(self) -> bool:
        steps = (self.gossip, self.gossip_with_all, self.replicate, self.begin, self.exchange, self.whole_turn,
                 self.hand_over, self.deliver_late, self.advance, self.partition,
                 self.restart, self.restart_group, self.lose_disk, self.force_out, self.join, self.time_out)
        weights = [w * self.random.choice((1, 1, 4)) for w in (1, 1, 2, 3, 4, 8, 4, 4, 2, 6)]
        weights += [self.random.choice((0, 0, 2, 12)) for _ in range(6)]
        self.suggest_odds = self.random.choice((0, 0.05, 0.3))
        for step in self.random.choices(steps, weights, k=STEPS):
            step(self.random.choice(self.group), self.random.choice(self.group))
        return self.recovers() and self.is_serializable()


class Script(World):
    """Histories that random ones rarely reach."""

    def __init__(self, mutation: str, voters: int):
        super().__init__(0, mutation, voters)
        for node in self.nodes.values():
            self.install(node, self.configuration_of(1, self.nodes))
            node.journaled = (node.configuration, node.acceptor)

    def phase(self, name: int, *voters: int) -> None:
        if not self.nodes[name].round:
            self.begin(name, name)
        r = self.nodes[name].round
        for voter in voters if r else ():
            if r:
                self.deliver(r, voter)
        self.advance(name, name)

    def probe(self, name: int, *voters: int) -> None:
        self.nodes[name].highest = max(node.highest for node in self.nodes.values())
        self.nodes[name].chosen = 0
        self.begin(name, name)
        self.phase(name, *voters)
        self.phase(name, *voters)

    def turn(self, name: int, *voters: int) -> None:
        self.probe(name, *voters)
        self.phase(name, *voters)

    def read_bars_a_failed_write(self) -> None:
        self.probe(0, 0, 1, 2)
        self.phase(0, 0)
        self.write_odds = 0
        self.turn(1, 1, 2)
        self.restart(2, 2)
        self.probe(0, 0, 2)

    def write_outlives_a_disk(self) -> None:
        self.turn(0, 0, 1)
        self.lose_disk(1, 2)
        self.turn(2, 1, 2)

    def stop_is_repeated_with_a_higher_ballot(self) -> None:
        """Node 2 then has the highest number, but of the previous configuration."""
        self.suggestion = self.configuration_of(2, self.nodes)
        self.probe(0, 0, 1)
        self.suggestion = None
        self.deliver(Round(self.nodes[2].configuration, 9 * BALLOT, self.nodes[1].acceptor), 2)
        self.gossip_with_all(0, 0)
        self.nodes[2].highest = 0
        self.turn(0, 0, 1)
        self.turn(2, 1, 2)

    def change(self, name: int, names: tuple[int, ...], *voters: int) -> None:
        """The node must have the next number."""
        self.suggestion = self.configuration_of(self.nodes[name].configuration.number + 1, names)
        self.begin(name, name)
        self.suggestion = None
        self.phase(name, *voters)

    def next_voter_lacks_a_write(self) -> None:
        self.turn(0, 0, 1)
        self.change(0, (2,), 0, 1)
        self.gossip(2, 0)
        self.turn(2, 2)

    def old_voters_miss_the_stop(self) -> None:
        self.probe(0, 0, 1)
        self.change(0, (0,), 0)
        self.turn(0, 0)
        self.turn(2, 1, 2)

    def stale_node_asks_for_votes(self) -> None:
        self.probe(0, 0, 1)
        self.change(0, (0,), 0, 1)
        self.gossip(1, 0)
        self.turn(0, 0)
        self.turn(2, 1, 2)

    def third_founder_is_removed(self) -> None:
        for node in self.nodes.values():
            node.configuration = Configuration()
        self.nodes[2].members = frozenset({2})
        for _ in range(2):  # the first probe may choose a configuration
            self.turn(0, 0, 1)
            self.install(self.nodes[1], self.nodes[0].configuration)
            self.turn(2, 2)


def are_scripts_right(mutation: str) -> bool:
    for history in (Script.read_bars_a_failed_write, Script.write_outlives_a_disk,
                    Script.stop_is_repeated_with_a_higher_ballot, Script.next_voter_lacks_a_write,
                    Script.old_voters_miss_the_stop, Script.stale_node_asks_for_votes, Script.third_founder_is_removed):
        script = Script(mutation, 3)
        history(script)
        if not script.is_serializable():
            return False
    return True


def is_right(seed: int, mutation: str) -> bool:
    return World(seed, mutation).is_right()


def count_wrong(histories: int, mutation: str = "") -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = count_wrong(count, *sys.argv[2:3]) + (not are_scripts_right("".join(sys.argv[2:3])))
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
