# SPDX-License-Identifier: Apache-2.0
"""Random histories in which nodes restart with another name, data directory or region.

Each node lists all others in --peers. No timer removes a running node, and a name is forgotten only by a node that
knows its replacement.
"""
from dataclasses import replace

from .histories import Step, World
from .protocol import Acceptor, Configuration, Node

REGIONS = ("", "east", "west")


class IdentityWorld(World):
    def __init__(self, seed: int, mutation: str, founders: int = 0):
        super().__init__(seed, mutation, founders)
        self.copies: dict[int, Node] = {}
        self.target_region = "east"

    # --- Names and directories ---

    def copy(self, name: int, _: int) -> None:
        """The node loses power, and starts on a copy of its directory."""
        self.restart(name, name)
        node = self.nodes[name]
        node.unmet = frozenset(self.nodes) - {name}
        if self.mutation != "copy_keeps_token":
            node.token = next(self.tokens)
        if self.mutation == "drops_configuration":
            node.configuration = Configuration()
        if self.mutation == "drops_promise":
            node.acceptor = replace(node.acceptor, promised=0)
        if self.mutation == "drops_value":
            node.acceptor = Acceptor(node.acceptor.promised, floor=node.disk)
        self.journal(node)

    def copy_all(self, *_: int) -> None:
        for name in self.nodes:
            self.copy(name, name)

    def save_copy(self, name: int, _: int) -> None:
        self.copies[name] = replace(self.nodes[name])

    def use_outdated_copy(self, name: int, _: int) -> None:
        if name in self.copies and self.may_lose(name):
            self.nodes[name] = self.copies.pop(name)
            self.copy(name, name)

    def corrupt(self, name: int, _: int) -> None:
        if self.may_lose(name):
            node = self.nodes[name]
            node.disk = frozenset()
            if self.mutation != "corrupt_keeps_value":
                node.journaled = (node.journaled[0], Acceptor(node.journaled[1].promised))
            self.copy(name, name)

    def rename(self, name: int, _: int) -> None:
        new, self.next_name = self.next_name, self.next_name + 1
        node = self.nodes[new] = self.nodes.pop(name)
        self.group = [new if other == name else other for other in self.group]
        self.copy(new, new)
        node.members = node.members - {name} | {new}
        if self.mutation == "rename_keeps_seat":
            node.forgotten |= {name}
        else:
            node.forced_out |= {name}
        for other in self.nodes.values():  # --peers has addresses, which stay
            if name in other.unmet:
                other.unmet = other.unmet - {name} | {new}

    def rename_all(self, *_: int) -> None:
        for name in list(self.nodes):
            self.rename(name, name)

    def meet(self, *_: int) -> None:
        for name in self.group:
            self.gossip_with_all(name, name)

    def meet_and_forget(self, *_: int) -> None:
        self.meet()
        for name in self.group:
            self.forget(name, name)

    # --- Regions ---

    def set_region(self, region: str, *names: int) -> None:
        for name in names:
            self.restart(name, name)
            node = self.nodes[name]
            node.region_setting = region
            if self.mutation == "moves_at_once":
                node.configuration, node.acceptor = Configuration(region=region), Acceptor(floor=node.disk)
            if self.mutation == "moving_node_loses_token":
                node.token = next(self.tokens)

    def start_empty(self, name: int, region: str) -> None:
        none = Configuration(region=region)
        self.nodes[name] = Node(next(self.tokens), frozenset({name}), none, unmet=frozenset(self.nodes) - {name},
                                region_setting=region, journaled=(none, Acceptor()))

    def roll_without_disk(self, name: int, peer: int) -> None:
        if name != peer and self.may_lose(name) and name in dict(self.nodes[name].configuration.voters):
            self.start_empty(name, self.target_region)
            self.gossip(name, peer)
            self.journal(self.nodes[name])

    def roll(self, *_: int) -> None:
        """The next restart of a rolling change of --region."""
        remaining = [name for name, node in self.nodes.items() if node.region_setting != self.target_region]
        self.set_region(self.target_region, *remaining[:1])

    def roll_group(self, *_: int) -> None:
        self.set_region(self.target_region, *self.group)

    def change_target_region(self, *_: int) -> None:
        self.target_region = self.random.choice(REGIONS)

    # --- Histories ---

    def recovers(self) -> bool:
        """The region also takes the name that all its nodes were given."""
        if not super().recovers():
            return False
        settings = {node.region_setting for node in self.nodes.values()}
        return len(settings) > 1 or self.nodes[self.group[0]].configuration.region in settings

    def faults(self) -> tuple[Step, ...]:
        return (self.restart, self.lose_disk, self.join, self.copy, self.copy_all, self.save_copy, self.corrupt,
                self.use_outdated_copy, self.rename, self.rename_all, self.forget, self.change_target_region,
                self.roll_without_disk,
                *(self.roll, self.roll_group, self.meet, self.meet_and_forget, self.heal, self.heal) * 2)

    def heal(self, *_: int) -> None:
        self.group = sorted(self.nodes)
        self.meet_and_forget()

    def fault_weight(self) -> float:
        return self.random.choice((0, 0, 1, 4))
