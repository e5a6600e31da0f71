/* SPDX-License-Identifier: Apache-2.0 */
/* A program of keyspace calls beside a slow obvious model of it. The input is the program: a byte says which call, the
 * bytes after it with what.
 *
 * The model keeps for each replica its whole history, and for each counter only which of these versions the keyspace
 * has. Everything else is worked out anew at every look: what an entry says, which older versions go with it, what the
 * counter's value is, up to where all is held. A split moves the end of one history to another.
 *
 * Of a local write, the model takes from the keyspace the generation and position of an increment, or the pending
 * entry after any other change, and checks what the client then reads.
 *
 * The fuzzer plays all other owners. As in life an entry comes in any order and any number of times, with the older
 * versions that its sender's loose boots asked for; and a boot may have been split off elsewhere before it is here. */
#include "base/alloc.h"
#include "base/invariant.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "fuzz/forge.h"
#include "fuzz/harness.h"
#include "fuzz/history.h"
#include "fuzz/operations_names.h"
#include "fuzz/peer_write.h"
#include "keyspace/hash/fields.h"
#include "keyspace/replica.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/table.h"

#define REPLICAS_FIRST 4u /* the others are boots that were split off */
#define REPLICAS 12u
#define FLIGHTS 3u
#define STEPS_MAX 400

/* What the keyspace has of one replica and counter: versions by their seq. */
struct held {
    uint64_t seq; /* 0: nothing */
    uint64_t older[BLOCK_OLDER_MAX];
    uint32_t older_count;
};

struct counter {
    struct held held[REPLICAS + 1];
    cell_ref cell;    /* where a join put it */
    struct entry own; /* with everything pending, while something is */
    bool dirty, joined;
    uint64_t commit; /* the last that took it */
    uint32_t in_flight;
};

/* One commit from take to publish. */
struct flight {
    struct batch batch;
    struct buffer out;
    uint64_t to;
};

struct world {
    struct reader in;
    struct replicas *replicas, *prints; /* prints: to work fingerprints out */
    struct keyspace *keyspace;
    struct counter counters[NAMES];
    struct history histories[REPLICAS + 1];
    uint32_t
        early_of[REPLICAS + 1]; /* for one that others have split off: the replica that it still is a part of here */
    uint32_t count, own;        /* count: one past the last replica */
    struct flight flights[FLIGHTS];
    uint32_t flights_first, flights_count;
    uint64_t commit, nonce; /* the last ones */
    uint64_t now_us;
    enum err refused;
    struct walk walk;   /* a pass that other calls come between */
    uint64_t starve_at; /* of each call that asks for memory, this request fails */
};

/* The call is good for another try after ERR_NOMEM. */
#define PATIENTLY(w, ret_err, call)                                                                                    \
    do {                                                                                                               \
        mem_fail_at((w)->starve_at);                                                                                   \
        do (ret_err) = (call);                                                                                         \
        while ((ret_err) == ERR_NOMEM);                                                                                \
        mem_fail_at(0);                                                                                                \
    } while (false)

static struct key_ref hash_key(const struct world *w)
{
    const struct bytes key = bytes_of_text(HASH_KEY);
    return key_in_db(key, keyspace_hash_key(w->keyspace, key), 0);
}

/* Every write gets a time of its own, so no timestamp is ahead of the clock. */
static void advance_clock(struct world *w, uint64_t by_us)
{
    w->now_us += by_us;
    keyspace_set_clock(w->keyspace, w->now_us);
}

static const struct entry *entry_of(const struct world *w, uint32_t replica, uint32_t which, uint64_t seq)
{
    const struct write *found = history_at(&w->histories[replica], which, seq);
    REQUIRE(found && found->entry.seq == seq);
    return &found->entry;
}

/* --- What a reader sees --- */

static bool is_pending(const struct counter *c)
{
    return c->dirty || c->in_flight > 0;
}

static uint32_t shares_of(const struct world *w, const struct counter *c, struct share ret_shares[REPLICAS + 1])
{
    uint32_t count = 0;
    for (uint32_t i = 1; i < w->count; i++) {
        if (c->held[i].seq == 0) continue;
        ret_shares[count++] = (struct share){ i, *entry_of(w, i, (uint32_t)(c - w->counters), c->held[i].seq) };
    }
    return count;
}

/* Its extras stay where they are. */
static struct entry own_of(const struct world *w, const struct counter *c)
{
    uint64_t seq = c->held[w->own].seq;
    if (is_pending(c)) return c->own;
    return seq > 0 ? *entry_of(w, w->own, (uint32_t)(c - w->counters), seq) : (struct entry){ 0 };
}

