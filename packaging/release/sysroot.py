# SPDX-License-Identifier: Apache-2.0
"""Debian's libraries for one architecture, unpacked under build/cross.

apt runs with its own package lists and an empty package database, so the machine's dpkg architectures and installed
packages do not change. It uses the machine's Debian mirrors, and verifies every download."""
import json
import os
import shutil
from pathlib import Path
from typing import NamedTuple

from project import ROOT, WORK, fail, find_in, run

MESON = "/usr/bin/meson"


class Package(NamedTuple):
    name: str
    version: str
    source: str
    source_version: str


class Sysroot:
    def __init__(self, architecture: str, cpu: str):
        """`architecture` is Debian's name for the processor, and `cpu` is the name that `uname -m` prints."""
        self.architecture, self.cpu, self.triplet = architecture, cpu, f"{cpu}-linux-gnu"
        self.folder = WORK / cpu
        self.root, self.state = self.folder / "sysroot", self.folder / "apt"
        self.owners_file = self.folder / "owners.json"
        self.library_folders = [self.root / "usr/lib" / self.triplet, self.root / "lib" / self.triplet]
        self.emulator = [] if cpu == os.uname().machine else [f"qemu-{cpu}-static", "-L", str(self.root)]

    def apt(self, *words: str, cwd: Path = WORK) -> str:
        options = {"Dir::State::lists": self.state / "lists", "Dir::State::status": self.state / "status",
                   "Dir::Cache": self.state, "Dir::Etc::sourcelist": self.state / "sources.list",
                   "Dir::Etc::sourceparts": "-", "APT::Architecture": self.architecture,
                   "APT::Architectures": self.architecture, "APT::Sandbox::User": "root", "Acquire::Languages": "none"}
        return run("apt-get", *(f"-o{name}={value}" for name, value in options.items()), *words, cwd=cwd)

    def download(self) -> list[Path]:
        """The current versions of the libraries that ./dev lists, and of their dependencies."""
        mirrors = run("apt-get", "indextargets", "--format", "$(REPO_URI) $(RELEASE) $(COMPONENT)", "Origin: Debian",
                      "Identifier: Packages", "Component: main").splitlines()
        if not mirrors:
            fail("apt knows no Debian mirror; run apt-get update")
        for name in ("lists", "archives"):
            (self.state / name / "partial").mkdir(parents=True, exist_ok=True)
        (self.state / "status").touch()
        (self.state / "sources.list").write_text("".join(f"deb {line}\ndeb-src {line}\n"
                                                         for line in dict.fromkeys(mirrors)))
        self.apt("update", "--error-on=any")
        self.apt("autoclean")  # removes the versions that an update has replaced
        wanted = [name for name in find_in("dev", r"^packages_build=\(([^)]*)").split() if name.endswith("-dev")]
        self.apt("install", "--yes", "--download-only", "--no-install-recommends", *wanted, "libcmocka-dev")
        return sorted((self.state / "archives").glob("*.deb"))

    def update(self) -> None:
        files = self.download()
        stamp, names = self.folder / "unpacked", "\n".join(file.name for file in files)
        if stamp.exists() and stamp.read_text() == names:
            return
        stamp.unlink(missing_ok=True)
        for old in [self.root, *self.folder.glob("build-*")]:  # ninja would not notice: unpacked files have old times
            if old.exists():
                shutil.rmtree(old)
        owners = {}
        for file in files:
            package = run("dpkg-deb", "--show", "--showformat=${Package} ${Version} ${source:Package} "
                          "${source:Version}", file).split()
            owners.update({Path(path).name: package for path in run("dpkg-deb", "--vextract", file, self.root).split()})
        self.owners_file.write_text(json.dumps(owners))
        self.make_links_relative()
        self.force_static_libraries()
        stamp.write_text(names)

    def make_links_relative(self) -> None:
        for link in [path for path in self.root.rglob("*") if path.is_symlink()]:
            if (target := link.readlink()).is_absolute():
                link.unlink()
                link.symlink_to(os.path.relpath(self.root / target.relative_to("/"), link.parent))

    def force_static_libraries(self) -> None:
        """The shared libxcrypt needs glibc 2.36, and so does the libstdc++ that the shared jemalloc loads."""
        folder = self.library_folders[0]
        for name in ("libcrypt.so", "libjemalloc.so"):
            (folder / name).unlink()
        (folder / "libjemalloc_pic.a").replace(folder / "libjemalloc.a")

    def library(self, name: str) -> Path:
        for folder in self.library_folders:
            if (folder / name).exists():
                return folder / name
        fail(f"{name} is not in {self.root}")

    def owner(self, library: str) -> Package:
        return Package(*json.loads(self.owners_file.read_text())[library])

    def cross_file(self) -> str:
        """Meson's description of the toolchain."""
        search = [f"-L{folder}" for folder in self.library_folders]
        search += [f"-Wl,-rpath-link,{folder}" for folder in self.library_folders]
        return "\n".join([
            "[binaries]",
            f"c = {[f'{self.triplet}-gcc', f'--sysroot={self.root}']}",
            f"ar = '{self.triplet}-gcc-ar'",
            f"strip = '{self.triplet}-strip'",
            "pkgconfig = 'pkg-config'",
            f"exe_wrapper = {self.emulator}" if self.emulator else "",
            "[properties]",
            f"sys_root = '{self.root}'",
            f"pkg_config_libdir = {[str(self.library_folders[0] / 'pkgconfig'), f'{self.root}/usr/lib/pkgconfig']}",
            f"needs_exe_wrapper = {'true' if self.emulator else 'false'}",
            f"emulator = {self.emulator}",
            "[built-in options]",
            f"c_link_args = {search}",
            "[host_machine]",
            "system = 'linux'",
            f"cpu_family = '{self.cpu}'",
            f"cpu = '{self.cpu}'",
            "endian = 'little'\n"])

    def configure(self, name: str, *options: str) -> Path:
        """Returns a build folder for this sysroot. One that was set up with other options is replaced."""
        folder, cross_file = self.folder / f"build-{name}", self.folder / f"{name}.ini"
        stamp, settings = folder / ".options", self.cross_file() + " ".join(options)
        if not stamp.exists() or stamp.read_text() != settings:
            if folder.exists():
                shutil.rmtree(folder)
            cross_file.write_text(self.cross_file())
            run(MESON, "setup", folder, ROOT, "--cross-file", cross_file, "-Doptimization=2", "-Ddebug=false",
                "-Dwerror=true", "-Ddebian_gcc=true", *options)
            stamp.write_text(settings)
        return folder


SYSROOTS = {"x86_64": Sysroot("amd64", "x86_64"), "aarch64": Sysroot("arm64", "aarch64")}
