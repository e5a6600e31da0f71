# SPDX-License-Identifier: Apache-2.0
"""Builds the relocatable archives, the archive of their sources and the checksums into build/dist.

    ./dev dist [x86_64] [aarch64]

docs/internals/RELEASING.md explains the design."""
import os
import re
import shutil
import sys
from pathlib import Path

from project import OUTPUT, ROOT, WORK, debian_release, fail, git, run, version, write_checksums
from sysroot import MESON, SYSROOTS, Package, Sysroot

GLIBC = (2, 34)  # the oldest that the manual promises
STATIC_LIBRARIES = ("libcrypt.a", "libjemalloc.a")
# The licenses of these ask only for a notice. Any other library's source goes into the source archive.
PERMISSIVE = {"hiredis", "jansson", "jemalloc", "libffi", "libuv1", "lua-bitop", "lua-cjson", "lua5.1", "lz4",
              "p11-kit", "pcre2", "sqlite3", "xxhash", "zlib"}
NOTICE = """Quipu {version} for Linux on {cpu}

Run bin/quipu. You can move this folder, or link to the program from anywhere. It needs glibc {glibc} or newer.
The manual starts at share/doc/quipu/README.md.

Quipu is under the Apache License 2.0; see LICENSE. It includes llhttp and the following libraries from Debian 12.
Their copyright notices are in share/doc/quipu/licenses. Where a notice refers to /usr/share/common-licenses, see the
folder common-licenses there. The dashboard's page includes the notices of its own libraries.

{table}

These are used under the GNU Lesser General Public License:

  {copyleft}

Their source code, and that of Quipu, is in {sources}, which is distributed with this archive.
If you pass this archive on, pass that one on too.

You may replace a library in lib/quipu with your own build of it. To replace a static (.a) library, which is linked into
the program, rebuild Quipu as described in share/doc/quipu/docs/reference/installation.md.
"""


def sources_name() -> str:
    return f"quipu-{version()}-sources"


def shared_libraries(sysroot: Sysroot, program: Path) -> list[str]:
    """Every library that the program loads, directly or not, except those of glibc."""
    found: set[str] = set()
    pending = [program]
    while pending:
        for name in re.findall(r"\(NEEDED\).*\[(.*)\]", run("readelf", "--dynamic", pending.pop())):
            if name not in found and sysroot.owner(name).source != "glibc":
                found.add(name)
                pending.append(sysroot.library(name))
    return sorted(found)


def check_glibc(file: Path) -> None:
    needs = run("readelf", "--version-info", file).partition(".gnu.version_r")[2]
    for name in re.findall(r"Name: GLIBC_(\S+)", needs):
        if not re.fullmatch(r"[\d.]+", name) or tuple(map(int, name.split("."))) > GLIBC:
            fail(f"{file} needs GLIBC_{name}, but the archive must run on glibc {GLIBC[0]}.{GLIBC[1]}")


def add_documents(sysroot: Sysroot, tree: Path, packages: dict[str, Package]) -> None:
    documents = tree / "share/doc/quipu"
    shutil.copytree(ROOT / "docs", documents / "docs")
    shutil.copytree(ROOT / "packaging/proxy", documents / "examples/proxy")
    for example in ("quipu.conf", "ledger.env", "debian/quipu.service"):
        shutil.copy(ROOT / "packaging" / example, documents / "examples")
    shutil.copy(ROOT / "packaging/debian/quipu.quipu-ledger.service", documents / "examples/quipu-ledger.service")
    shutil.copy(ROOT / "README.md", documents)
    shutil.copy(ROOT / "CHANGELOG.md", documents)
    shutil.copy(ROOT / "LICENSE", tree)
    shutil.copytree("/usr/share/common-licenses", documents / "licenses/common-licenses")
    shutil.copy(ROOT / "build/llhttp/copyright", documents / "licenses/llhttp")
    for package in packages.values():
        shutil.copy(sysroot.root / "usr/share/doc" / package.name / "copyright",
                    documents / "licenses" / package.source)
    table = "\n".join(f"  {name:<24}{package.source:<16}{package.source_version}" for name, package in packages.items())
    copyleft = ", ".join(sorted({package.source for package in packages.values()} - PERMISSIVE))
    (tree / "NOTICE").write_text(NOTICE.format(version=version(), cpu=sysroot.cpu, glibc=f"{GLIBC[0]}.{GLIBC[1]}",
                                               table=table, copyleft=copyleft, sources=f"{sources_name()}.tar.gz"))