/* A counter and the key that it belongs to. It borrows the model's extras. */
struct key_view {
    struct share shares[NAMES - FIELD_FIRST][REPLICAS + 1];
    struct counter_view view;
    struct lifetime lifetime;
    struct survey survey; /* of the key */
    uint32_t length;      /* its counters that exist */
};

/* The writer's share is the last. Of the other replicas, `missed` has a bit for each that is left out. */
static struct counter_view view_of(const struct world *w, uint32_t which, uint32_t writer, uint32_t missed,
                                   struct share ret_shares[REPLICAS + 1])
{
    const struct counter *c = &w->counters[which];
    uint32_t all = shares_of(w, c, ret_shares), count = 0;
    for (uint32_t i = 0; i < all; i++) {
        const uint32_t replica = ret_shares[i].replica;
        if (replica != writer && !(missed >> replica & 1)) ret_shares[count++] = ret_shares[i];
    }
    const struct write *last = history_at(&w->histories[writer], which, UINT64_MAX);
    const struct entry entry = writer == w->own ? own_of(w, c) : last ? last->entry : (struct entry){ 0 };
    ret_shares[count++] = (struct share){ writer, entry };
    return (struct counter_view){ ret_shares, count };
}

static void key_view_init(struct key_view *key, const struct world *w, uint32_t which, uint32_t writer, uint32_t missed)
{
    const uint32_t first = which < FIELD_FIRST ? which : FIELD_FIRST, last = which < FIELD_FIRST ? which : HEAD;
    struct counter_view views[NAMES];
    for (uint32_t i = first; i <= last; i++) views[i] = view_of(w, i, writer, missed, key->shares[i - first]);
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

static struct seen model_get(const struct world *w, const struct counter *c)
{
    struct key_view key;
    key_view_init(&key, w, (uint32_t)(c - w->counters), w->own, 0);
    const struct evaluation e = counter_evaluate(w->replicas, key.view, &key.lifetime);
    return (struct seen){ .value = value_shown(e.value),
                          .exists = survey_has_live(&e.survey),
                          .expires_ms = survey_expires_ms(&e.survey),
                          .commit = c->dirty           ? w->commit + 1
                                    : c->in_flight > 0 ? c->commit
                                                       : 0 };
}

static void own_replace(struct counter *c, struct entry by)
{
    extras_free(c->own.extras);
    c->own = by;
}

static void require_seen(struct seen got, struct seen want)
{
    REQUIRE(got.value == want.value);
    REQUIRE(got.exists == want.exists);
    REQUIRE(got.expires_ms == want.expires_ms);
    REQUIRE(got.commit == want.commit);
}

static void check_hash(struct world *w)
{
    struct member_value fields[HEAD - FIELD_FIRST];
    struct key_view want;
    struct seen hash;
    const struct key_ref key = hash_key(w);
    for (uint32_t i = FIELD_FIRST; i < HEAD; i++) fields[i - FIELD_FIRST].name = own_name_of(i);
    REQUIRE(keyspace_fields_get(w->keyspace, &key, fields, HEAD - FIELD_FIRST, &hash) == ERR_OK);
    key_view_init(&want, w, HEAD, w->own, 0);
    REQUIRE(hash.exists == (want.length > 0) && hash.value == want.length);
    REQUIRE(hash.expires_ms == survey_expires_ms(&want.survey));
    for (uint32_t i = FIELD_FIRST; i < HEAD; i++) {
        const struct seen field = model_get(w, &w->counters[i]);
        REQUIRE(fields[i - FIELD_FIRST].value == field.value && fields[i - FIELD_FIRST].exists == field.exists);
        REQUIRE(hash.commit >= field.commit);
    }
}

static void check_counter(struct world *w, uint32_t which)
{
    if (which >= FIELD_FIRST) {
        check_hash(w);
        return;
    }
    struct seen seen;
    struct bytes name = name_of(which);
    keyspace_get(w->keyspace, keyspace_hash(w->keyspace, name), name, &seen);
    require_seen(seen, model_get(w, &w->counters[which]));
}

/* --- What is known of a replica --- */

/* Up to where all that is live is held. */
static uint64_t held_to(const struct world *w, uint32_t replica)
{
    const struct history *past = &w->histories[replica];
    for (uint32_t i = 0; i < past->writes_count; i++) {
        const struct write *it = &past->writes[i];
        bool is_held = w->counters[it->which].held[replica].seq >= it->entry.seq;
        if (!is_held && history_is_live(past, i)) return it->entry.seq - 1;
    }
    return past->seq;
}

static void claim(struct world *w, uint32_t replica)
{
    uint64_t to = held_to(w, replica);
    replicas_raise_known(w->replicas, replica, to, trail_nonce_at(replicas_trail(w->replicas, replica), to));
    replicas_raise_durable(w->replicas, replica, to);
}

static void check_trail(const struct world *w, uint32_t replica)
{
    const struct history *past = &w->histories[replica];
    const struct trail *trail = replicas_trail(w->replicas, replica);
    REQUIRE(trail->firm == past->firm);
    REQUIRE(trail->count == (past->boots_count < TRAIL_BOOTS_MAX ? past->boots_count : TRAIL_BOOTS_MAX));
    for (uint32_t i = 1; i <= past->boots_count; i++) {
        const struct boot *want = &past->boots[past->boots_count - i];
        if (want->start < past->firm) break;
        REQUIRE(trail->boots[trail->count - i].start == want->start);
        REQUIRE(trail->boots[trail->count - i].nonce == want->nonce);
    }
}

static void check_replica(struct world *w, uint32_t replica)
{
    const struct known *known = replicas_known(w->replicas, replica);
    check_trail(w, replica);
    REQUIRE(known->known <= held_to(w, replica));
    REQUIRE(known->durable <= known->known);
    REQUIRE(known->nonce == trail_nonce_at(replicas_trail(w->replicas, replica), known->known));
    for (int turn = 0; turn < 2; turn++) { /* the second time takes out what the first put in */
        for (uint32_t i = 0; i < NAMES; i++) replicas_note_entry(w->prints, 1, 0, w->counters[i].held[replica].seq);
        REQUIRE(turn > 0 || replicas_known(w->prints, 1)->print == known->print);
    }
}

static void check_all(struct world *w)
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

/* --- Blocks and visits --- */

/* Says no more than a compact entry, and so is not written. */
static bool is_plain(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    return !x || extras_equal(x, &(struct extras){ .add_seq = entry->seq });
}

/* They go when their boot is firm; test_bases.c has what comes of them. */
static void drop_steps(struct base_list *list)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->items[i].boot == 0) list->items[kept++] = list->items[i];
    }
    list->count = kept;
}

