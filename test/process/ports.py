# SPDX-License-Identifier: Apache-2.0
"""Ports for the servers that tests start.

Probing a port does not keep it free until a server binds it, or while a test has that server down. So the ports lie
below the range of outgoing connections, and each test process reserves them in blocks until it exits. A reservation is
an abstract Unix socket, which has the same scope as the ports (the network namespace) and leaves no file behind.
"""
import errno
import random
import socket
from pathlib import Path

BLOCK_SIZE = 32
FIRST_EPHEMERAL = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
BLOCKS = range(max(1024, FIRST_EPHEMERAL - 20480), FIRST_EPHEMERAL - BLOCK_SIZE + 1, BLOCK_SIZE)


def is_unused(port: int, kind: socket.SocketKind) -> bool:
    for family, host in ((socket.AF_INET, "0.0.0.0"), (socket.AF_INET6, "::1")):
        try:
            with socket.socket(family, kind) as probe:
                probe.bind((host, port))
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                return False
            if error.errno not in (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):  # these mean no IPv6
                raise
    return True


class PortPool:
    def __init__(self, blocks: range = BLOCKS):
        self.blocks = random.SystemRandom().sample(blocks, len(blocks))
        self.reservations: list[socket.socket] = []
        self.ports: list[int] = []

    def reserve_block(self) -> None:
        reservation = socket.socket(socket.AF_UNIX)
        while self.blocks:
            first = self.blocks.pop()
            try:
                reservation.bind(f"\0quipu-test-ports-{first}")
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
                continue
            self.reservations.append(reservation)
            self.ports += random.SystemRandom().sample(range(first, first + BLOCK_SIZE), BLOCK_SIZE)
            return
        reservation.close()
        raise RuntimeError(f"no port below {FIRST_EPHEMERAL} (net.ipv4.ip_local_port_range) is left for this process")

    def take(self, kind: socket.SocketKind = socket.SOCK_STREAM) -> int:
        """An unused port that no test process has been given, or will be while this one runs."""
        while True:
            if not self.ports:
                self.reserve_block()
            port = self.ports.pop()
            if is_unused(port, kind):
                return port


free_port = PortPool().take
