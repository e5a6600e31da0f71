# SPDX-License-Identifier: Apache-2.0
"""Renders docs/reference/ from the program's output. test_reference.py collects that output."""
import re
import textwrap
from collections import defaultdict
from typing import NamedTuple

REGENERATE = "QUIPU_WRITE_PAGE=1 ./dev test reference"


def page(title: str, introduction: str, sections: dict[str, str]) -> str:
    parts = [f"<!-- Generated: {REGENERATE} -->", f"# {title}", introduction.strip()]
    return "\n\n".join(parts + [f"## {heading}\n\n{body}" for heading, body in sections.items()]) + "\n"


def table(columns: tuple[str, ...], rows: list[tuple[str, ...]]) -> str:
    head, *body = ("| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |" for row in [columns, *rows])
    return "\n".join([head, "|---" * len(columns) + "|", *body])


def wrap(text: str, indent: str = "") -> str:
    return textwrap.fill(text, 120, subsequent_indent=indent, break_on_hyphens=False, break_long_words=False)


def capitalize(text: str) -> str:
    return text[0].upper() + text[1:]


def as_markdown(text: str) -> str:
    """Help text, with flags and punctuation that Markdown would interpret set as code."""
    return re.sub(r"`[^`]*`|(--[a-z-]+|\[::1?](?::\d+)?|\*)", lambda m: f"`{m[1]}`" if m[1] else m[0], text)


def sentence(text: str) -> str:
    return as_markdown(capitalize(text).removesuffix(".") + ".")


# --- Settings

SETTINGS_INTRODUCTION = """
A flag overrides its environment variable, which overrides the config file. Unless its row names another, the variable
is named like the flag: `QUIPU_MAX_MEMORY` for `--max-memory`.

- The file has one `name value` or `name = value` per line, named like the flag or the variable. Values may be quoted,
  and only `#` starts a comment. Relative paths start at the working directory. Changes need a restart; on `SIGHUP`, the
  node checks the file and logs which settings differ.
- Sizes follow Redis: `2g` is 2 × 10^9 bytes; `2gb` and `2GiB` are 2^31. Durations are milliseconds, or as in `30s`,
  `10m` and `7d`. Switches take `true`, `yes`, `on` and their opposites; the flag alone means on. Units and keywords
  ignore case, except `data-dir none`.
- An address is `host:port`, `[::1]:8000`, a host, or an `http`, `https`, `redis` or `rediss` URL. An IPv4
  address may have brackets too, so the template `[$(POD_IP)]:7000` suits both IP versions. The node drops them from its
  ID. Lists are comma-separated. A path has at most 3071 bytes and no control characters.
"""
EXPLAINED_IN_INTRODUCTION = {
    "a path of at most 3071 bytes without control characters": "a path",
    "a comma-separated list": "a list",
    "host:port, IPv6 as [::1]:8000, port 1 to 65535": "an address",
}
SETTING = re.compile(r"(--\S+) (?:(\S+) )?(\S+)\n(.*?)(?: \(default: ([^()]*)\))? allowed: (.*)")


def setting_row(entry: str) -> tuple[str, ...]:
    first, *rest = (" ".join(line.split()) for line in entry.splitlines())
    match = SETTING.fullmatch(first + "\n" + " ".join(rest))
    assert match, f"unexpected help for a setting:\n{entry}"
    flag, value, variable, meaning, default, allowed = match.groups()
    if value is None:
        default, allowed = {"0": "off", "1": "on"}[default], "on, off"
    if default and " " not in default:
        default = f"`{default}`"
    is_regular = variable == "QUIPU_" + flag.removeprefix("--").replace("-", "_").upper()
    for long, short in EXPLAINED_IN_INTRODUCTION.items():
        allowed = allowed.replace(long, short)
    name = f"`{flag}`" if is_regular else f"`{flag}` (`{variable}`)"
    return name, default or "none", as_markdown(allowed), sentence(meaning)