static void require_version(const struct world *w, uint32_t replica, uint32_t which, uint64_t seq,
                            const struct entry *got)
{
    const struct entry *want = entry_of(w, replica, which, seq);
    REQUIRE(got->seq == seq);
    REQUIRE(got->net == want->net);
    REQUIRE(got->generation == want->generation && got->position == want->position);
    struct entry plain = entry_copy(got);
    if (plain.extras) drop_steps(&plain.extras->bases);
    if (plain.extras) drop_steps(&plain.extras->legacy.observed);
    REQUIRE(plain.extras ? extras_equal(plain.extras, want->extras) : is_plain(want));
    extras_free(plain.extras);
}

/* The entry of that seq with these older versions below it; frees the extras. */
static void require_read(struct world *w, uint32_t replica, uint64_t seq, const struct block_reader *r,
                         struct bytes name, const struct entry *entry, const uint64_t *older, uint32_t older_count)
{
    struct entry got[BLOCK_OLDER_MAX];
    uint32_t which = which_of(name), count;
    require_version(w, replica, which, seq, entry);
    extras_free(entry->extras);
    REQUIRE(block_older(r, w->replicas, got, &count) == ERR_OK);
    REQUIRE(count == older_count);
    for (uint32_t i = 0; i < count; i++) {
        require_version(w, replica, which, older[i], &got[i]);
        extras_free(got[i].extras);
    }
}

/* Where in the list the versions below seq begin. */
static uint32_t older_below(const struct held *h, uint64_t seq)
{
    uint32_t at = 0;
    while (at < h->older_count && h->older[at] >= seq) at++;
    return at;
}

static void visit_one(void *context, const struct visit *visit)
{
    struct world *w = context;
    uint32_t which = which_of(visit->name), durable = 0;
    const struct counter *c = &w->counters[which];
    struct seen want = model_get(w, c);
    REQUIRE(visit->value == want.value);
    REQUIRE(visit->exists == want.exists);
    for (uint32_t i = 1; i < w->count; i++) durable += c->held[i].seq > 0;
    REQUIRE(visit->count == durable);
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct share *got = &visit->shares[i];
        const struct held *h = &c->held[got->replica];
        struct entry older[BLOCK_OLDER_MAX];
        uint32_t count = visit_older(visit, got, older), at = older_below(h, h->seq);
        require_version(w, got->replica, which, h->seq, &got->entry);
        REQUIRE(count == h->older_count - at);
        for (uint32_t k = 0; k < count; k++) require_version(w, got->replica, which, h->older[at + k], &older[k]);
    }
}

