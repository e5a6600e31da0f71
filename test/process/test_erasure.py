# SPDX-License-Identifier: Apache-2.0
"""Follows "Erase a customer" in docs/reference/recovery.md, and searches the files for the customer's name."""
import subprocess
import time

from cluster import wait_digests
from programs import needs
from support.budgets import DAY, HttpBudgets, Resending, start
from support.budgets import clock  # noqa: F401 (fixture)
from support.cli import output_at
from support.guides import erasure_commands, shell
from support.levels import wait_strict
from support.voters import forget
from waiting import eventually

CUSTOMER = "customer-to-erase"
OTHER = "customer-to-keep"


def use_everything(nodes, name):
    for number, node in enumerate(nodes):
        for command in (f"budget set {name} 100 month",
                        f"budget topup {name} 50 --id pay-{number} --ttl 1d",
                        f"budget charge {name} 1 --id job-{number} --limit rps:{name}=10/1h --meter tokens:{name}=5",
                        f"budget reserve {name} 2 --id open-{number} --ttl 1h",
                        f"record calls:{name} --id event-{number} --at {int(time.time() * 1000)}",
                        f"record usage:{name}:cost --id event-{number} --at {int(time.time() * 1000)}",
                        f"incr {{{name}}}:views", f"incr {name}:logins",
                        f"incr visits:{name} --id visit-{number}"):
            output_at(node, *command.split())
        node.redis().execute_command("QUIPU.LIMIT", f"daily:{name}", 1000, "1d")
    for prefix in b"-x", b"back\\slash", b"t\tab", b"\xffe", "caf\u00e9 %s".encode():
        nodes[0].redis().incr(prefix + b":" + name.encode())


def contains(path, name):
    """None if a file vanished during the search."""
    return {0: True, 1: False}.get(subprocess.run(["grep", "-rq", name, path], check=False).returncode)


def backup_of(node):
    path = node.cluster.folder / "backup.tar"
    output_at(node, "backup", path)
    return path


def test_erased_names_leave_the_data_directories_and_new_backups(cluster):
    needs("redis-cli")
    delete, save, erase = erasure_commands()
    nodes = wait_strict(cluster.start(3, "--id-window-ms", "1s"))
    output_at(nodes[0], "ledger", "enable")
    for name in (CUSTOMER, OTHER):
        use_everything(nodes, name)
    wait_digests(nodes)

    shell(delete.replace("acme", CUSTOMER), nodes[0])
    shell(erase.replace("acme", CUSTOMER), nodes[0])
    assert [contains(cluster.folder / "ledger.db", name) for name in (CUSTOMER, OTHER)] == [False, True]
    wait_digests(nodes)
    assert nodes[0].redis().keys(f"*{CUSTOMER}*") == []
    for node in nodes:
        eventually(lambda: node.metric("quipu_ids") == node.metric("quipu_tombstones") == 0, 180)
        assert contains(node.data, CUSTOMER) and contains(backup_of(node), CUSTOMER)

    for node in nodes:
        shell(save.replace("8000", str(node.port)), node)
        assert contains(node.data, CUSTOMER) is False
        backup = backup_of(node)
        assert contains(backup, CUSTOMER) is False and contains(backup, OTHER)
        assert output_at(node, "get", f"visits:{OTHER}") == "3\n"


def test_a_lost_nodes_rows_leave_after_a_week_despite_restarts(cluster, clock):  # noqa: F811
    *nodes, lost = start(cluster, 3, environment=clock.environment)
    output_at(nodes[0], "ledger", "enable")
    for number in range(20):  # the node forwards its first steps, and then runs them itself
        output_at(lost, "budget", "charge", CUSTOMER, 1, "--id", f"job-{number}", "--cap", 100)
    lost.redis().sadd("customers", CUSTOMER, OTHER)
    wait_digests([*nodes, lost])
    lost.kill()
    forget(nodes[0], lost)
    Resending(HttpBudgets(wait_strict(nodes)[0])).delete(CUSTOMER)
    nodes[0].redis().srem("customers", CUSTOMER)
    output_at(nodes[0], "ledger", "export", cluster.folder / "ledger.db")
    wait_digests(nodes)
    for _ in range(2):
        for node in nodes:
            node.stop()
        clock.advance(4 * DAY)
        for node in nodes:
            node.start()

    for node in nodes:
        eventually(lambda: node.metric("quipu_ids") == node.metric("quipu_tombstones") == 0, 240)
        node.redis().save()
        assert contains(node.data, CUSTOMER) is False
        assert node.redis().smembers("customers") == {OTHER.encode()}
