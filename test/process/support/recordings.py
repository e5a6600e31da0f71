# SPDX-License-Identifier: Apache-2.0
"""The files in test/releases, which record_release.py writes. test/releases/README.md describes them."""
import ast
import contextlib
import math
import re
import socket
import tarfile
import time
from pathlib import Path
from typing import NamedTuple

from cluster import PRELOAD, ROOT, Cluster, Node
from power import write_directory
from releases import VERSIONS
from waiting import eventually

RECORDINGS = ROOT / "test" / "releases"
LIBCLOCK = PRELOAD.with_name("libclock.so")
CLUSTER_NAME = "recorded"
PORT = 10931  # below the range of ports.py
# Every recording starts at 2025-01-15T12:00Z by its nodes' clocks, which is in the past on any machine.
START_S = 1_736_942_400
DAY_MS = 86_400_000
# The default retention would delete the recorded meters after two years.
KEEP_METERS = "--meter-day-retention", "36500d"


def format_of(name: str) -> int:
    """The newest format version that a listed release or format commit writes."""
    if name.startswith("format-"):
        return int(name.removeprefix("format-"))
    rows = re.findall(r"^\| (\d+) \| (\d+\.\d+\.\d+) \|", VERSIONS.read_text(), re.MULTILINE)
    return max(int(number) for number, since in rows if version_key(since) <= version_key(name))


def version_key(version: str) -> list[int]:
    return [int(part) for part in version.split(".")]


def has_backups(name: str) -> bool:
    return name != "0.1.0"


def has_strict(name: str) -> bool:
    """Release 0.5.0 has `strict`, but does not store its votes."""
    return name == "0.5.0" or format_of(name) >= 5


def recorded_file(name: str, file: str) -> Path:
    path = RECORDINGS / name / file
    assert path.exists(), f"{path.relative_to(ROOT)} is missing; run ./dev record-release {name} and commit the files"
    return path


def recorded_literal(name: str, file: str):
    return ast.literal_eval(recorded_file(name, file).read_text())


class Clock:
    """The wall clock of the programs that run with `environment`. It starts at `start_s`, or is the real one."""

    def __init__(self, folder: Path, start_s=None, library: Path = LIBCLOCK):
        self.offset_s, self.environment = 0, {}
        if start_s is not None:
            setting = folder / "clock"
            assert library.exists(), f"{library} is missing; run ./dev debug"
            self.offset_s = math.ceil(start_s - time.time())
            setting.write_text(str(self.offset_s))
            self.environment = {"LD_PRELOAD": str(library), "QUIPU_CLOCK_FILE": str(setting),
                                "ASAN_OPTIONS": "verify_asan_link_order=0"}

    def now_ms(self) -> int:
        return int((time.time() + self.offset_s) * 1000)


@contextlib.contextmanager
def nodes_at(cluster: Cluster, hosts: list[str], clock: Clock, *flags: object):
    """Yields stopped nodes that are each other's peers, and has exclusive use of their addresses meanwhile.

    A data directory names its members, so a recording must run at its original addresses. As in ports.py, the
    reservation is an abstract Unix socket."""
    cluster.name = CLUSTER_NAME
    nodes = [Node(cluster, PORT, [], clock.environment, host=host) for host in hosts]
    for node in nodes:
        node.flags = ["--node-id", node.id, "--peers", ",".join(peer.id for peer in nodes if peer is not node),
                      "--cluster", cluster.name, "--data-dir", node.data, "--workers", 2, "--discover", "off", *flags]
    cluster.nodes += nodes
    with socket.socket(socket.AF_UNIX) as reservation:
        eventually(lambda: reservation.bind(f"\0quipu-test-host-{hosts[0]}") is None, 300, f"{hosts[0]} is free")
        try:
            yield nodes
        finally:
            for node in cluster.nodes:  # also a restored node dials these addresses
                if node.alive:
                    node.kill()


class Recording(NamedTuple):
    nodes: list[Node]  # stopped, with the recorded directories
    replicas: list[str]  # the replica IDs under which they have started
    backup: Path
    clock: Clock
    expected: dict  # as stored_values.read returns it, without the keys that have expired by `clock`


def unpack(archive: Path, nodes: list[Node], backup: Path) -> None:
    directories: dict[str, dict[str, bytes]] = {node.host: {} for node in nodes}
    with tarfile.open(archive, "r|xz") as tar:
        for member in tar:
            content = tar.extractfile(member).read()
            if member.name == backup.name:
                backup.write_bytes(content)
            else:
                host, file = member.name.split("/")
                directories[host][file] = content
    for node in nodes:
        write_directory(node.data, directories[node.host])


@contextlib.contextmanager
def open_recording(cluster: Cluster, name: str, scenario: str, when: str, *flags: object):
    """With `when` as "then", the nodes' clock continues from the end of the recording. With "now" it is real."""
    facts, backup = recorded_literal(name, f"{scenario}.txt"), cluster.folder / "backup.tar"
    with nodes_at(cluster, facts["hosts"], Clock(cluster.folder), *KEEP_METERS, *flags) as nodes:
        unpack(recorded_file(name, f"{scenario}.tar.xz"), nodes, backup)
        clock = Clock(cluster.folder, {"then": facts["end_s"], "now": None}[when])  # after any wait for the addresses
        for node in nodes:
            node.environment = clock.environment
        expected = {key: (value, expiry) for key, (value, expiry) in facts["expected"].items()
                    if expiry == -1 or expiry > clock.now_ms()}
        yield Recording(nodes, facts["replicas"], backup, clock, expected)
