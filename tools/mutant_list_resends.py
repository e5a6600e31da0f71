# SPDX-License-Identifier: Apache-2.0
"""Mutants of the receipts of budget steps (src/keyspace/receipts/step_log.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

CORRECTOR = "src/node/ids/corrector.c"
EFFECT = "src/keyspace/receipts/effect.c"
LATE_RETURN = "src/keyspace/receipts/late_return.c"
LOST_MEMBERS = "src/node/meters/lost_members.c"
RECEIPT_SYNC = "src/node/ids/receipt_sync.c"
RECEIPTS = "src/keyspace/receipts/receipts.c"
REMOVALS = "src/keyspace/receipts/removals.c"
REMOVAL_SYNC = "src/node/ids/removal_sync.c"
RETENTION = "src/keyspace/receipts/retention.c"
UNVERIFIED = "src/keyspace/receipts/unverified.c"

# name, rule, file, old text, new text
ONE_REGION = tuple(Mutant(*fields, scenario="SIM-90r") for fields in (
    ("first_window_is_abandoned", "the receipts from the first window of an outage stay", RETENTION,
     "outage_ms + OUTAGE_MARGIN_MS + r->window_ms", "outage_ms"),
    ("audit_finds_no_winner", "a strict record makes a copy below strict a duplicate",
     "src/keyspace/receipts/duplicates.c", "record && record->has_strict_copy;", "record && false;"),
    ("audit_takes_any_record", "... but its own record does not", "src/keyspace/ops/step_audit.c",
     "ENDED_STRICT_COST | (is_event", "(is_event"),
    ("horizon_passes_audit", "the horizon waits for the audit", CORRECTOR,
     "    if (step_audit_is_pending(n->keyspace)) c->pass.horizon_ms = 0;\n", ""),
    ("answer_precedes_audit", "... and so does a complete answer", "src/node/meters/confirmation.c",
     " && !step_audit_is_pending(n->keyspace)", ""),
    ("earlier_weak_copy_wins", "a copy below strict loses to a strict one", RECEIPTS,
     "!= b_is_below_strict) return", "!= b_is_below_strict && false) return"),
    ("late_audit_is_trusted", "steps are unverified if their records expire before the audit", UNVERIFIED,
     "    if (is_late) unverified_mark(steps, steps->unaudited, now_ms);\n", ""),
    ("audited_steps_are_unverified", "... and not otherwise", UNVERIFIED,
     "if (can_audit)", "if (can_audit && false)"),
    ("acceptance_is_not_journaled", "a change of the unverified range is journaled at once", UNVERIFIED,
     "    steps->needs_append = true;\n", ""),
    ("one_region_has_strict_copies", "strict steps of one region are not copies", RECEIPTS,
     "a->steps.region == b->steps.region) return false;", "false) return false;"),
    ("block_has_one_copy", "concurrent writers of a block lose no record", "src/keyspace/hash/ended.c",
     "            result = ERR_OK;\n        }\n", "            result = ERR_OK;\n        }\n        break;\n"),
))

TWO_REGIONS = tuple(Mutant(*fields, scenario="SIM-90s") for fields in (
    ("other_region_is_audited", "the audit cannot find a strict copy in another region", UNVERIFIED,
     "can_audit = log->kind == LOG_ORDINARY && ", "can_audit = "),
    ("own_step_is_in_transit", "a copy from just before the return is unverified", UNVERIFIED,
     "!log_is_own(r, log) && unseen", "unseen"),
    ("abandoned_steps_are_unseen", "a peer that reports steps as abandoned has not missed them", UNVERIFIED,
     "greater(position, log->steps.peer_abandoned_end)", "position"),
    ("horizon_needs_own_receipts", "the horizon passes step receipts that only a peer holds", CORRECTOR,
     " || has_recent_steps(r);", " || (has_recent_steps(r) && false);"),
))

FORGOTTEN_MEMBERS = (
    Mutant("forget_frees_receipts", "a forgotten member holds the horizon back", REMOVAL_SYNC,
           "receipts_raise_horizon(r, removals_limit_horizon(r, horizon_ms));",
           "receipts_raise_horizon(r, horizon_ms);", scenario="SIM-25l"),
    Mutant("removal_is_not_stored", "... also after restarts", REMOVAL_SYNC,
           "    (void)list_merge(&list, n->receipts);\n", "", scenario="SIM-25l"),
    Mutant("dormant_receipt_replays", "an id can be used again while its receipt is dormant", EFFECT,
           "        if (receipt_has_lapsed(r, ref, keyspace_clock_ms(k))) continue;\n", "", scenario="SIM-25l"),
    Mutant("late_copy_is_reuse", "... but not by the member that has missed it", REMOVALS,
           "== removal_writer(writer)) return true;", "== removal_writer(writer)) return false;", scenario="SIM-25m"),
    Mutant("dormant_receipts_stay", "dormant receipts are dropped at the limit", RETENTION,
           "receipts_expire(r, now_ms) || receipts_drop_spare(r);", "receipts_expire(r, now_ms);", scenario="SIM-25m"),
    Mutant("dormant_rounds_continue", "an idle cluster is quiet once all receipts are dormant",
           "src/node/ids/corrector.c",
           "are_dormant = all_are_dormant(n, clock_ms);", "are_dormant = n->failed && all_are_dormant(n, clock_ms);",
           scenario="SIM-90"),
    Mutant("missed_step_is_obsolete", "the receipts of steps wait for a forgotten member", RETENTION,
           "        if (removals_cover(&r->removals, chunk->newest_ms)) break;\n", "", scenario="SIM-90z"),
    Mutant("return_needs_no_audit", "an audit follows its return", "src/node/ids/step_round.c",
           "set_return_audit(n, RETURN_AUDIT_DUE);", "set_return_audit(n, RETURN_AUDIT_DONE);", scenario="SIM-90z"),
    Mutant("abandoned_cargo_is_trusted", "steps whose receipts it has abandoned are unverified", LATE_RETURN,
           "if (abandoned.to_ms > 0) lost", "if (abandoned.to_ms > 0 && false) lost", scenario="SIM-90z"),
    Mutant("dormant_receipts_use_reserve", "void buckets of dormant receipts stop no event", CORRECTOR,
           "if (void_buckets_use_reserve(n->keyspace))", "if (void_buckets_use_reserve(n->keyspace) && false)",
           scenario="SIM-90o"),
    Mutant("dormant_receipts_look_full", "dormant receipts cause no warning", "src/keyspace/receipts/ids.c",
           " + receipts_dormant_bytes(r);", ";", scenario="SIM-25m"),
)

CATCH_UP = tuple(Mutant(*fields, scenario="SIM-90y") for fields in (
    ("catch_up_step_is_strict", "a step that may lack another region's record is audited", UNVERIFIED,
     "    return is_audited;", "    return false;"),
    ("catch_up_without_room", "... or else unverified", UNVERIFIED,
     "else if (may_be_copy && ", "else if (may_be_copy && false && "),
    ("relayed_report_hides_step", "... also if a peer that has the step relays the report", UNVERIFIED,
     "if (chunk->newest_ms + RELAYED_MS <= now_ms) break;", "if (chunk->newest_ms <= now_ms) break;"),
    ("missed_steps_are_relayed_late", "a node relays a report of missed steps at once",
     "src/keyspace/receipts/step_report.c", "    r->steps.version++; /* only", "    /* only"),
    ("answer_precedes_relay", "... and polls again before a complete answer", "src/node/meters/confirmation.c",
     "if (c->is_second_poll ||", "if (true || c->is_second_poll ||"),
))

LATE_RETURNS = tuple(Mutant(*fields, scenario="SIM-25n") for fields in (
    ("return_after_week_is_trusted", "events are unverified if the horizon has passed their member's absence",
     LATE_RETURN, "if (horizon_ms > before_absence_ms)", "if (horizon_ms > before_absence_ms && false)"),
    ("drop_is_not_recorded", "... or if the cluster has dropped receipts near them", RETENTION,
     "if (has_events_or_steps(r, chunk))", "if (has_events_or_steps(r, chunk) && false)"),
    ("remembered_event_has_window", "... or any later one, for a remembered event", LATE_RETURN,
     "is_remembered ? RECEIPT_TIME_MAX : date_ms", "date_ms"),
    ("drop_during_return_is_missed", "... also during the return", LATE_RETURN,
     "    if (is_lost) unverified_mark(&r->steps, state->writes.range, now_ms);\n", ""),
    ("replicated_event_is_unverified", "events that the cluster has are not", LATE_RETURN,
     "seq <= known || ", "(seq <= known && false) || "),
    ("unverified_range_needs_steps", "the range is shared in a cluster without budgets", REMOVAL_SYNC,
     "!steps->is_used && steps->unverified_stamp > 0;", "false;"),
))

FULL_MEMORY = (
    Mutant("abandonment_passes_outage", "an abandoned correction raises the horizon only to its own date", RETENTION,
           "if (chunk->items[i].is_correction) latest_ms", "latest_ms", scenario="SIM-25o"),
)

LOSSES = tuple(Mutant(*fields, scenario="SIM-25v") for fields in (
    ("removal_loses_nothing", "a removed member may be gone with events", LOST_MEMBERS,
     "    end_member_run(n, m, WRITER_LOST);\n", ""),
    ("empty_disk_loses_nothing", "... and so may one that returns with an empty disk", LOST_MEMBERS,
     "? WRITER_SETTLED : WRITER_LOST", "? WRITER_SETTLED : WRITER_RUNNING"),
    ("late_closed_port_counts", "... also if its port is found closed after a partition", LOST_MEMBERS,
     "    if (!is_seen_to_stop(n, m)) return;\n", ""),
    ("reset_link_counts_as_stop", "... even one that is shorter than a heartbeat", LOST_MEMBERS,
     "(l->was_read_to_end ? n->config.heartbeat_ms : 0)", "(l->id != 0 ? n->config.heartbeat_ms : 0)"),
    ("goodbye_hides_backlog", "... or if it says goodbye before it has sent its entries", LOST_MEMBERS,
     "if (has_all && m->has_shut_down)", "if (m->has_shut_down)"),
    ("loss_spares_earlier_sums", "... whatever time its events have", "src/keyspace/receipts/lost_usage.c",
     "WRITER_LOST || from_ms >", "WRITER_LOST || from_ms < record.contact_ms || from_ms >"),
    ("closed_port_needs_acceptance", "a stop that a peer has seen needs no acceptance", LOST_MEMBERS,
     "may_be_stop ? n->now_ms", "may_be_stop && false ? n->now_ms"),
    ("writers_are_not_recovered", "stops and losses survive restarts", LOST_MEMBERS,
     "at + 1 == WRITER_NUMBERS &&", "false &&"),
))

RESEND_MUTANTS = ONE_REGION + TWO_REGIONS + FORGOTTEN_MEMBERS + CATCH_UP + LATE_RETURNS + FULL_MEMORY + LOSSES
