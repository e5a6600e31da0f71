# SPDX-License-Identifier: Apache-2.0
"""Meters through RESP, HTTP and the command line."""
import csv
import io
import json
import os
import pty
import subprocess
import time
from datetime import datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import pytest
import redis

from cluster import QUIPU, Cluster, clean_environment, wait_digests, wait_mesh
from support.cli import run_at as quipu
from support.meters import DAY, HOUR, MINUTE, NOW, THIS_HOUR, TODAY, ask, leaves, record, rfc3339, usage
from waiting import always, eventually

LONG_MINUTES = ("--meter-minute-retention", "7d")


@pytest.fixture
def node(cluster):
    """Restarted, because a new node without peers delays its first complete answer."""
    node = cluster.new(*LONG_MINUTES).start()
    node.stop()
    return node.start()


def values(reply):
    return [bucket["value_string"] for bucket in reply["buckets"]]


def stored_counters(node):
    return node.metric("quipu_counters")


def test_events_are_summed_in_every_resolution(node):
    day = TODAY - 2 * DAY
    for amount, offset in (5, 0), ("0.1", MINUTE - 1), ("0.2", 2 * MINUTE), (-1, 2 * HOUR), (7, DAY):
        assert record(node, "m", amount, day + offset) == 1
    assert values(usage(node, "m", day, day + 3 * MINUTE)) == ["5.1", "0", "0.2"]
    assert values(usage(node, "m", rfc3339(day), rfc3339(day + 3 * HOUR))) == ["5.3", "0", "-1"]
    reply = usage(node, "m", rfc3339(day)[:10], rfc3339(TODAY)[:10])
    assert (reply["total"], reply["total_string"], reply["complete"], reply["step"]) == (11.3, "11.3", True, "day")
    assert reply["buckets"] == [{"start": day, "value": 4.3, "value_string": "4.3"},
                                {"start": day + DAY, "value": 7, "value_string": "7"}]
    partial = usage(node, "m", day + MINUTE, day + HOUR + MINUTE, step="hour")
    assert [(part["start"], part["value"]) for part in partial["buckets"]] == [(day + MINUTE, 0.2), (day + HOUR, 0)]
    assert node.redis(decode_responses=True).execute_command("QUIPU.USAGE", "m", day + DAY, TODAY, "STEP", "day") == [
        "name", "m", "from", day + DAY, "to", TODAY, "step", "day", "total", 7, "total_string", "7",
        "buckets", [["start", day + DAY, "value", 7, "value_string", "7"]], "complete", 1]
    missing = usage(node, "nobody", day, TODAY, step="none")
    assert (missing["exists"], missing["total"], missing["buckets"]) == (False, 0, [])


def test_default_step_answers_a_range_that_ends_now(cluster):
    node = cluster.new().start()
    record(node, "m", 5, TODAY - 3 * DAY)
    record(node, "m", 2, THIS_HOUR - HOUR)
    for start, step, total in (TODAY - 20 * DAY, "day", 7), (TODAY - 2 * DAY + HOUR, "hour", 2):
        for end in "", THIS_HOUR + HOUR + MINUTE:
            reply = usage(node, "m", start, end)
            assert (reply["step"], reply["total"]) == (step, total)


def test_sums_may_exceed_64_bits(node):
    for days in 2, 1:
        record(node, "m", f"{2 ** 63 - 2}.25", TODAY - days * DAY)
    with pytest.raises(redis.ResponseError, match="overflow"):
        record(node, "m", 5, TODAY - DAY + HOUR)
    assert usage(node, "m", TODAY - 2 * DAY, TODAY, step="hour")["total_string"] == f"{2 ** 64 - 4}.5"


def test_id_counts_once_whenever_it_is_retried(node):
    assert [record(node, "m", "1.5", at, "ID", "e") for at in (TODAY - 1, TODAY - DAY - 1)] == [1, 0]
    assert record(node, "other", "1.5", TODAY - 1, "ID", "e") == 1
    with pytest.raises(redis.ResponseError, match="IDREUSED"):
        record(node, "m", "1.25", TODAY - 1, "ID", "e")
    node.kill()
    node.start()
    assert node.http.post("/v1/meters/m/record", {"amount": 1.5}, Idempotency_Key="e").json["replayed"] is True
    assert values(usage(node, "m", TODAY - 2 * DAY, TODAY + DAY)) == ["0", "1.5", "0"]


