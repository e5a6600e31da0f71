# SPDX-License-Identifier: Apache-2.0
"""The command line through an HTTP-only load balancer."""
import contextlib
import itertools
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest

from support.balancer import balancer, forward
from support.cli import output_at, run_at, run_quipu
from support.levels import wait_strict
from waiting import eventually

UNREACHABLE = "127.0.0.1:1"
ERROR_PAGE = b"<html><h1>502 Bad Gateway</h1></html>"


@pytest.fixture
def node(cluster):
    return wait_strict(cluster.start(1, "--data-dir", "none"))[0]


def losing_responses(node, error=(502, ERROR_PAGE), after=0):
    """Forwards everything, but replaces the responses to all writes except the first `after`."""
    writes = []

    def respond(method, path, body):
        response = forward(node, method, path, body)
        if method == "GET":
            return response
        writes.append(path)
        return error if len(writes) > after else response
    return balancer(respond)


def hiding_a_member(node, hidden, **fields):
    def respond(method, path, body):
        status, text = forward(node, method, path, body)
        if path != "/v1/cluster":
            return status, text
        report = json.loads(text)
        next(member for member in report["members"] if member["node"] == hidden.id).update(node=UNREACHABLE, **fields)
        return status, json.dumps(report).encode()
    return balancer(respond)


@pytest.mark.parametrize("error", [(502, ERROR_PAGE), (503, b""), (504, b'{"type":"about:blank","error":"timeout"}')])
def test_proxy_error_is_an_unknown_outcome(node, error):
    with losing_responses(node, error) as proxy:
        for words in ("incr a", "incr a --id x", "set a 1", "drain a", "del a", "record m 1"):
            assert "may or may not" in output_at(proxy, *words.split(), status=1), words
        assert "to learn its outcome" in output_at(proxy, "budget", "topup", "b", 1, "--id", "x", status=1)


def test_error_of_a_node_is_a_known_outcome(node):
    with losing_responses(node, (507, b'{"type":"urn:quipu:problem:disk-full","detail":"full"}')) as proxy:
        assert output_at(proxy, "incr", "a", status=1) == f"quipu incr: {proxy.id} returned HTTP 507: full\n"


def test_proxy_error_is_retried_on_the_next_node(node):
    with losing_responses(node) as proxy:
        for words in ("incr a 5", "record m 5", "budget topup b 5"):
            run = run_quipu(*words.split(), "--id", words[0], "--node", f"{proxy.id},{node.id}")
            assert run.returncode == 0 and f"retrying on {node.id}" in run.stderr, run
    assert node.count("a") == 5


def test_import_names_the_counter_that_has_the_applied_lines(node):
    with losing_responses(node, after=1) as proxy:
        error = output_at(proxy, "import", stdin="a\t1\n" * 3000, status=1)
    counter = error.split("value of the counter ")[1].split()[0]
    assert "may have been applied" in error and node.count(counter) == node.count("a") == 2000


def test_member_that_cannot_be_asked(cluster):
    near, far = cluster.start(2)
    eventually(lambda: near.members()[far.id].get("ready") and run_at(near, "status", "--check").returncode == 0)
    with hiding_a_member(near, far) as proxy:
        check, verify = run_at(proxy, "status", "--check"), run_at(proxy, "verify")
    assert check.returncode == 0 and f"cannot ask {UNREACHABLE}" in check.stderr and near.id not in check.stderr
    row = next(line for line in check.stdout.splitlines() if line.startswith(UNREACHABLE + "\t"))
    assert near.members()[far.id]["version"] in row and row.endswith(" MiB")
    assert verify.returncode == 1 and "not known: 1 of 2" in verify.stdout
    assert "must reach every member at its own address" in verify.stderr
    with hiding_a_member(near, far, ready=False) as proxy:
        assert f"{UNREACHABLE} is not ready" in output_at(proxy, "status", "--check", status=1)


def test_leave_names_the_node_that_left(cluster):
    reader, leaver, _ = cluster.start(3)
    leaver.may_be_dead = True
    with balancer(lambda method, *rest: forward(reader if method == "GET" else leaver, method, *rest)) as proxy:
        assert output_at(proxy, "leave") == f"{leaver.id} is no longer a member\n"
    assert leaver.wait_end() == 0


def test_leave_at_another_name_of_the_node(cluster):
    leaver = cluster.start(3)[0]
    leaver.may_be_dead = True
    run = run_quipu("leave", "--json", "--node", f"localhost:{leaver.port}")
    assert json.loads(run.stdout) == {"node": leaver.id, "state": "left"} and leaver.wait_end() == 0


def test_leave_does_not_guess(node):
    with balancer(lambda method, *rest: forward(node, method, *rest) if method == "GET" else (204, b"")) as proxy:
        run = run_at(proxy, "leave")
    assert run.returncode == 0 and "cannot tell which node" in run.stderr and node.id not in run.stdout


@pytest.mark.parametrize("words, rows", [("export", ""), ("import --set", "a,1\n"),
                                         ("record --file -", "name,amount,time\nm,1,2026-12-30T10:00:00Z\n")])
