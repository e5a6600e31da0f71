/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the keyspace with a naive model. The input is a program: one byte selects the call, and the following bytes
 * are its arguments.
 *
 * The model keeps each replica's full log, and for each counter only which versions the keyspace holds. It recomputes
 * everything else on each check: entries, their before-images, values and version vectors. A reassignment moves the end
 * of one log to another.
 *
 * Of a local write, the model takes from the keyspace the generation and position of an increment, or the pending entry
 * after any other change, and checks what the client then reads.
 *
 * The fuzzer simulates all other owners. As in production, entries arrive in any order and any number of times, with
 * the before-images for their sender's provisional incarnations. An incarnation may be reassigned elsewhere before it
 * is here. */
#include "base/alloc.h"
#include "base/invariant.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "fuzz/forge.h"
#include "fuzz/harness.h"
#include "fuzz/operations_model.h"
#include "fuzz/peer_write.h"
#include "fuzz/replica_log.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/replica.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/table.h"
#include "test/unit/crdt/extras_equal.h"

#define STEPS_MAX 400

/* Injects an allocation failure, and retries the call after ERR_NOMEM. */
#define WITH_RETRY(w, ret_err, call)                                                                                   \
    do {                                                                                                               \
        mem_fail_at((w)->fail_allocation_at);                                                                          \
        do (ret_err) = (call);                                                                                         \
        while ((ret_err) == ERR_NOMEM);                                                                                \
        mem_fail_at(0);                                                                                                \
    } while (false)

/* Every write gets a time of its own, so no timestamp is ahead of the clock. */
static void advance_clock(struct world *w, uint64_t by_us)
{
    w->now_us += by_us;
    keyspace_set_clock(w->keyspace, w->now_us);
}

static void own_replace(struct counter *c, struct entry by)
{
    extras_free(c->own.extras);
    c->own = by;
}

/* --- Blocks and visits --- */

/* Whether its extras add nothing to an inline entry, and so are not encoded. */
static bool is_plain(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    return !x || extras_equal(x, &(struct extras){ .add_seq = entry->seq });
}

/* Provenance is dropped on finalization, which has its own unit tests. */
static void drop_provenance(struct baseline_list *list)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->items[i].incarnation_id == 0) list->items[kept++] = list->items[i];
    }
    list->count = kept;
}

static void require_version(const struct world *w, uint32_t replica, uint32_t which, uint64_t seq,
                            const struct entry *got)
{
    const struct entry *expected = entry_of(w, replica, which, seq);
    REQUIRE(got->seq == seq);
    REQUIRE(got->net == expected->net);
    REQUIRE(got->generation == expected->generation && got->position == expected->position);
    struct entry plain = entry_copy(got);
    if (plain.extras) drop_provenance(&plain.extras->baselines);
    if (plain.extras) drop_provenance(&plain.extras->legacy.observed);
    REQUIRE(plain.extras ? extras_equal(plain.extras, expected->extras) : is_plain(expected));
    extras_free(plain.extras);
}

/* Checks a decoded entry and its before-images, and frees their extras. */
static void require_read(struct world *w, uint32_t replica, uint64_t seq, const struct block_reader *r,
                         struct bytes name, const struct entry *entry, const uint64_t *before_images,
                         uint32_t before_images_count)
{
    struct entry got[BEFORE_IMAGES_MAX];
    uint32_t which = which_of(name), count;
    require_version(w, replica, which, seq, entry);
    extras_free(entry->extras);
    REQUIRE(block_before_images(r, w->replicas, got, &count) == ERR_OK);
    REQUIRE(count == before_images_count);
    for (uint32_t i = 0; i < count; i++) {
        require_version(w, replica, which, before_images[i], &got[i]);
        extras_free(got[i].extras);
    }
}

/* The index of the first before-image below seq. */
static uint32_t before_images_below(const struct held *h, uint64_t seq)
{
    uint32_t at = 0;
    while (at < h->before_images_count && h->before_images[at] >= seq) at++;
    return at;
}

