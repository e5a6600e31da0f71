/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/crdt/block_fixture.h"

#include "base/random.h"
#include "sim/shorthands.h"
#include "test/unit/crdt/extras_equal.h"

/* --- Random blocks --- */

#define IDS 12 /* replica IDs in random entries, besides the block's own */

struct sample {
    struct random random;
    struct replicas *replicas;
    uint32_t ids[IDS];
};

static void sample_init(struct sample *s, uint64_t seed)
{
    random_init(&s->random, seed);
    s->replicas = new_replicas();
    for (uint32_t i = 0; i < IDS; i++) {
        struct id128 id;
        for (size_t b = 0; b < sizeof id.bytes; b++) id.bytes[b] = (uint8_t)random_u64(&s->random);
        s->ids[i] = intern(s->replicas, id);
    }
}

static bool coin(struct sample *s)
{
    return random_below(&s->random, 2) == 0;
}

/* A random number of any magnitude up to max. */
static uint64_t number_up_to(struct sample *s, uint64_t max)
{
    uint64_t number = random_u64(&s->random) >> random_below(&s->random, 64);
    return max == UINT64_MAX ? number : number % (max + 1);
}

/* At most half of the range of a net, as required in entries with before-images. */
static int128 random_net(struct sample *s)
{
    uint128 wide = (uint128)random_u64(&s->random) << 64 | random_u64(&s->random);
    int128 net = (int128)(wide >> (19 + random_below(&s->random, 109)));
    return coin(s) ? net : -net;
}

static struct timestamp random_timestamp(struct sample *s, uint32_t own)
{
    uint64_t time = number_up_to(s, UINT64_MAX);
    return (struct timestamp){ time, coin(s) ? own : s->ids[random_below(&s->random, IDS)] };
}

static struct baseline_list random_list(struct sample *s)
{
    struct baseline_list list = { .items = mem_alloc_zero(3 * IDS, sizeof *list.items) };
    assert_non_null(list.items);
    for (uint32_t i = 0; i < IDS; i++) {
        const struct baseline baseline = { 1 + number_up_to(s, UINT64_MAX - 1), random_net(s) };
        if (coin(s)) continue;
        list.items[list.count++] = (struct replica_baseline){ .replica = s->ids[i], .baseline = baseline };
        while (random_below(&s->random, 3) == 0 && list.count < 3 * IDS) {
            list.items[list.count++] =
                (struct replica_baseline){ .replica = s->ids[i],
                                           .incarnation_id = 1 + random_u64(&s->random) / 2,
                                           .baseline = { 1 + number_up_to(s, baseline.seq - 1), 0 } };
            list.has_provenance = true;
        }
    }
    baseline_list_sort(&list);
    return list;
}

static generation_id random_generation(struct sample *s)
{
    return GENERATION_LEGACY_FIRST + number_up_to(s, GENERATION_MAX - GENERATION_LEGACY_FIRST);
}

static struct ttl random_ttl(struct sample *s)
{
    struct ttl ttl = { .since = random_generation(s), .at_ms = coin(s) ? EXPIRY_NEVER : number_up_to(s, UINT64_MAX) };
    const uint64_t timestamp_min = generation_born(ttl.since) > 0 ? generation_born(ttl.since) : 1;
    ttl.timestamp = timestamp_min + number_up_to(s, UINT64_MAX - timestamp_min);
    return ttl;
}

static struct assignment random_assignment(struct sample *s, uint32_t own)
{
    struct assignment a = { .timestamp = random_timestamp(s, own) };
    if (coin(s)) return a;
    if (coin(s)) a.generation = random_generation(s);
    if (a.generation != GENERATION_UNRECORDED && coin(s)) a.created = 1 + number_up_to(s, UINT64_MAX - 1);
    if (a.created > 0 && coin(s)) a.timestamp.time = 0;
    if (a.created == 0 && a.timestamp.time == 0) a.timestamp.time = 1;
    a.has_value = true;
    a.value = (int64_t)random_u64(&s->random);
    if (a.generation == GENERATION_UNRECORDED || coin(s)) return a;
    const char *const texts[] = { "", "007", "1.50", "-0.25", "1798512833689.5713", "{\"a\": 1}" };
    const struct value value = value_of_bytes(bytes_of_text(texts[random_below(&s->random, 6)]));
    assert_ok(assignment_set_value(&a, &value));
    return a;
}

static struct part_list random_parts(struct sample *s, uint64_t seq)
{
    struct part_list parts = { .count = 1 + (uint32_t)number_up_to(s, 11) };
    parts.items = mem_alloc(parts.count * sizeof *parts.items);
    assert_non_null(parts.items);
    for (uint32_t i = parts.count; i-- > 0;) {
        seq -= number_up_to(s, seq - 1);
        parts.items[i] = (struct part){ coin(s) ? random_generation(s) : coin(s), seq, random_net(s),
                                        random_below(&s->random, 8) == 0 };
    }
    return parts;
}

