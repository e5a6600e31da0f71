# SPDX-License-Identifier: Apache-2.0
"""Every setting is changed by a rolling restart of three nodes under `strict` load, and is either safe or refused.

The operator waits for /readyz/strict after each restart. The clients ignore that probe."""
import contextlib
import copy
import itertools
import re
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from certificates import Authority, Visitor
from cluster import ROOT, free_port
from raw_resp import Raw
from support.cli import run_quipu
from support.voters import forget, new_nodes, probe, start_together, wait_probes, wait_voters
from waiting import eventually

CREDIT = 100
PASSWORD = "password-of-the-test"

# A change maps settings to their new values, and None removes one. Region.configure fills in the {fields}.
HARMLESS = {
    "config": "quipu.conf", "listen": "127.0.0.1:{port}", "barrier-timeout-ms": "2s", "workers": 1,
    "max-memory": "1gb", "max-client-memory": "128mb", "id-window-ms": "1h", "id-memory": "16mb",
    "idempotency-key": "strict", "meter-minute-retention": "1h", "meter-hour-retention": "2d",
    "meter-day-retention": "3d", "meter-id-retention": 0, "budget-id-retention": "1h", "outage-grace-ms": 1,
    "retire-deleted-after-ms": 1, "scripts": "off", "script-timeout-ms": 20, "slot-map": "on", "sentinel": "main",
    "discover": "loopback", "heartbeat-ms": 200, "peer-timeout-ms": "2s", "backoff-min-ms": 20, "backoff-max-ms": 200,
    "insecure": "on", "users-file": "users", "allow-origin": "http://localhost:3000", "allow-host": "quipu.test",
    "log-format": "json", "log-level": "warn", "discover-port": "{discover_port}"}
CERTIFICATE = {"tls-cert": "authority/node.pem", "tls-key": "authority/node.key"}
TLS_REQUIRED = {"tls-ca": "authority/ca.pem", "tls-only": "on", "tls-client-auth": "required"}
NEW_DIRECTORY = {"data-dir": "new-{port}"}
NEW_ADDRESSES = {"node-id": {"node-id": "127.0.0.1:{port}"}, "port": {"node-id": "localhost", "port": "{new_port}"}}


def there_and_back(change):
    return [change, dict.fromkeys(change)]


# The initial settings, and then one change for each rolling restart.
SAFE = {
    "harmless": ({}, [HARMLESS]),
    "longer-retention": ({"budget-id-retention": "10m"}, [{"budget-id-retention": "30d", "cluster-mode": "on"}]),
    "levels": ({}, there_and_back({"durability": "async", "consistency": "exact"})),
    "region": ({}, there_and_back({"region": "east"})),
    "region-and-directory": ({}, [{"region": "east", **NEW_DIRECTORY}]),
    "no-peers": ({}, [{"peers": "none"}]),
    "automatic-removal": ({}, there_and_back({"forget-after-ms": 1})),
    "new-directory-and-back": ({}, [{**NEW_DIRECTORY, "initial-sync": "serve"}, {"data-dir": "{data}"}]),
    "no-directory": ({}, [{"data-dir": "none"}, NEW_DIRECTORY]),
    "one-shard": ({}, [{"shards-file": "one-shard"}]),
    "tls": ({}, [CERTIFICATE, TLS_REQUIRED]),
    "secret-rotation": ({"peer-secret-file": "old-new"}, [{"peer-secret-file": "new-old"}]),
}

# The initial settings, the change, and the cause that the node must give.
EXITS = {
    "cluster": ({}, {"cluster": "other"}, "check --cluster"),
    "two-shards": ({}, {"shards-file": "two-shards"}, "check --shards-file"),
    "kubernetes-account": ({}, {"kubernetes-account": "."}, "must start with the pod's name"),
}
FAILS_PROBE = {
    "cluster-and-directory": ({}, {"cluster": "other", **NEW_DIRECTORY}, "check --cluster"),
    "shards-and-directory": ({}, {"shards-file": "two-shards", **NEW_DIRECTORY}, "check --shards-file"),
    "shards-without-peers": ({}, {"shards-file": "two-shards", "peers": "none", **NEW_DIRECTORY}, "--shards-file"),
    "reclaim": ({}, {"reclaim": "off"}, "strict needs --reclaim on"),
    "first-secret": ({}, {"peer-secret-file": "new"}, "check --peer-secret-file"),
    "other-secret": ({"peer-secret-file": "old"}, {"peer-secret-file": "new"}, "check --peer-secret-file"),
    "no-secret": ({"peer-secret-file": "old"}, {"peer-secret-file": None}, "check --peer-secret-file"),
    "tls-in-one-step": ({}, {**CERTIFICATE, **TLS_REQUIRED}, "does not use TLS"),
}


