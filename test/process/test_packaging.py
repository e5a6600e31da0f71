# SPDX-License-Identifier: Apache-2.0
"""The systemd units, the packaged settings and the build's dependency lists."""
import re
import shutil
import socket
import subprocess

import pytest

from cluster import QUIPU, ROOT
from programs import needs
from support.ledger_service import check_follower
from test_users import hash_of

PACKAGING = ROOT / "packaging"
LEDGER_UNIT = PACKAGING / "debian" / "quipu.quipu-ledger.service"


@pytest.mark.parametrize("unit", ["quipu.service", LEDGER_UNIT.name])
def test_unit_is_sandboxed(unit):
    report = subprocess.check_output([needs("systemd-analyze"), "security", "--offline=yes",
                                      PACKAGING / "debian" / unit], text=True)
    assert float(re.search(rf"Overall exposure level for {unit}: ([\d.]+)", report)[1]) < 2.5


def test_ledger_unit_exports_with_the_packaged_environment(cluster):
    token = subprocess.check_output([QUIPU, "create-token", cluster.folder / "users", "root", "admin"], text=True)
    (cluster.folder / "ledger.token").write_bytes(
        subprocess.check_output([QUIPU, "create-token", cluster.folder / "users", "ledger", "writer"]))
    node = cluster.new("--users-file", cluster.folder / "users").start()
    node.login = tuple(token.strip().split("."))
    node.http = node.new_http()
    text = (PACKAGING / "ledger.env").read_text().replace("#QUIPU_TOKEN_FILE", "QUIPU_TOKEN_FILE")
    text = re.sub("/etc/quipu|/var/lib/quipu-ledger", str(cluster.folder), text)
    variables = dict(re.findall(r"^(\w+)=(.*)", text, re.MULTILINE))
    arguments = re.search(r"^ExecStart=/usr/bin/quipu (.*)", LEDGER_UNIT.read_text(), re.MULTILINE)[1].split()
    check_follower(node, arguments, variables, variables["QUIPU_LEDGER_DATABASE"])


@pytest.mark.parametrize("prefix", ["", "@"])
def test_node_notifies_the_service_manager(cluster, prefix):
    path = f"{prefix}{cluster.folder}/n"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.settimeout(20)
        manager.bind(path.replace("@", "\0"))
        node = cluster.new("--config", PACKAGING / "quipu.conf", environment={"NOTIFY_SOCKET": path}).start(wait=False)
        assert manager.recv(100) == b"READY=1"
        assert node.increment() == 1
        assert node.stop() == 0
        assert manager.recv(100) == b"STOPPING=1"


def test_examples_in_the_packaged_settings_work(cluster):
    text = re.sub(r"^# (?=[a-z])", "", (PACKAGING / "quipu.conf").read_text(), flags=re.MULTILINE)
    (cluster.folder / "conf").write_text(text.replace("/etc/quipu", str(cluster.folder)))
    (cluster.folder / "users").write_text(f"root admin * {hash_of('sesame')}")
    (cluster.folder / "peers.secret").write_text("s" * 64)
    node = cluster.new("--config", cluster.folder / "conf").start("--peers", "none")
    node.login = ("root", "sesame")
    assert node.redis().info("memory")["maxmemory"] == 2 << 30


def test_package_declares_every_library_that_dev_installs():
    installed = re.search(r"packages_build=\((.*?)\)", (ROOT / "dev").read_text(), re.DOTALL)[1].split()
    declared = re.findall(r"[\w.-]+", (PACKAGING / "debian" / "control").read_text())
    assert {name for name in installed if name.endswith("-dev")} - set(declared) == {"libc6-dev"}


@pytest.mark.parametrize("package", ["ca-certificates", "tzdata", "tzdata-legacy"])
def test_package_and_image_bring_a_trust_store_and_every_time_zone(package):
    assert re.search(rf"^Recommends:.* {package}(,|$)", (PACKAGING / "debian" / "control").read_text(), re.MULTILINE)
    final_stage = (PACKAGING / "containers" / "Containerfile").read_text().rsplit("FROM ", 1)[1]
    assert re.search(rf"apt-get install [^&]* {package} ", final_stage)


def test_image_keeps_its_working_directory():
    """Relative paths in the settings start there."""
    final_stage = (PACKAGING / "containers" / "Containerfile").read_text().rsplit("FROM ", 1)[1]
    assert "WORKDIR" not in final_stage


def test_deployment_restarts_a_node_that_already_runs():
    section = (ROOT / "docs" / "OPERATING.md").read_text().split("## Deploy a cluster")[1].split("\n#")[0]
    assert "systemctl restart quipu" in section


@pytest.mark.parametrize("action, calls", [("remove", "stop quipu-ledger.service quipu.service\n"), ("upgrade", "")])
def test_removing_the_package_stops_the_service(tmp_path, action, calls):
    if subprocess.run(["unshare", "--mount", "true"], check=False).returncode != 0:
        pytest.skip("mount namespaces are not available")
    (tmp_path / "deb-systemd-invoke").write_text('#!/bin/sh\necho "$@" >&2\n')
    (tmp_path / "deb-systemd-invoke").chmod(0o755)
    with_systemd = 'mount -t tmpfs none /run && mkdir -p /run/systemd/system && exec sh "$@"'
    result = subprocess.run(["unshare", "--mount", "sh", "-c", with_systemd, "sh", PACKAGING / "debian" / "quipu.prerm",
                             action], env={"PATH": f"{tmp_path}:/usr/bin:/bin"}, capture_output=True, text=True,
                            check=True)
    assert result.stderr == calls


def test_without_apt_dev_lists_what_is_missing(tmp_path):
    for name in ("bash", "dirname", "readlink", "gcc", "ninja", "pkg-config"):
        (tmp_path / name).symlink_to(shutil.which(name, path="/usr/bin:/bin"))

    def setup(**variables):
        return subprocess.run([ROOT / "dev", "setup"], env={"PATH": str(tmp_path), **variables}, capture_output=True,
                              text=True, check=False)
    assert setup().returncode == 0
    lacking = setup(PKG_CONFIG_LIBDIR=str(tmp_path))
    assert lacking.returncode == 1 and "libuv jansson" in lacking.stderr and "gcc" not in lacking.stderr
