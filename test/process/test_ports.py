# SPDX-License-Identifier: Apache-2.0
"""Test processes that run at the same time never get the same port."""
import socket

import pytest

from ports import BLOCK_SIZE, BLOCKS, PortPool


def test_a_port_stays_reserved_while_no_server_has_bound_it():
    port = (owner := PortPool()).take()
    first = port - (port - BLOCKS.start) % BLOCK_SIZE
    with pytest.raises(RuntimeError, match="no port"):
        PortPool(range(first, first + 1)).take()
    owner.reservations[-1].close()


def test_a_port_that_another_program_uses_is_skipped():
    pool = PortPool()
    port = pool.take()
    with socket.create_server(("127.0.0.1", port)):
        pool.ports.append(port)
        assert pool.take() != port
    pool.reservations[-1].close()
