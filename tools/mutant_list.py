# SPDX-License-Identifier: Apache-2.0
"""The mistakes that `./dev mutants` makes, each against one rule of the design. They are small, and of the kind that
an engineer makes on a busy day and a reviewer overlooks: none changes more than a few lines of one file.

`old` is there exactly once in the file; when the code around it moves, lint says so, and whoever moved it brings the
entry up to date. mutant_catches.txt has the seed that catches each. `always` are faults that each run has
then, and `nodes` how many there are, since few runs draw that. Seeds with many counters take most of the time, and are
passed over unless the mistake is one that only `large` runs show."""
from typing import NamedTuple


FORKS = ("DISK_OLD", "DISK_COPIED")
DAMAGE = ("BIT_FLIP", "SECTOR_ZERO")


class Mutant(NamedTuple):
    name: str
    rule: str
    file: str
    old: str
    new: str
    always: tuple[str, ...] = ()
    nodes: int = 0
    large: bool = False
    scenario: str = ""  # runs in place of the random seeds
    often: tuple[str, ...] = ()  # faults that occur once or twice a second
    includer: str = ""  # if `file` is a header: the one source file that is compiled with the mistake
    test: str = ""  # for code outside the simulator: the process test that catches it, as FILE::TEST


MUTANTS = (
    # --- Peer queries

    Mutant(
        "answer_to_any_query",
        "an answer belongs to the query that it names",
        "src/node/peers/query.c",
        "while (q && q->id != id) q = q->next;",
        "while (q && q->id < id) q = q->next;",
        scenario="SIM-83"),
    Mutant(
        "query_waits_for_silent_peer",
        "a query ends at its timeout",
        "src/node/peers/query.c",
        "if (n->stopping || n->now_ms >= q->deadline_ms) return true;",
        "if (n->stopping) return true;",
        scenario="SIM-83"),

    # --- Entries

    Mutant(
        "merge_by_maximum",
        "of two entries the one with the higher seq is the newer, not the one with the higher net",
        "src/keyspace/merge/merge.c",
        "    ret_result->is_new = seq > before;\n",
        "    ret_result->is_new = before == 0 || entry->net > old.net;\n    (void)seq;\n"),
    Mutant(
        "last_one_wins",
        "an entry that comes late never takes the place of a newer one",
        "src/keyspace/merge/merge.c",
        "    ret_result->is_new = seq > before;\n",
        "    ret_result->is_new = seq != before;\n"),
    Mutant(
        "short_way_takes_any_entry",
        "the short way of a plain entry is for newer ones alone",
        "src/keyspace/store/in_place.c",
        "    if (writer->entry.seq <= old.seq || ",
        "    if (writer->entry.seq == old.seq || ",
        scenario="SIM-7e"),
    Mutant(
        "short_way_forgets_older_versions",
        "the short way of a commit is not for an entry that stood when a loose boot began",
        "src/keyspace/merge/commit.c",
        "(durable > 0 && durable <= encoder->image_seq_max)",
        "(durable > 0 && durable < encoder->image_seq_max)",
        always=FORKS),
    Mutant(
        "supersedes_a_neighbour",
        "only the place of an entry that was written anew is passed over",
        "src/cluster/backlog.c",
        "    if (position->seq == seq) position->cell = CELL_REF_NONE;\n",
        "    if (back > 0) position_at(b, b->count - (uint32_t)back)->cell = CELL_REF_NONE;\n"
        "    (void)position;\n"),
    Mutant(
        "stale_sum",
        "what a full counter shows is the sum of its shares, also after a peer's entry",
        "src/keyspace/store/stripe.c",
        "    const generation_id longest = expanded_refresh(copy, ROLE_COUNTER, by);\n",
        "    const generation_id longest = copy->has_extras || copy->count < 2 ? "
        "expanded_refresh(copy, ROLE_COUNTER, by) "
        ": 0;\n"),
    Mutant(
        "spill_publishes_pending",
        "what is pending is not in the durable entry, also when a cell becomes a full one",
        "src/keyspace/store/encoding.c",
        "    if (c->has_increments) saved.is_quiet = false;\n",
        "    if (cell_is_inline(c) && own->seq > 0) saved.versions->entry->net = c->net;\n"),
    Mutant(
        "peers_get_the_pending_version",
        "only the durable version of an own entry leaves the node",
        "src/keyspace/store/encoding.c",
        "    if (cell_versions(s, c)) return version_entry(s, cell_versions(s, c), room);\n",
        ""),
    Mutant(
        "sum_forgets_what_was_there",
        "a peer's newer entry takes the place of its older one, and adds only what is more",
        "src/keyspace/store/in_place.c",
        "entry_sum(&writer->entry) - entry_sum(&old);",
        "entry_sum(&writer->entry);"),
    Mutant(
        "serialized_seals_what_is_durable",
        "a commit takes the increments since the one before along, also where they are not in the share so far",
        "src/keyspace/store/seal.c",
        "    if (c->has_increments) cell_apply_increments(s, c, &own.entry);\n",
        "    if (c->has_increments) own.entry.seq++;\n"),
    Mutant(
        "self_base_wins_tie",
        "at equal seq a foreign base beats the self base",
        "src/crdt/entry.c",
        "    *ret_is_foreign = foreign.seq > 0 && foreign.seq >= self.seq;\n",
        "    *ret_is_foreign = foreign.seq > 0 && foreign.seq > self.seq;\n",
        scenario="SIM-82b"),

    # --- Resets, deletion, drains

    Mutant(
        "reset_without_base",
        "a reset says how much of each other share it has seen",
        "src/crdt/reset.c",
        "        if (entry->seq == 0) continue;\n",
        "        if (entry->seq > 0) continue;\n"),
    Mutant(
        "base_beyond_the_entry_counts",
        "a share whose known entry is older than what a reset has seen counts nothing",
        "src/crdt/contents.c",
        "c->is_foreign && seq <= c->baseline.seq;",
        "c->is_foreign && seq <= c->baseline.seq && c->baseline.seq <= c->view.entries[c->entry_index].entry.seq;"),
    Mutant(
        "second_reset_keeps_the_first_base",
        "a reset raises what an earlier one of its node had seen",
        "src/crdt/baselines.c",
        "        const bool is_more = has_y && (!has_x || y->baseline.seq > x->baseline.seq);\n",
        "        const bool is_more = has_y && !has_x;\n"),
    Mutant(
        "reset_and_increment_in_one_commit",
        "a counter that is incremented after its owner's reset exists, also if both are in one commit",
        "src/crdt/reset.c",
        "after = extras_have_boundary(own->extras);",
        "after = extras_have_boundary(own->extras) && own->extras->self_baseline.seq < pending_seq;"),
    Mutant(
        "stamp_by_the_clock_alone",
        "an assignment is later than all that its node knew of, also if its clock is slow",
        "src/keyspace/store/write.c",
        "if (by.now_us > latest) return",
        "if (by.now_us > 0) return"),
    Mutant(
        "exists_while_not_zero",
        "a counter exists while something counts in it, also if that adds up to 0",
        "src/keyspace/store/expanded.c",
        "    copy->exists = survey_has_live(&e.survey);\n",
        "    copy->exists = e.value != 0 || e.assigned;\n"),
    Mutant(
        "taken_over_base_forgets_what_came_after",
        "a counter that was incremented after a reset exists, also when its owner has taken the reset's base over",
        "src/crdt/reset.c",
        "    x->after = open_part_survives(own, baseline);\n",
        "    x->after = false;\n"),
    Mutant(
        "drain_takes_all_that_shows",
        "a drain takes this node's own increments and nobody else's",
        "src/crdt/reset.c",
        "if (entry_is_former(replicas, &view.entries[i]) && !has_only",
        "if (replicas && !has_only",
        nodes=2),
    Mutant(
        "drain_skips_former_ids",
        "a drain also takes what the node counted under its former replica ids",
        "src/node/rotation.c",
        "        replicas_set_former_to(n->replicas, i, is_open ? OPEN_END : last_seq(n, i));\n",
        "",
        nodes=2),
    Mutant(
        "new_id_at_every_start",
        "a node takes a new replica id only when a limit is reached",
        "src/node/rotation.c",
        "provisional >= ROTATION_PROVISIONAL_MAX",
        "provisional > 0"),
    Mutant(
        "id_kept_beyond_the_limit",
        "a node takes a new replica id before too many incarnations are provisional",
        "src/node/rotation.c",
        "provisional >= ROTATION_PROVISIONAL_MAX",
        "provisional > ROTATION_PROVISIONAL_MAX",
        scenario="SIM-19b"),
    Mutant(
        "ownerless_finalized_without_votes",
        "a replica without an owner is finalized only after every member has voted",
        "src/node/replication/finalize.c",
        "        have_all_voted &= peer.voted >= vote;\n",
        "",
        nodes=3),
    Mutant(
        "flush_passes_over_zero",
        "FLUSHALL deletes each counter that exists, whatever its value",
        "src/keyspace/ops/bulk_reset.c",
        "err = cell_exists(c) ?",
        "err = reading.value != 0 ?"),

    # --- Conditions

    Mutant(
        "no_deadline_is_the_soonest",
        "for EXPIRE GT and LT a counter without a deadline ends never, not at once",
        "src/keyspace/ops/change.c",
        "expires_ms = reading->expires_ms > 0 ? reading->expires_ms : EXPIRY_NEVER;",
        "expires_ms = reading->expires_ms;"),
    Mutant(
        "bounds_have_one_side",
        "INCREX stays above its lower bound too",
        "src/keyspace/ops/change.c",
        "    if (result < change->lower) result = change->lower;\n",
        "",
        nodes=2),
    Mutant(
        "msetnx_looks_at_one",
        "MSETNX sets all or nothing",
        "src/keyspace/ops/bulk_reset.c",
        "        if (existing > 0 && if_absent) return ERR_OK;\n",
        "        if (existing > 0 && if_absent && i == 0) return ERR_OK;\n",
        nodes=2),

    # --- Deadlines

    Mutant(
        "read_after_the_end",
        "a read judges deadlines by the clock as it is",
        "src/keyspace/store/stripe.c",
        "    if (!times_are_current(times, by)) {\n",
        "    if (!times_are_current(times, by) && number == 0) {\n"),
    Mutant(
        "set_keeps_the_deadline",
        "SET takes the deadline away unless told otherwise",
        "src/keyspace/store/write.c",
        "request->kind == ASSIGN_SET && !sets_ttl ?",
        "request->kind == ASSIGN_DELETE ?"),

    # --- Tidying

    Mutant(
        "tidy_without_the_absent",
        "while a member is away nothing goes that it may not have",
        "src/node/gc/watermarks.c",
        "    return here == members;\n",
        "    return here <= members;\n",
        scenario="SIM-50b"),
    Mutant(
        "none_goes_early",
        "\"none\" stays while somebody may write what it has to beat",
        "src/crdt/gc/rules.c",
        ".entry.seq <= g->marks->stable && !g->may_be_reverted",
        ".entry.seq > 0",
        scenario="SIM-50h"),

    Mutant(
        "begins_without_a_word",
        "an entry that may have been dropped says that it begins anew, so that older resets take nothing off it",
        "src/keyspace/gc/collect.c",
        "    if (is_own && writer->entry.seq > keyspace_dropped_seq(k))\n",
        "    if (is_own && writer->entry.seq == UINT64_MAX)\n",
        always=("FORGET", "KILL", "START"),
        nodes=2),

    # --- Commit

    Mutant(
        "seq_at_update",
        "a durable entry keeps its seq, and is sent, until the commit that supersedes it is durable",
        "src/keyspace/merge/merge.c",
        "    if (now.seq == seq) return now;\n",
        "    const struct cell *c = number_is_packed(number) ? NULL : stripe_cell(s, number);\n"
        "    if (now.seq == seq && !(c && c->pending && c->replica == replica)) return now; /* it has a new one */\n"),
    Mutant(
        "claim_at_update",
        "a seq counts once it is on disk, not when it is given",
        "src/node/commit.c",
        "    if (err == ERR_OK) n->own_seq = c->seq_to;\n",
        "    if (err == ERR_OK) n->own_seq = c->seq_to;\n"
        "    replicas_raise_known(n->replicas, n->own, c->seq_to, n->incarnation_id);\n"),
    Mutant(
        "publish_before_sync",
        "own entries leave the node, and become durable, when they are synced and not when they are written",
        "src/node/node.c",
        "        take_written(n, event->as.done.append);\n",
        "        take_synced(n, event->as.done.append);\n"),
    Mutant(
        "reply_waits_for_last_commit",
        "a reply waits for the commit that takes the change, not for the one before it",
        "src/keyspace/store/increment.c",
        "    *ret_reading = (struct read_result){ .value = net, .exists = true, .commit = s->number };",
        "    *ret_reading = (struct read_result){ .value = net, .exists = true, .commit = s->number - 1 };"),
    Mutant(
        "read_waits_for_nothing",
        "a read that shows what is pending waits like a write",
        "src/keyspace/store/stripe.c",
        "    return s->number - ((s->number - stripe_pending_record(s, c->pending)->commit) & PENDING_COMMIT_MASK);\n",
        "    return 0;\n"),
    Mutant(
        "commit_before_boot_is_synced",
        "no seq is given before the record of the boot is on disk",
        "src/node/commit.c",
        "(FORCE(COMMIT_WAITS) || c->synced == 0)",
        "FORCE(COMMIT_WAITS)"),
    Mutant(
        "one_slice_of_the_list",
        "a commit takes the whole dirty list, however long it is",
        "src/keyspace/merge/commit.c",
        "    while (err == ERR_OK && s->taken > 0) {",
        "    for (int slices = 0; slices < 1 && s->taken > 0; slices++) {",
        large=True),
    Mutant(
        "sync_counts_for_all",
        "a sync makes durable what was written before it began, not what was written meanwhile",
        "src/node/commit.c",
        "    if (c->synced >= append) return false;\n",
        "    if (c->synced >= c->written) return false;\n"),
    Mutant(
        "durable_when_written",
        "a digest says of a peer's entries that they are durable only when they are synced here",
        "src/cluster/digest.c",
        "        .durable = version->filling > 0 ? 0 : version->durable,\n",
        "        .durable = version->known,\n",
        scenario="SIM-18"),
    Mutant(
        "durability_not_told",
        "a peer hears when its entries have become durable here",
        "src/cluster/digest.c",
        "return item->known == peer->sent_known && item->durable == peer->sent_durable &&\n"
        "           item->finalized == peer->sent_finalized &&",
        "return item->known == peer->sent_known && item->finalized == peer->sent_finalized &&"),

    # --- What comes in

    Mutant(
        "gap_is_taken",
        "a block that begins beyond what is known is refused",
        "src/node/replication/gossip.c",
        "    if (header->from > accepted) return false;\n",
        ""),
    Mutant(
        "claim_before_journal",
        "a peer's block is claimed when it is in the journal, not when it has come in",
        "src/node/replication/gossip.c",
        "    if (item->header.to > sync->accepted) sync->accepted = item->header.to;\n",
        "    if (item->header.to > sync->accepted) sync->accepted = item->header.to;\n"
        "    replicas_raise_known(n->replicas, item->replica, item->header.to, item->header.incarnation_id);\n"),
    Mutant(
        "full_disk_drops_and_claims",
        "what a full disk makes a node drop counts as never come",
        "src/node/replication/gossip.c",
        "    if (!block_is_accepted(n, l, &item, sync->accepted)) return;\n",
        "    uint64_t before = sync->accepted;\n"
        "    if (item.replica != n->own && item.header.from <= before && item.header.to > before) sync->accepted "
        "= item.header.to;\n"
        "    if (!block_is_accepted(n, l, &item, before)) return;\n"),
    Mutant(
        "dead_owner_is_not_asked_for",
        "a dead node's entries reach everybody by those who have them",
        "src/node/replication/pull.c",
        "    if (!is_time_to_ask(n, sync, owner != NULL)) return;\n",
        "    if (!owner || !is_time_to_ask(n, sync, true)) return;\n"),

    # --- What goes out

    Mutant(
        "cut_claims_the_end",
        "a delta that is cut claims what it holds, not what there is",
        "src/cluster/backlog.c",
        "            to = position->seq;\n"
        "            break;\n",
        "            break;\n"),
    Mutant(
        "forgotten_places_keep_the_floor",
        "when a recent place is forgotten, the floor rises",
        "src/cluster/backlog.c",
        "    b->floor = position_at(b, count - 1)->seq;\n"
        "    b->first",
        "    b->first"),
    Mutant(
        "cursor_is_sent_again",
        "a delta holds what lies above its beginning",
        "src/cluster/backlog.c",
        "        if (position_at(b, middle)->seq > from)\n",
        "        if (position_at(b, middle)->seq >= from)\n"),
    Mutant(
        "sweep_claims_beyond_the_cut",
        "a sweep's delta that is cut claims what it holds",
        "src/cluster/full_scan.c",
        "    if (!is_full || g->runs_count == 0 || g->runs[0].next_seq > incarnation_end) to = incarnation_end;\n",
        "    to = incarnation_end;\n"),
    Mutant(
        "sweep_claims_what_came_later",
        "a sweep claims what was there when its walk began",
        "src/cluster/full_scan.c",
        "    if (!is_full || g->runs_count == 0 || g->runs[0].next_seq > incarnation_end) to = incarnation_end;\n",
        "    if (!is_full || g->runs_count == 0 || g->runs[0].next_seq > incarnation_end) to = incarnation_end;\n"
        "    if (g->runs_count == 0) to = g->range.to = replicas_version(s->replicas, g->range.replica)->known;\n",
        scenario="SIM-3b"),
    Mutant(
        "sweep_in_order_of_the_walk",
        "a sweep sends in order of seq",
        "src/cluster/full_scan.c",
        "    if (g->runs_count > 0) run_sort(&g->runs[g->runs_count - 1], s->spare);",
        "    (void)s;"),
    Mutant(
        "relay_claims_the_accepted",
        "a node passes on, and claims, what is known to it, not what waits for its journal",
        "src/node/replication/send_scheduler.c",
        "        range->to = version->known;\n",
        "        range->to = range->replica == n->own ? version->known : sync_of(n, range->replica)->accepted;\n",
        scenario="SIM-3b"),
    Mutant(
        "cursor_only_rises",
        "a peer that asks again from an earlier seq is served from there",
        "src/node/replication/send_scheduler.c",
        "        l->cursor = from;\n",
        "        if (from > l->cursor) l->cursor = from;\n"),
    Mutant(
        "one_side_mends",
        "of two that know a replica equally far and not the same, each takes what the other holds",
        "src/node/replication/pull.c",
        "        if (peer.fingerprint == fingerprint) continue;\n",
        "        if (peer.fingerprint <= fingerprint) continue;\n",
        scenario="SIM-7e"),

    # --- Journal

    Mutant(
        "sync_mark_one_too_high",
        "a block says of no other that it was synced before it was",
        "src/journal/journal.c",
        "active->bytes, j->block_written + 1, j->block_synced);\n",
        "active->bytes, j->block_written + 1, j->block_synced + 1);\n",
        often=("POWER_IN_DISK", "POWER"), nodes=2),
    Mutant(
        "rotation_without_sync",
        "a segment is synced before the next one gets its name",
        "src/journal/journal.c",
        "    return is_empty ? j->storage.ops->sync(j->active) : journal_sync(j);\n",
        "    return is_empty ? j->storage.ops->sync(j->active) : ERR_OK;\n"),
    Mutant(
        "failed_sync_is_tried_again",
        "a sync that failed is never repeated: the cache has forgotten what it should have written",
        "src/journal/journal.c",
        "    enum err err = j->storage.ops->sync(j->active);\n    if (err == ERR_OK) j->block_synced",
        "    enum err err = j->storage.ops->sync(j->active);\n"
        "    if (err == ERR_IO) err = j->storage.ops->sync(j->active);\n"
        "    if (err == ERR_OK) j->block_synced",
        scenario="SIM-15b"),
    Mutant(
        "recovered_tail_is_not_synced",
        "what recovery read from the cache is on disk before it counts",
        "src/journal/recovery_begin.c",
        "    if (err == ERR_OK) err = j->storage.ops->sync(file); /* (4) in journal.h */\n",
        ""),
    Mutant(
        "snapshot_replaces_too_early",
        "the old segments go after the snapshot has its name",
        "src/journal/snapshot.c",
        "    enum err err = write_footer(s);\n"
        "    if (err == ERR_OK) err = set_aside(j, s->file_id.number);\n",
        "    enum err err = write_footer(s);\n"
        "    for (uint32_t i = 0; err == ERR_OK && i < j->segments_count && j->segments[i].number < s->file_id.nu"
        "mber; i++)\n"
        "        err = remove_numbered(j, NAME_SEGMENT, j->segments[i].number);\n"
        "    if (err == ERR_OK) err = set_aside(j, s->file_id.number);\n",
        often=("POWER_IN_DISK",), nodes=2),
    Mutant(
        "snapshot_is_not_synced",
        "a snapshot is synced before it gets its name",
        "src/journal/snapshot.c",
        "    return err == ERR_OK ? snapshot_sync(s) : err;\n",
        "    return err;\n"),
    Mutant(
        "snapshot_before_all_is_in",
        "the walk of a snapshot begins when all that the old segments hold is in the keyspace",
        "src/node/snapshots.c",
        "->after = n->commits.appended;",
        "->after = n->commits.synced;",
        nodes=2),
    Mutant(
        "snapshot_claims_the_accepted",
        "the vector in a snapshot is what is known, not what waits",
        "src/node/records.c",
        "        if (has_entries) vector_item_put(out, &item);\n",
        "        struct vector_item more = item;\n"
        "        more.version.known = greater(item.version.known, n->syncs[i].accepted);\n"
        "        if (more.version.known > 0) vector_item_put(out, &more);\n"),
    Mutant(
        "promised_tail_is_cut",
        "a bad block that a later one says was synced is damage, not a torn tail",
        "src/journal/recovery_segment.c",
        "    return s->last_synced >= r->expected;\n",
        "    return false;\n",
        scenario="SIM-16d"),

    # --- Damage

    Mutant(
        "damaged_snapshot_is_believed",
        "what a damaged snapshot claims is not believed",
        "src/node/identity.c",
        "if (item.kind == VECTOR_VERSION && !salvage_is_corrupt(n))",
        "if (item.kind == VECTOR_VERSION)",
        scenario="SIM-16"),
    Mutant(
        "hole_is_claimed_at_once",
        "what stands behind a hole is not claimed before the peers have given what they have of the hole",
        "src/node/replication/apply.c",
        "    if (err == ERR_OK) adopt_votes(n, item);\n",
        "    replicas_raise_known(n->replicas, item->replica, item->header.to, item->header.incarnation_id);\n",
        scenario="SIM-16b"),
    Mutant(
        "unclaimed_stays_so",
        "what stands behind a hole is claimed in the end, or nobody can ask for it",
        "src/node/replication/pull.c",
        "spent_rounds >= STALLED_ROUNDS) salvage_claim(n, replica);\n",
        "spent_rounds == STALLED_ROUNDS) replicas_reset_complete(n->replicas, replica);\n",
        always=DAMAGE),
    Mutant(
        "snapshot_forgets_the_unclaimed",
        "a snapshot's trails reach as far as its entries, also those that are not claimed yet",
        "src/node/records.c",
        "version_highest_seq(replicas_version(n->replicas, i)), 0,",
        "replicas_version(n->replicas, i)->known, 0,",
        always=DAMAGE),
    Mutant(
        "unclaimed_has_no_history",
        "another history is found also where it differs from what is not claimed yet",
        "src/node/replication/divergence.c",
        "return version_highest_seq(replicas_version(n->replicas, replica));",
        "return replicas_version(n->replicas, replica)->known;",
        scenario="SIM-16b"),
    Mutant(
        "split_leaves_the_unclaimed",
        "what is unclaimed of a boot goes with its part",
        "src/crdt/replicas.c",
        "move_above(start, &from->unclaimed, &rest->unclaimed);",
        "move_above(start, &from->unclaimed, &(uint64_t){ 0 });",
        scenario="SIM-16d"),
    Mutant(
        "lost_split_is_not_seen",
        "a part behind a hole shows that its boot was split off in the hole",
        "src/node/replication/salvage.c",
        "    if (origin == REPLICA_NONE) return ERR_OK;\n",
        "    if (origin == REPLICA_NONE || origin != replica) return ERR_OK;\n",
        scenario="SIM-16c"),

    # --- Two histories of one replica

    Mutant(
        "nonce_is_forgotten",
        "a peer's claim is of this history only if it names the boot that wrote that seq here",
        "src/node/replication/divergence.c",
        "        matches = matches && !incarnations_differ(incarnations_writer_at(history, item->known), item->in"
        "carnation_id);\n",
        "        matches = matches && !incarnations_differ(incarnations_writer_at(history, item->known), 0);\n",
        always=FORKS),
    Mutant(
        "base_is_not_checked",
        "a block of another history is refused: its base is the boot that wrote what is here",
        "src/crdt/block_read.c",
        "seq == header->from ? header->prev_incarnation_id : header->incarnation_id);\n",
        "seq == header->from ? 0 : header->incarnation_id); \n",
        scenario="SIM-2i"),
    Mutant(
        "split_without_older_versions",
        "the entries of a loose boot carry the versions that they superseded",
        "src/keyspace/merge/commit.c",
        "if (encoder.provisional && !incarnations_have_provisional(encoder.provisional, 0, UINT64_MAX))\n"
        "        encoder.provisional = NULL;",
        "if (encoder.provisional && !incarnations_have_provisional(encoder.provisional, seq_first, UINT64_MAX)) e"
        "ncoder.provisional = NULL;",
        always=FORKS),
    Mutant(
        "firm_at_once",
        "a boot is firm after every member has compared notes and pledged",
        "src/node/replication/finalize.c",
        "    else if (have_all_voted || (is_running && !history_wrote_before_vote(n)))\n",
        "    else if (have_all_voted || true)\n",
        nodes=2),
    Mutant(
        "verified_by_some",
        "a boot compares notes with every member before it pledges",
        "src/node/replication/finalize.c",
        "        if (!m->checked) return;\n",
        "        if (!m->checked) continue;\n"),
    Mutant(
        "pledge_before_disk",
        "a pledge is on disk before it is given",
        "src/node/replication/history.c",
        "        if (sync->vote.append == 0 || sync->vote.append > append) continue;\n",
        "        if (append == 0 || (sync->vote.voted == 0 && sync->vote.finalized == 0)) continue;\n"),
    Mutant(
        "snapshot_forgets_older_versions",
        "a snapshot holds the superseded versions too",
        "src/keyspace/ops/snapshot_blocks.c",
        "&writer->entry, images, image_count);\n",
        "&writer->entry, images, 0 * image_count);"
        "\n",
        always=FORKS),

    # --- Membership

    Mutant(
        "backoff_gives_up",
        "known members are dialled for ever",
        "src/cluster/membership.c",
        "    c->next_ms = now_ms + delay;\n"
        "    if (c->kind == CONTACT_CANDIDATE",
        "    c->next_ms = c->backoff.failures > 5 ? UINT64_MAX : now_ms + delay;\n"
        "    if (c->kind == CONTACT_CANDIDATE"),
    Mutant(
        "backoff_is_never_reset",
        "ten healthy seconds reset the waits",
        "src/node/peers/peering.c",
        "    uint64_t lived_ms = l->established_ms > 0 ? n->now_ms - l->established_ms : 0;\n",
        "    uint64_t lived_ms = l->established_ms > 0 ? n->now_ms - l->heard_ms : 0;\n",
        nodes=2),
    Mutant(
        "goodbye_is_for_good",
        "who says goodbye stays a member, and is dialled",
        "src/cluster/membership.c",
        "    peer->state = MEMBER_DOWN;\n"
        "    peer->asking = false;\n"
        "    peer->asked_ms",
        "    struct contact *c = contact_find(m, bytes_of_text(peer->name));\n"
        "    if (c) c->gone = true;\n"
        "    peer->state = MEMBER_DOWN;\n"
        "    peer->asking = false;\n"
        "    peer->asked_ms",
        scenario="SIM-13b"),
    Mutant(
        "replaced_without_witnesses",
        "nodes that join a minority replace nobody",
        "src/cluster/quorum.c",
        " || !has_heard_majority_since(m, newcomer->added_ms)",
        " || !has_heard_majority_since(m, 0)",
        scenario="SIM-65b"),
    Mutant(
        "replacements_not_shared",
        "a new node learns which members were replaced",
        "src/cluster/quorum.c",
        "m->members[lost].successor = successor;",
        "continue;",
        scenario="SIM-65"),
    Mutant(
        "half_is_a_majority",
        "half of the members forget nobody",
        "src/cluster/quorum.c",
        "+ breaks_tie > voters",
        "+ breaks_tie >= voters",
        scenario="SIM-65b"),
    Mutant(
        "removal_timer_runs_in_minority",
        "the time without a majority does not count",
        "src/node/peers/removal.c",
        "readiness_has_majority(n) && ",
        "",
        scenario="SIM-65c"),
    Mutant(
        "members_are_not_kept",
        "known members are on disk, so that a cluster that starts as a whole finds itself",
        "src/node/commit.c",
        "    if (has_identity || has_members) members_record(n, has_identity, records);\n",
        "    if (has_identity || (has_members && c->number == 1)) members_record(n, has_identity, records);\n"),
    Mutant(
        "hearsay_brings_back",
        "a member that was forgotten comes back by contact with itself, and by nothing else",
        "src/cluster/membership.c",
        "        bool wins = membership_status_wins(status, membership_status_of(peer));\n",
        "        bool wins = membership_status_wins(status, membership_status_of(peer)) || (!status.left && !was_"
        "active);\n"),
    Mutant(
        "return_in_the_old_epoch",
        "contact with a member that had left begins an epoch, which beats all that others say",
        "src/cluster/membership.c",
        "        status.epoch = peer->epoch + !member_is_active(peer);\n",
        "        status.epoch = peer->epoch;\n"),
    Mutant(
        "claim_counts_as_the_write",
        "a peer is counted for a write once it has the counter, not once it knows of a later seq",
        "src/node/replication/ack_peers.c",
        "return m->checked && l->acks.confirmed_point >= mark.seq;\n",
        "return m->checked && m->confirmed >= mark.seq;\n",
        scenario="SIM-7e"),
    Mutant(
        "former_name_confirms",
        "confirmations add up only if their senders ran at the same time",
        "src/node/replication/ack_peers.c",
        "peers += was_running_at(l, newest_ms) && has_target",
        "peers += (was_running_at(l, newest_ms) || !n->failed) && has_target",
        scenario="SIM-7f"),
    Mutant(
        "wait_awaits_regular_heartbeat",
        "a new link does not delay a waiting client until the next regular heartbeat",
        "src/node/replication/acks.c",
        "if (kept > 0) acks->wake_ms =",
        "if (kept > 0 && n->failed) acks->wake_ms =",
        scenario="SIM-7f"),
    Mutant(
        "leave_before_it_is_safe",
        "a node leaves when peers have its entries on disk, not when they have heard of them",
        "src/node/peers/admin_requests.c",
        "return digest_entry_matches(&peer) && peer.durable >= seq && has_same_entries(n, l, replica);",
        "return digest_entry_matches(&peer) && peer.known >= seq && has_same_entries(n, l, replica);",
        scenario="SIM-65i"),
    Mutant(
        "paused_node_judges",
        "a node that stood still judges nobody before it has listened for a whole timeout",
        "src/node/stall_detector.c",
        "roster_restart_timeouts(n, n->now_ms);",
        "FOR_EACH_LINK (n, l) l->heard_ms = n->now_ms;",
        scenario="SIM-11b"),
    Mutant(
        "accused_is_asked",
        "before a silent member counts as down, others are asked whether they hear it",
        "src/node/peers/roster.c",
        "        if (l->stage != LINK_ESTABLISHED || l->member == about) continue;\n",
        "        if (l->stage != LINK_ESTABLISHED || l->member != about) continue;\n",
        scenario="SIM-11b"),
    Mutant(
        "verdict_before_the_answers",
        "who was asked has time to answer before there is a verdict",
        "src/node/peers/roster.c",
        "    if (verdict == VERDICT_ASK && ask_others(n, index) == 0) {\n",
        "    if (verdict == VERDICT_ASK && ask_others(n, index) < ASKED_MAX) {\n",
        scenario="SIM-11b"),
    Mutant(
        "vouched_by_anybody",
        "who is asked says whether it hears the member itself",
        "src/node/peers/roster.c",
        "        heard = m->link != 0 && n->now_ms - m->heard_ms <= "
        "(n->members.peer_timeout_ms + n->config.heartbeat_ms) / 2;\n",
        "        heard = m->state == MEMBER_ALIVE || m->state == MEMBER_INDIRECT;\n",
        scenario="SIM-11b"),

    # --- Read barrier

    Mutant(
        "barrier_before_the_merge",
        "a reply counts once the entries before it are merged, not when they have arrived",
        "src/node/replication/barrier.c",
        "    if (merged < out->seq) {\n",
        "    if (merged < out->seq && replica == REPLICA_NONE) {\n"),
    Mutant(
        "barrier_reply_after_a_gap",
        "a reply that follows dropped entries does not count, because their retransmission may omit some",
        "src/node/replication/barrier.c",
        "    if (had_gap) {\n",
        "    if (had_gap && kind == BARRIER_POLL) {\n",
        scenario="SIM-40c"),
    Mutant(
        "barrier_ignores_unsynced",
        "under async a peer has acknowledged entries that it may not send yet",
        "src/node/replication/barrier.c",
        ".round = round, .seq = n->own_seq };",
        ".round = round, .seq = n->syncs[n->own].backlog.top };"),
    Mutant(
        "barrier_takes_an_old_reply",
        "a reply to the previous round does not complete this one",
        "src/node/replication/barrier.c",
        ".answered >= round;",
        ".answered + 1 >= round;"),
    Mutant(
        "barrier_by_majority",
        "a round is complete only if every member has answered",
        "src/node/replication/barrier.c",
        "answers == members :",
        "2 * answers >= members :",
        scenario="SIM-40"),
    Mutant(
        "barrier_without_a_timer",
        "a round ends at its timeout, also on an idle node",
        "src/node/node.c",
        "    wake = lesser(wake, read_barrier_wake_at_ms(n));\n",
        ""),

    # --- Increments with an id

    Mutant(
        "receipts_not_journaled",
        "receipts are in the same append as their entries",
        "src/node/ids/receipt_sync.c",
        "n->journal_full && !log_is_own(r, log)",
        "log_is_own(r, log)",
        scenario="SIM-25"),
    Mutant(
        "receipts_not_in_snapshots",
        "a snapshot holds the receipts",
        "src/keyspace/receipts/batch.c",
        "scan->end = r->logs[scan->log]->end;",
        "scan->end = 0;",
        scenario="SIM-25"),
    Mutant(
        "receipt_without_entry",
        "a receipt is in force only with its entry",
        "src/keyspace/receipts/effect.c",
        "return seq <= entry_seq ||",
        "return seq <= (entry_seq | UINT64_MAX) ||",
        scenario="SIM-25"),
    Mutant(
        "receipt_of_lost_write",
        "a later incarnation that reuses a seq does not put a lost receipt in force",
        "src/node/ids/receipt_sync.c",
        "i + 1 < history->count ? history->incarnations[i + 1].start : UINT64_MAX",
        "UINT64_MAX",
        scenario="SIM-25"),
    Mutant(
        "receipt_ends_with_gc",
        "an id outlives the garbage collection of its counter",
        "src/keyspace/receipts/effect.c",
        "(entry_seq == 0 || entry_is_tombstone(entry))",
        "(entry_seq > 0 && entry_is_tombstone(entry))",
        scenario="SIM-25b"),
    Mutant(
        "receipt_not_reassigned",
        "receipts follow their incarnation to a new replica",
        "src/node/ids/receipt_sync.c",
        "incarnations_reassigned_id(&log->writer, log->incarnation_id)",
        "log->writer",
        scenario="SIM-25c"),
    Mutant(
        "cleared_duplicate_counts",
        "a duplicate that a reset cleared is not subtracted",
        "src/keyspace/receipts/effect.c",
        "if (baseline.seq > data.seq || (",
        "if ((",
        scenario="SIM-25"),
    Mutant(
        "reset_order_ignored",
        "a receipt records whether it followed a reset in its commit",
        "src/keyspace/receipts/effect.c",
        "has_reset && pending->tag == reset_tag(x)",
        "has_reset",
        scenario="SIM-25d"),
    Mutant(
        "correction_is_final",
        "a correction that a concurrent reset missed is undone",
        "src/keyspace/receipts/duplicates.c",
        "(e->may_correct || e->has_corrections)",
        "(e->may_correct && !e->has_corrections)",
        scenario="SIM-25d"),
    Mutant(
        "corrected_below_horizon",
        "a duplicate below the horizon may have been corrected already",
        "src/node/ids/removal_sync.c",
        "receipts_raise_horizon(r, horizon_ms);",
        "receipts_raise_horizon(r, receipt_sync_corrector(n) == n->name ? 0 : horizon_ms);",
        scenario="SIM-25c"),
    Mutant(
        "horizon_passes_duplicates",
        "the horizon stays below unsettled duplicates",
        "src/keyspace/receipts/duplicates.c",
        "pass->horizon_ms = e.earliest_ms - 1;",
        "continue;",
        scenario="SIM-25d"),
    Mutant(
        "horizon_without_poll",
        "receipts stay until every member has answered",
        "src/node/ids/corrector.c",
        "        start_pass(n, false);\n",
        "        c->poll_clock_ms = clock_ms;\n        start_pass(n, receipt_sync_corrector(n) == n->name);\n",
        scenario="SIM-25"),
    Mutant(
        "oldest_abandoned_first",
        "receipts from the start of an outage are abandoned last",
        "src/keyspace/receipts/retention.c",
        "index = count - 1;",
        "index = 0;",
        scenario="SIM-25b"),
    Mutant(
        "drain_hides_duplicate",
        "a drain subtracts while the counter has receipts",
        "src/keyspace/receipts/effect.c",
        "    return has_receipts;",
        "    return has_receipts && false;",
        scenario="SIM-25"),

    # --- Acks

    Mutant(
        "acked_from_memory",
        "a write counts for WAIT once it is on a peer's disk, not when the peer has heard of it",
        "src/node/replication/gossip.c",
        "    member->confirmed = mine.durable;\n",
        "    member->confirmed = mine.known;\n"),
    Mutant(
        "acked_by_the_commit_before",
        "who waits for a commit waits for all that is in it",
        "src/node/replication/ack_marks.c",
        "return marks->ring[commit % ACK_MARKS];",
        "return marks->ring[greater(commit - 1, 1) % ACK_MARKS];"),
    Mutant(
        "abort_lowers_chosen_mark",
        "... and for a chosen proposal that it shows, although a later one is aborted",
        "src/node/commit.c",
        "lesser(commit_at(queue, i)->seq_shown, n->own_seq)",
        "commit_at(queue, i)->seq_to",
        scenario="SIM-44t"),

    # --- Shutdown

    Mutant(
        "stop_awaits_vote_forever",
        "a node exits after SIGTERM even if it cannot hand over its vote",
        "src/node/peers/admin_requests.c",
        "(n->now_ms >= retire_by_ms || !reconfiguration_is_awaited(n))",
        "!reconfiguration_is_awaited(n)",
        scenario="SIM-43y"),
)
