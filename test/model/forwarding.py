#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of forwarded budget steps (docs/internals/STRICT.md): forwarding.py [histories] [mutation].

Clients charge, top up and read one balance on three nodes. A refused charge leaves no receipt, so a late copy of it can
succeed after a top-up. A Paxos value is the list of all executions so far. There is no lock, any node may be a runner,
and a probe with phase 1 is atomic (see strict.py). Links keep their order, but stall, and close at one end first.

Only the order of two links' steps within one turn rests on timers. So even seeds have no timers, and a turn there runs
the steps of one link. Odd seeds assume that UNCONFIRMED comes at least a timeout after the last permit. The server does
not enforce that: it takes so long after one failure, but may not after two. `unconfirmed_at_once` shows that limit.

Each seed also runs with origins that learn the outcome from their own vote and the runner's. strict.py checks that rule
with syncs, power losses and other voters."""
import random
import sys
from collections import Counter
from dataclasses import dataclass, field
from itertools import permutations
from typing import NamedTuple

NODES = 3
MAJORITY = 2
TIMEOUTS = (15, 60, 300)  # in events
CHARGE, READ, TOP_UP = -1, 0, 1
# Each with a seed that it fails.
MUTATIONS = {"no_fence": 0, "ballot_fence": 205, "permits_two_turns": 660, "permit_survives_reads": 877,
             "permits_recalled_steps": 68, "own_clients_first": 58, "runner_never_idles": 31,
             "unconfirmed_at_once": 827, "noreplicas_after_recall": 0, "returns_failed_turn": 10,
             "keeps_returned_step": 0, "result_before_chosen": 30, "answers_without_writes": 5,
             "skips_earlier_writes": 5, "recall_drops_id": 8}
LEARNING_MUTATIONS = {"proposal_is_a_vote": 46, "message_of_any_number": 158, "origin_needs_no_vote": 20,
                      "origin_takes_later_value": 556, "replies_without_merging": 26, "obeys_later_unknown": 2724}
# What the random histories have to reach.
LEARNING_CASES = ("a write", "a refusal", "a turn without writes", "an abort after the reply", "a reply after an abort",
                  "a later result", "a later unknown", "another value", "a recall before the merge")


class Number(NamedTuple):
    ballot: int
    position: int

    def next(self) -> "Number":
        return Number(self.ballot, self.position + 1)


@dataclass(eq=False)
class Request:
    id: int
    amount: int
    start: int  # also its step number
    origin: int
    earlier_writes: int  # the origin's, at lower levels
    may_have_run: bool = False
    permitted_at: int = 0
    end: int = sys.maxsize
    answer: "Execution | str" = ""


class Execution(NamedTuple):
    request: Request
    has_effect: bool
    balance: int
    time: int


Log = tuple[Execution, ...]


class Permit(NamedTuple):
    after: Number
    lowest: int
    step: Request | None


class Result(NamedTuple):
    step: Request
    outcome: Execution | str
    length: int = 0  # of the turn's log


@dataclass
class Link:
    origin: int
    runner: int
    open_steps: list[Request] = field(default_factory=list)
    permits: list[Permit] = field(default_factory=list)  # in flight
    results: list["Result | Turn | Number"] = field(default_factory=list)  # in flight; see LearningWorld
    queue: list[Request] = field(default_factory=list)
    after: Number = Number(0, 0)
    is_stalled: bool = False
    proposed: "Turn | None" = None  # the latest results that came with a proposal
    vote: Number | None = None  # the runner's latest
    learned: list[Result] = field(default_factory=list)  # waiting for the merge


@dataclass
class Turn:
    number: Number
    log: Log
    executions: list[tuple[Link | None, Execution]] = field(default_factory=list)
    votes: int = 0


@dataclass
class Node:
    index: int
    promised: Number = Number(0, 0)
    accepted: tuple[Number, Log] = (Number(0, 0), ())
    seen: Number = Number(0, 0)
    right: Number | None = None
    log: Log = ()
    writes: list[int] = field(default_factory=lambda: [0] * NODES)  # merged from each node, at lower levels
    waiting: list[Request] = field(default_factory=list)
    turn: Turn | None = None
    probes: list[Number] = field(default_factory=list)  # its own, without phase 1
    own_step_at: int = -max(TIMEOUTS)
    staged: Log = ()  # chosen, and not merged yet


class World:
    def __init__(self, seed: int, mutation: str):
        self.random, self.mutation, self.time = random.Random(seed), mutation, 0
        self.timeout, self.has_timers = self.random.choice(TIMEOUTS), seed % 2 == 1
        self.nodes = [Node(index) for index in range(NODES)]
        self.current = {pair: Link(*pair) for pair in permutations(range(NODES), 2)}
        self.links = list(self.current.values())  # as their runners see them
        self.proposals: list[tuple[Node, Turn]] = []
        self.requests: list[Request] = []
        self.faults: list[str] = []

    def answer(self, request: Request, answer: Execution | str) -> None:
        request.answer, request.end = answer, self.time
        if isinstance(answer, Execution) and answer not in self.nodes[request.origin].log:
            self.faults.append("the origin cannot read its own write")

    def send_permit(self, link: Link, step: Request | None = None) -> None:
        link.permits.append(Permit(self.nodes[link.origin].seen, link.open_steps[0].start, step))
        for request in link.open_steps:
            request.permitted_at = self.time

    def see(self, node: Node, number: Number) -> None:
        if number > node.seen:
            node.seen = number
            for link in self.current.values():
                if link.origin == node.index and link.open_steps:
                    self.send_permit(link)

    def submit(self, node: Node) -> None:
        id_, amount = self.time, self.random.choice((CHARGE, CHARGE, CHARGE, TOP_UP, TOP_UP, READ))
        if self.requests and self.random.random() < 0.2:
            resent = self.random.choice(self.requests[-4:])
            id_, amount = resent.id, resent.amount
        node.writes[node.index] += self.random.random() < 0.1
        request = Request(id_, amount, self.time, node.index, node.writes[node.index])
        self.requests.append(request)
        runner = self.busy_node()
        if amount == READ or runner is node:
            node.waiting.append(request)
            return
        request.may_have_run = True
        link = self.current[node.index, runner.index]
        link.open_steps.append(request)
        self.send_permit(link, request)

    def deliver(self, node: Node) -> None:
        for link in self.links:
            if link.is_stalled:
                continue
            while link.runner == node.index and link.permits and self.random.random() < 0.9:
                link.after, lowest, step = link.permits.pop(0)
                if self.mutation != "permits_recalled_steps":
                    link.queue = [queued for queued in link.queue if queued.start >= lowest]
                link.queue += [step] if step else []
            if link.origin == node.index and link.results:
                self.take_result(node, link)

    def take_result(self, node: Node, link: Link) -> None:
        result = link.results[0]
        assert isinstance(result, Result)
        if len(node.log) < result.length and self.mutation != "answers_without_writes":
            return
        del link.results[0]
        step, outcome, _ = result
        if step not in link.open_steps:
            return
        link.open_steps.remove(step)
        if isinstance(outcome, Execution):
            self.answer(step, outcome)
        else:
            step.may_have_run = outcome == "unknown"
            node.waiting.append(step)

    def recall(self, link: Link) -> None:
        self.nodes[link.origin].waiting += link.open_steps
        link.open_steps = []

    def disturb(self, node: Node) -> None:
        link = self.random.choice([link for link in self.links if link.runner == node.index])
        pair, dice = (link.origin, link.runner), self.random.randrange(8)
        if dice < 3:
            link.is_stalled = dice == 0
        elif dice < 6:
            self.recall(link)
        elif dice < 7 and link.queue:
            link.results.append(Result(link.queue[-1], "returned"))
            if self.mutation != "keeps_returned_step":
                link.queue.pop()
        elif self.current[pair] is link:
            self.recall(link)
            self.current[pair] = Link(*pair)
            self.links.append(self.current[pair])
        else:
            self.links = [other for other in self.links if other is not link]

    def may_give_up(self, request: Request) -> bool:
        is_expired = not self.has_timers or self.time >= request.permitted_at + self.timeout
        return not request.may_have_run or is_expired or self.mutation == "unconfirmed_at_once"

    def refuse(self, node: Node) -> None:
        for request in [request for request in node.waiting if self.may_give_up(request)]:
            node.waiting.remove(request)
            is_unknown = request.may_have_run and self.mutation != "noreplicas_after_recall"
            self.answer(request, "UNCONFIRMED" if is_unknown else "NOREPLICAS")

    def probe(self, node: Node) -> None:
        number, voters = Number(self.time, 0), self.random.sample(self.nodes, self.random.choice((MAJORITY, NODES)))
        node.log = max((voter.accepted for voter in voters), key=lambda accepted: accepted[0])[1]
        node.right = number.next()
        for voter in voters:
            voter.promised, voter.accepted = number, (number, node.log)
            self.see(voter, number)

    def is_permitted(self, node: Node, link: Link, number: Number) -> bool:
        if self.has_timers and self.time >= node.own_step_at + self.timeout and self.mutation != "runner_never_idles":
            return False
        weaker = {"no_fence": True, "ballot_fence": number.ballot == link.after.ballot,
                  "permits_two_turns": number == link.after.next().next()}
        permitted = link.after.next()
        while permitted in node.probes:
            permitted = permitted.next()
        return number == permitted or weaker.get(self.mutation, False)

    def execute(self, node: Node, turn: Turn, link: Link | None, request: Request) -> None:
        if node.writes[request.origin] < request.earlier_writes:
            self.faults.append("a step misses its client's earlier write")
        balance = turn.log[-1].balance if turn.log else 0
        is_replay = any(past.has_effect and past.request.id == request.id for past in turn.log)
        is_replay &= bool(link) or not request.may_have_run or self.mutation != "recall_drops_id"
        has_effect = request.amount != READ and not is_replay and balance + request.amount >= 0
        execution = Execution(request, has_effect, balance + request.amount * has_effect, self.time)
        turn.log += (execution,)
        turn.executions.append((link, execution))
        if link and self.mutation == "result_before_chosen":
            link.results.append(Result(request, execution, len(turn.log)))

    def begin_turn(self, node: Node) -> None:
        if not node.turn and not node.right and self.random.random() < 0.3:
            self.probe(node)
            return
        if node.turn or not node.right:
            return
        if self.random.random() < 0.2:
            node.probes.append(node.right)
            self.propose(node, Turn(node.right, node.log))
            return
        forwarded: list[tuple[Link | None, Request]] = []
        for link in self.random.sample(self.links, len(self.links)):
            if link.runner == node.index and self.is_permitted(node, link, node.right):
                merged = sys.maxsize if self.mutation == "skips_earlier_writes" else node.writes[link.origin]
                while link.queue and link.queue[0].earlier_writes <= merged:
                    forwarded.append((link, link.queue.pop(0)))
            if forwarded and not self.has_timers:
                break
        own: list[tuple[Link | None, Request]] = [(None, request) for request in node.waiting]
        if not forwarded and not own:
            return
        turn = Turn(node.right, node.log)
        for source, request in own + forwarded if self.mutation == "own_clients_first" else forwarded + own:
            self.execute(node, turn, source, request)
        if own:
            node.own_step_at = self.time
        if self.mutation == "permit_survives_reads" and not any(run.has_effect for _, run in turn.executions):
            node.probes.append(turn.number)
        node.waiting = []
        self.propose(node, turn)

    def propose(self, node: Node, turn: Turn) -> None:
        node.turn, node.right = turn, None
        self.see(node, turn.number)
        self.proposals += [(voter, turn) for voter in self.nodes if self.random.random() < 0.95]

    def vote(self, _: Node) -> None:
        while self.proposals and self.random.random() < 0.8:
            voter, turn = self.proposals.pop(self.random.randrange(len(self.proposals)))
            self.see(voter, turn.number)
            if turn.number >= voter.promised:
                self.accept(voter, turn)

    def accept(self, voter: Node, turn: Turn) -> None:
        voter.promised, voter.accepted = turn.number, (turn.number, turn.log)
        turn.votes += 1

    def end_turn(self, node: Node) -> None:
        turn, times_out = node.turn, self.random.random() < 0.15
        if not turn or (turn.votes < MAJORITY and not times_out):
            return
        if times_out and not all(self.may_give_up(run.request) for link, run in turn.executions if not link):
            return
        node.turn = None
        if not times_out:
            node.log, node.right = max(node.log, turn.log, key=len), turn.number.next()
        failure = "returned" if self.mutation == "returns_failed_turn" else "unknown"
        for link, run in turn.executions:
            if not link:
                self.answer(run.request, "UNCONFIRMED" if times_out else run)
            elif times_out:
                link.results.append(Result(run.request, failure))
            else:
                link.results.append(Result(run.request, run, len(turn.log)))

    def replicate(self, node: Node) -> None:
        """May also hand over the right to the next number."""
        peer = self.random.choice([other for other in self.nodes if other is not node])
        peer.log = max(peer.log, node.log, key=len)
        peer.writes[node.index] = node.writes[node.index]
        if node.right and not peer.turn and self.random.random() < 0.3:
            node.right, peer.right = None, node.right

    def busy_node(self) -> Node:
        return self.nodes[0] if self.random.random() < 0.7 else self.random.choice(self.nodes)

    def run(self, events: int) -> None:
        anywhere = (self.submit, self.deliver, self.refuse, self.vote, self.end_turn, self.replicate)
        actions = (*anywhere, self.begin_turn, self.disturb)
        weights = [weight * self.random.choice((1, 3)) for weight in (2, 6, 2, 4, 6, 2, 1, 2)]
        for action in self.random.choices(actions, weights, k=events):
            self.time += 1
            action(self.random.choice(self.nodes) if action in anywhere else self.busy_node())
        self.time += 1
        self.probe(self.nodes[0])


class LearningWorld(World):
    """A runner sends the results (a Turn) with its proposal, and later its own vote (a Number)."""

    def __init__(self, seed: int, mutation: str):
        super().__init__(seed, mutation)
        self.learned: set[Request] = set()  # answered before their ordinary results
        self.aborted: set[Execution] = set()
        self.cases: Counter[str] = Counter()

    @staticmethod
    def links_of(turn: Turn) -> list[Link]:
        return list({id(link): link for link, _ in turn.executions if link}.values())

    def propose(self, node: Node, turn: Turn) -> None:
        super().propose(node, turn)
        if self.random.random() < 0.3:
            deaf = self.random.sample([peer for peer in self.nodes if peer is not node], self.random.choice((1, 2)))
            self.proposals = [(voter, other) for voter, other in self.proposals
                              if other is not turn or all(voter is not peer for peer in deaf)]
        for link in self.links_of(turn):
            link.results += [turn, turn.number] if self.mutation == "proposal_is_a_vote" else [turn]

    def accept(self, voter: Node, turn: Turn) -> None:
        super().accept(voter, turn)
        for link in self.links_of(turn) if voter.turn is turn else ():
            link.results.append(turn.number)

    def end_turn(self, node: Node) -> None:
        turn = node.turn
        super().end_turn(node)
        if turn and not node.turn and node.right != turn.number.next():
            self.aborted.update(run for _, run in turn.executions)
            self.cases["an abort after the reply"] += any(run.request in self.learned for _, run in turn.executions)

    def take_result(self, node: Node, link: Link) -> None:
        message = link.results[0]
        if isinstance(message, Turn):
            link.proposed = message
        elif isinstance(message, Number):
            link.vote = message
        elif message.step in self.learned:
            self.cases["a later unknown" if message.outcome == "unknown" else "a later result"] += 1
            if message.outcome == "unknown" and self.mutation == "obeys_later_unknown":
                node.waiting.append(message.step)
        else:
            super().take_result(node, link)
            return
        del link.results[0]

    def learn(self, node: Node, link: Link) -> None:
        turn, (number, log) = link.proposed, node.accepted
        if not turn or not link.vote or (link.vote != turn.number and self.mutation != "message_of_any_number"):
            return
        if number < turn.number and self.mutation != "origin_needs_no_vote":
            return
        link.proposed = None
        if number > turn.number and self.mutation != "origin_takes_later_value":
            self.cases["another value"] += 1
            return
        node.staged = max(node.staged, log if number >= turn.number else turn.log, key=len)
        link.learned += [Result(run.request, run, len(turn.log)) for source, run in turn.executions if source is link]
        self.cases["a turn without writes"] += not any(run.has_effect for _, run in turn.executions)

    def reply(self, node: Node, link: Link) -> None:
        while link.learned and (link.learned[0].length <= len(node.log) or self.mutation == "replies_without_merging"):
            step, run, _ = link.learned.pop(0)
            if step in link.open_steps and isinstance(run, Execution):
                link.open_steps.remove(step)
                self.answer(step, run)
                self.learned.add(step)
                is_refusal = step.amount == CHARGE and not run.has_effect and run.balance == 0
                self.cases.update({"a write": run.has_effect, "a refusal": is_refusal,
                                   "a reply after an abort": run in self.aborted})

    def begin_turn(self, node: Node) -> None:
        super().begin_turn(node)
        for peer in self.nodes * self.random.randrange(3):  # or most turns would end before an origin hears of them
            self.deliver(peer)

    def recall(self, link: Link) -> None:
        self.cases["a recall before the merge"] += any(result.step in link.open_steps for result in link.learned)
        super().recall(link)

    def deliver(self, node: Node) -> None:
        links = [link for link in self.current.values() if link.origin == node.index]
        for _ in range(self.random.randint(1, 3)):
            self.vote(node)
            super().deliver(node)
            for link in links:
                self.learn(node, link)
        if self.random.random() < 0.7:
            node.log = max(node.log, node.staged, key=len)
        for link in links:
            self.reply(node, link)

    def answer(self, request: Request, answer: Execution | str) -> None:
        """The client keeps the first answer."""
        if not request.answer:
            super().answer(request, answer)
        elif self.mutation != "obeys_later_unknown":
            self.faults.append("a step is answered twice")


def check(log: Log, requests: list[Request]) -> str | None:
    """What an application expects. An UNCONFIRMED step precedes every request that is sent later, or has no effect."""
    ids, latest_start = set(), 0
    for execution in log:
        request = execution.request
        is_reply = request.answer == execution
        if (execution.has_effect or is_reply) and request.end < latest_start:
            return "a step takes effect after its answer"
        if is_reply:
            latest_start = max(latest_start, request.start)
        if not execution.has_effect:
            continue
        if request.answer == "NOREPLICAS":
            return "a step takes effect despite NOREPLICAS"
        if isinstance(request.answer, Execution) and request.answer in log[:log.index(execution)]:
            return "a refused step takes effect"
        if request.id in ids:
            return "an id takes effect twice"
        ids.add(request.id)
    is_lost = any(isinstance(request.answer, Execution) and request.answer not in log for request in requests)
    return "an acknowledged step is lost" if is_lost else None


def failure_of(world: World) -> str | None:
    world.run(600)
    return world.faults[0] if world.faults else check(world.nodes[0].log, world.requests)


def failure(seed: int, mutation: str = "") -> str | None:
    return failure_of(World(seed, mutation))


def learning_failure(seed: int, mutation: str = "") -> str | None:
    return failure_of(LearningWorld(seed, mutation))


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = sum(bool(failure(seed, *sys.argv[2:3]) or learning_failure(seed, *sys.argv[2:3])) for seed in range(count))
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
