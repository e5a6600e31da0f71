# SPDX-License-Identifier: Apache-2.0
"""The rules of the level strict: voters, acceptors and proposers."""
import itertools
import random
from dataclasses import dataclass, field, replace
from typing import Iterable, Optional

BALLOT = 1000  # a proposal number is a multiple of this, plus the turn
VOTERS_MAX = 5

Writes = frozenset[int]
Names = frozenset[int]


@dataclass(frozen=True)
class Configuration:
    number: int = 0                    # 0: there is none yet
    voters: tuple[tuple[int, int], ...] = ()  # names and tokens
    region: str = ""
    successor: Optional[str] = None    # of a forward: the region's next name
    is_founding: bool = False          # of an electorate: the voters are the members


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
    foreign: tuple[Configuration, ...] = ()  # the latest under each other name of the region
    forced_out: Names = frozenset()    # by an operator, or by a rename
    forgotten: Names = frozenset()     # former members, which gossip does not bring back
    unmet: Names = frozenset()         # those of --peers that it has yet to reach
    region_setting: str = ""           # the node is moving if its configuration has another region
    held: Writes = frozenset()
    disk: Writes = frozenset()
    acceptor: Acceptor = Acceptor()
    journaled: tuple[Configuration, Acceptor] = (Configuration(), Acceptor())
    journaled_foreign: tuple[Configuration, ...] = ()
    highest: int = 0
    chosen: int = 0                    # it may use the number after this one; 0: it needs a ballot
    round: Optional[Round] = None

    def known(self, region: str) -> Configuration:
        known = self.configuration, *self.foreign
        return next((c for c in known if c.region == region), Configuration(region=region))


def without_tokens(names: Names) -> tuple[tuple[int, int], ...]:
    return tuple((name, 0) for name in sorted(names))


