#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of forwarded pipelines and budget reads (docs/internals/STRICT.md): pipelines.py [histories] [mutation].

Two connections to one node stream steps and reads on two budgets and a limit, and that node forwards them to either of
two runners. A third connection runs its steps on a node of its own. A hold may cover both budgets, but its release
names only the first. The oracle sees only what the clients have sent and were told.

The model builds on the result of forwarding.py: a permit holds for one turn, and a later turn decides an earlier one
for good. So turns are atomic here, and a failed one has happened or not. It leaves out the expiry of holds.

Two mutations strengthen the oracle instead of weakening a rule, and show what a step that runs again does not keep:
`expects_order_of_all_keys` and `expects_available_of_replays`."""
import random
import sys
from dataclasses import dataclass, field
from typing import NamedTuple

BUDGETS = ("a", "b")
LIMIT = "limit"
REQUESTS = 24
WITHOUT_RECORD = ("read", "refused", "limited")
# Each with a seed that it fails.
MUTATIONS = {"no_marks": 47, "reads_leave_no_mark": 47, "refusals_leave_no_mark": 113, "limited_leaves_no_mark": 48,
             "no_id_marks": 70, "marks_first_budget": 113, "keeps_oldest_mark": 285, "prunes_marks_after_turn": 47,
             "prunes_one_mark_more": 1235, "ignores_unnamed_budgets": 1116, "ignores_further_budgets": 442,
             "ignores_limits": 1724, "follows_marked_step": 57, "follows_failed_step": 176, "follows_declined_step": 17,
             "follows_failed_turn": 98, "follows_unsent_step": 84, "follows_recalled_step": 1,
             "follows_on_another_link": 64, "names_predecessor": 9, "ended_is_answered": 0, "passes_local_step": 16,
             "lost_result_without_recall": 1363, "runs_again_in_any_order": 0, "noreplicas_for_followers": 12,
             "unconfirmed_reads": 7, "expects_order_of_all_keys": 686, "expects_available_of_replays": 11}


class Step(NamedTuple):
    kind: str
    budgets: tuple[str, ...]
    id: int
    has_limit: bool = False  # a charge or a reservation takes one from the limit, and a release gives one back


class Reply(NamedTuple):
    state: str
    available: int = 0  # of the first budget


class Record(NamedTuple):
    id: int
    state: str
    held: tuple[str, ...] = ()


class Data(NamedTuple):
    """What the region stores. Every amount is 1."""
    left: tuple[int, ...]  # of each budget, and then of the limit
    records: frozenset[Record] = frozenset()

    def record(self, step: Step) -> Record | None:
        return next((record for record in self.records if record.id == step.id), None)

    def available(self, key: str) -> int:
        return self.left[(*BUDGETS, LIMIT).index(key)]

    def unnamed_budgets(self, step: Step) -> set[str]:
        record = self.record(step)
        return set(record.held) - set(step.budgets) if record else set()

    def keys(self, step: Step) -> set[str]:
        return {*step.budgets, *self.unnamed_budgets(step), *([LIMIT] if step.has_limit else [])}

    def run(self, step: Step) -> tuple["Data", Reply]:
        record, before = self.record(step), self.available(step.budgets[0])
        if step.kind == "read":
            return self, Reply("read", before)
        if record and not (step.kind == "release" and record.held):
            return self, Reply(record.state, before)
        limits = (LIMIT,) if step.has_limit else ()
        if step.kind == "topup":
            state, keys, change = "credited", step.budgets, 1
        elif step.kind == "release":
            state, keys, change = "released", record.held + limits if record else (), 1
        elif any(self.available(budget) < 1 for budget in step.budgets):
            return self, Reply("refused", before)
        elif limits and self.available(LIMIT) < 1:
            return self, Reply("limited", before)
        else:
            state, keys, change = "held" if step.kind == "reserve" else "charged", step.budgets + limits, -1
        left = tuple(self.available(key) + change * (key in keys) for key in (*BUDGETS, LIMIT))
        written = Record(step.id, state, step.budgets if state == "held" else ())
        after = Data(left, self.records - {record} | {written})
        return after, Reply(state, after.available(step.budgets[0]))


@dataclass(eq=False)
class Request:
    step: Step
    connection: int
    start: int
    end: int = sys.maxsize
    reply: Reply | None = None
    is_disturbed: bool = False  # a recall or a failed turn has met it
    # While it is forwarded:
    number: int = 0
    pipeline: int = 0  # 0: it is not a follower
    link: "Link | None" = None
    outcome: Reply | str = ""  # or "returned" or "unknown"
    has_ended: bool = False


class Permit(NamedTuple):
    after: int
    ended: int
    request: Request | None


@dataclass(eq=False)
class Link:
    permits: list[Permit] = field(default_factory=list)  # in flight
    results: list[tuple[Request, Reply | str]] = field(default_factory=list)  # in flight
    # The runner's:
    queue: list[Request] = field(default_factory=list)
    after: int = -1
    broken: int = 0
    marks: dict[str | int, int] = field(default_factory=dict)  # the latest step that marked a budget, limit or id


@dataclass
class Connection:
    index: int
    unanswered: list[Request] = field(default_factory=list)
    pipeline: int = 0
    reserved: list[Step] = field(default_factory=list)


class World:
    def __init__(self, seed: int, mutation: str):
        self.random, self.mutation, self.time = random.Random(seed), mutation, 0
        self.initial = self.data = Data(tuple(self.random.randrange(3) for _ in (*BUDGETS, LIMIT)))
        self.turns = 0
        self.requests: list[Request] = []
        self.connections = [Connection(index) for index in range(3)]
        self.links = [Link(), Link()]  # as their runners see them
        # The origin's:
        self.current = list(self.links)
        self.chosen, self.last_used = 0, self.links[0]
        self.open: list[Request] = []
        self.submitted = self.routed = self.ended = self.last_sent = self.broken = 0

    # --- Clients ---

    def new_step(self, connection: Connection) -> Step:
        kind = self.random.choice(("charge", "charge", "topup", "read", "reserve", "release"))
        budgets, has_limit = tuple(self.random.sample(BUDGETS, 2)), self.random.random() < 0.4
        earlier = [request.step for request in self.requests if request.connection == connection.index]
        if earlier and self.random.random() < 0.1:
            return self.random.choice(earlier[-3:])
        if kind == "release" and connection.reserved:
            hold = connection.reserved.pop(self.random.randrange(len(connection.reserved)))
            return Step(kind, hold.budgets[:1], hold.id, has_limit)
        if kind in ("topup", "read"):
            return Step(kind, budgets[:1], self.time)
        if kind == "charge":
            return Step(kind, budgets[:self.random.choice((1, 1, 2))], self.time, has_limit)
        connection.reserved.append(Step("reserve", budgets[:self.random.choice((1, 2, 2))], self.time, has_limit))
        return connection.reserved[-1]

    def send(self) -> None:
        if len(self.requests) >= REQUESTS:
            return
        connection = self.random.choices(self.connections, (5, 1, 2))[0]
        if len(connection.unanswered) < 5:
            request = Request(self.new_step(connection), connection.index, self.time)
            self.requests.append(request)
            connection.unanswered.append(request)
            if connection is not self.connections[-1]:
                self.submit(connection, request)

    def submit(self, connection: Connection, request: Request) -> None:
        earlier = connection.unanswered[:-1]
        if not all(other.number for other in earlier) and self.mutation != "passes_local_step":
            return
        if self.random.random() < 0.03:
            return
        self.submitted = request.number = self.submitted + 1
        is_follower = any(not other.has_ended or self.mutation != "ended_is_answered" for other in earlier)
        if is_follower:
            request.pipeline = earlier[-1].number if self.mutation == "names_predecessor" else connection.pipeline
        else:
            connection.pipeline = request.number
        self.open.append(request)

    def answer(self, request: Request, reply: Reply) -> None:
        request.reply, request.end = reply, self.time
        self.connections[request.connection].unanswered.remove(request)

    def take_answers(self) -> None:
        for connection in self.connections:
            while (waiting := connection.unanswered) and waiting[0].has_ended and isinstance(waiting[0].outcome, Reply):
                self.answer(waiting[0], waiting[0].outcome)

    def run_locally(self) -> None:
        """Runs a connection's next requests in one turn of its own node, which may fail or not begin."""
        waiting = self.random.choice(self.connections).unanswered
        if any(request.number and not request.has_ended for request in waiting):
            return
        batch = []
        for request in waiting[:self.random.choice((1, 5))]:
            if isinstance(request.outcome, Reply):
                break
            batch.append(request)
        if not batch:
            return
        fate = self.random.choices(("chosen", "failed", "no_majority"), (18, 1, 1))[0]
        self.turns += 1  # without a majority, the permits have lapsed in the meantime
        data, replies = self.data, {}
        for request in reversed(batch) if self.mutation == "runs_again_in_any_order" else batch:
            data, replies[request] = data.run(request.step)
        if fate == "chosen" or (fate == "failed" and self.random.random() < 0.5):
            self.data = data
        for request in batch:
            may_have_run = fate == "failed" or request.outcome == "unknown"
            if self.mutation == "noreplicas_for_followers":
                may_have_run = fate == "failed" or (may_have_run and not request.pipeline)
            is_unknown = may_have_run and (request.step.kind != "read" or self.mutation == "unconfirmed_reads")
            error = Reply("UNCONFIRMED" if is_unknown else "NOREPLICAS")
            self.answer(request, replies[request] if fate == "chosen" else error)

    # --- The origin ---

    def note_broken(self, number: int, unless: str) -> None:
        if self.mutation != unless:
            self.broken = max(self.broken, number)

    def route(self) -> None:
        for request in [request for request in self.open if request.number > self.routed]:
            self.routed, link = request.number, self.current[self.chosen]
            if link is not self.last_used:
                self.note_broken(self.last_sent, unless="follows_on_another_link")
            if 0 < request.pipeline <= self.broken:
                request.outcome = "returned"
            elif self.random.random() < 0.03:  # it is too long, or no peer has an offer
                request.outcome = "returned"
                self.note_broken(request.number, unless="follows_unsent_step")
            else:
                request.link, self.last_used, self.last_sent = link, link, request.number
                link.permits.append(Permit(self.turns, self.ended, request))
        self.end_steps()

    def renew_permits(self) -> None:
        for link in self.current:
            if any(request.link is link and not request.outcome for request in self.open):
                link.permits.append(Permit(self.turns, self.ended, None))

    def take_results(self) -> None:
        link = self.random.choice(self.current)
        while link.results and self.random.random() < 0.8:
            request, outcome = link.results.pop(0)
            if request.has_ended:
                continue
            is_lost = isinstance(outcome, Reply) and self.random.random() < 0.03  # for lack of memory
            request.outcome = "unknown" if is_lost else outcome
            if is_lost and self.mutation != "lost_result_without_recall":
                self.recall()
            elif not isinstance(request.outcome, Reply):
                request.is_disturbed |= request.outcome == "unknown"

    def end_steps(self) -> None:
        while self.open and self.open[0].outcome:
            request = self.open.pop(0)
            request.has_ended, self.ended = True, request.number

    def recall(self) -> None:
        for request in self.open:
            request.is_disturbed = True
            request.outcome = "unknown" if request.link and request.outcome != "returned" else "returned"
        if self.open:
            self.note_broken(self.submitted, unless="follows_recalled_step")
        self.routed = self.submitted
        self.end_steps()

    # --- The runners ---

    def deliver(self) -> None:
        link = self.random.choice(self.links)
        while link.permits and self.random.random() < 0.9:
            link.after, ended, request = link.permits.pop(0)
            link.queue = [queued for queued in link.queue if queued.number > ended] + ([request] if request else [])
            pruned = ended + (self.mutation == "prunes_one_mark_more")
            link.marks = {key: number for key, number in link.marks.items() if number > pruned}

    def give_back(self, link: Link, request: Request, outcome: str, unless: str) -> None:
        link.results.append((request, outcome))
        if self.mutation != unless:
            link.broken = max(link.broken, request.number)

    def meets_mark(self, link: Link, data: Data, request: Request) -> bool:
        step, keys = request.step, data.keys(request.step)
        ignored = {"ignores_unnamed_budgets": data.unnamed_budgets(step), "ignores_limits": {LIMIT},
                   "ignores_further_budgets": set(step.budgets[1:])}
        marked: list[str | int] = [*(keys - ignored.get(self.mutation, set())), step.id]
        is_harmless = step.kind in ("read", "charge", "reserve") and data.run(step)[0] is data
        return not is_harmless and any(link.marks.get(key, 0) >= request.pipeline for key in marked)

    def mark(self, link: Link, request: Request, reply: Reply) -> None:
        step = request.step
        spared = {"no_marks": WITHOUT_RECORD, "reads_leave_no_mark": ("read",), "refusals_leave_no_mark": ("refused",),
                  "limited_leaves_no_mark": ("limited",)}
        keys: list[str | int] = [] if self.mutation == "no_id_marks" else [step.id]
        if reply.state in WITHOUT_RECORD and reply.state not in spared.get(self.mutation, ()):
            keys += step.budgets[:1] if self.mutation == "marks_first_budget" else step.budgets
            keys += [LIMIT] if step.has_limit else []
        for key in keys:
            if self.mutation != "keeps_oldest_mark" or key not in link.marks:
                link.marks[key] = request.number

    def run_forwarded(self) -> None:
        link = self.random.choice(self.links)
        if not link.queue or link.after != self.turns:
            return
        self.turns += 1
        data, ran = self.data, []
        count = self.random.choice((1, 2, len(link.queue), len(link.queue)))  # the turn's time may run out
        batch, link.queue = link.queue[:count], link.queue[count:]
        for request in batch:
            if 0 < request.pipeline <= link.broken:
                link.results.append((request, "returned"))
            elif request.pipeline and self.meets_mark(link, data, request):
                self.give_back(link, request, "returned", unless="follows_marked_step")
            elif self.random.random() < 0.03:
                self.give_back(link, request, "returned", unless="follows_failed_step")
            else:
                data, reply = data.run(request.step)
                self.mark(link, request, reply)
                ran.append((request, reply))
        is_chosen = self.random.random() < 0.85
        if is_chosen or self.random.random() < 0.5:
            self.data = data
        for request, reply in ran:
            if is_chosen:
                link.results.append((request, reply))
            else:
                self.give_back(link, request, "unknown", unless="follows_failed_turn")
        if self.mutation == "prunes_marks_after_turn":
            link.marks.clear()

    def disturb(self) -> None:
        index, dice = self.random.randrange(2), self.random.randrange(6)
        link = self.current[index]
        if dice < 2:
            self.recall()
        elif dice < 4:
            self.chosen = index
        elif dice < 5:
            for request in link.queue:
                self.give_back(link, request, "returned", unless="follows_declined_step")
            link.queue = []
        else:  # the link closes, and its runner has not noticed
            self.current[index] = Link()
            self.links = [*self.current, link]
            if any(request.link is link for request in self.open):
                self.recall()

    def run(self, events: int) -> None:
        actions = (self.send, self.route, self.renew_permits, self.deliver, self.run_forwarded, self.take_results,
                   self.take_answers, self.run_locally, self.disturb)
        weights = [weight * self.random.choice((1, 3)) for weight in (3, 6, 3, 8, 8, 3, 4, 4, 1)]
        for action in self.random.choices(actions, weights, k=events):
            self.time += 1
            action()
        self.recall()
        while any(connection.unanswered for connection in self.connections):
            self.time += 1
            self.take_answers()
            self.run_locally()
        for budget in BUDGETS:
            self.time += 1
            step = Step("read", (budget,), self.time)
            self.requests.append(Request(step, -1, self.time, self.time, self.data.run(step)[1]))


