/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/keyspace/random_writes.h"

#include "keyspace/algebra/algebra.h"
#include "keyspace/hyperloglog/hyperloglog.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/meter/meter.h"
#include "keyspace/ops/snapshot_blocks.h"
#include "keyspace/set/set.h"

#include <inttypes.h>
#include <stdio.h>

#define KEYS (2 * KEY_TYPES)
#define IDS 6u
#define LINE_BYTES_MAX 120u
#define ELEMENTS_MAX 400u /* several chunks of a HyperLogLog */
#define PICK(w, list) ((list)[below(w, sizeof(list) / sizeof *(list))])

/* A key's usual type is its index, modulo KEY_TYPES. */
static const char *const key_names[KEYS] = { "a", "b", "c", "d", "e", "f", "a key with a long name",
                                             "h", "i", "j", "k", "l" };
static const char *const member_names[] = { "m", "n", "o", "thirteen byte", "a member with a long name" };
static const char *const values[] = { "7", "-3", "2.5", "text", "text that is too long for any cell to hold in place" };
static const struct meter_times retention = { { 100 * DAY_MS, 100 * DAY_MS, 100 * DAY_MS } };

struct write {
    struct keyspace *k;
    struct random random;
    struct key_ref key, other;
    bool is_repeatable;
    bool is_skipped; /* a result: it was a replay, or a condition failed */
};

static uint32_t below(struct write *w, size_t end)
{
    return (uint32_t)random_below(&w->random, end);
}

static struct key_ref key_at(struct keyspace *k, uint32_t index)
{
    const struct bytes name = bytes_of_text(key_names[index]);
    return key_in_db(name, keyspace_hash_key(k, name), 0);
}

static uint64_t some_ttl_ms(struct write *w)
{
    static const uint64_t lengths_ms[] = { 1, 20, 200, 5000 };
    return PICK(w, lengths_ms);
}

static uint64_t rare_ttl_ms(struct write *w)
{
    return below(w, 5) == 0 ? some_ttl_ms(w) : 0;
}

static enum err apply(struct write *w, const struct change *change)
{
    struct changed changed = { 0 };
    const enum err err = keyspace_change(w->k, w->key.hash, w->key.name, change, &changed);
    w->is_skipped = !changed.done;
    return err;
}

/* Writes for each type */

static enum err add_once(struct write *w, const struct change *change)
{
    struct changed changed = { 0 };
    const struct request_id id = { below(w, IDS), 1 };
    const enum err err = keyspace_add_once(w->k, w->key.hash, w->key.name, change, id, &changed);
    w->is_skipped = changed.is_replay;
    return err;
}

static enum err write_counter(struct write *w)
{
    struct change change = { CHANGE_ADD, 2, .lower = INT64_MIN, .upper = INT64_MAX, .at_ms = rare_ttl_ms(w) };
    if (change.at_ms > 0) change.ttl = TTL_CHANGE_AFTER;
    const uint32_t kind = below(w, 10);
    if (kind < 3) return keyspace_add(w->k, w->key.hash, w->key.name, 1 + below(w, 9), &(struct read_result){ 0 });
    if (kind < 5) return add_once(w, &change);
    if (kind == 5) change_set_decimal(&change, DECIMAL_ONE / 4);
    if (kind == 6) change = (struct change){ .kind = CHANGE_DRAIN };
    if (kind == 7) change = (struct change){ CHANGE_SPLICE, SPLICE_AT_END, .text = bytes_of_text("1") };
    if (kind > 7) {
        change.kind = CHANGE_SET;
        change.any_type = true;
        change.conditions = below(w, 3) == 0 ? IF_ABSENT : 0;
        change_set_value(&change, value_of_bytes(bytes_of_text(PICK(w, values))));
    }
    return apply(w, &change);
}

static enum err write_hash(struct write *w)
{
    static const enum change_kind kinds[] = { CHANGE_ADD, CHANGE_SET, CHANGE_DELETE };
    struct read_result reading;
    struct member_value field = { .name = bytes_of_text(PICK(w, member_names)), .value = 3 };
    struct member_write write = { .kind = PICK(w, kinds) };
    write.ttl_ms = rare_ttl_ms(w);
    const uint32_t kind = below(w, 5);
    if (kind == 0) return keyspace_field_add(w->k, &w->key, field.name, 4, &reading);
    decimal half = DECIMAL_ONE / 2;
    if (kind == 1) {
        write.kind = CHANGE_ADD;
        write.number = &half;
    }
    if (write.kind == CHANGE_SET) member_value_set(&field, bytes_of_text(PICK(w, values)));
    return keyspace_members_write(w->k, &w->key, KEY_HASH, &write, &field, 1, &reading);
}