static void call_walk(struct world *w)
{
    if (!keyspace_walk(w->keyspace, &w->walk, 1 + reader_u8(&w->in) % 8u, visit_one, w)) w->walk = (struct walk){ 0 };
}

/* Any version that is kept can be had, and no other. */
static void call_put(struct world *w, uint32_t which, uint32_t replica)
{
    const struct counter *c = &w->counters[which];
    const struct held *h = &c->held[replica];
    if (!c->joined || h->seq == 0) return;
    uint32_t dice = reader_u8(&w->in);
    uint64_t seq = h->older_count > 0 && dice % 2 ? h->older[dice / 2 % h->older_count] : h->seq;
    struct buffer out = { 0 };
    struct block_writer writer;
    struct block_head head = { .kind = BLOCK_SNAPSHOT, .replica = *replicas_id(w->replicas, replica) };
    block_begin(&writer, &out, &head);
    REQUIRE(!keyspace_put_entry(w->keyspace, c->cell, replica, h->seq + 1, &writer));
    REQUIRE(keyspace_put_entry(w->keyspace, c->cell, replica, seq, &writer));
    block_end(&writer, seq);
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    REQUIRE(block_open(&r, buffer_view(&out)) == ERR_OK);
    REQUIRE(block_next(&r, w->replicas, &name, &entry) == ERR_OK);
    REQUIRE(which_of(name) == which);
    uint32_t at = older_below(h, seq);
    require_read(w, replica, seq, &r, name, &entry, h->older + at, h->older_count - at);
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
    struct shard *s = keyspace_shard(w->keyspace, hash);
    struct counter_room room;
    const struct share *own = view_find(shard_view(s, table_find(s, hash, name), &room), w->own);
    REQUIRE(own);
    return entry_copy(&own->entry);
}

/* An increment joins a generation that lasts longest, or else starts one. */
static void model_add(struct world *w, uint32_t which, struct key_view *key, int64_t delta)
{
    struct counter *c = &w->counters[which];
    const struct entry stored = stored_own_entry(w, which);
    extras_free(stored.extras);
    if (survey_has_live(&key->survey))
        REQUIRE(lifetime_end_ms(&key->lifetime, stored.generation) == key->survey.last_end_ms);
    else
        REQUIRE(stored.generation == lifetime_start(&key->lifetime, w->now_us));
    struct entry *own = &key->view.shares[key->view.count - 1].entry;
    const uint64_t seq_open = own->seq + !c->dirty;
    *own = entry_copy(own);
    REQUIRE(entry_enter(key->view, seq_open, stored.generation, &key->lifetime) == ERR_OK);
    own->position = stored.position;
    REQUIRE(entry_add(own, seq_open, delta) == ERR_OK);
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
    struct seen seen;
    enum err err;
    PATIENTLY(w, err,
              is_field(which) ? keyspace_field_add(w->keyspace, &hash, own_name_of(which), delta, &seen)
                              : keyspace_add(w->keyspace, keyspace_hash(w->keyspace, name), name, delta, &seen));
    bool leaves_range = (exact > INT64_MAX && delta > 0) || (exact < INT64_MIN && delta < 0);
    REQUIRE(err == (w->refused != ERR_OK ? w->refused : leaves_range ? ERR_RANGE : ERR_OK));
    if (err == ERR_OK) model_add(w, which, &key, delta);
    if (err == ERR_OK) REQUIRE(seen.value == value_shown(exact));
    if (w->refused == ERR_OK && !is_field(which)) require_seen(seen, model_get(w, &w->counters[which]));
    check_counter(w, which);
}

static void model_adopt(struct world *w, uint32_t which)
{
    own_replace(&w->counters[which], stored_own_entry(w, which));
    w->counters[which].dirty = true;
}