def test_commands_that_need_the_redis_protocol(node, words, rows):
    with balancer(lambda *request: forward(node, *request)) as proxy:
        error = output_at(proxy, *words.split(), stdin=rows, status=1)
    assert f": {proxy.id} speaks only HTTP; use a node or the load balancer's TCP (Redis) port\n" in error


@contextlib.contextmanager
def keeping_connections(node, drops_at=0):
    """A balancer with persistent connections. Gives the methods of the requests that each has received. It closes a
    connection without a response at its request number `drops_at`."""
    connections = []

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def setup(self):
            super().setup()
            self.methods = []
            connections.append(self.methods)

        def do_GET(self):
            self.methods.append(self.command)
            if len(self.methods) == drops_at:
                self.close_connection = True
                return
            status, body = forward(node, self.command, self.path, b"")
            self.wfile.write(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

        do_DELETE = do_GET

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield SimpleNamespace(id=f"127.0.0.1:{server.server_port}"), connections
        finally:
            server.shutdown()


@pytest.mark.parametrize("drops_at, requests", [(0, [5]), (3, [3, 3, 1])])
def test_reads_share_a_connection_and_are_resent_if_it_closes(node, drops_at, requests):
    names = list("abcde")
    for value, name in enumerate(names):
        output_at(node, "set", name, str(value))
    with keeping_connections(node, drops_at) as (proxy, connections):
        assert output_at(proxy, "get", *names) == "a\t0\nb\t1\nc\t2\nd\t3\ne\t4\n"
    assert [len(methods) for methods in connections] == requests


def test_a_read_that_fails_on_a_new_connection_is_not_resent(node):
    with keeping_connections(node, drops_at=1) as (proxy, connections):
        assert "closed the connection" in run_at(proxy, "get", "a").stderr
    assert connections == [["GET"]]


def test_each_deletion_has_its_own_connection(node):
    for name in "ab":
        output_at(node, "incr", name)
    with keeping_connections(node) as (proxy, connections):
        output_at(proxy, "del", "a", "b")
    assert connections == [["GET", "GET"], ["DELETE"], ["DELETE"]]
    assert output_at(node, "list") == ""


def test_the_pages_of_a_list_share_a_connection(node):
    fields = {f"f{i}": i for i in range(400)}
    forward(node, "POST", "/v1/redis", json.dumps(["HSET", "h", *itertools.chain(*fields.items())]))
    with keeping_connections(node) as (proxy, connections):
        lines = output_at(proxy, "list", "--hash", "h").splitlines()
    assert sorted(lines) == sorted(f"{field}\t{value}" for field, value in fields.items())
    assert connections == [["GET"] * 3]


def usage_of(node, meters):
    """`quipu usage --by day`, with this text in place of the node's meters."""
    def respond(method, path, body):
        if not path.startswith("/v1/meters"):
            return forward(node, method, path, body)
        return 200, b'{"from":0,"to":172800000,"meters":%s,"complete":true}' % meters.encode()

    with balancer(respond) as proxy:
        return run_at(proxy, "usage", "--from", "1970-01-01", "--to", "1970-01-03", "--by", "day")


BUCKETS = '"buckets":[{"start":0,"value":1,"value_string":"1"},{"start":86400000,"value":-2.5,"value_string":"-2.5"}]'


def test_usage_takes_the_members_of_a_meter_in_any_order_and_spacing(node):
    result = usage_of(node, '[ { "new" : [{"name":"x"}], "buckets" : [ {"value_string":"3", "start":0}, '
                            '{"start":86400000,"value_string":"4"} ], "name":"\\u00e9" }, '
                            '{"name_base64":"Yf8=",%s}]' % BUCKETS)
    assert (result.returncode, result.stdout.splitlines()) == (0, [
        "a\\xff\t1970-01-01T00:00:00Z\t1", "a\\xff\t1970-01-02T00:00:00Z\t-2.5",
        "é\t1970-01-01T00:00:00Z\t3", "é\t1970-01-02T00:00:00Z\t4"])


@pytest.mark.parametrize("meters", [
    "{}", "[1]", "[{}]", '[{"name":"a"}]', "[{%s}]" % BUCKETS, '[{"name":"",%s}]' % BUCKETS,
    '[{"name":7,%s}]' % BUCKETS, '[{"name_base64":"?",%s}]' % BUCKETS, '[{"name":"a","name":"b",%s}]' % BUCKETS,
    '[{"name":"a",%s,%s}]' % (BUCKETS, BUCKETS), '[{"name":"a","buckets":[]}]',
    '[{"name":"a","buckets":[{"start":0}]}]', '[{"name":"a","buckets":[{"value_string":"1"}]}]',
    '[{"name":"a","buckets":[{"start":-1,"value_string":"1"}]}]',
    '[{"name":"a","buckets":[{"start":0,"value_string":"=1"}]}]',
    '[{"name":"a",%s},{"name":"b","buckets":[{"start":0,"value_string":"1"}]}]' % BUCKETS])
def test_usage_prints_nothing_of_a_malformed_page(node, meters):
    result = usage_of(node, meters)
    assert (result.returncode, result.stdout) == (1, "") and "unexpected response" in result.stderr
