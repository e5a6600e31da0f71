# SPDX-License-Identifier: Apache-2.0
"""Restoring single keys: export from saved data, and importing a meter beside the events since its deletion."""
import hashlib
import json
import os
import re
import shutil
import subprocess
import tarfile

import pytest

from cluster import QUIPU, ROOT, Cluster, clean_environment, wait_digests
from support.all_types import fill
from support.cli import output_at, run_at, run_quipu
from support.meter_events import pass_window, send, total
from support.meters import DAY, HOUR, MINUTE, NOW, TODAY, leaves, record
from waiting import eventually

AT = TODAY - 5 * DAY


@pytest.fixture
def node(cluster):
    return cluster.new().start()


def export(node, meter="m"):
    return output_at(node, "export", "--types", "all", "--match", meter)


def rows_of(*words):
    run = run_quipu("export", *words)
    assert run.returncode == 0, run.stderr
    return sorted(run.stdout.splitlines())


def checksums(folder):
    return {path: (hashlib.sha256(path.read_bytes()).digest(), path.stat().st_mtime_ns)
            for path in folder.rglob("*") if path.is_file()}


def amount(node, meter="m"):
    return sum(map(float, leaves(node, meter).values()))


def as_file(cluster, text):
    (cluster.folder / "rows").write_text(text)
    return cluster.folder / "rows"


# --- export --from


def test_saved_data_gives_the_rows_of_the_running_node(cluster, node):
    backup = cluster.folder / "backup.tar"
    fill(node.redis())
    assert node.redis().save()
    node.redis(db=15).set("other", 1)
    node.redis().incrbyfloat("spend", 0.5)
    record(node, "m", 2, NOW, "ID", "a")
    options = [("--types", "all"), ("--types", "meter,decimal", "--format", "csv"),
               ("--types", "counter", "--db", 15, "--format", "tsv"), ("--match", "hit*")]
    expected = [rows_of(*words, "--node", node.id) for words in options]
    output_at(node, "backup", backup)
    running = run_quipu("export", "--from", node.data)
    assert running.returncode == 1 and "in use by a running node" in running.stderr
    node.kill()
    before = checksums(cluster.folder)
    for source in (backup, node.data):
        for words, rows in zip(options, expected):
            assert not [row[:200] for row in set(rows) ^ set(rows_of(*words, "--from", source))]
    assert checksums(cluster.folder) == before


def test_read_only_directory_and_no_network(node):
    node.redis().set("a", 1)
    node.stop()
    for path in (*node.data.iterdir(), node.data):
        path.chmod(0o500 if path.is_dir() else 0o400)
    no_override = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []
    run = subprocess.run([*no_override, QUIPU, "export", "--from", node.data], capture_output=True, check=False,
                         env=clean_environment({"QUIPU_NODE": "not an address", "QUIPU_USER": "ann"}))
    node.data.chmod(0o700)
    assert json.loads(run.stdout) == {"name": "a", "value": 1, "db": 0}, run
    assert run_at(node, "export", "--from", node.data).returncode == 2


def test_keys_keep_their_expiry_times(cluster, node):
    client = node.redis()
    client.set("long", 1, pxat=TODAY + 9 * DAY)
    client.set("short", 1, px=500)
    output_at(node, "backup", cluster.folder / "backup.tar")
    eventually(lambda: not client.exists("short"), 10, "the key expires")
    [row] = rows_of("--from", cluster.folder / "backup.tar")
    assert json.loads(row) == {"name": "long", "value": 1, "db": 0, "expires_at_ms": TODAY + 9 * DAY}