static void add_random_rare(struct sample *s, struct extras *x, uint32_t own)
{
    assert_ok(extras_reserve_rare(x, 0));
    if (coin(s))
        x->rare->deferred = (struct deferred_ttl){ 1 + number_up_to(s, UINT64_MAX - 1),
                                                   coin(s) ? EXPIRY_NEVER : number_up_to(s, UINT64_MAX),
                                                   (uint8_t)random_below(&s->random, TTL_CONDITIONS_ALL + 1) };
    for (uint64_t left = random_below(&s->random, 3); left > 0; left--) {
        const struct part_baseline item = { random_timestamp(s, own).replica,
                                            random_generation(s),
                                            { 1 + number_up_to(s, UINT64_MAX - 1), random_net(s) } };
        assert_ok(extras_raise_part_baseline(x, item));
    }
    extras_trim_rare(x);
}

static struct extras *random_extras(struct sample *s, uint64_t seq, uint32_t own)
{
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    assert_non_null(x);
    x->add_seq = coin(s) ? seq : number_up_to(s, seq);
    x->after = coin(s);
    x->is_decimal = random_below(&s->random, 4) == 0;
    x->legacy.is_exempt = coin(s);
    if (coin(s)) x->self_baseline = (struct baseline){ number_up_to(s, seq), random_net(s) };
    if (coin(s)) x->assigned = random_assignment(s, own);
    if (coin(s)) x->legacy.set = random_timestamp(s, own);
    x->legacy.at_ms = coin(s) ? EXPIRY_NEVER : number_up_to(s, UINT64_MAX);
    if (coin(s)) x->baselines = random_list(s);
    if (coin(s)) x->legacy.observed = random_list(s);
    if (coin(s)) x->parts = random_parts(s, seq);
    if (coin(s)) x->ttls.current = random_ttl(s);
    if (x->ttls.current.timestamp > 0 && coin(s)) x->ttls.ended = random_ttl(s);
    if (random_below(&s->random, 4) == 0) add_random_rare(s, x, own);
    return x;
}

static struct bytes random_name(struct sample *s, uint8_t *room)
{
    uint8_t text[NAME_BYTES_MAX];
    size_t len = 1 + (size_t)number_up_to(s, NAME_BYTES_MAX - 1);
    for (size_t i = 0; i < len; i++) text[i] = (uint8_t)random_u64(&s->random);
    if (random_below(&s->random, 4) == 0) text[len - 1] = NAME_SUFFIX;
    struct name_parts parts = { .key = bytes_of(text, len) };
    if (random_below(&s->random, 2) == 0) {
        parts.kind = (enum name_kind)random_below(&s->random, NAME_KINDS);
        parts.db = (uint32_t)random_below(&s->random, DATABASES);
    }
    if (name_kind_is_member(parts.kind)) parts.field = bytes_of(text, (size_t)number_up_to(s, len));
    const struct bytes name = name_encode(&parts, room);
    const struct name_parts back = name_decode(name);
    assert_true(back.kind == parts.kind && back.db == parts.db);
    assert_true(bytes_equal(back.key, parts.key) && bytes_equal(back.field, parts.field));
    memmove(room, name.ptr, name.len);
    return bytes_of(room, name.len);
}

static struct entry random_entry(struct sample *s, uint64_t seq, uint32_t own)
{
    struct entry entry = { .seq = seq, .net = random_net(s) };
    if (coin(s)) entry.generation = random_generation(s);
    if (random_below(&s->random, 4) == 0) entry.position = (uint32_t)number_up_to(s, UINT32_MAX);
    if (coin(s)) entry.extras = random_extras(s, seq, own);
    return entry;
}

/* Generates before-images for an entry with this seq, often none. Returns their number. */
static uint32_t random_images(struct sample *s, uint64_t seq, uint32_t own, struct entry ret_images[BEFORE_IMAGES_MAX])
{
    uint64_t count_max = random_below(&s->random, 32) == 0 ? BEFORE_IMAGES_MAX : 3;
    uint64_t count = coin(s) ? random_below(&s->random, count_max + 1) : 0;
    for (uint32_t i = 0; i < count; i++) {
        if (seq == 1) return i;
        seq -= 1 + number_up_to(s, coin(s) ? seq - 2 : seq > 9 ? 7 : 0);
        ret_images[i] = random_entry(s, seq, own);
    }
    return (uint32_t)count;
}

#define ENTRIES_MAX 8

/* The before-images of an entry. */
struct versions {
    struct entry images[BEFORE_IMAGES_MAX];
    uint32_t count;
};

