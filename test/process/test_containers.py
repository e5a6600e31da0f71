# SPDX-License-Identifier: Apache-2.0
"""Replays the Compose file without a container engine. Each node gets its environment from that
file and the Containerfile, a network namespace, and a name that dnsmasq serves only while the node runs."""
import itertools
import json
import re
import signal
import subprocess

import pytest

import test_partition
from cluster import QUIPU, ROOT, Process, clean_environment
from programs import needs, needs_module
from test_names import with_own
from waiting import eventually

FILES = ROOT / "packaging" / "containers"
IMAGE = dict(re.findall(r"^(ENV|CMD) (.*)", (FILES / "Containerfile").read_text(), re.MULTILINE))
network = test_partition.network


class Engine:
    def __init__(self, network, folder):
        self.network, self.folder, self.numbers, self.running = network, folder, itertools.count(2), {}
        (folder / "resolv.conf").write_text(f"nameserver {network.subnet}.1\n")
        (folder / "hosts").touch()
        self.resolver = with_own(folder / "resolv.conf", "/etc/resolv.conf")
        self.client = ["ip", "netns", "exec", network.add_host(1), *self.resolver]
        self.dns = Process([*self.client, needs("dnsmasq"), "--no-daemon", "--conf-file=/dev/null", "--no-resolv",
                            "--no-hosts", "--address=/#/", f"--addn-hosts={folder}/hosts"], folder / "dns.log",
                           clean_environment(), folder)

    def publish(self):
        eventually(lambda: "started" in (self.folder / "dns.log").read_text())
        (self.folder / "hosts").write_text("".join(record for record, _ in self.running.values()))
        self.dns.signal(signal.SIGHUP)

    def start(self, names, variables):
        """At a new address, on the volume that belongs to the first name."""
        number = next(self.numbers)
        variables = dict(pair.split("=") for pair in IMAGE["ENV"].split()) | variables
        variables = {key: value.replace("/var/lib/quipu", f"{self.folder}/{names[0]}")
                     for key, value in variables.items()}
        words = ["ip", "netns", "exec", self.network.add_host(number), *self.resolver, QUIPU, *json.loads(IMAGE["CMD"])]
        log = self.folder / f"{number}.log"
        self.running[names[0]] = (f"{self.network.subnet}.{number} {' '.join(names)}\n",
                                  Process(words, log, clean_environment(variables), self.folder))
        eventually(lambda: "listening on" in log.read_text(), 20)
        self.publish()

    def stop(self, name):
        _, process = self.running.pop(name)
        process.signal(signal.SIGKILL)
        process.wait(10)
        self.publish()

    def run(self, *words, variables={}):
        return subprocess.run([*self.client, *words], capture_output=True, text=True, timeout=30, check=False,
                              env=clean_environment(variables))


@pytest.fixture
def engine(network, tmp_path):
    made = Engine(network, tmp_path)
    try:
        yield made
        for name in list(made.running):
            made.stop(name)
    finally:
        made.dns.signal(signal.SIGKILL)
        made.dns.wait(10)


def count_through_replacement(engine, containers):
    """Starts all containers twice, the second time at new addresses."""
    for total in (3, 6):
        for name in list(engine.running):
            engine.stop(name)
        for names, variables in containers:
            engine.start(names, variables)
        for _, variables in containers:
            node = ["--node", variables["NODE_ID"]]
            eventually(lambda: engine.run(QUIPU, "peers", *node).stdout.count(":8000") == 2, 30)
            assert engine.run(QUIPU, "incr", "hits", *node).returncode == 0
        eventually(lambda: engine.run(QUIPU, "get", "hits", *node).stdout == f"{total}\n", 20)
        eventually(lambda: engine.run(QUIPU, "verify", "--check", *node).returncode == 0, 20)


def test_compose_file(engine):
    services = needs_module("yaml").safe_load((FILES / "compose.yaml").read_text())["services"]
    count_through_replacement(engine, [([name], service["environment"]) for name, service in services.items()])
    for service in services.values():
        assert engine.run(QUIPU, *service["healthcheck"]["test"][2:], variables=service["environment"]).returncode == 0
    engine.stop("quipu3")  # the file's instructions for scaling down
    forget = re.search(r"exec quipu1 quipu (.*)", (FILES / "compose.yaml").read_text())[1].split()
    for words in (forget, ["status", "--check"]):
        eventually(lambda: engine.run(QUIPU, *words, variables=services["quipu1"]["environment"]).returncode == 0, 20)