static void visit_one(void *context, const struct visit *visit)
{
    struct world *w = context;
    uint32_t which = which_of(visit->name), durable = 0;
    const struct counter *c = &w->counters[which];
    struct read_result expected = model_get(w, c);
    REQUIRE(visit->value == expected.value);
    REQUIRE(visit->exists == expected.exists);
    for (uint32_t i = 1; i < w->count; i++) durable += c->held[i].seq > 0;
    REQUIRE(visit->count == durable);
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct replica_entry *got = &visit->entries[i];
        const struct held *h = &c->held[got->replica];
        struct entry before_images[BEFORE_IMAGES_MAX];
        uint32_t count = visit_before_images(visit, got, before_images), at = before_images_below(h, h->seq);
        require_version(w, got->replica, which, h->seq, &got->entry);
        REQUIRE(count == h->before_images_count - at);
        for (uint32_t k = 0; k < count; k++)
            require_version(w, got->replica, which, h->before_images[at + k], &before_images[k]);
    }
}

static void call_walk(struct world *w)
{
    if (!keyspace_walk(w->keyspace, &w->walk, 1 + reader_u8(&w->in) % 8u, visit_one, w)) w->walk = (struct walk){ 0 };
}

/* Every retained version can be encoded, and no other. */
static void call_put(struct world *w, uint32_t which, uint32_t replica)
{
    const struct counter *c = &w->counters[which];
    const struct held *h = &c->held[replica];
    if (!c->is_merged || h->seq == 0) return;
    uint32_t dice = reader_u8(&w->in);
    uint64_t seq =
        h->before_images_count > 0 && dice % 2 ? h->before_images[dice / 2 % h->before_images_count] : h->seq;
    struct buffer out = { 0 };
    struct block_writer writer;
    struct block_header header = { .kind = BLOCK_SNAPSHOT, .replica = *replicas_id(w->replicas, replica) };
    block_begin(&writer, &out, &header);
    REQUIRE(!keyspace_put_entry(w->keyspace, c->cell, replica, h->seq + 1, &writer));
    REQUIRE(keyspace_put_entry(w->keyspace, c->cell, replica, seq, &writer));
    block_end(&writer, seq);
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    REQUIRE(block_open(&r, buffer_view(&out)) == ERR_OK);
    REQUIRE(block_next(&r, w->replicas, &name, &entry) == ERR_OK);
    REQUIRE(which_of(name) == which);
    uint32_t at = before_images_below(h, seq);
    require_read(w, replica, seq, &r, name, &entry, h->before_images + at, h->before_images_count - at);
    buffer_release(&out);
}

/* --- The own replica --- */

static int64_t read_delta(struct world *w)
{
    static const int64_t edges[] = { 0, 1, -1, INT64_MAX, INT64_MIN, INT64_MAX - 1, INT64_MIN + 1, 1 << 30 };
    uint8_t dice = reader_u8(&w->in);
    if (dice < 64) return edges[dice % (sizeof edges / sizeof *edges)];
    return dice < 192 ? (int64_t)dice - 128 : (int64_t)reader_u64(&w->in);
}

/* The own entry in the keyspace, with everything pending. The caller owns its extras. */
static struct entry stored_own_entry(const struct world *w, uint32_t which)
{
    const struct bytes name = name_of(which);
    const uint64_t hash = keyspace_hash(w->keyspace, name);
    struct stripe *s = keyspace_stripe(w->keyspace, hash);
    struct counter_room room;
    const struct replica_entry *own = view_find(stripe_view(s, table_find(s, hash, name), &room), w->own);
    REQUIRE(own);
    return entry_copy(&own->entry);
}

/* An increment joins the longest-lasting generation, or else starts one. */
static void model_add(struct world *w, uint32_t which, struct key_view *key, int64_t delta)
{
    struct counter *c = &w->counters[which];
    const struct entry stored = stored_own_entry(w, which);
    extras_free(stored.extras);
    if (survey_has_live(&key->survey))
        REQUIRE(lifetime_end_ms(&key->lifetime, stored.generation) == key->survey.last_end_ms);
    else
        REQUIRE(stored.generation == lifetime_start(&key->lifetime, w->now_us));
    struct entry *own = &key->view.entries[key->view.count - 1].entry;
    const uint64_t pending_seq = own->seq + !c->dirty;
    *own = entry_copy(own);
    REQUIRE(entry_enter(key->view, pending_seq, stored.generation, &key->lifetime) == ERR_OK);
    own->position = stored.position;
    REQUIRE(entry_add(own, pending_seq, delta) == ERR_OK);
    own_replace(c, *own);
    c->dirty = true;
}