def require(condition, message):
    """Unlike an assertion, this is not retried by `eventually`."""
    if not condition:
        pytest.fail(message)


def post(node, path, body):
    with contextlib.closing(node.new_http()) as http:
        return http.post(path, body).status


def charge(node, name, client):
    """Resends the top-up first, so that a node which has forgotten the budget would grant it again."""
    if post(node, f"/v1/budgets/%7B{name}%7D/topup", {"id": "payment", "amount": CREDIT}) != 200:
        return None
    status = post(node, f"/v1/budgets/%7B{name}%7D/charge", {"id": f"job-{client}", "amount": CREDIT})
    return {200: True, 402: False}.get(status)


def increment(node, name, client):
    with contextlib.closing(Raw(node.host, node.port, tls=node.visitor and node.visitor.context)) as raw:
        raw.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if node.login:
            raw.ask("AUTH", *node.login)
        if raw.ask("QUIPU.CONSISTENCY", "strict").startswith(b"-"):
            return None
        reply = raw.ask("INCREX", name, "BYINT", CREDIT, "UBOUND", CREDIT, "ID", f"job-{client}")
    if reply.startswith(b"-"):
        return None
    value, added = map(int, re.findall(rb":(-?\d+)", reply)[:2])
    require(value == CREDIT, f"{name} is {value} at {node.id}")
    return added == CREDIT


class Contest:
    """Three clients each ask for all of one budget, and all of one bounded counter. Exactly one must get each."""

    def __init__(self, name):
        self.name = name
        self.granted = {charge: {}, increment: {}}

    def send(self, step, node, client):
        """Returns whether the client got a definite answer."""
        try:
            granted = step(node, self.name, client)
        except (OSError, EOFError):
            return False
        if granted is None:
            return False
        answers, where = self.granted[step], f"{step.__name__} of {self.name} at {node.id}"
        require(answers.setdefault(client, granted) == granted, f"the resent {where} got another answer")
        require(sum(answers.values()) <= 1, f"the {where} was granted twice")
        return True

    def run(self, nodes):
        """Each client asks its own node once, all at the same time."""
        with ThreadPoolExecutor(6) as pool:
            sent = [pool.submit(self.send, step, node, client)
                    for step in self.granted for client, node in enumerate(nodes)]
        for future in sent:
            future.result()

    def finish(self, nodes):
        """Each client resends its steps until a node answers."""
        for step, answers in self.granted.items():
            for client in range(3):
                order = nodes[client:] + nodes[:client]
                eventually(lambda: any(self.send(step, node, client) for node in order), 20, "a node answers")
            assert sum(answers.values()) == 1, f"no {step.__name__} of {self.name} was granted"


def check_balance(node, name, spent, available):
    def read():
        answer = node.http.get(f"/v1/budgets/%7B{name}%7D")
        assert answer.status == 200, answer
        return answer.json
    budget = eventually(read, 20, f"{node.id} reads a budget")
    assert (int(budget["spent"]), int(budget["available"])) == (spent, available), (node.id, budget)


class Region:
    """Three nodes that list each other in --peers."""

    def __init__(self, cluster, settings):
        self.cluster, self.nodes, self.contests = cluster, new_nodes(cluster, 3), []
        self.discover_port = free_port(socket.SOCK_DGRAM)
        authority = Authority(cluster.folder)
        self.visitor = Visitor(authority, authority.vouch("node"))
        self.write_files()
        for node in self.nodes:
            self.configure(node, settings)
        wait_voters(start_together(self.nodes))
        savings = {"id": "payment", "amount": CREDIT}
        eventually(lambda: post(self.nodes[0], "/v1/budgets/%7Bsavings%7D/topup", savings) == 200, 20)
        self.new_contest().finish(self.nodes)

    def write_files(self):
        ids = [node.id for node in self.nodes]
        old, new = "the-old-secret-of-the-peers\n", "the-new-secret-of-the-peers\n"
        files = {"quipu.conf": "log-level info\n", "old": old, "new": new, "old-new": old + new, "new-old": new + old,
                 "users": f"root admin * {run_quipu('hash-password', stdin=PASSWORD).stdout}",
                 "one-shard": f"0-16383 {' '.join(ids)}\n",
                 "two-shards": f"0-16000 {ids[0]}\n16001-16383 {ids[1]} {ids[2]}\n"}
        for name, text in files.items():
            (self.cluster.folder / name).write_text(text)
            (self.cluster.folder / name).chmod(0o600)

    def configure(self, node, change):
        """Changes the flags of a stopped node, and how its clients connect."""
        fields = {"port": node.port, "new_port": free_port(), "data": node.data, "discover_port": self.discover_port}
        settings = {name: str(value).format(**fields) for name, value in {**settings_of(node), **change}.items()
                    if value is not None}
        node.flags = [word for name, value in settings.items() for word in (f"--{name}", value)]
        node.port = int(settings.get("port", node.port))
        node.id = f"{settings['node-id'].split(':')[0]}:{node.port}"
        node.login = ("root", PASSWORD) if "users-file" in settings else None
        node.visitor = self.visitor if "tls-cert" in settings else None
        node.http = node.new_http()

    def new_contest(self):
        self.contests.append(Contest(f"restart-{len(self.contests)}"))
        return self.contests[-1]

    def restart(self, node, change):
        """The node misses one contest, and is asked for the same credit as soon as it runs again."""
        others = [other for other in self.nodes if other is not node]
        if node.alive:
            node.stop()
        missed = self.new_contest()
        missed.finish(others)
        self.configure(node, change)
        node.start()
        missed.run([*others, node])

    def check(self, nodes):
        """These nodes pass the probe, and have kept both the unspent credit and the earlier steps."""
        for node in wait_probes(nodes):
            check_balance(node, "savings", 0, CREDIT)
        for contest in (self.contests[0], self.contests[-1], self.new_contest()):
            contest.finish(nodes[::-1])

    def roll(self, change):
        for node in self.nodes:
            self.restart(node, change)
            wait_probes([node])
        self.check(self.nodes)

    def run_load(self, stopping):
        contests = []
        while not stopping.wait(0.2):
            contests.append(Contest(f"load-{len(contests)}"))
            contests[-1].run(self.nodes)
        return contests