/* A random block and its contents. */
struct sample_block {
    struct buffer bytes;
    struct block_header header;
    struct entry entries[ENTRIES_MAX];
    struct versions versions[ENTRIES_MAX];
    uint8_t names[ENTRIES_MAX][STORED_NAME_BYTES_MAX];
    size_t name_bytes[ENTRIES_MAX];
};

static void sample_block_init(struct sample *s, struct sample_block *b)
{
    memset(b, 0, sizeof *b);
    uint64_t from = number_up_to(s, UINT64_MAX - 1000), seq = from;
    b->header = header_of((enum block_kind)(1 + random_below(&s->random, 2)), from, 0);
    uint32_t own = intern(s->replicas, b->header.replica);
    uint64_t count = random_below(&s->random, ENTRIES_MAX + 1);
    struct block_writer w;
    block_begin(&w, &b->bytes, &b->header);
    for (uint32_t i = 0; i < count; i++) {
        seq = b->header.kind == BLOCK_DELTA ? seq + 1 + random_below(&s->random, 9)
                                            : from + 1 + random_below(&s->random, 99);
        b->entries[i] = random_entry(s, seq, own);
        struct bytes name = random_name(s, b->names[i]);
        b->name_bytes[i] = name.len;
        struct versions *v = &b->versions[i];
        v->count = random_images(s, seq, own, v->images);
        block_put_with_images(&w, s->replicas, name, &b->entries[i], v->images, v->count);
        b->header.count++;
    }
    b->header.to = from + random_below(&s->random, 2) * 800 + 100;
    block_end(&w, b->header.to);
    assert_ok(buffer_end(&b->bytes));
}

static void sample_block_release(struct sample_block *b)
{
    for (uint32_t i = 0; i < ENTRIES_MAX; i++) {
        extras_free(b->entries[i].extras);
        for (uint32_t k = 0; k < b->versions[i].count; k++) extras_free(b->versions[i].images[k].extras);
    }
    buffer_release(&b->bytes);
}

/* An entry without extras equals one whose extras have only default values. */
static void assert_same_extras(uint64_t seq, const struct extras *a, const struct extras *b)
{
    const struct extras defaults = { .add_seq = seq };
    assert_true(extras_equal(a ? a : &defaults, b ? b : &defaults));
}

static void assert_images_read_as(const struct block_reader *r, struct replicas *replicas, const struct versions *v)
{
    struct entry images[BEFORE_IMAGES_MAX];
    uint32_t count = 99;
    assert_ok(block_before_images(r, replicas, images, &count));
    assert_int_equal(count, v->count);
    for (uint32_t i = 0; i < count; i++) {
        assert_true(images[i].seq == v->images[i].seq && images[i].net == v->images[i].net);
        assert_int_equal(images[i].generation, v->images[i].generation);
        assert_int_equal(images[i].position, v->images[i].position);
        assert_same_extras(images[i].seq, images[i].extras, v->images[i].extras);
        extras_free(images[i].extras);
    }
}

static void assert_reads_as(struct bytes block, struct replicas *replicas, const struct sample_block *b)
{
    struct block_reader r;
    assert_ok(block_open(&r, block));
    assert_int_equal(r.header.kind, b->header.kind);
    assert_true(id128_equal(&r.header.replica, &b->header.replica));
    assert_true(r.header.incarnation_id == b->header.incarnation_id &&
                r.header.prev_incarnation_id == b->header.prev_incarnation_id &&
                r.header.finalized == b->header.finalized);
    assert_true(r.header.from == b->header.from && r.header.to == b->header.to && r.header.voted == b->header.voted);
    assert_int_equal(r.header.count, b->header.count);
    struct bytes name;
    struct entry entry;
    for (uint32_t i = 0; i < b->header.count; i++) {
        assert_ok(block_next(&r, replicas, &name, &entry));
        assert_true(bytes_equal(name, bytes_of(b->names[i], b->name_bytes[i])));
        assert_true(entry.seq == b->entries[i].seq && entry.net == b->entries[i].net);
        assert_int_equal(entry.generation, b->entries[i].generation);
        assert_int_equal(entry.position, b->entries[i].position);
        assert_same_extras(entry.seq, entry.extras, b->entries[i].extras);
        extras_free(entry.extras);
        assert_images_read_as(&r, replicas, &b->versions[i]);
        assert_images_read_as(&r, replicas, &b->versions[i]); /* can be read repeatedly */
    }
    assert_err(block_next(&r, replicas, &name, &entry), ERR_STALE);
    assert_err(block_next(&r, replicas, &name, &entry), ERR_STALE);
}

