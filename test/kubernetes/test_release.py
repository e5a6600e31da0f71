# SPDX-License-Identifier: Apache-2.0
"""The Helm chart on a real Kubernetes, under load. Run it with `./dev test kubernetes`."""
import contextlib
import json
import os
import re
import ssl

import pytest

from certificates import Authority
from cluster import ROOT
from release import CHART, KEYS, TIMEOUT_S, Load, Release, run, wait
from releases import listed_versions


@pytest.fixture
def release(request):
    made = Release("-".join(re.findall("[a-z]+", request.node.name)[1:]))
    yield made
    print(made.kubectl("get", "pods"))  # shown after a failure
    print(made.kubectl("logs", "--selector=app=quipu", "--prefix", "--tail=40", "--ignore-errors"))
    made.kubectl("delete", "cronjobs,jobs,deployments,statefulsets,pods", "--all", "--force", "--grace-period=0")


@contextlib.contextmanager
def step(load):
    """Runs the load before, during and after the block, then checks the counts and the members."""
    with load:
        load.wait_for_writes()
        yield
        load.wait_for_writes()


def create_claim(release, name):
    release.kubectl("create", "-f", "-", stdin=json.dumps({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}))


def create_certificate(release, authority):
    names = f"DNS:{release.service},DNS:*.quipu-peers.{release.namespace}.svc"
    cert, key = authority.vouch("node", "serverAuth", names)
    release.kubectl("create", "secret", "generic", "certificate", f"--from-file=tls.crt={cert}",
                    f"--from-file=tls.key={key}", f"--from-file=ca.crt={authority.ca}")
    return names


def previous_chart(folder):
    _, commit = listed_versions()[-1]
    run("git", "-C", ROOT, "archive", "-o", folder / "chart.tgz", f"{commit}:packaging/helm", "quipu")
    return folder / "chart.tgz"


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
        release.delete(["pod/quipu-1"], "--force", "--grace-period=0")
        release.wait_until_synced()
        release.delete(["pvc/data-quipu-0", "pod/quipu-0"])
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
            release.delete(["pod/quipu-2", "pod/quipu-3", "pod/quipu-4"])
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

    def is_ready():
        return release.read("pod/quipu-0")["status"]["containerStatuses"][0]["ready"]

    run("kubectl", "cordon", "node")
    try:  # a pod without a majority leaves the Service
        release.delete(["pod/quipu-1"])
        wait(lambda: not is_ready(), "the remaining pod is not ready")
    finally:
        run("kubectl", "uncordon", "node")
    wait(is_ready, "the pod is ready again")
    load.check()


def test_helm_after_kubectl_scale(release):
    release.deploy("install", {"replicas": 1})
    release.kubectl("scale", "statefulset/quipu", "--replicas=2")
    with pytest.raises(AssertionError, match="conflict.*replicas"):
        release.deploy("upgrade")
    release.deploy("upgrade", {}, "--force-conflicts")
    release.deploy("upgrade", {"replicas": 0})


def test_ip_versions(release):
    release.deploy("install", {"service.ipFamilyPolicy": "PreferDualStack"})
    with step(Load(release)):
        release.delete(["pod/quipu-1"])
    addresses = release.read("service/quipu")["spec"]["clusterIPs"]
    assert ["6" if ":" in address else "4" for address in addresses] == os.environ["QUIPU_TEST_IP"].split()
    for address in addresses:
        assert release.ask(address, "PING") == b"+PONG\r\n"
    assert "replicas_unknown" not in release.events("quipu-1")
    release.helm("test", "quipu")


def test_upgrade_from_the_previous_release(release, tmp_path):
    release.deploy("install", {"image.tag": "old"}, chart=previous_chart(tmp_path))
    release.wait_until_synced()
    load, secrets = Load(release), release.read("secret/quipu")["data"]
    with step(load):
        release.deploy("upgrade", {"image.tag": "new"}, "--reuse-values")
    assert release.read("secret/quipu")["data"] == secrets
    members = release.get(release.service, "/v1/cluster").json["members"]
    assert len(members) == 3 and f"appVersion: {members[0]['version']}\n" in (CHART / "Chart.yaml").read_text()
    release.helm("test", "quipu")
    with step(load):
        release.helm("rollback", "quipu", "1")
        release.wait_for_pods()
    assert release.read("secret/quipu")["data"] == secrets


def test_changed_secrets(release):
    release.deploy("install", {"replicas": 2})
    old, new = release.secret("peers.secret"), "n" * 64
    with step(Load(release)):
        release.change_secret({"peers.secret": f"{old}\n{new}", "password": "changed"})
        release.change_secret({"peers.secret": f"{new}\n{old}"})
        release.change_secret({"peers.secret": new})
    secrets = release.read("secret/quipu")["data"]
    release.deploy("upgrade")
    release.helm("rollback", "quipu", "1")
    assert release.read("secret/quipu")["data"] == secrets

    release.kubectl("patch", "secret/quipu", "--patch", json.dumps({"data": {"metrics-token": None}}))
    release.deploy("upgrade")
    assert release.secret("metrics-token").startswith("quipu-metrics.")
    assert release.read("secret/quipu")["data"] | {"metrics-token": secrets["metrics-token"]} == secrets