static void call_add(struct world *w, uint32_t which)
{
    if (which == HEAD) which = FIELD_FIRST;
    const struct bytes name = name_of(which);
    const struct key_ref hash = hash_key(w);
    const int64_t delta = read_delta(w);
    struct key_view key;
    key_view_init(&key, w, which, w->own, 0);
    const int128 exact = counter_evaluate(w->replicas, key.view, &key.lifetime).value + delta;
    struct read_result reading;
    enum err err;
    WITH_RETRY(w, err,
               is_field(which) ? keyspace_field_add(w->keyspace, &hash, own_name_of(which), delta, &reading)
                               : keyspace_add(w->keyspace, keyspace_hash(w->keyspace, name), name, delta, &reading));
    bool leaves_range = (exact > INT64_MAX && delta > 0) || (exact < INT64_MIN && delta < 0);
    REQUIRE(err == (w->refused != ERR_OK ? w->refused : leaves_range ? ERR_RANGE : ERR_OK));
    if (err == ERR_OK) model_add(w, which, &key, delta);
    if (err == ERR_OK) REQUIRE(reading.value == value_clamped(exact));
    if (w->refused == ERR_OK && !is_field(which)) require_reading(reading, model_get(w, &w->counters[which]));
    check_counter(w, which);
}

static void model_adopt(struct world *w, uint32_t which)
{
    own_replace(&w->counters[which], stored_own_entry(w, which));
    w->counters[which].dirty = true;
}

/* EXPIRE or PERSIST: the key keeps its value, and all of it expires at the new time. */
static void call_expire(struct world *w, uint32_t which, uint64_t at_ms)
{
    const struct bytes name = which < FIELD_FIRST ? name_of(which) : bytes_of_text(HASH_KEY);
    const struct change change = { .kind = CHANGE_TTL,
                                   .ttl = at_ms < EXPIRY_NEVER ? TTL_CHANGE_AT : TTL_CHANGE_PERSIST,
                                   .at_ms = at_ms,
                                   .any_type = true };
    struct changed changed;
    enum err err;
    WITH_RETRY(w, err, keyspace_change(w->keyspace, keyspace_hash(w->keyspace, name), name, &change, &changed));
    REQUIRE(err == ERR_OK);
    if (!changed.done) return;
    model_adopt(w, which < FIELD_FIRST ? which : HEAD);
    REQUIRE(changed.after.exists && changed.after.expires_ms == (at_ms < EXPIRY_NEVER ? at_ms : 0));
}

/* SET NX or HSETNX. */
static void call_set_if_absent(struct world *w, uint32_t which, int64_t value, uint64_t at_ms)
{
    const bool existed = model_get(w, &w->counters[which]).exists;
    enum err err;
    if (is_field(which)) {
        const struct key_ref key = hash_key(w);
        const struct member_write write = { .kind = CHANGE_SET, .conditions = IF_ABSENT };
        struct member_value field = { .name = own_name_of(which), .value = value };
        struct read_result hash;
        WITH_RETRY(w, err, keyspace_members_write(w->keyspace, &key, KEY_HASH, &write, &field, 1, &hash));
        REQUIRE(err == ERR_OK && field.exists == existed);
    } else {
        const struct bytes name = name_of(which);
        const enum ttl_change ttl = at_ms < EXPIRY_NEVER ? TTL_CHANGE_AT : TTL_CHANGE_PERSIST;
        const struct change change = { CHANGE_SET, value, .ttl = ttl, .at_ms = at_ms, .conditions = IF_ABSENT };
        struct changed changed;
        WITH_RETRY(w, err, keyspace_change(w->keyspace, keyspace_hash(w->keyspace, name), name, &change, &changed));
        REQUIRE(err == ERR_OK && changed.done == !existed);
        REQUIRE(existed || changed.after.expires_ms == (at_ms < EXPIRY_NEVER ? at_ms : 0));
    }
    if (existed) return;
    model_adopt(w, which);
    const struct read_result after = model_get(w, &w->counters[which]);
    REQUIRE(after.exists && after.value == value);
}

