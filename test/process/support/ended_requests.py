# SPDX-License-Identifier: Apache-2.0
"""Every kind of request that a budget remembers after its end, and the resends that it must recognize."""
from support.budgets import HOUR, fails, meter

SPENT = 10.75  # by one call of end_requests


def further(name):
    return {"budgets": [{"name": f"{name}:team"}]}


def send_endings(api, name, tag):
    usage = {"meters": [meter("tokens", 7)]}
    assert [api.charge(name, f"{tag} fee", "0.25"), api.charge(name, f"{tag} metered", 1, **usage)] == ["charged"] * 2
    assert [api.settle(name, f"{tag} settled", "2.5", **usage), api.settle(name, f"{tag} unreserved", 3)] == [
        "settled"] * 2
    assert [api.release(name, f"{tag} released"), api.release(name, f"{tag} unknown")] == ["released"] * 2
    assert api.settle(name, f"{tag} late", 4) == "settled"


def end_requests(api, name, tag):
    """The tag makes the ids unique."""
    assert api.topup(name, f"{tag} pay", 100) == "credited"
    for kind in "settled", "released", "late":
        assert api.reserve(name, f"{tag} {kind}", 5, HOUR) == "held"
    assert api.release(name, f"{tag} late") == "released"
    send_endings(api, name, tag)


def check_requests(api, name, tag):
    before = api.info(name)
    send_endings(api, name, tag)
    for kind, state in ("settled", "settled"), ("released", "released"), ("unknown", "released"), ("late", "settled"):
        assert api.reserve(name, f"{tag} {kind}", 5, HOUR) == state
    with fails("^IDREUSED .* to settle 0.25, not 1"):
        api.charge(name, f"{tag} fee", 1)
    with fails("^IDREUSED .* to reserve 5, not 6"):
        api.reserve(name, f"{tag} settled", 6, HOUR)
    with fails("^IDREUSED .* other meters"):
        api.charge(name, f"{tag} metered", 1, meters=[meter("tokens", 8)])
    with fails("^IDREUSED .* to topup"):
        api.charge(name, f"{tag} pay", 100)
    assert api.info(name) == before


def end_shared_requests(api, name, tag):
    """These name a further budget. They cost nothing."""
    for kind in "settled", "released":
        assert api.reserve(name, f"{tag} shared {kind}", 0, HOUR, **further(name)) == "held"
    assert [api.charge(name, f"{tag} shared fee", 0, **further(name)), api.settle(name, f"{tag} shared settled", 0),
            api.release(name, f"{tag} shared released")] == ["charged", "settled", "released"]


def check_shared_requests(api, name, tag):
    for kind in "settled", "released":
        assert api.reserve(name, f"{tag} shared {kind}", 0, HOUR, **further(name)) == kind
    assert api.release(name, f"{tag} shared released") == "released"  # the record supplies the further budget
    with fails("^IDREUSED .* other budgets"):
        api.charge(name, f"{tag} shared fee", 0)


def stored_forms(node, name, db=0):
    """Whether the node has the budget's ended requests "packed", as "text", or both."""
    client = node.redis(db=db)
    return {"packed" if field.startswith(b"#") else "text"
            for key in range(5) for field in client.hkeys(f"{name}:entries:ended:{key}")}
