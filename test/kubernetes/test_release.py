# SPDX-License-Identifier: Apache-2.0
"""The Helm chart on a real Kubernetes, under load. Run it with `./dev test kubernetes`."""
import contextlib
import re
import ssl

import pytest

from certificates import Authority
from release import CHART, Load, Release, run, wait


@pytest.fixture
def release(request):
    made = Release(request.node.name.removeprefix("test_").replace("_", "-"))
    yield made
    print(made.kubectl("get", "pods"))  # shown after a failure
    print(made.kubectl("logs", "--selector=app=quipu", "--prefix", "--tail=40", "--ignore-errors"))
    made.kubectl("delete", "statefulsets,pods", "--all", "--force", "--grace-period=0")


@contextlib.contextmanager
def step(load):
    """Runs the load before, during and after the block, then checks the counts and the members."""
    with load:
        load.wait_for_writes()
        yield
        load.wait_for_writes()


def test_upgrade_and_failures(release):
    release.deploy("install", {}, "--wait")
    release.helm("test", "quipu")
    release.wait_until_synced()
    assert release.get(release.service, "/v1/cluster").json["members"][0]["consistency"] == "exact"
    assert b"\r\nmaxmemory:%d\r\n" % (735 << 20) in release.ask(release.service, "INFO", "memory")
    assert release.ask(f"quipu.{release.namespace}", "FLUSHALL").startswith(b"-NOPERM")
    assert release.get(f"quipu.{release.namespace}", "/v1/cluster").status == 200
    load = Load(release)
    with step(load):
        release.deploy("upgrade", {"resources.limits.memory": "1Gi", "settings.id-window-ms": 3600000})
    assert release.secret("password") == release.password
    assert b"\r\nmaxmemory:%d\r\n" % (351 << 20) in release.ask(release.service, "INFO", "memory")

    with step(load):  # a crash, then a lost volume
        release.kubectl("delete", "pod/quipu-1", "--force", "--grace-period=0")
        release.wait_until_synced()
        release.kubectl("delete", "pvc/data-quipu-0", "pod/quipu-0")
        release.wait_until_synced()
    assert "peer_left" not in release.events("quipu-2")
    release.kubectl("exec", "quipu-0", "--", "quipu", "verify", "--check")

    release.helm("uninstall", "quipu")
    release.kubectl("wait", "--for=delete", "pods", "--selector=app=quipu", "--timeout=100s")
    with pytest.raises(AssertionError, match="shards cannot change from 1 to 2.*quipu import"):
        release.deploy("install", {"shards": 2})
    release.deploy("install")
    load.check()


def test_scaling(release):
    release.deploy("install")
    load, hosts = Load(release), release.hosts("quipu", 5)
    with step(load):
        release.deploy("upgrade", {"replicas": 5})
    for host in hosts:
        assert release.ask(host, "INCR", "deleted").startswith(b":")
    collected = [f"collected:{number}" for number in range(1000)]
    assert release.ask(hosts[0], "MSET", *(word for key in collected for word in (key, 1))) == b"+OK\r\n"
    wait(lambda: all(release.ask(host, "EXISTS", *collected) == b":1000\r\n" for host in hosts), "replication")
    with step(load):
        release.deploy("upgrade", {"replicas": 2}, "--reuse-values", "--wait")
    events = release.events("quipu-0")
    assert events.count("peer_left") == 3 and "scaled_down" not in events  # each pod has left by itself

    assert release.ask(hosts[0], "GETDEL", "deleted") == b"$1\r\n5\r\n"
    assert release.ask(hosts[0], "DEL", *collected) == b":1000\r\n"
    wait(lambda: re.search(rb"^quipu_tombstones \d$", release.get(hosts[0], "/metrics").body, re.MULTILINE), "GC")
    with step(load):  # onto the old volumes
        release.deploy("upgrade", {"replicas": 5})
    assert [release.ask(host, "EXISTS", "deleted", *collected) for host in hosts] == [b":0\r\n"] * 5

    with step(load):  # three of the removed pods are not running
        run("kubectl", "cordon", "node")
        try:
            release.kubectl("delete", "pod/quipu-2", "pod/quipu-3", "pod/quipu-4")
            release.deploy("upgrade", {"replicas": 2})
        finally:
            run("kubectl", "uncordon", "node")
    with step(load):  # the only remaining pod restarts at the same time
        release.deploy("upgrade", {"replicas": 1, "settings.log-level": "info"})
    release.helm("test", "quipu")


def test_scaling_under_strict(release):
    release.deploy("install", {"settings.consistency": "strict", "replicas": 2})
    load = Load(release)
    for replicas in (5, 2):
        with step(load):
            release.deploy("upgrade", {"replicas": replicas})


def test_upgrade_from_the_previous_release(release):
    release.deploy("install", {"image.tag": "old"})
    release.wait_until_synced()
    with step(Load(release)):
        release.deploy("upgrade", {"image.tag": "new"})
    members = release.get(release.service, "/v1/cluster").json["members"]
    assert len(members) == 3 and f"appVersion: {members[0]['version']}\n" in (CHART / "Chart.yaml").read_text()
    release.helm("test", "quipu")


def test_tls_and_own_secret(release, tmp_path):
    authority = Authority(tmp_path)
    names = f"DNS:{release.service},DNS:*.quipu-peers.{release.namespace}.svc"
    cert, key = authority.vouch("node", "serverAuth", names)
    release.kubectl("create", "secret", "generic", "certificate", f"--from-file=tls.crt={cert}",
                    f"--from-file=tls.key={key}", f"--from-file=ca.crt={authority.ca}")
    release.password = "open $esame"
    release.kubectl("create", "secret", "generic", "own", f"--from-literal=password={release.password}",
                    f"--from-literal=peers.secret={'s' * 64}", "--from-literal=admin-token=root.sesame")
    release.deploy("install", {"existingSecret": "own"})
    with step(Load(release)):
        release.deploy("upgrade", {"tls.existingSecret": "certificate", "tls.required": "false"})
        release.tls = ssl.create_default_context(cafile=authority.ca)
        release.deploy("upgrade", {"tls.required": "true"})
    release.helm("test", "quipu")
    release.kubectl("exec", "quipu-0", "--", "quipu", "verify")
    release.tls = None
    assert release.get(release.service, "/v1/cluster").status == 400


def test_two_shards(release):
    release.deploy("install", {"shards": 2, "replicas": 2})
    release.wait_until_synced()
    release.helm("test", "quipu")
    load = Load(release)
    with step(load):
        release.deploy("upgrade", {"replicas": 3})
    for name in release.stateful_sets():
        assert release.ask(release.hosts(name)[2], "DBSIZE") == b":2\r\n"
    with step(load):
        release.deploy("upgrade", {"replicas": 1})
    release.helm("test", "quipu")
    for shards in (1, 3):
        with pytest.raises(AssertionError, match=f"shards cannot change from 2 to {shards}.*quipu import"):
            release.deploy("upgrade", {"shards": shards})