static enum err store_union(struct write *w, enum key_type type)
{
    const struct weighted_key sources[] = { { w->key, 1 }, { w->other, 2 } };
    const struct combination what = { COMBINE_UNION, type, AGGREGATE_SUM, sources, .count = 2 };
    struct scored_page page = { 0 };
    const enum err err = keyspace_combine_store(w->k, &what, &w->key, &page, &(struct combine_outcome){ 0 }, NULL);
    scored_page_release(&page);
    return err;
}

static enum err write_sorted_set(struct write *w)
{
    static const enum change_kind kinds[] = { CHANGE_ADD, CHANGE_SET, CHANGE_SET, CHANGE_DELETE };
    static const double scores[] = { 1, -2, 0.5, 1e-20, 30 };
    const uint32_t kind = below(w, 10);
    if (kind == 0) return store_union(w, KEY_SORTED_SET);
    if (kind == 1) {
        struct scored_page page = { 0 };
        const struct sorted_range lowest = { .kind = RANGE_BY_RANK };
        const enum err err = keyspace_range_remove(w->k, &w->key, &lowest, RANGE_POP, &page, &(uint64_t){ 0 }, NULL);
        scored_page_release(&page);
        return err;
    }
    struct member_value member = { .name = bytes_of_text(PICK(w, member_names)) };
    struct member_write write = { .kind = PICK(w, kinds) };
    member.score = PICK(w, scores);
    write.ttl_ms = rare_ttl_ms(w);
    return keyspace_members_write(w->k, &w->key, KEY_SORTED_SET, &write, &member, 1, &(struct read_result){ 0 });
}

static enum err write_set(struct write *w)
{
    struct member_value member = { .name = bytes_of_text(PICK(w, member_names)) };
    const uint32_t kind = below(w, 10);
    if (kind == 0) return store_union(w, KEY_SET);
    if (kind == 1) return keyspace_set_move(w->k, &w->key, &w->other, &member, &(uint64_t){ 0 });
    if (kind == 2 && !w->is_repeatable) {
        struct member_page page = { 0 };
        struct key_job *job = NULL;
        const enum err err =
            keyspace_set_pop(w->k, &w->key, &(struct set_pop){ 1, &w->random, &page }, &(uint64_t){ 0 }, &job);
        assert_null(job);
        buffer_release(&page.bytes);
        return err;
    }
    const struct member_write write = { kind < 5 ? CHANGE_DELETE : CHANGE_SET, .ttl_ms = rare_ttl_ms(w) };
    return keyspace_members_write(w->k, &w->key, KEY_SET, &write, &member, 1, &(struct read_result){ 0 });
}

static enum err write_hyperloglog(struct write *w)
{
    uint32_t numbers[ELEMENTS_MAX];
    struct bytes elements[ELEMENTS_MAX];
    struct hll_write write = { elements, .count = below(w, 5) == 0 ? ELEMENTS_MAX : 1 };
    write.ttl_ms = rare_ttl_ms(w);
    for (uint32_t i = 0; i < write.count; i++) {
        numbers[i] = below(w, 1000);
        elements[i] = bytes_of(&numbers[i], sizeof *numbers);
    }
    bool has_changed = false;
    const enum err err = keyspace_hll_write(w->k, &w->key, &write, &has_changed, &(struct read_result){ 0 });
    w->is_skipped = !has_changed;
    return err;
}

static enum err write_meter(struct write *w)
{
    const uint32_t number = below(w, IDS), kind = below(w, 8);
    const uint64_t at_ms = RANDOM_WRITES_FROM_MS - 25 * MINUTE_MS * number;
    const struct meter_event event = { DECIMAL_ONE * 3 / 2, at_ms, kind > 2, kind > 4, .id = { number, kind > 4 } };
    struct recorded recorded = { 0 };
    const enum err err =
        kind == 0 ? keyspace_meter_set(w->k, &w->key, &retention,
                                       (struct bucket_amount){ DECIMAL_ONE, bucket_at(RESOLUTION_HOUR, at_ms) }, false,
                                       &recorded)
                  : keyspace_meter_record(w->k, &w->key, &retention, &event, &recorded);
    w->is_skipped = recorded.outcome != RECORD_APPLIED;
    return err;
}

static enum err write_any_type(struct write *w)
{
    const uint32_t kind = below(w, 20);
    uint64_t commit;
    if (kind < 5) return apply(w, &(struct change){ CHANGE_DELETE, .any_type = true });
    if (kind < 7) return apply(w, &(struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST, .any_type = true });
    if (kind < 14)
        return apply(
            w, &(struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = some_ttl_ms(w), .any_type = true });
    if (kind < 18)
        return keyspace_copy(w->k, &(struct key_copy){ w->key, w->other, true, .moves = kind < 16 }, &commit, NULL);
    if (kind == 18) {
        const struct named_amount items[] = { { w->key.name, .amount = 1 }, { w->other.name, .amount = 2 } };
        return keyspace_set_all(w->k, items, 2, false, &(bool){ false }, &commit, NULL);
    }
    struct flush flush = { 0 };
    while (!flush.has_ended) assert_ok(keyspace_flush(w->k, &flush, 1000));
    return ERR_OK;
}

