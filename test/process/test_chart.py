# SPDX-License-Identifier: Apache-2.0
"""The Helm chart without a cluster: what it renders and refuses. `./dev test kubernetes` installs it."""
import base64
import os
import re
import shutil
import subprocess

import pytest

from cluster import QUIPU, ROOT
from programs import needs_helm, needs_module
from support.container import in_container, memory_limits
from support.ledger_service import check_follower

CHART = ROOT / "packaging" / "helm" / "quipu"


def helm(*words, values):
    """Returns the output, or the error."""
    done = subprocess.run([needs_helm(), *words, CHART, "--set", f"image.repository=quipu,{values}".rstrip(",")],
                          capture_output=True, text=True, timeout=60, check=False)
    return (done.returncode == 0, done.stdout if done.returncode == 0 else done.stdout + done.stderr)


def render(values=""):
    is_valid, text = helm("template", "quipu", values=values)
    assert is_valid, text
    items = filter(None, needs_module("yaml").safe_load_all(text))
    return {(item["kind"], item["metadata"]["name"]): item for item in items}


def pod_of(objects, name="quipu"):
    return objects["StatefulSet", name]["spec"]["template"]["spec"]


def run_script(pod, name, arguments, **variables):
    """Runs a container's command, with other values for some of its arguments."""
    command, = (item["command"] for item in pod.get("initContainers", []) + pod["containers"] if item["name"] == name)
    return subprocess.run([arguments.get(word, word) for word in command], capture_output=True, text=True, timeout=60,
                          env={"PATH": f"{QUIPU.parent}:{os.environ['PATH']}", **variables}, check=False)


def test_chart_passes_lint_and_has_the_version_of_the_program():
    is_valid, text = helm("lint", "--strict", values="")
    assert is_valid, text
    version = subprocess.check_output([QUIPU, "--version"], text=True).split()[1]
    assert re.findall(r"^(?:appV|v)ersion: (.*)", (CHART / "Chart.yaml").read_text(), re.MULTILINE) == [version] * 2


@pytest.mark.parametrize("values, message", [
    ("image.repository=", "set image.repository"), ("replicas=-1", "replicas"), ("shards=two", "shards"),
    ("replica=5", "replica"), ("resources.limits.memory=100Mi", "at least 256Mi"),
    ("resources.limits.memory=2GB", "like 512Mi"), ("settings.peers=a", "set by the chart"),
    ("settings.tls-client-auth=required", "probes"), ("settings.max-memroy=1gb", "max-memroy is not a setting"),
    ("settings.consistency=exakt", "allowed: local, fresh, exact, strict"), ("settings.slot-map=2", "is invalid"),
    ("backup.schedule=@daily", "need backup.existingClaim"),
    ("backup.existingClaim=b,backup.restore=a.tar", "needs replicas: 1"),
    ("ledger.existingSecret=s,ledger.existingClaim=c", "the ledger has one database"), ("ledger.url=u", "url"),
    ("shards=2,settings.sentinel=m", "needs shards: 1"),
    ("settings.cluster-mode=true,settings.sentinel=m", "conflicts with settings.cluster-mode")])
def test_bad_values_are_refused(values, message):
    is_valid, text = helm("template", "quipu", values=values)
    assert not is_valid and message in text


def test_the_chart_knows_the_servers_settings_and_choices():
    help_text = subprocess.check_output([QUIPU, "help", "serve"], text=True)
    sections = re.findall(r"^.+ settings:\n((?:  .*\n)+)", help_text, re.MULTILINE)
    entries = [" ".join(entry.split()) for entry in re.split(r"^  --", "".join(sections), flags=re.MULTILINE)[1:]]
    allowed = {entry.split()[0]: entry.rpartition(" allowed: ")[2] for entry in entries}
    expected = {name: text if re.fullmatch(r"\w+(, \w+)*", text) else "" for name, text in allowed.items()}
    assert needs_module("yaml").safe_load((CHART / "files" / "settings.yaml").read_text()) == expected


