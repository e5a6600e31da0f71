# SPDX-License-Identifier: Apache-2.0
"""Closed buckets are packed in memory. Joins, catching up, restarts and deletions must not notice."""
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

from cluster import wait_digests, wait_mesh
from support.memory import packed_bytes, send_all, used_bytes
from support.meters import DAY, MINUTE, TODAY
from waiting import eventually

FLAGS = ("--durability", "async", "--meter-minute-retention", "10d")
METERS, MINUTES = 50, 4000
BUCKETS = METERS * MINUTES
LOOSE_BUCKET_BYTES = 60


def backfill(node, minutes=range(MINUTES)):
    start = TODAY - 3 * DAY
    send_all(node, (("QUIPU.RECORD", f"m:{meter}", f"0.{minute + 1:04}", "AT", start + minute * MINUTE, "NOWAIT")
                    for minute in minutes for meter in range(METERS)))


def total_of(minutes):
    return sum(Decimal(minute + 1) / 10_000 for minute in minutes)


def has_totals(node, expected):
    answer = node.http.get(f"/v1/meters?from={TODAY - 3 * DAY}&to={TODAY}")
    if answer.status == 503:  # the node is still catching up
        return False
    return [Decimal(str(meter["total"])) for meter in answer.json["meters"]] == [expected] * METERS


def test_a_node_joins_while_a_backfill_is_being_packed(cluster):
    first, second = cluster.start(2, *FLAGS)
    backfill(first, range(MINUTES // 2))
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(backfill, first, range(MINUTES // 2, MINUTES)), pool.submit(backfill, second)]
        third = cluster.new(*FLAGS, "--peers", first.id).start()
        for writer in writers:
            writer.result()
    nodes = [first, second, third]
    wait_mesh(nodes)
    eventually(lambda: all(has_totals(node, 2 * total_of(range(MINUTES))) for node in nodes), 60)
    wait_digests(nodes, 30)
    assert packed_bytes(third) < BUCKETS * LOOSE_BUCKET_BYTES / 3


def test_a_peer_catches_up_on_entries_that_have_been_packed(cluster):
    node, peer = cluster.start(2, *FLAGS)
    peer.kill()
    backfill(node, range(100))
    packed_bytes(node)
    peer.start()
    eventually(lambda: has_totals(peer, total_of(range(100))), 30)
    wait_digests([node, peer])


def test_a_start_packs_as_it_loads(cluster):
    node = cluster.new(*FLAGS).start()
    backfill(node)
    digest = node.digest()
    for has_snapshot in False, True:
        if has_snapshot:
            node.redis().save()
        node.stop()
        node.start()
        assert used_bytes(node) < BUCKETS * LOOSE_BUCKET_BYTES / 2
        assert node.digest() == digest and has_totals(node, total_of(range(MINUTES)))


def test_flushall_at_the_limit_keeps_pace_with_garbage_collection(cluster):
    node, peer = cluster.start(2, *FLAGS)
    backfill(node)
    limit = int(packed_bytes(node))
    node.redis().config_set("maxmemory", limit)
    peak = 0
    with ThreadPoolExecutor() as pool:
        flush = pool.submit(node.redis(socket_timeout=120).flushall)
        while not flush.done():
            peak = max(peak, used_bytes(node))
        assert flush.result()
    assert limit < peak < BUCKETS * LOOSE_BUCKET_BYTES
    eventually(lambda: peer.redis().dbsize() == 0)