static void test_blocks_round_trip(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 500; seed++) {
        struct sample s;
        struct sample_block b;
        sample_init(&s, seed);
        sample_block_init(&s, &b);
        struct fenced block = fenced_copy(buffer_view(&b.bytes));
        assert_reads_as(block.bytes, s.replicas, &b);
        assert_ok(block_check(block.bytes));
        fenced_release(&block);
        assert_ok(assert_corrupt_or_canonical(buffer_view(&b.bytes)));
        sample_block_release(&b);
        replicas_free(s.replicas);
    }
}

/* The two nodes interned the replicas in opposite order. */
static void test_bytes_do_not_depend_on_local_indices(void **state)
{
    (void)state;
    struct sample s;
    sample_init(&s, 5);
    struct replicas *reversed = new_replicas();
    for (uint32_t i = IDS; i-- > 0;) intern(reversed, *replicas_id(s.replicas, s.ids[i]));
    for (int i = 0; i < 100; i++) {
        struct sample_block b;
        struct buffer again = { 0 };
        sample_block_init(&s, &b);
        assert_ok(recode(buffer_view(&b.bytes), reversed, &again));
        assert_true(bytes_equal(buffer_view(&again), buffer_view(&b.bytes)));
        buffer_release(&again);
        sample_block_release(&b);
    }
    replicas_free(reversed);
    replicas_free(s.replicas);
}

static void test_truncated_block_is_corrupt(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct sample s;
        struct sample_block b;
        sample_init(&s, seed);
        sample_block_init(&s, &b);
        for (size_t len = 0; len < b.bytes.len; len++) {
            assert_err(assert_corrupt_or_canonical(bytes_of(b.bytes.ptr, len)), ERR_CORRUPT);
        }
        buffer_u8(&b.bytes, 0);
        assert_err(assert_corrupt_or_canonical(buffer_view(&b.bytes)), ERR_CORRUPT);
        sample_block_release(&b);
        replicas_free(s.replicas);
    }
}

static void test_any_flipped_bit_is_corrupt_or_canonical(void **state)
{
    (void)state;
    uint32_t found = 0, flips = 0;
    for (uint64_t seed = 0; seed < 6; seed++) {
        struct sample s;
        struct sample_block b;
        sample_init(&s, seed);
        sample_block_init(&s, &b);
        for (size_t bit = 0; bit < b.bytes.len * 8; bit++) {
            b.bytes.ptr[bit / 8] ^= (uint8_t)(1 << bit % 8);
            found += assert_corrupt_or_canonical(buffer_view(&b.bytes)) != ERR_OK;
            flips++;
            b.bytes.ptr[bit / 8] ^= (uint8_t)(1 << bit % 8);
        }
        sample_block_release(&b);
        replicas_free(s.replicas);
    }
    assert_in_range(found, flips / 50, flips - 1); /* both outcomes occur */
}

/* --- The example of docs/internals/FORMATS.md --- */

static const uint8_t example[] = {
    0x01,                                                       /* kind: delta */
    0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7,             /* replica id */
    0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xad, 0xae, 0xaf,             /* */
    0x88, 0x77, 0x66, 0x55, 0x44, 0x33, 0x22, 0x11,             /* incarnation ID */
    0x08, 0x07, 0x06, 0x05, 0x04, 0x03, 0x02, 0x01,             /* previous incarnation ID */
    0x28, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,             /* finalized 40: this one is provisional */
    0x29, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,             /* voted 41: it can no longer be reassigned */
    0x28, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,             /* from 40 */
    0x2b, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,             /* to 43 */
    0x02, 0x00, 0x00, 0x00,                                     /* two entries */
    0x02, 0x04, 0x68, 0x69, 0x74, 0x73, 0x00, 0x0a,             /* seq +1, "hits", no extras, net 5 */
    0x04, 0x06, 0x76, 0x69, 0x73, 0x69, 0x74, 0x73, 0x03, 0x05, /* seq +2, "visits", extras and images, net -3 */
    0x6b, 0x02,                                                 /* fields */
    0x04,                                                       /* add_seq 43 - 4 */
    0x00, 0x05,                                                 /* self baseline: seq 43 - 0, net -3 */
    0xe8, 0x07, 0xc8, 0x01,                                     /* assigned at 1,000: 100 */
    0xe8, 0x07, 0x00,                                           /* expiry, set at 1,000: never */
    0x01,                                                       /* one baseline */
    0xb0, 0xb1, 0xb2, 0xb3, 0xb4, 0xb5, 0xb6, 0xb7,             /* for this replica */
    0xb8, 0xb9, 0xba, 0xbb, 0xbc, 0xbd, 0xbe, 0xbf,             /* */
    0x07, 0x18,                                                 /* seq 7, net 12 */
    0x01, 0x04, 0x00, 0x05,                                     /* one image: seq 43 - 4, no extras, net -3 */
};

