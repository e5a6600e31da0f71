# SPDX-License-Identifier: Apache-2.0
"""Billing periods that do not start on an hour of UTC, and the large meters that they need."""
import csv
import io
import random
from datetime import datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import pytest
import redis

from cluster import Cluster
from raw_resp import Raw, encode
from support.cli import run_at as quipu
from support.meters import DAY, HOUR, MINUTE, NOW, THIS_HOUR, TODAY, ask, leaves, record, rfc3339, usage
from waiting import eventually

UNITS = {"hour": HOUR, "minute": MINUTE}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """A year of hours has both changes of every zone's clocks."""
    cluster = Cluster(tmp_path_factory.mktemp("periods"))
    try:
        node = cluster.new("--meter-minute-retention", "100d", "--meter-hour-retention", "400d", "--workers", 1,
                           "--durability", "async").start()
        node.stop()
        yield node.start()
    finally:
        cluster.discard()


def record_all(node, name, events):
    for first in range(0, len(events), 10_000):
        batch = [{"name": name, "at": at, "amount": str(amount)} for at, amount in events[first:first + 10_000]]
        assert all("error" not in result for result in node.http.post("/v1/records", batch).json["results"])


def milliseconds(time):
    return round(time.timestamp() * 1000)


@pytest.mark.parametrize("unit, days, zone, start", [
    ("hour", 390, "Asia/Kolkata", "midnight"), ("hour", 390, "Asia/Kathmandu", "midnight"),
    ("hour", 390, "Europe/Berlin", "midnight"), ("hour", 390, "Australia/Lord_Howe", "midnight"),
    ("hour", 390, "America/St_Johns", "signup"), ("hour", 390, "Asia/Kolkata", "signup"),
    ("minute", 95, "Asia/Kathmandu", "midnight"), ("minute", 95, "Europe/Berlin", "signup")])
