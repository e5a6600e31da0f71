# SPDX-License-Identifier: Apache-2.0
"""If-Match and If-None-Match on HTTP writes."""
from concurrent.futures import ThreadPoolExecutor
from itertools import product
from threading import Barrier

import pytest

PRESENT, ABSENT = {"If-Match": "*"}, {"If-None-Match": "*"}
# Method, path, body, and the value afterwards of a counter that was absent or was 5.
WRITES = [
    ("PUT", "/v1/counters/a", {"value": 1}, (1, 1)),
    ("DELETE", "/v1/counters/a", None, (0, 0)),
    ("POST", "/v1/counters/a/increment", None, (1, 6)),
    ("POST", "/v1/counters/a/increment", {"upper": 5}, (1, 5)),
    ("POST", "/v1/counters/a/drain", None, (0, 0)),
    ("POST", "/v1/increments", [{"name": "a"}, {"name": "a", "upper": 9}], (2, 7)),
    ("POST", "/increment", {"counter": "a"}, (1, 6)),
]
# Headers, and whether they hold for an absent and for an existing counter.
CONDITIONS = [
    (PRESENT, (False, True)),
    (ABSENT, (True, False)),
    (PRESENT | ABSENT, (False, False)),
    ({"If-Match": '"5", "*"'}, (False, False)),
    ({"If-None-Match": 'W/"5", "*"'}, (True, True)),
    (ABSENT | {"if-none-match": '"5"'}, (True, False)),
]


@pytest.fixture
def node(cluster):
    return cluster.new("--workers", "4").start()


def value(node, name):
    return node.http.get(f"/count?counter={name}").json["count"]


def test_write_is_applied_only_if_its_preconditions_hold(node):
    for case in product(WRITES, CONDITIONS, (False, True)):
        (method, path, body, after), (headers, holds), exists = case
        node.http("DELETE", "/v1/counters/a")
        if exists:
            node.http.post("/v1/counters/a/increment", {"delta": 5})
        status = 200 if holds[exists] else 412
        if method == "DELETE":
            status = 404 if not exists else 204 if holds[exists] else 412
        assert node.http(method, path, body, headers).status == status, case
        assert value(node, "a") == (after[exists] if holds[exists] else 5 * exists), case


def test_one_failed_precondition_refuses_a_whole_batch(node):
    node.http.post("/v1/counters/b/increment")
    answer = node.http("POST", "/v1/increments", [{"name": "a"}, {"name": "b"}], ABSENT)
    assert answer.status == 412 and answer.json["detail"].startswith("item 1:")
    assert (value(node, "a"), value(node, "b")) == (0, 1)


def test_conditional_increment_reports_overflow(node):
    node.http("PUT", "/v1/counters/default", {"value": 2 ** 63 - 1})
    for path in ("/increment", "/v1/counters/default/increment"):
        assert node.http("POST", path, {}, PRESENT).status == 409


def test_exactly_one_of_racing_clients_creates_a_counter(node):
    barrier = Barrier(4, timeout=30)

    def create(client):
        http, statuses = node.new_http(30), []
        for name in map(str, range(100)):
            path, body = ("/v1/increments", [{"name": name}]) if client % 2 else (f"/v1/counters/{name}/increment", {})
            barrier.wait()
            statuses.append(http("POST", path, body, ABSENT).status)
        http.close()
        return statuses

    with ThreadPoolExecutor(4) as pool:
        assert [sorted(race) for race in zip(*pool.map(create, range(4)))] == [[200, 412, 412, 412]] * 100
