# SPDX-License-Identifier: Apache-2.0
"""Draws each figure against its target, and the curves: CPU an operation, Quipu's and Redis's, over what grows tenfold
from point to point. A knee shows as a bend that the other line does not have."""

import math
import statistics

from report import KINDS

WIDTH, HEIGHT, LEFT, TOP = 360, 230, 50, 40
STEPS = 5
ROW_HEIGHT, LABELS_WIDTH, DOUBLING_WIDTH, DOUBLINGS = 18, 430, 100, 2
VERDICT_COLOURS = {"met": "#080", "missed": "#c00", "not shown": "#888"}
COLOURS = {"Quipu": "#06c", "theirs": "#c60"}


def line(points, title, colour):
    path = " ".join(f"{x:.1f},{y:.1f}" for x, y in points)
    dots = "".join(f'<circle cx="{x:.1f}" cy="{y:.1f}" r="3.5" fill="{colour}"/>' for x, y in points)
    x, y = points[-1]
    return (f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="2"/>{dots}'
            f'<text x="{x:.1f}" y="{y - 8:.1f}" text-anchor="end" fill="{colour}">{title}</text>')


def panel(figures):
    """`figures` are the points of one curve."""
    counts = [figure.point[0] for figure in figures]
    ours = [statistics.median(figure.ours) for figure in figures]
    theirs = [statistics.median(figure.theirs) for figure in figures]
    top = max(ours + theirs) * 1.15
    decades = max(1, math.log10(counts[-1] / counts[0]))

    def place(count, value):
        return math.log10(count / counts[0]) / decades * WIDTH, HEIGHT * (1 - value / top)

    title = f"{figures[0].title}: us of CPU an operation, by {figures[0].point[1]}"
    out = [f'<text y="-14" font-weight="bold">{title}</text>',
           f'<rect width="{WIDTH}" height="{HEIGHT}" fill="none" stroke="#999"/>']
    for step in range(STEPS + 1):
        _, y = place(counts[0], top * step / STEPS)
        out.append(f'<text x="-6" y="{y + 4:.1f}" text-anchor="end">{top * step / STEPS:.2g}</text>')
    for count in counts:
        x, _ = place(count, 0)
        out.append(f'<text x="{x:.1f}" y="{HEIGHT + 16}" text-anchor="middle">{count:,}</text>')
    out.append(line([place(*point) for point in zip(counts, theirs)], figures[0].against, COLOURS["theirs"]))
    out.append(line([place(*point) for point in zip(counts, ours)], "Quipu", COLOURS["Quipu"]))
    return "\n".join(out)


def against_target(figure, y):
    """Median and spread, by how many times they are better than the target: to the right of it is good."""
    def place(value):
        doublings = math.log2(value / figure.target.limit) * (1 if figure.target.is_at_least else -1)
        return LABELS_WIDTH + (DOUBLINGS + max(-DOUBLINGS, min(DOUBLINGS, doublings))) * DOUBLING_WIDTH

    judged, colour = figure.judged(), VERDICT_COLOURS[figure.verdict().rstrip("?")]
    return (f'<text x="{LABELS_WIDTH - 10}" y="{y + 4}" text-anchor="end">'
            f'{figure.title}: {KINDS[figure.kind][0]}</text>'
            f'<path d="M{place(min(judged)):.1f} {y}H{place(max(judged)):.1f}" stroke="{colour}" stroke-width="2"/>'
            f'<circle cx="{place(statistics.median(judged)):.1f}" cy="{y}" r="4" fill="{colour}"/>')


def targets(figures):
    bottom = TOP + len(figures) * ROW_HEIGHT
    out = []
    for step, text in enumerate(("4 x worse", "2 x worse", "target", "2 x better", "4 x better")):
        x = LABELS_WIDTH + step * DOUBLING_WIDTH
        out.append(f'<path d="M{x} {TOP - 12}V{bottom - 6}" stroke="{"#000" if step == DOUBLINGS else "#ddd"}"/>'
                   f'<text x="{x}" y="{TOP - 18}" text-anchor="middle">{text}</text>')
    return out + [against_target(figure, TOP + at * ROW_HEIGHT) for at, figure in enumerate(figures)]


def chart(figures):
    """An SVG: all figures that have a target, and below them a panel for each row that has points."""
    judged, rows = [figure for figure in figures if figure.target], {}
    for figure in figures:
        if figure.point and figure.kind == "cpu":
            rows.setdefault(figure.row, []).append(figure)
    step, top = WIDTH + LEFT + 30, 2 * TOP + len(judged) * ROW_HEIGHT
    panels = [f'<g transform="translate({LEFT + at * step} {top})">\n{panel(points)}\n</g>'
              for at, points in enumerate(rows.values())]
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{2 * step + 20}" '
                      f'height="{top + (HEIGHT + 30 if rows else 0)}" font-family="sans-serif" font-size="12">',
                      '<rect width="100%" height="100%" fill="white"/>', *targets(judged), *panels, "</svg>\n"])
