# SPDX-License-Identifier: Apache-2.0
"""Hosts in network namespaces on a private bridge, and faults between them. Needs root."""
import collections
import contextlib
import ctypes
import fcntl
import os
import select
import struct
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import IO, Iterator, NamedTuple

from servers import BenchError

HOSTS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
CLONE_NEWNET = 0x40000000
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000  # linux/if_tun.h


class Endpoint(NamedTuple):
    namespace: str
    address: str


def namespace(host: str) -> str:
    return f"quipu-bench-{os.getpid()}-{host}"


def ip(command: str) -> None:
    result = subprocess.run(["ip", *command.split()], capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise BenchError(f"ip {command} failed: {result.stderr.strip()}")


def set_namespace(file: IO[str]) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET) != 0:
        raise BenchError(f"cannot enter the network {file.name}: {os.strerror(ctypes.get_errno())}")


@contextlib.contextmanager
def inside(name: str) -> Iterator[None]:
    """Moves the calling thread to a namespace. The threads and processes that it starts meanwhile inherit that."""
    with open("/proc/thread-self/ns/net") as previous, open(f"/run/netns/{name}") as wanted:
        set_namespace(wanted)
        try:
            yield
        finally:
            set_namespace(previous)


def set_connected(host: str, is_connected: bool) -> None:
    """The host keeps its carrier, so packets vanish without an error."""
    ip(f"-n {namespace('switch')} link set to{host} up {'master switch' if is_connected else 'nomaster'}")


@contextlib.contextmanager
def network() -> Iterator[None]:
    """Creates HOSTS, and moves the calling thread to the first of them."""
    with contextlib.ExitStack() as stack:
        for host in ["switch", *HOSTS]:
            ip(f"netns add {namespace(host)}")
            stack.callback(ip, f"netns del {namespace(host)}")
        ip(f"-n {namespace('switch')} link add switch up type bridge")
        for host in HOSTS:
            ip(f"-n {namespace('switch')} link add to{host} type veth peer name eth0 netns {namespace(host)}")
            for command in f"addr add {host}/24 dev eth0", "link set eth0 up", "link set lo up":
                ip(f"-n {namespace(host)} {command}")
            set_connected(host, True)
        with inside(namespace(HOSTS[0])):
            yield


@contextlib.contextmanager
def tun_device(name: str) -> Iterator[int]:
    """Creates the device "detour" in a namespace. Closing it also deletes its routes."""
    with inside(name):
        device = open("/dev/net/tun", "r+b", buffering=0)
    with device:
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"detour", IFF_TUN | IFF_NO_PI))
        ip(f"-n {name} link set detour up")
        yield device.fileno()


def forward(devices: list[int], delay_s: float, stop: threading.Event) -> None:
    queue: collections.deque[tuple[float, int, bytes]] = collections.deque()
    while not stop.is_set():
        wait_s = min(0.05, max(0, queue[0][0] - time.monotonic())) if queue else 0.05
        for device in select.select(devices, [], [], wait_s)[0]:
            queue.append((time.monotonic() + delay_s, devices[device == devices[0]], os.read(device, 1 << 16)))
        while queue and queue[0][0] <= time.monotonic():
            os.write(*queue.popleft()[1:])


@contextlib.contextmanager
def delayed(first: Endpoint, second: Endpoint, one_way_s: float) -> Iterator[None]:
    """Delays the packets between two hosts, also on open connections; math.inf cuts the link. Some kernels lack
    netem, so a thread holds the packets."""
    stop = threading.Event()
    with tun_device(first.namespace) as near, tun_device(second.namespace) as far, ThreadPoolExecutor(1) as pool:
        forwarding = pool.submit(forward, [near, far], one_way_s, stop)
        try:
            for source, target in (first, second), (second, first):
                ip(f"-n {source.namespace} route add {target.address} dev detour src {source.address}")
            yield
        finally:
            stop.set()
        forwarding.result()
