#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of the level strict (docs/internals/STRICT.md): strict.py [histories] [mutation].

It has no lock or clock, since safety must not depend on them: any node may start a turn at any time, and any message
may be late or lost. A set of writes stands for a version vector. The oracle uses only what clients are told, and which
writes ever take effect. Some histories begin with the votes of release 0.5.0, and upgrade node by node.
"""
import random
import sys
from dataclasses import dataclass, field, replace
from typing import Optional

STEPS = 120
BALLOT = 1000  # a proposal number is a multiple of this, plus the turn
MUTATIONS = ("release_050", "publishes_before_vote", "half_suffices", "accepts_below_promise", "promises_twice",
             "promise_not_synced", "value_not_synced", "empty_value_not_synced", "floor_not_synced", "ignores_value",
             "completes_any_value", "skips_empty_value", "ignores_floors", "restart_clears_floor", "keeps_right",
             "runs_before_learning", "proposes_again_blindly", "empty_disk_votes",
             "one_source_fewer", "enrols_without_value", "enrols_without_promise",
             "any_member_list", "fresh_node_is_alone", "new_node_has_learners", "promotion_not_journaled")

Writes = frozenset[int]
Members = frozenset[int]
Electorate = tuple[Members, bool]  # and whether they run Paxos


@dataclass(frozen=True)
class Acceptor:
    promised: int = 0
    accepted: int = 0
    write: Optional[int] = None        # of the accepted value
    floor: Writes = frozenset()


@dataclass
class Turn:
    before: Writes                     # what the node held when the commands ran
    earlier: int                       # how many turns had been acknowledged by then
    began: int                         # how many writes had run by then
    write: Optional[int]
    is_proposal: bool                  # otherwise it is a turn of 0.5.0, whose write takes effect at once

    def shown(self) -> Writes:
        return self.before if self.write is None else self.before | {self.write}


@dataclass
class Round:
    electorate: Electorate
    number: int
    value: Optional[Acceptor]          # None in phase 1
    turn: Optional[Turn]               # None in a probe
    previous: int = 0                  # the number under which the turn was proposed before
    replies: dict[int, Acceptor] = field(default_factory=dict)
    is_tied: bool = False              # a voter has refused phase 1, because it had promised the same ballot


@dataclass
class Node:
    joined: Members
    runs_paxos: bool
    removed: Members = frozenset()
    learners: Members = frozenset()    # they have joined, but do not count yet
    promoted: Members = frozenset()    # the former learners
    held: Writes = frozenset()
    disk: Writes = frozenset()
    acceptor: Acceptor = Acceptor()
    journaled: Acceptor = Acceptor()
    enrolled_for: Optional[Electorate] = None
    sources: dict[int, bool] = field(default_factory=dict)  # whether each had ever enrolled
    highest: int = 0
    chosen: int = 0                    # it may use the number after this one; 0: it needs a ballot
    round: Optional[Round] = None

    def members(self) -> Members:
        return self.joined - self.removed - self.learners

    def electorate(self) -> Electorate:
        return self.members(), self.runs_paxos


class World:
    def __init__(self, seed: int, mutation: str, is_scripted: bool = False):
        self.random, self.mutation = random.Random(seed), mutation
        founders = frozenset(range(3 if is_scripted else self.random.choice((2, 3, 3, 3, 4, 5, 5))))
        runs_paxos = mutation != "release_050" and (is_scripted or self.random.random() < 0.85)
        self.write_odds, self.own_vote_odds, self.promotion_odds = (1, 0, 1) if is_scripted else (0.7, 0.8, 0.7)
        self.nodes = {name: Node(founders, runs_paxos, enrolled_for=(founders, runs_paxos)) for name in founders}
        self.next_name, self.stall_odds = len(founders), self.random.choice((0, 0.1, 0.3))
        self.group = sorted(founders)
        self.sent: list[Round] = []
        self.writers: list[Turn] = []  # by write
        self.acknowledged: list[Turn] = []
        self.effective: set[int] = set()

    def is_enrolled(self, node: Node) -> bool:
        if len(node.joined) == 1:  # it has configured peers, and has met none
            return self.mutation == "fresh_node_is_alone"
        return node.enrolled_for == node.electorate() or len(node.members()) == 1

    def agrees(self, node: Node, electorate: Electorate) -> bool:
        return node.electorate() == electorate or self.mutation == "any_member_list"

    def publish(self, node: Node, write: Optional[int]) -> None:
        if write is not None:
            node.held |= {write}
            self.effective.add(write)

    # --- Members ---

    def learn(self, node: Node, joined: Members, removed: Members, runs_paxos: bool) -> None:
        before = node.electorate()
        if self.is_enrolled(node) or self.mutation == "new_node_has_learners":
            node.learners |= joined - node.joined
        node.joined, node.removed = node.joined | joined, node.removed | removed
        node.runs_paxos |= runs_paxos
        if node.electorate() != before:
            node.sources, node.chosen = {}, 0

    def gossip(self, name: int, peer: int) -> None:
        self.learn(self.nodes[name], self.nodes[peer].joined, self.nodes[peer].removed, self.nodes[peer].runs_paxos)

    def promote(self, name: int, _: int) -> None:
        """At any time: waiting until the learners have caught up serves only availability."""
        node = self.nodes[name]
        if node.learners - node.removed:
            node.sources, node.chosen = {}, 0
        node.promoted, node.learners = node.promoted | node.learners, frozenset()

    def upgrade(self, name: int, _: int) -> None:
        self.learn(self.nodes[name], frozenset(), frozenset(), self.mutation != "release_050")

    def enrol(self, name: int, peer: int) -> None:
        node, source = self.nodes[name], self.nodes[peer]
        if name == peer or self.is_enrolled(node) or not self.agrees(node, source.electorate()):
            return
        own, other = node.acceptor, source.acceptor
        value = other if other.accepted > own.accepted and self.mutation != "enrols_without_value" else own
        promised = max(own.promised, value.accepted, 0 if self.mutation == "enrols_without_promise" else other.promised)
        node.acceptor = node.journaled = replace(value, promised=promised, floor=own.floor | other.floor)
        node.disk = node.held = node.held | other.floor
        node.sources[peer] = source.enrolled_for is not None
        needed = (len(node.members()) + 1) // 2 - (self.mutation == "one_source_fewer")
        if sum(node.sources.values()) >= needed or len(node.sources) == len(node.members()) - 1:
            node.enrolled_for = node.electorate()

    def enrol_with_all(self, name: int, _: int) -> None:
        for peer in self.random.sample(self.group, len(self.group)):
            self.gossip(name, peer)
            self.gossip(peer, name)
            if self.random.random() < self.promotion_odds:
                self.promote(name, name)
                self.promote(peer, peer)
            self.enrol(name, peer)

    # --- Acceptors ---

    def promise(self, node: Node, r: Round) -> bool:
        if r.number + (self.mutation == "promises_twice") <= node.acceptor.promised:
            r.is_tied |= r.number == node.acceptor.promised
            return False
        node.acceptor = replace(node.acceptor, promised=r.number)
        if self.mutation != "promise_not_synced":
            node.journaled = node.acceptor
        return True

    def accept(self, node: Node, r: Round, value: Acceptor) -> bool:
        old = node.acceptor
        if r.number < old.promised and self.mutation != "accepts_below_promise":
            return False
        is_of_050 = not r.turn.is_proposal if r.turn else not r.electorate[1]
        if is_of_050 and not old.floor <= (r.turn.shown() if r.turn else value.floor):
            return False
        node.acceptor = Acceptor(r.number, r.number, value.write, old.floor | value.floor)
        node.held |= value.floor
        if self.mutation != "floor_not_synced":
            node.disk = node.held
        is_new_ballot = r.number // BALLOT != old.accepted // BALLOT and self.mutation != "empty_value_not_synced"
        if is_new_ballot or value.write is not None and self.mutation != "value_not_synced":
            node.journaled = node.acceptor
        return True

    def deliver(self, r: Round, name: int) -> None:
        node = self.nodes[name]
        if name in r.replies or not self.is_enrolled(node) or not self.agrees(node, r.electorate):
            return
        node.highest = max(node.highest, r.number)
        if self.promise(node, r) if r.value is None else self.accept(node, r, r.value):
            r.replies[name] = node.acceptor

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

    # --- Proposers ---

    def send(self, name: int, r: Round) -> None:
        node = self.nodes[name]
        node.round, node.highest = r, max(node.highest, r.number)
        self.sent.append(r)
        if r.turn and not r.turn.is_proposal or self.random.random() < self.own_vote_odds:
            self.deliver(r, name)

    def prepare(self, name: int, turn: Optional[Turn] = None, previous: int = 0) -> None:
        node = self.nodes[name]
        number = (max(node.highest, node.acceptor.promised) // BALLOT + 1) * BALLOT
        self.send(name, Round(node.electorate(), number, None, turn, previous))

    def run(self, name: int, number: int) -> None:
        node = self.nodes[name]
        write = len(self.writers) if self.random.random() < self.write_odds else None
        turn = Turn(node.held, len(self.acknowledged), len(self.writers), write, node.runs_paxos)
        if write is not None:
            self.writers.append(turn)
        if not turn.is_proposal or self.mutation == "publishes_before_vote":
            self.publish(node, write)
        value = Acceptor(write=write if turn.is_proposal else None, floor=node.held)
        self.send(name, Round(node.electorate(), number, value, turn))

    def begin(self, name: int, _: int) -> None:
        node = self.nodes[name]
        chosen, node.chosen, node.round = node.chosen, 0, None
        if not self.is_enrolled(node):
            return
        own = node.acceptor
        has_learned = own.accepted == chosen and (own.write is None or own.write in node.held)
        if not node.runs_paxos:
            self.run(name, max(node.highest, own.promised) + 1)
        elif chosen > 0 and (has_learned or self.mutation == "runs_before_learning"):
            self.run(name, chosen + 1)
        else:
            self.prepare(name)

    def end_phase_1(self, name: int, r: Round) -> None:
        node, promises = self.nodes[name], list(r.replies.values())
        if self.mutation != "ignores_floors":
            node.held = node.held.union(*(p.floor for p in promises))
        best = max(promises, key=lambda p: p.accepted)
        if self.mutation == "completes_any_value":
            best = max(promises, key=lambda p: p.write is not None)
        write = None if self.mutation == "ignores_value" else best.write
        if r.turn:
            is_latest = best.accepted <= r.previous or self.mutation == "proposes_again_blindly"
            write = r.turn.write if r.turn.is_proposal else None
            if not is_latest or not r.turn.is_proposal and not node.held <= r.turn.shown():
                node.round = None
                return
        if write is None and not r.turn and self.mutation == "skips_empty_value":
            node.round = None
            node.chosen, node.acceptor = r.number, replace(node.acceptor, accepted=r.number, write=None)
            return
        self.send(name, Round(r.electorate, r.number, Acceptor(write=write, floor=node.held), r.turn))

    def advance(self, name: int, _: int) -> None:
        node = self.nodes[name]
        r = node.round
        if not r:
            return
        if r.electorate != node.electorate() and self.mutation != "any_member_list":
            if r.turn and node.runs_paxos and self.is_enrolled(node):
                self.prepare(name, r.turn, r.previous or r.number)
            return
        if 2 * len(r.replies) + (self.mutation == "half_suffices") <= len(node.members()):
            if r.turn and r.is_tied:
                self.prepare(name, r.turn, r.previous)
            return
        if r.value is None:
            self.end_phase_1(name, r)
            return
        self.publish(node, r.value.write)
        node.round, node.chosen = None, r.number if node.runs_paxos else 0
        if r.turn:
            self.acknowledged.append(r.turn)

    def exchange(self, name: int, _: int) -> None:
        r = self.nodes[name].round
        for peer in self.group if r else ():
            if r and self.random.random() < 0.85:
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
        if name != peer and node.chosen > 0 and self.agrees(successor, node.electorate()):
            successor.chosen = node.chosen
            node.chosen *= self.mutation == "keeps_right"
            if self.random.random() < 0.7:
                self.replicate(peer, name)
            self.begin(peer, peer)

    # --- Faults ---

    def restart(self, name: int, _: int) -> None:
        node = self.nodes[name]
        node.held, node.round, node.sources, node.chosen, node.highest = node.disk, None, {}, 0, 0
        node.acceptor = replace(node.journaled, floor=node.disk)
        if self.mutation == "restart_clears_floor":
            node.acceptor = replace(node.journaled, floor=frozenset())
        if self.mutation == "promotion_not_journaled":
            node.learners |= node.promoted

    def restart_group(self, name: int, _: int) -> None:
        for peer in set(self.group) - {name}:
            self.restart(peer, peer)

    def partition(self, name: int, _: int) -> None:
        self.group = [other for other in self.nodes if other == name or self.random.random() < 0.6]
        if self.random.random() < 0.5:
            self.group = self.random.sample(sorted(self.nodes), len(self.nodes) // 2 + 1)

    def is_settled(self) -> bool:
        """The condition of the promise: disks are lost, and members removed, one at a time."""
        electorates = {node.enrolled_for for node in self.nodes.values()}
        return len(electorates) == 1 and all(self.is_enrolled(node) and node.members() == set(self.nodes)
                                             for node in self.nodes.values())

    def lose_disk(self, name: int, _: int) -> None:
        """A vote counts only while its link lasts."""
        if not self.is_settled() or len(self.nodes) < 3:
            return
        old = self.nodes[name]
        self.nodes[name] = Node(frozenset({name}), self.mutation == "fresh_node_is_alone",
                                enrolled_for=old.enrolled_for if self.mutation == "empty_disk_votes" else None)
        for r in self.sent:
            r.replies.pop(name, None)

    def join(self, name: int, _: int) -> None:
        if len(self.nodes) >= 6 or not self.is_enrolled(self.nodes[name]):
            return
        for _ in range(self.random.choice((1, 1, 2))):
            new, self.next_name = self.next_name, self.next_name + 1
            self.nodes[new] = Node(frozenset({new}), False)
            self.group.append(new)
            self.gossip(name, new)
            self.gossip(new, name)

    def remove(self, name: int, peer: int) -> None:
        if name != peer and self.is_settled() and len(self.nodes) > 2:
            del self.nodes[peer]
            self.group.remove(peer)
            self.learn(self.nodes[name], frozenset(), frozenset({peer}), False)

    # --- The oracle ---

    def is_serializable(self) -> bool:
        shown: list[Writes] = [frozenset()]
        for turn in self.acknowledged:
            shown.append(shown[-1] | turn.shown())
        if not all(shown[turn.earlier] <= turn.before for turn in self.acknowledged):
            return False
        promised = {w for w in self.effective if self.writers[w].is_proposal or self.mutation == "release_050"}
        # A write that ran before an acknowledged turn, which did not see it, never takes effect.
        if any(w < turn.began and w not in turn.before for w in promised for turn in self.acknowledged):
            return False
        ordered = sorted(promised | {turn.write for turn in self.acknowledged if turn.write is not None})
        return all(a in self.writers[b].before or b in self.writers[a].before
                   for i, a in enumerate(ordered) for b in ordered[i + 1:])

    def is_right(self) -> bool:
        steps = (self.gossip, self.enrol, self.enrol_with_all, self.replicate, self.begin, self.exchange,
                 self.whole_turn, self.hand_over, self.deliver_late, self.advance, self.partition, self.upgrade,
                 self.restart, self.restart_group, self.lose_disk, self.join, self.remove)
        weights = [w * self.random.choice((1, 1, 4)) for w in (1, 2, 6, 2, 3, 4, 8, 4, 4, 2, 6, 1)]
        weights += [self.random.choice((0, 0, 2, 12)) for _ in range(5)]
        for step in self.random.choices(steps, weights, k=STEPS):
            step(self.random.choice(self.group), self.random.choice(self.group))
        return self.is_serializable()


class Script(World):
    """Histories of three founders that random ones rarely reach."""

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
        self.begin(name, name)
        self.phase(name, *voters)
        self.phase(name, *voters)

    def read_bars_a_failed_write(self) -> None:
        self.probe(0, 0, 1, 2)
        self.phase(0, 0)
        self.write_odds = 0
        self.probe(1, 1, 2)
        self.phase(1, 1, 2)
        self.restart(2, 2)
        self.probe(0, 0, 2)

    def promise_outlives_its_disk(self) -> None:
        self.probe(0, 0, 1, 2)
        self.phase(1, 1, 2)
        self.lose_disk(2, 2)
        self.enrol_with_all(2, 2)
        self.enrol_with_all(2, 2)
        self.phase(0, 0, 2)
        self.phase(1, 1, 2)
        self.phase(1, 1, 2)

    def two_join(self, knowing: tuple[int, ...]) -> None:
        for new in (3, 4):
            self.nodes[new] = Node(frozenset(range(5)), True)
        for name in knowing:
            self.gossip(name, 3)
            self.promote(name, name)
        for name in (2, 3, 4):
            for peer in range(5):
                self.enrol(name, peer)
        for name in (0, 1):
            self.restart(name, name)
        for name, voters in ((0, (0, 1)), (2, (2, 3, 4))):
            self.probe(name, *voters)
            self.phase(name, *voters)

    def join_is_known_to_some(self) -> None:
        self.two_join((2,))

    def voters_restart_after_a_promotion(self) -> None:
        self.two_join((0, 1, 2))


def are_scripts_right(mutation: str) -> bool:
    for history in (Script.read_bars_a_failed_write, Script.promise_outlives_its_disk, Script.join_is_known_to_some,
                    Script.voters_restart_after_a_promotion):
        script = Script(0, mutation, is_scripted=True)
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
