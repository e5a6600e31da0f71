# SPDX-License-Identifier: Apache-2.0
"""Nodes in network namespaces of their own, and faults on the links between them."""
import contextlib
import itertools
import sys

import pytest

from cluster import ROOT, wait_mesh
from support.levels import wait_exact
from test_partition import cut_one_way, mend_one_way, new_node

sys.path.append(str(ROOT / "bench"))
from netns import Endpoint, delayed, inside  # noqa: E402


def new_host(cluster, network, number, *flags):
    """A node that is not started yet. Only a test that uses `start_hosts` can reach it."""
    node = new_node(cluster, network, number, "--workers", 2, *flags)
    node.http.end()
    node.http = node.new_http()
    return node


@pytest.fixture
def start_hosts(cluster, network):
    def start_all(count, *flags, flags_of=lambda node: ()):
        nodes = [new_host(cluster, network, number, *flags) for number in range(1, count + 1)]
        for node in nodes:
            node.flags += ["--peers", ",".join(peer.id for peer in nodes), *flags_of(node)]
            node.start(wait=False)
        for node in nodes:
            node.wait_live()
        wait_mesh(nodes)
        return wait_exact(nodes) if "exact" in flags else nodes
    with inside(network.add_host(100)):
        yield start_all


@contextlib.contextmanager
def cut_outbound(a, c):
    cut_one_way(a, c)
    yield
    mend_one_way(a, c)


def cut_inbound(a, c):
    return cut_outbound(c, a)


@contextlib.contextmanager
def cut(a, c):
    with cut_outbound(a, c), cut_inbound(a, c):
        yield


@contextlib.contextmanager
def partitioned(side, other_side):
    """No node reaches the other side, but clients still reach all of them."""
    with contextlib.ExitStack() as cuts:
        for node, peer in itertools.product(side, other_side):
            cuts.enter_context(cut(node, peer))
        yield


def isolated(node, nodes):
    return partitioned([node], [peer for peer in nodes if peer is not node])


def slow(a, c):
    return delayed(Endpoint(a.namespace, a.host), Endpoint(c.namespace, c.host), 0.05)
