# SPDX-License-Identifier: Apache-2.0
"""The dashboard in a real browser, on real nodes."""
import csv
import re
import subprocess
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from urllib.parse import quote

import pytest

from browser import Browser
from cluster import ROOT, Cluster, clean_environment, wait_counts
from holds import start_unguarded, upgrade
from npm_clients import node_js
from programs import needs_npm
from power import PoweredNode
from sharding import start_shards
from support.budgets import HOUR, wait_equal
from support.budgets import clock  # noqa: F401 (fixture)
from support.levels import wait_strict
from test_cli_options import NAMES, PATTERNS
from test_tokens import quipu
from test_top import repeat
from test_users import hash_of
from waiting import eventually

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


def row(name: str, cell: str = "value") -> str:
    return f"#list tbody tr:has(bdi:text-is('{name}')) .{cell}"


def add_one(browser: Browser, name: str) -> None:
    browser.press(name)
    browser.fill("Amount", "1", "tr.detail")
    browser.press("Add")
    browser.press(name)


def choose(browser: Browser, menu: str, option: str) -> None:
    browser("page.locator(%).selectOption({ label: % })", menu, option)


def listed(browser: Browser) -> list[str]:
    return browser("page.locator('#list tbody th').allInnerTexts()")


def test_page_is_what_its_source_gives(tmp_path):
    """./dev web was run, and its result committed."""
    modules, made = needs_npm("web"), tmp_path / "dashboard.html"
    subprocess.run([modules / ".bin" / "tsc"], cwd=ROOT / "web", check=True)
    subprocess.run([node_js(), ROOT / "web" / "build.js", made], check=True,
                   env=clean_environment({"NODE_PATH": str(modules)}))
    served = (ROOT / "src" / "http" / "routes" / "dashboard.html").read_bytes()
    assert made.read_bytes() == served, "run ./dev web, and commit src/http/routes/dashboard.html with its source"
    assert len(served) < 145_000
    assert (modules / "uplot" / "LICENSE").read_text().strip() in served.decode()
    assert "://" not in (ROOT / "web" / "package-lock.json").read_text()


def test_page_names_its_shard_and_links_to_the_others(cluster, browser):
    shards = start_shards(cluster, 3, 1)
    browser.open(shards[1].nodes[0])
    browser.sees("only the keys of shard 5461-10921", "#shards")
    links = browser("page.locator('#shards a').evaluateAll((links) => links.map((a) => [a.text, a.href]))")
    assert links == [[f"{shard.first}-{shard.last}", f"http://{shard.nodes[0].id}/"] for shard in shards[::2]]
    browser.press("New counter")
    browser.fill("Name", shards[0].key(), "#create")
    browser.press("Create", "#create")
    browser.sees("belongs to another shard", "#create")
    shards[2].nodes[0].kill()
    browser.sees("10922-16383 (unreachable)", "#shards")


def run_steps(client, *steps: str) -> None:
    with client.pipeline(transaction=False) as pipe:
        for step in steps:
            pipe.execute_command("QUIPU.BUDGET", *step.split())
        pipe.execute()


def budgets(browser: Browser) -> list[str]:
    return browser("page.locator('#budget-rows th').allInnerTexts()")


def budget_cells(browser: Browser) -> list[list[str]]:
    return browser("page.locator('#budget-rows tr').evaluateAll((rows) => "
                   "rows.map((row) => [row.className, ...Array.from(row.cells, (cell) => cell.textContent)]))")


