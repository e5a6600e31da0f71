# SPDX-License-Identifier: Apache-2.0
"""An import neither harms a Redis nor copies part of it silently."""
import contextlib
import os
import subprocess

import pytest

from cluster import QUIPU, clean_environment, free_port
from programs import needs
from support.redis_source import as_user, contents, dry_run_near_maxmemory, port_of, proxy, report, source_server
from test_cli import fails, out, quipu
from waiting import eventually

KEYS = {b"n:%d" % at: b"%d" % at for at in range(300)}


@pytest.fixture
def node(cluster):
    return cluster.new("--data-dir", "none").start()


@pytest.mark.parametrize("user", ["all", "few"])
def test_large_hash_values_cause_no_eviction(node, tmp_path, user):
    with source_server(tmp_path) as (source, url):
        for at in range(80):
            source.hset(f"session:{at}", mapping={"hits": 1, "page": b"x" * 300000})
        source.hset("cache", mapping=dict.fromkeys(range(1100), b"x" * 10000))
        source.hset("usage", mapping=dict.fromkeys(range(1100), 1))
        result, sent = dry_run_near_maxmemory(node, source, as_user(url, user))
    assert (result["fields"], result["skipped"]) == (2360, [])
    assert sent < 1.1 * (80 * 300000 + 1100 * 10000), "a value was fetched twice"


def test_large_string_among_small_keys_causes_no_eviction(node, tmp_path):
    with source_server(tmp_path) as (source, url):
        source.mset({**dict.fromkeys(range(20000), 1), "blob": b"x" * (6 << 20)})
        result, sent = dry_run_near_maxmemory(node, source, url)
    assert result["counters"] == 20000 and sent < 1 << 20


