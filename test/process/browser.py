# SPDX-License-Identifier: Apache-2.0
"""Debian's Chromium, led by test/clients/browser.js. Whatever is looked for is waited for."""
import json
import subprocess
from typing import Any

from npm_clients import start_node_js
from programs import needs
from waiting import SLOW

WAIT_MS = 15000


class Browser:
    """One for several tests; `fresh` between them."""

    def __init__(self) -> None:
        self.process = start_node_js("browser.js", needs("chromium"), str(int(WAIT_MS * SLOW)),
                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def __call__(self, expression: str, *values: object) -> Any:
        """Each % in the expression becomes the next of these values."""
        parts = expression.split("%")
        assert len(parts) == len(values) + 1
        code = parts[0] + "".join(json.dumps(value) + part for value, part in zip(values, parts[1:]))
        self.process.stdin.write(json.dumps(code) + "\n")
        self.process.stdin.flush()
        answer = json.loads(self.process.stdout.readline())
        assert "error" not in answer, f"{code}: {answer['error']}"
        return answer["value"]

    def open(self, node) -> None:
        self("fresh()")
        self("page.goto(%).then(() => null)", f"http://{node.id}/")

    def sees(self, text: str, where: str = "body") -> None:
        """Somewhere within an element of this selector."""
        self("page.locator(%).filter({ hasText: %, visible: true }).first().waitFor()", where, text)

    def misses(self, text: str, where: str) -> None:
        self("page.locator(%).filter({ hasText: %, visible: true }).first().waitFor({ state: 'hidden' })", where, text)

    def press(self, name: str, within: str = "body") -> None:
        """The button with exactly this name."""
        self("page.locator(%).getByRole('button', { name: %, exact: true }).click()", within, name)

    def fill(self, label: str, text: str, within: str = "body") -> None:
        self("page.locator(%).getByLabel(%, { exact: true }).fill(%)", within, label, text)

    def has_no_complaint(self) -> None:
        assert self("complaints") == []

    def close(self) -> None:
        self.process.stdin.close()
        self.process.wait(20)
