# SPDX-License-Identifier: Apache-2.0
"""Visitors behind the shipped proxies: one cannot affect the others, browsers and IPv6 work, and no key is logged."""
import contextlib
import itertools
import re
import signal
import socket
import threading
from collections import Counter
from http.client import IncompleteRead

import pytest

from browser import Browser
from cluster import Http, free_port
from support import limit_proxies
from support.hosts import inside
from support.limit_clients import key_of
from support.limit_proxies import (FILES, LIMIT, ORIGIN, PATIENCE_S, Server, Site, also_traefik, checks, each_choice,
                                   only, remaining)
from support.proxies import Haproxy
from test_partition import ip, network  # noqa: F401 (fixture)
from waiting import always, eventually

bare_site, site = limit_proxies.bare_site, limit_proxies.site
COUNTED = 200, {"RateLimit": '"default";r=1;t=1'}
SMALL_MEMORY = "--max-memory", 8 << 20
TWO_AN_HOUR = LIMIT, "limit=2&window=1h"


# --- One visitor's errors

def fill_memory(nodes):
    """Restarts the nodes one by one with less memory than their keys take, so that no room appears later."""
    names = (f"api:{number}:{'x' * 900}" for number in itertools.count())
    for _ in range(24):
        assert nodes[0].http.post("/v1/increments", [{"name": next(names)} for _ in range(500)]).status == 200
    for node in nodes:
        node.stop()
        node.start(*SMALL_MEMORY).wait_ready()
        eventually(lambda: node.http.post(f"/v1/limits/{next(names)}?{LIMIT}").status == 507, 30, "the node is full")


@pytest.mark.parametrize("bare_site, admits, status", [("nginx", False, 503), ("nginx", True, 200),
                                                       ("caddy", False, 503), ("caddy", True, 200),
                                                       ("traefik", False, 507)], indirect=["bare_site"])
def test_the_memory_limit_affects_only_new_visitors(site, admits, status):
    query = "limit=6&window=1h"
    assert site.nodes[0].http.post(f"/v1/limits/{key_of('api', 'ann')}?{query}").status == 200
    fill_memory(site.nodes)
    proxy = site.proxy((LIMIT, query), admits=admits, is_patient=True)
    for expected in [200] * 5 + [429] * 5:
        assert proxy.statuses(4, "newcomer") == {status: 4}
        assert proxy.visit().start == expected
    assert site.counted(site.nodes[0], "newcomer") == 0


def test_the_memory_limit_fails_no_node_in_haproxy(cluster, stack):
    nodes, path = cluster.start(3), "/v1/limits/api?limit=1000000&window=1h"
    assert nodes[0].http("GET", path, None, {"Quipu-Key": "ann"}).status == 200
    fill_memory(nodes)
    proxy = Haproxy(stack, cluster.folder, nodes)
    proxy.wait_checked()
    http = stack.enter_context(contextlib.closing(Http("127.0.0.1", proxy.http, PATIENCE_S, None)))
    always(lambda: [http("GET", path, None, {"Quipu-Key": key}).status for key in ("bob", "ann")] == [507, 200], 2)


def test_a_key_that_cannot_hold_the_limit_affects_only_its_visitor(site):
    proxy = site.proxy(admits=True, is_patient=True)
    with site.nodes[0].redis() as client:
        client.incr(key_of("api", "bob"))
        for hours in range(1, 17):
            client.execute_command("QUIPU.LIMIT", key_of("api", "eve"), 1, f"{hours}h")
    assert proxy.statuses(5, "bob") == proxy.statuses(5, "eve") == {500: 5}
    assert remaining(proxy.visit()) == 99


def test_no_status_but_503_fails_a_node(bare_site):
    first, *others = mocks = bare_site.mock_nodes(*COUNTED)
    proxy = bare_site.proxy(nodes=mocks, is_patient=True)
    for status in 307, 400, 401, 403, 404, 409, 413, 421, 422, 429, 431, 500, 501, 505, 507:
        first.respond = lambda path: (200 if path == "/readyz" else status, {})
        assert proxy.statuses(2, "bob") == {503 if status == 507 else 500: 2}, status
        first.respond = lambda path: COUNTED
        assert proxy.visit().start == 200 and not any(map(checks, others)), status