def pack(tree: Path) -> Path:
    """The same files always give the same bytes."""
    archive = OUTPUT / f"{tree.name}.tar.gz"
    time = os.environ.get("SOURCE_DATE_EPOCH") or git("log", "-1", "--format=%ct").strip()
    run("tar", "--create", "--gzip", "--file", archive, "--sort=name", f"--mtime=@{time}", "--owner=0", "--group=0",
        "--numeric-owner", "--mode=u+w,go-w,a+rX", "--directory", tree.parent, tree.name)
    return archive


def new_tree(name: str) -> Path:
    tree = WORK / "trees" / name
    if tree.exists():
        shutil.rmtree(tree)
    tree.mkdir(parents=True)
    return tree


def build_archive(sysroot: Sysroot) -> set[Package]:
    """Returns the packages whose libraries the archive includes."""
    build = sysroot.configure("archive", "--prefix=/", "--datadir=share", "--mandir=share/man", "-Drelocatable=true")
    run("ninja", "--quiet", "-C", build, "src/quipu", "packaging/quipu.1")
    tree = new_tree(f"quipu-{version()}-linux-{sysroot.cpu}")
    run(MESON, "install", "-C", build, "--no-rebuild", "--destdir", tree)
    program, folder = tree / "bin/quipu", tree / "lib/quipu"
    folder.mkdir(parents=True)
    libraries = shared_libraries(sysroot, program)
    for name in libraries:
        shutil.copy(sysroot.library(name), folder)
    for file in [program, *folder.iterdir()]:
        check_glibc(file)
    packages = {name: sysroot.owner(name) for name in [*libraries, *STATIC_LIBRARIES]}
    add_documents(sysroot, tree, packages)
    pack(tree)
    return set(packages.values())


def build_sources(sysroot: Sysroot, packages: set[Package]) -> None:
    """The LGPL requires the libraries' sources, and for a static library also what it is linked with."""
    tree = new_tree(sources_name())
    (tree / "libraries").mkdir()
    sources = sorted({f"{package.source}={package.source_version}" for package in packages
                      if package.source not in PERMISSIVE})
    sysroot.apt("source", "--download-only", "--only-source", *sources, cwd=tree / "libraries")
    for name in git("ls-files", "-z").split("\0")[:-1]:
        (tree / "quipu" / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tree / "quipu" / name, follow_symlinks=False)
    pack(tree)


def main(names: list[str]) -> None:
    if unknown := set(names) - set(SYSROOTS):
        fail(f"unknown architecture '{unknown.pop()}'; choose from {', '.join(SYSROOTS)}")
    if (debian_release(), os.uname().machine) != ("12", "x86_64"):
        fail("the archives are built on Debian 12 for x86-64; a container is enough")
    if OUTPUT.exists():
        shutil.rmtree(OUTPUT)
    OUTPUT.mkdir(parents=True)
    packages: set[Package] = set()
    for name in names:
        print(f"building the archive for {name} ...", file=sys.stderr)
        SYSROOTS[name].update()
        packages |= build_archive(SYSROOTS[name])
    build_sources(SYSROOTS[names[-1]], packages)
    write_checksums(list(OUTPUT.iterdir()))
    print(*sorted(file.relative_to(ROOT) for file in OUTPUT.iterdir()), sep="\n")


if __name__ == "__main__":
    main(sys.argv[1:] or list(SYSROOTS))