def test_choices_may_be_spelled_as_the_server_allows():
    objects = render("settings.consistency=EXACT,settings.scripts=false,settings.slot-map=1,settings.log-level=warning,"
                     "settings.cluster-mode=no,settings.sentinel=m")
    assert {"--consistency=EXACT", "--scripts=false", "--sentinel=m"} <= set(pod_of(objects)["containers"][0]["args"])


@pytest.mark.parametrize("memory, size", [("256Mi", 256 << 20), ("1.5Gi", 3 << 29), ("8G", 8 * 10 ** 9),
                                          ("1073741824", 1 << 30)])
def test_the_servers_limits_fit_the_container(memory, size):
    flags = " ".join(pod_of(render(f"resources.limits.memory={memory}"))["containers"][0]["args"])
    keys, clients, ids = (int(re.search(rf"--{name}=(\d+)MiB", flags)[1]) << 20
                          for name in ("max-memory", "max-client-memory", "id-memory"))
    assert 0.8 * size < 1.5 * 1.25 * keys + clients + ids + 66e6 <= size  # the allowance in docs/OPERATING.md


@pytest.mark.parametrize("mebibytes", [256, 1001, 2048])
def test_the_servers_defaults_equal_the_charts_limits(cluster, mebibytes):
    flags = " ".join(pod_of(render(f"resources.limits.memory={mebibytes}Mi"))["containers"][0]["args"])
    node = cluster.new(prefix=in_container(cluster.folder, mebibytes << 20)).start()
    assert memory_limits(node) == [int(re.search(rf"--{name}=(\d+)MiB", flags)[1]) << 20
                                   for name in ("max-memory", "max-client-memory", "id-memory")]


def test_a_node_accepts_the_flags_and_the_secret(cluster, tmp_path):
    objects = render("settings.max-memory=100000000,settings.slot-map=true,settings.allow-host={a.example,b.example}")
    for key, value in objects["Secret", "quipu"]["data"].items():
        (tmp_path / key).write_bytes(base64.b64decode(value))
    subprocess.run([QUIPU, "create-token", tmp_path / "users", "app", "writer"], check=True)
    pod = pod_of(objects)
    assert run_script(pod, "users", {"/run/quipu/secret": tmp_path,
                                     "/run/quipu/users/users": tmp_path / "hashed"}).returncode == 0
    roles = [line.split()[1] for line in (tmp_path / "hashed").read_text().splitlines() if line]
    assert roles == ["writer", "writer", "admin", "reader"]
    node = cluster.new(*pod["containers"][0]["args"][1:], "--users-file", tmp_path / "hashed",
                       "--peer-secret-file", tmp_path / "peers.secret").start()
    for key in ("password", "admin-token", "metrics-token"):
        assert node.redis(password=(tmp_path / key).read_text()).info("memory")["maxmemory"] == 100000000


@pytest.mark.parametrize("values, name", [("replicas=1", "quipu"), ("shards=2", "quipu-shard1")])
def test_pods_may_read_their_number_and_find_peers_that_are_not_ready(values, name):
    """An empty pod needs one or the other to become ready (test_stateful_set.py)."""
    objects = render(values)
    assert "QUIPU_KUBERNETES_ACCOUNT" in [item["name"] for item in pod_of(objects, name)["containers"][0]["env"]]
    rule, = objects["Role", "quipu"]["rules"]
    assert "statefulsets/scale" in rule["resources"] and name in rule["resourceNames"]
    assert objects["StatefulSet", name]["spec"]["podManagementPolicy"] == "Parallel"
    assert objects["Service", "quipu-peers"]["spec"]["publishNotReadyAddresses"]


