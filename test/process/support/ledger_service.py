# SPDX-License-Identifier: Apache-2.0
"""Runs the ledger's exporter as the systemd unit and the Helm chart do."""
import contextlib
import signal
import sqlite3
import uuid

from cluster import QUIPU, Process, clean_environment
from support.voters import wait_probes
from waiting import eventually


def check_follower(node, arguments, variables, database):
    """The exporter starts before the ledger is enabled, stores a later top-up, and ends cleanly on SIGTERM."""
    wait_probes([node])
    folder, payment = node.cluster.folder, uuid.uuid4().hex
    exporter = Process([QUIPU, *arguments], folder / "exporter.log",
                       clean_environment({**variables, "QUIPU_NODE": node.id}), folder)
    try:
        assert node.http("PUT", "/v1/ledger", {"enabled": True}).status == 200
        assert node.http.post("/v1/budgets/acme/topup", {"id": payment, "amount": 5}).status == 200
        eventually(lambda: not exporter.alive or node.http.get("/v1/ledger?limit=0").json["waiting"] == 0, 30)
        assert exporter.alive, (folder / "exporter.log").read_text()
    finally:
        exporter.signal(signal.SIGTERM)
    assert exporter.wait(30) == 0
    with contextlib.closing(sqlite3.connect(database)) as connection:
        assert connection.execute("SELECT amount FROM quipu_ledger WHERE id = ?", [payment]).fetchall() == [("5",)]
