# SPDX-License-Identifier: Apache-2.0
"""A release of the chart in its own namespace, and clients that keep counting on it."""
import base64
import collections
import itertools
import json
import subprocess
import threading
import uuid

from cluster import ROOT
from http_client import Http
from raw_resp import Raw
from waiting import eventually, pass_time

CHART = ROOT / "packaging" / "helm" / "quipu"
TIMEOUT_S = 300
KEYS = ("a", "b")  # in different halves of the slots


def run(*words, stdin=None):
    done = subprocess.run([str(word) for word in words], input=stdin, capture_output=True, text=True, check=False,
                          timeout=3 * TIMEOUT_S)
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout


def wait(check, what):
    """Polls once a second, because each check is expensive."""
    def paced():
        pass_time(1)
        return check()
    return eventually(paced, TIMEOUT_S / 2, what)


class Release:
    def __init__(self, namespace):
        self.namespace, self.service = namespace, f"quipu.{namespace}.svc"
        self.values = {"image.repository": "localhost/quipu", "image.tag": "new"}
        self.password = self.tls = None
        run("kubectl", "create", "namespace", namespace)

    def kubectl(self, *words, stdin=None):
        return run("kubectl", "--namespace", self.namespace, *words, stdin=stdin)

    def helm(self, *words):
        return run("helm", "--namespace", self.namespace, *words)

    def run_chart(self, verb, values, *flags, chart=CHART):
        settings = (f"--set={name}={value}" for name, value in (self.values | values).items())
        return self.helm(verb, "quipu", chart, *flags, *settings)

    def deploy(self, verb, values={}, *flags, chart=CHART):
        self.run_chart(verb, values, *flags, chart=chart)
        self.values |= values
        self.password = self.password or self.secret("password")
        self.wait_for_pods()

    def apply(self, values):
        """Deploys rendered manifests, like Argo CD."""
        self.kubectl("apply", "-f", "-", stdin=self.run_chart("template", values, "--skip-tests"))

    def read(self, *words):
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def delete(self, names, *flags):
        """For objects that the StatefulSet creates again. kubectl 1.34 can wait forever for such a replacement."""
        def uids():
            return set(self.kubectl("get", *names, "--ignore-not-found", "--no-headers", "-o",
                                    "custom-columns=UID:.metadata.uid").split())
        old = uids()
        assert len(old) == len(names)
        self.kubectl("delete", *names, "--wait=false", *flags)
        wait(lambda: not old & uids(), f"{names} are deleted")

    def secret(self, key):
        return base64.b64decode(self.read("secret/quipu")["data"][key]).decode()

    def change_secret(self, values):
        self.kubectl("patch", "secret/quipu", "--patch", json.dumps({"stringData": values}))
        self.password = self.secret("password")
        self.kubectl("rollout", "restart", "statefulset", "-l", "app=quipu")
        self.wait_for_pods()

    def stateful_sets(self):
        shards = self.values.get("shards", 1)
        return ["quipu"] if shards == 1 else [f"quipu-shard{shard}" for shard in range(shards)]

    def hosts(self, stateful_set, replicas=None):
        ordinals = range(replicas or self.values.get("replicas", 3))
        return [f"{stateful_set}-{ordinal}.quipu-peers.{self.namespace}.svc" for ordinal in ordinals]

    def wait_for_pods(self):
        if self.values.get("replicas") == 0:
            self.kubectl("wait", "--for=delete", "pods", "--selector=app=quipu", f"--timeout={TIMEOUT_S}s")
            return
        for name in self.stateful_sets():
            self.kubectl("rollout", "status", f"statefulset/{name}", f"--timeout={TIMEOUT_S}s")
            self.kubectl("wait", f"statefulset/{name}", f"--timeout={TIMEOUT_S}s",
                         f"--for=jsonpath={{.status.replicas}}={len(self.hosts(name))}")

    def events(self, pod):
        return [json.loads(line).get("event") for line in self.kubectl("logs", pod, "-c", "quipu").splitlines()]

    def connect(self, host):
        raw = Raw(host, 8000, timeout=5, tls=self.tls)
        reply = raw.ask("AUTH", self.password)
        if reply != b"+OK\r\n":
            raw.close()
            raise ConnectionError(reply)
        return raw

    def ask(self, host, *words):
        """On a new connection, following a redirect."""
        raw = self.connect(host)
        try:
            reply = raw.ask(*words)
        finally:
            raw.close()
        if reply.startswith(b"-MOVED"):
            return self.ask(reply.split()[2].decode().rsplit(":", 1)[0], *words)
        return reply

    def get(self, host, path):
        login = tuple(self.password.split(".")) if "." in self.password else ("default", self.password)
        http = Http(host, 8000, 5, None, login, self.tls)
        try:
            return http.get(path)
        finally:
            http.close()

    def wait_until_synced(self):
        """Every pod is synced, and the members of its shard are exactly that shard's pods."""
        def is_synced():
            for hosts in map(self.hosts, self.stateful_sets()):
                for host in hosts:
                    members = self.get(host, "/v1/cluster").json["members"]
                    states = {member["node"]: member["state"] for member in members if member["state"] != "left"}
                    assert states == {f"{peer}:8000": "alive" for peer in hosts}, host
                    assert self.get(host, "/readyz/synced").status == 200, host
            return True
        wait(is_synced, "all pods are synced")


