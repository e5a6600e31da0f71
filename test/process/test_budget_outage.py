# SPDX-License-Identifier: Apache-2.0
"""Paid requests go on, in bounded memory, while one of three nodes is down. SIM-90m covers outages of weeks."""
import uuid
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster, wait_digests
from support.memory import packed_bytes, send_all, used_bytes
from support.meters import DAY, MINUTE, TODAY, usage
from waiting import eventually, pass_time

FLAGS = (*Cluster.QUICK, "--outage-grace-ms", 1000, "--budget-id-retention", "1s", "--id-window-ms", 1000)
CAP = ("CAP", 10**9)
CLIENTS, ROUNDS = 4, 60


def step(client, *words):
    return client.execute_command("QUIPU.BUDGET", *words)[0].decode()


def charge(client, *options):
    return step(client, "CHARGE", "acme", uuid.uuid4().hex, 1, *CAP, "METER", "tokens", 1, *options)


def wait_strict(nodes):
    eventually(lambda: all(node.http("GET", "/readyz/strict").status == 200 for node in nodes), 30, "steps can run")


def send_requests(node):
    """The long window keeps the limit's key alive, so the buckets of the short one are deleted."""
    client, limits = node.redis(), ("LIMIT", "rate", 1000, "2ms", "LIMIT", "rate", 10**9, "1d")
    for _ in range(ROUNDS):
        settled, released, abandoned = (uuid.uuid4().hex for _ in range(3))
        for request in settled, released, abandoned:
            assert step(client, "RESERVE", "acme", request, 1, 200, *CAP, *limits) == "held"
        assert step(client, "SETTLE", "acme", settled, 1, "METER", "tokens", 1) == "settled"
        assert step(client, "RELEASE", "acme", released) == "released"
        assert charge(client, *limits) == "charged"


def run_traffic(nodes):
    """Returns the amount spent."""
    wait_strict(nodes)
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(send_requests, (nodes[i % len(nodes)] for i in range(CLIENTS))))
    return 2 * CLIENTS * ROUNDS


def stored(node):
    return node.metric("quipu_counters") + node.metric("quipu_tombstones")


def test_requests_leave_nothing_behind_while_a_member_is_down(cluster):
    nodes = absent, *survivors = sorted(cluster.start(3, *FLAGS), key=lambda node: node.id)
    spent = run_traffic(nodes)
    absent.kill()
    eventually(lambda: all(node.members()[absent.id].get("excused") for node in survivors), 15, "it is excused")
    pass_time(3)  # GC keeps the deletions of the grace period, and of 2 s more for clock skew
    spent += run_traffic(survivors)
    limit = max(map(stored, survivors)) + ROUNDS
    for _ in range(2):
        spent += sum(run_traffic(survivors) for _ in range(3))
        eventually(lambda: max(map(stored, survivors)) < limit, 30, "the new requests are freed")
        survivors[0].kill()
        survivors[0].start()
    absent.start()
    wait_strict(nodes)
    wait_digests(nodes, within=30)
    for node in nodes:
        assert node.count("acme:spent") == usage(node, "tokens", TODAY, TODAY + 2 * DAY)["total"] == spent
    eventually(lambda: not any(node.metric("quipu_tombstones") for node in nodes), 30, "the rest is freed")


def test_buckets_that_ids_keep_do_not_stop_charges(cluster):
    nodes = absent, *survivors = cluster.start(3, *FLAGS, "--meter-id-retention", 0)
    wait_strict(nodes)
    assert charge(absent.redis()) == "charged"
    absent.kill()
    for day in range(TODAY - 50 * DAY, TODAY - 10 * DAY, DAY):
        # Spread over 40 meters, because neighbouring buckets are packed into a few bytes.
        send_all(survivors[0], (("QUIPU.RECORD", f"tokens{minute % 40 or ''}", 1, "AT", day + minute * MINUTE,
                                 "ID", day + minute) for minute in range(1440)))
    wait_digests(survivors)
    limit = int(min(map(packed_bytes, survivors)) / 1.1)
    for node in survivors:  # a sweep then runs at once, and makes those minutes void
        node.stop()
        node.start("--max-memory", limit)
    for node in survivors:
        eventually(lambda: node.http("POST", "/v1/budgets/acme/charge", {"id": node.id, "amount": 0}).status == 200,
                   30, "charges are admitted")
    for node in survivors:
        node.kill()
        node.start("--max-memory", limit)
        wait_strict(survivors)
        assert charge(node.redis()) == "charged" and used_bytes(node) > limit