def test_batches(node):
    batch = b'[{"name":"a","amount":9007199254740993.000000000001},{"name":"a"},{"name_base64":"/w==","at":1}]'
    for replayed in False, True:
        results = node.http.post("/v1/records", batch, Idempotency_Key="k").json["results"]
        assert results[:2] == [{"name": "a", "replayed": replayed}] * 2 and "retention" in results[2]["error"]
    refused = node.http.post("/v1/records", [{"name": "a"}, {"name": "a", "amount": "x"}])
    assert refused.status == 400 and refused.json["detail"].startswith("item 1: amount")
    for wrong, said in (({"at": "noon"}, "at must be"), ({"unit": 1}, 'unknown field "unit"'),
                        (dict.fromkeys("bcdefghijklmn", 1), 'unknown field "b"')):
        refused = node.http.post("/v1/records", [{"name": "a"}, {"name": "a", **wrong}])
        assert refused.status == 400 and refused.json["detail"].startswith(f"item 1: {said}")
        assert node.http.post("/v1/meters/a/record", wrong).json["detail"].startswith(said)
    assert "POST /v1/records" in node.http.post("/v1/meters/a/record", [{"amount": 1}]).json["detail"]
    reply = usage(node, "a", TODAY, TODAY + 2 * DAY)
    assert (reply["total_string"], reply["reason"]) == ("9007199254740994.000000000001", "range_not_ended")


