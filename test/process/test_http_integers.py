# SPDX-License-Identifier: Apache-2.0
"""Wherever openapi.json has an integer in a request, the node takes any JSON number with an integral value."""
import itertools
import json
import random
import re
import time
from fractions import Fraction
from urllib.parse import quote

import pytest

from cluster import ROOT, Cluster
from support.levels import wait_strict

API = json.loads((ROOT / "src/http/routes/openapi.json").read_text())
DAY_MS = 86_400_000
START_MS = (int(time.time() * 1000) // DAY_MS - 1) * DAY_MS  # yesterday
# Valid values, by the name of the field or parameter. Any other integer is 800.
SAMPLES = {"db": 10, "ack": 0, "ipv6_prefix": 60, "status": 403, "cost": 80, "ttl_ms": 600_000, "lower": -900,
           "upper": 900, "at": START_MS, "start": START_MS, "as_of": START_MS, "from": START_MS,
           "to": START_MS + DAY_MS, "window": "1h", "period": "day", "amount": 0, "allowance": 5, "type": "hash",
           "id": "a", "consumer": "a", "expires_at": START_MS + 9 * DAY_MS}
TIMES = "from", "to"  # they are declared as strings, but may be Unix milliseconds
# What an operation needs besides the fields and parameters that openapi.json requires.
NEEDED = {"/v1/limits": ["limits"], "/v1/increments": ["name"], "/v1/records": ["name"], "/v1/meters": ["from"],
          "/v1/budgets/{name}/import": ["allowance", "period", "expiring", "expires_at"],
          "/v1/keys/{name}": ["value"], "/v1/keys/{name}/members/{member}": ["value"]}
ENDLESS = "/v1/watch", "/v1/backup"
NEEDS_REGIONS = "/v1/budget-take-over"
serials = itertools.count()


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("integers"))
    try:
        yield wait_strict(cluster.start(1, "--data-dir", "none"))[0]
    finally:
        cluster.discard()


def resolve(item):
    while "$ref" in item:
        _, _, group, name = item["$ref"].split("/")
        item = API["components"][group][name]
    return item


def integer_fields(schema, path=()):
    """Yields the path of each integer in a schema, as a tuple of field names."""
    schema = resolve(schema)
    if "integer" in schema.get("type", ""):
        yield path
    for part in [*schema.get("oneOf", []), *schema.get("allOf", []), *([schema["items"]] if "items" in schema else [])]:
        yield from integer_fields(part, path)
    for name, field in schema.get("properties", {}).items():
        yield from integer_fields(field, (*path, name))


def body_text(schema, route, name, path, spell, field=None):
    """A valid body. `spell` writes the integer at `path`, which is None if this part does not have it."""
    schema = resolve(schema)
    if path == () and "items" not in schema:
        return spell(SAMPLES.get(field, 800))
    if "items" in schema:
        return f"[{body_text(schema['items'], route, name + '-item', path, spell, field)}]"
    if field == "type" and route.endswith("/members"):
        return '"set"'  # whose members need no value
    if "properties" not in schema:
        return json.dumps(name if field == "name" else SAMPLES.get(field, 800))
    wanted = [*schema.get("required", []), *NEEDED.get(route, []), *(path or [])[:1], *["name"] * (field is not None)]
    return "{%s}" % ",".join(
        f'"{key}":{body_text(part, route, name, path[1:] if path and path[0] == key else None, spell, key)}'
        for key, part in schema["properties"].items() if key in wanted)


def operations():
    for route, item in API["paths"].items():
        for method in item.keys() & {"get", "put", "post", "delete"}:
            parameters = map(resolve, [*item.get("parameters", []), *item[method].get("parameters", [])])
            content = resolve(item[method].get("requestBody", {})).get("content", {})
            yield (route, method.upper(), {p["name"]: p for p in parameters if p["in"] == "query"},
                   content.get("application/json", {}).get("schema"))


def places():
    for route, method, parameters, body in operations():
        if route in (*ENDLESS, NEEDS_REGIONS) or route.startswith("/v1/redis"):
            continue
        for name, parameter in parameters.items():
            if name in TIMES or list(integer_fields(parameter["schema"])):
                yield route, method, parameters, body, name, None
        for path in integer_fields(body or {}):
            if "max_holds" not in path or route.endswith("/reserve"):  # the other steps ignore it
                yield route, method, parameters, body, None, path