def test_damaged_backups_are_refused(cluster, node):
    backup = cluster.folder / "backup.tar"
    for name in ("first-key", "second-key", "last-key"):
        node.redis().incr(name)
    output_at(node, "backup", backup)
    whole = backup.read_bytes()
    for data, message in ((whole[:len(whole) // 2], "truncated"), (b"", "not a backup"), (b"x" * 2048, "not a backup"),
                          (whole.replace(b"first-key", b"First-key"), "damaged"),
                          (whole.replace(b"last-key", b"Last-key"), "damaged")):
        backup.write_bytes(data)
        run = run_quipu("export", "--from", backup, "--format", "csv")
        assert (run.returncode, run.stdout) == (1, "") and message in run.stderr, run
    for path, message in ((cluster.folder / "absent", "No such file"), (ROOT / "web", "no journal")):
        assert message in run_quipu("export", "--from", path).stderr


def test_backup_of_several_shards(cluster, node):
    with tarfile.open(cluster.folder / "all.tar", "w", format=tarfile.USTAR_FORMAT) as archive:
        for slots in ("0-8191", "8192-16383"):
            node.redis().pipeline().flushall().incr(slots).execute()
            output_at(node, "backup", cluster.folder / "one.tar")
            archive.add(cluster.folder / "one.tar", f"shard-{slots}.tar")
    rows = rows_of("--from", cluster.folder / "all.tar", "--format", "tsv")
    assert [row.split("\t")[0] for row in rows] == ["\\x30-8191", "\\x38192-16383", "name"]


# --- import


@pytest.mark.parametrize("has_time", [True, False])
@pytest.mark.parametrize("is_pipe", [True, False])
def test_import_keeps_the_events_since_a_deletion(cluster, node, has_time, is_pipe):
    def event(value, name):
        return client.execute_command("QUIPU.RECORD", "m", value, "ID", name, *("AT", AT) * has_time)

    def load(*words, status=0):
        return output_at(node, "import", "-" if is_pipe else as_file(cluster, rows), *words, stdin=rows, status=status)

    client = node.redis()
    event(100, "a")
    rows, [old] = export(node), leaves(node, "m")
    client.delete("m")
    event(7, "b")
    rows = rows.replace(f'"{old}"', f'"{next(iter(leaves(node, "m")))}"')  # the minute may have ended
    assert "pass --merge" in load("--types", "all", status=1) and amount(node) == 7
    assert "1 bucket would be added" in load("--merge", "--dry-run") and amount(node) == 7
    assert load("--merge") == "1 bucket was added\n" and amount(node) == 107
    assert load("--merge") == "0 buckets were added\nbuckets that an earlier run had already added: 1\n"
    assert load("--merge", "--json") == '{"added":0,"already_added":1}\n'
    assert (event(100, "a"), event(7, "b"), amount(node)) == (0, 0, 107)


def test_unknown_sums_are_refused(cluster, node):
    def refusal(*words):
        before = export(node, "*")
        message = output_at(node, "import", file, *words, status=1)
        assert export(node, "*") == before
        return message

    client = node.redis()
    for meter, options in (("a", ()), ("m", ("ID", "x"))):
        record(node, meter, 5, AT, *options)
    file = as_file(cluster, export(node, "*"))
    client.delete("a")
    assert "already counts 1 of the file's events" in refusal("--merge", "--allow-overlap")
    client.delete("m")
    record(node, "m", 5, AT, "ID", "y")
    assert "their ids would stay" in refusal("--types", "all")
    assert "the meter has 5 and the file 5" in refusal("--merge")
    client.delete("m")
    record(node, "a", 6, AT)
    assert "pass --allow-overlap" in refusal("--merge")
    output_at(node, "import", file, "--merge", "--allow-overlap")
    output_at(node, "import", file, "--merge")
    assert (amount(node, "a"), amount(node)) == (11, 5)
    file = as_file(cluster, f"name,type,field,value\nm,meter,day:{AT - DAY},1\n")
    assert "keeps shorter buckets" in refusal("--merge")


def test_replacing_an_amount_without_ids_warns(cluster, node):
    record(node, "m", 7, AT)
    run = run_at(node, "import", "--types", "all", stdin=f"name,type,field,value\nm,meter,hour:{AT},9\n")
    assert run.returncode == 0 and "replaces the amounts of 1 meter bucket" in run.stderr and amount(node) == 9


@pytest.mark.parametrize("mode", [("--merge",), ("--types", "all")])
def test_ids_are_not_imported_without_their_amounts(cluster, node, mode):
    """The second bucket overflows its day."""
    rows = f"m,meter,hour:{AT},{2 ** 63 - 1},\nm,meter,hour:{AT + HOUR},5,\nm,meter,ids:day:{AT},,x{'0f' * 8}\n"
    message = output_at(node, "import", as_file(cluster, "name,type,field,value,text\n" + rows), *mode, status=1)
    assert "ids need all of its buckets" in message and "0f" * 8 not in export(node)


def test_merge_is_repeated_after_its_node_is_killed(cluster):
    nodes = a, b = cluster.start(2, *Cluster.QUICK, "--id-window-ms", 1000)
    send(a, range(0, 20000, 10))
    file = as_file(cluster, export(a))
    a.redis().delete("m")
    send(a, range(20000, 20003))
    wait_digests(nodes)
    b.stop()  # so the first run stays on a
    run = run_at(a, "import", file, "--merge")
    assert run.returncode == 0 and f"the member {b.id} is unreachable" in run.stderr
    a.kill()
    b.start()
    assert "already" not in output_at(b, "import", file, "--merge")
    a.start()
    assert total(a) == total(b) == 2003
    pass_window(nodes)
    output_at(a, "import", file, "--merge")
    assert (send(b, range(0, 20000, 10)), total(a)) == (0, 2003)


def test_interrupted_merge_is_resumed(cluster, node):
    """A bucket that overflows stops the first run."""
    for minute in range(3):
        record(node, "m", 1, TODAY - DAY + minute * HOUR + MINUTE, "ID", minute)
    file = as_file(cluster, export(node))
    node.redis().delete("m")
    record(node, "m", 2 ** 63 - 2, TODAY - MINUTE)
    assert "safe to run it again" in output_at(node, "import", file, "--merge", status=1)
    record(node, "m", 2 - 2 ** 63, TODAY - MINUTE)
    assert amount(node) == 1 and "already added: 1" in output_at(node, "import", file, "--merge")
    assert record(node, "m", 1, TODAY - DAY + MINUTE, "ID", 0) == 0 and amount(node) == 3


def test_recovery_guide_on_three_nodes(cluster):
    """Its commands run as they are printed. In the end, an import names a member that has just been cut off."""
    nodes = a, b, c = cluster.start(3, *Cluster.QUICK)
    section = (ROOT / "docs" / "RECOVERY.md").read_text().split("## A key was deleted by mistake")[1]
    commands = re.search(r"```sh\n(.*?)```", section, re.DOTALL)[1]
    send(a, range(100), "usage:acme")
    a.redis().hset("usage:acme:plan", "seats", 5)
    wait_digests(nodes)
    output_at(b, "backup", cluster.folder / "counters.tar")
    assert c.redis().delete("usage:acme", "usage:acme:plan") == 2 and "usage:acme" in c.log_text()
    send(a, range(100, 130), "usage:acme")
    wait_digests(nodes)
    for _ in range(2):
        subprocess.run([shutil.which("sh"), "-ec", commands], cwd=cluster.folder, check=True,
                       env=clean_environment({"QUIPU_NODE": b.id, "PATH": str(os.path.dirname(QUIPU))}))
    assert (send(c, range(140), "usage:acme"), total(a, "usage:acme")) == (10, 140)
    assert a.redis().hgetall("usage:acme:plan") == {b"seats": b"5"}

    rows = export(a, "usage:acme").replace("usage:acme", "copy")
    c.freeze()
    warning = run_at(a, "import", "--types", "all", stdin=rows).stderr
    c.thaw()
    assert f"the member {c.id} is" in warning and b.id not in warning
