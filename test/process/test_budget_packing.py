# SPDX-License-Identifier: Apache-2.0
"""Ended requests are packed into blocks, of which each node writes its own copy. No transfer or merge loses one."""
import shutil
from decimal import Decimal

import pytest

from cluster import Cluster, wait_digests, wait_mesh
from support.budgets import FLAGS, HOUR, Failure, Resending, RespBudgets, fails, meter, run_many, start, take_by_force
from support.budgets import protocol  # noqa: F401 (fixture)
from support.cli import output_at, run_quipu
from support.ended_requests import (SPENT, check_requests, check_shared_requests, end_requests, end_shared_requests,
                                    stored_forms)
from support.levels import wait_strict
from support.voters import leave, list_each_other, start_together, wait_voters
from waiting import eventually

ALL = "--types", "all"
ENDED = "a:entries:ended:0"
BULK = 100  # requests, which fill several blocks
REGIONS = "east", "west", "north"
TAGS = [f"{when} {number}" for when in ("apart", "together") for number in range(3)]


def start_one(cluster):
    return start(cluster, 1, "--data-dir", "none")[0]


def start_three_regions(cluster):
    """Of one node each, so that no step is forwarded, and a node serves without the others."""
    flags = *FLAGS, "--retire-deleted-after-ms", 1
    nodes = list_each_other([cluster.new(*flags, "--region", region) for region in REGIONS])
    wait_mesh(start_together(nodes))
    return [wait_voters([node])[0] for node in nodes]


def each_alone(nodes):
    """Yields each node while the others are down, so their writes are concurrent. Then they merge."""
    for node in nodes:
        node.kill()
    for node in nodes:
        yield wait_strict([node.start()])[0]
        node.kill()
    wait_mesh(start_together(nodes))
    wait_digests(wait_strict(nodes), 30)


def settle_many(node, name, tag):
    run_many(node, [("SETTLE", name, f"{tag} {number}", 1) for number in range(BULK)])


def write(node, tag, name="a"):
    api = Resending(RespBudgets(take_by_force(node, REGIONS)))
    api.topup(name, f"{tag} bulk", BULK)
    end_requests(api, name, tag)
    end_shared_requests(api, name, tag)
    settle_many(node, name, tag)


def check(node, tags=TAGS, name="a"):
    api = Resending(RespBudgets(take_by_force(node, REGIONS)))
    for tag in tags:
        check_requests(api, name, tag)
        if name == "a":  # the others are renamed, and a shared request names its budgets
            check_shared_requests(api, name, tag)
        settle_many(node, name, tag)
    assert api.balance(name)[:2] == (len(tags) * (SPENT + BULK), 0) and stored_forms(node, name) == {"packed"}


def check_and_continue(node, name="a"):
    check(node, TAGS, name)
    write(node, "later", name)
    check(node, [*TAGS, "later"], name)


def start_packing(cluster):
    nodes = start_three_regions(cluster)
    RespBudgets(nodes[0]).release("first", "step")
    wait_digests(nodes)
    for node in nodes:
        node.redis().incr("on disk")
    return nodes


def start_written(cluster):
    nodes = start_packing(cluster)
    for number, node in enumerate(each_alone(nodes)):
        write(node, f"apart {number}")
    for number, node in enumerate(nodes):
        write(node, f"together {number}")
    wait_digests(nodes, 30)
    assert len(nodes[0].redis().hgetall(ENDED)[b"#"]) > 1024, "the root block has three full copies"
    return nodes


@pytest.fixture(scope="module")
def sources(tmp_path_factory):
    """The tests do not change them."""
    cluster = Cluster(tmp_path_factory.mktemp("sources"))
    try:
        yield start_written(cluster)
        assert cluster.unexpected_deaths() == []
    finally:
        cluster.discard()


# --- Blocks with several copies

def test_all_nodes_have_all_requests(sources):
    for node in sources:
        check(node)
        output_at(node, "verify")
        assert node.redis().hgetall(ENDED) == dict(sources[0].redis().hscan_iter(ENDED, count=3))


@pytest.mark.parametrize("form", ["jsonl", "csv", "tsv"])
def test_export_and_import(cluster, sources, form):
    target = start_one(cluster)
    output_at(target, "import", *ALL, stdin=output_at(sources[1], "export", *ALL, "--format", form))
    assert target.redis().hgetall(ENDED) == sources[0].redis().hgetall(ENDED)
    check_and_continue(target)


def test_import_from_a_live_cluster(cluster, sources):
    first, second = start(cluster, 2, "--data-dir", "none")
    output_at(first, "import", f"redis://{sources[2].id}", *ALL)
    wait_digests([first, second])
    check_and_continue(second)


def test_import_with_hash_tags(cluster, sources):
    target, rows = start_one(cluster), cluster.folder / "rows"
    rows.write_text(output_at(sources[0], "export", *ALL))
    output_at(target, "import", rows, *ALL, "--tag-budgets", 1)
    check_and_continue(target, "{a}")