/* Seq 43 commits SET visits 100 on a replica that had added -3 up to seq 39 and observed another replica's 12. Its
 * incarnation began after seq 40 and is not finalized yet. */
static void test_documented_example_matches(void **state)
{
    (void)state;
    struct id128 own_id, other_id;
    for (uint8_t i = 0; i < 16; i++) own_id.bytes[i] = (uint8_t)(0xa0 + i);
    for (uint8_t i = 0; i < 16; i++) other_id.bytes[i] = (uint8_t)(0xb0 + i);
    struct replicas *replicas = new_replicas();
    uint32_t other = intern(replicas, other_id), own = intern(replicas, own_id);

    struct replica_baseline baseline = { .replica = other, .baseline = { 7, 12 } };
    struct extras extras = { .add_seq = 39,
                             .self_baseline = { 43, -3 },
                             .baselines = { .items = &baseline, .count = 1 } };
    extras.assigned = (struct assignment){ { 1000, own }, true, .value = 100 };
    extras.legacy = (struct legacy_ttl){ { 1000, own }, .at_ms = EXPIRY_NEVER };
    const struct entry hits = { .seq = 41, .net = 5 }, visits = { .seq = 43, .net = -3, .extras = &extras };
    const struct entry before = { .seq = 39, .net = -3 };
    struct block_header header = {
        .kind = BLOCK_DELTA, .replica = own_id, .incarnation_id = 0x1122334455667788, .from = 40
    };
    header.prev_incarnation_id = 0x0102030405060708;
    header.finalized = 40;
    header.voted = 41;
    struct buffer out = { 0 };
    struct block_writer w;
    block_begin(&w, &out, &header);
    block_put(&w, replicas, bytes_of_text("hits"), &hits);
    block_put_with_images(&w, replicas, bytes_of_text("visits"), &visits, &before, 1);
    block_end(&w, 43);
    assert_int_equal(out.len, sizeof example);
    assert_memory_equal(out.ptr, example, sizeof example);
    assert_ok(assert_corrupt_or_canonical(bytes_of(example, sizeof example)));
    buffer_release(&out);
    replicas_free(replicas);
}

/* An entry with every field of format version 4. Generations and the time of a SET NX are relative to the entry's. */
static void test_generations_have_a_fixed_encoding(void **state)
{
    (void)state;
    static const uint8_t expected[] = {
        0x0a, 0x01, 'n',  0x09, 0x0e,                   /* seq +5, "n", extras and a generation, net 7 */
        0xc8, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, /* born at 100 */
        0x24, 0xf8,                                     /* fields */
        0x06, 0x00, 0x02,                               /* value 3, of the same generation, created at 100 + 1 */
        0x01, 0x27, 0x03, 0x08,                         /* one closed part: generation -20, seq 5 - 3, net 4 */
        0x00, 0x05, 0x00,                               /* TTL: since the same generation, at 100 + 5, never */
        0x27, 0x01, 0x0a,                               /* ended: since generation -20, at 90 + 1, at 9 ms */
    };
    const generation_id earlier = generation_make(90, ORIGIN_WITHOUT_TTL), g = generation_make(100, ORIGIN_WITHOUT_TTL);
    struct part part = { earlier, 2, 4, false };
    struct extras extras = { .add_seq = 5, .after = true, .parts = { &part, 1 } };
    extras.assigned = (struct assignment){ .has_value = true, .value = 3, .generation = g, .created = 101 };
    extras.ttls = (struct ttl_record){ { g, 105, EXPIRY_NEVER }, { earlier, 91, 9 } };
    struct replicas *replicas = new_replicas();
    const struct block_header header = header_of(BLOCK_DELTA, 0, 0);
    struct buffer out = { 0 };
    struct block_writer w;
    block_begin(&w, &out, &header);
    block_put(&w, replicas, bytes_of_text("n"), &(struct entry){ 5, &extras, 7, g, 0 });
    block_end(&w, 5);
    assert_int_equal(out.len, BLOCK_HEADER_BYTES + sizeof expected);
    assert_memory_equal(out.ptr + BLOCK_HEADER_BYTES, expected, sizeof expected);
    assert_ok(assert_corrupt_or_canonical(buffer_view(&out)));
    buffer_release(&out);
    replicas_free(replicas);
}

/* --- Size, memory and preconditions --- */

