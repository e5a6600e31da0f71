# SPDX-License-Identifier: Apache-2.0
"""A budget's home region, and `quipu budget take-over`."""
import json
from concurrent.futures import ThreadPoolExecutor
from itertools import count, cycle

import pytest

from cluster import wait_digests, wait_mesh
from support.budgets import (HOUR, PROTOCOLS, Failure, HttpBudgets, Resending, RespBudgets, fails, run_many, start,
                             wait_equal)
from support.cli import output_at, run_at
from support.hosts import partitioned, start_hosts  # noqa: F401 (fixture)
from support.voters import (OVERRIDE, forget, set_flag, start_regions, start_regions_on_hosts, start_together,
                            wait_state, wait_voters)
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually

WRITES = [("charge", "new", 1), ("reserve", "new", 1, HOUR), ("renew", "open", HOUR), ("settle", "open", 1),
          ("release", "open"), ("topup", "new", 1), ("refund", "new", 1), ("revoke", "paid"), ("set", 5, "day"),
          ("import",), ("delete",)]


def take_over(node, *options, source="east", status=0):
    return output_at(node, "budget", "take-over", "--from", source, *options, status=status)


def homes(node, **options):
    return {row["name"]: row.get("home") for row in HttpBudgets(node).list(limit=1000, **options)}


def test_only_the_home_runs_steps_and_both_regions_serve_reads(cluster):
    (east,), (west,) = start_regions(cluster, 1, 1)
    home = RespBudgets(east)
    home.topup("acme", "paid", 100)
    home.charge("acme", "fee", 10)
    home.reserve("acme", "open", 5, HOUR)
    RespBudgets(west).topup("own", "paid", 100)
    digest = wait_digests([east, west])
    for api in (protocol(west) for protocol in PROTOCOLS):
        for step, *operands in WRITES:
            with fails("^WRONGREGION the home of the budget acme is the region east"):
                api.call(step, "acme", *operands)
        with fails("^WRONGREGION the home of the budget acme"):
            api.settle("own", "new", 1, budgets=[{"name": "acme"}], consistency="local")
        assert (api.balance("acme"), api.info("acme")["home"], len(api.history("acme"))) == ((10, 5, 85), "east", 2)
    refusal = west.http.post("/v1/budgets/acme/charge", {"id": "new", "amount": 1})
    assert (refusal.status, refusal.json["home"], west.digest()) == (421, "east", digest)
    assert homes(west) == {"acme": "east", "own": "west"}
    rows = output_at(west, "export", "--match", "acme")
    for words, stdin in (("import", "--set"), rows), (("budget", "delete", "--match", "a*"), ""):
        assert "region east" in output_at(west, *words, stdin=stdin, status=1) and west.digest() == digest

    assert RespBudgets(west).charge("unused", "refused", 1) == "refused"
    assert home.topup("unused", "paid", 1) == "credited" and home.delete("acme") == "deleted"
    wait_digests([east, west])
    assert RespBudgets(west).topup("acme", "paid", 1) == "credited"


def test_one_region_shows_no_home(cluster):
    api = HttpBudgets(start(cluster, 1, "--region", "east")[0])
    api.topup("acme", "paid", 1)
    assert "home" not in api.info("acme")


def test_take_over_selects_by_pattern_in_all_databases(cluster):
    (east,), (west,) = start_regions(cluster, 1, 1)
    run_many(east, [("TOPUP", f"{team}:{user}", "paid", 1) for team in ("acme", "beta") for user in range(1100)])
    RespBudgets(east, db=3).topup("acme:0", "paid", 1)
    assert take_over(west, "--match", "acme:*") == "east handed over 1101 budgets to west\n"
    assert west.http("DELETE", "/v1/ledger").status == 204  # its keys are reserved too
    assert RespBudgets(west, db=3).charge("acme:0", "fee", 1) == "charged"
    assert set(homes(west, prefix="acme").values()) == {"west"} and set(homes(west, prefix="beta").values()) == {"east"}
    with fails("^WRONGREGION .* west"):
        RespBudgets(east).charge("acme:7", "fee", 1)
    assert json.loads(take_over(west, "--json", "--force")) == {"from": "east", "to": "west", "handed_over": 1100,
                                                                "forced": 0}
    assert take_over(west) == "east handed over 0 budgets to west\n"
    assert take_over(east, "--db", 3, source="west") == "west handed over 1 budget to east\n"
    for node, words, status, message in [(west, ["--from", "eats", "--force"], 1, 'there is no region "eats"'),
                                         (east, ["--from", "east"], 1, "is in the region east itself"),
                                         (west, [], 2, "usage: "),
                                         (west, ["--from", "east", "--cap", 1], 2, "usage: ")]:
        result = run_at(node, "budget", "take-over", *words)
        assert result.returncode == status and message in result.stderr, result