static void call_change(struct world *w, uint32_t which)
{
    struct random random;
    random_init(&random, reader_u8(&w->in));
    if (w->refused != ERR_OK) return;
    const uint64_t at_ms = peer_expiry_ms(&random, w->now_us / 1000);
    if (which == HEAD || random_below(&random, 3) > 0)
        call_expire(w, which, at_ms);
    else
        call_set_if_absent(w, which, read_delta(w), at_ms);
    check_counter(w, which);
}

static void call_wait(struct world *w)
{
    const uint8_t dice = reader_u8(&w->in);
    advance_clock(w, (uint64_t)1000 << dice % 16);
    if (dice >= 128)
        while (keyspace_expire(w->keyspace, 3)) continue;
}

/* The commit's next entry, as the model has it. */
static void own_write(struct world *w, uint32_t which)
{
    struct counter *c = &w->counters[which];
    struct history *log = &w->logs[w->own];
    REQUIRE(c->dirty); /* and so at most once in this commit */
    struct replica_entry others[REPLICAS + 1];
    uint32_t count = 0, all = entries_of(w, c, others);
    for (uint32_t i = 0; i < all; i++) {
        if (others[i].replica != w->own) others[count++] = others[i];
    }
    REQUIRE(entry_adopt_foreign_baseline(&c->own, c->own.seq, w->own, others, count) == ERR_OK);
    entry_seal(&c->own, c->own.seq, log->seq + 1);
    const struct entry entry = entry_copy(&c->own);
    replica_log_append(log, which, entry);
    c->dirty = false;
    c->commit = w->commit;
    c->in_flight++;
    if (replica_log_is_provisional(log, 0, UINT64_MAX)) {
        struct held *h = &c->held[w->own];
        h->before_images_count = replica_log_before_images(log, which, entry.seq, log->finalized, h->before_images);
    }
}

static void call_take(struct world *w)
{
    if (w->flights_count == FLIGHTS) return;
    struct flight *f = &w->flights[(w->flights_first + w->flights_count++) % FLIGHTS];
    const struct history *log = &w->logs[w->own];
    const struct incarnation_history *history = replicas_history(w->replicas, w->own);
    const uint64_t from = log->seq;
    *f = (struct flight){ .batch = { 0 } };
    struct block_header header = { .kind = BLOCK_DELTA, .replica = *replicas_id(w->replicas, w->own), .from = from };
    header.incarnation_id = incarnations_writer_at(history, from + 1);
    header.prev_incarnation_id = incarnations_writer_at(history, from);
    struct block_writer writer;
    enum err err;
    block_begin(&writer, &f->out, &header);
    WITH_RETRY(w, err, keyspace_take(w->keyspace, w->commit + 1, from + 1, &f->batch, &writer));
    REQUIRE(err == ERR_OK);
    block_end(&writer, from + f->batch.count);
    w->commit++;
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    REQUIRE(block_open(&r, buffer_view(&f->out)) == ERR_OK);
    while ((err = block_next(&r, w->replicas, &name, &entry)) == ERR_OK) {
        uint64_t before_images[BEFORE_IMAGES_MAX];
        uint32_t which = which_of(name);
        own_write(w, which);
        uint32_t count = replica_log_before_images(log, which, log->seq, log->finalized, before_images);
        require_read(w, w->own, log->seq, &r, name, &entry, before_images, count);
    }
    REQUIRE(err == ERR_STALE && log->seq == from + f->batch.count);
    f->to = log->seq;
    for (uint32_t i = 0; i < NAMES; i++) REQUIRE(!w->counters[i].dirty);
}

static void call_publish(struct world *w)
{
    if (w->flights_count == 0) return;
    struct flight *f = &w->flights[w->flights_first];
    const struct history *log = &w->logs[w->own];
    w->flights_first = (w->flights_first + 1) % FLIGHTS;
    w->flights_count--;
    for (uint32_t i = 0; i < log->writes_count; i++) {
        const struct write *it = &log->writes[i];
        if (it->entry.seq <= f->to - f->batch.count || it->entry.seq > f->to) continue;
        w->counters[it->which].in_flight--;
        w->counters[it->which].held[w->own].seq = it->entry.seq;
    }
    keyspace_publish(w->keyspace, &f->batch);
    batch_release(&f->batch);
    buffer_release(&f->out);
    raise_version(w, w->own);
}

