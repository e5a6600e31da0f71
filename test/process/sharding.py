# SPDX-License-Identifier: Apache-2.0
"""Sharded clusters for the tests: `start_shards(cluster, 3, 2)` gives three shards of two nodes each."""
import binascii
import itertools
from pathlib import Path
from typing import Iterator, NamedTuple, Sequence, Union

from cluster import Cluster, Node, wait_mesh
from waiting import eventually

SLOTS = 16384


def slot_of(key: Union[str, bytes]) -> int:
    """As in the Redis Cluster specification."""
    key = key.encode() if isinstance(key, str) else key
    tag, closed, _ = key.partition(b"{")[2].partition(b"}")
    return binascii.crc_hqx(tag if closed and tag else key, 0) % SLOTS


class Shard(NamedTuple):
    first: int
    last: int
    nodes: list[Node]

    def owns(self, key: Union[str, bytes]) -> bool:
        return self.first <= slot_of(key) <= self.last

    def keys(self, prefix: str = "k") -> Iterator[str]:
        """Endless names that this shard owns. The prefix must have no hash tag."""
        return (key for key in (f"{prefix}{number}" for number in itertools.count()) if self.owns(key))

    def key(self, prefix: str = "k") -> str:
        return next(self.keys(prefix))

    def primary(self) -> Node:
        """Do not call it while a node is frozen."""
        def find() -> Node:
            found = [node for node in self.nodes if node.alive and node.members()[node.id].get("primary")]
            assert len(found) == 1, [node.id for node in found]
            return found[0]
        return eventually(find, 10, f"shard {self.first}-{self.last} has one primary")


def all_nodes(shards: Sequence[Shard]) -> list[Node]:
    return [node for shard in shards for node in shard.nodes]


def write_shards_file(path: Path, shards: Sequence[Shard]) -> Path:
    path.write_text("".join(f"{shard.first}-{shard.last} {' '.join(node.id for node in shard.nodes)}\n"
                            for shard in shards))
    return path


def new_shards(cluster: Cluster, count: int, size: int, *flags: object, **options) -> list[Shard]:
    """Equal ranges, with nodes that are not started yet. Flags and options are those of Cluster.new."""
    path = cluster.folder / f"shards-{len(cluster.nodes)}.txt"
    shards = [Shard(at * SLOTS // count, (at + 1) * SLOTS // count - 1,
                    [cluster.new("--shards-file", path, *flags, **options) for _ in range(size)])
              for at in range(count)]
    write_shards_file(path, shards)
    return shards


def wait_routes(shards: Sequence[Shard], within: float = 15.0) -> None:
    """Until every running node is synced, and names each shard's members and primary."""
    running = [node for node in all_nodes(shards) if node.alive]

    def agree() -> bool:
        assert all(node.http.get("/readyz/synced").status == 200 for node in running)
        expected = [(shard.primary().id, sorted(node.id for node in shard.nodes)) for shard in shards]
        for node in running:
            known = [(shard["primary"], shard["nodes"]) for shard in node.http.get("/v1/shards").json["shards"]]
            assert known == expected, f"{node.id} knows {known}, not {expected}"
        return True
    eventually(agree, within, "all nodes know all shards")


def run_shards(shards: Sequence[Shard]) -> None:
    for node in all_nodes(shards):
        node.start(wait=False)
    for node in all_nodes(shards):
        node.wait_live()
    for shard in shards:
        wait_mesh(shard.nodes)
    wait_routes(shards)


def start_shards(cluster: Cluster, count: int, size: int, *flags: object, **options) -> list[Shard]:
    shards = new_shards(cluster, count, size, *flags, **options)
    run_shards(shards)
    return shards
