# SPDX-License-Identifier: Apache-2.0
"""What a test needs besides pytest and Redis: programs, Python modules and other builds.

A test declares each with one of these functions. `packages_for` in ./dev maps the names to Debian packages. The full
suite installs them all first, and `./dev test NAME` and `--ci` install each when a test asks for it.
"""
import contextlib
import fcntl
import functools
import importlib.util
import os
import shutil
import subprocess
from pathlib import Path
from types import ModuleType
from typing import IO, NoReturn, Optional

import pytest

ROOT = Path(__file__).resolve().parents[2]


def dev(*arguments: str, output: Optional[IO[str]] = None) -> None:
    """One call at a time, because parallel tests share apt and the build folders."""
    with open(ROOT / "dev") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run([ROOT / "dev", *arguments], check=True, stdout=output, stderr=output)


def open_terminal() -> contextlib.AbstractContextManager[Optional[IO[str]]]:
    """For output that the user must see although pytest captures it. Gives None if there is no terminal."""
    try:
        return open("/dev/tty", "w")
    except OSError:
        return contextlib.nullcontext()


@functools.cache
def install(name: str) -> None:
    if os.environ.get("QUIPU_TEST_INSTALL"):
        with open_terminal() as terminal:
            dev("setup", "--for", name, output=terminal)


def missing(reason: str) -> NoReturn:
    """Skips the test for lack of a dependency. Under CI it fails, so that no test drops out unnoticed."""
    if os.environ.get("CI", "").lower() not in ("", "0", "false"):
        pytest.fail(reason, pytrace=False)
    pytest.skip(reason)


def needs(program: str) -> str:
    """Returns the program's path."""
    install(Path(program).name)
    return shutil.which(program, path=os.environ["PATH"] + ":/usr/sbin:/sbin") or missing(f"{program} is not installed")


def needs_module(name: str) -> ModuleType:
    """Call it in a test or fixture, so that collecting the file does not need the module."""
    install(name)
    importlib.invalidate_caches()
    if importlib.util.find_spec(name) is None:
        missing(f"the Python module {name} is not installed")
    return importlib.import_module(name)


def needs_npm(name: str) -> Path:
    """Returns the node_modules folder of `clients`, `web` or `example-LANGUAGE`."""
    install(f"npm-{name}")
    modules = ROOT / "build" / name / "node_modules"
    return modules if modules.exists() else missing(f"{modules} is missing; ./dev setup --test fetches it from npm")


def needs_conda(name: str, path: str) -> Path:
    """Returns a program that Debian 12 lacks, so without micromamba the test is skipped, also under CI."""
    install(name)
    program = ROOT / "build" / path
    if not program.exists() and not shutil.which("micromamba"):
        pytest.skip(f"{name} comes from conda-forge, which needs micromamba")
    return program if program.exists() else missing(f"{program} is missing; ./dev setup --for {name} fetches it")


def needs_redis_72() -> Path:
    return needs_conda("redis-7.2", "redis-server-7.2/bin/redis-server")


def needs_helm() -> Path:
    return needs_conda("helm", "kubernetes-helm-4/bin/helm")


def needs_traefik() -> Path:
    return needs_conda("traefik", "traefik-3/bin/traefik")


def needs_build(configuration: str, target: str) -> Path:
    """Builds a program in one of ./dev's configurations, and returns its path. Call it in the test file itself, with
    string literals: the suites find these calls there, build the program first and count it among the file's inputs."""
    dev("compile", configuration, target)
    return ROOT / "build" / configuration / target


def compile_hiredis(folder: Path, name: str) -> str:
    """test/clients/NAME.c"""
    source, program = ROOT / "test" / "clients" / f"{name}.c", folder / name
    subprocess.run([needs("cc"), "-Wall", "-Werror", str(source), "-o", str(program), "-lhiredis"], check=True)
    return str(program)


def copy_go_packages(folder: Path, own: dict[str, str]) -> Path:
    """Go finds packages by where they are below GOPATH. `own` maps import paths to folders of test/clients/go."""
    needs("gccgo")  # also fetches go-redis
    packages = folder / "go" / "src"
    shutil.copytree(ROOT / "build" / "go_redis" / "usr" / "share" / "gocode" / "src" / "gopkg.in",
                    packages / "gopkg.in", dirs_exist_ok=True)
    for place, name in own.items():
        shutil.copytree(ROOT / "test" / "clients" / "go" / name, packages / place, dirs_exist_ok=True)
    return packages


def go_build(folder: Path, package: str) -> str:
    version = subprocess.check_output([needs("gccgo"), "-dumpversion"], text=True).strip()
    cache = {"GO111MODULE": "off", "GOPATH": str(folder / "go"), "GOCACHE": str(ROOT / "build" / "go_cache")}
    program = folder / f"{package}_go_redis"
    subprocess.run([needs(f"go-{version}"), "build", "-o", str(program), package], check=True, cwd=folder,
                   env={**os.environ, **cache})
    return str(program)


def compile_go_redis(folder: Path) -> str:
    """docs/clients/go_redis.go, with the program that counts."""
    packages = copy_go_packages(folder, {"github.com/redis/go-redis/v9": "redis", "count": "count"})
    (packages / "quipu").mkdir()
    shutil.copy(ROOT / "docs" / "clients" / "go_redis.go", packages / "quipu")
    return go_build(folder, "count")


@functools.cache
def compile_go_redis_cluster() -> str:
    """test/clients/go/limiters. Debian's go-redis 5 rejects the fields that Redis 6 and 7 have added to COMMAND and
    CLUSTER SLOTS, so its copy is changed to skip them, as later versions do. Its routing is unchanged."""
    folder = ROOT / "build" / "go_cluster"
    parser = copy_go_packages(folder, {"limiters": "limiters"}) / "gopkg.in" / "redis.v5" / "parser.go"
    text, skip = parser.read_text(), "for ; n > %d; n-- { rd.ReadReply(sliceParser) }\n"
    for old, new in (("if n != 6 {", "if n < 6 {"), ("return &cmd, nil", skip % 6 + "return &cmd, nil"),
                     ("if n != 2 && n != 3 {", "if n < 2 {"), ("if n == 3 {", "if n >= 3 {"),
                     ("nodes[j].Id = id", "nodes[j].Id = id\n" + skip % 3)):
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    parser.write_text(text)
    return go_build(folder, "limiters")