def test_backup_and_restore(cluster):
    nodes, backup = start_written(cluster), cluster.folder / "backup.tar"
    output_at(nodes[0], "backup", backup)
    for node in nodes:  # so that the restored node cannot fetch anything
        node.kill()
    imported, restored = start_one(cluster), nodes[0]
    shutil.rmtree(restored.data)
    output_at(imported, "import", *ALL, stdin=run_quipu("export", "--from", backup, *ALL).stdout)
    check_and_continue(imported)
    run_quipu("restore", backup, restored.data).check_returncode()
    check_and_continue(wait_strict([restored.start()])[0])


def test_an_import_replaces_all_copies(cluster):
    nodes = start_written(cluster)
    rows = output_at(nodes[0], "export", *ALL, "--match", "a:*")
    write(nodes[1], "later")
    wait_digests(nodes)
    output_at(take_by_force(nodes[2], REGIONS), "import", *ALL, stdin=rows)
    wait_digests(nodes)
    check_and_continue(nodes[1])


def test_requests_outlast_the_nodes_that_ended_them(cluster):
    staying, *leaving = start_written(cluster)
    for node in leaving:
        leave(node)
    eventually(lambda: staying.metric("quipu_tombstones") == 0, 60, "garbage collection has run")
    staying.kill()
    check_and_continue(wait_strict([staying.start()])[0])


def test_nodes_agree_about_a_request_that_ended_with_several_amounts(cluster):
    def resend(node, id):
        with pytest.raises(Failure, match="^IDREUSED") as refusal:
            Resending(RespBudgets(take_by_force(node, REGIONS))).settle("a", id, 9)
        return str(refusal.value)

    nodes = start_packing(cluster)
    for number, node in enumerate(each_alone(nodes)):
        run_many(node, [("SETTLE", "a", id, (id + number) % 3) for id in range(3)])
    for id in range(3):
        assert len({resend(node, id) for node in nodes}) == 1


# --- Unusual records

def test_amounts_are_remembered_exactly(cluster):
    node, unit = start_one(cluster), Decimal("1e-12")
    api = RespBudgets(node)
    for amount in Decimal(0), 10 ** 15 - unit, 10 ** 14 + unit, *(Decimal(10) ** power for power in range(-12, 15)):
        name = text = f"{amount:f}"
        other = f"{abs(amount - unit):f}"
        for state in "held", "settled":
            assert [api.topup(name, "pay", text), api.reserve(name, "job", text, HOUR),
                    api.settle(name, "job", text, meters=[meter("cost", text)]),
                    api.topup(name, "back", f"-{text}")] == ["credited", state, "settled", "credited"]
        for step, id, *rest in ("settle", "job"), ("reserve", "job", HOUR), ("topup", "pay"), ("topup", "back"):
            with fails(f"^IDREUSED .* to {step} -?{text}, not"):
                api.call(step, name, id, other, *rest)
        assert api.info(name)["spent"] == text and stored_forms(node, name) == {"packed"}


@pytest.mark.parametrize("count, length, form", [(16, 5, "packed"), (2, 238, "packed"), (2, 245, "text"),
                                                 (16, 245, "text")])
def test_a_late_cost_reaches_all_budgets_of_a_released_request(cluster, count, length, form):
    node = start_one(cluster)
    api, names = RespBudgets(node), [f"{number:x<{length}}" for number in range(1, count)]
    options = {"cap": 9, "budgets": [{"name": name, "cap": 9} for name in names]}
    assert [api.reserve("a", "j", 5, HOUR, **options), api.release("a", "j")] == ["held", "released"]
    assert stored_forms(node, "a") == {form} and node.redis().ttl(ENDED) > 0
    assert api.reserve("a", "j", 5, HOUR, **options) == "released"
    assert [api.settle("a", "j", 2) for _ in range(2)] == ["settled"] * 2
    assert [api.balance(name) for name in ("a", *names)] == [(2, 0, 7)] * count


DAMAGE = {"truncated": lambda block: block[:-1], "extended": lambda block: block + b"x", "text": lambda _: "x" * 2000,
          "empty": lambda _: "", "integer": lambda _: 5, "decimal": lambda _: "0.5",
          "step": lambda block: bytes([block[0] | 3]) + block[1:], "amount": lambda block: block[:-1] + b"\xff"}


def test_a_damaged_block_fails_the_step_and_names_its_key(cluster, protocol):  # noqa: F811
    node = start_one(cluster)
    blocks = {}
    for name, damage in DAMAGE.items():
        assert protocol(node).settle(name, "job", 1) == "settled"
        blocks[name] = damage(node.redis().hget(f"{name}:entries:ended:0", "#"))
    node.redis().flushdb()
    api, client = protocol(node), node.redis()
    for name, block in blocks.items():
        key = f"{name}:entries:ended:0"
        client.hset(key, "#", block)  # which is possible because the budget does not exist yet
        assert api.settle("first", name, 1, budgets=[{"name": name}]) == "settled"
        with fails(f"^ERR {key} is malformed; restore or delete the budget"):
            api.settle(name, "job", 1)
        assert api.balance(name)[0] == 1 and api.delete(name) == "deleted"
        assert api.settle(name, "next", 1) == "settled"