def settings_page(help_text: str) -> str:
    """help_text: the output of `quipu help serve`."""
    sections = {}
    for heading, entries in re.findall(r"^(.+ settings):\n((?:  .*\n)+)", help_text, re.MULTILINE):
        rows = [setting_row(entry) for entry in re.split(r"\n(?=  --)", entries)]
        sections[capitalize(heading)] = table(("Flag", "Default", "Allowed", "Meaning"), rows)
    return page("Settings", SETTINGS_INTRODUCTION, sections)


# --- Commands

COMMANDS_INTRODUCTION = """
Other commands return `ERR unknown command`. [Redis protocol](../REDIS.md) describes size limits and concurrent writes.

A test sends the same {total:,} commands to Redis 7.2 and Quipu, over RESP2 and RESP3, and compares the replies byte for
byte. The differences that it expects are noted below.
"""
# The groups of COMMAND DOCS, in the order of the page.
GROUPS = {
    "string": "Counters and strings",
    "generic": "Keys",
    "hash": "Hashes",
    "sorted-set": "Sorted sets",
    "set": "Sets",
    "hyperloglog": "HyperLogLogs",
    "meter": "Meters",
    "budget": "[Budgets](../guides/budgets.md)",
    "transactions": "Transactions",
    "scripting": "[Scripts](../SCRIPTS.md)",
    "pubsub": "Notifications",
    "connection": "Connection",
    "cluster": "[Cluster clients](../ROUTING.md)",
    "sentinel": "[Sentinel clients](../ROUTING.md)",
    "server": "Server",
}


# The arguments of the commands that only Quipu has. test_reference.py compares them with each command's arity.
ARGUMENTS = {
    "quipu.addids": "key field ids",
    "quipu.addreceipt": "key receipt amount",
    "quipu.buckets": "key cursor [COUNT count] [WITHIDS]",
    "quipu.budget charge": "name id amount [CAP cap] [BUDGET name [CAP cap]]... "
                           "[LIMIT key limit window [COST cost]]... [METER key amount]... [CONSISTENCY level]",
    "quipu.budget delete": "name [CONSISTENCY level]",
    "quipu.budget dump": "name [CURSOR cursor] [COUNT count]",
    "quipu.budget get": "name [CAP cap] [CONSISTENCY level]",
    "quipu.budget history": "name [LIMIT count] [CURSOR cursor] [CONSISTENCY level]",
    "quipu.budget import": "name [ALLOWANCE amount] [PERIOD period] [TZ zone] [START time] [PERIOD_SPENT amount] "
                           "[BALANCE amount] [EXPIRING amount EXPIRES_AT time] [UPDATE] [DRY_RUN]",
    "quipu.budget info": "name [CAP cap] [CONSISTENCY level]",
    "quipu.budget list": "[MATCH pattern] [PREFIX prefix] [BELOW amount] [LIMIT count] [CURSOR cursor] "
                         "[CONSISTENCY level]",
    "quipu.budget refund": "name id amount [TO topups] [METER key amount]... [option...]",
    "quipu.budget release": "name id [option...]",
    "quipu.budget renew": "name id ttl_ms [AMOUNT amount] [option...]",
    "quipu.budget reserve": "name id amount ttl_ms [CAP cap] [MAX_HOLDS count] "
                            "[BUDGET name [CAP cap] [MAX_HOLDS count]]... [LIMIT key limit window [COST cost]]... "
                            "[CONSISTENCY level]",
    "quipu.budget restore": "name [REPLACE] [DRY_RUN] [MORE] [CURSOR cursor] ROWS suffix field value expiry...",
    "quipu.budget revoke": "name id [AMOUNT amount REVOKE_ID id] [BUDGET name]...",
    "quipu.budget set": "name allowance period [TZ zone] [START time] [RESTART] [AS_OF time]",
    "quipu.budget settle": "name id amount [LIMIT key limit window [COST cost]]... [METER key amount]... [option...]",
    "quipu.budget topup": "name id amount [TTL_MS ttl_ms | EXPIRES_AT time] [option...]",
    "quipu.consistency": "[strict|exact|fresh|local]",
    "quipu.drain": "key [WITHREMAINDER]",
    "quipu.explain": "key",
    "quipu.forget": "host:port [OVERRIDE-VOTE]",
    "quipu.join": "host:port",
    "quipu.limit": "key limit window [COST cost] [LIMIT key limit window ...] [FORCE] [NOSYNC] [CONSISTENCY level]",
    "quipu.pfdump": "key",
    "quipu.pfload": "key bytes",
    "quipu.receipts": "cursor",
    "quipu.record": "key amount [AT time] [ID|DATEDID id] [NOWAIT]",
    "quipu.setbucket": "key minute|hour|day:start amount [DRYRUN]",
    "quipu.usage": "key from to [STEP step] [TZ zone] [ROUND unit]",
}


