/* SPDX-License-Identifier: Apache-2.0 */
#include "fuzz/operations_model.h"

#include "base/invariant.h"

struct key_ref hash_key(const struct world *w)
{
    const struct bytes key = bytes_of_text(HASH_KEY);
    return key_in_db(key, keyspace_hash_key(w->keyspace, key), 0);
}

const struct entry *entry_of(const struct world *w, uint32_t replica, uint32_t which, uint64_t seq)
{
    const struct write *found = replica_log_at(&w->logs[replica], which, seq);
    REQUIRE(found && found->entry.seq == seq);
    return &found->entry;
}

/* --- Reads --- */

static bool is_pending(const struct counter *c)
{
    return c->dirty || c->in_flight > 0;
}

uint32_t entries_of(const struct world *w, const struct counter *c, struct replica_entry ret_entries[REPLICAS + 1])
{
    uint32_t count = 0;
    for (uint32_t i = 1; i < w->count; i++) {
        if (c->held[i].seq == 0) continue;
        ret_entries[count++] =
            (struct replica_entry){ i, *entry_of(w, i, (uint32_t)(c - w->counters), c->held[i].seq) };
    }
    return count;
}

/* Borrows the extras. */
static struct entry own_of(const struct world *w, const struct counter *c)
{
    uint64_t seq = c->held[w->own].seq;
    if (is_pending(c)) return c->own;
    return seq > 0 ? *entry_of(w, w->own, (uint32_t)(c - w->counters), seq) : (struct entry){ 0 };
}

/* The writer's entry is the last. `missed` has a bit for each other replica that is left out. */
static struct counter_view view_of(const struct world *w, uint32_t which, uint32_t writer, uint32_t missed,
                                   struct replica_entry ret_entries[REPLICAS + 1])
{
    const struct counter *c = &w->counters[which];
    uint32_t all = entries_of(w, c, ret_entries), count = 0;
    for (uint32_t i = 0; i < all; i++) {
        const uint32_t replica = ret_entries[i].replica;
        if (replica != writer && !(missed >> replica & 1)) ret_entries[count++] = ret_entries[i];
    }
    const struct write *last = replica_log_at(&w->logs[writer], which, UINT64_MAX);
    const struct entry entry = writer == w->own ? own_of(w, c) : last ? last->entry : (struct entry){ 0 };
    ret_entries[count++] = (struct replica_entry){ writer, entry };
    return (struct counter_view){ ret_entries, count };
}

void key_view_init(struct key_view *key, const struct world *w, uint32_t which, uint32_t writer, uint32_t missed)
{
    const uint32_t first = which < FIELD_FIRST ? which : FIELD_FIRST, last = which < FIELD_FIRST ? which : HEAD;
    struct counter_view views[NAMES];
    for (uint32_t i = first; i <= last; i++) views[i] = view_of(w, i, writer, missed, key->entries[i - first]);
    key->view = views[which];
    key->lifetime = counter_lifetime(w->replicas, views[last], w->now_us / 1000);
    key->survey = (struct survey){ 0 };
    key->length = 0;
    for (uint32_t i = first; i <= last; i++) {
        struct contents contents = contents_of(w->replicas, views[i]);
        bool exists = false;
        for (struct holding h; contents_next(&contents, &h);)
            exists |= survey_add(&key->survey, &key->lifetime, h.generation) > key->lifetime.now_ms;
        key->length += exists;
    }
}

struct read_result model_get(const struct world *w, const struct counter *c)
{
    struct key_view key;
    key_view_init(&key, w, (uint32_t)(c - w->counters), w->own, 0);
    const struct evaluation e = counter_evaluate(w->replicas, key.view, &key.lifetime);
    return (struct read_result){ .value = value_clamped(e.value),
                                 .exists = survey_has_live(&e.survey),
                                 .expires_ms = survey_expires_ms(&e.survey),
                                 .commit = c->dirty           ? w->commit + 1
                                           : c->in_flight > 0 ? c->commit
                                                              : 0 };
}

void require_reading(struct read_result got, struct read_result expected)
{
    REQUIRE(got.value == expected.value);
    REQUIRE(got.exists == expected.exists);
    REQUIRE(got.expires_ms == expected.expires_ms);
    REQUIRE(got.commit == expected.commit);
}