def test_a_visitor_that_disconnects_fails_no_node(bare_site):
    first, *others = mocks = bare_site.mock_nodes(*COUNTED)
    proxy, released = bare_site.proxy(nodes=mocks, is_patient=True), threading.Event()
    bare_site.stack.callback(released.set)
    first.respond = lambda path: (path == "/readyz" or released.wait()) and COUNTED
    for number in range(1, 4):
        with socket.create_connection(("127.0.0.1", proxy.port)) as connection:
            connection.sendall(b"GET / HTTP/1.1\r\nHost: shop.example\r\nX-Api-Key: ann\r\n\r\n")
            eventually(lambda: len(checks(first)) == number, 10)
    released.set()
    assert proxy.statuses(5) == {200: 5} and not any(map(checks, others))


# --- Browsers

@also_traefik
def test_preflights_are_not_counted(site):
    proxy = site.proxy(is_patient=True)
    for number in range(150):
        response = proxy.preflight()
        assert response.start in (200, 204) and response.headers.get_all("Access-Control-Allow-Origin") == [ORIGIN]
        assert proxy.visit(f"browser-{number}", "PUT /a", [f"Origin: {ORIGIN}"]).start == 200
    assert "Access-Control-Allow-Origin" not in proxy.preflight(f"{ORIGIN}.other.example").headers
    assert Counter(request.start for request in site.application.requests) == {"PUT /a": 150}
    assert proxy.statuses(101, None) == {200: 100, 429: 1}


@also_traefik
def test_nothing_reaches_the_application_as_a_preflight(site):
    proxy, both = site.proxy(TWO_AN_HOUR, is_patient=True), [f"Origin: {ORIGIN}", "Access-Control-Request-Method: GET"]
    for key in "ann", None:
        assert [proxy.visit(key, "OPTIONS /a").start for _ in range(3)] == [200, 200, 429]
        for method, headers in ("GET", both), ("POST", both), ("OPTIONS", both[:1]), ("OPTIONS", both[1:]):
            assert proxy.visit(key, f"{method} /a", headers).start == 429, (method, headers)
        assert proxy.visit(key, "OPTIONS /a", [*both, "X-HTTP-Method-Override: POST"], b"body").body == b""
    assert len(site.application.requests) == 4


FETCH = """page.evaluate((url) => fetch(url, {
    method: 'PUT', headers: { 'X-Api-Key': 'ann', 'Content-Type': 'application/json' }, body: '{}',
}).then((response) => [response.status, Object.fromEntries(response.headers)], () => 'blocked'), %)"""


@also_traefik
def test_a_script_reads_the_429_and_its_headers(site):
    """At /cors the application sends a CORS header too. A browser would refuse a second one."""
    site.application.respond = lambda path: (200, {"Access-Control-Allow-Origin": "*"} if path == "/cors" else {})
    listed, other = (f"http://127.0.0.1:{Server(site.stack).port}" for _ in range(2))
    proxy = site.proxy(TWO_AN_HOUR, (ORIGIN, listed), is_patient=True)
    browser = site.stack.enter_context(contextlib.closing(Browser()))
    browser("fresh()")

    def fetch(origin, path):
        browser("page.goto(%).then(() => null)", origin)
        return browser(FETCH, f"http://127.0.0.1:{proxy.port}{path}")
    assert fetch(other, "/") == "blocked"
    assert [fetch(listed, path)[0] for path in ("/", "/cors")] == [200, 200]
    status, headers = fetch(listed, "/")
    assert (status, headers["ratelimit-policy"]) == (429, '"default";q=2;w=3600')
    assert headers["ratelimit"] == f'"default";r=0;t={headers["retry-after"]}'
    for node in site.nodes:
        node.kill()
    assert fetch(listed, "/")[0] in (502, 503)