/* Commits until nothing is pending. */
static void commit_all(struct world *w)
{
    if (w->flights_count == FLIGHTS) call_publish(w);
    call_take(w);
    while (w->flights_count > 0) call_publish(w);
}

static void call_refuse(struct world *w)
{
    static const enum err reasons[] = { ERR_OK, ERR_FULL, ERR_FENCED, ERR_CLOSED };
    w->refused = reasons[reader_u8(&w->in) % 4];
    keyspace_refuse_writes(w->keyspace, w->refused);
    REQUIRE(keyspace_writes_refused(w->keyspace) == w->refused);
}

/* --- Incoming entries --- */

static uint32_t replica_new(struct world *w, const struct id128 *id)
{
    uint32_t replica;
    REQUIRE(replicas_intern(w->replicas, id, &replica) == ERR_OK);
    REQUIRE(replica == w->count && replica <= REPLICAS);
    replica_log_init(&w->logs[w->count++]);
    return replica;
}

/* Whether its last incarnation continues under another id. */
static bool is_over(const struct world *w, uint32_t replica)
{
    for (uint32_t i = 1; i < w->count; i++) {
        if (w->early_of[i] == replica) return true;
    }
    return false;
}

/* Starts an incarnation. For the own replica, nothing may be pending. */
static void start_incarnation(struct world *w, uint32_t replica)
{
    struct history *log = &w->logs[replica];
    struct incarnation_history *history = replicas_history(w->replicas, replica);
    if (is_over(w, replica) || !replica_log_add_incarnation(log, ++w->incarnation_id)) return;
    if (history->count >= INCARNATIONS_PROVISIONAL_MAX) /* as a peer of release 0.2.0 does */
        incarnations_set_finalized(history,
                                   history->incarnations[history->count - INCARNATIONS_PROVISIONAL_MAX].start + 1);
    REQUIRE(incarnations_extend(history, log->seq, w->incarnation_id) == ERR_OK);
}

/* A reset that observes the entries held here, except those that may still be reassigned. */
static void simulate_reset(const struct world *w, const struct peer_write *write, struct random *random)
{
    struct replica_entry others[REPLICAS + 1];
    uint32_t count = 0;
    for (uint32_t i = 0; i + 1 < write->view.count; i++) {
        const struct replica_entry *other = &write->view.entries[i];
        if (!replica_log_is_provisional(&w->logs[other->replica], 0, other->entry.seq)) others[count++] = *other;
    }
    peer_reset(write, random, others, count);
}

/* A write on the replica's owner, made with the production entry functions. */
static void simulate_write(struct world *w, uint32_t replica, uint32_t which)
{
    struct history *log = &w->logs[replica];
    struct random random;
    random_init(&random, reader_u16(&w->in));
    if (log->writes_count >= REPLICA_LOG_WRITES_MAX - STEPS_MAX || is_over(w, replica)) return;
    if (log->incarnations_count == 0) start_incarnation(w, replica);
    struct key_view key;
    advance_clock(w, 1);
    key_view_init(&key, w, which, replica, random_below(&random, 2) ? 0 : (uint32_t)random_u64(&random));
    const struct peer_write write = { key.view, key.lifetime, key.survey, log->seq + 1, w->now_us };
    struct entry *entry = &key.view.entries[key.view.count - 1].entry;
    *entry = entry_copy(entry);
    const bool may_reset = !replica_log_is_provisional(log, 0, log->incarnations[log->incarnations_count - 1].start);
    const bool exists = counter_evaluate(w->replicas, key.view, &key.lifetime).survey.longest != 0;
    const uint64_t dice = random_below(&random, 8);
    if (which == HEAD || (dice < 2 && exists && !is_field(which)))
        peer_expire(&write, peer_expiry_ms(&random, w->now_us / 1000));
    else if (dice < 2 && !exists)
        peer_set_if_absent(&write, (int64_t)random_below(&random, 100));
    else if (dice == 2 && may_reset)
        simulate_reset(w, &write, &random);
    else
        peer_add(&write, forge_net(&random) / (1 << 20) - entry->net);
    entry_seal(entry, write.pending_seq, write.pending_seq);
    replica_log_append(log, which, *entry);
}

