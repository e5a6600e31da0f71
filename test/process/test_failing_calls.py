# SPDX-License-Identifier: Apache-2.0
"""Each system call of the journal fails in turn, in a real server, and then the power goes: what was answered is there.

The simulator does this to the core, with a disk of its own; here it is done to the files that `quipu serve` writes, by
test/preload/power.c. For each phase of a journal's life the first call fails, in the next life the second, and so on
until a life is over before its call came."""
import signal
import socket
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import pytest

from books import count_each
from cluster import QUIPU, Cluster, Node, wait_counts, wait_mesh
from http_client import NoAnswer
from power import PoweredNode, read_directory
from waiting import always, eventually

WORKERS = 3
CALLS = {"create", "reserve", "write", "sync", "rename", "unlink"}
CALLS_MAX = 300  # of a phase: above it something goes round and round
SNAPSHOT_AT_BYTES = 16 << 20
LONG_NAMES = [f"long-{number}-{'l' * 980}" for number in range(100)]


class Tally:
    """What clients sent and were told. Answers come in order and are sums: the last one is the least that must be
    there."""

    def __init__(self, node: Node, shown: Counter):
        self.node, self.least, self.most = node, Counter(shown), Counter(shown)

    def batch(self, names: list[str]) -> bool:
        """One increment of each, pipelined. False: not all were answered."""
        self.most.update(names)
        try:
            with socket.create_connection((self.node.host, self.node.port), 10) as connection:
                connection.sendall("".join(f"INCR {name}\r\n" for name in names).encode())
                with connection.makefile("rb") as replies:
                    return all([self.take(name, replies.readline()) for name in names])
        except OSError:
            return False

    def take(self, name: str, line: bytes) -> bool:
        if line.startswith(b"-"):
            assert b"space" in line, line
            self.most[name] -= 1  # known not to have counted
        if not line.startswith(b":"):
            return False
        self.least[name] = int(line[1:])
        return True

    def check(self) -> None:
        client = self.node.redis()
        names = sorted(self.most)
        shown = [int(value or 0) for value in client.mget(names)]
        client.close()
        wrong = [f"{name[:20]} is {value}, not in {self.least[name]}..{self.most[name]}"
                 for name, value in zip(names, shown) if not self.least[name] <= value <= self.most[name]]
        assert wrong == [], wrong[:5]


class Rig:
    """A node with many lives, beside those of other threads."""

    def __init__(self, folder: Path, durability: str):
        folder.mkdir()
        self.strict = durability == "sync"
        self.cluster = Cluster(folder)
        self.cluster.name = "rigs"  # files go from one to the other; they have no way to meet
        self.powered = PoweredNode(self.cluster, "--durability", durability)
        self.node = self.powered.node

    def start(self) -> bool:
        """False: it ended before it listened."""
        known = len(self.node.log_text())
        self.node.start(wait=False)
        self.node.may_be_dead = True
        eventually(lambda: not self.node.alive or "listening on" in self.node.log_text()[known:], 10, "it starts")
        return self.node.alive

    def assert_ended_well(self) -> None:
        assert self.node.wait_end(1) == 1, self.node.log_tail(5)
        assert self.node.log_lines()[-1].level == "error", self.node.log_tail(5)


class Phase(NamedTuple):
    """Part of a journal's life: the files it begins with, what they show, and what is counted then."""
    files: dict[str, bytes]
    shown: Counter
    fails_at_start: bool
    batches: list[list[str]]
    snapshots: int  # that it sees


class Fault(NamedTuple):
    kind: str
    call: str
    nth: int


COUNT = Fault("COUNT", "any", 0)


def live(rig: Rig, phase: Phase, fault: Fault) -> Counter:
    """A life in which a call fails, and one in which all must be there. Returns the calls that did."""
    node, powered = rig.node, rig.powered
    powered.next_life(phase.files)
    tally = Tally(node, phase.shown)
    if phase.fails_at_start:
        powered.fail_nth(*fault)
    if rig.start():
        if not phase.fails_at_start:
            powered.fail_nth(*fault)
        all(tally.batch(batch) for batch in phase.batches)
        # It did without that call or tried it again, and takes writes; or it has ended.
        eventually(lambda: not node.alive or tally.batch(["after"]), 10, f"writes are taken after {fault}")
        has_come = lambda: fault is not COUNT and powered.struck()
        eventually(lambda: not node.alive or has_come() or
                   node.metric("quipu_snapshots_total") == phase.snapshots, 10, f"the end of the phase, or {fault}")
    struck = powered.struck()
    if not node.alive:
        rig.assert_ended_well()
    powered.mend()
    if rig.strict:
        powered.lose_power(None)
    else:
        node.kill()
    assert rig.start(), f"after {fault} it does not start again:\n{node.log_tail(3)}"
    tally.check()
    assert tally.batch(["alive"])
    node.kill()
    return struck


