# SPDX-License-Identifier: Apache-2.0
"""Two regions change a budget's plan during a failover, and then merge."""
import pytest

from cluster import QUIPU, wait_digests, wait_mesh
from releases import release
from support.budget_stories import parse, run_line
from support.budgets import FLAGS, HttpBudgets, Resending, RespBudgets, take_by_force
from support.budgets import clock  # noqa: F401 (fixture)
from support.levels import wait_strict
from support.voters import EAST, WEST, list_each_other, start_together, wait_voters

SUBSCRIBED = "set 100 month restart start=01-10 as_of=01-10"
OLD_UPGRADE = "set 500 month restart start=01-10 as_of=01-12"
CANCELLED = "set 0 month restart start=01-10 as_of=01-13"
ENDING = [OLD_UPGRADE.replace("01-12", "01-13"), "set 0 month restart start=02-10 as_of=01-13"]
NEW_CYCLE = "set 900 month restart start=01-14 as_of=01-14"

# What one region gets, what the other gets, a read after the merge, and one after February 10.
MERGES = {
    "cancellation": ([CANCELLED], [OLD_UPGRADE], "0 allowance=0 as_of=01-13", "0"),
    "spending under the outdated plan": ([CANCELLED], [OLD_UPGRADE, "charge x 400"], "0 spent=430", "0"),
    "scheduled cancellation": (ENDING, [OLD_UPGRADE], "470 next_allowance=0", "0"),
    "a part of the same event": (ENDING, ENDING[:1], "470 next_allowance=0", "0"),
    "withdrawn cancellation": (ENDING, [OLD_UPGRADE.replace("01-12", "01-14")], "470 next_allowance=", "500"),
    "new period": ([NEW_CYCLE, "charge x 600"], [OLD_UPGRADE],
                   "300 period_start=01-14 period_end=02-14 period_spent=600", "300"),
    "new period beside a purchase": ([NEW_CYCLE, "charge x 600"], ["topup pay 7"], "307 period_start=01-14", "307"),
    "outdated period": ([NEW_CYCLE], ["set 500 week restart start=01-12 as_of=01-12"], "900 period_end=02-14", "900"),
    "restarts without as_of": (["set 900 month restart start=01-14"], ["set 500 month restart start=01-12"],
                               "900 period_end=02-14", "900"),
    "a scheduled restart and an earlier one": (["set 900 year restart start=01-20"],
                                               ["set 500 month restart start=01-12"], "500 next_allowance=900", "900"),
    "change after the later event": ([CANCELLED, "set 50 month start=01-10"], ["topup pay 7"], "27 allowance=50", "57"),
}


def start_regions(cluster, wall_clock, program=QUIPU):
    nodes = list_each_other([cluster.new(*FLAGS, *region, environment=wall_clock.environment)
                             for region in (EAST, WEST)])
    for node in nodes:
        node.program = program
    wait_mesh(start_together(nodes))
    return [wait_voters([node])[0] for node in nodes]


def run_alone(node, stories, takes_over=False):
    wait_strict([node.start()])
    if takes_over:
        take_by_force(node)
    for name, story in stories.items():
        for line in story:
            run_line(HttpBudgets(node), name, line)
    node.stop()


def reconnect(nodes):
    wait_mesh(start_together(nodes))
    wait_digests(wait_strict(nodes))


def subscribe(nodes, names):
    """Stops both nodes once they have the budgets."""
    for name in names:
        for line in SUBSCRIBED, "charge first 30":
            run_line(HttpBudgets(nodes[0]), name, line)
    wait_digests(nodes)
    for node in nodes:
        node.stop()


def check(nodes, name, expected):
    (available,), fields = parse(expected)
    fields["available"] = available
    for node in nodes:
        row = Resending(RespBudgets(node)).info(name)
        assert {field: row.get(field, "") for field in fields} == fields, name


def versions(node, name):
    client = node.redis()
    return (len([field for field in client.hkeys(f"{name}:sums") if field.startswith(b"plan #")]),
            client.zcount(f"{name}:entries:history", "(0", "(1"))


