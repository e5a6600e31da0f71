# SPDX-License-Identifier: Apache-2.0
"""A root directory that holds glibc, an unpacked archive and nothing else."""
import os
import shlex
import shutil
import subprocess
from pathlib import Path

from cluster import clean_environment
from project import OUTPUT, ROOT, version
from sysroot import SYSROOTS

NOBODY = 65534
LOADERS = {"x86_64": "ld-linux-x86-64.so.2", "aarch64": "ld-linux-aarch64.so.1"}
LAUNCHER = """#!/bin/sh
exec unshare --mount sh -c '
    root=$1 work=$2
    shift 2
    mount --bind "$work" "$root$work" && mount --rbind /proc "$root/proc" &&
        exec unshare --root="$root" --wd="$work" --setuid={user} --setgid={user} "$@"
' sh {words} "$@"
"""


def oldest_glibc(cpu):
    """conda-forge's copy of glibc 2.34 if ./dev could install it, and otherwise Debian's."""
    copies = (ROOT / "build").glob(f"sysroot_linux-*-2.34/{cpu}-conda-linux-gnu/sysroot/lib64")
    return next(copies, SYSROOTS[cpu].library("libc.so.6").parent)


class System:
    """`program` runs Quipu there as the user nobody. Of this machine, it sees only /proc and the folder `work`."""

    def __init__(self, cpu: str, folder: Path, work: Path):
        self.cpu, self.root, self.program, self.work = cpu, folder / "root", folder / "quipu", work
        name = f"quipu-{version()}-linux-{cpu}"
        self.tree = self.root / "opt/my programs" / name
        for inside in ("etc", "lib64", "proc", "usr/local/bin", "opt/my programs", work.relative_to("/")):
            (self.root / inside).mkdir(parents=True)
        (self.root / "lib").symlink_to("lib64")
        for library in (LOADERS[cpu], "libc.so.6", "libm.so.6", "libdl.so.2", "libpthread.so.0"):
            shutil.copy(oldest_glibc(cpu) / library, self.root / "lib64")
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        subprocess.run(["tar", "xf", OUTPUT / f"{name}.tar.gz", "-C", self.tree.parent], check=True)
        (self.root / "usr/local/bin/quipu").symlink_to(f"/opt/my programs/{name}/bin/quipu")
        words = ["/usr/local/bin/quipu"]
        if emulator := SYSROOTS[cpu].emulator:
            shutil.copy(shutil.which(emulator[0]), self.root / "qemu")
            words.insert(0, "/qemu")
        self.program.write_text(LAUNCHER.format(user=NOBODY, words=shlex.join([str(self.root), str(work), *words])))
        self.program.chmod(0o755)
        self.share_work()

    def share_work(self):
        for path in [self.work, *self.work.rglob("*")]:
            os.chown(path, NOBODY, NOBODY, follow_symlinks=False)

    def run(self, *words, stdin="", **variables):
        return subprocess.run([self.program, *map(str, words)], input=stdin, capture_output=True, text=True,
                              timeout=120, env=clean_environment(variables), check=False)

    def output(self, *words, **options):
        result = self.run(*words, **options)
        assert result.returncode == 0, result.stderr
        return result.stdout.strip()

    def node(self, cluster, *flags, **options):
        node = cluster.new(*flags, **options)
        node.program = self.program
        return node