/* Reads for each type */

void describe(struct description *d, const char *format, ...)
{
    char line[LINE_BYTES_MAX] = { 0 };
    const size_t len = (size_t)snprintf(line, sizeof line, "%s: ", d->stage);
    va_list arguments;
    va_start(arguments, format);
    assert_in_range(vsnprintf(line + len, sizeof line - len, format, arguments), 1, sizeof line - len - 1);
    va_end(arguments);
    buffer_bytes(&d->lines, bytes_of(line, sizeof line));
}

static void read_counter(struct description *d, struct keyspace *k, const struct key_ref *key, uint32_t index)
{
    struct buffer text = { 0 };
    struct read_result reading;
    assert_ok(keyspace_read(k, key, &reading, &text));
    const struct bytes value = reading_bytes(&reading, &text, &(struct decimal_text){ 0 });
    describe(d, "key %u is %.*s", index, (int)value.len, (const char *)value.ptr);
    buffer_release(&text);
}

static void read_members(struct description *d, struct keyspace *k, const struct key_ref *key, uint32_t index)
{
    struct member_page page = { 0 };
    struct member_value m;
    struct read_result reading;
    keyspace_get(k, key->hash, key->name, &reading);
    assert_ok(keyspace_scan_members(k, key, reading.type, 1000, &page, &reading));
    for (uint32_t rank = 0; member_page_next(&page, &m); rank += reading.type == KEY_HASH)
        describe(d, "key %u at %u has %.*s = %" PRId64, index, rank, (int)m.name.len, (const char *)m.name.ptr,
                 m.value);
    buffer_release(&page.bytes);
}

static void read_sorted_set(struct description *d, struct keyspace *k, const struct key_ref *key, uint32_t index)
{
    struct scored_page page = { 0 };
    struct member_value m;
    const struct sorted_range all = { RANGE_BY_RANK, .high.rank = -1 };
    assert_ok(keyspace_range_read(k, key, &all, &page, &(struct read_result){ 0 }));
    for (uint32_t rank = 0; scored_page_next(&page, &m); rank++)
        describe(d, "key %u at %u has %.*s = %a", index, rank, (int)m.name.len, (const char *)m.name.ptr, m.score);
    scored_page_release(&page);
}

static void read_hyperloglog(struct description *d, struct keyspace *k, const struct key_ref *key, uint32_t index)
{
    struct read_result reading;
    assert_ok(keyspace_hll_count(k, key, &reading));
    describe(d, "key %u counts %" PRId64, index, reading.value);
}

static void read_meter(struct description *d, struct keyspace *k, const struct key_ref *key, uint32_t index)
{
    struct buffer leaves = { 0 };
    struct id_page page = { 0 };
    struct meter_scan scan = { 0 };
    enum err err;
    while ((err = keyspace_meter_leaves_step(k, key, &retention, &scan, &leaves, &page)) == ERR_PARTIAL) continue;
    assert_ok(err);
    const struct bucket_amount *leaf = (const void *)leaves.ptr;
    for (size_t i = 0; i < leaves.len / sizeof *leaf; i++)
        describe(d, "key %u has %" PRId64 " in bucket %u", index, (int64_t)leaf[i].amount, leaf[i].bucket.number);
    const struct stored_id *id = (const void *)page.ids.ptr;
    for (size_t i = 0; i < page.ids.len / sizeof *id; i++) describe(d, "key %u has id %" PRIx64, index, id[i].hash);
    buffer_release(&leaves);
    buffer_release(&page.ids);
}

static const struct {
    enum err (*write)(struct write *w);
    void (*read)(struct description *d, struct keyspace *k, const struct key_ref *key, uint32_t index);
} types[] = {
    [KEY_COUNTER] = { write_counter, read_counter },
    [KEY_HASH] = { write_hash, read_members },
    [KEY_SORTED_SET] = { write_sorted_set, read_sorted_set },
    [KEY_SET] = { write_set, read_members },
    [KEY_HYPERLOGLOG] = { write_hyperloglog, read_hyperloglog },
    [KEY_METER] = { write_meter, read_meter },
};
_Static_assert(sizeof types / sizeof *types == KEY_TYPES, "every type is written and read");

