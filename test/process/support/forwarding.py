# SPDX-License-Identifier: Apache-2.0
"""Makes one node, the origin, forward its budget steps to another, the runner, and checks that it did."""
import contextlib
import functools
import itertools

import redis

from cluster import wait_mesh
from support.budget_steps import STEPS, Counts, Step
from support.budgets import DAY, FLAGS, Resending, RespBudgets
from support.cli import run_quipu
from support.levels import PATIENT, connect, wait_strict
from support.voters import list_each_other, new_nodes, start_together, wait_voters
from waiting import eventually

FORWARDED, RECALLED, SERVED = (f"quipu_steps_{name}_total" for name in ("forwarded", "recalled", "served"))
serials = itertools.count()


class OtherRoute(Exception):
    """The steps did not run on the node that the test is about."""


def needs_route(test):
    """A node that a busy machine stalls declines steps, and is then avoided for two timeouts. In that case the test
    starts again on new nodes. A wrong reply or value fails it at once."""
    @functools.wraps(test)
    def repeat(cluster, **arguments):
        for _ in range(4):
            with contextlib.suppress(OtherRoute):
                return test(cluster, **arguments)
            assert cluster.unexpected_deaths() == []
            cluster.discard()
            cluster.nodes, cluster.folder = [], cluster.folder / "again"
            cluster.folder.mkdir()
        return test(cluster, **arguments)
    return repeat


def by_name(nodes):
    """Of the nodes that offer to run steps, the first is chosen."""
    return sorted(nodes, key=lambda node: node.id)


def start_voters(nodes):
    wait_mesh(start_together(nodes))
    return wait_voters(wait_strict(nodes))


def start_three(cluster, *flags, **options):
    return start_voters(by_name(list_each_other([cluster.new(*FLAGS, *flags, **options) for _ in range(3)])))


def start_with_users(cluster, *users):
    """Two nodes, and the logins of an admin and of these users. Each user is a name followed by its rights."""
    path = cluster.folder / "users"
    logins = [(name, run_quipu("create-token", path, name, *rights).stdout.strip())
              for name, *rights in [("root", "admin"), *users]]
    nodes = by_name(new_nodes(cluster, 2, *PATIENT, "--users-file", path))
    for node in nodes:
        node.login = logins[0]
        node.http = node.new_http()
    start_voters(nodes)
    return nodes, logins


def offer(runner, budget="warm-up"):
    """A node offers after it has run a step itself, which it always does if a PING follows."""
    with contextlib.closing(connect(runner)) as client:
        if runner.login:
            client.ask("AUTH", *runner.login)
        client.ask_all([("QUIPU.BUDGET", "CHARGE", budget, next(serials), 0), ("PING",)])


def wait_forwarding(origin, runner, budget="warm-up"):
    api = Resending(RespBudgets(origin))

    def is_forwarded():
        offer(runner, budget)
        forwarded, served = origin.metric(FORWARDED), runner.metric(SERVED)
        api.charge(budget, next(serials), 0)
        return origin.metric(FORWARDED) > forwarded and runner.metric(SERVED) > served
    try:
        eventually(is_forwarded, 30, f"{origin.id} forwards to {runner.id}")
    except AssertionError as error:
        raise OtherRoute from error


@contextlib.contextmanager
def forwarding(origin, answered, recalled=0):
    """A runner answers that many steps, and the origin takes back the `recalled` ones."""
    before = origin.metric(FORWARDED), origin.metric(RECALLED)

    def check_route():
        found = origin.metric(FORWARDED) - before[0], origin.metric(RECALLED) - before[1]
        if found != (answered, recalled):
            raise OtherRoute(f"(forwarded, recalled) is {found}, not {(answered, recalled)}")
    try:
        yield
    except redis.TimeoutError:  # an origin that runs a step itself waits for its own disk, which may be stuck
        check_route()
        raise
    check_route()


def wait_blocked(node, count):
    client = node.redis()
    eventually(lambda: client.info("clients")["blocked_clients"] == count, 20, f"{count} clients wait")


class PlainStep(Step):
    def parts(self, budget="a"):
        return {}


ALL_STEPS = (*STEPS,
             PlainStep("renew", ("job", 2 * DAY), "held", (), Counts()),
             PlainStep("release", ("job",), "released", (), Counts(held=-5)),
             PlainStep("topup", ("more", 7), "credited", (), Counts()),
             PlainStep("revoke", ("pay",), "revoked", (), Counts()))
