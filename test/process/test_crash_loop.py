# SPDX-License-Identifier: Apache-2.0
"""A member that keeps restarting does not make the other nodes run out of memory."""
import itertools
import time

from cluster import Cluster, wait_counts, wait_digests
from waiting import eventually, pass_time

GRACE_MS = 2000  # longer than the member is ever down
# The long barrier timeout lets a busy machine take its time over each of the member's short runs.
FLAGS = (*Cluster.QUICK, "--outage-grace-ms", GRACE_MS, "--max-memory", "2mb", "--barrier-timeout-ms", 500)
KEYS_PER_CYCLE = 600


def test_memory_levels_off_while_a_member_keeps_restarting(cluster):
    nodes = *healthy, looping = cluster.start(3, *FLAGS)
    clients = [node.redis() for node in healthy]
    numbers = itertools.count()
    looping.increment()
    wait_counts(nodes, 1)

    def create_keys():
        for client in clients:
            batch = client.pipeline(transaction=False)
            for number in itertools.islice(numbers, KEYS_PER_CYCLE // 4):
                batch.incr(f"limit:{number}").pexpire(f"limit:{number}", 300)
            batch.execute()  # raises if a node refuses writes

    def cycle():
        looping.kill()
        create_keys()
        pass_time(0.7)
        looping.start()
        create_keys()
        pass_time(0.3)

    def cycle_for(seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            cycle()

    def stored():
        return max(node.metric("quipu_tombstones") for node in healthy)

    cycle_for(GRACE_MS / 1000 + 3)  # the keys of the grace period stay until the member is back
    level = stored()
    assert level >= KEYS_PER_CYCLE
    for _ in range(5):
        cycle()
    eventually(lambda: cycle() or stored() < level + 3 * KEYS_PER_CYCLE, 10, "the later keys are freed")
    assert healthy[0].log_lines(f"member {looping.id} keeps restarting")

    looping.kill()
    healthy[0].increment(10)
    assert looping.start().count() == 11
    wait_digests(nodes, within=20)
    eventually(lambda: stored() == 0, 60, "all keys are freed once the member stays up")
