# SPDX-License-Identifier: Apache-2.0
"""The lint finds what it is there to find: each test makes a small tree with one thing wrong in it."""
import subprocess
import sys
from pathlib import Path

import pytest

from programs import needs

LINT = Path(__file__).resolve().parents[2] / "tools" / "lint.py"
NAP = "sle" "ep(1)"  # in two parts, or the lint would find it here
SPDX = "/* SPDX-License-Identifier: Apache-2.0 */\n"


def findings(root: Path, files: dict[str, str]) -> list[str]:
    """Writes the files, runs the lint, and returns `file:line: rule` of each finding."""
    needs("ctags")
    for name, text in files.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
    run = subprocess.run([sys.executable, LINT, root], capture_output=True, text=True, check=False)
    assert run.stderr == ""
    assert run.returncode == (1 if run.stdout else 0)
    return [": ".join(line.split(": ")[:2]) for line in run.stdout.splitlines()]


def test_clean_tree_has_no_findings(tmp_path):
    assert findings(tmp_path, {
        "src/meson.build": "# SPDX-License-Identifier: Apache-2.0\nfiles('keyspace/keyspace.c')\n",
        "src/base/err.h": SPDX + "enum err { ERR_OK };\n",
        "src/command/a.h": SPDX + "static inline int f(void) { return keyspace_count(0); }\n",
        "src/resp/a.h": SPDX + '#define SECTION "keyspace" /* keyspace_count() in words */\n',
        "src/keyspace/keyspace.h": SPDX + '#include "base/err.h"\n#include <stdint.h>\nMUST_USE enum err add(int);\n',
        "src/keyspace/keyspace.c": SPDX + '#include "keyspace/keyspace.h"\n/* malloc() and strcpy() in words */\n',
        "src/keyspace/receipts/a.h": SPDX + '#include "keyspace/keys/a.h"\n#include "keyspace/meter/bucket.h"\n',
        "src/keyspace/keys/a.h": SPDX + '#include "keyspace/keys/b.h"\n#include "keyspace/keyspace.h"\n',
        "src/server/worker/worker.h": SPDX + '#include "node/node.h"\n#include "cluster/link.h"\n#include <unistd.h>\n',
        "README.md": "[the design](docs/A.md#top), [a site](https://example.org), [here](#below), `[x](gone.md)`\n",
        "docs/A.md": "[back](../README.md)\n",
    }) == []


