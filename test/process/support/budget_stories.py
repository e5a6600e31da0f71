# SPDX-License-Identifier: Apache-2.0
"""Runs a story about one budget over both protocols, on a node with the `clock` fixture.

A line has a step with its operands and options, or `at` and a time in 2031. After the arrow come `available` and
further fields of a read, where nothing means that the field is absent. The step `info` passes its options to that read.
`reply=` names the flag that the step's HTTP response has, if any. A value such as `01-31` or `01-31T09:00` is a time in
2031. Every story starts on January 15 at 12:10."""
import itertools
import re
import shutil

from support.budgets import PROTOCOLS, HttpBudgets, RespBudgets
from support.cli import output_at, run_quipu
from support.levels import wait_strict

STATES = {"charge": "charged", "reserve": "held", "renew": "held", "release": "released", "settle": "settled",
          "topup": "credited", "refund": "refunded", "revoke": "revoked"}
REPLY_FLAGS = "replayed", "outdated"
SHORT_TIME = re.compile(r"=(\d\d-\d\d)(T\d\d:\d\d)?(?!\S)")
serials = itertools.count()


def parse(text):
    words = SHORT_TIME.sub(lambda time: f"=2031-{time[1]}{time[2] or 'T00:00'}:00Z", text).split()
    options = dict(word.split("=") for word in words if "=" in word)
    if "restart" in words:
        options["restart"] = True
    return [word for word in words if "=" not in word and word != "restart"], options


def run_line(api, name, line, is_busy=False):
    """A busy budget has a write after every line, which must not change what a read shows."""
    ((step, *operands), options), (available, fields) = map(parse, line.partition("->")[::2])
    fields.update(zip(["available"], available))
    flag = fields.pop("reply", None)
    if step == "set":
        row = api.set(name, *operands, **options)
        assert {field: row[field] for field in row if field not in REPLY_FLAGS} == api.info(name), line
    elif step not in ("at", "info"):
        assert api.call(step, name, *operands, **options) == STATES[step], line
    if isinstance(api, HttpBudgets) and flag is not None:
        reply = row if step == "set" else api.reply
        assert {each: reply[each] for each in REPLY_FLAGS if each in reply} == ({flag: True} if flag else {}), line
    if is_busy:
        api.settle(name, f"nothing {next(serials)}", 0)
    row = api.info(name, **options if step == "info" else {})
    assert {field: row.get(field, "") for field in fields} == fields, (name, line, row)


def run_story(node, clock, story):
    budgets = [(kind(node, db=db), name) for db, kind in enumerate(PROTOCOLS) for name in ("idle", "busy")]
    for line in lines(story, clock):
        for api, name in budgets:
            run_line(api, name, line, name == "busy")


def lines(story, clock):
    """Moves the clock before it yields a line with `at`."""
    for line in story.strip().splitlines():
        if line.split()[0] == "at":
            clock.move_to(f"2031-{line.split()[1]}")
        yield line


def crash(node):
    node.kill()
    wait_strict([node.start()])


def restore_backup(node):
    file = node.cluster.folder / "backup.tar"
    output_at(node, "backup", file)
    node.stop()
    shutil.rmtree(node.data)
    assert run_quipu("restore", file, node.data).returncode == 0
    wait_strict([node.start()])


def import_export(node):
    file = node.cluster.folder / "export.jsonl"
    file.write_text(output_at(node, "export", "--types", "all"))
    node.redis().flushall()
    output_at(node, "import", file, "--types", "all")


COPIES = crash, restore_backup, import_export


def run_story_with_copies(node, clock, story, copy):
    """After each line that ends with `# copy`, the budget is replaced by what `copy` preserves of it."""
    for line in lines(story, clock):
        text, is_marked, _ = line.partition("# copy")
        run_line(HttpBudgets(node), "a", text)
        if is_marked:
            before = RespBudgets(node).list(), RespBudgets(node).history("a")
            copy(node)
            assert (RespBudgets(node).list(), RespBudgets(node).history("a")) == before, line