def settings_of(node):
    return {flag[2:]: value for flag, value in zip(node.flags[::2], node.flags[1::2])}


@contextlib.contextmanager
def region_under_load(cluster, settings):
    """At the end, every step is resent, and every budget must have been spent exactly once."""
    region, stopping = Region(cluster, settings), threading.Event()
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(region.run_load, stopping)
        try:
            yield region
        finally:
            stopping.set()
    region.check(region.nodes)
    for contest, node in zip(region.contests + load.result(), itertools.cycle(region.nodes)):
        contest.finish(region.nodes)
        check_balance(node, contest.name, CREDIT, 0)


def undoing(node, change):
    return {name: settings_of(node).get(name) for name in change}


def test_every_setting_has_a_case():
    documented = set(re.findall(r"^\| `--([\w-]+)`", (ROOT / "docs/reference/settings.md").read_text(), re.M))
    changes = [change for _, rolls in SAFE.values() for change in rolls]
    changes += [change for _, change, _ in (*EXITS.values(), *FAILS_PROBE.values())]
    assert set().union(*changes, *NEW_ADDRESSES.values()) == documented


@pytest.mark.parametrize("settings, changes", SAFE.values(), ids=SAFE)
def test_a_rolling_restart_is_safe(cluster, settings, changes):
    with region_under_load(cluster, settings) as region:
        for change in changes:
            region.roll(change)


@pytest.mark.parametrize("change", NEW_ADDRESSES.values(), ids=NEW_ADDRESSES)
def test_each_node_gets_a_new_address_and_the_old_one_is_forgotten(cluster, change):
    with region_under_load(cluster, {}) as region:
        for node in region.nodes:
            former, others = copy.copy(node), [other for other in region.nodes if other is not node]
            region.restart(node, {**change, "peers": ",".join(other.id for other in others)})
            forget(others[0], former)
            wait_probes([node])


@pytest.mark.parametrize("settings, change, cause", EXITS.values(), ids=EXITS)
def test_the_node_exits_and_names_the_cause(cluster, settings, change, cause):
    with region_under_load(cluster, settings) as region:
        node, *others = region.nodes
        undo = undoing(node, change)
        node.stop()
        region.configure(node, change)
        assert node.start(wait=False).wait_end() > 0
        assert cause in node.log_tail(2)
        region.check(others)
        region.restart(node, undo)


@pytest.mark.parametrize("settings, change, cause", FAILS_PROBE.values(), ids=FAILS_PROBE)
def test_the_node_fails_the_probe_and_names_the_cause(cluster, settings, change, cause):
    with region_under_load(cluster, settings) as region:
        node, *others = region.nodes
        undo = undoing(node, change)
        region.restart(node, change)
        eventually(lambda: cause in probe(node).body.decode() + node.log_text(), 20, "the node names the cause")
        region.check(others)
        assert probe(node).status == 503
        region.restart(node, undo)


def test_a_full_stop_adds_the_first_peer_secret(cluster):
    with region_under_load(cluster, {}) as region:
        for node in region.nodes:
            node.stop()
            region.configure(node, {"peer-secret-file": "new"})
        start_together(region.nodes)