class Oracle:
    """What an application expects: one serial order explains all replies. In it, a request follows those that were
    answered before it was sent, and the earlier ones of its connection. If a recall or a failed turn has met both of
    two requests, that holds only if they share a budget or a limit. A step that was UNCONFIRMED may be left out."""

    def __init__(self, mutation: str):
        self.mutation = mutation
        self.dead_ends: set[tuple[Data, tuple[Request, ...]]] = set()

    def must_follow(self, data: Data, request: Request, earlier: Request) -> bool:
        if earlier.end < request.start:
            return True
        if earlier.connection != request.connection:
            return False
        is_disturbed = earlier.is_disturbed and request.is_disturbed and self.mutation != "expects_order_of_all_keys"
        return not is_disturbed or bool(data.keys(earlier.step) & data.keys(request.step))

    def explains(self, request: Request, reply: Reply) -> bool:
        assert request.reply
        may_be_replay = request.is_disturbed and reply.state not in WITHOUT_RECORD
        if may_be_replay and self.mutation != "expects_available_of_replays":
            return reply.state == request.reply.state
        return reply == request.reply

    def has_order(self, data: Data, left: tuple[Request, ...]) -> bool:
        if not left:
            return True
        if (data, left) in self.dead_ends:
            return False
        for index, request in enumerate(left):
            if any(self.must_follow(data, request, earlier) for earlier in left[:index]):
                continue
            after, reply = data.run(request.step)
            rest, is_unknown = left[:index] + left[index + 1:], request.reply == Reply("UNCONFIRMED")
            if (is_unknown or self.explains(request, reply)) and self.has_order(after, rest):
                return True
            if is_unknown and self.has_order(data, rest):
                return True
        self.dead_ends.add((data, left))
        return False


def failure(seed: int, mutation: str = "") -> str | None:
    world = World(seed, mutation)
    world.run(400)
    if any(request.step.kind == "read" and request.reply == Reply("UNCONFIRMED") for request in world.requests):
        return "a read is UNCONFIRMED"
    requests = tuple(request for request in world.requests if request.reply != Reply("NOREPLICAS"))
    return None if Oracle(mutation).has_order(world.initial, requests) else "no serial order explains the replies"


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = sum(bool(failure(seed, *sys.argv[2:3])) for seed in range(count))
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