def test_tls_and_own_secret(release, tmp_path):
    authority = Authority(tmp_path)
    names = create_certificate(release, authority)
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

    def serial(host):
        raw = release.connect(host)
        try:
            return raw.socket.getpeercert()["serialNumber"]
        finally:
            raw.close()

    first = serial(release.service)
    cert, key = authority.vouch("node", "serverAuth", names)
    renewed = {"stringData": {"tls.crt": cert.read_text(), "tls.key": key.read_text()}}
    release.kubectl("patch", "secret/certificate", "--patch", json.dumps(renewed))
    release.kubectl("annotate", "pods", "--selector=app=quipu", "refresh=now")  # or the kubelet waits up to a minute
    wait(lambda: first not in map(serial, release.hosts("quipu")), "all pods serve the renewed certificate")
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


def test_rendered_manifests_cannot_change_shards(release):
    release.password = "sesame"
    release.kubectl("create", "secret", "generic", "own", "--from-literal=password=sesame",
                    f"--from-literal=peers.secret={'s' * 64}")
    release.values |= {"existingSecret": "own", "replicas": 1}
    release.apply({})
    release.wait_for_pods()
    assert wait(lambda: release.ask(release.service, "INCRBY", "a", 100), "the Service answers") == b":100\r\n"
    with pytest.raises(AssertionError, match="quipu-shard-count.*immutable"):
        release.apply({"shards": 2})
    release.kubectl("delete", "statefulset/quipu")  # Argo CD may prune it

    def refusals():
        pods = release.read("pods", "--selector=shard")["items"]
        return [json.dumps(pod["status"]).count("shards cannot change from 1 to 2") > 0 for pod in pods]

    wait(lambda: refusals() == [True, True], "the new pods say why they do not start")
    release.kubectl("wait", "--for=delete", "pod/quipu-0", f"--timeout={TIMEOUT_S}s")
    with pytest.raises(OSError):
        release.ask(release.service, "INCR", "a")
    release.apply({})
    release.wait_for_pods()
    assert wait(lambda: release.ask(release.service, "INCR", "a"), "the Service answers") == b":101\r\n"


@pytest.mark.parametrize("values", [{"replicas": 3, "settings.consistency": "strict"}, {"replicas": 2, "shards": 2}],
                         ids=["strict", "shards"])
def test_backup_and_restore(release, values):
    """Follows docs/reference/recovery.md."""
    create_claim(release, "backups")
    release.deploy("install", values | {"backup.existingClaim": "backups", "backup.schedule": "@yearly"})
    load = Load(release)
    with load:
        load.wait_for_writes()
    release.kubectl("create", "job", "backup", "--from=cronjob/quipu-backup")
    release.kubectl("wait", "job/backup", "--for=condition=Complete", f"--timeout={TIMEOUT_S}s")
    file = re.search(r"quipu-\w+\.tar", release.kubectl("logs", "job/backup"))[0]
    for key in KEYS:
        assert release.ask(release.service, "DEL", f"{{{key}}}:id") == b":1\r\n"
        assert release.ask(release.service, "INCRBY", f"{{{key}}}:plain", 1000).startswith(b":")

    release.deploy("upgrade", {"replicas": 0})
    with pytest.raises(AssertionError, match="would bring back newer data"):
        release.deploy("upgrade", {"replicas": 1, "backup.restore": file})
    release.kubectl("delete", "pvc", "--selector=app=quipu")
    release.deploy("upgrade", {"replicas": 1, "backup.restore": file}, "--wait")
    load.check()
    with step(load):
        release.deploy("upgrade", {"replicas": values["replicas"], "backup.restore": ""})


def test_ledger_export(release, tmp_path):
    """With shards and TLS, on a release that has the values of the previous chart."""
    create_claim(release, "ledger")
    create_certificate(release, Authority(tmp_path))
    release.deploy("install", {"shards": 2, "replicas": 1, "tls.existingSecret": "certificate"},
                   chart=previous_chart(tmp_path))
    release.deploy("upgrade", {"ledger.existingClaim": "ledger"}, "--reuse-values", "--wait")

    def quipu(where, *words):
        return release.kubectl("exec", where, "--", "quipu", *words)

    def balances():
        report = json.loads(quipu("deployment/quipu-ledger", "ledger", "balances", "--json"))
        return {row["budget"]: row["balance"] for row in report["budgets"]}

    def top_up_and_find(payment, total):
        for key in KEYS:
            wait(lambda: quipu("quipu-shard0-0", "budget", "topup", f"{{{key}}}", 5, "--id", payment), "a top-up")
        wait(lambda: balances() == {f"{{{key}}}": str(total) for key in KEYS}, "both shards' rows are exported")

    wait(lambda: quipu("quipu-shard0-0", "ledger", "enable") is not None, "the ledger is enabled")
    top_up_and_find("first", 5)
    release.kubectl("rollout", "restart", "deployment/quipu-ledger", *(f"sts/{n}" for n in release.stateful_sets()))
    release.kubectl("rollout", "status", "deployment/quipu-ledger", f"--timeout={TIMEOUT_S}s")
    release.wait_for_pods()
    top_up_and_find("second", 10)
    release.helm("test", "quipu")
