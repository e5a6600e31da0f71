# SPDX-License-Identifier: Apache-2.0
"""Every paged HTTP route takes the parameters that the manual promises, and shows when a page is not the last."""
import json
import time

import pytest

from cluster import wait_digests
from contract import DOCUMENT, resolve
from http_client import Http
from raw_resp import Raw
from support.levels import wait_strict

WANTED = [f"a:{number}" for number in range(7)]
OTHERS = ["a", "b:1", "ba:1"]
# A list's name, and the request that creates one of its items.
LISTS = {
    "counters": ("PUT", "", {"value": 1}),
    "hashes": ("PUT", "/fields/f", {"value": 1}),
    "keys": ("PUT", "", {"value": "text"}),
    "meters": ("POST", "/record", {}),
    "budgets": ("POST", "/topup", {"id": "t", "amount": 1}),
}
# A route that pages through one key, its array, and the request that adds an item to the key k.
PARTS = {
    "/v1/hashes/{name}": ("fields", lambda item: ("PUT", f"/v1/hashes/k/fields/{item}", {"value": 1})),
    "/v1/keys/{name}": ("members", lambda item: ("PUT", f"/v1/keys/k/members/{item}", {"type": "zset", "value": 1})),
    "/v1/budgets/{name}/history": ("history", lambda item: ("POST", "/v1/budgets/k/topup", {"id": item, "amount": 1})),
}
# A consumer reads all of these, so the server chooses the size of a page. test_ledger_cluster.py follows the cursor.
FEEDS = {"/v1/ledger/due"}


@pytest.fixture
def http(cluster) -> Http:
    return cluster.new().start().http


def pages_of(http: Http, target: str, cursor: str = "") -> list[dict]:
    pages: list[dict] = []
    while not pages or (cursor := pages[-1].get("cursor", "")):
        answer = http.get(target + (f"&cursor={cursor}" if cursor else ""))
        assert answer.status == 200, answer
        pages.append(answer.json)
    return pages


def names_of(http: Http, path: str, array: str, query: str = "") -> list[str]:
    pages = pages_of(http, f"{path}?limit=3&{query}")
    assert all(len(page[array]) <= 3 for page in pages)
    return sorted(item.get("name") or item["id"] for page in pages for item in page[array])


def check_invalid_paging(http: Http, path: str) -> None:
    for query in ("limit=0", "limit=1001", "limit=x", "limit=1&limit=1", "cursor=!"):
        assert http.get(f"{path}?{query}").status == 400, query


def test_the_tables_have_every_paged_route():
    document = json.loads(DOCUMENT.read_text(encoding="utf-8"))
    parameters = {path: {parameter["name"] for parameter in resolve(document, route["get"].get("parameters", []))}
                  for path, route in document["paths"].items() if "get" in route}
    paged = {path for path in parameters if "cursor" in parameters[path]}
    assert paged == {f"/v1/{kind}" for kind in LISTS} | {*PARTS} | FEEDS
    assert all({"prefix", "limit"} <= parameters[f"/v1/{kind}"] for kind in LISTS)


@pytest.mark.parametrize("kind", LISTS)
def test_a_list_takes_prefix_limit_and_cursor(http, kind):
    method, suffix, body = LISTS[kind]
    for name in WANTED + OTHERS:
        assert http(method, f"/v1/{kind}/{name}{suffix}", body).status == 200
    cases = {"prefix=a:": WANTED, "prefix=a%3A": WANTED, "prefix=a:1": ["a:1"], "prefix=a*": [], "prefix=c": [],
             "prefix=": sorted(WANTED + OTHERS), "prefix=a&db=1": []}
    if kind in ("meters", "budgets"):
        cases |= {"prefix=b&match=*:1": ["b:1", "ba:1"], "prefix=a&match=a:1": ["a:1"], "prefix=a&match=b:1": [],
                  "prefix=a:&match=a": []}
    assert {query: names_of(http, f"/v1/{kind}", kind, query) for query in cases} == cases
    check_invalid_paging(http, f"/v1/{kind}")


@pytest.mark.parametrize("route", PARTS)
def test_a_key_takes_limit_and_cursor(http, route):
    array, request_for = PARTS[route]
    for item in WANTED:
        assert http(*request_for(item)).status == 200
    assert names_of(http, route.format(name="k"), array) == WANTED
    check_invalid_paging(http, route.format(name="k"))


