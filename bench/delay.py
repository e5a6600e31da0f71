# SPDX-License-Identifier: Apache-2.0
"""A TCP relay that delays each direction, to put distance between servers but not between them and their clients."""
import contextlib
import queue
import socket
import threading
import time


class Delay:
    def __init__(self, host: str, port: int, round_trip_ms: float):
        self.target, self.one_way_s = (host, port), round_trip_ms / 2000
        self.listener = socket.create_server((host, 0))
        self.port: int = self.listener.getsockname()[1]
        self.closed = threading.Event()
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        self.closed.set()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):  # the listener was closed
            while True:
                threading.Thread(target=self.relay, args=[self.listener.accept()[0]], daemon=True).start()

    def relay(self, near: socket.socket) -> None:
        with contextlib.suppress(ConnectionError), near, socket.create_connection(self.target) as far:
            back = threading.Thread(target=self.forward, args=[far, near], daemon=True)
            back.start()
            self.forward(near, far)
            back.join()

    def forward(self, source: socket.socket, sink: socket.socket) -> None:
        """Reads in a thread of its own, so that waiting for one piece does not delay the next."""
        pieces: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

        def read() -> None:
            with contextlib.suppress(OSError):
                while data := source.recv(1 << 16):
                    pieces.put((time.monotonic() + self.one_way_s, data))
            pieces.put((0, b""))

        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=read, daemon=True).start()
        with contextlib.suppress(OSError):  # either server has gone
            for due, data in iter(pieces.get, (0, b"")):
                if self.closed.wait(due - time.monotonic()):
                    break
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)