static void check_hash(struct world *w)
{
    struct member_value fields[HEAD - FIELD_FIRST];
    struct key_view expected;
    struct read_result hash;
    const struct key_ref key = hash_key(w);
    for (uint32_t i = FIELD_FIRST; i < HEAD; i++) fields[i - FIELD_FIRST].name = own_name_of(i);
    REQUIRE(keyspace_members_read(w->keyspace, &key, KEY_HASH, fields, HEAD - FIELD_FIRST, NULL, &hash) == ERR_OK);
    key_view_init(&expected, w, HEAD, w->own, 0);
    REQUIRE(hash.exists == (expected.length > 0) && hash.value == expected.length);
    REQUIRE(hash.expires_ms == survey_expires_ms(&expected.survey));
    for (uint32_t i = FIELD_FIRST; i < HEAD; i++) {
        const struct read_result field = model_get(w, &w->counters[i]);
        REQUIRE(fields[i - FIELD_FIRST].value == field.value && fields[i - FIELD_FIRST].exists == field.exists);
        REQUIRE(hash.commit >= field.commit);
    }
}

void check_counter(struct world *w, uint32_t which)
{
    if (which >= FIELD_FIRST) {
        check_hash(w);
        return;
    }
    struct read_result reading;
    struct bytes name = name_of(which);
    keyspace_get(w->keyspace, keyspace_hash(w->keyspace, name), name, &reading);
    require_reading(reading, model_get(w, &w->counters[which]));
}

/* --- Version vectors --- */

/* The seq up to which every live entry is held. */
static uint64_t held_to(const struct world *w, uint32_t replica)
{
    const struct history *log = &w->logs[replica];
    for (uint32_t i = 0; i < log->writes_count; i++) {
        const struct write *it = &log->writes[i];
        bool is_held = w->counters[it->which].held[replica].seq >= it->entry.seq;
        if (!is_held && replica_log_is_live(log, i)) return it->entry.seq - 1;
    }
    return log->seq;
}

void raise_version(struct world *w, uint32_t replica)
{
    uint64_t to = held_to(w, replica);
    replicas_raise_known(w->replicas, replica, to, incarnations_writer_at(replicas_history(w->replicas, replica), to));
    replicas_raise_durable(w->replicas, replica, to);
}

static void check_history(const struct world *w, uint32_t replica)
{
    const struct history *log = &w->logs[replica];
    const struct incarnation_history *history = replicas_history(w->replicas, replica);
    REQUIRE(history->finalized == log->finalized);
    REQUIRE(history->count ==
            (log->incarnations_count < INCARNATIONS_MAX ? log->incarnations_count : INCARNATIONS_MAX));
    for (uint32_t i = 1; i <= log->incarnations_count; i++) {
        const struct incarnation *expected = &log->incarnations[log->incarnations_count - i];
        if (expected->start < log->finalized) break;
        REQUIRE(history->incarnations[history->count - i].start == expected->start);
        REQUIRE(history->incarnations[history->count - i].id == expected->id);
    }
}

static void check_replica(struct world *w, uint32_t replica)
{
    const struct replica_version *version = replicas_version(w->replicas, replica);
    check_history(w, replica);
    REQUIRE(version->known <= held_to(w, replica));
    REQUIRE(version->durable <= version->known);
    REQUIRE(version->incarnation_id == incarnations_writer_at(replicas_history(w->replicas, replica), version->known));
    for (int turn = 0; turn < 2; turn++) { /* the second pass undoes the first */
        for (uint32_t i = 0; i < NAMES; i++)
            replicas_note_entry(w->fingerprints, 1, 0, w->counters[i].held[replica].seq);
        REQUIRE(turn > 0 || replicas_version(w->fingerprints, 1)->fingerprint == version->fingerprint);
    }
}

void check_all(struct world *w)
{
    uint64_t existing = 0;
    bool is_dirty = false;
    for (uint32_t i = 0; i < NAMES; i++) {
        check_counter(w, i);
        existing += model_get(w, &w->counters[i]).exists;
        is_dirty = is_dirty || w->counters[i].dirty;
    }
    REQUIRE(keyspace_count(w->keyspace) == existing);
    CHECK_INVARIANTS(keyspace_check(w->keyspace));
    REQUIRE(keyspace_is_dirty(w->keyspace) || !is_dirty);
    for (uint32_t i = 1; i < w->count; i++) check_replica(w, i);
}