uint32_t random_write(struct keyspace *k, uint64_t seed, bool is_repeatable)
{
    struct write w = { .k = k, .is_repeatable = is_repeatable };
    random_init(&w.random, seed);
    const uint32_t index = below(&w, KEYS), type = below(&w, 20) == 0 ? below(&w, KEY_TYPES) : index % KEY_TYPES;
    w.key = key_at(k, index);
    w.other = key_at(k, (index + KEY_TYPES) % KEYS);
    const enum err err = below(&w, 5) == 0 ? write_any_type(&w) : types[type].write(&w);
    assert_int_not_equal(err, ERR_NOMEM);
    return 2 * (uint32_t)err + w.is_skipped;
}

void describe_reads(struct description *d, struct keyspace *k)
{
    for (uint32_t index = 0; index < KEYS; index++) {
        const struct key_ref key = key_at(k, index);
        struct read_result reading;
        for (uint32_t id = 0; id < IDS; id++) {
            if (keyspace_has_id(k, key.hash, key.name, (struct request_id){ id, 1 }))
                describe(d, "key %u has used id %u", index, id);
        }
        keyspace_fingerprint(k, &key, &reading);
        if (!reading.exists) continue;
        describe(d, "key %u is a %s until %" PRIu64 " with checksum %" PRId64, index, key_types[reading.type].name,
                 reading.expires_ms, reading.value);
        types[reading.type].read(d, k, &key, index);
    }
    const uint64_t keys = keyspace_count_keys(k, 0).keys, volatile_keys = keyspace_count_keys(k, 0).with_ttl;
    describe(d, "%" PRIu64 " keys, %" PRIu64 " with a TTL, %" PRIu64 " counters", keys, volatile_keys,
             keyspace_count(k));
}

/* Snapshots */

struct snapshot_reader {
    struct description *description;
    const struct node *node;
};

/* The order of entries depends on their cells, so each is encoded again by itself. */
static enum err describe_block(void *context, uint32_t replica, struct bytes block)
{
    const struct snapshot_reader *reader = context;
    const struct node *n = reader->node;
    struct block_reader r;
    struct bytes name;
    struct entry entry, images[BEFORE_IMAGES_MAX];
    assert_ok(block_open(&r, block));
    while (block_next(&r, n->replicas, &name, &entry) == ERR_OK) {
        struct buffer out = { 0 };
        struct block_writer writer;
        uint32_t count;
        assert_ok(block_before_images(&r, n->replicas, images, &count));
        block_begin(&writer, &out, &r.header);
        block_put_with_images(&writer, n->replicas, name, &entry, images, count);
        describe(reader->description, "replica %u has seq %" PRIu64 " with %u before-images and checksum %" PRIx64,
                 replica, entry.seq, count, keyspace_hash_key(n->keyspace, buffer_view(&out)));
        buffer_release(&out);
        extras_free(entry.extras);
        for (uint32_t i = 0; i < count; i++) extras_free(images[i].extras);
    }
    return ERR_OK;
}

void describe_snapshot(struct description *d, const struct node *n)
{
    struct snapshot_blocks *blocks;
    assert_ok(snapshot_blocks_new(n->keyspace, n->replicas, 4096, &blocks));
    for (bool is_done = false; !is_done;)
        assert_ok(snapshot_blocks_step(blocks, 100, describe_block, &(struct snapshot_reader){ d, n }, &is_done));
    snapshot_blocks_free(blocks);
    for (uint32_t replica = 1; replica <= NODES_MAX; replica++) {
        const struct replica_version *version = replicas_version(n->replicas, replica);
        describe(d, "replica %u has fingerprints %" PRIx64 " and %" PRIx64, replica, version->fingerprint,
                 version->tombstone_fingerprint);
    }
}

/* Comparing */

static int line_compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

static const char *line_at(const struct description *d, size_t offset)
{
    return offset < d->lines.len ? (const char *)d->lines.ptr + offset : "the end";
}

void descriptions_assert_equal(struct description *actual, struct description *expected, uint64_t seed)
{
    assert_true(actual->lines.len > 0 && expected->lines.len > 0);
    qsort(actual->lines.ptr, actual->lines.len / LINE_BYTES_MAX, LINE_BYTES_MAX, line_compare);
    qsort(expected->lines.ptr, expected->lines.len / LINE_BYTES_MAX, LINE_BYTES_MAX, line_compare);
    for (size_t at = 0; at < actual->lines.len || at < expected->lines.len; at += LINE_BYTES_MAX) {
        if (strcmp(line_at(actual, at), line_at(expected, at)) != 0)
            fail_msg("seed %" PRIu64 ": \"%s\" instead of \"%s\"", seed, line_at(actual, at), line_at(expected, at));
    }
    buffer_release(&actual->lines);
    buffer_release(&expected->lines);
}