@pytest.mark.parametrize("path, line, rule", [
    ("src/base/a.h", '#include "keyspace/keyspace.h"', "layers"),
    ("src/crdt/a.h", '#include "node/node.h"', "layers"),
    ("src/resp/a.h", '#include "http/http.h"', "layers"),
    ("src/http/a.h", '#include "resp/session.h"', "layers"),
    ("src/server/a.h", '#include "keyspace/keyspace.h"', "layers"),
    ("src/server/a.h", '#include "cluster/membership.h"', "layers"),
    ("src/server/a.h", '#include "cli/dispatch.h"', "layers"),
    ("src/resp/commands/a.c", "static void f(void) { keyspace_get(k, 0, name, &seen); }", "command-layer"),
    ("src/http/routes/a.c", "static void *f(void) { return x->service->keyspace; }", "command-layer"),
    ("src/http/a.c", "static bool f(void) { return user_has_name(user, name); }", "command-layer"),
    ("src/resp/a.c", "static void f(void) { service->ops->alone(worker, true); }", "command-layer"),
    ("src/keyspace/a.h", '#include "keyspace/keys/open_key.h"', "layers"),
    ("src/keyspace/store/a.h", '#include "keyspace/keys/open_key.h"', "layers"),
    ("src/keyspace/store/a.h", '#include "keyspace/merge/provenance.h"', "layers"),
    ("src/keyspace/receipts/a.h", '#include "keyspace/meter/open_meter.h"', "layers"),
    ("src/keyspace/set/a.h", '#include "keyspace/hash/fields.h"', "layers"),
    ("src/keyspace/meter/bucket.h", '#include "keyspace/meter/meter.h"', "layers"),
    ("src/keyspace/misc/a.h", "", "layers"),
    ("src/keyspace/keys/a.h", '#include "keyspace/store/serialized.h"', "encodings"),
    ("src/keyspace/merge/a.c", "bool f(const struct cell *c) { return cell_is_expanded(c); }", "encodings"),
    ("src/keyspace/merge/a.c", "long f(const struct cell *it) { return it->net; }", "encodings"),
    ("src/keyspace/a.c", "int f(struct own_change own) { return own.expanded->count; }", "encodings"),
    ("src/misc/a.h", "", "layers"),
    ("src/journal/a.h", "#include <unistd.h>", "core-headers"),
    ("src/node/a.h", "#  include <time.h>", "core-headers"),
    ("src/crdt/a.h", "#include <threads.h>", "core-headers"),
    ("src/crdt/a.c", "static void f(void) { char *p = malloc(1); }", "banned-call"),
    ("src/node/a.c", "static void f(void *p) { free(p); }", "banned-call"),
    ("src/node/a.c", "static char *f(void) { return getenv(0); }", "banned-call"),
    ("src/server/a.c", "static void f(char *p) { strcpy(p, p); }", "banned-call"),
    ("src/server/a.c", "static int f(char *p) { return atoi (p); }", "banned-call"),
    ("src/cli/a.c", "static void f(int a) { assert(a); }", "banned-call"),
    ("src/node/a.h", "enum err node_step(struct node *n);", "must-use"),
    ("src/node/a.h", "static inline enum err\nnode_step(struct node *n) { return 0; }", "must-use"),
    ("test/process/a.py", "time." + NAP, "sleep"),
    ("test/process/a.py", "from time import sleep; " + NAP, "sleep"),
    ("test/unit/a.c", "static void f(void) { u" + NAP + "; }", "sleep"),
    ("src/cli/a.c", "int a; /* TO" "DO: more */", "unfinished"),
    ("src/cli/a.c", "int a;\t/* tab */", "tab"),
    ("src/cli/a.c", "int a; ", "trailing-space"),
    ("src/cli/a.c", "/* " + "x" * 120 + " */", "line-length"),
])
def test_line_against_the_rules_is_found(tmp_path, path, line, rule):
    comment = "# SPDX-License-Identifier: Apache-2.0\n" if path.endswith(".py") else SPDX
    found = findings(tmp_path, {path: comment + line + "\n"})
    assert [entry.split(": ")[1] for entry in found] == [rule]
    assert found[0].startswith(path + ":")


LONG_PROSE = "word " * 24 + "x"
LONG_URL = "https://example.org/" + "x" * 120


@pytest.mark.parametrize("page, lines", [
    ("µ" * 120, []),
    (LONG_PROSE, [1]),
    (f"| {LONG_PROSE} |", []),
    (f"  ```sh\n{LONG_PROSE}\n  ```\n{LONG_PROSE}", [4]),
    (f"* [two words]({LONG_URL}).\n([a]({LONG_URL}))\n<{LONG_URL}>\n[a]: {LONG_URL}", []),
    (f"[a]({LONG_URL}) and more\n{LONG_PROSE} [a](#b)", [1, 2]),
], ids=["at the limit", "over the limit", "table", "code", "lone links", "links in prose"])
def test_markdown_prose_is_wrapped(tmp_path, page, lines):
    assert findings(tmp_path, {"A.md": page + "\n"}) == [f"A.md:{line}: line-length" for line in lines]


def test_finding_names_the_line(tmp_path):
    text = SPDX + "/* two\nlines */\nstatic void f(char *p)\n{\n    strcat(p, p);\n}\n"
    assert findings(tmp_path, {"src/cli/a.c": text}) == ["src/cli/a.c:6: banned-call"]


def test_headers_in_a_circle_are_found(tmp_path):
    assert findings(tmp_path, {
        "src/crdt/a.h": SPDX + '#include "crdt/b.h"\n',
        "src/crdt/b.h": SPDX + '\n#include "crdt/c.h"\n',
        "src/crdt/c.h": SPDX + '\n\n#include "crdt/a.h"\n',
    }) == ["src/crdt/c.h:4: circle"]