class Load:
    """One client for the Service and one for each of five pods per shard, which writes for as long as its pod answers.
    Increments with an id are retried, so their total is exact. A plain one is uncertain if its connection breaks."""

    def __init__(self, release):
        self.release, self.lock = release, threading.Lock()
        self.acknowledged, self.uncertain = collections.Counter(), collections.Counter()
        self.stopping, self.threads, self.errors = threading.Event(), [], []

    def __enter__(self):
        self.stopping.clear()
        pods = [host for name in self.release.stateful_sets() for host in self.release.hosts(name, 5)]
        self.threads = [threading.Thread(target=self.run, args=[host]) for host in [self.release.service, *pods]]
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, failure, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        if not failure:
            self.check()

    def add(self, counter, key):
        with self.lock:
            counter[key] += 1

    def run(self, host):
        while not self.stopping.is_set():
            try:
                raw = self.release.connect(host)
            except (OSError, EOFError):
                self.stopping.wait(1)
                continue
            try:
                self.write_until_failure(raw)
            except AssertionError as error:
                self.errors.append(error)
            raw.close()

    def write_until_failure(self, raw):
        for key, has_id in itertools.cycle(itertools.product(KEYS, (True, False))):
            if self.stopping.wait(0.1):
                return
            words = ["INCREX", f"{{{key}}}:id", "ID", uuid.uuid4().hex] if has_id else ["INCR", f"{{{key}}}:plain"]
            try:
                reply = raw.ask(*words)
            except (OSError, EOFError):
                reply = None
            if has_id and not (reply or b"").startswith((b"*", b"-MOVED")):
                eventually(lambda: self.retry(words), TIMEOUT_S, "a retry is acknowledged")
                self.add(self.acknowledged, words[1])
            elif reply is None or reply.startswith(b"-UNCONFIRMED"):
                self.add(self.uncertain, words[1])
            elif not reply.startswith(b"-"):
                self.add(self.acknowledged, words[1])
            if reply is None:
                return

    def retry(self, words):
        pass_time(0.2)
        try:
            return self.release.ask(self.release.service, *words).startswith(b"*")
        except EOFError:
            return False

    def check(self):
        release = self.release
        assert not self.errors
        release.wait_until_synced()
        hosts = [host for name in release.stateful_sets() for host in release.hosts(name)]

        def counts_match():
            for key, count in self.acknowledged.items():
                values = {int(release.ask(host, "GET", key).split()[1]) for host in hosts}
                assert len(values) == 1 and count <= min(values) <= count + self.uncertain[key], (key, count, values)
            return len(self.acknowledged) == 2 * len(KEYS)
        wait(counts_match, "every pod has the exact counts")
        print(f"acknowledged: {dict(self.acknowledged)}, uncertain: {dict(self.uncertain)}")

    def wait_for_writes(self):
        total = self.acknowledged.total()
        wait(lambda: self.acknowledged.total() >= total + 40, "the clients write")
