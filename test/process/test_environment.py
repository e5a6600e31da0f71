# SPDX-License-Identifier: Apache-2.0
"""Address families, hosts files and a stalled resolver."""
import os
import socket
import subprocess

import pytest

from cluster import wait_counts
from programs import needs
from test_names import with_own
from waiting import eventually


def test_a_name_that_resolves_to_loopback_is_reported(cluster):
    hosts = cluster.folder / "hosts"
    hosts.write_text("127.0.0.1 localhost\n127.0.1.1 a.quipu.test\n")
    node = cluster.new("--insecure", prefix=with_own(hosts, "/etc/hosts"))
    node.host = "127.0.1.1"
    node.http = node.new_http()
    node.start("--node-id", f"a.quipu.test:{node.port}")
    assert node.log_lines(r"bound to 127\.0\.1\.1$")
    assert [line.level for line in node.log_lines("a.quipu.test resolves only to loopback")] == ["warn"]
    assert not cluster.new().start().log_lines("only to loopback")


def test_the_ipv6_wildcard_accepts_ipv4(cluster):
    needs("ip")
    if subprocess.run(["unshare", "--net", "true"]).returncode != 0 or not os.path.exists("/proc/net/if_inet6"):
        pytest.skip("needs network namespaces and IPv6")
    node = cluster.new("--insecure", prefix=["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"])
    node.start("--node-id", f"192.0.2.1:{node.port}", "--listen", f"[::]:{node.port}", wait=False)
    eventually(lambda: node.log_lines("listening on"), 10)
    for host in ("127.0.0.1", "::1"):
        ping = ["nsenter", "--net", f"--target={node.pid}", "redis-cli", "-h", host, "-p", str(node.port), "PING"]
        assert subprocess.check_output(ping, timeout=10) == b"PONG\n"


def test_stalled_lookups_do_not_delay_a_peer_given_by_address(cluster):
    resolver = cluster.folder / "resolv.conf"
    resolver.write_text("nameserver 127.0.8.53\noptions timeout:30 attempts:2\n")
    prefix, peer = with_own(resolver, "/etc/resolv.conf"), cluster.new()
    peers = [f"n{number}.quipu.test:7000" for number in range(24)] + [f"127.0.0.1:{peer.port}"]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.8.53", 53))
        node = cluster.new(*cluster.QUICK, "--peers", ",".join(peers), prefix=prefix).start()
        peer.start().increment(5)
        wait_counts([node], 5, within=15)