@pytest.mark.parametrize("statements, expected", [(67, []), (68, ["src/cli/a.c:2: function-length"])])
def test_function_has_at_most_70_lines(tmp_path, statements, expected):
    text = SPDX + "static void f(int a)\n{\n" + "    a++;\n" * statements + "}\n"
    assert findings(tmp_path, {"src/cli/a.c": text}) == expected


@pytest.mark.parametrize("name, lines, expected", [
    ("a.h", 250, []), ("a.h", 251, ["src/cli/a.h:251: file-length"]),
    ("a.c", 1000, []), ("a.c", 1001, ["src/cli/a.c:1001: file-length"]),
])
def test_file_has_a_limited_length(tmp_path, name, lines, expected):
    assert findings(tmp_path, {"src/cli/" + name: SPDX + "int a;\n" * (lines - 1)}) == expected


def test_missing_licence_line_is_found(tmp_path):
    assert findings(tmp_path, {"src/cli/a.c": "int a;\n", "tools/a.py": "#!/usr/bin/env python3\n\n\n"}) == [
        "src/cli/a.c:1: spdx", "tools/a.py:1: spdx"]


def test_source_that_is_not_built_is_found(tmp_path):
    assert findings(tmp_path, {
        "src/meson.build": "# SPDX-License-Identifier: Apache-2.0\nfiles('cli/a.c')\n",
        "src/cli/a.c": SPDX,
        "src/cli/b.c": SPDX,
    }) == ["src/cli/b.c:1: unlisted"]


def test_link_to_nowhere_is_found(tmp_path):
    page = "# Page\n\nSee [the plan](plan.md) and ![a picture](a.png).\n\n```text\n[x](gone.md)\n```\n"
    assert findings(tmp_path, {"docs/page.md": page, "docs/plan.md": "\n"}) == ["docs/page.md:3: link"]


def test_manual_stays_under_its_word_limit(tmp_path):
    pages = ["README.md", "docs/A.md", "docs/guides/a.md", "docs/reference/a.md", "docs/internals/A.md"]
    assert findings(tmp_path, dict.fromkeys(pages, "word\n" * 6667)) == ["README.md:1: manual-length"]
    assert findings(tmp_path, {"docs/A.md": "word\n" * 6665}) == []


def test_guarantee_without_a_test_that_exists_is_found(tmp_path):
    head, tests = "| When | Text |\n|---|---|\n", "docs/internals/GUARANTEE_TESTS.md"
    assert findings(tmp_path, {
        "docs/GUARANTEES.md": head + "| [a](#a) | x |\n| b | x |\n| c | x |\n| d | x |\n",
        "docs/reference/guarantees.md": head + "| f | x |\n| i | x |\n",
        tests: head + "| a | `test_there`, `SIM-1` |\n| b | `SIM-2` |\n| c | nothing |\n| e | `SIM-1` |\n"
                      "| f | x | `test_there` |\n| g | x | nothing |\n| h | x | `test_gone` |\n",
        "test/process/test_a.py": "# SPDX-License-Identifier: Apache-2.0\ndef test_there():\n    pass\n",
        "sim/meson.build": "# SPDX-License-Identifier: Apache-2.0\nfiles('scenarios/scenarios.c')\n",
        "sim/scenarios/scenarios.c": SPDX + '{ "SIM-1", "a story", scenario_a },\n',
    }) == ["docs/GUARANTEES.md:5: guarantee", "docs/GUARANTEES.md:6: guarantee", f"{tests}:4: guarantee",
           f"{tests}:6: guarantee", f"{tests}:8: guarantee", f"{tests}:9: guarantee",
           "docs/reference/guarantees.md:4: guarantee"]