def test_a_partial_report_has_a_warning(http):
    start = (int(time.time()) // 86400 - 2) * 86_400_000
    assert http.post("/v1/records", [{"name": f"m:{number}", "at": start} for number in range(388)]).status == 200
    pages = pages_of(http, f"/v1/meters?prefix=m:&from={start}&to={start + 86_400_000}")
    assert len(pages) >= 4 and sum(meter["total"] for page in pages for meter in page["meters"]) == 388
    assert all("cursor" in page["warning"] for page in pages[:-1]) and "warning" not in pages[-1]
    assert all(page["complete"] for page in pages)  # `quipu usage --complete` stops at a page without it


def add_other_keys(node) -> None:
    """More counters and more collections than one slice of a scan visits."""
    client = Raw(node.host, node.port)
    for start in range(0, 40_000, 2000):
        numbers = range(start, start + 2000)
        replies = client.ask_all([["SADD", f"set:{n}", "m"] for n in numbers] + [["INCR", f"n:{n}"] for n in numbers])
        assert set(replies) == {b":1\r\n"}


def test_pages_are_filled_among_many_other_keys(cluster):
    nodes = wait_strict(cluster.start(2, "--durability", "async"))

    def add_items(names):
        for kind, (method, suffix, body) in LISTS.items():
            for name in names:
                assert nodes[0].http(method, f"/v1/{kind}/{kind}:{name}{suffix}", body).status == 200
    add_items(WANTED[:2])
    add_other_keys(nodes[0])
    add_items(WANTED[2:])
    wait_digests(nodes)
    yesterday = (int(time.time()) // 86400 - 1) * 86_400_000
    filters = [(kind, f"prefix={kind}:") for kind in LISTS] + [
        ("keys", "types=string"), ("meters", "match=*:a:*"), ("meters", f"match=*:a:*&from={yesterday}"),
        ("budgets", "match=*:a:*"), ("budgets", "below=2")]
    for kind, query in filters:
        for level in "local", "fresh", "exact", "strict":
            target = f"/v1/{kind}?{query}&consistency={level}"
            assert [len(page[kind]) for page in pages_of(nodes[0].http, target)] == [7], target
            pages = [nodes[0].http.get(f"{target}&limit=1").json]
            pages += pages_of(nodes[1].http, f"{target}&limit=3", pages[0]["cursor"])
            assert [len(page[kind]) for page in pages] == [1, 3, 3], target
            assert sorted(item["name"] for page in pages for item in page[kind]) == [f"{kind}:{n}" for n in WANTED]


def test_large_meters_share_a_page(cluster):
    """Each has more buckets than one slice reads."""
    http = cluster.new("--meter-minute-retention", "30d").start().http
    start = (int(time.time()) // 86400 - 14) * 86_400_000
    for name in "a", "b", "c":
        for first in range(0, 17_000, 1000):
            events = [{"name": name, "at": start + minute * 60_000} for minute in range(first, first + 1000)]
            assert http.post("/v1/records", events).status == 200
    pages = pages_of(http, f"/v1/meters?from={start}")
    assert [[meter["total"] for meter in page["meters"]] for page in pages] == [[17_000] * 3]


def test_keys_with_a_prefix_are_found_among_members_and_other_databases(cluster):
    node = cluster.start(1, "--data-dir", "none")[0]
    client = node.redis()
    for i in range(40):
        client.hset(f"a:hash:{i}", mapping={f"a:{field}": 1 for field in range(30)})
        client.mset({f"a:{i}": i, f"b:{i}": "text"})
    client.delete("a:0", "a:hash:0")
    node.redis(db=1).mset({"a:other": 1})
    node.redis(db=1).hset("a:hash:other", "f", 1)
    counters, hashes = ({f"{prefix}{i}".encode() for i in range(1, 40)} for prefix in ("a:", "a:hash:"))
    assert sorted(client.keys("a:*")) == sorted(client.scan_iter("a:*", count=7)) == sorted(counters | hashes)
    assert sorted(client.keys("a:h[a]sh:*")) == sorted(hashes)
    assert client.keys("a:39") == [b"a:39"]
    assert sorted(node.redis(db=1).keys("a:*")) == [b"a:hash:other", b"a:other"]