def assert_all_survived(rigs: list[Rig], phase: Phase, kind: str) -> None:
    """First a life without a fault, to count the calls; then one for each of them, shared out among the rigs."""
    # On a busy machine, one life may split its batches over more commits than most do. So take the median of three.
    calls = sorted((live(rigs[0], phase, COUNT) for _ in range(3)), key=Counter.total)[1]
    wanted = CALLS | {"resize"} if phase.snapshots else CALLS  # what a snapshot replaces is freed in pieces
    assert set(calls) == wanted and calls.total() < CALLS_MAX, calls
    faults = [Fault(kind, call, nth) for call, count in calls.items() for nth in range(1, count + 1)
              if kind != "SHORT" or call == "write"]
    came: list[int] = []
    work, lock = iter(faults), threading.Lock()

    def worker(rig: Rig) -> None:
        while True:
            with lock:
                fault = next(work, None)
            if fault is None:
                return
            came.append(live(rig, phase, fault).total())

    with ThreadPoolExecutor(len(rigs)) as pool:
        list(pool.map(worker, rigs))
    print(f"{kind}: {sum(came)} of {len(faults)} lives had their fault; {dict(calls)}")
    assert sum(came) > 0.8 * len(faults), "lives are not alike"


@pytest.fixture
def rigs(tmp_path, request):
    assert QUIPU.exists(), f"no program at {QUIPU}; run ./dev build"
    made = [Rig(tmp_path / f"rig-{number}", request.param) for number in range(WORKERS)]
    yield made
    for rig in made:
        rig.cluster.discard()


def first_start(_rig: Rig) -> Phase:
    return Phase({}, Counter(), True, [["a"]] * 3, 0)


def next_start(rig: Rig) -> Phase:
    """The second one after a crash: there is a journal, and a spare segment of the life before."""
    assert rig.start()
    names = [f"old-{number}" for number in range(50)]
    count_each(rig.node, names)
    rig.node.kill()
    return Phase(read_directory(rig.node.data), Counter(names), True, [["old-1", "b"]] * 3, 0)


def snapshot(rig: Rig) -> Phase:
    """The journal is about to be long enough for a snapshot: a new segment, the snapshot, the old ones removed."""
    assert rig.start()
    rounds = 0
    while rig.node.metric("quipu_journal_disk_bytes") < SNAPSHOT_AT_BYTES - (150 << 10):
        count_each(rig.node, LONG_NAMES)
        rounds += 1
    assert rig.node.metric("quipu_snapshots_total") == 0
    rig.node.kill()
    shown = Counter({name: rounds for name in LONG_NAMES})
    return Phase(read_directory(rig.node.data), shown, False, [LONG_NAMES] * 4, 1)


@pytest.mark.parametrize("rigs", ["sync"], indirect=True)
@pytest.mark.parametrize("kind", ["EIO", "ENOSPC", "SHORT"])
@pytest.mark.parametrize("phase", [first_start, next_start, snapshot], ids=lambda phase: phase.__name__)
def test_power_goes_after_a_failed_call(rigs, phase, kind):
    """With the power goes all that was not synced. A node that cannot go on ends with status 1 and says why; one that
    was only short of room waits and goes on."""
    assert_all_survived(rigs, phase(rigs[0]), kind)


@pytest.mark.parametrize("rigs", ["async"], indirect=True)
@pytest.mark.parametrize("kind", ["EIO", "ENOSPC"])
def test_process_is_killed_after_a_failed_call(rigs, kind):
    assert_all_survived(rigs, snapshot(rigs[0]), kind)


@pytest.mark.parametrize("durability", ["sync", "async"])
def test_no_room_for_a_write_into_what_was_reserved(cluster, durability):
    """Some file systems want new room for old places. The increment that meets it gets no answer before there is some,
    others are refused at once; reads, the other node and the link go on. Then the one that waited is answered."""
    powered = PoweredNode(cluster, "--durability", durability)
    node = powered.node.start()
    other = cluster.new(peers=[node]).start()
    wait_mesh([node, other])
    node.increment(5)
    wait_counts([node, other], 5)
    powered.fail_nth("ENOSPC+", "write", 1)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(node.new_http(30).post, "/increment", {"increment_count": 100})
        eventually(lambda: node.log_lines("writes are refused"), 5)
        assert node.http.post("/increment", {"increment_count": 1000}).status == 507
        assert node.http.get("/readyz").status == 503 and node.http.get("/livez").status == 200
        assert other.increment(10_000) == 10_005
        always(lambda: not waiting.done() and node.peers() == [other.id] and other.peers() == [node.id], 1)
        assert other.count() == 10_005, "what is not durable has left the node"
        powered.mend()
        answer = waiting.result(10)
    assert answer.status == 200 and answer.json["count"] in (105, 10_105), answer
    wait_counts([node, other], 10_105)
    node.wait_ready()
    if durability == "sync":
        powered.lose_power(None)
    else:
        node.kill()
    node.start()
    if durability == "sync":  # what the other counted was shown when it was written, and may have gone with the power
        assert node.count() in (105, 10_105)
        wait_counts([node], 10_105)
    assert node.count() == 10_105
    assert node.increment(1) == 10_106
    wait_counts([node, other], 10_106)


