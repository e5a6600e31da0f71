# SPDX-License-Identifier: Apache-2.0
"""Prints the benchmarks' tables."""
import math


def number(value: float) -> str:
    """At least three significant digits, without an exponent."""
    decimals = max(0, 2 - math.floor(math.log10(abs(value)))) if value else 0
    return f"{value:,.{decimals}f}"


def print_cells(cells: list[str]) -> None:
    print("|", " | ".join(cell.replace("|", "\\|") for cell in cells), "|", flush=True)
