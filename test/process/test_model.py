# SPDX-License-Identifier: Apache-2.0
"""The models of resets and deadlines agree with their oracles, and the oracle of deadlines notices a broken rule."""
import importlib.util
import subprocess
import sys
from pathlib import Path

import pytest

MODELS = Path(__file__).resolve().parents[1] / "model"
SPEC = importlib.util.spec_from_file_location("expiry", MODELS / "expiry.py")
expiry = importlib.util.module_from_spec(SPEC)
SPEC.loader.exec_module(expiry)


@pytest.mark.parametrize("arguments", [("reset.py", "5000"), ("expiry.py", "1000", "1"), ("expiry.py", "1000", "4"),
                                       ("cleanup.py", "500")])
def test_histories_agree_with_the_oracle(arguments):
    run = subprocess.run([sys.executable, MODELS / arguments[0], *arguments[1:]], capture_output=True, text=True,
                         check=False)
    assert (run.returncode, run.stdout) == (0, f"{arguments[1]} histories, 0 wrong\n"), run.stderr


def test_the_keyspace_agrees_with_the_model(tmp_path):
    """The C code goes through the histories of deadlines beside the model."""
    root, library = MODELS.parents[1], tmp_path / "core.so"
    parts = [MODELS / "core.c", *(root / "src" / "crdt").glob("*.c"), *(root / "src" / "keyspace").rglob("*.c"),
             *(root / "src" / "base" / f"{name}.c" for name in ("alloc", "bytes", "err", "lock", "random"))]
    subprocess.run(["cc", "-shared", "-fPIC", "-std=gnu17", f"-I{root / 'src'}", f"-I{root}", "-o", library, *parts],
                   check=True)
    run = subprocess.run([sys.executable, MODELS / "core.py", library, "500"], capture_output=True, text=True,
                         check=False)
    assert (run.returncode, run.stdout) == (0, "500 histories, 0 wrong\n"), run.stderr


def follow_never(_replica):
    """The owner's share never goes under a deadline."""


BROKEN = {
    "a share is over by its own deadline alone": (expiry.View, "held", lambda view, e: False),
    "a deadline holds however late it was set": (expiry.View, "held", lambda view, e: view.runs),
    "no share is ever over": (expiry.View, "is_over", lambda view, e: False),
    "owners do not follow the last deadline": (expiry.Replica, "follow", follow_never),
    "a share that is over goes on": (expiry.Replica, "begin", expiry.Replica.follow),
    "a deadline stays with a share for good": (expiry.View, "due", staticmethod(lambda e: e["due"])),
}


@pytest.mark.parametrize("what", BROKEN)
def test_oracle_notices_a_broken_rule(monkeypatch, what):
    monkeypatch.setattr(*BROKEN[what])
    assert any(expiry.World(seed).run() for seed in range(1000))


@pytest.mark.parametrize("broken", [
    (expiry.Replica, "fall_back", lambda replica, e: None),
    (expiry.Replica, "depend", lambda replica: None),
    (expiry, "is_dependent", lambda e: not e["due"] or e["fresh"]),
], ids=["no fallback", "no share is dependent", "every share is dependent"])
def test_oracle_notices_a_broken_fallback(monkeypatch, broken):
    monkeypatch.setattr(*broken)
    assert any(expiry.Windows(seed).run() for seed in range(2000))


@pytest.mark.parametrize("seed", [2428, 3047, 9975, 10867, 11348, 15650])
def test_fallback_arrives_before_its_expiry(seed):
    assert expiry.Windows(seed).run() == []


@pytest.fixture(name="world")
def three_replicas():
    """At time 100; the last one's clock is 4 behind."""
    world = expiry.World(0)
    world.wild, world.now = False, 100
    world.replicas = [expiry.Replica(index, skew, world) for index, skew in enumerate((0, 0, -4))]
    return world


def values(world):
    world.exchange()
    world.exchange()
    assert world.bad == []
    return [replica.view.value if replica.view.exists else None for replica in world.replicas]


def test_next_window_outlives_the_end_of_the_last_on_a_slow_node(world):
    first, second, slow = world.replicas
    first.increment()
    world.exchange()
    second.deadline(110)
    slow.increment()
    assert values(world) == [1 + 8] * 3
    world.now = 111
    first.increment()
    assert values(world)[0] == 8**2
    world.now = 200
    assert values(world) == [8**2] * 3


def test_counter_is_gone_after_the_end_until_somebody_counts(world):
    for replica in world.replicas: replica.increment()
    world.exchange()
    world.replicas[1].deadline(110)
    assert values(world) == [1 + 8 + 8**2] * 3
    world.now = 120
    assert values(world) == [None] * 3
    world.replicas[2].increment()
    assert values(world) == [8**3] * 3


def test_late_arrival_from_an_ended_window_stays_out_of_the_next(world):
    first, second, _ = world.replicas
    first.increment()
    first.deadline(110)
    first.commit()
    second.hear(first.mine)
    second.increment()
    second.commit()
    world.now = 120
    first.increment()
    first.deadline(150)
    first.hear(second.mine)
    assert first.view.value == 8**2
    assert values(world) == [8**2] * 3


@pytest.mark.parametrize(("moved_at", "left"), [([105], 1 + 8), ([105, 120], 0), ([120], 0)])
def test_deadline_that_is_heard_of_after_its_end(world, moved_at, left):
    """It holds, unless the last one was set before that end."""
    first, dead, _ = world.replicas
    first.increment()
    first.commit()
    dead.hear(first.mine)
    dead.increment()
    dead.deadline(110)
    dead.commit()
    dead.died = world.now
    for world.now in moved_at: first.deadline(world.now + 50)
    world.now = 130
    first.hear(dead.mine)
    assert first.view.value == left


def test_drains_and_the_rest_are_the_increments(world):
    for replica in world.replicas: replica.increment()
    world.exchange()
    world.replicas[0].drain()
    world.replicas[1].increment()
    world.replicas[1].drain()
    assert world.drained == {0, 1, 3}
    assert values(world) == [8**2] * 3