def test_budget_is_one_row_with_its_balance(cluster, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    browser.open(node)
    browser.press("Budgets")
    browser.sees("No budgets yet")
    node = start_unguarded(cluster, "--cluster", "earlier")
    run_steps(node.redis(), "TOPUP broken pay 1")
    node.redis().set("broken:entries", "text")
    client = upgrade(node).redis()
    browser.open(node)
    browser.press("Budgets")
    run_steps(client, "TOPUP acme pay 100", "RESERVE acme r1 5 600000 BUDGET month CAP 50", "SETTLE acme r1 3.75",
              "RESERVE acme r2 20 600000 BUDGET month CAP 50", "TOPUP big pay 123456789012345.000001",
              "TOPUP debt pay 1", "SETTLE debt r 1.5", "CHARGE gone r 2 CAP 2",
              "SET later 7 day START 2100-01-01", "SET plan 1000 month START 2020-01-15", "CHARGE plan r 900")
    end = node.http.get("/v1/budgets/plan").json["period_end"]
    browser.sees("1 unreadable, 1 overdrawn, 1 used up, 1 with at most 10% left", "#budget-summary")
    eventually(lambda: budget_cells(browser) == [
        ["", "acme", "76.25", "23%", "3.75", "20", "", ""],
        ["", "big", "123,456,789,012,345.000001", "0%", "0", "0", "", ""],
        ["bad", "broken", "", "unreadable", "", "", "", ""],
        ["bad", "debt", "-0.5", "overdrawn", "1.5", "0", "", ""],
        ["uneasy", "gone", "0", "used up", "2", "0", "", ""],
        ["", "later", "0", "0%", "0", "0", "7/day, not started", ""],
        ["", "month", "26.25", "47%", "3.75", "20", "", ""],
        ["uneasy", "plan", "100", "90%", "900", "0", "900 of 1,000/month", f"{end[:10]} 00:00"]], 15)
    for name, detail in (("broken", "holds another type"), ("later", "starts on 2100-01-01 00:00 UTC"),
                         ("plan", "100 of it is left"), ("month", "The cap is 50")):
        browser.press(name)
        browser.sees(detail, "tr.detail")
    browser.sees("Holdr2until", ".history li")
    for width in (1280, 1000, 700, 320):
        browser("page.setViewportSize({ width: %, height: 800 })", width)
        assert browser("page.evaluate(() => document.documentElement.scrollWidth)") == width
    run_steps(client, "RELEASE acme r2")
    browser.sees("month46.25", "#budget-rows tr")
    browser.sees("No open holds", ".history")


def budget_use(browser: Browser) -> dict[str, tuple[str, str]]:
    return {name: (used, mark) for mark, name, _, used, *_ in budget_cells(browser)}


def test_use_is_measured_since_the_latest_top_up_or_renewal(cluster, clock, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none", environment=clock.environment))
    client = node.redis()
    run_steps(client, "SET renewed 100 hour", "TOPUP renewed pay 10", "CHARGE renewed r1 100")
    clock.advance(HOUR)
    run_steps(client, "CHARGE renewed r2 11",
              "TOPUP prepaid pay1 11000", "CHARGE prepaid r1 11000", "TOPUP prepaid pay2 1000",
              "SET plan 1000 month", "CHARGE plan r1 1000", "TOPUP plan pay 100 TTL_MS 600000", "CHARGE plan r2 5",
              "SETTLE repaid r 40", "TOPUP repaid pay 40", "CHARGE capped r 95 CAP 100")
    browser.open(node)
    browser.press("Budgets")
    expected = {"capped": ("95%", "uneasy"), "plan": ("5%", ""), "prepaid": ("0%", ""), "renewed": ("10%", ""),
                "repaid": ("used up", "uneasy")}
    wait_equal(lambda: budget_use(browser), expected)
    run_steps(client, "CHARGE prepaid r2 850", "RESERVE prepaid r3 50 600000", "REFUND plan r1 500")
    wait_equal(lambda: budget_use(browser), expected | {"prepaid": ("90%", "uneasy"), "plan": ("0%", "")})


def test_scheduled_plan_and_revoked_top_up_are_shown(cluster, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    run_steps(node.redis(), "SET a 100 quarter", "SET a 9000 year TZ Europe/Berlin START 2100-01-01",
              "SET b 5 year", "SET b 0 day START 4102444800000", "TOPUP c pay 10", "RESERVE c r 2 600000",
              "REVOKE c pay")
    browser.open(node)
    browser.press("Budgets")
    browser.sees("0 of 100/quarter, later 9,000/year", "#budget-rows")
    for name, detail in (("a", "On 2100-01-01 it changes to 9,000 per year in the time zone Europe/Berlin."),
                         ("b", "On 2100-01-01 00:00 UTC it changes to 0 per day in the time zone UTC."),
                         ("c", "Open holds keep 2 of")):
        browser.press(name)
        browser.sees(detail, "tr.detail")
    browser.sees("Revokedpay", ".history li")
    for width in (1280, 1000, 700, 320):
        browser("page.setViewportSize({ width: %, height: 800 })", width)
        assert browser("page.evaluate(() => document.documentElement.scrollWidth)") == width


def test_details_show_purchased_credit_and_the_time_of_a_change(cluster, clock, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none", environment=clock.environment))
    starts = {"renewal": "2031-01-31 09:30 UTC", "2031-03-01T00:15:00.5+02:00": "2031-02-28 22:15 UTC",
              "2031-03-01T08:00": "2031-03-01T08:00", "2031-06-30T23:59:60Z": "2031-06-30T23:59:60Z"}
    for number, start in enumerate(starts):
        run_steps(node.redis(), f"SET b{number} 100 month START 2030-12-31T09:30:00Z",
                  f"SET b{number} 200 month START {start}")
    run_steps(node.redis(), "TOPUP b0 pay 2000", "CHARGE b0 r 100.5", "RESERVE b0 h 7 600000")
    browser.open(node)
    browser.press("Budgets")
    for number, time in enumerate(starts.values()):
        browser.press(f"b{number}")
        browser.sees(f"On {time} it changes to 200 per month", "tr.detail")
    assert "purchased" not in browser("page.locator('tr.detail').innerText()")
    browser.press("b0")
    browser.sees("1,999.5 of purchased credit is left.", "tr.detail")


def test_most_rejected_leads_to_the_budget_that_refuses(cluster, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    browser.open(node)
    browser("page.evaluate(() => { location.hash = 'below=0'; })")  # this filter would hide the budget
    choose(browser, "#order", "Most rejected")
    run_steps(node.redis(), "TOPUP a[1] pay 1", "TOPUP a1 pay 1", *["CHARGE a[1] r 2"] * 3, "CHARGE unknown r 1")
    browser.sees("no such key or budget", row("unknown"))
    browser.sees("a[1]budget", "#list tbody tr:not(.gone)")
    browser.sees("3", row("a[1]", "rejections"))
    assert listed(browser) == ["a[1]", "unknown"]
    browser.press("a[1]")
    browser.sees("Top-uppay", ".history li")
    assert budgets(browser) == ["a[1]"]


def test_thousands_of_budgets_are_paged_sorted_and_searched(cluster, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    names = [f"c:{number}:{'free' if number % 100 else 'paid'}" for number in range(1200)]
    run_steps(node.redis(), *(f"CHARGE {name} r {number + 1} CAP 2000" for number, name in enumerate(names)),
              "SETTLE c:7:free debt 2001", "TOPUP c:1199:free pay 9000")
    run_steps(node.redis(db=2), *(f"TOPUP other:{number} pay 1" for number in range(10_001)))
    browser.open(node)
    browser.press("Budgets")
    browser.sees("1 to 50 of 1,200", "#budget-range")
    assert budgets(browser) == names[:50]
    browser.press("Next", "#budgets")
    assert budgets(browser) == names[50:100]
    for order, second in (("Most used", 1198), ("Least available", 1198), ("Most spent", 1199)):
        choose(browser, "#budget-order", order)
        assert budgets(browser)[:2] == [names[7], names[second]]
    browser.press(names[7])
    run_steps(node.redis(), "SETTLE c:8:free debt 3000")
    browser.sees("order paused", "#budget-held")
    assert budgets(browser)[:2] == [names[7], names[1199]], "rows stay in place while one is open"
    browser.fill("Filter by name or pattern", "*:paid")
    eventually(lambda: budgets(browser) == names[::100][::-1], 15)
    browser("page.reload().then(() => null)")
    eventually(lambda: budgets(browser) == names[::100][::-1], 15)
    browser.fill("Filter by name or pattern", "c:77:")
    eventually(lambda: budgets(browser) == [names[77]], 15)
    browser.fill("Filter by name or pattern", "")
    choose(browser, "#budget-database", "2")
    browser.sees("only the first 10,000 names", "#budget-summary")
    browser.fill("Filter by name or pattern", "*:9999")
    eventually(lambda: budgets(browser) == ["other:9999"], 15)


def test_budgets_are_filtered_by_what_is_available(cluster, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    run_steps(node.redis(), *(f"TOPUP rich:{number} pay 1000" for number in range(10_001)), "TOPUP z:low pay 9.5",
              "TOPUP z:ten pay 10", "SETTLE z:debt r 3", "TOPUP z:held pay 50", "RESERVE z:held r 45 600000")
    browser.open(node)
    browser.press("Budgets")
    browser.sees("only the first 10,000 names", "#budget-summary")
    browser.press("Next", "#budgets")
    for amount, names in (("10", ["z:debt", "z:held", "z:low"]), ("-2.5", ["z:debt"]), ("9.5", ["z:debt", "z:held"]),
                          ("0", ["z:debt"]), (" 1,000 ", ["z:debt", "z:held", "z:low", "z:ten"])):
        browser.fill("Available below", amount)
        eventually(lambda: budgets(browser) == names, 15)
    browser.misses("only the first", "#budget-summary")
    browser.fill("Filter by name or pattern", "*:t*")
    eventually(lambda: budgets(browser) == ["z:ten"], 15)
    browser.fill("Available below", "10")
    message = 'No budgets with the pattern "*:t*" have less than 10 available.'
    browser.sees(message, "#budget-message")
    assert browser("page.url()").endswith("#show=budgets&budgets=*:t*&below=10")
    browser("page.reload().then(() => null)")
    browser.sees(message, "#budget-message")
    assert browser("page.getByLabel('Available below').inputValue()") == "10"
    browser.fill("Available below", "")
    eventually(lambda: budgets(browser) == ["z:ten"], 15)


def test_filter_by_amount_explains_an_empty_list(cluster, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    run_steps(node.redis(), "TOPUP acme pay 5000")
    browser.open(node)
    browser.press("Budgets")
    browser.sees("acme", "#budget-rows")
    is_invalid = "page.getByLabel('Available below').getAttribute('aria-invalid')"
    for text in ("ten", "1,5", "1&prefix=a", "0.0000000000001", HOSTILE[:30]):
        browser.fill("Available below", text)
        browser.sees(f'"{text}" is not an amount', "#budget-message")
        assert (budgets(browser), browser(is_invalid)) == ([], "true")
    for width in (1280, 700, 320):
        browser("page.setViewportSize({ width: %, height: 800 })", width)
        assert browser("page.evaluate(() => document.documentElement.scrollWidth)") == width
    browser.fill("Available below", "5000")
    browser.sees("No budgets have less than 5,000 available.", "#budget-message")
    assert browser(is_invalid) == "false"
    browser("page.goBack().then(() => null)")
    browser.sees("acme", "#budget-rows")
    assert browser("page.getByLabel('Available below').inputValue()") == ""


def test_history_is_paged_and_names_and_ids_stay_text(cluster, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    client = node.redis(db=1)
    for name, request in ((HOSTILE, HOSTILE), (b"\xff/?", b"\xfe"), ("..", "pay")):
        client.execute_command("QUIPU.BUDGET", "TOPUP", name, request, "1234.5")
    run_steps(client, *(f"TOPUP acme pay-{number} 1" for number in range(45)))
    browser.open(node)
    browser.press("Budgets")
    choose(browser, "#budget-database", "1")
    for name, text in ((HOSTILE, f"Top-up{HOSTILE}"), (r"\xff/?", r"Top-up\xfe"), ("..", "cannot send this name")):
        browser.press(name)
        browser.sees(text, ".history")
    assert browser("page.locator('img').count()") == 0
    browser.press("acme")
    ids = "page.locator('.history li :nth-child(2)').allInnerTexts()"
    for count in (20, 40):
        eventually(lambda: len(browser(ids)) == count, 15)
        browser("page.getByRole('button', { name: 'Show more' }).press('Enter')")
    browser.misses("Show more", ".history button")
    assert sorted(browser(ids)) == sorted(f"pay-{number}" for number in range(45))
    assert browser("page.evaluate('document.activeElement.className')") == "history"


def test_history_skips_empty_pages_and_shows_past_periods(cluster, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    run_steps(node.redis(), "SET acme 1000 day")
    period = {"type": "period", "start": "2026-03-01T00:00:00Z", "end": "2026-03-02T00:00:00Z", "allowance": "1000",
              "spent": "0.25"}
    browser.open(node)
    for cursor, page in (("", {"history": [], "cursor": "next"}), ("next", {"history": [period]})):
        browser("page.route(new RegExp(%), (route) => route.fulfill({ json: % })).then(() => null)",
                f"/history.*cursor={cursor}$", page)
    browser.press("Budgets")
    browser.press("acme")
    browser.sees("Period2026-03-01 00:00 to 2026-03-02 00:000.25 of 1,000", ".history li")


def test_keys_of_budgets_are_left_to_their_page(cluster, browser):
    [node] = wait_strict(cluster.start(1, "--data-dir", "none"))
    client = node.redis()
    names = ["a:request:b", *(f"c{number}:paid" for number in range(1000))]
    run_steps(client, *(step for name in names for step in (
        f"TOPUP {name} pay 100", f"SETTLE {name} r1 0.5", f"RESERVE {name} r:request:2 5 600000")))
    client.execute_command("QUIPU.BUDGET", "TOPUP", b"\xff", "pay", 1)
    client.pipeline().set("ads:spent", 5).zadd("contest:entries", {"ann": 1}).hset("ads:sums", "a", 1).execute()
    ordinary = ["ads:spent", "ads:sums", "contest:entries"]
    browser.open(node)
    browser.sees(f"hidden ({client.dbsize() - len(ordinary):,})", "#left-out")
    assert sorted(listed(browser)) == ordinary
    assert browser("page.locator('#total, #prefixes button').allInnerTexts()") == ["3", "ads: (2)"]
    run_steps(client, "CHARGE ads r 1 CAP 10")
    eventually(lambda: listed(browser) == ["contest:entries"], 30)
    run_steps(client, "CHARGE ads r2 1 CAP 10", "TOPUP new pay 1", "CHARGE new r 1")
    browser.sees(f"hidden ({client.dbsize() - 1:,})", "#left-out")
    assert listed(browser) == ["contest:entries"], "a change does not bring back a key that was watched"
    browser.fill("Filter by prefix or pattern", "*:paid")
    browser.press("Search the budgets")
    eventually(lambda: budgets(browser) == names[1:51], 15)


def test_keys_stay_visible_if_the_budgets_cannot_be_listed(cluster, browser):
    node = cluster.new().start()
    browser.open(node)
    browser("page.route('**/v1/budgets?*', (route) => route.fulfill({ status: 404 })).then(() => null)")
    node.increment(5, "ads:spent")
    browser.sees("5", row("ads:spent"))
    browser.press("Budgets")
    browser.sees("Cannot list the budgets: HTTP 404", "#budget-message")


def test_budgets_page_shows_what_the_user_may_read(cluster, browser):
    users = cluster.folder / "users"
    users.write_text(f"rob reader user: {hash_of('rob-reads')}\nann writer * {hash_of('ann-writes')}\n")
    node = cluster.new("--users-file", users).start()
    node.wait_ready()
    for name in ("user:1", "other"):
        node.redis(username="ann", password="ann-writes").execute_command(
            "QUIPU.BUDGET", "CHARGE", name, "fee", 1, "CAP", 5)
    browser.open(node)
    log_in(browser, "rob", "rob-reads")
    browser.press("Budgets")
    browser.press("user:1")
    browser.sees("No open holds", ".history")
    assert budgets(browser) == ["user:1"]


def test_budgets_page_says_that_it_covers_one_shard(cluster, browser):
    shards = start_shards(cluster, 2, 1)
    names = [f"{{{shard.key()}}}" for shard in shards]
    for shard, name in zip(shards, names):
        path = f"/v1/budgets/{quote(name)}/topup"
        eventually(lambda: shard.nodes[0].http.post(path, {"id": "pay", "amount": 1}).status == 200, 15)
    browser.open(shards[0].nodes[0])
    browser.press("Budgets")
    browser.sees("1 in shard 0-8191", "#budget-total")
    assert budgets(browser) == names[:1]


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
    add_one(browser, "page:home")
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
        add_one(browser, shown)
        browser.sees(f"{shown}9,223,372,036,854,775,807", "#list tbody tr")
        assert client.get(name) == str(MAX).encode()
    add_one(browser, HOSTILE)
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
    browser.sees("No keys yet")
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
    choose(browser, "#order", "Largest")
    browser.sees("9,999", row("user:9999"))
    browser.sees("1 to 50 of 10,000", "#range")
    assert browser("page.locator('#list tbody tr').count()") == 50
    browser.press("Next")
    browser.sees("51 to 100", "#range")
    browser.press("Back")
    assert listed(browser)[:2] == ["user:9999", "user:9998"]
    choose(browser, "#order", "Name")
    browser.fill("Filter by prefix or pattern", "user:777")
    browser.sees("7,779", row("user:7779"))
    assert listed(browser) == ["user:777", *(f"user:777{digit}" for digit in range(10))]
    node.increment(1, "user:7779")
    browser.sees("7,780", row("user:7779"))
    browser.fill("Filter by prefix or pattern", "nobody")
    browser.sees('No keys match the prefix "nobody"')


def test_filter_matches_like_keys(cluster, browser):
    node = cluster.new().start()
    client = node.redis()
    client.mset(dict.fromkeys(NAMES, 1))
    browser.open(node)
    for pattern in [*PATTERNS, "*:acme"]:
        browser.fill("Filter by prefix or pattern", pattern)
        eventually(lambda: set(listed(browser)) == {name.decode() for name in client.keys(pattern)}, 15, pattern)
    client.mset({"new:beta": 1, "new:acme": 7})
    browser.sees("7", row("new:acme"))
    assert "new:beta" not in listed(browser)
    browser.fill("Filter by prefix or pattern", "ip:[:")
    browser.sees("1", row("ip:[::1]"))
    browser.fill("Filter by prefix or pattern", "beta")
    browser.sees("type *beta*")


def test_full_disk_is_said(cluster, browser):
    powered = PoweredNode(cluster, "--durability", "async", *Cluster.QUICK)
    node = powered.node.start()
    node.increment(1, "hits")
    browser.open(node)
    browser.sees("1", row("hits"))
    powered.fail_nth("ENOSPC+", "write", 1)
    add_one(browser, "hits")
    browser.sees("is refusing writes: its disk is full", "#trouble")
    browser("page.locator('#notice').waitFor()")  # or the first click's timeout could replace the next notice
    add_one(browser, "hits")
    browser.sees("Nothing was changed: the disk of this node is full", "#notice")
    powered.mend()
    browser.misses("is refusing writes", "#trouble")
    before = int(node.redis().get("hits"))
    assert before in (1, 2)  # 1 if a background write found the disk full before the first click did
    add_one(browser, "hits")
    browser.sees(str(before + 1), row("hits"))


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
    add_one(browser, "user:1")
    browser.sees("Nothing was changed: permission denied", "#notice")
    browser.press("Log out rob")
    log_in(browser, "ann", "änn writes")
    browser.sees("5", row("user:1"))
    add_one(browser, "user:1")
    browser.sees("6", row("user:1"))
    browser.press("Compute digest")
    browser.sees("requires read access to all counters", "#digest")


def test_token_logs_in(cluster, browser):
    users = cluster.folder / "users"
    token = quipu("create-token", users, "web.eu", "reader").stdout.strip()
    browser.open(cluster.new("--users-file", users).start())
    for text, result in (("", "Enter a name"), ("“web.x”", "token is wrong"), (f" Bearer {token} ", "Log out web.eu")):
        browser.fill("Or a token", text)
        browser.press("Log in")
        browser.sees(result)
    browser.sees("No keys yet")


def test_rankings_cover_all_keys_and_all_nodes(cluster, browser):
    node, peer = cluster.start(2, "--durability", "async", *Cluster.QUICK)
    client = peer.redis()
    for start in range(0, 15_000, 500):
        client.mset({f"k:{number}": number for number in range(start, start + 500)})
    repeat(client, 4000, "INCREX", "k:1", "UBOUND", 1)
    repeat(client, 2000, "INCR", "k:2")
    browser.open(node)
    browser.sees("2,002", row("k:2"))
    browser.sees("k: (15,000)", "#prefixes")
    assert listed(browser)[:2] == ["k:1", "k:2"]
    assert 3600 < int(browser("page.locator(%).innerText()", row("k:1", "rejections")).replace(",", "")) < 4400
    browser.press("k:1")
    repeat(client, 5000, "INCR", "k:2")
    browser.sees("7,002", row("k:2"))
    assert listed(browser)[:2] == ["k:1", "k:2"], "rows stay in place while one is open"
    choose(browser, "#order", "Most rejected")
    eventually(lambda: listed(browser) == ["k:1"], 15)
    choose(browser, "#order", "Largest")
    eventually(lambda: listed(browser)[:2] == ["k:14999", "k:14998"], 15)
    browser.sees("1 to 50 of 15,000", "#range")
    peer.kill()
    browser.sees(f"do not include {peer.id}", "#more")


@pytest.mark.parametrize("scan_ms, is_repeated", [(0.1, True), (3000, False)])
def test_pause_between_scans_follows_their_cost(cluster, browser, scan_ms, is_repeated):
    node = cluster.new().start()
    node.increment(5, "visits")
    browser("fresh()")
    browser("(page.scans = 0, page.route(/sort=largest/, async (route) => (page.scans++, route.fulfill("
            "{ response: await route.fetch(), headers: { 'Server-Timing': % } }))).then(() => null))",
            f"scan;dur={scan_ms}")
    browser("page.goto(%).then(() => null)", f"http://{node.id}/")
    browser.sees("5", row("visits"))
    for _ in range(4):
        browser("page.waitForResponse(/metrics/).then(() => null)")
    eventually(lambda: (browser("page.scans") > 1) == is_repeated, 15)
    node.increment(1, "visits")
    browser.sees("6", row("visits"))
    browser("page.unrouteAll({ behavior: 'ignoreErrors' })")


def test_prefixes_cover_all_keys_and_leave_room_on_a_phone(cluster, browser):
    node = cluster.new("--data-dir", "none").start()
    sizes = {"page:": 2100, "rate:": 600, **{f"tenant-{number}:": 130 for number in range(6)}}
    node.redis().mset({f"{prefix}{number % 3}:{number}": int(prefix != "rate:")
                       for prefix, size in sizes.items() for number in range(size)})
    browser.open(node)
    browser("page.setViewportSize({ width: 360, height: 640 })")
    for prefix, size in sizes.items():
        browser.sees(f"{prefix} ({size:,})", "#prefixes")
    assert browser("page.locator('#list tbody tr').nth(3).boundingBox().then((box) => box.y + box.height)") < 640
    assert browser("page.evaluate('document.documentElement.scrollWidth')") == 360
    browser.press("rate: (600)")
    browser.sees("rate:2: (200)", "#prefixes")


def test_view_is_in_the_url(cluster, browser):
    node = cluster.new().start()
    node.redis(db=2).mset({**{f"a&b #{number:02}": number for number in range(60)}, b"\xff": 4, "other": 1})
    browser.open(node)
    choose(browser, "#database", "2")
    choose(browser, "#order", "Name")
    browser.fill("Filter by prefix or pattern", "a&*")
    browser.sees("1 to 50 of 60", "#range")
    browser.press("Next")
    browser.press("a&b #55")
    link = browser("page.url()")
    browser("fresh()")
    browser("page.goto(%).then(() => null)", link)
    browser.sees("51 to 60 of 60", "#range")
    browser.sees("set to55", ".parts div")
    assert browser("page.locator('#prefix').inputValue()") == "a&*"
    browser.press("Back")
    browser.sees("1 to 50 of 60", "#range")
    browser("page.goBack().then(() => null)")
    browser.sees("set to55", ".parts div")
    for fragment, text in (("db=2&filter=o&key_base64=/w==", "set to4"), ("key=absent", "absentdoes not exist"),
                           ("db=99&sort=x&type=y&page=-1&key_base64=!", "No keys yet")):
        browser("page.goto(%).then(() => null)", f"http://{node.id}/#{fragment}")
        browser.sees(text)


def test_every_type_is_listed_and_opens(cluster, browser):
    node = cluster.new().start()
    client = node.redis()
    client.pipeline().incrbyfloat("cost", 1234.25).set("text", HOSTILE).set("long", "x" * 5000).execute()
    client.pipeline().zadd("board", {"ann": 2.5, HOSTILE: float("inf")}).sadd("seen", "bob").pfadd("users", 1).execute()
    client.hset("hash", mapping={"tokens": "0.5", "note": HOSTILE})
    browser.open(node)
    for name, summary, detail in (
            ("cost", "1,234.25decimal", f"{node.id}1,234.25"), ("text", f'"{HOSTILE}"string', HOSTILE),
            ("long", "5,000 bytesstring", "x" * 5000), ("board", "2 memberssorted set", f"{HOSTILE}infann2.5"),
            ("seen", "1 memberset", "bob"), ("users", "≈ 1HyperLogLog", "value 1"),
            ("hash", "2 fieldshash", f"tokens0.5note{HOSTILE}")):
        browser.sees(name + summary, "#list tbody tr")
        browser.press(name)
        browser.sees(detail, "tr.detail")
    browser.press("cost")
    browser.fill("Amount", "-0.05", "tr.detail")
    browser.press("Add")
    browser.sees("1,234.2", ".parts")
    assert client.get("cost") == b"1234.2" and browser("page.locator('img').count()") == 0
    choose(browser, "#type", "sorted set")
    eventually(lambda: listed(browser) == ["board"], 15)
    browser.press("board")
    browser.press("Delete …")
    browser.press("Delete sorted set")
    browser.sees("has no keys of this type")


def download_csv(browser: Browser) -> list[list[str]]:
    path = browser("Promise.all([page.waitForEvent('download'), "
                   "page.getByRole('button', { name: 'Download CSV' }).click()])"
                   ".then(([download]) => download.path())")
    with open(path, encoding="utf-8-sig", newline="") as file:
        return list(csv.reader(file))


def test_meter_has_a_chart_a_range_and_a_download(cluster, browser):
    node = cluster.new().start()
    name = '=HYPERLINK("ü"),1'
    today = datetime.now(timezone.utc).replace(hour=0, minute=0, second=0, microsecond=0)
    days = [today - timedelta(days=ago) for ago in (5, 4, 3)]
    for day, amount in ((days[0], "1000.5"), (days[1], str(2 ** 53 + 1))):
        node.redis().execute_command("QUIPU.RECORD", name, amount, "AT", int(day.timestamp() * 1000))
    node.redis().execute_command("QUIPU.RECORD", name, 7)
    browser.open(node)
    browser.press(name)
    browser.sees("Total 7", ".usage")
    browser.sees("Not complete", ".usage")
    choose(browser, "[aria-label=Range]", "Last 30 days")
    browser.sees("Total 9,007,199,254,742,000.5", ".usage")
    browser.fill("From (UTC)", f"{days[0]:%Y-%m-%dT%H:%M}")
    browser.fill("To (UTC)", f"{days[2]:%Y-%m-%dT%H:%M}")
    browser("page.reload().then(() => null)")
    browser.sees("Total 9,007,199,254,741,993.5", ".usage")
    assert download_csv(browser) == [["name", "start", "amount"], [f"'{name}", f"{days[0]:%FT%TZ}", "1000.5"],
                                     [f"'{name}", f"{days[1]:%FT%TZ}", str(2 ** 53 + 1)]]
    for width, height in ((1280, 800), (390, 844), (320, 568)):
        browser("page.setViewportSize({ width: %, height: % })", width, height)
        assert browser("page.evaluate(() => document.documentElement.scrollWidth)") == width
        top = "page.locator('#list tbody tr').first().evaluate((row) => row.getBoundingClientRect().top + scrollY)"
        assert browser(top) < height - 40, "keys start on the first screen"
    choose(browser, "[aria-label=Step]", "minute")
    browser.sees("Cannot show this range", ".usage")


def reported(browser: Browser) -> list[str]:
    return browser("page.locator('#report-rows th').allInnerTexts()")


def test_usage_page_says_that_its_sum_is_one_shards(cluster, browser):
    shards = start_shards(cluster, 2, 1)
    for shard, amount in zip(shards, (3, 4)):
        shard.nodes[0].http.post("/v1/records", [{"name": shard.key("usage:"), "amount": amount}])
    browser.open(shards[0].nodes[0])
    browser.press("Usage")
    browser.sees("Sum 3 in shard 0-8191", "#report-sum")
    browser.sees("For all shards, run quipu usage", "#report-state")


def test_usage_page_sums_thousands_of_meters_exactly(cluster, browser):
    node = cluster.new().start()
    today = datetime.now(timezone.utc).replace(hour=0, minute=0, second=0, microsecond=0)
    start, end = today - timedelta(days=9), today - timedelta(days=2)
    amounts = {f"u:{HOSTILE}": f"{2 ** 53 + 1}.01", "=1+1,ü": "5000", "007": "4000",
               **{f"u:{number}": f"{number}.1" for number in reversed(range(2100))}, "u:refund": "-0.3"}
    events = [{"name": name, "amount": amount, "at": f"{start:%F}"} for name, amount in amounts.items()]
    node.http.post("/v1/records", [*events, {"name": "u:7", "amount": 100, "at": f"{end:%F}"}])
    eventually(lambda: node.http.get(f"/v1/meters/u:7?from={start:%F}&to={end:%F}").json["complete"], 30)
    browser.open(node)
    browser.press("Usage")
    choose(browser, "[name=period]", "Custom")
    browser.fill("Start", f"{start:%Y-%m-%dT%H:%M}")
    browser.fill("End (exclusive)", f"{end:%Y-%m-%dT%H:%M}")
    browser.sees(f"Sum {sum(map(Decimal, amounts.values())):,}", "#report-sum")
    browser.sees("Complete.", "#report-state")
    assert reported(browser) == [*amounts][:50] and browser("page.locator('img').count()") == 0
    assert download_csv(browser) == [["name", "amount", "from", "to", "complete"], *(
        [name if name.startswith("u:") else f"'{name}", amount, f"{start:%FT%TZ}", f"{end:%FT%TZ}", "true"]
        for name, amount in amounts.items())]
    for width in (1280, 700, 390, 320):
        browser("page.setViewportSize({ width: %, height: 800 })", width)
        browser("page.waitForFunction((width) => document.documentElement.scrollWidth === width, %).then(() => 1)",
                width)
    browser.press("Next", "#report")
    assert reported(browser) == [*amounts][50:100]
    browser.fill("Pattern", "u:[7r]*d")
    browser.press("Refresh")
    browser.sees("Sum -0.3", "#report-sum")
    browser.fill("Pattern", "u:7")
    choose(browser, "[name=period]", "Last 30 days")
    browser.sees("Sum 107.1", "#report-sum")
    browser.sees("Not complete", "#report-state")
    assert download_csv(browser)[1][::4] == ["u:7", "false"]


def test_usage_page_offers_rounding_in_india_and_keys_show_the_month(cluster, browser):
    node = cluster.new().start()
    day = datetime.now(timezone.utc).replace(hour=0, minute=0, second=0, microsecond=0) - timedelta(days=50)
    node.http.post("/v1/records", [
        {"name": "a*", "amount": "1234.5"}, {"name": "ab", "amount": 7},
        *({"name": "ab", "amount": amount, "at": (day + timedelta(minutes=minutes)).isoformat()}
          for amount, minutes in ((1, -361), (20, -360), (300, 1079), (4000, 1080)))])
    browser.open(node)
    browser.sees("1,234.5", row("a*"))
    assert browser("page.locator(%).filter({ hasText: /^7$/ }).innerText()", row("ab")) == "7"
    view = f"show=usage&period=custom&start={day:%F}&end={day + timedelta(days=1):%F}&tz=Asia/Kolkata"
    browser("page.goto(%).then(() => null)", f"http://{node.id}/#{view}")
    browser.sees("--meter-minute-retention", "#report-message")
    browser.press("Round to UTC hours")
    browser.sees("Sum 320", "#report-sum")
    browser.sees(f"{day - timedelta(days=1):%F} 23:30 to {day:%F} 23:30 Asia/Kolkata", "#report-scope")
    browser("page.goto(%).then(() => null)", f"http://{node.id}/#show=usage&period=12m&tz=America/New_York")
    browser.sees("These are days in UTC", "#report-message")
    browser.sees("Sum 5,562.5", "#report-sum")
    browser.fill("Time zone", "Mars/Olympus")
    browser.press("Refresh")
    browser.sees("Unknown time zone", "#report-message")
    browser.misses("Sum", "#report-sum")
    browser.press("Keys")
    browser.sees("1,234.5", row("a*"))


def limit_lines(browser: Browser) -> list[str]:
    return sorted(browser("page.locator('.detail .limits p').allInnerTexts()"))


def test_most_rejected_leads_to_the_reason_why_a_client_is_blocked(cluster, browser):
    node = cluster.new().start()
    client = node.redis()
    browser.open(node)
    choose(browser, "#order", "Most rejected")
    request = "QUIPU.LIMIT api:ada 1000 1h COST 1000 LIMIT api:ada 5 1d".split()
    assert [client.execute_command(*request)[0] for _ in range(3)] == [1, 0, 0]
    browser.press("api:ada")
    browser.sees("Rate limit", ".detail figcaption")
    first = limit_lines(browser)
    assert re.fullmatch(r"1 of 5 a day; 1,000 of 1,000 an hour, free again in \d.*", "; ".join(first))
    browser.misses("@", ".detail")
    eventually(lambda: limit_lines(browser) != first, 15)  # without a write
    browser.sees("1,000 of 1,000 an hour, free again in 5", ".limits p")
    client.hset("api:ada", "other", 7)
    browser.sees("other7", ".parts div")
    browser.sees("Fields", ".detail figcaption")


def test_a_limit_whose_requests_have_lapsed_says_so(cluster, browser):
    node = cluster.new().start()
    client = node.redis()
    client.pipeline().execute_command("QUIPU.LIMIT", "login", 5, "1s").expire("login", 3600).execute()
    browser.open(node)
    browser.press("login")
    browser.sees("nothing is in use", ".limits")
    client.execute_command("QUIPU.LIMIT", "login", 5, "15m")
    eventually(lambda: limit_lines(browser) == ["1 of 5 in 15 minutes"], 15)
    client.delete("login")
    browser.sees("nothing is in use", ".limits")


def test_hashes_ttls_and_writes_use_the_selected_database(cluster, browser):
    node = cluster.new().start()
    default, other = node.redis(), node.redis(db=3)
    default.set("a:limit", 100)
    other.set("a:limit", 5, ex=7200)
    other.hincrby("a:hash", HOSTILE, 41)
    other.set("b", 1)
    browser.open(node)
    browser("page.clock.setSystemTime(1e12)")  # TTLs follow the node's clock
    choose(browser, "#database", "3")
    browser.press("a: (2)")
    browser.sees("2 h", row("a:limit", "ttl"))
    browser.sees("1 field", row("a:hash"))
    eventually(lambda: sorted(listed(browser)) == ["a:hash", "a:limit"], 15)
    browser.press("a:hash")
    browser.sees(f"{HOSTILE}41", ".parts div")
    other.hincrby("a:hash", HOSTILE, 1)
    browser.sees(f"{HOSTILE}42", ".parts div")
    browser.press("Delete …")
    browser.press("Delete hash")
    browser.misses("a:hash", "#list tr")
    browser.press("a:limit")
    browser.press("Add")  # a stray click
    browser.fill("Amount", "2")
    browser("page.getByRole('button', { name: 'Add' }).dblclick()")
    browser.sees("value 7", ".detail .legend")
    assert (default.get("a:limit"), other.get("a:limit"), other.exists("a:hash")) == (b"100", b"7", 0)


def test_charts_and_members_show_figures_at_every_width(cluster, browser):
    node, peer = cluster.start(2, *Cluster.QUICK)
    name = "long:" * 40
    node.increment(MAX, name)
    browser.open(node)
    browser.sees("MiB", "#members .alive [data-label=memory]")
    browser.sees("B", "#members .alive [data-label=disk]")
    browser.sees(".", "#members .alive [data-label=version]")
    peer.kill()
    node.increment(1, "hits")
    for legend in ("requests [0-9]", "fsync [0-9.]+ .?s", "process [0-9.]+ MiB", "slowest peer [1-9]"):
        browser("page.locator('#charts li').filter({ hasText: new RegExp(%) }).waitFor()", legend)
    browser.press(name)
    browser.sees("807", ".parts")
    for width in (1280, 980, 700, 390, 320):
        browser("page.setViewportSize({ width: %, height: 800 })", width)
        assert browser("page.evaluate(() => document.documentElement.scrollWidth)") == width


def test_member_list_shows_the_voters_and_a_lost_majority(cluster, browser):
    node, *others = cluster.start(3, *Cluster.QUICK)
    browser.open(node)
    browser.sees("3 voters, 3 reachable, 1 more may fail", "#voters")
    browser.sees("voter", "#members tr.self")
    eventually(lambda: node.http.get("/count?consistency=strict").status == 200)
    for other in others:
        other.kill()
    browser.sees("3 voters, 1 reachable, unavailable", "#voters")
    browser.sees("Strict commands and budgets are refused: no majority", "#verdict")


def test_member_list_names_the_relay(cluster, browser):
    node, peer = cluster.start(2)
    relay, report = "quipu-1.quipu.production.svc.cluster.local:8000", node.http.get("/v1/cluster").json
    next(member for member in report["members"] if member["node"] == peer.id)["relay"] = relay
    browser.open(node)
    browser("page.route('**/v1/cluster', (route) => route.fulfill({ json: % })).then(() => null)", report)
    browser.sees(f"relayed by {relay}", "#members tr.relayed")
    browser.sees(f"{peer.id} is reachable only through other members", "#verdict")
    for width in (1280, 700, 320):
        browser("page.setViewportSize({ width: %, height: 800 })", width)
        assert browser("page.evaluate(() => document.documentElement.scrollWidth)") == width


def test_warnings_are_shown_and_short_names_stay_on_one_line(cluster, browser):
    node, _ = cluster.start(2, "--region", "eu-west-1")
    report = {**node.http.get("/v1/cluster").json, "clock_skew_ms": -30000,
              "waits": [{"warning": f"requests wait for {HOSTILE}"}]}
    browser.open(node)
    browser("page.route('**/v1/cluster', (route) => route.fulfill({ json: % })).then(() => null)", report)
    browser.sees(f"Requests wait for {HOSTILE}. This node's clock is about 30 s behind its peers", "#verdict")
    for width in (1280, 1160, 320):
        browser("page.setViewportSize({ width: %, height: 800 })", width)
        assert browser("page.locator('#members tbody a').evaluate((link) => link.getClientRects().length)") == 1
        assert browser("page.evaluate(() => document.documentElement.scrollWidth)") == width


def test_latency_is_the_99th_percentile_of_new_observations(cluster, browser):
    """Each poll adds 98 requests under 1 ms and 2 between 1 and 5 ms. The slow ones are older than the page."""
    buckets = [(f'quipu_request_duration_seconds_bucket{{protocol="{protocol}",le="{bound}"}}', old, new)
               for protocol, counts in (("resp", (98, 98, 98)), ("http", (0, 2, 2)))
               for bound, old, new in zip(("0.001", "0.005", "+Inf"), (0, 0, 500), counts)]
    browser.open(cluster.new().start())
    browser("((polls) => page.route('**/metrics', (route) => (polls++, route.fulfill({ body: %.map("
            "([series, old, added]) => `${series} ${old + added * polls}`).join('\\n') }))))(0).then(() => null)",
            buckets)
    browser("page.reload().then(() => null)")
    browser.sees("request 3 ms", "#charts li")
