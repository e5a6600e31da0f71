# SPDX-License-Identifier: Apache-2.0
"""The Helm chart without a cluster: what it renders and refuses. `./dev test kubernetes` installs it."""
import base64
import os
import re
import subprocess

import pytest

from cluster import QUIPU, ROOT
from programs import needs_helm, needs_module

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


def test_chart_passes_lint_and_has_the_version_of_the_program():
    is_valid, text = helm("lint", "--strict", values="")
    assert is_valid, text
    version = subprocess.check_output([QUIPU, "--version"], text=True).split()[1]
    assert re.findall(r"^(?:appV|v)ersion: (.*)", (CHART / "Chart.yaml").read_text(), re.MULTILINE) == [version] * 2


@pytest.mark.parametrize("values, message", [
    ("image.repository=", "set image.repository"), ("replicas=0", "replicas"), ("shards=two", "shards"),
    ("replica=5", "replica"), ("resources.limits.memory=100Mi", "at least 256Mi"),
    ("resources.limits.memory=2GB", "like 512Mi"), ("settings.peers=a", "set by the chart"),
    ("settings.tls-client-auth=required", "probes"), ("settings.max-memroy=1gb", "max-memroy is not a setting"),
    ("settings.consistency=exakt", "allowed: local, fresh, exact, strict"), ("settings.slot-map=2", "is invalid"),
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
    expected = {name: text if re.fullmatch(r"\w+(, \w+)+", text) else "" for name, text in allowed.items()}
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


def test_a_node_accepts_the_flags_and_the_secret(cluster, tmp_path):
    objects = render("settings.max-memory=100000000,settings.slot-map=true,settings.allow-host={a.example,b.example}")
    for key, value in objects["Secret", "quipu"]["data"].items():
        (tmp_path / key).write_bytes(base64.b64decode(value))
    subprocess.run([QUIPU, "create-token", tmp_path / "users", "app", "writer"], check=True)
    pod = pod_of(objects)
    subprocess.run([*pod["initContainers"][0]["command"][:-2], tmp_path, tmp_path / "hashed"], check=True,
                   env={"PATH": f"{QUIPU.parent}:{os.environ['PATH']}"})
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


def test_monitoring_has_the_packaged_rules_and_selects_one_service():
    objects = render("monitoring.rules=true,monitoring.serviceMonitor=true")
    rules = needs_module("yaml").safe_load((ROOT / "packaging" / "monitoring" / "alerts.yml").read_text())
    assert objects["PrometheusRule", "quipu"]["spec"] == rules
    selector = objects["ServiceMonitor", "quipu"]["spec"]["selector"]["matchLabels"].items()
    assert [name for (kind, name), item in objects.items()
            if kind == "Service" and selector <= item["metadata"]["labels"].items()] == ["quipu-peers"]