/* Merges the version that was current at seq, with its before-images as of its write or as of now. */
static void deliver(struct world *w, uint32_t replica, uint32_t which, uint64_t seq, bool as_written)
{
    const struct history *log = &w->logs[replica];
    const struct write *it = replica_log_at(log, which, seq);
    struct counter *c = &w->counters[which];
    if (!it) return;
    struct held held = { .seq = it->entry.seq };
    held.before_images_count = replica_log_before_images(
        log, which, held.seq, as_written ? it->finalized : log->finalized, held.before_images);
    struct entry entry = entry_copy(&it->entry), before_images[BEFORE_IMAGES_MAX];
    for (uint32_t i = 0; i < held.before_images_count; i++)
        before_images[i] = entry_copy(entry_of(w, replica, which, held.before_images[i]));
    struct bytes name = name_of(which);
    uint64_t hash = keyspace_hash(w->keyspace, name);
    enum err err;
    WITH_RETRY(w, err,
               keyspace_merge_with_images(w->keyspace, replica, hash, name, &entry, before_images,
                                          held.before_images_count, &c->cell));
    REQUIRE(err == ERR_OK);
    c->is_merged = true;
    if (held.seq > c->held[replica].seq) c->held[replica] = held;
    raise_version(w, replica);
    check_counter(w, which);
}

static void call_deliver(struct world *w, uint32_t which, uint32_t replica)
{
    uint8_t dice = reader_u8(&w->in);
    if (replica == w->own) return;
    if (dice < 160) simulate_write(w, replica, which);
    uint64_t seq = w->logs[replica].seq;
    deliver(w, replica, which, dice % 4 ? seq : reader_u8(&w->in) % (seq + 1), dice & 4);
}

/* --- Incarnations, reassignments, restarts --- */

static void call_start_incarnation(struct world *w, uint32_t replica)
{
    if (replica == w->own) commit_all(w);
    start_incarnation(w, replica);
}

/* Finalizes the incarnations up to a random one. */
static void call_finalize(struct world *w, uint32_t replica)
{
    struct history *log = &w->logs[replica];
    uint8_t dice = reader_u8(&w->in);
    if (log->incarnations_count == 0) return;
    uint64_t finalized = log->incarnations[log->incarnations_count - 1 - dice % log->incarnations_count].start + 1;
    incarnations_set_finalized(replicas_history(w->replicas, replica), finalized);
    keyspace_prune_before_images(w->keyspace, replica);
    if (finalized > log->finalized) log->finalized = finalized;
    for (uint32_t i = 0; i < NAMES; i++) {
        struct held *h = &w->counters[i].held[replica];
        uint32_t kept = 0;
        for (uint32_t k = 0; k < h->before_images_count; k++) {
            const uint64_t seq = h->before_images[k], newer = kept > 0 ? h->before_images[kept - 1] : h->seq;
            if (replica_log_is_provisional(log, seq, newer > seq ? newer : UINT64_MAX)) h->before_images[kept++] = seq;
        }
        h->before_images_count = kept;
    }
}

/* The replica for the last incarnation's writes after a reassignment. REPLICA_NONE: the table is full. */
static uint32_t part_of(struct world *w, uint32_t replica)
{
    const struct history *log = &w->logs[replica];
    struct id128 id = incarnations_reassigned_id(replicas_id(w->replicas, replica),
                                                 log->incarnations[log->incarnations_count - 1].id);
    uint32_t part = replicas_find(w->replicas, &id);
    if (part != REPLICA_NONE) return part; /* already received, and it may have later writes */
    if (w->count > REPLICAS) return REPLICA_NONE;
    part = replica_new(w, &id);
    replica_log_release(&w->logs[part]);
    replica_log_copy_last(log, replica, &w->logs[part]);
    return part;
}

static bool can_reassign(const struct history *log)
{
    return log->incarnations_count > 0 && log->incarnations[log->incarnations_count - 1].start >= log->finalized;
}

static void held_reassign(struct counter *c, uint32_t which, const struct history *log, uint32_t replica,
                          uint64_t start, uint32_t to)
{
    struct held *h = &c->held[replica];
    if (h->seq <= start) return;
    const struct write *previous = replica_log_at(log, which, start);
    if (c->held[to].seq < h->seq) c->held[to] = (struct held){ .seq = h->seq };
    h->seq = previous ? previous->entry.seq : 0;
    uint32_t at = before_images_below(h, h->seq);
    h->before_images_count -= at;
    memmove(h->before_images, h->before_images + at, h->before_images_count * sizeof *h->before_images);
}