class Command(NamedTuple):
    name: str  # "client kill" for a subcommand
    group: str
    notes: list[str]  # its differences from Redis, or the summary of a command that only Quipu has
    is_extension: bool


def command_list(names: list[str]) -> str:
    """Subcommands follow their command in parentheses."""
    children = defaultdict(list)
    for name in names:
        parent, *child = name.upper().split()
        children[parent] += child
    return " ".join(f"`{parent}`" + (f" ({command_list(rest)})" if rest else "") for parent, rest in children.items())


def command_section(commands: list[Command]) -> str:
    names_by_note = defaultdict(list)
    for command in sorted(commands, key=lambda command: command.is_extension):
        if command.notes:
            syntax = f"{command.name.upper()} {ARGUMENTS.get(command.name, '')}".strip()
            names_by_note["; ".join(command.notes)].append(f"`{syntax}`")
    listed = wrap(command_list([command.name for command in commands if not command.is_extension]))
    notes = "\n".join(wrap(f"- {', '.join(names)}: {sentence(note)}", "  ") for note, names in names_by_note.items())
    return f"{listed}\n\n{notes}".strip()


def commands_page(commands: list[Command], compared_count: int) -> str:
    groups = defaultdict(list)
    for command in sorted(commands):
        groups[GROUPS[command.group]].append(command)
    sections = {heading: command_section(groups[heading]) for heading in GROUPS.values() if heading in groups}
    return page("Commands", COMMANDS_INTRODUCTION.format(total=compared_count), sections)


# --- Metrics

METRICS_INTRODUCTION = """
`GET /metrics` reports these for one node; labels are in braces. Peer, certificate and free-space metrics appear only
where they apply. Take request rates from `quipu_commands_total` and `quipu_http_responses_total`, since latency is
sampled. A request in `quipu_lock_fallbacks_total` may have been inexact. A *turn* is a batch of `strict` commands that
a majority accepts together.
"""
METRIC_TYPES = {"gauge": "Gauges", "counter": "Counters", "histogram": "Histograms"}


class Metric(NamedTuple):
    type: str
    labels: list[str]
    meaning: str  # Markdown


def parse_metrics(exposition: str) -> dict[str, Metric]:
    metrics = {}
    for name, text, kind, samples in re.findall(r"^# HELP (\S+) (.*)\n# TYPE \1 (\w+)\n((?:[^#].*\n)*)", exposition,
                                                re.MULTILINE):
        assert samples, f"{name} has no sample, so its labels are unknown; make the test's node produce one"
        labels = dict.fromkeys(re.findall(r'[{,](\w+)="', samples))
        metrics[name] = Metric(kind, [label for label in labels if label != "le"], sentence(text))
    return metrics


def metrics_page(metrics: dict[str, Metric]) -> str:
    rows = {heading: [] for heading in METRIC_TYPES.values()}
    for name, metric in sorted(metrics.items()):
        labels = "{" + ",".join(metric.labels) + "}" if metric.labels else ""
        rows[METRIC_TYPES[metric.type]].append((f"`{name}{labels}`", metric.meaning))
    return page("Metrics", METRICS_INTRODUCTION, {name: table(("Metric", "Meaning"), rows[name]) for name in rows})
