# SPDX-License-Identifier: Apache-2.0
"""The memory forecasts on modelled curves: they warn in time, and stay quiet about memory that levels off."""
import itertools
import json
import math

import pytest

from support.alert_rules import promtool, rules
from support.memory import HEADROOM, REMEDIES

HOUR, DAY = 60, 1440  # times are minutes
SCRAPE_INTERVAL = 2
HOURS, WEEKS = "QuipuMemoryFullInHours", "QuipuMemoryFullInWeeks"


def steady(minute):
    return 1


def office_hours(minute):
    """Noon has three times the traffic of midnight, and a weekday twice that of the weekend."""
    return (1 - math.cos(2 * math.pi * minute / DAY) / 2) * (0.5 if minute // DAY % 7 in (3, 4) else 1)


def kept(days, retention, batch, traffic=steady):
    """For each minute, the size of data that is freed in batches after its retention. Steady traffic peaks at 1."""
    sums = list(itertools.accumulate(map(traffic, range(days * DAY))))
    return [(total - sums[max(0, (minute - retention) // batch * batch)]) / (retention + batch)
            for minute, total in enumerate(sums)]


def ended_requests(days, traffic=steady):
    """The worst case: all budgets free theirs at the same time."""
    return kept(days, DAY, 6 * HOUR, traffic)


def paid_api(days, traffic=steady):
    parts = zip(ended_requests(days, traffic), kept(days, 2 * HOUR, HOUR), kept(days, 62 * DAY, DAY))
    return [300 * requests + 35 * minutes + 300 * hours for requests, minutes, hours in parts]


def run_rule(folder, name, step, series, **checks):
    """Evaluates the rule every `step` minutes. The checks are in promtool's format."""
    rule, = (rule for rule in rules() if rule["alert"] == name)
    (folder / "rules.yml").write_text(json.dumps({"groups": [{"name": "memory", "rules": [rule]}]}))
    (folder / "test.yml").write_text(json.dumps({
        "rule_files": ["rules.yml"], "evaluation_interval": f"{step}m",
        "tests": [{"interval": f"{SCRAPE_INTERVAL}m",
                   "input_series": [{"series": key, "values": values} for key, values in series.items()], **checks}]}))
    promtool("test", "rules", folder / "test.yml")


def check_firing(folder, name, curve, limit, quiet=None, firing=None):
    """`quiet` and `firing` are ranges of time in which the alert never and always fires."""
    step = 4 if name == HOURS else 4 * HOUR
    samples = curve[::SCRAPE_INTERVAL]
    series = {"quipu_counters_memory_bytes": " ".join(f"{size:.6f}" for size in samples),
              "quipu_counters_memory_limit_bytes": f"{limit:.6f}x{len(samples)}"}
    tests = []
    for period, fires in (quiet, False), (firing, True):
        if period:
            first, last = (time // step for time in period)
            window = (last - first) * step - 1
            tests.append({"expr": f'sum(count_over_time(ALERTS{{alertstate="firing"}}[{window}m])) or vector(0)',
                          "eval_time": f"{last * step}m",
                          "exp_samples": [{"labels": "{}", "value": (last - first) * fires}]})
    run_rule(folder, name, step, series, promql_expr_test=tests)


def time_of_reaching(curve, limit):
    return next(minute for minute in range(0, len(curve), SCRAPE_INTERVAL) if curve[minute] >= limit)


def test_a_node_that_is_too_small_alerts_six_hours_ahead(tmp_path):
    curve = paid_api(1)
    full = time_of_reaching(curve, 220)
    check_firing(tmp_path, HOURS, curve, 220, quiet=(0, full - 13 * HOUR // 2), firing=(full - 5 * HOUR, full))


def test_a_surge_alerts_although_batches_are_freed(tmp_path):
    curve = ended_requests(4, lambda minute: 1 if minute < 3 * DAY else 4)
    full = time_of_reaching(curve, 2)
    check_firing(tmp_path, HOURS, curve, 2, quiet=(0, 3 * DAY), firing=(full - 2 * HOUR, full))


@pytest.mark.parametrize("traffic", [steady, office_hours])
def test_growing_meters_warn_two_weeks_ahead(tmp_path, traffic):
    curve = paid_api(42, traffic)
    full = time_of_reaching(curve, 500)
    check_firing(tmp_path, WEEKS, curve, 500, quiet=(0, full - 21 * DAY), firing=(full - 13 * DAY, full))


@pytest.mark.parametrize("name", [HOURS, WEEKS])
def test_a_sawtooth_just_below_the_limit_is_quiet(tmp_path, name):
    check_firing(tmp_path, name, ended_requests(9), 1.05, quiet=(2 * DAY, 9 * DAY))


@pytest.mark.parametrize("traffic", [steady, office_hours])
@pytest.mark.parametrize("name, model, days", [(HOURS, ended_requests, 9), (WEEKS, paid_api, 70)])
def test_a_node_with_the_recommended_headroom_is_quiet_while_it_fills(tmp_path, name, model, days, traffic):
    curve = model(days, traffic)
    busiest = max(map(traffic, range(DAY)))  # the sizing table asks for this rate
    check_firing(tmp_path, name, curve, HEADROOM * max(model(days, lambda _: busiest)), quiet=(0, days * DAY))


def test_a_weekly_cycle_just_below_the_limit_is_no_trend(tmp_path):
    curve = ended_requests(28, office_hours)
    check_firing(tmp_path, WEEKS, curve, 1.05 * max(curve), quiet=(0, 28 * DAY))


@pytest.mark.parametrize("name, days", [(HOURS, 2), (WEEKS, 32)])
def test_an_import_is_quiet(tmp_path, name, days):
    flat = days * DAY // 2
    check_firing(tmp_path, name, [10] * flat + list(range(10, 80, 5)) + [80] * flat, 100, quiet=(0, days * DAY))


@pytest.mark.parametrize("kind", REMEDIES)
def test_the_description_names_the_remedy_for_the_nodes_largest_part(tmp_path, kind):
    node = 'job="quipu",instance="a"'
    series = {f'quipu_memory_contents_bytes{{{node},kind="{each}"}}': f"{1 + (each == kind)}x5" for each in REMEDIES}
    series['quipu_memory_contents_bytes{job="quipu",instance="b",kind="other"}'] = "9x5"
    series[f"quipu_memory_refusals_total{{{node}}}"] = "0+1x5"
    subject, remedy = REMEDIES[kind]
    annotations = {"summary": "New counters are refused for lack of memory. Raise --max-memory or delete counters.",
                   "description": f"{subject} are the largest part; {remedy}."}
    alert = {"exp_labels": {"job": "quipu", "instance": "a", "severity": "critical"}, "exp_annotations": annotations}
    run_rule(tmp_path, "QuipuOutOfMemory", 1, series,
             alert_rule_test=[{"alertname": "QuipuOutOfMemory", "eval_time": "8m", "exp_alerts": [alert]}])