static void test_entry_without_extras_has_the_minimal_size(void **state)
{
    (void)state;
    struct replicas *replicas = new_replicas();
    struct block_header header = header_of(BLOCK_DELTA, 1000000, 0);
    struct extras redundant = { .add_seq = 1000002, .after = true, .legacy.is_exempt = true };
    struct buffer out = { 0 };
    struct block_writer w;
    block_begin(&w, &out, &header);
    assert_int_equal(out.len, BLOCK_HEADER_BYTES);
    block_put(&w, replicas, bytes_of_text("hits"), &(struct entry){ .seq = 1000001, .net = 63 });
    assert_int_equal(out.len, BLOCK_HEADER_BYTES + 8);
    block_put(&w, replicas, bytes_of_text("hits"), &(struct entry){ .seq = 1000002, .net = 63, .extras = &redundant });
    assert_int_equal(out.len, BLOCK_HEADER_BYTES + 16);
    buffer_release(&out);
    replicas_free(replicas);
}

static void test_reported_size_is_sufficient(void **state)
{
    (void)state;
    struct sample s;
    sample_init(&s, 11);
    struct block_header header = header_of(BLOCK_SNAPSHOT, 0, 0);
    uint32_t own = intern(s.replicas, header.replica);
    uint8_t room[STORED_NAME_BYTES_MAX];
    for (int i = 0; i < 3000; i++) {
        struct entry entry = random_entry(&s, 1 + number_up_to(&s, UINT64_MAX - 1), own);
        struct bytes name = random_name(&s, room);
        struct versions v;
        v.count = random_images(&s, entry.seq, own, v.images);
        struct buffer out = { 0 };
        struct block_writer w;
        block_begin(&w, &out, &header);
        /* Allocate exactly the reported size, bypassing the buffer's growth policy. */
        out.cap = out.len + block_put_bytes(name, &entry);
        for (uint32_t k = 0; k < v.count; k++) out.cap += block_version_bytes(&v.images[k]);
        out.ptr = mem_resize(out.ptr, out.cap);
        mem_fail_at(1);
        block_put_with_images(&w, s.replicas, name, &entry, v.images, v.count);
        mem_fail_at(0);
        block_end(&w, UINT64_MAX);
        assert_ok(buffer_end(&out));
        assert_ok(block_check(buffer_view(&out)));
        buffer_release(&out);
        extras_free(entry.extras);
        for (uint32_t k = 0; k < v.count; k++) extras_free(v.images[k].extras);
    }
    replicas_free(s.replicas);
}

static enum err recode_in_memory(void *context)
{
    const struct sample_block *b = context;
    struct replicas *replicas = NULL;
    struct buffer out = { 0 };
    enum err err = replicas_new(&replicas);
    if (err == ERR_OK) err = recode(buffer_view(&b->bytes), replicas, &out);
    buffer_release(&out);
    replicas_free(replicas);
    return err;
}

/* A failed call can be retried, and resumes at the same position. */
static enum err read_with_retries(void *context)
{
    const struct sample_block *b = context;
    struct replicas *replicas = NULL;
    enum err err = replicas_new(&replicas), failed = err;
    struct block_reader r;
    assert_ok(block_open(&r, buffer_view(&b->bytes)));
    for (uint32_t i = 0; i < b->header.count && replicas;) {
        struct bytes name = { 0 };
        struct entry entry = { 0 };
        err = block_next(&r, replicas, &name, &entry);
        if (err != ERR_OK) {
            failed = err;
            assert_null(entry.extras);
            continue;
        }
        assert_true(entry.seq == b->entries[i].seq);
        extras_free(entry.extras);
        struct entry images[BEFORE_IMAGES_MAX];
        uint32_t count = 0;
        while ((err = block_before_images(&r, replicas, images, &count)) != ERR_OK) failed = err;
        assert_int_equal(count, b->versions[i++].count);
        while (count > 0) extras_free(images[--count].extras);
    }
    replicas_free(replicas);
    return failed;
}

static void test_every_failed_allocation_is_reported(void **state)
{
    (void)state;
    uint64_t requests = 0;
    for (uint64_t seed = 0; seed < 30; seed++) {
        struct sample s;
        struct sample_block b;
        sample_init(&s, seed);
        sample_block_init(&s, &b);
        requests += each_allocation_fails(recode_in_memory, &b);
        each_allocation_fails(read_with_retries, &b);
        sample_block_release(&b);
        replicas_free(s.replicas);
    }
    assert_true(requests > 200);
}

/* Earlier entries stay intact. */
static void test_failed_put_keeps_earlier_entries(void **state)
{
    (void)state;
    struct replicas *replicas = new_replicas();
    struct block_header header = header_of(BLOCK_DELTA, 0, 0);
    struct buffer out = { 0 };
    struct block_writer w;
    block_begin(&w, &out, &header);
    block_put(&w, replicas, bytes_of_text("a"), &(struct entry){ .seq = 1 });
    size_t len = out.len;
    uint8_t room[NAME_BYTES_MAX] = { 0 };
    mem_fail_at(1);
    block_put(&w, replicas, bytes_of(room, sizeof room), &(struct entry){ .seq = 2 });
    mem_fail_at(0);
    assert_err(buffer_end(&out), ERR_NOMEM);
    assert_int_equal(out.len, len);
    assert_int_equal(w.count, 1);
    block_end(&w, 2);
    buffer_release(&out);
    replicas_free(replicas);
}

