# SPDX-License-Identifier: Apache-2.0
"""The packages @upstash/redis and @upstash/ratelimit, with only a URL and a token, through the loss of a node."""
import contextlib
import http.server
import json
import subprocess
import threading

import pytest

from cluster import Cluster
from npm_clients import start_node_js
from sharding import all_nodes, new_shards, start_shards
from support.cli import run_quipu
from support.levels import STRICT, TOLERANT, wait_strict
from support.proxies import Haproxy
from waiting import eventually

ALGORITHMS = ("fixed", "sliding", "bucket")


@pytest.fixture(scope="module")
def run():
    with start_node_js("upstash.js", stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        def run_job(job, addresses, token="unused", query="", **fields):
            urls = [f"http://{address}/v1/redis{query}" for address in addresses]
            print(json.dumps({"job": job, "urls": urls, "token": token, **fields}), file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())
        yield run_job
        process.kill()


def ids(nodes):
    return [node.id for node in nodes]


@pytest.mark.parametrize("options", [{}, {"responseEncoding": "base64"}, {"enableAutoPipelining": False}], ids=str)
def test_commands(cluster, run, options):
    users = cluster.folder / "users"
    token = run_quipu("create-token", users, "web", "writer").stdout.strip()
    node = cluster.new("--users-file", users).start()
    node.wait_ready()
    assert run("commands", [node.id], token, options=options) is True


@pytest.mark.parametrize("level", ["exact", "strict"])
def test_limiters_admit_exactly_their_limit_through_a_killed_node(cluster, run, level):
    nodes = wait_strict(cluster.start(3, "--consistency", level, *TOLERANT, *Cluster.QUICK))
    survivors, victim = nodes[:2], nodes[2]
    for algorithm in ALGORITHMS:
        assert run("hit", ids(nodes), algorithm=algorithm, limit=100, hits=20) == 60
    if level == "exact":  # only `strict` replicates before it replies
        eventually(lambda: len({node.digest() for node in nodes}) == 1)
    victim.kill()
    eventually(lambda: all(node.members()[victim.id]["state"] == "down" for node in survivors), 15)
    wait_strict(survivors)
    for algorithm in ALGORITHMS:
        assert run("remaining", ids(survivors), algorithm=algorithm, limit=100) == [40, 40]
        assert run("hit", ids(survivors), algorithm=algorithm, limit=100, hits=40) == 40
    victim.start()
    wait_strict(nodes)
    for algorithm in ALGORITHMS:
        assert run("hit", ids(nodes), algorithm=algorithm, limit=100, hits=4) == 0
        assert run("reset", [victim.id], algorithm=algorithm, limit=100) is True
        assert run("remaining", ids(nodes), algorithm=algorithm, limit=100) == [100, 100, 100]


def test_a_burst_of_hits_before_the_script_is_cached(cluster, run):
    """Each hit then carries the whole script."""
    node = cluster.new().start()
    node.wait_ready()
    with contextlib.ExitStack() as stack:
        proxy = Haproxy(stack, cluster.folder, [node])
        proxy.wait_checked()
        for algorithm in ALGORITHMS:
            assert run("burst", [f"127.0.0.1:{proxy.http}"], algorithm=algorithm, limit=2000, hits=2500) == 2000


def test_limiters_that_declare_an_empty_key_work_with_a_prefixed_token(cluster, run):
    users = cluster.folder / "users"
    tokens = {name: run_quipu("create-token", users, name, "writer", name + ":").stdout.strip() for name in ALGORITHMS}
    node = cluster.new("--users-file", users).start()
    node.wait_ready()
    for algorithm, token in tokens.items():
        limiter = {"algorithm": algorithm, "limit": 10, "ratelimit": "upstash-ratelimit-2.0"}
        assert run("hit", [node.id], token, hits=4, **limiter) == 4
        assert run("remaining", [node.id], token, **limiter) == [6]


def test_single_commands_take_a_query_in_the_url(cluster, run):
    node = cluster.new().start()
    node.wait_ready()
    assert run("hit", [node.id], query="?db=2&consistency=exact", options={"enableAutoPipelining": False},
               algorithm="bucket", limit=3, hits=4) == 3
    assert node.redis(db=2).hget("bucket:user", "tokens") == b"0"


@contextlib.contextmanager
def balancer_that_loses(victim, survivor):
    """Kills the victim once it has answered a request, and drops that answer. Later requests go to the survivor."""
    class Forwarder(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            node = victim if victim.alive else survivor
            answer = node.new_http().post(self.path, self.rfile.read(int(self.headers["Content-Length"])))
            if node is victim:
                victim.kill()
                wait_strict([survivor])
                return
            self.send_response(answer.status)
            self.end_headers()
            self.wfile.write(answer.body)

    with http.server.HTTPServer(("127.0.0.1", 0), Forwarder) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.parametrize("package, options, retries", [
    ("@upstash/redis", {}, True), ("@upstash/redis", {"retry": {"retries": 0}}, False),
    ("@upstash/redis", {"retry": False}, False),
    ("upstash-redis-1.38", {"retry": False}, True), ("upstash-redis-1.38", {"retry": {"retries": 0}}, False)], ids=str)
def test_a_retry_counts_the_hits_of_a_lost_reply_again(cluster, run, package, options, retries):
    victim, survivor, _ = wait_strict(cluster.start(3, *STRICT, *TOLERANT, *Cluster.QUICK))
    limiter = {"algorithm": "fixed", "limit": 100, "redis": package}
    assert run("hit", [victim.id, survivor.id], hits=4, **limiter) == 8  # loads the script
    with balancer_that_loses(victim, survivor) as address:  # the four hits share one request
        outcome = run("hit", [address], hits=4, options=options, **limiter)
    assert outcome == 4 if retries else "fetch failed" in outcome["error"]
    assert run("remaining", [survivor.id], **limiter) == [100 - 8 - (8 if retries else 4)]


def test_limiters_follow_redirects_between_shards(cluster, run):
    nodes = all_nodes(start_shards(cluster, 2, 1))
    for algorithm in "fixed", "bucket":  # the sliding window's two keys have no common hash tag
        limiter = {"algorithm": algorithm, "limit": 10}
        assert run("hit", ids(nodes), hits=8, **limiter) == 10
        assert run("remaining", ids(nodes), **limiter) == [0, 0]
    assert sum(node.redis().dbsize() for node in nodes) == 2
    assert "CROSSSLOT" in run("hit", ids(nodes), hits=4, algorithm="sliding", limit=10)["error"]


def test_redirect_to_another_shard_loses_the_token(cluster, run):
    """Node.js drops Authorization when the host changes. The client gets an error, and nothing is counted."""
    users = cluster.folder / "users"
    token = run_quipu("create-token", users, "web", "writer").stdout.strip()
    nodes = [node.start() for node in all_nodes(new_shards(cluster, 2, 1, "--users-file", users))]
    for node in nodes:
        node.wait_ready()
    results = [run("hit", [node.id], token, hits=4, algorithm="fixed", limit=10) for node in nodes]
    [refused] = (result for result in results if result != 4)
    assert "UpstashError" in refused["error"]