@pytest.mark.parametrize("east_side", [0, 1], ids=["the first writes first", "the first writes last"])
def test_the_later_event_wins(cluster, clock, east_side):  # noqa: F811
    east, west = nodes = start_regions(cluster, clock)
    subscribe(nodes, MERGES)
    run_alone(east, {name: merge[east_side] for name, merge in MERGES.items()})
    run_alone(west, {name: merge[1 - east_side] for name, merge in MERGES.items()}, takes_over=True)
    reconnect(nodes)
    for name, (first, second, merged, _) in MERGES.items():
        check(nodes, name, merged)
        for line in first + second:
            if "as_of" in line:
                run_line(HttpBudgets(west), name, line)
        run_line(HttpBudgets(west), name, "settle nothing 0")
        wait_digests(nodes)
        check(nodes, name, merged)
        assert versions(east, name) == (1, 1)
        assert {row["type"] for row in RespBudgets(east).history(name)} <= {"topup", "period"}
    clock.move_to("2031-02-11T00:00")
    for name, (*_, later) in MERGES.items():
        check(nodes, name, later)


def test_a_later_change_without_as_of_wins_and_keeps_old_events_outdated(cluster, clock):  # noqa: F811
    east, west = nodes = start_regions(cluster, clock)
    subscribe(nodes, ["a"])
    run_alone(east, {"a": [CANCELLED]})
    run_alone(west, {"a": ["set 800 month start=01-10"]}, takes_over=True)
    reconnect(nodes)
    run_line(HttpBudgets(west), "a", f"{OLD_UPGRADE} -> 770 as_of=01-13 reply=outdated")


def test_a_budget_keeps_one_version_of_its_plan(cluster, clock):  # noqa: F811
    node = wait_strict([cluster.new(*FLAGS, environment=clock.environment).start()])[0]
    api = RespBudgets(node)
    for number in range(50):
        api.set("events", number, "month", as_of=1925942400000 + number)
        api.set("plain", number, "month")
    assert (versions(node, "events"), versions(node, "plain")) == ((1, 1), (0, 0))


def test_release_0_9_and_this_one_take_turns(cluster, clock):  # noqa: F811
    node = cluster.new(*FLAGS, environment=clock.environment)
    for program, story in [
            (release("0.9.0"), ["set 50 month restart start=01-15T12:06 as_of=01-15T12:06", "charge trial 50"]),
            (QUIPU, ["set 500 month restart start=01-15T12:08 as_of=01-15T12:08 -> 500", "charge x 100",
                     "set 0 month restart start=02-15T12:08 as_of=01-15T12:08"]),
            (release("0.9.0"), ["info -> 400 next_allowance=0 as_of=01-15T12:08", "topup pay 5",
                                "set 50 month restart start=01-15T12:06 as_of=01-15T12:06 -> 405 reply=outdated",
                                "set 120 month start=01-15T12:08 -> 25 next_allowance=", "charge y 23"]),
            (QUIPU, ["info -> 2 allowance=120 next_allowance= purchased=2", "charge z 1 -> 1", "topup more 1 -> 2"]),
            (release("0.9.0"), ["set 300 month restart start=01-15T12:08 as_of=01-15T12:09 -> 182"]),
            (QUIPU, ["info -> 182 as_of=01-15T12:09", "topup nothing 0 -> 182"])]:
        node.program = program
        run_alone(node, {"a": story})
        assert [row["type"] for row in RespBudgets(wait_strict([node.start()])[0]).history("a")].count("period") <= 1
        node.stop()


def test_an_older_event_in_a_region_of_release_0_9_loses(cluster, clock):  # noqa: F811
    east, west = nodes = start_regions(cluster, clock, release("0.9.0"))
    subscribe(nodes, ["a"])
    east.program = QUIPU
    run_alone(east, {"a": [CANCELLED]})
    run_alone(west, {"a": [OLD_UPGRADE]})
    west.program = QUIPU
    reconnect(nodes)
    check(nodes, "a", "0 allowance=0 as_of=01-13")