static void test_ids_beyond_the_replica_limit_are_refused(void **state)
{
    (void)state;
    struct replicas *replicas = new_replicas();
    for (uint32_t i = 1; i <= REPLICAS_MAX; i++) {
        struct id128 id = { { 0x70, (uint8_t)i, (uint8_t)(i >> 8) } };
        intern(replicas, id);
    }
    struct buffer again = { 0 };
    assert_err(recode(bytes_of(example, sizeof example), replicas, &again), ERR_TOO_LONG);
    assert_ok(block_check(bytes_of(example, sizeof example)));
    buffer_release(&again);
    replicas_free(replicas);
}

/* Arguments for a writer. The tests make one of them invalid at a time. */
struct misuse {
    struct block_header header;
    struct bytes name;
    struct entry first, second;
    uint64_t to;
    struct entry images[2]; /* before-images of the second; seq 0: none */
};

static void write_two(void *context)
{
    const struct misuse *m = context;
    struct replicas *replicas = new_replicas();
    struct buffer out = { 0 };
    struct block_writer w;
    intern(replicas, id_filled(0xa0)); /* its index is 1 */
    intern(replicas, id_filled(0x11));
    block_begin(&w, &out, &m->header);
    block_put(&w, replicas, m->name, &m->first);
    uint32_t image_count = m->images[0].seq == 0 ? 0 : m->images[1].seq == 0 ? 1 : 2;
    block_put_with_images(&w, replicas, m->name, &m->second, m->images, image_count);
    block_end(&w, m->to);
    buffer_release(&out);
    replicas_free(replicas);
}

static const struct misuse valid_arguments = {
    .header = { .kind = BLOCK_DELTA,
                .replica = { { 0xa0 } },
                .incarnation_id = 7,
                .prev_incarnation_id = 6,
                .finalized = 4,
                .from = 10 },
    .name = { (const uint8_t *)"n", 1 },
    .first = { .seq = 11 },
    .second = { .seq = 12 },
    .to = 12,
    .images = { { .seq = 9, .net = 3 }, { .seq = 4 } },
};

#define MISUSE(field, value)                                                                                           \
    do {                                                                                                               \
        struct misuse m = valid_arguments;                                                                             \
        m.field = (value);                                                                                             \
        assert_aborts(write_two, &m);                                                                                  \
    } while (0)

static void test_writer_aborts_on_invalid_arguments(void **state)
{
    (void)state;
    struct misuse valid = valid_arguments;
    write_two(&valid);
    MISUSE(header.kind, (enum block_kind)4);
    MISUSE(header.kind, BLOCK_SNAPSHOT); /* a snapshot with incarnation fields */
    MISUSE(header.replica.bytes[0], 0);
    MISUSE(name.len, 0);
    MISUSE(name.len, STORED_NAME_BYTES_MAX + 1);
    MISUSE(first.seq, 10);
    MISUSE(second.seq, 11);
    MISUSE(second.net, NET_MAX + 1);
    MISUSE(second.net, -NET_MAX - 1);
    MISUSE(to, 11);
    MISUSE(images[0].seq, 12);
    MISUSE(images[1].seq, 9);
    MISUSE(images[0].net, NET_MAX / 2 + 1);
    MISUSE(second.net, NET_MAX / 2 + 1);
}

static void assert_extras_refused(struct extras extras)
{
    MISUSE(second.extras, &extras);
}

static void assert_baseline_refused(uint32_t replica, uint64_t seq, int128 net)
{
    struct replica_baseline item = { .replica = replica, .baseline = { seq, net } };
    assert_extras_refused((struct extras){ .baselines = { .items = &item, .count = 1 } });
    assert_extras_refused(
        (struct extras){ .legacy = { { 1, 1 }, .at_ms = 1, .observed = { .items = &item, .count = 1 } } });
}

