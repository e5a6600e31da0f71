# SPDX-License-Identifier: Apache-2.0
"""Origins that learn the outcome of a forwarded turn from their own vote and the runner's.

Elsewhere a vote and its sync are one event. Here they are two for the runner and the origins of a forwarded turn.
"""
from collections import Counter
from dataclasses import dataclass, field
from typing import Callable, NamedTuple, Optional

from .histories import World
from .identity import IdentityWorld
from .protocol import Acceptor, Configuration, Node, Round, Writes

VICTIMS = {"the runner": (True, False), "the origin": (False, True), "both": (True, True)}
# What the random histories have to reach. "Open" means that only the origin has learned the outcome.
CASES = ("a reply", "a reply without writes", "a reply without a sync", "a reply after an abort",
         "a reply after a higher promise", "a reply with a lost disk in the quorum", "an abort after the reply",
         "an origin that has taken another value", "an origin that has other voters",
         "a change of voters after an open reply", "a lost disk of the runner after an open reply",
         "a lost disk of the origin after an open reply", "no quorum of five voters", "no quorum with a lost disk",
         "no quorum with a non-voter",
         *(f"a power loss of {victim} {when}" for victim in VICTIMS
           for when in ("before the sync", "after the sync", "after an open reply")))


class VoteId(NamedTuple):
    electorate: Configuration
    number: int


class UnsyncedVote(NamedTuple):
    round: Round
    state: Acceptor
    journaled: tuple[Configuration, Acceptor]
    journaled_foreign: tuple[Configuration, ...]
    disk: Writes


@dataclass(eq=False)
class Process:
    """What a node loses when it restarts."""
    name: int
    node: Node
    vote: Optional[UnsyncedVote] = None
    staged: Writes = frozenset()       # chosen, and not merged yet


@dataclass(eq=False)
class Link:
    runner: Process
    origin: Process
    messages: list["Forward | VoteId"] = field(default_factory=list)  # in flight: results, and the runner's votes
    results: Optional["Forward"] = None  # the latest of each that the origin has received
    vote: Optional[VoteId] = None


@dataclass(eq=False)
class Forward:
    """One origin's steps in a turn."""
    link: Link
    round: Round
    has_synced: bool = False           # one of the two votes has needed a sync
    is_learned: bool = False
    is_answered: bool = False
    is_published: bool = False         # by the runner

    def is_open_reply(self) -> bool:
        return self.is_answered and not self.is_published

    def is_running(self) -> bool:
        return self.link.runner.node.round is self.round


