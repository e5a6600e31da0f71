# SPDX-License-Identifier: Apache-2.0
"""The archives in build/dist, on systems that have only glibc. Run it with `./dev test dist`.

qemu-user runs the arm64 build with the memory ordering of x86-64, so these tests cannot find a missing barrier."""
import re
import shutil
import struct
import subprocess
import time
from pathlib import Path

import pytest

import test_readme
from certificates import Authority, Visitor
from cluster import Cluster, wait_digests, wait_mesh
from project import OUTPUT, version
from support.all_types import contents, fill
from support.levels import PATIENT, on_all, wait_strict
from sysroot import MESON, SYSROOTS
from system import LOADERS, NOBODY, System
from test_readme import shell  # noqa: F401 (fixture)

AT = (int(time.time()) - 86400) * 1000
LGPL = {"glib2.0", "gmp", "gnutls28", "libcsv", "libidn2", "libtasn1-6", "libunistring", "libxcrypt", "nettle"}
SCRIPT = """redis.call('SET', KEYS[1], cjson.encode({bit.bor(cjson.decode(ARGV[1]).a, 4)}), 'EX', 60)
return redis.call('GET', KEYS[1])"""


@pytest.fixture
def cluster(tmp_path):
    (tmp_path / "work").mkdir()
    made = Cluster(tmp_path / "work")
    yield made
    deaths = made.unexpected_deaths()
    made.discard()
    assert deaths == []


@pytest.fixture
def systems(cluster, tmp_path):
    yield {cpu: System(cpu, tmp_path / cpu, cluster.folder) for cpu in SYSROOTS}
    for cpu in SYSROOTS:
        shutil.rmtree(tmp_path / cpu)


@pytest.fixture(params=SYSROOTS)
def system(request, systems):
    return systems[request.param]


def test_checksums_cover_every_file():
    checked = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=OUTPUT, text=True)
    assert sorted(checked.splitlines()) == sorted(f"{file.name}: OK" for file in OUTPUT.glob("*.tar.gz"))


def test_every_library_has_its_license_and_lgpl_libraries_their_source(system):
    rows = re.findall(r"^  (lib\S+) +(\S+) +(\S+)$", (system.tree / "NOTICE").read_text(), re.MULTILINE)
    assert {name for name, _, _ in rows if ".so" in name} == {file.name for file in system.tree.glob("lib/quipu/*")}
    sources = subprocess.check_output(["tar", "tf", OUTPUT / f"quipu-{version()}-sources.tar.gz"], text=True)
    licenses = system.tree / "share/doc/quipu/licenses"
    for _, source, source_version in rows:
        assert "opyright" in (licenses / source).read_text()
        assert source not in LGPL or f"/libraries/{source}_{source_version.split(':')[-1]}.dsc\n" in sources
    assert LGPL <= {source for _, source, _ in rows}
    assert "/quipu/src/cli/main.c\n" in sources
    assert {"GPL-3", "LGPL-2.1", "LGPL-3"} <= {file.name for file in licenses.glob("common-licenses/*")}


def test_program_and_man_page_have_the_version(system):
    assert system.output("--version") == f"quipu {version()}"
    assert f'"quipu {version()}"' in (system.tree / "share/man/man1/quipu.1").read_text()


def test_quick_start(system, monkeypatch, request):
    monkeypatch.setattr(test_readme, "QUIPU", system.program)
    test_readme.test_first_example(request.getfixturevalue("shell"))


def test_tls_passwords_and_a_script_work_without_root_or_system_libraries(system, cluster):
    authority, users = Authority(cluster.folder), cluster.folder / "users"
    pair = authority.vouch("node")
    users.write_text(f"ann admin * {system.output('hash-password', stdin='sesame')}\n")
    system.share_work()
    node = system.node(cluster, "--tls-cert", pair.cert, "--tls-key", pair.key, "--users-file", users)
    node.visitor, node.login = Visitor(authority), ("ann", "sesame")
    node.http = node.new_http()
    assert node.start().redis().eval(SCRIPT, 1, "key", '{"a":3}') == b"[7]"
    assert re.search(rf"^Uid:\s+{NOBODY}\s+{NOBODY}\s", Path(f"/proc/{node.pid}/status").read_text(), re.MULTILINE)
    assert node.stop() == 0


@pytest.mark.parametrize("bundle", ["etc/ssl/certs/ca-certificates.crt", "etc/ssl/ca-bundle.pem",
                                    "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"])
def test_client_finds_the_trust_store_of_each_distribution(system, cluster, bundle):
    authority = Authority(cluster.folder)
    pair = authority.vouch("node")
    system.share_work()
    node = system.node(cluster, "--tls-cert", pair.cert, "--tls-key", pair.key)
    node.visitor = Visitor(authority)
    node.http = node.new_http()
    node.start().increment(5)
    read = "get", "default", "--tls", "--node", node.id
    assert "trust store has no CA certificates" in system.run(*read).stderr
    (system.root / bundle).parent.mkdir(parents=True)
    shutil.copy(Authority(cluster.folder, "unrelated").ca, system.root / bundle)
    assert system.run(*read).returncode == 1
    shutil.copy(authority.ca, system.root / bundle)
    assert system.output(*read) == "5"