/* Reassigns the last incarnation to a replica of its own. */
static uint32_t reassign_last(struct world *w, uint32_t replica)
{
    struct history *log = &w->logs[replica];
    const struct incarnation last = log->incarnations[log->incarnations_count - 1];
    const uint32_t to = part_of(w, replica);
    if (to == REPLICA_NONE) return to;
    enum err err;
    WITH_RETRY(w, err, keyspace_reassign(w->keyspace, replica, last.start, to));
    REQUIRE(err == ERR_OK);
    WITH_RETRY(w, err, replicas_reassign_last(w->replicas, replica, to));
    REQUIRE(err == ERR_OK);
    struct read_result before[NAMES];
    bool came_early[NAMES];
    for (uint32_t i = 0; i < NAMES; i++) {
        before[i] = model_get(w, &w->counters[i]);
        came_early[i] = w->counters[i].held[to].seq > 0;
    }
    for (uint32_t i = 0; i < NAMES; i++) held_reassign(&w->counters[i], i, log, replica, last.start, to);
    for (uint32_t i = 0; i < NAMES; i++) {
        const bool counted_twice = came_early[i] || (is_field(i) && came_early[HEAD]);
        if (!counted_twice) require_reading(model_get(w, &w->counters[i]), before[i]);
    }
    replica_log_remove_last(log);
    replica_log_ensure_first(&w->logs[to], last.id);
    w->early_of[to] = REPLICA_NONE;
    return to;
}

/* Reassigns some provisional incarnations, newest first, as a node does. */
static void call_reassign(struct world *w, uint32_t replica)
{
    const bool is_own = replica == w->own;
    uint32_t left = 1 + reader_u8(&w->in) % 3u, own = REPLICA_NONE;
    if (!can_reassign(&w->logs[replica])) return;
    if (is_own) keyspace_refuse_writes(w->keyspace, ERR_FENCED);
    if (is_own) commit_all(w);
    for (; left > 0 && can_reassign(&w->logs[replica]); left--) {
        uint32_t to = reassign_last(w, replica);
        if (own == REPLICA_NONE) own = to;
        if (to == REPLICA_NONE) break;
    }
    if (is_own && own != REPLICA_NONE) {
        w->own = own;
        keyspace_set_own(w->keyspace, own);
    }
    if (is_own) keyspace_refuse_writes(w->keyspace, w->refused);
    check_all(w);
}

/* Other nodes have already reassigned the last incarnation, so its writes and later ones arrive under the new id. */
static void call_reassign_elsewhere(struct world *w, uint32_t replica)
{
    if (replica == w->own || is_over(w, replica) || !can_reassign(&w->logs[replica])) return;
    uint32_t part = part_of(w, replica);
    if (part == REPLICA_NONE) return;
    struct incarnation_history *history = replicas_history(w->replicas, part);
    REQUIRE(incarnations_extend(history, 0, w->logs[part].incarnations[0].id) == ERR_OK);
    incarnations_set_finalized(history, 1);
    w->early_of[part] = replica;
}

static void keyspace_begin(struct world *w, uint8_t how)
{
    struct keyspace_options options = { .stripes = 1u << (how & 3), .hash_seed = how, .replicas = w->replicas };
    REQUIRE(keyspace_new(&options, &w->keyspace) == ERR_OK);
    keyspace_set_clock(w->keyspace, w->now_us);
    if (how & 4) keyspace_set_own(w->keyspace, w->own); /* it may also be set later */
}

/* Restarts the process, which recovers the durable entries. */
static void call_restart(struct world *w)
{
    uint8_t how = reader_u8(&w->in);
    commit_all(w);
    keyspace_free(w->keyspace);
    keyspace_begin(w, how);
    w->commit = 0;
    w->walk = (struct walk){ 0 };
    uint64_t before[NAMES][REPLICAS + 1];
    for (uint32_t i = 0; i < NAMES * w->count; i++) {
        uint32_t which = i % NAMES, replica = i / NAMES;
        struct held *h = &w->counters[which].held[replica];
        before[which][replica] = h->seq;
        if (h->seq > 0) replicas_note_entry(w->replicas, replica, h->seq, 0);
        *h = (struct held){ .seq = 0 };
    }
    for (uint32_t i = 0; i < NAMES * w->count; i++) {
        uint32_t which = (i + how) % NAMES, replica = i / NAMES;
        if (before[which][replica] > 0) deliver(w, replica, which, before[which][replica], how & 8);
    }
    keyspace_set_own(w->keyspace, w->own);
    keyspace_refuse_writes(w->keyspace, w->refused);
    start_incarnation(w, w->own);
    check_all(w);
}