class Protocol:
    def __init__(self, seed: int, mutation: str, founders: int = 0):
        self.random, self.mutation = random.Random(seed), mutation
        self.tokens = itertools.count(1)
        names = frozenset(range(founders or self.random.choice((1, 2, 3, 3, 3, 4, 5, 5))))
        self.nodes = {name: Node(next(self.tokens), names) for name in names}
        self.write_odds, self.own_vote_odds, self.suggest_odds = (1, 0, 0) if founders else (0.7, 0.8, 0.3)
        self.next_name, self.stall_odds = len(names), self.random.choice((0, 0.1, 0.3))
        self.group, self.delivery_odds = sorted(names), 0.85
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

    def configuration_of(self, number: int, names: Iterable[int], region: str = "") -> Configuration:
        return Configuration(number, tuple((name, self.nodes[name].token) for name in sorted(names)), region)

    def is_gone(self, node: Node, name: int) -> bool:
        if self.mutation == "marked_member_is_gone":
            return name in node.forced_out
        return name not in node.members and (name in node.forced_out or self.mutation == "removal_overrides")

    def members_named(self, node: Node, region: str) -> Names:
        return frozenset(name for name in node.members & set(self.nodes) if self.nodes[name].region_setting == region)

    def has_abandoned(self, name: int, token: int, region: str) -> bool:
        """Whether the node of a seat reports another region and another token."""
        if name not in self.group or name not in self.nodes or token == 0:
            return False
        node = self.nodes[name]
        return node.configuration.region != region and (node.token != token or self.mutation == "region_ends_seat")

    def founders(self, node: Node) -> Names:
        if self.mutation in ("moves_at_once", "empty_node_moves_at_once", "ignores_forward"):
            return self.members_named(node, node.configuration.region)
        return node.members

    def electorate(self, node: Node) -> Configuration:
        """If there are no voters, or all are gone, the members vote."""
        current = node.configuration
        if all(self.is_gone(node, name) for name, _ in current.voters):
            return Configuration(current.number, without_tokens(self.founders(node)), current.region, is_founding=True)
        if self.mutation == "members_are_voters":
            return replace(current, voters=tuple(voter for voter in current.voters if voter[0] in node.members))
        return current

    def is_quorum(self, node: Node, configuration: Configuration, r: Round) -> bool:
        """A voter with another token may have lost its history."""
        intact = lost = missing = 0
        for name, token in configuration.voters:
            if self.has_abandoned(name, token, configuration.region):
                continue
            if name not in r.replies:
                missing += not self.is_gone(node, name)
            elif r.replies[name][0] == token or (self.mutation == "empty_disk_votes" and token != 0):
                intact += 1
            else:
                lost += 1
        if (self.mutation == "lost_voters_add_up" and intact > 0
                or self.mutation == "majority_founds" and configuration.is_founding):
            intact += lost
        if 2 * intact + (lost > 0 or self.mutation == "half_suffices") > len(configuration.voters):
            return len(configuration.voters) > 1 or not node.unmet or self.mutation == "sole_voter_ignores_peers"
        if missing > 0 or intact + lost == 0 and self.mutation == "stop_needs_a_seat":
            return False
        return configuration != r.electorate or r.value is not None or self.has_heard_enough(node, r, intact)

    def has_heard_enough(self, node: Node, r: Round, intact: int) -> bool:
        """In phase 1, a quorum that is no majority needs all members, since one may have voted under another name."""
        if intact == 0:
            has_heard_all = self.founders(node) <= set(r.replies) or self.mutation == "ignores_members"
            return bool(r.replies) and has_heard_all and (not node.unmet or self.mutation == "ignores_peers")
        awaited = node.members & set(self.group) if self.mutation == "awaits_only_connected" else node.members
        return awaited <= set(r.replies) or self.mutation == "one_intact_suffices"

    def switch(self, node: Node, configuration: Configuration) -> None:
        node.foreign = tuple(c for c in (node.configuration, *node.foreign) if c.region != configuration.region)
        node.configuration, node.chosen, node.round = configuration, 0, None
        node.acceptor = replace(node.acceptor, stop=None)
        if self.mutation != "keeps_old_value":
            node.acceptor = replace(node.acceptor, accepted=0, write=None)

    def install(self, node: Node, *configurations: Configuration) -> None:
        """Keeps the latest configuration under each name, and then follows the forwards."""
        for new in configurations:
            old = node.known(new.region)
            if (new.number, len(new.voters), new.voters) <= (old.number, len(old.voters), old.voters):
                continue
            if new.region == node.configuration.region:
                self.switch(node, new)
            else:
                node.foreign = (new, *(c for c in node.foreign if c != old))
        for _ in node.foreign:
            region = node.configuration.successor
            if region is not None and (region == node.region_setting or self.mutation != "ignores_forward"):
                self.switch(node, node.known(region))

    def learn_stop(self, node: Node, region: str, stop: Configuration) -> None:
        self.install(node, stop)
        if stop.region != region and self.mutation == "leaves_no_forward":
            self.switch(node, stop)
        elif stop.region != region:
            self.install(node, Configuration(stop.number, region=region, successor=stop.region))

    def hear(self, name: int, peer: int) -> None:
        """An announcement. A node without voters learns from its seat that it is moving."""
        node, source = self.nodes[name], self.nodes[peer]
        self.install(node, source.configuration, *source.foreign)
        other = node.known(source.configuration.region)
        if other.region != node.configuration.region == node.region_setting and self.electorate(node).is_founding:
            if name in set(dict(other.voters)) - node.forced_out and self.mutation != "empty_node_moves_at_once":
                self.switch(node, other)

    def gossip(self, name: int, peer: int) -> None:
        node, source = self.nodes[name], self.nodes[peer]
        self.hear(name, peer)
        if not source.forced_out <= node.forced_out:  # the marks are part of the configuration's record
            node.forced_out |= source.forced_out
            self.journal(node)
        node.forgotten |= source.forgotten
        if node.configuration.number > 0 or not self.has_removed_founder:
            node.members = (node.members | source.members) - node.forgotten
        if peer in node.unmet and self.mutation != "meets_without_catching_up":
            self.replicate(name, peer)
            node.disk = node.held
        node.unmet -= node.forgotten | {peer}

    def gossip_with_all(self, name: int, _: int) -> None:
        for peer in self.group:
            self.gossip(peer, name)

    def suggest(self, node: Node) -> Optional[Configuration]:
        if self.suggestion:
            return self.suggestion
        number, region = node.configuration.number + 1, node.configuration.region
        if node.region_setting != region and self.mutation != "never_renames":
            if self.members_named(node, node.region_setting) == node.members or self.mutation == "one_node_renames":
                region = node.region_setting
                number = 1 if self.mutation == "renames_with_number_one" else max(number, node.known(region).number + 1)
        if self.electorate(node).is_founding or region != node.configuration.region:
            number = 1 if self.mutation == "founds_with_number_one" else number
            return self.configuration_of(number, sorted(self.founders(node) & set(self.nodes))[:VOTERS_MAX], region)
        if self.random.random() >= self.suggest_odds:
            return None
        names = self.random.choice((self.group, sorted(self.nodes)))
        if self.random.random() < 0.6:
            names = self.random.sample(names, self.random.randint(1, len(names)))
        return self.configuration_of(number, names[:VOTERS_MAX], region)

    # --- Acceptors ---

    def journal(self, node: Node) -> None:
        is_lost = self.mutation == "configuration_not_synced"
        node.journaled = (node.journaled[0] if is_lost else node.configuration, node.acceptor)
        node.journaled_foreign = () if self.mutation == "forward_not_synced" else node.foreign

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
        is_alone = node.members == {name} and node.configuration.voters == ((name, node.token),)
        if is_alone and number > node.acceptor.promised and self.mutation != "sole_voter_drops_write":
            self.publish(node, write)
            node.disk, write = node.held, None
            node.acceptor = replace(node.acceptor, floor=node.held)  # it answers no peer before its own vote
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
        if r.electorate.is_founding and self.mutation == "founding_ignores_value":
            write = None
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
            self.learn_stop(node, r.electorate.region, stop)
        elif stop:
            self.learn_stop(self.nodes.get(stop.voters[0][0], node), r.electorate.region, stop)
        if r.turn:
            self.acknowledged.append(r.turn)

    def exchange(self, name: int, _: int) -> None:
        r = self.nodes[name].round
        for peer in self.group if r else ():
            if r and self.random.random() < self.delivery_odds:
                self.hear(peer, name)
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