/* EXPIRE or PERSIST: the key keeps its value, and all of it ends at the new time. */
static void call_expire(struct world *w, uint32_t which, uint64_t at_ms)
{
    const struct bytes name = which < FIELD_FIRST ? name_of(which) : bytes_of_text(HASH_KEY);
    const struct change change = {
        .kind = CHANGE_LIFE, .life = at_ms < EXPIRY_NEVER ? LIFE_ENDS : LIFE_FOREVER, .at_ms = at_ms, .any_type = true
    };
    struct changed changed;
    enum err err;
    PATIENTLY(w, err, keyspace_change(w->keyspace, keyspace_hash(w->keyspace, name), name, &change, &changed));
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
        const struct field_write write = { .kind = CHANGE_SET, .conditions = IF_ABSENT };
        struct member_value field = { .name = own_name_of(which), .value = value };
        struct seen hash;
        PATIENTLY(w, err, keyspace_fields_write(w->keyspace, &key, &write, &field, 1, &hash));
        REQUIRE(err == ERR_OK && field.exists == existed);
    } else {
        const struct bytes name = name_of(which);
        const enum change_life life = at_ms < EXPIRY_NEVER ? LIFE_ENDS : LIFE_FOREVER;
        const struct change change = { CHANGE_SET, value, .life = life, .at_ms = at_ms, .conditions = IF_ABSENT };
        struct changed changed;
        PATIENTLY(w, err, keyspace_change(w->keyspace, keyspace_hash(w->keyspace, name), name, &change, &changed));
        REQUIRE(err == ERR_OK && changed.done == !existed);
        REQUIRE(existed || changed.after.expires_ms == (at_ms < EXPIRY_NEVER ? at_ms : 0));
    }
    if (existed) return;
    model_adopt(w, which);
    const struct seen after = model_get(w, &w->counters[which]);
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
        while (keyspace_end_due(w->keyspace, 3)) continue;
}

/* The commit's next entry, as the model has it. */
static void own_write(struct world *w, uint32_t which)
{
    struct counter *c = &w->counters[which];
    struct history *past = &w->histories[w->own];
    REQUIRE(c->dirty); /* and so at most once in this commit */
    struct share others[REPLICAS + 1];
    uint32_t count = 0, all = shares_of(w, c, others);
    for (uint32_t i = 0; i < all; i++) {
        if (others[i].replica != w->own) others[count++] = others[i];
    }
    REQUIRE(entry_take_over(&c->own, c->own.seq, w->own, others, count) == ERR_OK);
    entry_seal(&c->own, c->own.seq, past->seq + 1);
    const struct entry entry = entry_copy(&c->own);
    history_append(past, which, entry);
    c->dirty = false;
    c->commit = w->commit;
    c->in_flight++;
    if (history_is_loose(past, 0, UINT64_MAX)) {
        struct held *h = &c->held[w->own];
        h->older_count = history_older(past, which, entry.seq, past->firm, h->older);
    }
}

static void call_take(struct world *w)
{
    if (w->flights_count == FLIGHTS) return;
    struct flight *f = &w->flights[(w->flights_first + w->flights_count++) % FLIGHTS];
    const struct history *past = &w->histories[w->own];
    const struct trail *trail = replicas_trail(w->replicas, w->own);
    const uint64_t from = past->seq;
    *f = (struct flight){ .batch = { 0 } };
    struct block_head head = { .kind = BLOCK_DELTA, .replica = *replicas_id(w->replicas, w->own), .from = from };
    head.nonce = trail_nonce_at(trail, from + 1);
    head.base = trail_nonce_at(trail, from);
    struct block_writer writer;
    enum err err;
    block_begin(&writer, &f->out, &head);
    PATIENTLY(w, err, keyspace_take(w->keyspace, w->commit + 1, from + 1, &f->batch, &writer));
    REQUIRE(err == ERR_OK);
    block_end(&writer, from + f->batch.count);
    w->commit++;
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    REQUIRE(block_open(&r, buffer_view(&f->out)) == ERR_OK);
    while ((err = block_next(&r, w->replicas, &name, &entry)) == ERR_OK) {
        uint64_t older[BLOCK_OLDER_MAX];
        uint32_t which = which_of(name);
        own_write(w, which);
        uint32_t count = history_older(past, which, past->seq, past->firm, older);
        require_read(w, w->own, past->seq, &r, name, &entry, older, count);
    }
    REQUIRE(err == ERR_STALE && past->seq == from + f->batch.count);
    f->to = past->seq;
    for (uint32_t i = 0; i < NAMES; i++) REQUIRE(!w->counters[i].dirty);
}

static void call_publish(struct world *w)
{
    if (w->flights_count == 0) return;
    struct flight *f = &w->flights[w->flights_first];
    const struct history *past = &w->histories[w->own];
    w->flights_first = (w->flights_first + 1) % FLIGHTS;
    w->flights_count--;
    for (uint32_t i = 0; i < past->writes_count; i++) {
        const struct write *it = &past->writes[i];
        if (it->entry.seq <= f->to - f->batch.count || it->entry.seq > f->to) continue;
        w->counters[it->which].in_flight--;
        w->counters[it->which].held[w->own].seq = it->entry.seq;
    }
    keyspace_publish(w->keyspace, &f->batch);
    batch_release(&f->batch);
    buffer_release(&f->out);
    claim(w, w->own);
}