static void call_prefetch(struct world *w, uint32_t which)
{
    uint64_t hash = keyspace_hash(w->keyspace, name_of(which));
    keyspace_prefetch(w->keyspace, &hash, 1, NULL);
}

static void call_rare(struct world *w, uint32_t which, uint32_t replica, uint8_t dice)
{
    if (dice < 12)
        call_start_incarnation(w, replica);
    else if (dice < 22)
        call_reassign(w, replica);
    else if (dice < 26)
        call_finalize(w, replica);
    else if (dice < 30)
        call_reassign_elsewhere(w, replica);
    else if (dice < 33)
        call_restart(w);
    else if (dice < 35)
        call_refuse(w);
    else if (dice < 37)
        w->fail_allocation_at = reader_u8(&w->in) % 8u;
    else
        call_prefetch(w, which);
}

static void call_any(struct world *w)
{
    uint8_t dice = reader_u8(&w->in), place = reader_u8(&w->in);
    uint32_t which = place % NAMES, replica = 1 + place / NAMES % (w->count - 1);
    advance_clock(w, 1);
    if (dice < 45)
        call_add(w, which);
    else if (dice < 65)
        call_change(w, which);
    else if (dice < 80)
        call_wait(w);
    else if (dice < 105)
        call_take(w);
    else if (dice < 130)
        call_publish(w);
    else if (dice < 185)
        call_deliver(w, which, replica);
    else if (dice < 200)
        call_walk(w);
    else if (dice < 215)
        call_put(w, which, replica);
    else
        call_rare(w, which, replica, dice - 215);
}

/* Simulates recovery: own entries arrive before any increment, possibly before the own replica is known. */
static void world_init(struct world *w)
{
    uint8_t how = reader_u8(&w->in);
    uint32_t index;
    struct id128 id = { { 1 } };
    REQUIRE(replicas_new(&w->fingerprints) == ERR_OK && replicas_intern(w->fingerprints, &id, &index) == ERR_OK);
    REQUIRE(replicas_new(&w->replicas) == ERR_OK);
    w->count = w->own = 1;
    while (w->count <= REPLICAS_FIRST) replica_new(w, &(struct id128){ { (uint8_t)(0x55 + 31 * w->count) } });
    for (uint32_t i = 1; i <= REPLICAS_FIRST; i++) {
        start_incarnation(w, i);
        w->logs[i].finalized = i % 2;
        incarnations_set_finalized(replicas_history(w->replicas, i), i % 2);
    }
    keyspace_begin(w, how);
    for (uint32_t i = 0; i < how >> 4; i++) {
        uint32_t dice = reader_u8(&w->in);
        if (dice >= 200) start_incarnation(w, w->own);
        simulate_write(w, w->own, dice % NAMES);
        deliver(w, w->own, dice % NAMES, UINT64_MAX, true);
    }
    keyspace_set_own(w->keyspace, w->own);
    start_incarnation(w, w->own);
}

static void world_release(struct world *w)
{
    for (uint32_t i = 1; i < w->count; i++) {
        replica_log_release(&w->logs[i]);
    }
    for (uint32_t i = 0; i < NAMES; i++) extras_free(w->counters[i].own.extras);
    keyspace_free(w->keyspace);
    replicas_free(w->replicas);
    replicas_free(w->fingerprints);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct world w = { .now_us = UINT64_C(1700000000000000) };
    w.in = reader_of(bytes_of(data, size));
    world_init(&w);
    for (int i = 0; i < STEPS_MAX && reader_left(&w.in) > 0; i++) {
        call_any(&w);
        if (i % 16 == 0) check_all(&w);
    }
    check_all(&w);
    commit_all(&w);
    check_all(&w);
    world_release(&w);
    return 0;
}