@pytest.fixture(scope="module")
def shards(tmp_path_factory):
    """Three primaries, as (client, URL), that share KEYS."""
    with contextlib.ExitStack() as stack:
        buses = [free_port() for _ in range(3)]
        servers = [stack.enter_context(source_server(tmp_path_factory.mktemp("shard"), "--cluster-enabled", "yes",
                                                     "--cluster-port", bus)) for bus in buses]
        for at, (client, _) in enumerate(servers):
            client.execute_command("CLUSTER", "SET-CONFIG-EPOCH", at + 1)
            client.execute_command("CLUSTER", "ADDSLOTSRANGE", at * 6000, min(at * 6000 + 5999, 16383))
        for at, (client, _) in enumerate(servers):
            client.execute_command("CLUSTER", "MEET", "127.0.0.1", port_of(servers[at - 1][1]), buses[at - 1])
        eventually(lambda: all(b"state:ok" in client.execute_command("CLUSTER", "INFO") for client, _ in servers), 30)
        for name, value in KEYS.items():
            servers[servers[0][0].execute_command("CLUSTER", "KEYSLOT", name) // 6000][0].set(name, value)
        yield servers


@pytest.mark.parametrize("user, flags", [("all", []), ("safe", []), ("read", []), ("app", ["--match", "n:*"])])
def test_every_primary_is_copied(node, shards, user, flags):
    result = report(node, as_user(shards[1][1], user), *flags)
    assert {name: value for name, value in result.items() if value} == {"counters": 300, "primaries": 3}
    assert contents(node.redis()) == KEYS


def test_cluster_checks_that_cannot_be_made_are_reported(node, shards):
    assert "--match 'PREFIX*'" in fails(1, "import", as_user(shards[0][1], "app"), node=node)
    assert node.redis().dbsize() == 0
    result = report(node, as_user(shards[0][1], "appslots"))
    assert result["counters"] == 300 and len(result["warnings"]) == 1 and "resharding" in result["warnings"][0]


def test_unreachable_primary_stops_the_import(node, shards):
    client, url = shards[0]
    slots = [[0, 5999, [b"", port_of(url)]], [6000, 16383, [b"127.0.0.1", free_port()]]]
    with proxy(url, lambda words: slots if words[0] == b"CLUSTER" else None) as seed:
        error = fails(1, "import", seed, node=node)
        assert "cannot connect" in error and "--single-shard" in error
        slots.pop()
        assert "slot 6000 has none" in fails(1, "import", seed, node=node)
        assert node.redis().dbsize() == 0
        assert report(node, seed, "--single-shard")["counters"] == client.dbsize() == node.redis().dbsize()


def test_resharding_stops_the_import(node, shards):
    client, url = shards[0]

    def intercept(words):
        """The first primary is reached through the proxy, and starts to hand over a slot during its scan."""
        if words[0] == b"CLUSTER":
            return [[at * 6000, min(at * 6000 + 5999, 16383), [b"127.0.0.1", port_of(address)]]
                    for at, address in enumerate([seed, shards[1][1], shards[2][1]])]
        if words[0] == b"SCAN":
            client.execute_command("CLUSTER", "SETSLOT", slot, "MIGRATING", other)
        return None

    other = shards[1][0].execute_command("CLUSTER", "MYID")
    slot = next(at for at in range(6000) if client.execute_command("CLUSTER", "COUNTKEYSINSLOT", at) == 0)
    try:
        with proxy(url, intercept) as seed:
            run = quipu("import", seed, node=node)
        assert run.returncode == 1 and b"slot %d is moving" % slot in run.stderr and b"incomplete" in run.stderr, run
        node.redis().flushall()
        assert f"slot {slot} is moving" in fails(1, "import", as_user(shards[2][1], "read"), node=node)
        assert node.redis().dbsize() == 0
    finally:
        client.execute_command("CLUSTER", "SETSLOT", slot, "STABLE")


def test_replica_needs_its_link(node, tmp_path):
    def intercept(words):
        if words[0] == b"SCAN":
            replica.execute_command("REPLICAOF", "127.0.0.1", free_port())

    with source_server(tmp_path / "primary", "--repl-diskless-sync-delay", 0) as (primary, primary_url):
        primary.mset(KEYS)
        with source_server(tmp_path / "replica", "--replicaof", "127.0.0.1", port_of(primary_url)) as (replica, url):
            eventually(lambda: replica.info()["master_link_status"] == "up", 30)
            result = report(node, url)
            assert result["counters"] == 300 and "may lag" in result["warnings"][0]
            with proxy(url, intercept) as address:
                run = quipu("import", address, node=node)
            assert run.returncode == 1 and b"link to its primary is down" in run.stderr and run.stdout == b"", run
            node.redis().flushall()
            assert "link to its primary is down" in fails(1, "import", url, node=node)
            assert node.redis().dbsize() == 0
            warnings = report(node, as_user(url, "safe"))["warnings"]
            assert len(warnings) == 2 and "cannot be checked" in warnings[0] and "other databases" in warnings[1]
        with proxy(primary_url, lambda words: Exception("ERR no") if words[0] in (b"INFO", b"HELLO") else None) as url:
            assert "refuses INFO and HELLO" in report(node, url + "/0")["warnings"][0]


def test_ttls_of_fields_are_reported(node, tmp_path):
    """Debian's Redis has no HPTTL, so the proxy answers it with the number in each field's name."""
    def intercept(words):
        return [int(field) for field in words[4:]] if words[0] == b"HPTTL" else None

    hashes = {"all": [500000, 900000], "capped": [900000], "some": [-1, 500000], "none": [-1, -2], "gone": [-2]}
    with source_server(tmp_path) as (source, url):
        for name, fields in hashes.items():
            source.hset(name, mapping=dict.fromkeys(fields, 1))
        source.pexpire("capped", 300000)
        with proxy(url, intercept) as address:
            assert "would drop the TTLs of single fields in 3 hashes" in out("import", address, "--dry-run", node=node)
            result = report(node, address)
        assert result["field_ttls_dropped"]["keys"] == 3 and result["skipped"][0]["example"] == "gone"
        target = node.redis()
        assert {name: target.ttl(name) for name in hashes} == pytest.approx(
            {"all": 900, "capped": 300, "some": -1, "none": -1, "gone": -2}, rel=0.2)
        assert target.hkeys("none") == [b"-1"] and target.hlen("some") == 2
        with proxy(url, lambda words: Exception("NOPERM no") if words[0] == b"HPTTL" else None) as address:
            assert "refused HPTTL" in report(node, address)["warnings"][0]


@pytest.mark.skipif(os.geteuid() != 0, reason="hiding the trust store needs a mount namespace")
def test_empty_trust_store_names_the_option_for_the_source():
    script = f'mount -t tmpfs none /etc/ssl/certs && exec "$0" import rediss://127.0.0.1:{free_port()} --dry-run'
    run = subprocess.run([needs("unshare"), "--mount", "sh", "-c", script, QUIPU], capture_output=True, timeout=30,
                         check=False, env=clean_environment())
    if not run.stderr.startswith(b"quipu"):
        pytest.skip(run.stderr.decode())
    assert run.returncode == 1 and b"trust store" in run.stderr and b"--source-tls-ca" in run.stderr