/* Until nothing is pending. */
static void settle(struct world *w)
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

/* --- Entries come in --- */

static uint32_t replica_new(struct world *w, const struct id128 *id)
{
    uint32_t replica;
    REQUIRE(replicas_intern(w->replicas, id, &replica) == ERR_OK);
    REQUIRE(replica == w->count && replica <= REPLICAS);
    history_init(&w->histories[w->count++]);
    return replica;
}

/* Its last boot goes on under another id. */
static bool is_over(const struct world *w, uint32_t replica)
{
    for (uint32_t i = 1; i < w->count; i++) {
        if (w->early_of[i] == replica) return true;
    }
    return false;
}

/* The own one only while nothing is pending. */
static void boot(struct world *w, uint32_t replica)
{
    struct history *past = &w->histories[replica];
    struct trail *trail = replicas_trail(w->replicas, replica);
    if (is_over(w, replica) || !history_boot(past, ++w->nonce)) return;
    if (trail->count >= TRAIL_LOOSE_MAX) /* as a peer of release 0.2.0 does */
        trail_set_firm(trail, trail->boots[trail->count - TRAIL_LOOSE_MAX].start + 1);
    REQUIRE(trail_extend(trail, past->seq, w->nonce) == ERR_OK);
}

/* A reset that sees what is held here. No base names an entry that may be split. */
static void play_reset(const struct world *w, const struct peer_write *write, struct random *random)
{
    struct share others[REPLICAS + 1];
    uint32_t count = 0;
    for (uint32_t i = 0; i + 1 < write->view.count; i++) {
        const struct share *other = &write->view.shares[i];
        if (!history_is_loose(&w->histories[other->replica], 0, other->entry.seq)) others[count++] = *other;
    }
    peer_reset(write, random, others, count);
}

/* An owner's change as its own code makes it. */
static void play_write(struct world *w, uint32_t replica, uint32_t which)
{
    struct history *past = &w->histories[replica];
    struct random random;
    random_init(&random, reader_u16(&w->in));
    if (past->writes_count >= HISTORY_WRITES_MAX - STEPS_MAX || is_over(w, replica)) return;
    if (past->boots_count == 0) boot(w, replica);
    struct key_view key;
    advance_clock(w, 1);
    key_view_init(&key, w, which, replica, random_below(&random, 2) ? 0 : (uint32_t)random_u64(&random));
    const struct peer_write write = { key.view, key.lifetime, key.survey, past->seq + 1, w->now_us };
    struct entry *entry = &key.view.shares[key.view.count - 1].entry;
    *entry = entry_copy(entry);
    const bool may_reset = !history_is_loose(past, 0, past->boots[past->boots_count - 1].start);
    const bool exists = counter_evaluate(w->replicas, key.view, &key.lifetime).survey.longest != 0;
    const uint64_t dice = random_below(&random, 8);
    if (which == HEAD || (dice < 2 && exists && !is_field(which)))
        peer_expire(&write, peer_expiry_ms(&random, w->now_us / 1000));
    else if (dice < 2 && !exists)
        peer_set_if_absent(&write, (int64_t)random_below(&random, 100));
    else if (dice == 2 && may_reset)
        play_reset(w, &write, &random);
    else
        peer_add(&write, forge_net(&random) / (1 << 20) - entry->net);
    entry_seal(entry, write.seq_open, write.seq_open);
    history_append(past, which, *entry);
}

/* The version that stood at seq, with the older ones that it had when it was written or has now. */
static void deliver(struct world *w, uint32_t replica, uint32_t which, uint64_t seq, bool as_written)
{
    const struct history *past = &w->histories[replica];
    const struct write *it = history_at(past, which, seq);
    struct counter *c = &w->counters[which];
    if (!it) return;
    struct held held = { .seq = it->entry.seq };
    held.older_count = history_older(past, which, held.seq, as_written ? it->firm : past->firm, held.older);
    struct entry entry = entry_copy(&it->entry), older[BLOCK_OLDER_MAX];
    for (uint32_t i = 0; i < held.older_count; i++) older[i] = entry_copy(entry_of(w, replica, which, held.older[i]));
    struct bytes name = name_of(which);
    uint64_t hash = keyspace_hash(w->keyspace, name);
    enum err err;
    PATIENTLY(w, err, keyspace_join_older(w->keyspace, replica, hash, name, &entry, older, held.older_count, &c->cell));
    REQUIRE(err == ERR_OK);
    c->joined = true;
    if (held.seq > c->held[replica].seq) c->held[replica] = held;
    claim(w, replica);
    check_counter(w, which);
}