def test_shards_cover_the_slots_and_scaling_restarts_no_pod():
    small, large = render("shards=3,replicas=1"), render("shards=3,replicas=4")
    assert pod_of(small, "quipu-shard2") == pod_of(large, "quipu-shard2")
    assert pod_of(render("replicas=1")) == pod_of(render("replicas=4"))
    assert small["ConfigMap", "quipu-shards"]["data"]["shards"].splitlines() == [
        f"{slots} quipu-shard{shard}-0.quipu-peers.default.svc:8000"
        for shard, slots in enumerate(["0-5460", "5461-10921", "10922-16383"])]


@pytest.mark.parametrize("installed, wanted", [(1, 1), (2, 2), (1, 2), (2, 1), (3, 2)])
def test_a_pod_starts_only_with_the_installed_number_of_shards(tmp_path, installed, wanted):
    record, objects = render(f"shards={installed}")["ConfigMap", "quipu-shard-count"], render(f"shards={wanted}")
    assert record["immutable"]
    if wanted > 1:
        (tmp_path / "shards").write_text(objects["ConfigMap", "quipu-shards"]["data"]["shards"])
    done = run_script(pod_of(objects, "quipu" if wanted == 1 else "quipu-shard1"), "check-shards",
                      {"$(INSTALLED)": record["data"]["shards"], "/run/quipu/shards/shards": tmp_path / "shards"})
    assert (done.returncode == 0) == (installed == wanted)
    assert (f"shards cannot change from {installed} to {wanted}" in done.stderr) == (installed != wanted)


def test_generated_secrets_are_not_in_the_manifest_of_a_revision():
    is_valid, text = helm("template", "quipu", "--no-hooks", values="")
    assert is_valid and "kind: Secret" not in text


@pytest.mark.parametrize("level, tag, path", [
    ("exact", "0.7.0", "/readyz"), ("strict", "0.7.0", "/readyz/strict"), ("Strict", "latest", "/readyz/strict"),
    ("strict", "0.10.0", "/readyz/strict"), ("strict", "20261231", "/readyz/strict"),
    ("strict", "", "/readyz/strict"),
    ("strict", "0.6.0", "/readyz/synced"), ("strict", "v0.5.0-arm64", "/readyz/synced")])
def test_the_readiness_probe_suits_the_consistency_level_and_the_image(level, tag, path):
    container, = pod_of(render(f"settings.consistency={level},image.tag={tag}"))["containers"]
    assert container["readinessProbe"]["httpGet"]["path"] == path


def test_a_parent_chart_can_switch_it_on_and_off(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts" / "quipu")
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0, "
                                         "dependencies: [{name: quipu, version: '*', condition: quipu.enabled}]}")
    for is_enabled in (True, False):
        text = subprocess.check_output([needs_helm(), "template", "shop", tmp_path, "--set",
                                        f"quipu.enabled={is_enabled},quipu.image.repository=quipu"], text=True)
        assert ("kind: StatefulSet" in text) == is_enabled


@pytest.mark.parametrize("values, warns", [
    ("service.type=LoadBalancer,shards=2", True), ("service.type=NodePort,settings.sentinel=m", True),
    ("service.type=LoadBalancer", False), ("shards=2", False)])
def test_the_notes_warn_of_addresses_that_outside_clients_cannot_reach(values, warns):
    is_valid, text = helm("install", "quipu", "--dry-run=client", values=values)
    assert is_valid and ("a client outside Kubernetes" in text) == warns