@pytest.mark.parametrize("dead", [0, 1], ids=["healthy", "one_node_down"])
def test_handover_under_load_grants_the_credit_exactly_once(cluster, dead):
    east, west = start_regions(cluster, 3, 3)
    RespBudgets(east[0]).topup("acme", "paid", 1_000_000)
    wait_digests(east + west)
    for node in east[:dead]:
        node.kill()
    granted, rounds = [], []

    def charge_until_done(client):
        apis = cycle([HttpBudgets(node) for node in (east[dead:] + west)[::1 if client % 2 else -1]])
        for number in count():
            api = next(apis)
            while not accepts(api, f"{client}-{number}"):
                api = next(apis)
            granted.append(int(api.reply["available"]))
            if len(rounds) == 3:
                return

    def accepts(api, request):
        try:
            return api.charge("acme", request, 1) == "charged"
        except Failure as error:
            assert str(error).startswith(("WRONGREGION", "NOREPLICAS", "UNCONFIRMED")), error
            return False

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(charge_until_done, client) for client in range(4)]
        try:
            for node, source in (west[0], "east"), (east[2], "west"), (west[1], "east"):
                eventually(lambda before=len(granted): len(granted) > before + 30, 30)
                rounds.append(take_over(node, source=source))
        finally:
            outputs, rounds[:] = list(rounds), [None] * 3
        for client in clients:
            client.result()
    assert all(" handed over 1 budget " in output for output in outputs)
    assert Resending(RespBudgets(west[2])).balance("acme") == (len(granted), 0, 1_000_000 - len(granted))
    assert dead or sorted(granted) == list(range(1_000_000 - len(granted), 1_000_000))


def test_lost_home_needs_force_and_does_not_get_its_budgets_back(cluster):
    (east,), (west,) = start_regions(cluster, 1, 1)
    for name in "acme", "beta":
        RespBudgets(east).topup(name, "paid", 100)
    wait_digests([east, west])
    west.stop()
    RespBudgets(east).charge("acme", "unseen", 30)
    east.kill()
    api = Resending(HttpBudgets(west.start()))
    with fails("^WRONGREGION .* east"):
        api.charge("acme", "fee", 1)
    result = run_at(west, "budget", "take-over", "--from", "east")
    assert result.returncode == 1 and "add --force" in result.stderr and not result.stdout
    assert take_over(west, "--force", "--match", "acme") == "west took over 1 budget without a handover from east\n"
    assert api.charge("acme", "fee", 1) == "charged"
    wait_mesh([east.start(), west])
    wait_digests([east, west])
    assert api.balance("acme") == (31, 0, 69) and homes(east) == {"acme": "west", "beta": "east"}

    east.kill()
    forget(west, east, OVERRIDE)
    assert api.charge("beta", "fee", 1) == "charged"


def test_force_stops_a_home_that_is_only_cut_off(start_hosts):  # noqa: F811
    """Concurrent first steps both succeed meanwhile."""
    (east,), (west,) = start_regions_on_hosts(start_hosts, 1, 1, "--peer-timeout-ms", 1000)
    apis = RespBudgets(east), RespBudgets(west)
    apis[0].topup("acme", "paid", 100)
    wait_digests([east, west])
    with partitioned([east], [west]):
        wait_state([west], [east], "down")
        take_over(west, status=1)
        assert apis[0].charge("acme", "east", 1) == "charged"
        take_over(west, "--force")
        with fails("^WRONGREGION .* west"):
            apis[0].charge("acme", "again", 1)
        assert apis[1].charge("acme", "west", 2) == "charged"
        assert [api.topup("new", f"paid {number}", 5) for number, api in enumerate(apis)] == ["credited"] * 2
    wait_mesh([east, west], 20)
    wait_digests([east, west], 20)
    wait_equal(lambda: [api.available(name) for api in apis for name in ("acme", "new")], [97, 10] * 2)
    assert homes(east) == homes(west) and homes(east)["acme"] == "west" and homes(east)["new"] in ("east", "west")
    assert Resending(apis[1]).charge("acme", "merged", 97) == "charged"


def test_renaming_a_region_moves_no_budget(cluster):
    east, (west,) = start_regions(cluster, 2, 1)
    RespBudgets(east[0]).topup("acme", "paid", 100)
    wait_digests([*east, west])
    for node in east:
        node.stop()
        set_flag(node, "--region", "north")
    wait_voters(start_together(east))
    wait_equal(lambda: homes(west), {"acme": "north"})
    with fails("^WRONGREGION .* north"):
        RespBudgets(west).charge("acme", "fee", 1)
    assert Resending(RespBudgets(east[1])).charge("acme", "fee", 1) == "charged"
    assert take_over(west, source="north") == "north handed over 1 budget to west\n"
