# SPDX-License-Identifier: Apache-2.0
"""The dashboard in a real browser, on real nodes."""
import subprocess

import pytest

from browser import Browser
from cluster import ROOT, Cluster, clean_environment, wait_counts
from npm_clients import MODULES, NODE_JS
from power import PoweredNode
from test_users import hash_of

MAX = 2 ** 63 - 1
HOSTILE = "<img src=x onerror=document.title='hit'>"


@pytest.fixture(scope="module")
def chromium():
    browser = Browser()
    yield browser
    browser.close()


@pytest.fixture
def browser(chromium):
    """Whatever a test did, its page had no error of its own, and nothing was to be run that its policy forbids."""
    yield chromium
    chromium.has_no_complaint()


def row(name: str) -> str:
    return f"#list tbody tr:has(bdi:text-is('{name}'))"


def test_page_is_what_its_source_gives(tmp_path):
    """./dev web was run, and its result committed."""
    modules, made = ROOT / "build" / "web" / "node_modules", tmp_path / "dashboard.html"
    if not modules.exists() or not MODULES.exists():
        pytest.skip("esbuild is not there: ./dev setup --test fetches it where the npm registry is reached")
    subprocess.run([modules / ".bin" / "tsc"], cwd=ROOT / "web", check=True)
    subprocess.run([NODE_JS, ROOT / "web" / "build.js", made], check=True,
                   env=clean_environment({"NODE_PATH": str(modules)}))
    served = (ROOT / "src" / "http" / "routes" / "dashboard.html").read_bytes()
    assert made.read_bytes() == served, "run ./dev web, and commit src/http/routes/dashboard.html with its source"
    assert len(served) < 60_000


def test_page_follows_what_others_count(cluster, browser):
    first, second, third = cluster.start(3, *Cluster.QUICK)
    second.increment(5, "page:home")
    wait_counts([first], 5, counter="page:home")
    browser.open(first)
    browser.sees("All 3 members are up")
    for node in (first, second, third):
        browser.sees(node.id, "#members tbody tr")
    browser.sees("5", row("page:home"))
    second.increment(2, "page:home")
    browser.sees("7", row("page:home"))
    third.increment(1, "page:new")
    browser.sees("1", row("page:new"))
    browser.press("Add 1 to page:home")
    browser.sees("8", row("page:home"))
    wait_counts([first, second, third], 8, counter="page:home")
    browser.press("page:home")
    browser.sees(f"{second.id}7", ".parts div")
    browser.sees(f"{first.id}1", ".parts div")
    browser.press("Compute digest")
    browser.sees("over 2 counters", "#digest")
    assert browser("asked") == [f"http://{first.id}"], "the page asks its own node and nobody else"


def test_page_says_who_is_gone_and_recovers(cluster, browser):
    first, second = cluster.start(2, *Cluster.QUICK)
    first.increment(1, "hits")
    browser.open(first)
    browser.sees("All 2 members are up")
    second.kill()
    browser.sees(f"{second.id} is down", "#verdict")
    browser.sees("down", "#members tr.down")
    second.start()
    browser.sees("All 2 members are up")
    browser.sees("1", row("hits"))
    first.kill()
    browser.sees(f"{first.id} is not responding", "#trouble")
    second.increment(1, "hits")
    first.start()
    browser.misses("is not responding", "#trouble")
    browser.sees("2", row("hits"))
    second.increment(1, "hits")
    browser.sees("3", row("hits"))
    first.freeze()
    browser.sees(f"{first.id} is not responding", "#trouble")
    first.thaw()
    browser.misses("is not responding", "#trouble")
    second.increment(1, "hits")
    browser.sees("4", row("hits"))


def test_names_of_strangers_stay_text(cluster, browser):
    node = cluster.new().start()
    client = node.redis()
    names = {HOSTILE: HOSTILE, b"\xff</script>": r"\xff</script>", "a\u202eb\n": r"a\u{202e}b\x0a",
             "..": "..", "ü /?#%": "ü /?#%"}
    for name in names:
        client.set(name, MAX - 1)
    browser.open(node)
    for name, shown in names.items():
        browser.sees(f"{shown}9,223,372,036,854,775,806", "#list tbody tr")
        browser.press(f"Add 1 to {shown}")
        browser.sees(f"{shown}9,223,372,036,854,775,807", "#list tbody tr")
        assert client.get(name) == str(MAX).encode()
    browser.press(f"Add 1 to {HOSTILE}")
    browser.sees("Nothing was changed", "#notice")
    browser.press(HOSTILE)
    browser.press("Delete …", "tr.detail")
    browser.sees(f"Delete {HOSTILE}?", "dialog")
    browser.press("Delete counter")
    browser.misses(HOSTILE, "#list tbody tr")
    assert client.exists(HOSTILE) == 0
    assert browser("page.title()") == f"{node.id} · Quipu" and browser("page.locator('img').count()") == 0


