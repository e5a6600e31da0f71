# SPDX-License-Identifier: Apache-2.0
"""Mutants of forwarded pipelines and budget reads (src/node/forward_gate.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

FORWARD = "src/command/forward.c"
MARKS = "src/command/budget/marks.c"
ORIGIN = "src/node/strict/origin.c"
RUNNER = "src/node/strict/runner.c"

# name, rule, file, old text, new text
ORDER = tuple(Mutant(*fields, scenario="SIM-90p") for fields in (
    ("follower_ignores_marks", "a follower that meets a mark is returned", "src/command/budget/spending.c",
     "marks_forbid(s->run->context, s->call))", "marks_forbid(s->run->context, s->call) && false)"),
    ("granted_follower_ignores_marks", "... also a charge or a reservation that would be granted",
     "src/command/budget/spending.c", "    check_marks(s);\n    return granted;", "    return granted;"),
    ("refusal_leaves_no_mark", "a refused step marks its budgets", MARKS, "state != BUDGET_IS_REFUSED && ", ""),
    ("limited_leaves_no_mark", "... and so does one that a limit refuses", MARKS, " && state != BUDGET_IS_LIMITED", ""),
    ("read_leaves_no_mark", "... and a read", MARKS,
     "return call->step->writes && state", "return !call->step->writes ? true : state"),
    ("refusal_marks_first_budget", "... all of its budgets", MARKS,
     "i < call->count; i++) step_marks_add(", "i < 1; i++) step_marks_add("),
    ("refusal_spares_limits", "... and its limits", MARKS,
     "i < call->limits_count; i++)\n        step_marks_add(", "i < call->limits_count && false; i++) step_marks_add("),
    ("step_leaves_id_unmarked", "every step marks its id", MARKS,
     "    if (budget_step_has_id(call->step)) step_marks_add(call->marks, id_mark(c, call));\n", ""),
    ("marks_skip_unnamed_budgets", "marks also apply to the budgets of a hold that a step leaves out",
     "src/command/budget/spending.c",
     "    if (s->call->marks && marks_forbid(s->run->context, s->call))",
     "    struct budget_call named = *s->call;\n    if (budget_step_follows_hold(named.step)) named.count = 1;\n"
     "    if (named.marks && marks_forbid(s->run->context, &named))"),
    ("marks_end_with_turn", "a mark lasts until its step has ended on the origin", RUNNER,
     "        buffer_release(&l->runner.results);\n",
     "        buffer_release(&l->runner.results);\n        buffer_release(&l->runner.marks);\n"),
    ("marks_end_one_step_early", "... and no step earlier", RUNNER,
     "step_marks_drop(&link->marks, ended);", "step_marks_drop(&link->marks, ended + 1);"),
    ("follower_passes_failed_step", "no follower runs after a step that its runner could not run", RUNNER,
     "    if (!has_run) link->broken = step->number;\n", ""),
    ("follower_passes_declined_step", "... or has returned from its queue", RUNNER,
     "read_step(&r, &step); l->runner.broken = step.number)", "read_step(&r, &step);)"),
    ("follower_passes_recalled_step", "... or that its origin has recalled", ORIGIN,
     "    break_pipelines(o, o->ended);\n", ""),
    ("follower_passes_unsent_step", "... or has not sent", ORIGIN,
     "            break_pipelines(o, step->number);\n", ""),
    ("follower_changes_runner", "... or has sent to another runner", ORIGIN,
     "        if (runner && runner->id != o->link) break_pipelines(o, step->number - 1);\n", ""),
    ("follower_names_predecessor", "a follower names the first step of its pipeline", FORWARD,
     "return f->last->pipeline > 0 ? f->last->pipeline : f->last->number;", "return f->last->number;"),
)) + (
    Mutant("marks_skip_first_step", "the marks of a pipeline's first step count", "src/node/step_marks.h",
           "marks[i].number >= m->pipeline", "marks[i].number > m->pipeline", scenario="SIM-90p", includer=MARKS),
)

FAULTS = (
    Mutant("recalled_read_is_unconfirmed", "a recalled read has had no effect", FORWARD,
           "runs_here && !f->step->writes ? FORWARD_RETURNED : f->step->state", "f->step->state", scenario="SIM-90f"),
)

COSTS = tuple(Mutant(*fields, scenario="SIM-90q") for fields in (
    ("followers_wait_for_reply", "a follower is sent while earlier steps are open", FORWARD,
     "f->count >= PIPELINE_STEPS_MAX", "f->count >= 1"),
    ("every_step_marks_budgets", "a step with a record does not hold up its followers", MARKS,
     "if (has_left_record(call)) return;", "if (has_left_record(call) && false) return;"),
    ("reads_run_on_origin", "a budget's read is forwarded", ORIGIN,
     "!runner || step->request.len", "!runner || !step->writes || step->request.len"),
))

PIPELINE_MUTANTS = ORDER + FAULTS + COSTS
