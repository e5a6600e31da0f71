# SPDX-License-Identifier: Apache-2.0
"""Mutants of decimals, text and the collection types (docs/internals/TYPES.md). See mutant_list.py."""
from mutant_list import Mutant

TYPE_MUTANTS = (
    Mutant(
        "unit_changes_in_place",
        "the first fraction closes the integer part",
        "src/crdt/reset.c",
        "if (err == ERR_OK && entry_has_open_part(own)) err = close_open_part(&draft);",
        "if (err == ERR_OK && entry_has_open_part(own) && own->generation != g) err = close_open_part(&draft);",
        scenario="SIM-82b"),
    Mutant(
        "whole_amount_not_scaled",
        "a whole amount is scaled when it goes into a decimal part",
        "src/keyspace/store/write.c",
        "return adds_decimal(own, fraction) ? ",
        "return adds_decimal(own, fraction) && fraction != 0 ? ",
        scenario="SIM-81"),
    Mutant(
        "correction_drops_the_fraction",
        "a duplicate's correction includes its fraction",
        "src/keyspace/receipts/duplicates.c",
        ".fraction = e->correction.fraction,",
        ".fraction = 0,",
        scenario="SIM-81b"),
    Mutant(
        "numeric_text_is_normalized",
        "text without increments is read unchanged",
        "src/crdt/contents.c",
        "has_increments |= h.kind != HOLDING_VALUE;",
        "has_increments = true;",
        scenario="SIM-82b"),
    Mutant(
        "removal_has_the_present_time",
        "a ZADD survives a concurrent ZREM",
        "src/keyspace/keys/open_key.c",
        "key_types[m->type].add_wins ? ASSIGN_REMOVE : ASSIGN_DELETE",
        "ASSIGN_DELETE",
        scenario="SIM-82b"),
    Mutant(
        "hdel_yields",
        "a later HDEL beats a concurrent HSET",
        "src/keyspace/keys/open_key.c",
        "key_types[m->type].add_wins ? ASSIGN_REMOVE : ASSIGN_DELETE",
        "ASSIGN_REMOVE",
        scenario="SIM-82b"),
    Mutant(
        "sadd_skips_a_member",
        "SADD of an existing member survives a concurrent SREM",
        "src/keyspace/set/set.c",
        "    struct seen added = { 0 };\n",
        "    if (member->exists) return ERR_OK;\n    struct seen added = { 0 };\n",
        scenario="SIM-82b"),
    Mutant(
        "store_skips_a_member",
        "a member that a STORE command keeps survives a concurrent SREM",
        "src/keyspace/algebra/replacement.c",
        "    if (type == KEY_SET) return key_member_add(",
        "    if (type == KEY_SET && m.cell > 0 && member_score(target->s, m.cell, target->by, &member.score,\n"
        "                                                      &(uint64_t){ 0 })) return ERR_OK;\n"
        "    if (type == KEY_SET) return key_member_add(",
        scenario="SIM-82d"),
    Mutant(
        "hset_forgets_the_position",
        "HSET keeps a field's place",
        "src/keyspace/store/position.c",
        "if (kind == FIELD_IS_ASSIGNED) return live.position;",
        "if (kind == FIELD_IS_ASSIGNED) return 0;",
        scenario="SIM-82b"),
    Mutant(
        "score_index_misses_expiry",
        "a sorted set is ranked again when a part of it expires or returns",
        "src/keyspace/keys/collection.c",
        "    if (news.changes_liveness) order_hooks()->invalidate(s, h);\n",
        "",
        scenario="SIM-81"),
    Mutant(
        "chunk_resets_others",
        "a replica's registers do not overwrite those of others",
        "src/keyspace/hyperloglog/sketch.c",
        ".kind = ASSIGN_IF_ABSENT,",
        ".kind = ASSIGN_KEEPING_TTL,",
        scenario="SIM-82b"),
    Mutant(
        "chunk_outlives_deletion",
        "deleted registers do not return with a concurrent PFADD",
        "src/keyspace/hyperloglog/sketch.c",
        ".created = p->own_created };",
        ".created = 0 };",
        scenario="SIM-82b"),
    Mutant(
        "sketch_reads_ended_chunks",
        "registers expire with their generation",
        "src/keyspace/hyperloglog/sketch.c",
        "if (lifetime_is_live(&lifetime, chunks.holding.generation))",
        "if (lifetime.now_ms > 0)",
        scenario="SIM-81"),
    Mutant(
        "score_index_misses_peers",
        "a sorted set is ranked again when a peer's increment arrives",
        "src/keyspace/store/in_place.c",
        "    if (cell_is_ranked(c)) order_hooks()->follow(s, number, keyspace_view(s->keyspace, s));\n",
        "",
        scenario="SIM-82b"),
    Mutant(
        "parked_counters_stay",
        "GC resumes for the counters that waited for an excused member",
        "src/keyspace/merge/gc_outage.c",
        "u->parked_ms != t->spread.contact_ms || ",
        "",
        scenario="SIM-82b"),
)
