# SPDX-License-Identifier: Apache-2.0
"""Scripted histories in which node 0 runs the steps of node 1."""
from typing import Callable

from .origins import Forward, OriginIdentityWorld
from .protocol import Node
from .scripts import Script

RUNNER, ORIGIN = 0, 1


class OriginScript(Script, OriginIdentityWorld):
    def __init__(self, mutation: str, voters: int):
        super().__init__(mutation, voters)
        self.origins = ()

    def propose(self, *voters: int) -> None:
        """The runner begins a turn with the origin's steps. These nodes accept it, but do not sync their votes yet."""
        self.origins = (ORIGIN,)
        self.begin(RUNNER, RUNNER)
        self.origins = ()
        for voter in voters:
            self.deliver(self.sent[-1], voter)

    def settle(self, *synced: int) -> None:
        for name in synced:
            self.sync(self.process(name))
        for forward in self.forwards:
            self.attend(forward)

    def reply(self) -> Forward:
        self.probe(RUNNER, *self.nodes)
        self.propose(RUNNER, ORIGIN)
        self.settle(RUNNER, ORIGIN)
        self.is_available = self.forwards[-1].is_open_reply()
        return self.forwards[-1]

    def runner_aborts_after_the_reply(self) -> None:
        self.abort(self.reply())
        self.turn(RUNNER, RUNNER, 2)

    def both_lose_power_after_the_reply(self) -> None:
        self.reply()
        self.restart_group(2, 2)
        self.turn(2, ORIGIN, 2)

    def voters_change_after_the_reply(self) -> None:
        self.abort(self.reply())
        self.probe(2, RUNNER, 2)
        self.change(2, (2,), RUNNER, 2)
        self.turn(2, 2)

    def merge_is_late(self) -> None:
        self.probe(RUNNER, 0, 1, 2)
        self.propose(RUNNER, ORIGIN)
        self.settle(RUNNER)
        self.sync(self.process(ORIGIN))
        self.learn(self.forwards[-1])
        self.answer(self.forwards[-1])

    def runner_loses_its_vote(self) -> None:
        self.probe(RUNNER, 0, 1, 2)
        self.propose(RUNNER, ORIGIN)
        self.settle(ORIGIN)
        self.restart(RUNNER, RUNNER)
        self.turn(2, RUNNER, 2)

    def runner_loses_its_second_vote(self) -> None:
        self.reply()
        self.advance(RUNNER, RUNNER)
        self.propose(RUNNER, ORIGIN)
        self.settle(ORIGIN)
        self.restart(RUNNER, RUNNER)
        self.turn(2, RUNNER, 2)

    def origin_loses_its_vote(self) -> None:
        self.probe(RUNNER, 0, 1, 2)
        self.propose(RUNNER, ORIGIN)
        self.settle(RUNNER)
        self.restart(ORIGIN, ORIGIN)
        self.turn(2, ORIGIN, 2)

    def origin_misses_the_proposal(self) -> None:
        self.probe(RUNNER, 0, 1, 2)
        self.propose(RUNNER)
        self.settle(RUNNER)
        self.turn(2, ORIGIN, 2)

    def read_is_overtaken(self) -> None:
        """The origin refuses the proposal, since it has accepted a write under a higher ballot."""
        self.probe(RUNNER, 0, 1, 2)
        self.turn(2, ORIGIN, 2)
        self.write_odds = 0
        self.propose(RUNNER, ORIGIN)
        self.settle(RUNNER, ORIGIN)

    def other_three_of_five_go_on(self) -> None:
        self.probe(RUNNER, *self.nodes)
        self.propose(RUNNER, ORIGIN)
        self.settle(RUNNER, ORIGIN)
        self.turn(2, 2, 3, 4)

    def origin_has_forgotten_a_vote(self) -> None:
        self.probe(RUNNER, 0, 1, 2)
        self.turn(2, ORIGIN, 2)
        self.lose_disk(ORIGIN, 2)
        self.propose(RUNNER, ORIGIN)
        self.settle(RUNNER, ORIGIN)

    def origin_is_no_voter(self) -> None:
        self.seat(0, 2, 3)
        self.propose(RUNNER, ORIGIN)
        self.settle(RUNNER, ORIGIN)
        self.turn(2, 2, 3)

    def another_cluster_uses_the_number(self) -> None:
        """The origin joins a cluster whose configuration prevails, and accepts a value with the same number there."""
        self.probe(RUNNER, RUNNER, 2)
        self.nodes[3] = Node(next(self.tokens), frozenset({0, 1, 3}))
        for name in ORIGIN, 3:
            self.install(self.nodes[name], self.configuration_of(2, (0, 1, 3)))
        for _ in range(3):
            self.phase(3, ORIGIN, 3)
        self.write_odds = 0
        self.propose(RUNNER)
        self.settle(RUNNER)


# Each with its number of nodes.
ORIGIN_SCRIPTS = {
    OriginScript.runner_aborts_after_the_reply: 3, OriginScript.both_lose_power_after_the_reply: 3,
    OriginScript.voters_change_after_the_reply: 3, OriginScript.runner_loses_its_vote: 3,
    OriginScript.runner_loses_its_second_vote: 3, OriginScript.origin_loses_its_vote: 3,
    OriginScript.read_is_overtaken: 3, OriginScript.merge_is_late: 3,
    OriginScript.other_three_of_five_go_on: 5, OriginScript.origin_has_forgotten_a_vote: 3,
    OriginScript.origin_is_no_voter: 4, OriginScript.another_cluster_uses_the_number: 3,
    OriginScript.origin_misses_the_proposal: 3,
}


def is_origin_script_right(history: Callable[[OriginScript], None], mutation: str) -> bool:
    script = OriginScript(mutation, ORIGIN_SCRIPTS[history])
    history(script)
    return script.is_available and script.recovers() and script.is_serializable()
