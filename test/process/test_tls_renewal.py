# SPDX-License-Identifier: Apache-2.0
"""Certificates that are outside their validity period or fail against --tls-ca: reloads, the log and the status."""
import ssl

import pytest

from certificates import Authority, Pair
from cluster import wait_mesh
from support.cli import output_at, run_at
from support.signals import reload
from waiting import eventually

EXPIRED, EARLY = {"start_s": -7200, "end_s": -3600}, {"start_s": 3600}


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path)


def install(node, pair, *intermediates):
    node.pair.cert.write_text("".join(item.cert.read_text() for item in (pair, *intermediates)))
    node.pair.key.write_text(pair.key.read_text())


def start(cluster, pair, ca=None, **options):
    node = cluster.new(**options)
    node.pair = Pair(cluster.folder / f"{node.port}.pem", cluster.folder / f"{node.port}.key")
    install(node, pair)
    node.flags += ["--tls-cert", node.pair.cert, "--tls-key", node.pair.key, *(["--tls-ca", ca] if ca else [])]
    node.start().wait_ready()
    return node


def serves(node, pair):
    return ssl.get_server_certificate((node.host, node.port)) == pair.cert.read_text()


def wait_state(node, state):
    eventually(lambda: node.http.get("/v1/cluster").json.get("certificate") == state, 20, state)


def test_invalid_dates_do_not_replace_a_valid_certificate(cluster, authority):
    valid = authority.issue("valid")
    node = start(cluster, valid)
    for dates, cause in (EXPIRED, "has expired"), (EARLY, "is not valid yet"):
        intermediate = authority.issue("intermediate", is_ca=True, **dates)
        for chain in [authority.issue("leaf", **dates)], [authority.issue("below", issuer=intermediate), intermediate]:
            install(node, *chain)
            reload(node, f"SIGHUP: the old certificates are kept: .*{cause}")
            assert serves(node, valid)
    wait_state(node, "reload_failed")
    assert "could not be reloaded" in output_at(node, "status", "--check", status=1)
    renewed = authority.issue("renewed")
    install(node, renewed)
    reload(node, "certificates reloaded")
    wait_state(node, "ok")
    assert serves(node, renewed) and run_at(node, "status", "--check").returncode == 0


def test_changed_files_wait_until_they_are_valid(cluster, authority):
    valid = authority.issue("valid")
    expired_node, early_node = start(cluster, valid), start(cluster, valid)
    install(expired_node, authority.issue("expired", **EXPIRED))
    early = authority.issue("early", start_s=8)
    install(early_node, early)
    reload(early_node, "is not valid yet")
    eventually(lambda: serves(early_node, early), 20, "the unchanged file is loaded once it is valid")
    eventually(lambda: expired_node.log_lines("TLS files changed: the old certificates are kept: .*has expired"), 20)
    assert serves(expired_node, valid)


@pytest.mark.parametrize("dates, state, cause", [(EXPIRED, "expired", "has expired"),
                                                 (EARLY, "not_yet_valid", "is not valid yet")])
def test_node_starts_with_invalid_dates_and_says_so(cluster, authority, dates, state, cause):
    node = start(cluster, authority.issue("node", **dates), authority.ca)
    wait_state(node, state)
    eventually(lambda: node.log_lines(f"TLS certificate .* {cause}"))
    assert f"the certificate of {node.id} {cause}" in output_at(node, "status", "--check", status=1)
    install(node, authority.issue("valid"))
    reload(node, "certificates reloaded")
    wait_state(node, "ok")


@pytest.mark.parametrize("fault", ["no intermediate", "client usage", "other CA file"])
def test_chain_that_fails_against_the_ca_is_reported(cluster, authority, tmp_path, fault):
    ca = tmp_path / "trusted.pem"
    ca.write_text(authority.ca.read_text())
    peer = start(cluster, authority.issue("peer"), authority.ca)
    node = start(cluster, authority.issue("node"), ca, peers=[peer])
    wait_mesh([peer, node])
    wait_state(node, "ok")
    intermediate = authority.issue("intermediate", is_ca=True)
    leaf = authority.issue("leaf", issuer=intermediate)
    if fault == "other CA file":
        ca.write_text(Authority(tmp_path, "other").ca.read_text())
    else:
        install(node, leaf if fault == "no intermediate" else authority.vouch("client", "clientAuth"))
    reload(node, "the chain in .* fails against .*trusted.pem")
    assert f"{node.id} now fails against --tls-ca" in output_at(peer, "status", "--check", status=1)
    assert run_at(peer, "status").returncode == 0
    if fault != "other CA file":  # over TLS, the client cannot get that node's report
        errors = output_at(peer, "status", "--check", "--tls-ca", authority.ca, status=1)
        assert f"TLS handshake with {node.id} failed" in errors
    ca.write_text(authority.ca.read_text())
    install(node, leaf, intermediate)
    reload(node, "certificates reloaded")
    wait_state(node, "ok")


def test_certificate_from_another_ca_is_only_a_warning(cluster, authority, tmp_path):
    """A single node may use --tls-ca for its clients' certificates only."""
    node = start(cluster, authority.issue("node"), Authority(tmp_path, "clients").ca)
    assert eventually(lambda: node.log_lines("the chain in .* fails against"))[0].level == "warn"
    renewed = authority.issue("renewed")
    install(node, renewed)
    reload(node, "the chain in .* fails against")
    run = run_at(node, "status", "--check")
    assert serves(node, renewed) and run.returncode == 0 and "fails against --tls-ca" in run.stderr