def test_consecutive_invoices_bill_each_event_once(node, unit, days, zone, start):
    name = f"{unit}-{start}-{zone}".replace("/", "-")
    draw = random.Random(name)
    first = datetime.fromtimestamp((TODAY - days * DAY) / 1000, ZoneInfo(zone)).replace(hour=0, minute=0)
    if start == "signup":
        first += timedelta(milliseconds=draw.randrange(DAY))
    bounds = [first + timedelta(days=day) for day in range(0, days - 2, 30)]
    bounds += [bounds[-1] + timedelta(seconds=seconds) for seconds in (1, 2)]  # shorter than the unit
    times = [milliseconds(bound) for bound in bounds]
    used = [time - time % UNITS[unit] for time in times]
    instants = [time + offset for time in times + used for offset in (-HOUR, -MINUTE, -1, 0, 1, MINUTE)]
    instants += [draw.randrange(times[0], times[-1]) for _ in range(300)]
    events = [(at, Decimal(draw.randrange(1, 10 ** 6)) / 100) for at in instants]
    record_all(node, name, events)

    def total(start, end):
        return sum(amount for at, amount in events if start <= at < end)
    billed = 0
    for number in range(len(bounds) - 1):
        ends = [bound.replace(tzinfo=None).isoformat() for bound in bounds[number:number + 2]]
        if start == "signup":  # a local time may not exist, or exist twice
            ends = times[number:number + 2]
        reply = usage(node, name, *ends, tz=zone, round=unit, step="day")
        assert (reply["from"], reply["to"], reply["round"]) == (used[number], used[number + 1], unit)
        starts = [bucket["start"] for bucket in reply["buckets"]]
        midnight = bounds[number].replace(hour=0, minute=0, second=0, microsecond=0)
        midnights = {milliseconds(midnight + timedelta(days=day)) // UNITS[unit] * UNITS[unit] for day in range(32)}
        assert starts == [reply["from"], *sorted(at for at in midnights if reply["from"] < at < reply["to"])]
        amounts = [Decimal(bucket["value_string"]) for bucket in reply["buckets"]]
        assert amounts == [total(*period) for period in zip(starts, [*starts[1:], reply["to"]])]
        assert usage(node, name, *ends, tz=zone, round=unit)["total_string"] == reply["total_string"]
        assert Decimal(reply["total_string"]) == sum(amounts)
        billed += sum(amounts)
    assert billed == total(used[0], used[-1]) > 0


def test_days_in_india_with_default_settings(cluster):
    node = cluster.new().start()
    day = TODAY - 5 * DAY
    for amount, at in (1, day - 6 * HOUR - 1), (2, day - 6 * HOUR), (4, day + 18 * HOUR - 1), (8, day + 18 * HOUR):
        record(node, "m", amount, at)
    before, date, after = (rfc3339(day + offset)[:10] for offset in (-DAY, 0, DAY))
    words = "usage", "m", "--from", date, "--to", after, "--tz", "Asia/Kolkata", "--format", "csv"
    refused = quipu(node, *words)
    assert refused.returncode == 1 and "--round hour" in refused.stderr and "--meter-minute-retention" in refused.stderr
    report = quipu(node, *words, "--round", "hour")
    assert list(csv.reader(io.StringIO(report.stdout))) == [["name", "amount"], ["m", "6"]]
    assert f"range used: {before}T23:30:00+05:30 to {date}T23:30:00+05:30" in report.stderr
    assert quipu(node, *words, "--round", "day").returncode == 2
    client = node.redis(decode_responses=True)
    reply = client.execute_command("QUIPU.USAGE", "m", date, after, "TZ", "Asia/Kolkata", "ROUND", "HOUR")
    assert reply[2:12] == ["from", day - 6 * HOUR, "to", day + 18 * HOUR, "step", "day", "round", "hour", "total", 6]
    assert "round" not in usage(node, "m", date, after)
    for options, error in (("day",), "allowed: hour, minute"), (("hour", "STEP", "minute"), "by minute"):
        with pytest.raises(redis.ResponseError, match=error):
            client.execute_command("QUIPU.USAGE", "m", date, after, "ROUND", *options)
    assert "round=minute" in ask(node, "m", day + 1, TODAY).json["detail"]
    assert "--meter-hour-retention" in ask(node, "m", TODAY - 70 * DAY + HOUR, TODAY, round="hour").json["detail"]


def test_hours_are_retained_as_long_as_minutes(cluster):
    node = cluster.new("--meter-minute-retention", "100d").start()
    start = TODAY - 99 * DAY + 30 * MINUTE
    record(node, "m", 1, start - 1)
    record(node, "m", 2, start)
    assert usage(node, "m", start, start + 30 * DAY)["total"] == 2


def test_report_warns_of_a_range_that_has_not_ended(node):
    assert node.http.post("/v1/records", [{"name": f"open:{number}"} for number in range(1001)]).status == 200
    for words, warns in ((("--from", TODAY, "--to", TODAY + 2 * DAY), True), (("--from", TODAY), True),
                         (("--from", TODAY - DAY, "--to", TODAY), False), (("--last", "1d"), False),
                         (("--from", NOW, "--round", "hour"), None)):  # mostly an empty range, on several pages
        report = quipu(node, "usage", "open:*", *words)
        assert (report.returncode, len(report.stdout.splitlines())) == (0, 1001)
        assert warns in (None, "the range has not ended" in report.stderr)


def test_a_large_meter_is_read_in_slices(node):
    count, start = 35_000, THIS_HOUR - 35_000 * MINUTE
    record_all(node, "large:1", [(start + number * MINUTE, 1) for number in range(count)])
    record(node, "large:2", 1, start)
    end = TODAY + 2 * DAY
    assert usage(node, "large:1", start, end, step="day")["total"] == len(leaves(node, "large:1")) == count
    assert quipu(node, "usage", "large:*", "--from", start).stdout == f"large:1\t{count}\nlarge:2\t1\n"
    script = "return redis.call('QUIPU.USAGE', KEYS[1], ARGV[1], ARGV[2])[10]"
    assert node.redis().eval(script, 1, "large:1", start, end) == count

    # A DEL does not come between the slices of a query.
    reader, other, queries = Raw(node.host, node.port), node.redis(), 10
    query = encode(["QUIPU.USAGE", "large:1", start, end, "STEP", "none"])
    reader.socket.sendall(encode(["INCR", "begun"]) + query * queries)
    eventually(lambda: other.exists("begun"))
    other.delete("large:1")
    replies = [reader.read() for _ in range(queries + 1)]
    assert {reply.split(b"total\r\n")[1].split(b"\r\n")[0] for reply in replies[1:]} <= {b":%d" % count, b":0"}