def test_jemalloc_is_the_allocator_and_has_the_program_s_options(system):
    report = system.run("--version", MALLOC_CONF="stats_print:true").stderr
    assert "opt.narenas: 1\n" in report
    assert f"Page size: {65536 if system.cpu == 'aarch64' else 4096}\n" in report


def pad_last_segment(loader, page_bytes):
    """The loader allocates from the rest of its last page. A kernel maps that whole page, but qemu maps only 4 KiB."""
    elf = bytearray(loader.read_bytes())
    (table,), (size, count) = struct.unpack_from("<Q", elf, 32), struct.unpack_from("<HH", elf, 54)
    last = max(at for at in range(table, table + size * count, size) if struct.unpack_from("<I", elf, at) == (1,))
    address, _, _, length = struct.unpack_from("<4Q", elf, last + 16)
    struct.pack_into("<Q", elf, last + 40, length + -(address + length) % page_bytes)
    loader.write_bytes(elf)


@pytest.mark.parametrize("page_bytes", [16384, 65536])
def test_arm64_runs_with_large_pages(systems, cluster, page_bytes):
    arm = systems["aarch64"]
    headers = subprocess.check_output(["readelf", "-lW", arm.tree / "bin/quipu", *arm.tree.glob("lib/quipu/*")])
    assert min(int(align, 16) for align in re.findall(rb"LOAD .* (0x\w+)\n", headers)) >= page_bytes
    pad_last_segment(arm.root / "lib64" / LOADERS["aarch64"], page_bytes)
    pages = {"QEMU_PAGESIZE": str(page_bytes)}
    assert re.search(rf"AT_PAGESZ: +{page_bytes}\n", arm.output("--version", LD_SHOW_AUXV="1", **pages))
    node = arm.node(cluster, environment=pages).start()
    assert node.increment(5) == 5 and node.stop() == 0 and node.start().count() == 5


def write_everything(client):
    fill(client)
    client.incrbyfloat("decimal", "0.1")
    client.incrbyfloat("decimal", "-1234567.000000000003")
    client.zadd("thirds", {at: at / 3 for at in range(60)})
    client.zunionstore("weighted", {"thirds": 0.1, "ranking": -0.7})  # a fused multiply-add would round differently
    client.execute_command("INCREX", "billed", "ID", b"\xff\x80")
    client.execute_command("QUIPU.BUDGET", "TOPUP", "budget", "payment", "999999999999.000000000007")
    client.execute_command("QUIPU.BUDGET", "RESERVE", "budget", "job", "0.3", 900_000)


def read_everything(client):
    """Leaves out the budget's keys, which contain times."""
    assert client.execute_command("INCREX", "billed", "ID", b"\xff\x80") == [1, 1, 1]
    keys = {name: value for name, value in contents(client).items() if not name.startswith(b"budget:")}
    return keys, client.execute_command("QUIPU.BUDGET", "GET", "budget")


@pytest.mark.parametrize("stop", ["stop", "kill"])
def test_both_architectures_compute_the_same_and_open_each_other_s_data(systems, cluster, stop):
    nodes = [system.node(cluster, *PATIENT).start() for system in systems.values()]
    for node in wait_strict(nodes):
        write_everything(node.redis(socket_timeout=120))
    written = [read_everything(node.redis()) for node in nodes]
    assert written[0] == written[1]
    digests = [node.digest() for node in nodes]
    for node, other in zip(nodes, reversed(systems.values())):
        backup, restored = cluster.folder / f"{node.port}.tar", other.node(cluster)
        assert subprocess.run([node.program, "backup", backup, "--node", node.id], check=False).returncode == 0
        getattr(node, stop)()
        node.program = other.program
        assert read_everything(wait_strict([node.start()])[0].redis()) == written[0]
        other.output("restore", backup, restored.data)
        assert restored.start().digest() == node.digest()
    assert [node.digest() for node in nodes] == digests


def test_a_cluster_of_both_architectures_agrees(systems, cluster):
    nodes = []
    for cpu in ("x86_64", "aarch64", "aarch64"):
        nodes.append(systems[cpu].node(cluster, "--consistency", "strict", *PATIENT, peers=nodes).start())
    wait_mesh(nodes)
    wait_strict(nodes)
    assert sorted(on_all(nodes, lambda client: [client.incr("n") for _ in range(10)], 2)) == list(range(1, 61))
    write_everything(nodes[1].redis(socket_timeout=120))
    for node in nodes:
        node.redis().zincrby("thirds", 0.1, 7)
    seen = [read_everything(node.redis(socket_timeout=120)) for node in nodes]
    assert seen == [seen[0]] * 3
    events = [("QUIPU.RECORD", "meter", "0.1", "AT", AT + at, "ID", b"\xe9%d" % at) for at in range(20)]
    assert [sum(node.redis().execute_command(*event) for event in events) for node in nodes] == [20, 0, 0]
    wait_digests(nodes)


def test_unit_tests_pass_on_arm64():
    build = SYSROOTS["aarch64"].configure("tests", "-Db_lto=false", "-Dtests=enabled", "-Drelocatable=true")
    subprocess.run([MESON, "test", "-C", build, "--suite", "unit", "--timeout-multiplier", "10", "--print-errorlogs"],
                   check=True)
