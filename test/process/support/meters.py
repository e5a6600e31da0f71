# SPDX-License-Identifier: Apache-2.0
"""Recording events in meters and reading their sums."""
import time
from datetime import datetime, timezone
from urllib.parse import urlencode

MINUTE, HOUR, DAY = 60_000, 3_600_000, 86_400_000
NOW = int(time.time() * 1000)
TODAY, THIS_HOUR = NOW - NOW % DAY, NOW - NOW % HOUR


def record(node, name, amount, at, *options):
    return node.redis().execute_command("QUIPU.RECORD", name, amount, "AT", at, *options)


def ask(node, name, start, end, **options):
    return node.http.get(f"/v1/meters/{name}?" + urlencode({"from": start, "to": end, **options}))


def usage(node, name, start, end, **options):
    answer = ask(node, name, start, end, **options)
    assert answer.status == 200, answer
    return answer.json


def leaves(node, name):
    flat = node.redis(decode_responses=True).execute_command("QUIPU.BUCKETS", name, 0)[1]
    return dict(zip(flat[::2], flat[1::2]))


def rfc3339(ms):
    return datetime.fromtimestamp(ms / 1000, timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")
