# SPDX-License-Identifier: Apache-2.0
"""The entries of a replaced disk are freed once their counters have expired or were deleted."""
import shutil

from cluster import Cluster, wait_counts, wait_digests
from test_tidy import MEMORY
from waiting import eventually


def test_memory_returns_after_a_disk_is_replaced(cluster):
    nodes = cluster.start(3, *Cluster.QUICK, "--retire-deleted-after-ms", "5s")
    first, _, lost = nodes
    lost.increment(7)
    with lost.redis().pipeline(transaction=False) as pipe:
        for number in range(10_000):
            pipe.incr(f"deleted:{number}").set(f"window:{number}", 1, ex=8).hincrby("hash", number, 1)
        pipe.expire("hash", 8).incr("default").execute()
    wait_counts(nodes, 8, within=30)
    full = first.metric(MEMORY)
    lost.kill()
    shutil.rmtree(lost.data)
    lost.start()
    assert first.redis().delete(*(f"deleted:{number}" for number in range(10_000))) == 10_000
    eventually(lambda: all(node.metric(MEMORY) < full / 10 for node in nodes), 120, "the memory is freed")
    first.kill()
    first.start()
    wait_counts(nodes, 8)
    wait_digests(nodes)
    assert [node.redis().keys() for node in nodes] == [[b"default"]] * 3