def send(node, route, method, parameters, schema, parameter, path, spell):
    """Returns the response's status and its body without the parts that differ between two equal requests."""
    name = f"integer{next(serials):05}"
    query = {key: SAMPLES.get(key, 800) for key, p in parameters.items()
             if p.get("required") or key in NEEDED.get(route, [])}
    if parameter:
        query[parameter] = quote(spell(SAMPLES.get(parameter, 800)))
    target = re.sub(r"{\w+}", name, route) + "?" + "&".join(f"{key}={value}" for key, value in query.items())
    body = schema and body_text(schema, route, name, path, spell)
    answer = node.http(method, target, body, {"Quipu-Key": "a"})
    text = re.sub(r'"(\w+_ms|period_end|as_of|count)":"?[\w:.-]+"?', "", answer.body.decode().replace(name, ""))
    return answer.status, text


def test_every_integer_may_have_a_point_or_an_exponent(node):
    checked = set()
    for place in places():
        route, method, _, _, parameter, path = place
        field, where = parameter or path[-1], (method, route, parameter, path)
        status, text = send(node, *place, str)
        assert status != 400, (where, text)
        for spelling in "{}.0", "{}e0", "{}.00E+0", "{}.0e-0":
            got = send(node, *place, spelling.format)
            assert got[0] == status and (got[1] == text or method == "GET"), (where, spelling, got, text)
        status, text = send(node, *place, "{}.5".format)
        assert status == 400 and field in text, (where, text)
        checked.add(field)
    assert checked >= {"cost", "limit", "max_holds", "ttl_ms", "delta", "increment_count", "at", "start", "from", "db"}


def random_number(draw):
    digits = str(draw.choice([0, 8, 2 ** 53 + 1, 2 ** 63 - 1, 2 ** 63, 2 ** 63 + 1, draw.getrandbits(64)]))
    zeroes = draw.randrange(4) * (digits != "0")
    digits += "0" * zeroes
    point = draw.randint(1, len(digits))
    exponent = len(digits) - point - zeroes + draw.choice([0, 0, 0, -1, 1, -30, 30])
    fraction = digits[point:] + draw.choice(["0", "0", "0" * 30, "0" * 30 + "1"])
    return f"{draw.choice(['', '-'])}{digits[:point]}.{fraction}e{exponent}"


def test_a_number_is_read_exactly_or_refused(node):
    draw, accepted = random.Random(1), 0
    for text in [random_number(draw) for _ in range(400)] + ["1e+16", "8e2", "-0.0", "1.0000000000000000001"]:
        number = Fraction(text)
        is_integer = number.denominator == 1 and -2 ** 63 <= number < 2 ** 63
        answer = node.http("PUT", "/v1/counters/exact", f'{{"value":{text}}}')
        assert (answer.status, answer.json.get("value")) == ((200, number) if is_integer else (400, None)), text
        answer = node.http.post(f"/increment?counter=n{next(serials)}&increment_count={quote(text)}", {})
        assert answer.json.get("count") == (number if is_integer and number else None), text
        accepted += is_integer
    assert 100 < accepted < 300


def test_malformed_and_extreme_numbers_are_refused(node):
    for text in "1.0.5", "1e0.5", "1.0e1e1", "--0.0", "01.0", "1.", ".0", "1e", "1e99999999999999999999", "1e-99999999":
        assert node.http("PUT", "/v1/counters/bad", f'{{"value":{text}}}').status == 400, text
        assert node.http.get(f"/v1/counters?limit={text}").status == 400, text
    assert "must fit a signed 64-bit integer" in node.http("PUT", "/v1/counters/bad", '{"value":1e19}').json["detail"]


def test_text_keeps_the_spelling_of_a_number(node):
    assert node.http("PUT", "/v1/keys/text", '{"value":800.0}').json["value"] == "800.0"
    assert node.http.post("/v1/redis", '["ECHO",8e2]').json["result"] == "8e2"
    assert node.http.post("/v1/increments", '[{"name":"\\"1.0","delta":1.0}]').json["results"][0]["name"] == '"1.0'
    for id, available in ("1.0", "1"), ('"1"', "2"):
        assert node.http.post("/v1/budgets/ids/topup", f'{{"id":{id},"amount":1}}').json["available"] == available