class OriginWorld(World):
    def __init__(self, seed: int, mutation: str, founders: int = 0):
        super().__init__(seed, mutation, founders)
        self.processes: dict[int, Process] = {}  # by the id() of the node
        self.links: dict[tuple[Process, Process], Link] = {}
        self.forwards: list[Forward] = []
        self.origins: Optional[tuple[int, ...]] = None  # of the next turns; None: random ones
        self.fault_odds = self.random.choice((0.02, 0.1, 0.25))
        self.cases: Counter[str] = Counter()
        self.can_read_replies = True

    def process(self, name: int) -> Process:
        node = self.nodes[name]
        return self.processes.setdefault(id(node), Process(name, node))

    def is_alive(self, process: Process) -> bool:
        return self.nodes.get(process.name) is process.node and self.process(process.name) is process

    def is_up(self, link: Link) -> bool:
        is_current = self.links.get((link.runner, link.origin)) is link
        return is_current and self.is_alive(link.runner) and self.is_alive(link.origin)

    def forwards_of(self, r: Optional[Round]) -> list[Forward]:
        return [forward for forward in self.forwards if forward.round is r]

    def is_pair_quorum(self, node: Node, configuration: Configuration, link: Link) -> bool:
        """Whether the runner and the origin are a quorum, as far as this node knows."""
        seats = dict(configuration.voters)
        tokens = {process.name: process.node.token for process in (link.runner, link.origin)}
        are_voters = tokens.keys() <= seats.keys()
        if (self.mutation == "any_two_voters_suffice" and tokens.items() <= seats.items()
                or self.mutation == "pair_ignores_tokens" and are_voters and len(seats) <= 3
                or self.mutation == "pair_ignores_seats" and not are_voters and len(seats) <= 3):
            return True
        replies = {name: (token, Acceptor()) for name, token in tokens.items()}
        return self.is_quorum(node, configuration, Round(configuration, 0, Acceptor(), replies=replies))

    # --- Votes and their syncs ---

    def deliver(self, r: Round, name: int) -> None:
        process, node = self.process(name), self.nodes[name]
        if process.vote and process.vote.round is r or name in r.replies:
            return
        forwards = [f for f in self.forwards_of(r) if process in (f.link.runner, f.link.origin)]
        if r.number >= node.acceptor.promised and r.electorate == self.electorate(node):
            self.sync(process)  # the journal keeps its order
        before = node.journaled, node.journaled_foreign, node.disk
        super().deliver(r, name)
        if not forwards or name not in r.replies:
            return
        after = node.journaled, node.journaled_foreign, node.disk
        process.vote = UnsyncedVote(r, r.replies.pop(name)[1], *after)
        node.journaled, node.journaled_foreign, node.disk = before
        if self.mutation == "message_precedes_sync":
            self.announce_vote(process, r)
        if before == after:
            self.sync(process)
        for forward in forwards:
            forward.has_synced |= before != after

    def sync(self, process: Process) -> None:
        vote, process.vote, node = process.vote, None, process.node
        if vote and self.is_alive(process):
            node.journaled, node.journaled_foreign = vote.journaled, vote.journaled_foreign
            node.disk |= vote.disk
            vote.round.replies[process.name] = (node.token, vote.state)
            self.announce_vote(process, vote.round)

    def journal(self, node: Node) -> None:
        if id(node) in self.processes:
            self.sync(self.processes[id(node)])
        super().journal(node)

    def restart(self, name: int, _: int) -> None:
        self.processes.pop(id(self.nodes[name]), None)
        super().restart(name, name)

    # --- The runner ---

    def send(self, name: int, r: Round) -> None:
        node = self.nodes[name]
        if r.turn and not r.electorate.is_founding:
            peers = sorted(node.members & set(self.group) - {name})
            count = min(len(peers), self.random.choice((1, 1, 2)))
            for origin in self.random.sample(peers, count) if self.origins is None else self.origins:
                self.send_results(self.process(name), self.process(origin), r)
        super().send(name, r)

    def send_results(self, runner: Process, origin: Process, r: Round) -> None:
        link = self.links.setdefault((runner, origin), Link(runner, origin))
        if self.is_pair_quorum(runner.node, r.electorate, link) or self.mutation == "only_origin_counts":
            self.forwards.append(Forward(link, r))
            link.messages.append(self.forwards[-1])
            if self.mutation == "proposal_is_a_vote":
                link.messages.append(VoteId(r.electorate, r.number))
        elif len(r.electorate.voters) in (3, 5):
            reason = "with a lost disk" if self.has_lost_disk(r.electorate, link) else "with a non-voter"
            self.cases[f"no quorum {'of five voters' if len(r.electorate.voters) == 5 else reason}"] += 1

    @staticmethod
    def has_lost_disk(configuration: Configuration, link: Link) -> bool:
        seats = dict(configuration.voters)
        return any(seats.get(p.name, p.node.token) != p.node.token for p in (link.runner, link.origin))

    def announce_vote(self, process: Process, r: Round) -> None:
        for forward in self.forwards_of(r):
            if forward.link.runner is process and (forward.is_running() or self.mutation == "message_after_the_turn"):
                forward.link.messages.append(VoteId(r.electorate, r.number))

    def advance(self, name: int, _: int) -> None:
        r, before = self.nodes[name].round, len(self.acknowledged)
        super().advance(name, name)
        for forward in self.forwards_of(r):
            forward.is_published |= len(self.acknowledged) > before

    def abort(self, forward: Forward) -> None:
        if forward.is_running():
            forward.link.runner.node.round = None
            self.cases["an abort after the reply"] += forward.is_answered

    # --- The origin ---

    def receive(self, link: Link) -> None:
        message = link.messages.pop(0)
        if isinstance(message, Forward):
            link.results = message
        else:
            link.vote = message

    def has_both_votes(self, forward: Forward) -> bool:
        link, r, node = forward.link, forward.round, forward.link.origin.node
        if link.results is not forward or link.vote is None:
            return False
        if link.vote.number != r.number and self.mutation != "message_of_any_number":
            return False
        if link.vote.electorate != r.electorate and self.mutation != "message_of_any_electorate":
            return False
        if self.electorate(node) != r.electorate and self.mutation != "origin_in_any_electorate":
            self.cases["an origin that has other voters"] += 1
            return False
        if node.acceptor.accepted > r.number and self.mutation != "origin_takes_later_value":
            self.cases["an origin that has taken another value"] += 1
            return False
        if node.acceptor.accepted < r.number and self.mutation != "origin_needs_no_vote":
            return False
        return link.origin.vote is None or self.mutation == "origin_vote_not_synced"

    def learn(self, forward: Forward) -> None:
        link, node = forward.link, forward.link.origin.node
        if forward.is_learned or not self.is_up(link) or not self.has_both_votes(forward):
            return
        if self.is_pair_quorum(node, self.electorate(node), link) or self.mutation == "only_runner_counts":
            forward.is_learned = True
            value = forward.round.value if self.mutation == "origin_needs_no_vote" else node.acceptor
            if value and value.write is not None:
                link.origin.staged |= {value.write}

    def merge(self, process: Process) -> None:
        """The writes are not synced, and replication may pass them on."""
        for write in process.staged if self.is_alive(process) else ():
            self.publish(process.node, write)
        process.staged = frozenset()

    def answer(self, forward: Forward) -> None:
        r, node = forward.round, forward.link.origin.node
        if not r.turn or not forward.is_learned or forward.is_answered or not self.is_alive(forward.link.origin):
            return
        holds_turn = r.turn.shown() <= node.held
        if not holds_turn and self.mutation != "replies_without_merging":
            return
        self.can_read_replies &= holds_turn
        forward.is_answered = True
        self.acknowledged.append(r.turn)
        self.cases.update({
            "a reply": 1, "a reply without writes": r.turn.write is None,
            "a reply without a sync": not forward.has_synced,
            "a reply after an abort": self.is_up(forward.link) and not (forward.is_running() or forward.is_published),
            "a reply after a higher promise": node.acceptor.promised > r.number,
            "a reply with a lost disk in the quorum": self.has_lost_disk(r.electorate, forward.link)})

    def attend(self, forward: Forward, odds: float = 1) -> None:
        """The origin goes as far as it can, or stops at a random point."""
        while forward.link.messages and self.random.random() < odds:
            self.receive(forward.link)
        self.learn(forward)
        if self.random.random() < odds:
            self.merge(forward.link.origin)
        if self.random.random() < odds:
            self.answer(forward)

    # --- Histories ---

    def victims(self, forward: Forward) -> tuple[str, list[Process]]:
        victim = self.random.choice(list(VICTIMS))
        return victim, [p for p, is_hit in zip((forward.link.runner, forward.link.origin), VICTIMS[victim]) if is_hit]

    def lose_power(self, forward: Forward) -> None:
        victim, victims = self.victims(forward)
        if not all(map(self.is_alive, victims)):
            return
        if forward.is_open_reply():
            self.cases[f"a power loss of {victim} after an open reply"] += 1
        elif all(p.vote and p.vote.round is forward.round for p in victims):
            self.cases[f"a power loss of {victim} before the sync"] += 1
        elif forward.is_running() and all(p.name in forward.round.replies for p in victims):
            self.cases[f"a power loss of {victim} after the sync"] += 1
        for process in victims:
            self.restart(process.name, process.name)

    def lose_a_disk(self, forward: Forward) -> None:
        role, process = self.random.choice((("runner", forward.link.runner), ("origin", forward.link.origin)))
        if self.is_alive(process):
            self.lose_disk(process.name, self.random.choice(self.group))
            if forward.is_open_reply() and not self.is_alive(process):
                self.cases[f"a lost disk of the {role} after an open reply"] += 1

    def close(self, forward: Forward) -> None:
        self.links.pop((forward.link.runner, forward.link.origin), None)

    def take_over(self, forward: Forward) -> None:
        name, group = self.random.choice(sorted(self.nodes)), self.group
        if name != forward.link.runner.name:
            self.group = [peer for peer in self.nodes if peer == name or self.random.random() < 0.7]
            self.whole_turn(name, name)
            self.group = group

    def go_on_without(self, forward: Forward) -> None:
        """The other nodes take turns without the runner, the origin or both. That shows a reply that came too early."""
        absent = self.victims(forward)[1]
        group, origins = self.group, self.origins
        self.group, self.origins = [name for name in self.nodes if self.process(name) not in absent], ()
        if self.group:
            name = self.random.choice(self.group)
            self.nodes[name].highest = max(node.highest for node in self.nodes.values())
            self.nodes[name].round, self.nodes[name].chosen = None, 0
            for _ in range(2):
                self.whole_turn(name, name)
        self.group, self.origins = group, origins

    def learn_stop(self, node: Node, region: str, stop: Configuration) -> None:
        self.cases["a change of voters after an open reply"] += any(
            forward.is_open_reply() and forward.round.electorate == node.configuration for forward in self.forwards)
        super().learn_stop(node, region, stop)

    def interleave(self, forward: Forward) -> None:
        """The two nodes' part of a turn, in any order and with failures in between."""
        faults: tuple[Callable[[Forward], None], ...] = (self.abort, self.abort, self.lose_power, self.lose_power,
                                                         self.lose_power, self.lose_a_disk, self.close, self.take_over,
                                                         self.go_on_without)
        for _ in range(self.random.randrange(12)):
            process = self.random.choice((forward.link.runner, forward.link.origin))
            if self.random.random() < self.fault_odds:
                self.random.choice(faults)(forward)
            elif process.vote:
                self.sync(process)
            elif self.is_alive(process):
                self.deliver(forward.round, process.name)
            was_answered = forward.is_answered
            self.attend(forward, 0.8)
            if forward.is_answered and not was_answered and self.random.random() < 2 * self.fault_odds:
                self.random.choice(faults)(forward)
                self.go_on_without(forward)

    def exchange(self, name: int, _: int) -> None:
        forwards = self.forwards_of(self.nodes[name].round)
        for forward in forwards:
            self.interleave(forward)
        if not forwards or self.random.random() < 0.6:
            super().exchange(name, name)

    def deliver_late(self, name: int, _: int) -> None:
        super().deliver_late(name, name)
        if self.forwards:
            self.interleave(self.random.choice(self.forwards[-4:]))

    def whole_turn(self, name: int, _: int) -> None:
        super().whole_turn(name, name)
        for _ in range(self.random.randrange(3) if self.origins is None else 0):  # a runner takes turns in a row
            if name in self.nodes and not self.nodes[name].round:
                self.begin(name, name)
                self.exchange(name, name)

    def recovers(self) -> bool:
        self.origins = ()
        return super().recovers()

    def is_serializable(self) -> bool:
        return self.can_read_replies and super().is_serializable()


class OriginIdentityWorld(OriginWorld, IdentityWorld):
    pass