# --- Addresses

@pytest.mark.parametrize("kind", FILES)
def test_a_limit_for_each_address_as_the_comment_gives_it(kind, cluster, network):  # noqa: F811
    namespace = network.add_host(1)
    groups = [[f"2001:db8:0:{subnet}:{host}000::1" for host in "148cf"] for subnet in (0, 1)]
    for address in itertools.chain(*groups):
        ip("-n", namespace, "addr", "add", f"{address}/128", "dev", "lo", "nodad")
    with inside(namespace), contextlib.ExitStack() as stack:
        site = Site(kind, cluster, stack, has_namespace=True)
        site.start_nodes()
        value, option = re.search(r"each address instead, put (\S+) .* add (\S+) to the query", site.shipped).groups()
        edits = {"nginx": [("Quipu-Key $quipu_key", f"Quipu-Key {value}"), ("# listen", "listen")],
                 "caddy": [("vars key {header.X-Api-Key}", f"vars key {value}")],
                 "traefik": [("key_header=X-Api-Key", f"key_header={value}")]}[kind]
        proxy = site.proxy((LIMIT, TWO_AN_HOUR[1] + option), *edits, is_patient=True)
        claims = [[], [], ["X-Forwarded-For: 192.0.2.1"], ["X-Real-Ip: 192.0.2.2"],
                  ["Connection: X-Forwarded-For, X-Real-Ip"]]
        for group in [*groups, ["127.0.0.2"] * 5, ["127.0.0.3"] * 5]:
            statuses = [proxy.visit(f"key-{i}", headers=claims[i], source=group[i]).start for i in range(5)]
            assert statuses == [200, 200, 429, 429, 429], group
        eventually(lambda: [site.counted(site.nodes[0], key) for key in ("2001:db8::/64", "127.0.0.2")] == [2, 2])


# --- Logs. After each test, Proxy searches its log for the token and for every key that was sent.

def wait_logged(proxy, text):
    eventually(lambda: text in proxy.log.read_text(), 10, f"the log has {text}")


@each_choice
def test_a_revoked_token_logs_no_key(site, admits):
    proxy, users = site.proxy(admits=admits, is_patient=True), site.cluster.folder / "users"
    assert proxy.visit().start == 200
    users.write_text(users.read_text().replace("proxy", "other"))
    for node in site.nodes:
        node.process.signal(signal.SIGHUP)
    eventually(lambda: proxy.visit().start == 500, 10)
    wait_logged(proxy, "Quipu refused the check" if site.kind == "caddy" else '" 500 ')


@also_traefik
def test_a_failed_application_logs_no_key(bare_site):
    mocks = bare_site.mock_nodes(*COUNTED)
    proxy = bare_site.proxy(("127.0.0.1:3000", f"127.0.0.1:{free_port()}"), nodes=mocks, is_patient=True)
    assert proxy.visit(start="GET /down").start == 502
    wait_logged(proxy, "/down")

    proxy = bare_site.proxy(nodes=mocks, is_patient=True)
    bare_site.application.respond = lambda path: (200, {"Content-Length": 100, "Connection": "close"})
    with pytest.raises((IncompleteRead, ConnectionError)):
        proxy.visit(start="GET /truncated")
    bare_site.application.respond = lambda path: (200, {"Content-Length": "many", "A B": "c"})
    assert proxy.visit(start="GET /malformed").start in (500, 502)
    wait_logged(proxy, "/malformed")


@only("caddy")
def test_caddys_access_and_debug_logs_have_no_key(bare_site):
    proxy = bare_site.proxy(("log default {", "log default {\nlevel debug"),
                            (":8088 {", ":8088 {\nlog {\noutput stdout\nimport without_headers\n}"),
                            nodes=bare_site.mock_nodes(401, {}), is_patient=True)
    assert proxy.visit().start == 500
    wait_logged(proxy, "http.log.access")
    wait_logged(proxy, "upstream roundtrip")
