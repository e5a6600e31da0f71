# SPDX-License-Identifier: Apache-2.0
"""Address families, hosts files and a stalled resolver."""
import os
import platform
import socket
import subprocess
import sys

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


# Runs a command under a seccomp filter that refuses IPv6 sockets, like a kernel that was booted with ipv6.disable=1.
WITHOUT_IPV6 = """
import ctypes, errno, os, socket, struct, sys
LOAD, SKIP_UNLESS, RETURN, ERRNO, ALLOW, NO_NEW_PRIVS, SECCOMP, FILTER = 0x20, 0x15, 6, 0x50000, 0x7fff0000, 38, 22, 2
rules = [(LOAD, 0, 0, 0), (SKIP_UNLESS, 0, 3, int(sys.argv[1])), (LOAD, 0, 0, 16), (SKIP_UNLESS, 0, 1, socket.AF_INET6),
         (RETURN, 0, 0, ERRNO | errno.EAFNOSUPPORT), (RETURN, 0, 0, ALLOW)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
prctl = ctypes.CDLL(None).prctl
assert prctl(NO_NEW_PRIVS, 1, 0, 0, 0) == 0
assert prctl(SECCOMP, FILTER, struct.pack("HP", len(rules), ctypes.addressof(code))) == 0
os.execv(sys.argv[2], sys.argv[2:])
"""


def test_the_ipv6_wildcard_works_without_ipv6(cluster):
    socket_call = {"x86_64": "41", "aarch64": "198"}.get(platform.machine())
    if not socket_call or subprocess.run(["unshare", "--net", "true"]).returncode != 0:
        pytest.skip("needs network namespaces, and the number of the socket system call")
    node = cluster.new("--insecure", prefix=["unshare", "--net", sys.executable, "-c", WITHOUT_IPV6, socket_call])
    node.start("--node-id", f"192.0.2.1:{node.port}", "--listen", "[::]", wait=False)
    eventually(lambda: node.log_lines("listening on"), 10)
    assert node.log_lines(rf"port {node.port} is bound to 0\.0\.0\.0$")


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
