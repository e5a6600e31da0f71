# SPDX-License-Identifier: Apache-2.0
"""Programs of Debian's packages that some tests need, and those made with its hiredis."""
import shutil
import subprocess
from pathlib import Path

import pytest

from cluster import ROOT, clean_environment


def needs(program: str) -> str:
    found = shutil.which(program)
    if not found:
        pytest.skip(f"{program} is not installed")
    return found


def compile_hiredis(folder: Path, name: str) -> str:
    """test/clients/NAME.c"""
    source, program = ROOT / "test" / "clients" / f"{name}.c", folder / name
    subprocess.run([needs("cc"), "-Wall", "-Werror", str(source), "-o", str(program), "-lhiredis"], check=True)
    return str(program)


def compile_go_redis(folder: Path) -> str:
    """docs/clients/go_redis.go, with the program that counts. Go finds packages by where they are below GOPATH."""
    packages = folder / "go" / "src"
    for place, source in {"gopkg.in": ROOT / "build" / "go_redis" / "usr" / "share" / "gocode" / "src" / "gopkg.in",
                          "github.com/redis/go-redis/v9": ROOT / "test" / "clients" / "go" / "redis",
                          "count": ROOT / "test" / "clients" / "go" / "count"}.items():
        shutil.copytree(source, packages / place)
    (packages / "quipu").mkdir()
    shutil.copy(ROOT / "docs" / "clients" / "go_redis.go", packages / "quipu")
    cache = {"GO111MODULE": "off", "GOPATH": str(folder / "go"), "GOCACHE": str(ROOT / "build" / "go_cache")}
    program = folder / "count_go_redis"
    version = subprocess.check_output([needs("gccgo"), "-dumpversion"], text=True).strip()
    subprocess.run([needs(f"go-{version}"), "build", "-o", str(program), "count"], check=True, cwd=folder,
                   env=clean_environment(cache))
    return str(program)