def test_backups_are_pruned_only_after_a_success_and_restored_only_once(cluster, tmp_path):
    objects = render("replicas=1,backup.existingClaim=b,backup.schedule=@daily,backup.keep=2,backup.restore=chosen")
    cron_job = objects["CronJob", "quipu-backup"]["spec"]
    job = cron_job["jobTemplate"]["spec"]["template"]
    assert cron_job["suspend"] and "app" not in job["metadata"]["labels"]
    backups, node = tmp_path / "backups", cluster.new().start()
    backups.mkdir()
    earlier = ["quipu-20010101T000000Z.tar", "quipu-20020101T000000Z.tar", "quipu-other-20000101T000000Z.tar"]
    for name in earlier:
        (backups / name).touch()

    def back_up():
        return run_script(job["spec"], "backup", {"/backups": backups}, QUIPU_NODE=f"localhost:{node.port}").returncode

    node.increment(5)
    assert back_up() == 0
    kept, newest, foreign = files = sorted(backups.iterdir())
    assert [kept.name, foreign.name] == earlier[1:]
    node.stop()
    assert back_up() != 0 and sorted(backups.iterdir()) == files

    def restore(file):
        return run_script(pod_of(objects), "restore", {"/backups/chosen": file, "/var/lib/quipu": node.data})

    assert "not empty" in restore(newest).stderr
    shutil.rmtree(node.data)
    assert restore(newest).returncode == 0
    node.start().increment(1)
    node.stop()
    assert restore(newest).returncode == 0 and restore(kept).returncode != 0
    assert node.start().count() == 6


def exporter_of(values):
    deployment = render(values)["Deployment", "quipu-ledger"]["spec"]
    container, = deployment["template"]["spec"]["containers"]
    return deployment, container, {item["name"]: item.get("value") or item["valueFrom"] for item in container["env"]}


def test_the_ledgers_exporter_takes_its_url_from_a_secret_and_joins_no_service():
    assert ("Deployment", "quipu-ledger") not in render()
    deployment, container, variables = exporter_of("ledger.existingSecret=pg,ledger.secretKey=uri,shards=2,"
                                                   "tls.existingSecret=tls,podLabels.team=billing")
    assert variables["QUIPU_LEDGER_DATABASE"] == {"secretKeyRef": {"name": "pg", "key": "uri"}}
    assert variables["QUIPU_TLS_CA"] == "/run/quipu/ca.crt" and "--take-over" not in container["args"]
    labels, selector = deployment["template"]["metadata"]["labels"], deployment["selector"]["matchLabels"]
    assert labels == {**selector, "team": "billing"} and "app" not in labels


@pytest.mark.parametrize("values, replicas", [("replicas=3", 1), ("replicas=0", 0),
                                              ("replicas=1,backup.existingClaim=b,backup.restore=a.tar", 0)])
def test_the_ledgers_exporter_pauses_for_a_restore(values, replicas):
    assert exporter_of(f"ledger.existingClaim=c,{values}")[0]["replicas"] == replicas


def test_the_ledgers_exporter_needs_no_default_from_the_values():
    """`helm upgrade --reuse-values` from a chart without the ledger brings none."""
    assert ("Deployment", "quipu-ledger") not in render("ledger=null")
    without = "ledger.existingClaim=null,ledger.secretKey=null,ledger.takeOver=null,ledger.resources=null"
    assert exporter_of(f"ledger.existingSecret=pg,{without}") == exporter_of("ledger.existingSecret=pg")


def test_the_ledgers_exporter_can_take_over(cluster):
    node = cluster.new().start()
    for name, values in ("first.db", ""), ("second.db", ",ledger.takeOver=true"):
        _, container, variables = exporter_of(f"ledger.existingClaim=c{values}")
        assert variables["QUIPU_LEDGER_DATABASE"] == "/ledger/ledger.db"
        check_follower(node, container["args"], {"QUIPU_LEDGER_DATABASE": name}, cluster.folder / name)


def test_monitoring_has_the_packaged_rules_and_selects_one_service():
    objects = render("monitoring.rules=true,monitoring.serviceMonitor=true")
    rules = needs_module("yaml").safe_load((ROOT / "packaging" / "monitoring" / "alerts.yml").read_text())
    assert objects["PrometheusRule", "quipu"]["spec"] == rules
    selector = objects["ServiceMonitor", "quipu"]["spec"]["selector"]["matchLabels"].items()
    assert [name for (kind, name), item in objects.items()
            if kind == "Service" and selector <= item["metadata"]["labels"].items()] == ["quipu-peers"]