static void call_deliver(struct world *w, uint32_t which, uint32_t replica)
{
    uint8_t dice = reader_u8(&w->in);
    if (replica == w->own) return;
    if (dice < 160) play_write(w, replica, which);
    uint64_t seq = w->histories[replica].seq;
    deliver(w, replica, which, dice % 4 ? seq : reader_u8(&w->in) % (seq + 1), dice & 4);
}

/* --- Boots, splits, starts --- */

static void call_boot(struct world *w, uint32_t replica)
{
    if (replica == w->own) settle(w);
    boot(w, replica);
}

/* The boots up to one of them are firm from now on. */
static void call_firm(struct world *w, uint32_t replica)
{
    struct history *past = &w->histories[replica];
    uint8_t dice = reader_u8(&w->in);
    if (past->boots_count == 0) return;
    uint64_t firm = past->boots[past->boots_count - 1 - dice % past->boots_count].start + 1;
    trail_set_firm(replicas_trail(w->replicas, replica), firm);
    keyspace_prune(w->keyspace, replica);
    if (firm > past->firm) past->firm = firm;
    for (uint32_t i = 0; i < NAMES; i++) {
        struct held *h = &w->counters[i].held[replica];
        uint32_t kept = 0;
        for (uint32_t k = 0; k < h->older_count; k++) {
            const uint64_t seq = h->older[k], newer = kept > 0 ? h->older[kept - 1] : h->seq;
            if (history_is_loose(past, seq, newer > seq ? newer : UINT64_MAX)) h->older[kept++] = seq;
        }
        h->older_count = kept;
    }
}

/* What the last boot wrote has an id of its own from now on. REPLICA_NONE: there is no room for another. */
static uint32_t part_of(struct world *w, uint32_t replica)
{
    const struct history *past = &w->histories[replica];
    struct id128 id = trail_split_id(replicas_id(w->replicas, replica), past->boots[past->boots_count - 1].nonce);
    uint32_t part = replicas_find(w->replicas, &id);
    if (part != REPLICA_NONE) return part; /* it was heard of already, and may have gone on */
    if (w->count > REPLICAS) return REPLICA_NONE;
    part = replica_new(w, &id);
    history_release(&w->histories[part]);
    history_copy_last(past, replica, &w->histories[part]);
    return part;
}

static bool is_split_possible(const struct history *past)
{
    return past->boots_count > 0 && past->boots[past->boots_count - 1].start >= past->firm;
}

static void held_split(struct counter *c, uint32_t which, const struct history *past, uint32_t replica, uint64_t start,
                       uint32_t to)
{
    struct held *h = &c->held[replica];
    if (h->seq <= start) return;
    const struct write *stood = history_at(past, which, start);
    if (c->held[to].seq < h->seq) c->held[to] = (struct held){ .seq = h->seq };
    h->seq = stood ? stood->entry.seq : 0;
    uint32_t at = older_below(h, h->seq);
    h->older_count -= at;
    memmove(h->older, h->older + at, h->older_count * sizeof *h->older);
}

/* The last boot becomes a replica of its own. */
static uint32_t split_last(struct world *w, uint32_t replica)
{
    struct history *past = &w->histories[replica];
    const struct boot last = past->boots[past->boots_count - 1];
    const uint32_t to = part_of(w, replica);
    if (to == REPLICA_NONE) return to;
    enum err err;
    PATIENTLY(w, err, keyspace_split(w->keyspace, replica, last.start, to));
    REQUIRE(err == ERR_OK);
    PATIENTLY(w, err, replicas_split_last(w->replicas, replica, to));
    REQUIRE(err == ERR_OK);
    struct seen before[NAMES];
    bool came_early[NAMES];
    for (uint32_t i = 0; i < NAMES; i++) {
        before[i] = model_get(w, &w->counters[i]);
        came_early[i] = w->counters[i].held[to].seq > 0;
    }
    for (uint32_t i = 0; i < NAMES; i++) held_split(&w->counters[i], i, past, replica, last.start, to);
    for (uint32_t i = 0; i < NAMES; i++) {
        const bool counted_twice = came_early[i] || (is_field(i) && came_early[HEAD]);
        if (!counted_twice) require_seen(model_get(w, &w->counters[i]), before[i]);
    }
    history_cut_last(past);
    history_found(&w->histories[to], last.nonce);
    w->early_of[to] = REPLICA_NONE;
    return to;
}

