# SPDX-License-Identifier: Apache-2.0
"""Metrics and JSON log fields report what the node did."""
import json
import signal
import time

import pytest

from certificates import Authority
from http_client import Http
from power import PoweredNode
from raw_resp import Raw, encode
from test_users import WRONGPASS, password, users_text  # noqa: F401
from waiting import eventually, pass_time


def slower_than_100_ms(node, name, label=""):
    rows = dict(row.rsplit(" ", 1) for row in node.http.get("/metrics").body.decode().splitlines())
    total, fast = (int(rows[f'quipu_{name}_duration_seconds_bucket{{{label}le="{le}"}}']) for le in ("+Inf", "0.1"))
    return total - fast


def results(node, command):
    return [node.metric(f'quipu_commands_total{{command="{command}",result="{result}"}}')
            for result in ("ok", "error", "rejected")]


def test_latency_includes_the_wait_for_the_disk(cluster):
    powered = PoweredNode(cluster)
    node = powered.node.start()
    node.increment()
    with node.connect() as client:
        with powered.stuck():
            client.sendall(encode(["INCR", "a"]))
            eventually(lambda: node.metric("quipu_increments_total") == 2)
            pass_time(0.5)
            assert node.metric('quipu_request_duration_seconds_count{protocol="resp"}') == 0
        assert client.recv(16) == b":1\r\n"
    assert slower_than_100_ms(node, "request", 'protocol="resp",') == 1
    assert slower_than_100_ms(node, "commit") >= 1
    assert node.metric("quipu_fsync_duration_seconds_count") >= 2


def test_latency_includes_the_wait_for_peers_and_counts_a_pipeline_once(cluster):
    node, peer = cluster.start(2)
    peer.freeze()
    client = Raw(node.host, node.port)
    client.ask_all([["INCR", "a"], ["WAIT", 1, 150], ["GET", "a"]])
    assert node.metric('quipu_request_duration_seconds_count{protocol="resp"}') == 1
    assert slower_than_100_ms(node, "request", 'protocol="resp",') == 1
    assert results(node, "wait") == [1, 0, 0]
    before = slower_than_100_ms(node, "request", 'protocol="http",')

    def is_sampled():
        assert node.http.post("/v1/counters/a/increment?ack=1&timeout_ms=150", {}).status == 202
        return slower_than_100_ms(node, "request", 'protocol="http",') > before
    eventually(is_sampled)


def test_counts_by_command_and_route(cluster, tmp_path, users_text):  # noqa: F811
    (tmp_path / "users").write_text(users_text)
    node = cluster.new("--users-file", tmp_path / "users").start()
    node.login = ("eve", password("eve"))
    node.http = node.new_http()
    client = Raw(node.host, node.port)
    assert client.ask("AUTH", "eve", "wrong") == WRONGPASS
    client.ask_all([["AUTH", *node.login], ["INCRBY", "a", 1], ["INCRBY", "a", "x"], ["INCRBY", "a", 2], ["INCRBY"],
                    ["private"], ["CONFIG", "RESETSTAT"]])
    assert results(node, "auth") == [1, 1, 0] and results(node, "incrby") == [2, 1, 1]
    assert results(node, "config|resetstat") == [1, 0, 0]
    assert node.metric('quipu_command_errors_total{code="WRONGPASS"}') == node.metric("quipu_login_failures_total") == 1

    anonymous = Http(node.host, node.port)
    for http, path, labels in [(node.http, "/v1/counters/a", 'route="/v1/counters/{}",method="GET",code="200"'),
                               (anonymous, "/v1/counters/private", 'route="/v1/counters/{}",method="GET",code="401"'),
                               (anonymous, "/private", 'route="other",method="other",code="404"')]:
        http.get(path)
        assert node.metric(f"quipu_http_responses_total{{{labels}}}") == 1
    assert b"private" not in node.http.get("/metrics").body
    assert node.http.get("/v1/backup").status == 200 and node.metric("quipu_backups_total") == 1


def test_expired_counters_await_collection(cluster):
    node, peer = cluster.start(2)
    node.wait_ready()
    eventually(lambda: node.redis().set("kept", 1, ex=3600))
    peer.freeze()
    Raw(node.host, node.port).ask_all([["SET", f"{i:0200}", 1, "PX", 50] for i in range(1000)])
    eventually(lambda: node.metric("quipu_counters_expired_total") == 1000)
    assert node.metric("quipu_tombstones") == 1000 and node.metric("quipu_counters_with_ttl") == 1
    eventually(lambda: 200_000 < node.metric("quipu_tombstones_memory_bytes")
               < node.metric("quipu_counters_memory_bytes"))


def test_certificate_expiry_follows_a_reload(cluster, tmp_path):
    authority = Authority(tmp_path)
    cert, key = authority.vouch("node", days=5)
    node = cluster.new("--tls-cert", cert, "--tls-key", key).start()

    def days_left():
        return (node.metric('quipu_certificate_expiry_timestamp_seconds{certificate="node"}') - time.time()) / 86400
    assert days_left() == pytest.approx(5, abs=0.1)
    authority.vouch("node", days=40)
    node.process.signal(signal.SIGHUP)
    eventually(lambda: days_left() == pytest.approx(40, abs=0.1))


def test_json_log_lines_carry_fields(cluster):
    node, peer = cluster.start(2, "--log-format", "json", *cluster.QUICK)
    peer.kill()
    eventually(lambda: '"peer_down"' in node.log_text() and '"retry"' in node.log_text())
    node.stop()
    lines = {line.get("event"): line for line in map(json.loads, node.log_text().splitlines())}
    assert lines["peer_up"]["peer"] == lines["peer_down"]["peer"] == peer.id
    assert lines["peer_down"]["message"] == f"peer {peer.id} is down: {lines['peer_down']['detail']}"
    assert isinstance(lines["retry"]["retry_ms"], int)
    assert (lines["started"]["node"], lines["started"]["count"]) == (node.id, 0)
    assert (lines["journal_opened"]["path"], lines["stopping"]["detail"]) == (str(node.data), "SIGTERM")
