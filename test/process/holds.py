# SPDX-License-Identifier: Apache-2.0
"""Calls packaging/scripts/holds.lua: as it is, with a test's clock and crashes, or as release 0.5.0 had it."""
import json
import subprocess
from decimal import Decimal
from typing import NamedTuple

from cluster import ROOT
from programs import missing, needs

SCRIPT = ROOT / "packaging" / "scripts" / "holds.lua"
SOURCE = SCRIPT.read_text()
RELEASE = "3787f9277eec1893d5ad14b00cc7116d183bffd2"  # 0.5.0

# Replaces TIME, and keeps only the first `keep[key]` writes of each key, as a crash can. The options are the last ARGV.
HARNESS = """
local real, options, writes, crashed = redis, cjson.decode(ARGV[#ARGV]), {}, {}
local ARGV = {unpack(ARGV, 1, #ARGV - 1)}
local WRITES = {HINCRBY = 1, HSET = 1, HSETNX = 1, PEXPIRE = 1, ZADD = 1, ZREM = 1, INCREX = 1}
local function call(command, key, ...)
  if command == 'TIME' then return {math.floor(options.now_ms / 1000), options.now_ms % 1000 * 1000} end
  if WRITES[command] and options.keep[key] and select(3, ...) ~= 'LBOUND' then
    writes[key] = (writes[key] or 0) + 1
    if writes[key] > options.keep[key] and command == 'INCREX' then return {} end
    if writes[key] == options.keep[key] + 1 then crashed[key] = real.call('COPY', key, key .. ':kept') end
  end
  return real.call(command, key, ...)
end
local redis = {sha1hex = real.sha1hex, error_reply = real.error_reply, acl_check_cmd = real.acl_check_cmd, call = call,
  pcall = call}
local reply = (function() SOURCE end)()
for key, has_copy in pairs(crashed) do
  real.call('DEL', key)
  if has_copy == 1 then real.call('RENAME', key .. ':kept', key) end
end
return reply
"""


def released_source(commit=RELEASE):
    """A shallow clone has to fetch the commit."""
    git = [needs("git"), "-c", f"safe.directory={ROOT}", f"--git-dir={ROOT}/.git"]
    show = [*git, "show", f"{commit}:{SCRIPT.relative_to(ROOT)}"]
    if subprocess.run(show, capture_output=True).returncode != 0:
        if subprocess.run([*git, "fetch", "--depth=1", "origin", commit], capture_output=True).returncode != 0:
            missing(f"this folder is not a git clone with commit {commit}")
    return subprocess.check_output(show, text=True)


def in_harness(source):
    return HARNESS.replace("SOURCE", with_lasting_cache(source))


def with_lasting_cache(source):
    """The cache's expiry would hide a wrong sum."""
    assert source.count("CACHE_MS_PER_ENTRY = 10 ") == 1
    return source.replace("CACHE_MS_PER_ENTRY = 10 ", "CACHE_MS_PER_ENTRY = 1e15 ")


def amount_below(rng, limit):
    return Decimal(rng.randrange(1, int(limit * 10 ** 6))) / 10 ** 6


def keys_of(budgets):
    return [f"{budget}:{part}" for budget in budgets for part in ("spent", "entries", "sums")]


def connect(node, level, **options):
    """Every connection of the client has this consistency level."""
    def on_connect(connection):
        connection.on_connect()
        connection.send_command("QUIPU.CONSISTENCY", level)
        connection.read_response()
    return node.redis(redis_connect_func=on_connect, decode_responses=True, **options)


class Status(NamedTuple):
    spent: Decimal
    held: Decimal
    available: Decimal


class Clock:
    now_ms = 1_800_000_000_000


class Holds:
    """With a clock, the script runs in the harness."""

    def __init__(self, node, level="local", clock=None, source=None):
        self.client, self.clock = connect(node, level), clock
        source = source or (in_harness(SOURCE) if clock else SOURCE)
        self.script = self.client.register_script(source)

    def run(self, keys, arguments, keep={}):
        options = [json.dumps({"now_ms": self.clock.now_ms, "keep": keep})] if self.clock else []
        return self.script(keys, [str(argument) for argument in arguments] + options)

    def step(self, request, budgets, *arguments, keep={}):
        reply = self.run([request, *keys_of(budgets)], arguments, keep)
        return reply[0] if len(reply) == 1 else reply

    def status(self, budget, cap=0):
        return Status(*map(Decimal, self.run(keys_of([budget]), ["status", cap])[0]))