static void test_writer_aborts_on_invalid_extras(void **state)
{
    (void)state;
    struct misuse valid = valid_arguments;
    struct replica_baseline baseline = { .replica = 2, .baseline = { 1, 1 } };
    struct extras extras = { .self_baseline = { 12, NET_MAX / 2 },
                             .assigned = { .timestamp = { 5, 1 } },
                             .baselines = { .items = &baseline, .count = 1 } };
    valid.second.extras = &extras;
    write_two(&valid);
    assert_extras_refused((struct extras){ .add_seq = 13 });
    assert_extras_refused((struct extras){ .self_baseline = { 13, 0 } });
    assert_extras_refused((struct extras){ .self_baseline = { 12, NET_MAX + 1 } });
    assert_extras_refused((struct extras){ .legacy = { { 5, REPLICA_NONE }, .at_ms = 9 } });
    assert_extras_refused((struct extras){ .assigned = { .timestamp = { 5, REPLICA_NONE } } });
    assert_baseline_refused(REPLICA_NONE, 1, 1);
    assert_baseline_refused(2, 0, 1);
    assert_baseline_refused(2, 1, NET_MAX + 1);
    struct replica_baseline twice[] = { baseline, baseline };
    assert_extras_refused((struct extras){ .baselines = { .items = twice, .count = 2 } });
}

static void test_writer_aborts_on_generations_that_the_reader_would_refuse(void **state)
{
    (void)state;
    MISUSE(first.generation, GENERATION_DISCARDED);
    MISUSE(second.generation, GENERATION_DISCARDED);
    MISUSE(images[0].generation, GENERATION_MAX + 1);
    assert_extras_refused((struct extras){ .assigned = { { 5, 1 }, true, .generation = GENERATION_DISCARDED } });
    assert_extras_refused((struct extras){ .assigned = { .has_value = true, .created = 5 } });
    assert_extras_refused((struct extras){ .ttls.current = { GENERATION_UNRECORDED, 5, 9 } });
    assert_extras_refused((struct extras){ .ttls.current = { generation_make(6, ORIGIN_WITHOUT_TTL), 5, 9 } });
    struct part parts[] = { { GENERATION_FIRST, 5, 1, false },
                            { GENERATION_FIRST, 4, 1, false },
                            { GENERATION_FIRST, 13, 1, false } };
    assert_extras_refused((struct extras){ .parts = { parts, 2 } });
    assert_extras_refused((struct extras){ .parts = { parts + 2, 1 } });
}

/* A provenance item must be consistent with its baseline in both seq and net. */
static void test_writer_aborts_on_invalid_provenance(void **state)
{
    (void)state;
    struct misuse valid = valid_arguments;
    struct replica_baseline items[] = { { .replica = 2, .baseline = { 5, 9 } },
                                        { .replica = 2, .incarnation_id = 7, .baseline = { 5, 8 } } };
    struct extras extras = { .baselines = { .items = items, .count = 2, .has_provenance = true } };
    valid.second.extras = &extras;
    write_two(&valid);
    items[1].baseline.seq = 6;
    assert_extras_refused(extras);
    items[1].baseline = (struct baseline){ 1, 8 };
    assert_extras_refused(extras);
    items[1].baseline = (struct baseline){ 1, 0 };
    items[0].baseline.net = NET_MAX;
    write_two(&valid);
    items[1].baseline = (struct baseline){ 2, 1 };
    assert_extras_refused(extras);
    items[0].replica = 3;
    assert_extras_refused(extras);
}

/* The self baseline covers the writer's own entry. */
static void test_writer_aborts_on_a_baseline_for_its_own_replica(void **state)
{
    (void)state;
    struct replica_baseline own = { .replica = 1, .baseline = { 1, 1 } };
    struct extras extras = { .baselines = { .items = &own, .count = 1 } };
    struct misuse m = valid_arguments;
    m.header.replica = id_filled(0xa0);
    m.second.extras = &extras;
    assert_aborts(write_two, &m);
    m.header.replica = id_filled(0xbb);
    write_two(&m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_blocks_round_trip),
        cmocka_unit_test(test_bytes_do_not_depend_on_local_indices),
        cmocka_unit_test(test_truncated_block_is_corrupt),
        cmocka_unit_test(test_any_flipped_bit_is_corrupt_or_canonical),
        cmocka_unit_test(test_documented_example_matches),
        cmocka_unit_test(test_generations_have_a_fixed_encoding),
        cmocka_unit_test(test_entry_without_extras_has_the_minimal_size),
        cmocka_unit_test(test_reported_size_is_sufficient),
        cmocka_unit_test(test_every_failed_allocation_is_reported),
        cmocka_unit_test(test_failed_put_keeps_earlier_entries),
        cmocka_unit_test(test_ids_beyond_the_replica_limit_are_refused),
        cmocka_unit_test(test_writer_aborts_on_invalid_arguments),
        cmocka_unit_test(test_writer_aborts_on_invalid_extras),
        cmocka_unit_test(test_writer_aborts_on_generations_that_the_reader_would_refuse),
        cmocka_unit_test(test_writer_aborts_on_invalid_provenance),
        cmocka_unit_test(test_writer_aborts_on_a_baseline_for_its_own_replica),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