def test_route_that_is_not_described_is_found(tmp_path):
    assert findings(tmp_path, {
        "src/meson.build": "# SPDX-License-Identifier: Apache-2.0\nfiles('http/router.c')\n",
        "src/http/router.c": SPDX + '{ "/a/{}", STYLE_X, .get = a, .put = b },\n{ "/b", STYLE_X, .post = c },\n',
        "src/http/routes/openapi.json":
            '{"paths": {"/a/{name}": {"parameters": 0, "get": 0}, "/b": {"post": 0, "get": 0}}}',
    }) == ["src/http/router.c:2: openapi", "src/http/routes/openapi.json:1: openapi"]


def test_exception_excuses_its_rule_in_its_file_only(tmp_path):
    assert findings(tmp_path, {
        "tools/lint_allow.txt": "# notes\nsleep test/a.py the kernel offers no event for this\n",
        "test/a.py": "# SPDX-License-Identifier: Apache-2.0\ntime." + NAP + "\n",
        "test/b.py": "# SPDX-License-Identifier: Apache-2.0\ntime." + NAP + "\n",
    }) == ["test/b.py:2: sleep"]


def test_exception_that_is_not_needed_or_has_no_reason_is_found(tmp_path):
    assert findings(tmp_path, {
        "tools/lint_allow.txt": "sleep test/a.py it was needed once\nsleep test/b.py\n",
        "test/a.py": "# SPDX-License-Identifier: Apache-2.0\n",
        "test/b.py": "# SPDX-License-Identifier: Apache-2.0\ntime." + NAP + "\n",
    }) == ["tools/lint_allow.txt:1: allow", "tools/lint_allow.txt:2: allow"]


CONTEXT = SPDX + """#define NODE_PARTS(X) X(acks)
struct node {
    /* Written by commit.c. */
    struct progress commits;
};
"""
NODE = {
    "src/node/context.h": CONTEXT,
    "src/cluster/membership.h": SPDX + "struct member {\n    /* Written by roster.c. */\n    int epoch;\n};\n",
    "src/node/acks.h": SPDX + "struct acks_link {\n};\n",
    "src/node/acks.c": SPDX + "struct acks {\n};\nconst struct node_part acks_part = { 0 };\n"
                              "int f(struct peer_link *l) { return l->acks.whole++; }\n",
    "src/node/commit.c": SPDX + "void f(struct node *n) { n->commits.synced++; }\n",
    "src/node/peers/peer_link.h": SPDX + "struct peer_link {\n    /* Private to the part that declares the type. */\n"
                                         "    struct acks_link acks;\n};\n",
    "src/node/replication/replica_sync.h": SPDX + "struct replica_sync {\n    /* Written by gossip.c. */\n"
                                                  "    int claimed, accepted;\n};\n",
}


@pytest.mark.parametrize("statement, is_allowed", [
    ("return n->commits.synced == n->syncs[1].accepted", True),
    ("const struct progress *c = &n->commits", True),
    ("struct progress *c = &n->commits", False),
    ("n->commits.synced += 1", False),
    ("++n->commits.synced", False),
    ("n->syncs[1].accepted = 0", False),
    ("sync_of(n, 1)->claimed--", False),
    ("n->members.members[0].epoch = 1", False),
    ("FOR_EACH_MEMBER (n, m) m->epoch++", False),
    ("return n->links[0]->acks.whole", False),
    ("FOR_EACH_PEER (n, l) g(l->acks.whole)", False),
])
def test_only_its_owner_changes_a_field_of_the_node(tmp_path, statement, is_allowed):
    found = findings(tmp_path, NODE | {"src/node/lock.c": SPDX + f"int f(struct node *n) {{ {statement}; }}\n"})
    assert found == ([] if is_allowed else ["src/node/lock.c:2: node-state"])


@pytest.mark.parametrize("old, new, line", [
    ("X(acks)", "X(acks) X(acks_link)", 2),
    ("Written by commit.c", "Progress", 4),
    ("commits;", "commits;" + "\n    int more;" * 100, 3),
])
def test_node_state_needs_an_owner(tmp_path, old, new, line):
    found = findings(tmp_path, NODE | {"src/node/context.h": CONTEXT.replace(old, new)})
    assert found == [f"src/node/context.h:{line}: node-state"]
