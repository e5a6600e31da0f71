# SPDX-License-Identifier: Apache-2.0
"""What probes and clients see while a node recovers its data directory."""
import contextlib
import fcntl
import random
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
import redis

from certificates import Authority, Visitor
from cluster import wait_counts
from raw_resp import encode
from support.cli import run_at as quipu
from support.recovering import recovering
from waiting import eventually

LOADING = b"-LOADING Redis is loading the dataset in memory\r\n"


@pytest.mark.parametrize("tls", [False, True], ids=["plain", "tls"])
def test_probes_are_answered_and_clients_rejected(cluster, tmp_path_factory, tls):
    node = cluster.new()
    if tls:
        authority = Authority(tmp_path_factory.mktemp("tls"))
        pair = authority.vouch("node")
        node.flags += ["--tls-cert", pair.cert, "--tls-key", pair.key]
        node.visitor = Visitor(authority)
        node.http = node.new_http()
    node.start().increment(7)
    node.stop()
    client = node.redis()
    with recovering(node):
        assert node.http("HEAD", "/livez?verbose").status == 200
        for method in ("GET", "HEAD", "OPTIONS"):
            assert node.http(method, "/readyz").status == 503
        answer = node.http.get("/readyz/strict")
        assert (answer.status, answer.body) == (503, b"not ready: loading the data directory\n")
        answer = node.http.post("/v1/increments", [{"name": "default", "delta": 1}] * 20000)
        assert (answer.status, answer.headers["Retry-After"]) == (503, "1") and "loading" in answer.json["type"]
        assert node.http.post("/increment", {"increment_count": 1}).status == 503
        answer = node.http.post("/v1/redis/pipeline?db=1", [["INCR", "default"]])
        assert (answer.status, answer.headers["Retry-After"]) == (503, "1") and "loading" in answer.json["error"]
        with pytest.raises(redis.BusyLoadingError):
            client.incr("default")
    node.wait_live()
    assert client.incr("default") == 8


def test_probes_are_answered_until_the_node_has_started(cluster):
    """After reading its files, a node may visit every key, to expire it or to find its own latest writes."""
    faults = cluster.folder / "faults"
    with contextlib.ExitStack() as stack:
        with recovering(cluster.new()) as node:
            fcntl.flock(stack.enter_context(open(faults / "stuck-start", "w")), fcntl.LOCK_EX)
        eventually((faults / "struck").exists, 10)
        assert [node.http.get(path).status for path in ("/livez", "/readyz")] == [200, 503]
        with pytest.raises(redis.BusyLoadingError):
            node.redis().incr("default")
    node.wait_live()
    assert node.redis().incr("default") == 1


def test_each_command_gets_one_error_however_it_is_split(cluster):
    commands, sizes = (encode(("INCR", "a")) + b"\r\nPING\r\n") * 1000, random.Random(1)
    with recovering(cluster.new()) as node:
        connection = node.connect()
        while commands:
            commands = commands[connection.send(commands[:sizes.randint(1, 40)]):]
        replies = connection.makefile("rb")
        assert replies.read(2000 * len(LOADING)) == 2000 * LOADING
    with connection, replies:
        assert replies.read() == b"", "the end of recovery closes the connection"


def test_idle_and_broken_clients_do_not_block_probes_or_shutdown(cluster):
    with recovering(cluster.new()) as node, contextlib.ExitStack() as stack:
        for _ in range(300):
            stack.enter_context(node.connect())
        for request, reply in [(b"*x\r\n", LOADING), (encode(("GET", "a" * 500000)), LOADING), (b"\x16\x03", b""),
                               (b"GET / nonsense\r\n\r\n", b"HTTP/1.1 400 Bad Request\r\n")]:
            with node.connect() as connection, connection.makefile("rb") as replies:
                connection.sendall(request)
                assert replies.readline() == reply
        assert node.http.get("/livez").status == 200
        node.stop()


def test_the_command_line_waits_for_recovery_up_to_its_timeout(cluster):
    other = cluster.new().start()
    with ThreadPoolExecutor() as pool, recovering(cluster.new()) as node:
        expired = quipu(node, "incr", "default")
        assert expired.returncode == 1 and "loading" in expired.stderr
        runs = [pool.submit(quipu, node, *words) for words in (("join", other.id), ("incr", "default"))]
        assert not wait(runs, timeout=0.5).done
    assert [(run.result().returncode, run.result().stderr) for run in runs] == [(0, "")] * 2
    wait_counts([node, other], 1)


def test_a_rejected_peer_connects_after_recovery(cluster):
    with recovering(cluster.new()) as node:
        cluster.new(*cluster.QUICK, peers=[node]).start().increment(3)
    wait_counts([node], 3, within=15)