/* Some of the loose boots, the last first, as node/replication/fork.c does. */
static void call_split(struct world *w, uint32_t replica)
{
    const bool is_own = replica == w->own;
    uint32_t left = 1 + reader_u8(&w->in) % 3u, own = REPLICA_NONE;
    if (!is_split_possible(&w->histories[replica])) return;
    if (is_own) keyspace_refuse_writes(w->keyspace, ERR_FENCED);
    if (is_own) settle(w);
    for (; left > 0 && is_split_possible(&w->histories[replica]); left--) {
        uint32_t to = split_last(w, replica);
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

/* Others have split the last boot off already; what it wrote, and what came after, is heard of under the new id. */
static void call_early(struct world *w, uint32_t replica)
{
    if (replica == w->own || is_over(w, replica) || !is_split_possible(&w->histories[replica])) return;
    uint32_t part = part_of(w, replica);
    if (part == REPLICA_NONE) return;
    struct trail *trail = replicas_trail(w->replicas, part);
    REQUIRE(trail_extend(trail, 0, w->histories[part].boots[0].nonce) == ERR_OK);
    trail_set_firm(trail, 1);
    w->early_of[part] = replica;
}

static void keyspace_begin(struct world *w, uint8_t how)
{
    struct keyspace_options options = { .shards = 1u << (how & 3), .hash_seed = how, .replicas = w->replicas };
    REQUIRE(keyspace_new(&options, &w->keyspace) == ERR_OK);
    keyspace_set_clock(w->keyspace, w->now_us);
    if (how & 4) keyspace_set_own(w->keyspace, w->own); /* it may also turn out later */
}

/* The process ends, and another one recovers what is durable. */
static void call_restart(struct world *w)
{
    uint8_t how = reader_u8(&w->in);
    settle(w);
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
    boot(w, w->own);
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
        call_boot(w, replica);
    else if (dice < 22)
        call_split(w, replica);
    else if (dice < 26)
        call_firm(w, replica);
    else if (dice < 30)
        call_early(w, replica);
    else if (dice < 33)
        call_restart(w);
    else if (dice < 35)
        call_refuse(w);
    else if (dice < 37)
        w->starve_at = reader_u8(&w->in) % 8u;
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

/* Recovery: own entries come in before any increment, and may turn out to be the own ones only afterwards. */
static void world_init(struct world *w)
{
    uint8_t how = reader_u8(&w->in);
    uint32_t index;
    struct id128 id = { { 1 } };
    REQUIRE(replicas_new(&w->prints) == ERR_OK && replicas_intern(w->prints, &id, &index) == ERR_OK);
    REQUIRE(replicas_new(&w->replicas) == ERR_OK);
    w->count = w->own = 1;
    while (w->count <= REPLICAS_FIRST) replica_new(w, &(struct id128){ { (uint8_t)(0x55 + 31 * w->count) } });
    for (uint32_t i = 1; i <= REPLICAS_FIRST; i++) {
        boot(w, i);
        w->histories[i].firm = i % 2;
        trail_set_firm(replicas_trail(w->replicas, i), i % 2);
    }
    keyspace_begin(w, how);
    for (uint32_t i = 0; i < how >> 4; i++) {
        uint32_t dice = reader_u8(&w->in);
        if (dice >= 200) boot(w, w->own);
        play_write(w, w->own, dice % NAMES);
        deliver(w, w->own, dice % NAMES, UINT64_MAX, true);
    }
    keyspace_set_own(w->keyspace, w->own);
    boot(w, w->own);
}

static void world_release(struct world *w)
{
    for (uint32_t i = 1; i < w->count; i++) {
        history_release(&w->histories[i]);
    }
    for (uint32_t i = 0; i < NAMES; i++) extras_free(w->counters[i].own.extras);
    keyspace_free(w->keyspace);
    replicas_free(w->replicas);
    replicas_free(w->prints);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct world w = { .now_us = UINT64_C(1700000000000000) };
    reader_init(&w.in, bytes_of(data, size));
    world_init(&w);
    for (int i = 0; i < STEPS_MAX && reader_left(&w.in) > 0; i++) {
        call_any(&w);
        if (i % 16 == 0) check_all(&w);
    }
    check_all(&w);
    settle(&w);
    check_all(&w);
    world_release(&w);
    return 0;
}
