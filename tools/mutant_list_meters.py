# SPDX-License-Identifier: Apache-2.0
"""Mutants of meters. mutant_list.py describes the fields."""
from mutant_list import Mutant

USAGE = "src/keyspace/meter/usage.c"
SWEEP = "src/keyspace/meter/sweep.c"
SWEEPER = "src/node/meters/sweeper.c"
DUPLICATES = "src/keyspace/receipts/duplicates.c"
ID_BLOCKS = "src/keyspace/meter/id_blocks.c"
RECENT_IDS = "src/keyspace/meter/recent_ids.c"
ROUND = "src/node/ids/handover_round.c"
EVENT_ACKS = "src/node/meters/event_acks.c"

# name, rule, file, old text, new text
METER_MUTANTS = tuple(Mutant(*fields, scenario="SIM-25f") for fields in (
    ("meter_ids_per_bucket", "an id is unique in its meter", "src/keyspace/receipts/receipts.c",
     ">> 32) ^ counter_at(r, counter)->scope;", ">> 32) ^ counter;"),
    ("meter_ignores_duplicates", "a waiting duplicate makes an answer incomplete", USAGE,
     "if (err == ERR_OK && q->checks_duplicates)", "if (err != ERR_OK && q->checks_duplicates)"),
    ("meter_ignores_repairs", "a bucket that differs from its leaves makes an answer incomplete", USAGE,
     "needs_repair = usage->difference != 0;", "needs_repair = usage->difference == 1;"),
    ("meter_confirms_without_poll", "a complete answer waits for the members", "src/node/meters/full_poll.c",
     "if (state == POLL_PENDING || n->commits.synced < p->append) return false;",
     "if (state == POLL_PENDING) return true;"),
    ("meter_frees_duplicates", "a bucket stays while it has receipts", SWEEP,
     "|| may_be_corrected(v, b))", "|| (b.resolution == RESOLUTION_DAY && may_be_corrected(v, b)))"),
    ("meter_abandons_ids", "a meter's receipts outlast an outage", "src/keyspace/receipts/receipts.c",
     "if (r->meters == 0) return false;", "if (r->meters < UINT32_MAX) return false;"),
    ("meter_never_repairs", "a coarse bucket is set to the sum of the finer ones", SWEEP,
     "differs && is_certain && !lacks_floor ?", "differs && is_certain && lacks_floor ?"),
    ("meter_own_retention_only", "the longest retention applies", SWEEPER,
     "        lengthen(&retention, &m->status.usage);\n", ""),
    ("meter_horizon_ignores_ids", "receipts expire only after their handover", ROUND,
     "has_events(n) ? n->handover_round->stored_ms : UINT64_MAX", "has_events(n) ? UINT64_MAX - 1 : UINT64_MAX"),
    ("meter_own_id_retention", "the longest retention of ids applies", SWEEPER,
     "usage.settings[SHARED_METER_IDS] > ids_ms)", "usage.settings[SHARED_METER_IDS] < ids_ms)"),
    ("meter_keeps_ids", "ids are freed after their retention", SWEEP,
     "(written_ms >= v->sweep->ids_from_ms && !is_void)", "!is_void"),
    ("meter_overwrites_ids", "a handover keeps the ids of its node's copy", ID_BLOCKS,
     "if (copy.source->replica == replica) own = copy;",
     "if (copy.source->replica == replica) own.epoch = copy.epoch;"),
    ("untimed_ids_skip_yesterday", "an event without a time is recognized for a day", "src/keyspace/meter/record.c",
     "from_ms = untimed_retention_start_ms(view_ms(o->by)),", "from_ms = view_ms(o->by) - DAY_MS / 2,"),
    ("untimed_ids_stay", "... and its id is freed then", SWEEP,
     "id_level_is_untimed(block.level) ? v->sweep->untimed_from_ms : 0;", "0;"),
    ("untimed_ids_not_evicted", "... or when memory is short", SWEEPER,
     "n->ready ? eviction_plan_ms(", "!n->ready ? eviction_plan_ms("),
)) + tuple(Mutant(*fields, scenario="SIM-25h") for fields in (
    ("meter_ids_without_anchor", "a deletion voids the ids that a concurrent handover stores", ID_BLOCKS,
     "copy->epoch == NO_EPOCH || anchor_holds(", "copy->epoch != NO_EPOCH + 1 || anchor_holds("),
    ("meter_deleted_event_replays", "a deleted event can be sent again", "src/keyspace/receipts/effect.c",
     " && receipt_counts_in_meter(o, ref))", ")"),
    ("meter_twins_not_corrected", "a live event and its row in a file are duplicates",
     "src/keyspace/receipts/receipts.c", "if (receipt_chunk_of(r, later)->log) note_suspect(r, later);", ""),
    ("meter_witness_loses_date", "a witness restores an event under its dated id", "src/keyspace/receipts/witnesses.c",
     "witness->is_dated ? DATED_WITNESS_MARK : WITNESS_MARK", "WITNESS_MARK"),
    ("meter_stores_deleted_ids", "only the ids of events that count are stored", RECENT_IDS,
     "&& receipt_counts(e->key->k, ref, e->view, &e->lifetime);", ";"),
    ("meter_rename_drops_recent_ids", "RENAME moves the ids that only receipts have", "src/keyspace/meter/copy.c",
     "t->left = UINT32_MAX;", "t->left = 0;"),
    ("meter_replay_without_witness", "a replay outlives a deletion that its node lacks", "src/node/ids/id_lease.c",
     "lease->end.clock_ms : 0;", "lease->end.clock_ms : UINT64_MAX;"),
    ("meter_ignores_witnesses", "an event that has yet to be restored makes an answer incomplete", DUPLICATES,
     "return is_waiting(&e) && !e.is_closed;", "return e.excess != 0 && !e.is_closed;"),
)) + tuple(Mutant(*fields, scenario="SIM-25k") for fields in (
    ("meter_corrects_resent_event", "a deleted event makes no duplicate", DUPLICATES,
     "e->has_trailer ? receipt_counts_in_meter(e->key, ref) : is_in_force(e, ref)", "is_in_force(e, ref)"),
)) + tuple(Mutant(*fields, scenario="SIM-25g") for fields in (
    ("meter_rename_leaves_winner", "an event that RENAME has moved does not count in the old meter", DUPLICATES,
     "is_surplus = is_duplicate || find_taken_copy(e, suspect);",
     "is_surplus = is_duplicate || (find_taken_copy(e, suspect) && e->has_corrections);"),
    ("meter_reset_takes_floor", "a floor survives with the events that depend on it", "src/keyspace/meter/record.c",
     "leaf.resolution > RESOLUTION_MINUTE ? meter_hold_floor(", "leaf.resolution > RESOLUTION_DAY ? meter_hold_floor("),
)) + (
    Mutant("untimed_ids_not_copied", "COPY and RENAME take the ids of events without a time along", RECENT_IDS,
           "is_untimed && !untimed_ids_are_kept(e->key->k) ?", "is_untimed && !e->selection->settled ?",
           scenario="SIM-25g"),
    Mutant("untimed_ids_of_peers_lapse", "a forgotten member's event without a time has duplicates for a day",
           "src/keyspace/receipts/receipts.c", "    event_list_add_untimed(r, ref);\n", "", scenario="SIM-25l"),
    Mutant("meter_hands_over_early", "a handover waits for its poll", ROUND,
           "HANDOVER_POLLING && poll == POLL_COMPLETE", "HANDOVER_POLLING && poll != POLL_VOID", scenario="SIM-25i"),
    Mutant("ids_relayed_without_receipts", "receipts precede the entries that a node relays",
           "src/node/ids/receipt_sync.c", "== needed || send_scheduler_is_serving(l, log->replica);", "== needed;",
           scenario="SIM-25j"),
    Mutant("meter_exists_by_metadata", "only buckets make a meter exist", "src/keyspace/store/collection.c",
           ".len != BUCKET_NAME_BYTES ? GROUP_METADATA", ".len == 0 ? GROUP_METADATA", scenario="SIM-25i"),
    Mutant("full_poll_never_backs_off", "a poll that cannot end is repeated with a backoff",
           "src/node/meters/full_poll.c", "RETRY_MS_MAX 1000u", "RETRY_MS_MAX 100u", scenario="SIM-40b"),
    Mutant("event_acked_without_peer", "the reply to an event waits until a peer has it", EVENT_ACKS,
           "ack_peers_link_has(n, l, mark)) return true;", "mark.replica == n->own) return true;"),
    Mutant("unreplicated_events_unannounced", "a node announces the events that it has acknowledged without a peer",
           EVENT_ACKS, "a->state != EVENTS_REPLICATED))", "a->state == EVENTS_RESUMED))"),
    Mutant("backlog_keeps_bucket_cell", "the backlog finds a bucket by its address", "src/keyspace/merge/merge.c",
           "cell_ref_of(k, s, stripe_address(s, number));", "cell_ref_of(k, s, number);", scenario="SIM-25f"),
    Mutant("receipts_miss_packed_buckets", "a receipt finds its bucket also when that is packed",
           "src/keyspace/receipts/effect.c", "return stripe_find(s,", "return table_find(s,", scenario="SIM-25f"),
    Mutant("packing_loses_self_baseline", "a packed entry equals that of the cell", "src/keyspace/store/packed.c",
           "    values[COLUMN_BASELINE_SEQ] = (int64_t)seq_mirror(x->self_baseline.seq, entry->seq);\n", "",
           scenario="SIM-25f"),
    Mutant("split_scan_skips_rest", "a full scan sends only as far as its walk has kept", "src/cluster/full_scan.c",
           "if (incarnation_end > g->covered) incarnation_end = g->covered;",
           "if (incarnation_end > g->range.to) incarnation_end = g->range.to;", scenario="SIM-25f"),
)
