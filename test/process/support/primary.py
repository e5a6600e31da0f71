# SPDX-License-Identifier: Apache-2.0
"""Which node the members name as the primary."""
from waiting import eventually


def agreed_primary(nodes):
    """Waits until exactly these nodes are synced in each one's view."""
    def check():
        views = [node.members() for node in nodes]
        for view in views:
            assert {name for name in view if view[name].get("synced")} == {node.id for node in nodes}, view
        return next((node for node in nodes if all(view[node.id]["primary"] for view in views)), None)
    return eventually(check, 15, "the nodes agree on a primary")