@pytest.mark.parametrize("words, error", [
    (("RECORD", "m", "x"), "amount must be"), (("RECORD", "m", 1, "AT"), "syntax"),
    (("RECORD", "m", 1, "AT", "2026-02-30"), "AT must be"), (("RECORD", "m", 1, "ID", ""), "1 to 255"),
    (("RECORD", "m", 1, "AT", NOW // 1000), "beyond the meter's retention, which begins at"),
    (("RECORD", "m", 1, "AT", NOW + DAY), "in the future"), (("RECORD", "counter", 1), "WRONGTYPE"),
    (("USAGE", "m", TODAY, TODAY), "must be before"), (("USAGE", "m", TODAY + 1000, TODAY + DAY), "whole minutes"),
    (("USAGE", "m", TODAY, TODAY + DAY, "STEP", "week"), "allowed: minute, hour"),
    (("USAGE", "m", TODAY, TODAY + 9 * DAY, "STEP", "minute"), "more than 11000 minutes"),
    (("USAGE", "m", TODAY, TODAY + DAY, "TZ", "Europe/../UTC"), "time zone"),
    (("USAGE", "m", TODAY - 9 * DAY + MINUTE, TODAY, "STEP", "day"), "needs minutes"),
    (("USAGE", "m", TODAY - 70 * DAY, TODAY, "STEP", "day", "TZ", "+01:00"), "needs hours; available: minutes from"),
    (("USAGE", "m", TODAY - 9 * DAY, TODAY, "STEP", "day", "TZ", "Asia/Kolkata"), "needs minutes"),
    (("USAGE", "m", "2001-01-01", TODAY, "STEP", "month"), "beyond the retention"),
    (("USAGE", "counter", TODAY, TODAY + DAY), "WRONGTYPE"),
    (("SETBUCKET", "m", f"day:{TODAY + HOUR}", 1), "a bucket is"),
], ids=lambda value: None if isinstance(value, str) else value[0])
def test_bad_requests_name_their_cause(shared_node, words, error):
    with pytest.raises(redis.ResponseError, match=error):
        shared_node.redis().execute_command(f"QUIPU.{words[0]}", *words[1:])
    assert not shared_node.redis().exists("m")


@pytest.fixture(scope="module")
def shared_node(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("meters"))
    try:
        node = cluster.new(*LONG_MINUTES).start()
        node.redis().set("counter", 1)
        yield node
    finally:
        cluster.discard()


@pytest.mark.parametrize("zone", ["Europe/Berlin", "America/Santiago", "America/Havana", "Australia/Lord_Howe",
                                  "Asia/Kathmandu", "Africa/Casablanca", "America/Nuuk", "Europe/Dublin"])
def test_days_and_months_agree_with_python(shared_node, zone):
    """Years ahead, so that the file's transitions and the rule after them are both used."""
    first = datetime(2036, 1, 1)
    days = [first + timedelta(days=number) for number in range(4 * 365)]
    for step, starts in ("day", days), ("month", [day for day in days if day.day == 1]):
        reply = usage(shared_node, "m", "2036-01-01", (days[-1] + timedelta(days=1)).date(), step=step, tz=zone)
        expected = [int(start.replace(tzinfo=ZoneInfo(zone)).timestamp()) * 1000 for start in starts]
        assert [bucket["start"] for bucket in reply["buckets"]] == expected


def test_days_in_other_zones_are_summed_from_finer_buckets(node):
    day = TODAY - 3 * DAY
    record(node, "m", 1, day - HOUR)
    record(node, "m", 2, day - 5 * HOUR - 20 * MINUTE)
    dates = rfc3339(day - DAY)[:10], rfc3339(day + DAY)[:10]
    assert [values(usage(node, "m", *dates, tz=zone)) for zone in ("UTC", "+02:00", "Asia/Kolkata")] == [
        ["3", "0"], ["2", "1"], ["0", "3"]]


def test_meter_is_a_key(node):
    client = node.redis(decode_responses=True)
    record(node, "m", "2.5", TODAY - DAY)
    client.hset("h", "f", 1)
    assert client.type("m") == "meter" and list(client.scan_iter(_type="meter")) == ["m"]
    assert client.expire("m", 1000) and client.copy("m", "c") and client.rename("m", "r")
    record(node, "r", 1, TODAY - DAY)
    assert [usage(node, name, TODAY - DAY, TODAY)["total"] for name in "mcr"] == [0, 2.5, 3.5]
    assert 0 < client.ttl("r") <= 1000 and client.memory_usage("r") > 0
    with pytest.raises(redis.ResponseError, match="WRONGTYPE"):
        client.hgetall("r")
    in_script = client.eval("return redis.call('QUIPU.USAGE', KEYS[1], ARGV[1], ARGV[2])", 1, "r", TODAY - DAY, TODAY)
    assert in_script[-6:-2] == ["complete", 0, "reason", "not_confirmed"]
    assert client.delete("c") == 1 and client.pexpire("r", 1)
    eventually(lambda: client.dbsize() == 1)
    record(node, "r", 1, TODAY - DAY)
    assert usage(node, "r", TODAY - DAY, TODAY, step="hour")["total"] == 1


def test_backup_and_notifications(cluster, node):
    client = node.redis(decode_responses=True)
    client.config_set("notify-keyspace-events", "KA")
    listener = client.pubsub()
    listener.subscribe("__keyspace@0__:m")
    assert listener.get_message(timeout=5)["type"] == "subscribe"
    record(node, "m", "0.5", TODAY - 1, "ID", "e")
    assert listener.get_message(timeout=5)["data"] == "record"
    restored = cluster.new()
    assert quipu(node, "backup", cluster.folder / "backup.tar").returncode == 0
    subprocess.run([QUIPU, "restore", cluster.folder / "backup.tar", restored.data], check=True, capture_output=True)
    assert record(restored.start(), "m", "0.5", TODAY - 1, "ID", "e") == 0
    assert usage(restored, "m", TODAY - DAY, TODAY + DAY)["total"] == 0.5
    record(node, "m", "0.25", TODAY - 1)
    assert restored.digest() != node.digest()


def test_verify_sees_decimals_and_text(node):
    digests = set()
    for value in "0", "0.5", "0.25", "a", "b":
        node.redis().set("k", value)
        digests.add(node.digest())
    assert len(digests) == 5


def test_users_see_only_their_meters(cluster):
    users = cluster.folder / "users"
    tokens = {name: subprocess.run([QUIPU, "create-token", users, name, role, *prefix], capture_output=True, text=True,
                                   check=True).stdout.strip()
              for name, role, *prefix in (("root", "admin"), ("acme", "reader", "acme:"))}
    node = cluster.new("--users-file", users).start()
    node.login = tuple(tokens["root"].split(".", 1))
    for name in "acme:calls", "other:calls":
        record(node, name, 1, NOW)
    node.login = tuple(tokens["acme"].split(".", 1))
    http = node.new_http()
    assert [meter["name"] for meter in http.get(f"/v1/meters?from={TODAY}").json["meters"]] == ["acme:calls"]
    assert [len(http.get(f"/v1/meters?match={user}:calls").json["meters"]) for user in ("acme", "other")] == [1, 0]
    assert http.get(f"/v1/meters/other:calls?from={TODAY}").status == 403
    assert http.post("/v1/meters/acme:calls/record").status == 403
    with pytest.raises(redis.ResponseError, match="permission"):
        node.redis().execute_command("QUIPU.USAGE", "other:calls", TODAY, TODAY + DAY)


def test_export_and_import_keep_every_resolution(cluster, node):
    client = node.redis()
    rows = {f"day:{rfc3339(TODAY - 100 * DAY)}": "7", f"hour:{rfc3339(TODAY - 20 * DAY + HOUR)}": "0.5",
            f"minute:{rfc3339(THIS_HOUR - MINUTE)}": "2"}
    for bucket, amount in [*reversed(rows.items())] * 2:
        assert client.execute_command("QUIPU.SETBUCKET", "m", bucket, amount) == 1
    assert client.execute_command("QUIPU.SETBUCKET", "m", f"minute:{TODAY - 30 * DAY}", 1) == 0
    file = cluster.folder / "meters.jsonl"
    file.write_text(quipu(node, "export", "--types", "all").stdout)
    target = cluster.new().start()
    assert quipu(target, "import", file, "--types", "all").returncode == 0
    assert leaves(target, "m") == leaves(node, "m") == rows
    assert usage(target, "m", TODAY - 100 * DAY, TODAY + DAY)["total"] == 9.5


def test_command_line(node):
    day = TODAY - DAY
    for name, amount in ("u:b", "0.25"), ("u:a", "-3"), ('=1+"1"', "2"):
        assert quipu(node, "record", name, amount, "--at", rfc3339(day), "--id", "e").returncode == 0
    assert "already counted" in quipu(node, "record", "u:b", "0.25", "--id", "e").stderr
    assert quipu(node, "usage", "u:*", "--last", "3d").stdout == "u:a\t-3\nu:b\t0.25\n"
    report = quipu(node, "usage", "--month", rfc3339(day)[:7], "--format", "csv").stdout
    assert list(csv.reader(io.StringIO(report))) == [
        ["name", "amount"], ["'=1+\"1\"", "2"], ["u:a", "-3"], ["u:b", "0.25"]]
    words = "usage", "u:b", "--from", day - DAY, "--to", TODAY, "--by", "day", "--complete", "--format=json"
    assert json.loads(quipu(node, *words).stdout, parse_float=Decimal) == [
        {"name": "u:b", "start": rfc3339(start), "complete": True, "amount_string": amount, "amount": Decimal(amount)}
        for start, amount in ((day - DAY, "0"), (day, "0.25"))]
    early = quipu(node, "usage", "u:*", "--from", day, "--to", TODAY + 2 * DAY, "--complete")
    assert (early.returncode, early.stdout) == (1, "") and "has not ended" in early.stderr
    for wrong in (), ("--month", "2026-13"), ("--last", "1h", "--by", "week"), ("--last", "1h", "--from", day):
        assert quipu(node, "usage", "u:*", *wrong).returncode == 2


@pytest.mark.parametrize("layout", ["table", "csv", "json"])
def test_report_sends_no_control_characters_to_a_terminal(shared_node, layout):
    record(shared_node, "odd:\x1b[2J\x9b\u202e", 1, NOW)
    leader, follower = pty.openpty()
    with open(leader, "rb", buffering=0) as terminal:
        subprocess.run([QUIPU, "usage", "odd:*", "--last", "1d", "--format", layout, "--node", shared_node.id],
                       stdout=follower, check=True, timeout=60, env={**clean_environment(), "NO_COLOR": "1"})
        os.write(follower, b"END")
        shown = b""
        while not shown.endswith(b"END"):
            shown += terminal.read(4096)
        os.close(follower)
    assert b"odd:" in shown and shown.isascii() and b"\x1b" not in shown


@pytest.mark.parametrize("zone", [(), ("--tz", "UTC"), ("--tz", "Europe/Berlin"), ("--tz", "-08:00")])
def test_last_days_are_whole_days_of_the_time_zone(node, zone):
    assert quipu(node, "record", "m").returncode == 0
    report = quipu(node, "usage", "m", "--last", "3d", "--by", "day", "--complete", "--format=json", *zone).stdout
    assert [row["start"][10:19] for row in json.loads(report)] == ["T00:00:00"] * 3


@pytest.mark.parametrize("zone", ["Pacific/Kiritimati", "Pacific/Pago_Pago"])
def test_last_days_are_the_same_on_a_client_without_the_zone(shared_node, tmp_path, zone):
    """At any time, one of these zones has another date than UTC."""
    record(shared_node, "zoned", 1, NOW)
    words = "usage", "zoned", "--last", "2d", "--by", "day", "--tz", zone, "--json"
    before, bare, after = (quipu(shared_node, *words, environment=variables)
                           for variables in ({}, {"TZDIR": str(tmp_path)}, {}))

    def days(run):
        return [datetime.fromisoformat(row["start"]) for row in json.loads(run.stdout)]
    assert days(bare) in (days(before), days(after)) and "shown in UTC" in bare.stderr and before.stderr == ""


def test_csv_report_escapes_control_characters(node):
    names = {"\t=1+1": r"\x09=1+1", "a\x1b[2J": r"a\x1b[2J", "b\u202e": r"b\xe2\x80\xae", "c\r\n": r"c\x0d\x0a",
             "d\\é\u200d": "d\\é\u200d"}
    for name in names:
        record(node, name, 1, NOW)
    report = quipu(node, "usage", "--last", "1d", "--format", "csv").stdout
    assert [row[0] for row in csv.reader(io.StringIO(report))] == ["name", *names.values()]


def test_last_minutes_are_not_widened_to_hours(node):
    now = int(time.time() * 1000)
    for amount, minutes in (1, 55), (10, 63), (100, 80), (1000, 93):
        record(node, "m", amount, now - minutes * MINUTE)
    assert [quipu(node, "usage", "m", "--last", last).stdout for last in ("61m", "90m")] == ["m\t1\n", "m\t111\n"]


def test_a_numeric_name_stays_text_in_csv(node):
    assert quipu(node, "record", "007").returncode == 0
    assert quipu(node, "usage", "--last", "1h", "--format", "csv").stdout.splitlines()[1] == '"\'007",1'
    assert json.loads(quipu(node, "usage", "--last", "1h", "--json").stdout)[0]["name"] == "007"


def test_report_spans_pages(node):
    assert node.http.post("/v1/records", [{"name": f"m{i:04}", "amount": i} for i in range(2500)]).status == 200
    rows = quipu(node, "usage", "m*[05]", "--last", "1h").stdout.splitlines()
    assert rows == [f"m{i:04}\t{i}" for i in range(0, 2500, 5)]
    assert len(quipu(node, "usage", "--last", "1h").stdout.splitlines()) == 2500


def test_answer_is_complete_only_with_every_member(cluster):
    nodes = a, b, c = cluster.start(3, *Cluster.QUICK)

    def state(node):
        reply = usage(node, "m", TODAY - 2 * DAY, TODAY)
        return values(reply), reply.get("reason")
    a.kill()
    record(b, "m", "0.5", TODAY - DAY - 1, "ID", "e")
    eventually(lambda: state(c) == (["0.5", "0"], "member_unreachable"))
    eventually(lambda: a.id in usage(c, "m", TODAY - DAY, TODAY)["detail"])
    assert quipu(c, "usage", "--last", "2d", "--complete", "--timeout", "300ms").returncode == 1
    ended = "usage", "m", "--from", TODAY - 2 * DAY, "--to", TODAY - DAY, "--timeout", "300ms"
    refused, partial = quipu(c, *ended), quipu(c, *ended, "--partial")
    assert (refused.returncode, refused.stdout) == (1, "") and "--partial" in refused.stderr
    assert (partial.returncode, partial.stdout.split()) == (0, ["m", "0.5"]) and "not complete" in partial.stderr
    assert quipu(c, *ended, "--partial", "--complete").returncode == 2
    b.kill()
    c.kill()
    record(a.start(), "m", "0.5", TODAY - 1, "ID", "e")  # a duplicate, in another day
    b.start()
    c.start()
    for node in nodes:
        def is_complete():
            days, reason = state(node)
            if reason is None and days != ["0.5", "0"]:
                raise RuntimeError(f"{days} is called complete")
            return reason is None
        eventually(is_complete, 20)
    c.kill()
    eventually(lambda: a.http("DELETE", f"/v1/cluster/members/{c.id}").status == 204)
    eventually(lambda: state(b) == (["0.5", "0"], None))


def test_answer_is_complete_once_the_only_configured_peer_is_forgotten(cluster):
    a, b = cluster.start(2, *Cluster.QUICK)
    record(b, "m", "2", TODAY - 1)
    b.stop()
    b.flags += ["--peers", a.id]
    b.start()
    wait_mesh([a, b])  # a member that dies before its new link has worked may have had events
    eventually(lambda: usage(b, "m", TODAY - DAY, TODAY).get("reason") is None)
    a.kill()
    eventually(lambda: b.http("DELETE", f"/v1/cluster/members/{a.id}").status == 204)
    eventually(lambda: usage(b, "m", TODAY - DAY, TODAY).get("reason") is None)
    b.kill()
    b.start()
    eventually(lambda: usage(b, "m", TODAY - DAY, TODAY).get("reason") is None)
    assert values(usage(b, "m", TODAY - DAY, TODAY)) == ["2"]


def test_old_buckets_are_freed_on_all_nodes_with_a_member_down(cluster):
    """The longest retention applies, and a longer one does not bring freed buckets back."""
    nodes = sorted(cluster.start(4, *Cluster.QUICK, "--outage-grace-ms", 500), key=lambda node: node.id)
    keeper = nodes.pop()  # not the sweeper, which must remember the retention of the member that is down
    keeper.stop()
    keeper.start(*LONG_MINUTES, "--meter-hour-retention", "80d")
    wait_mesh([*nodes, keeper])
    old, older = TODAY - 2 * DAY, TODAY - 70 * DAY
    nodes.pop().kill()
    for i in range(60):
        for start in old, older:
            record(nodes[i % 2], "m", 1, start + i * MINUTE)
    wait_digests([*nodes, keeper])
    keeper.stop()
    keeper.start(*LONG_MINUTES)  # a changed retention starts a pass at once
    eventually(lambda: all(stored_counters(node) < 70 for node in nodes), 15, "only the older minutes are freed")
    always(lambda: values(usage(keeper, "m", old, old + HOUR, step="minute")) == ["1"] * 60, 0.5)
    assert ask(nodes[0], "m", old, old + HOUR, step="minute").status == 400
    keeper.stop()
    keeper.start("--meter-minute-retention", "2h")
    eventually(lambda: all(stored_counters(node) < 10 for node in nodes), 15, "the other minutes are freed")
    assert nodes[0].redis().copy("m", "copy")
    wait_digests([*nodes, keeper])
    keeper.stop()
    keeper.start(*LONG_MINUTES)
    for name in "m", "copy":
        assert "minutes from " + rfc3339(old + HOUR) in ask(keeper, name, old, old + MINUTE).json["detail"]
        assert leaves(keeper, name) == {f"day:{rfc3339(older)}": "60", f"hour:{rfc3339(old)}": "60"}


def test_days_are_freed_one_at_a_time(cluster):
    nodes = cluster.start(2, *Cluster.QUICK)
    for name, days in ("m", 30), ("m", 20), ("m", 1), ("idle", 30):
        record(nodes[0], name, 1, TODAY - days * DAY)
    wait_digests(nodes)
    for node in nodes:
        node.stop()
    for node in nodes:
        node.start("--meter-hour-retention", "5d", "--meter-day-retention", "10d")
    eventually(lambda: max(map(stored_counters, nodes)) <= 9, 15, "two days, one hour and six floors are left")
    for node in nodes:
        node.stop()
    nodes[0].start()
    assert [*leaves(nodes[0], "m")] == [f"day:{rfc3339(TODAY - 20 * DAY)}", f"hour:{rfc3339(TODAY - DAY)}"]
    with pytest.raises(redis.ResponseError, match="retention"):
        record(nodes[0], "m", 1, TODAY - 30 * DAY)