def test_what_cannot_be_undone_is_asked_about(cluster, browser):
    node = cluster.new().start()
    browser.open(node)
    browser.sees("No counters yet")
    browser.press("New counter")
    browser.fill("Name", "stock", "#create")
    browser.fill("Initial value", "half", "#create")
    browser.press("Create")
    browser.sees("64-bit integer", "#create .wrong")
    browser.fill("Initial value", "1,000", "#create")
    browser.press("Create")
    browser.sees("1,000", row("stock"))
    browser.press("stock")
    for button, count in (("Cancel", 1000), ("Set value", 7)):
        browser.fill("New value", "7", "tr.detail")
        browser.press("Set …")
        browser.sees("The current value is 1,000")
        browser.press(button)
        browser.misses("The current value", "dialog")
        wait_counts([node], count, counter="stock")
    browser.sees("7", row("stock"))


def test_ten_thousand_counters_are_paged_and_searched(cluster, browser):
    node = cluster.new("--durability", "async").start()
    with node.redis().pipeline(transaction=False) as pipe:
        for number in range(10_000):
            pipe.incrby(f"user:{number}", number)
        pipe.execute()
    browser.open(node)
    browser.sees("1 to 50 of the first 1,000", "#range")
    assert browser("page.locator('#list tbody tr').count()") == 50
    browser.press("Next")
    browser.sees("51 to 100", "#range")
    browser.press("Back")
    browser.fill("Filter by prefix", "user:777")
    browser.sees("7,779", row("user:7779"))
    found = browser("page.locator('#list tbody th').allInnerTexts()")
    assert found == ["user:777", *(f"user:777{digit}" for digit in range(10))]
    node.increment(1, "user:7779")
    browser.sees("7,780", row("user:7779"))
    browser.fill("Filter by prefix", "nobody")
    browser.sees('No counters match the prefix "nobody"')


def test_full_disk_is_said(cluster, browser):
    powered = PoweredNode(cluster, "--durability", "async", *Cluster.QUICK)
    node = powered.node.start()
    node.increment(1, "hits")
    browser.open(node)
    browser.sees("1", row("hits"))
    powered.fail_nth("ENOSPC+", "write", 1)
    browser.press("Add 1 to hits")
    browser.sees("is refusing writes: its disk is full", "#trouble")
    browser.press("Add 1 to hits")
    browser.sees("Nothing was changed: the disk of this node is full", "#notice")
    powered.mend()
    browser.misses("is refusing writes", "#trouble")
    browser.press("Add 1 to hits")
    browser.sees("3", row("hits"))


def log_in(browser: Browser, name: str, password: str) -> None:
    browser.fill("Name", name, "#login")
    browser.fill("Password", password, "#login")
    browser.press("Log in", "#login")


def test_users_log_in_on_the_page(cluster, browser):
    users = cluster.folder / "users"
    users.write_text(f"rob reader * {hash_of('rob-reads')}\nann writer user: {hash_of('änn writes')}\n")
    node = cluster.new("--users-file", users).start()
    node.redis(username="ann", password="änn writes").incrby("user:1", 5)
    browser.open(node)
    log_in(browser, "rob", "guessed")
    browser.sees("Wrong user name or password")
    log_in(browser, "rob", "rob-reads")
    browser.sees("5", row("user:1"))
    browser.press("Add 1 to user:1")
    browser.sees("Nothing was changed: permission denied", "#notice")
    browser.press("Log out rob")
    log_in(browser, "ann", "änn writes")
    browser.sees("5", row("user:1"))
    browser.press("Add 1 to user:1")
    browser.sees("6", row("user:1"))
    browser.press("Compute digest")
    browser.sees("requires read access to all counters", "#digest")