@pytest.mark.parametrize("durability", ["sync", "async"])
def test_a_disk_that_hangs_does_not_take_the_node_out_of_its_cluster(cluster, durability):
    """Whoever writes waits, and who sent that gets no answer yet. Heartbeats go on, and what peers count is heard."""
    powered = PoweredNode(cluster, "--durability", durability)
    node = powered.node.start()
    other = cluster.new(peers=[node]).start()
    wait_mesh([node, other])
    for _ in range(5):
        node.increment(1)
    wait_counts([node, other], 5)
    with ThreadPoolExecutor(1) as pool:
        with powered.stuck():
            waiting = pool.submit(node.new_http(30).post, "/increment", {"increment_count": 100})
            assert other.increment(10_000) == 10_005
            always(lambda: not waiting.done() and other.peers() == [node.id], 5, "it is heard while its disk hangs")
        assert waiting.result(10).status == 200
    wait_counts([node, other], 10_105)


def test_who_only_reads_does_not_wait_for_a_disk_that_hangs(cluster):
    powered = PoweredNode(cluster, "--workers", "1")
    node = powered.node.start()
    reader, writer = node.redis(), node.redis()
    for number in range(100):  # so the disk is known to be quick, and a worker may wait for it a moment
        writer.incr("written")
        assert writer.get("written") == str(number + 1).encode()
    with ThreadPoolExecutor(1) as pool:
        with powered.stuck():
            waiting = pool.submit(writer.incr, "written")
            eventually(lambda: node.metric("quipu_increments_total") == 101, 5, "the increment was taken")
            for _ in range(100):
                assert reader.get("other") is None
            assert not waiting.done()
        assert waiting.result(10) == 101


def test_a_node_that_is_to_stop_while_a_sync_hangs_answers_what_it_took_and_ends_well(cluster):
    powered = PoweredNode(cluster, "--workers", "1")
    node = powered.node.start()
    writer = node.redis()
    for _ in range(100):
        writer.incr("written")
    with ThreadPoolExecutor(1) as pool:
        with powered.stuck():
            waiting = pool.submit(writer.incr, "written")
            eventually(lambda: node.metric("quipu_increments_total") == 101, 5, "the increment was taken")
            node.process.signal(signal.SIGTERM)
            eventually(lambda: "SIGTERM: stopping" in node.log_text(), 5, "it begins to stop")
            always(lambda: not waiting.done(), 0.5, "nothing is answered that is not on disk")
        assert waiting.result(10) == 101
    assert node.wait_end(10) == 0
    assert node.start().redis().get("written") == b"101"


def is_silent(node: Node) -> bool:
    try:
        return node.new_http(0.3).get("/livez").status != 200
    except NoAnswer:
        return True


def test_a_node_that_is_to_stop_while_its_disk_hangs_ends_with_an_error(cluster):
    """Under `async` the hanging call can be a worker's own."""
    powered = PoweredNode(cluster, "--durability", "async", "--workers", "1")
    node = powered.node.start()
    node.increment(1)

    def hangs_and_is_stopped() -> bool:
        """False: another thread happened to have the journal, so the write was left to that one."""
        with ThreadPoolExecutor(1) as pool, powered.stuck():
            waiting = pool.submit(node.new_http(60).post, "/increment", {})
            if not any(is_silent(node) for _ in range(100)):
                return False
            node.process.signal(signal.SIGTERM)
            assert node.wait_end(25) == 1
            assert waiting.exception(10)
            return True

    assert any(hangs_and_is_stopped() for _ in range(20)), "the worker never waited for the disk"
    assert "shutdown timed out before all writes were durable" in node.log_text()


def test_a_node_does_not_wait_for_the_end_of_a_snapshot_to_stop(cluster):
    """All that clients wrote is durable without it."""
    powered = PoweredNode(cluster, "--durability", "async")
    node = powered.node.start()
    rounds = 0
    with powered.stuck("stuck-snapshot"):
        while not powered.struck():
            count_each(node, LONG_NAMES)
            rounds += 1
        node.process.signal(signal.SIGTERM)
        assert node.wait_end(10) == 0
    powered.mend()
    node.start()
    assert {node.count(name) for name in LONG_NAMES} == {rounds}
