/* SPDX-License-Identifier: Apache-2.0 */
/* Reading blocks takes two passes over an entry. Parsing validates it and keeps views; building adds replica IDs and
 * allocates. Corrupt bytes therefore cause neither. A plain entry (entry.h) has a fast path. */
#include "base/alloc.h"
#include "base/little_endian.h"
#include "base/varint.h"
#include "crdt/block_format.h"
#include "crdt/replicas.h"

#define ENTRY_BYTES_MIN 5     /* seq difference, name length, name, flags, net */
#define BASELINE_BYTES_MIN 18 /* id, seq, net */
#define PART_BYTES_MIN 3      /* generation, seq, net */

/* A validated list, still encoded. */
struct parsed_list {
    struct reader items;
    uint32_t count;
};

struct parsed {
    struct bytes name;
    struct entry entry;   /* without extras */
    unsigned fields;      /* 0: there are no extras, and the members below are not set */
    struct extras extras; /* without lists or the replicas of timestamps; its text is in the block */
    struct id128 assigned_by, legacy_by;
    struct parsed_list baselines, observed, closed, part_baselines;
    struct deferred_ttl deferred;
    bool has_wide_part; /* with a net beyond half the range */
    struct parsed_list images;
};

static void reader_expect(struct reader *in, bool holds)
{
    if (!holds) in->failed = true;
}

static int128 reader_net(struct reader *in)
{
    int128 net = reader_signed(in);
    reader_expect(in, is_net(net));
    return net;
}

/* An item of a list, and the ID of the latest baseline, to which provenance items belong. */
struct list_item {
    struct id128 id, baseline_id;
    struct baseline baseline;
    uint64_t incarnation_id;
};

static void read_item(struct reader *in, struct list_item *item)
{
    item->id = reader_id(in);
    item->baseline.seq = reader_varint(in);
    item->baseline.net = reader_net(in);
    item->incarnation_id =
        id128_is_zero(&item->baseline_id) ? 0 : provenance_item_incarnation(&item->baseline_id, &item->id);
    if (item->incarnation_id == 0) item->baseline_id = item->id;
}

static struct parsed_list parse_list(struct reader *in, const struct id128 *owner)
{
    uint64_t count = reader_varint(in);
    reader_expect(in, count > 0 && count <= reader_left(in) / BASELINE_BYTES_MIN);
    struct parsed_list list = { *in, (uint32_t)count };
    struct list_item item = { .incarnation_id = 0 };
    struct baseline baseline = { 0 };
    for (uint64_t i = 0; i < count && !in->failed; i++) {
        const struct id128 before = item.id;
        read_item(in, &item);
        reader_expect(in, item.baseline.seq > 0 && !id128_equal(&item.id, owner));
        reader_expect(in, memcmp(before.bytes, item.id.bytes, sizeof before.bytes) < 0);
        reader_expect(in, item.incarnation_id == 0 || provenance_is_valid(item.baseline, baseline));
        if (item.incarnation_id == 0) baseline = item.baseline;
    }
    return list;
}

static uint64_t parse_seq_back(struct reader *in, uint64_t seq, uint64_t back_min, uint64_t seq_min)
{
    uint64_t back = reader_varint(in);
    reader_expect(in, back >= back_min && back <= seq - seq_min);
    return seq - back;
}

static uint64_t parse_timestamp(struct reader *in, const struct id128 *owner, bool is_by_id, struct id128 *ret_by)
{
    uint64_t time = reader_varint(in);
    *ret_by = is_by_id ? reader_id(in) : *owner;
    reader_expect(in, time > 0);
    reader_expect(in, !is_by_id || (!id128_equal(ret_by, owner) && !id128_is_zero(ret_by)));
    return time;
}

static int64_t parse_value(struct reader *in)
{
    const int128 value = reader_signed(in);
    reader_expect(in, net_is_narrow(value));
    return (int64_t)value;
}

static uint64_t parse_count(struct reader *in, uint64_t max)
{
    const uint64_t count = reader_varint(in);
    reader_expect(in, count > 0 && count <= max);
    return count;
}

/* A difference from `near`, whose result must be from min to max. */
static uint64_t parse_near(struct reader *in, uint64_t near, uint64_t min, uint64_t max)
{
    const int128 difference = reader_signed(in);
    reader_expect(in, difference >= (int128)min - near && difference <= (int128)max - near);
    return in->failed ? min : (uint64_t)(near + difference);
}

static struct ttl parse_ttl(struct reader *in, const struct entry *entry)
{
    struct ttl ttl = { .since = parse_near(in, entry->generation, GENERATION_LEGACY_FIRST, GENERATION_MAX) };
    const bool overflows = __builtin_add_overflow(generation_born(ttl.since), reader_varint(in), &ttl.timestamp);
    reader_expect(in, !overflows && ttl.timestamp > 0);
    ttl.at_ms = reader_varint(in) - 1;
    return ttl;
}

static struct part read_closed_part(struct reader *in, const struct parsed *p)
{
    const struct entry *entry = &p->entry;
    struct part part = { .generation = parse_near(in, entry->generation, 0, GENERATION_MAX) };
    part.seq = parse_seq_back(in, entry->seq, 0, 1);
    part.net = reader_net(in);
    const uint8_t unit = p->fields & EXTRA_DECIMAL_PARTS ? reader_u8(in) : 0;
    reader_expect(in, unit <= 1);
    part.is_decimal = unit;
    return part;
}

static void parse_closed_parts(struct reader *in, struct parsed *p)
{
    const uint64_t count = reader_varint(in);
    reader_expect(in, count > 0 && count <= reader_left(in) / PART_BYTES_MIN);
    p->closed = (struct parsed_list){ *in, (uint32_t)count };
    bool has_decimal = false;
    for (uint64_t i = 0, seq = 0; i < count && !in->failed; i++) {
        const struct part part = read_closed_part(in, p);
        reader_expect(in, part.seq >= seq);
        seq = part.seq;
        p->has_wide_part |= !is_net_within(part.net, NET_MAX / 2);
        has_decimal |= part.is_decimal;
    }
    reader_expect(in, has_decimal || !(p->fields & EXTRA_DECIMAL_PARTS));
}

/* The fields of format version 4. */
static void parse_lifetime(struct reader *in, struct parsed *p)
{
    struct extras *x = &p->extras;
    const generation_id near = p->entry.generation;
    if (p->fields & EXTRA_VALUE_GENERATION)
        x->assigned.generation = parse_near(in, near, GENERATION_LEGACY_FIRST, GENERATION_MAX);
    if (p->fields & EXTRA_CREATED) x->assigned.created = parse_near(in, generation_born(near), 1, UINT64_MAX);
    if (p->fields & EXTRA_CLOSED_PARTS) parse_closed_parts(in, p);
    if (p->fields & EXTRA_TTL) x->ttls.current = parse_ttl(in, &p->entry);
    if (p->fields & EXTRA_TTL_ENDED) x->ttls.ended = parse_ttl(in, &p->entry);
}

/* Leaves the item's replica unset. */
static struct part_baseline read_part_baseline(struct reader *in, const struct entry *entry, struct id128 *ret_id)
{
    *ret_id = reader_id(in);
    struct part_baseline item = { .generation =
                                      parse_near(in, entry->generation, GENERATION_LEGACY_FIRST, GENERATION_MAX) };
    item.baseline.seq = parse_count(in, UINT64_MAX);
    item.baseline.net = reader_net(in);
    reader_expect(in, !id128_is_zero(ret_id));
    return item;
}

/* The fields of format version 8. */
static void parse_rare(struct reader *in, struct parsed *p)
{
    p->deferred = (struct deferred_ttl){ 0 };
    p->part_baselines = (struct parsed_list){ .count = 0 };
    if (p->fields & EXTRA_DEFERRED_TTL) {
        p->deferred.timestamp = parse_count(in, UINT64_MAX);
        p->deferred.at_ms = reader_varint(in) - 1;
        p->deferred.conditions = reader_u8(in);
        reader_expect(in, p->deferred.conditions <= TTL_CONDITIONS_ALL);
    }
    if (!(p->fields & EXTRA_PART_BASELINES)) return;
    const uint32_t count = (uint32_t)parse_count(in, reader_left(in) / BASELINE_BYTES_MIN);
    p->part_baselines = (struct parsed_list){ *in, count };
    for (uint32_t i = 0; i < count && !in->failed; i++) (void)read_part_baseline(in, &p->entry, &(struct id128){ 0 });
}

/* The fields that FLAG_VALUES announces. A value has one form, as in value.h. */
static void parse_values(struct reader *in, struct parsed *p)
{
    struct assignment *a = &p->extras.assigned;
    p->extras.is_decimal = p->fields & EXTRA_DECIMAL;
    if (p->fields & EXTRA_FRACTION) {
        a->fraction = parse_value(in);
        reader_expect(in, a->fraction != 0 && a->fraction > -DECIMAL_ONE && a->fraction < DECIMAL_ONE);
        reader_expect(in, a->value == 0 || (a->value < 0) == (a->fraction < 0));
    }
    if (p->fields & EXTRA_TEXT) {
        const struct bytes text = reader_string(in, TEXT_BYTES_MAX);
        reader_expect(in, !in->failed && a->value == 0 && a->fraction == 0 && value_of_bytes(text).form == VALUE_TEXT);
        a->text = text.ptr;
        a->text_len = text.len & TEXT_LEN_MASK;
    }
    if (p->fields & EXTRA_POSITION) p->entry.position = (uint32_t)parse_count(in, UINT32_MAX);
    if (p->fields & (EXTRA_DEFERRED_TTL | EXTRA_PART_BASELINES)) parse_rare(in, p);
}

static void parse_extras(struct reader *in, const struct id128 *owner, uint8_t flags, struct parsed *p)
{
    const uint64_t seq = p->entry.seq;
    struct extras *x = &p->extras;
    p->extras = (struct extras){ 0 };
    p->has_wide_part = false;
    p->baselines = p->observed = p->closed = (struct parsed_list){ .count = 0 };
    p->fields = reader_u16(in);
    if (flags & FLAG_VALUES) p->fields |= (unsigned)reader_u8(in) << 16;
    reader_expect(in, p->fields > UINT16_MAX || !(flags & FLAG_VALUES));
    reader_expect(in, p->fields != 0 && fields_meaningful(p->fields) == p->fields);
    x->after = p->fields & EXTRA_AFTER;
    x->assigned.has_value = p->fields & EXTRA_VALUE;
    x->legacy.is_exempt = p->fields & EXTRA_LEGACY_EXEMPT;
    x->add_seq = p->fields & EXTRA_ADD_SEQ ? parse_seq_back(in, seq, 1, 0) : seq;
    if (p->fields & EXTRA_SELF_BASELINE) {
        x->self_baseline.seq = parse_seq_back(in, seq, 0, 1);
        x->self_baseline.net = reader_net(in);
    }
    if (p->fields & EXTRA_ASSIGNED)
        x->assigned.timestamp.time = parse_timestamp(in, owner, p->fields & EXTRA_ASSIGNED_BY, &p->assigned_by);
    if (p->fields & EXTRA_VALUE) x->assigned.value = parse_value(in);
    if (p->fields & EXTRA_LEGACY_TTL) {
        x->legacy.set.time = parse_timestamp(in, owner, p->fields & EXTRA_LEGACY_TTL_BY, &p->legacy_by);
        x->legacy.at_ms = reader_varint(in) - 1;
    }
    if (p->fields & EXTRA_BASELINES) p->baselines = parse_list(in, owner);
    if (p->fields & EXTRA_LEGACY_OBSERVED) p->observed = parse_list(in, owner);
    parse_lifetime(in, p);
    if (flags & FLAG_VALUES) parse_values(in, p);
}

static uint64_t parse_seq(struct reader *in, const struct block_header *header, uint64_t seq_last)
{
    int128 difference = reader_signed(in);
    bool in_range = difference >= -(int128)UINT64_MAX && difference <= UINT64_MAX;
    int128 seq = in_range ? seq_last + difference : 0;
    int128 above = header->kind == BLOCK_DELTA ? seq_last : header->from;
    reader_expect(in, seq > above && seq <= header->to);
    return (uint64_t)seq;
}

static void parse_version(struct reader *in, const struct id128 *owner, uint8_t flags, struct parsed *p)
{
    p->entry.net = reader_net(in);
    if (flags & FLAG_GENERATION) {
        p->entry.generation = reader_u64(in);
        reader_expect(in, is_recorded(p->entry.generation));
    }
    p->fields = 0;
    reader_expect(in, flags & FLAG_EXTRAS || !(flags & FLAG_VALUES));
    if (!in->failed && flags & FLAG_EXTRAS) parse_extras(in, owner, flags, p);
}

/* Reads the next before-image, whose seq is below *seq, and stores that seq there. */
static void parse_before_image(struct reader *in, const struct id128 *owner, uint64_t *seq, struct parsed *p)
{
    *seq = parse_seq_back(in, *seq, 1, 1);
    p->entry = (struct entry){ .seq = *seq };
    uint8_t flags = reader_u8(in);
    reader_expect(in, (flags & ~(FLAG_EXTRAS | FLAG_GENERATION | FLAG_VALUES)) == 0);
    parse_version(in, owner, flags, p);
}

static bool parsed_is_within_half_range(const struct parsed *p)
{
    return is_within_half_range(&p->entry, p->fields ? &p->extras : NULL) && !(p->fields && p->has_wide_part);
}

static struct parsed_list parse_versions(struct reader *in, const struct id128 *owner, uint64_t seq)
{
    uint8_t count = reader_u8(in);
    reader_expect(in, count > 0 && count <= BEFORE_IMAGES_MAX);
    struct parsed_list list = { *in, count };
    struct parsed image;
    for (uint8_t i = 0; i < count && !in->failed; i++) {
        parse_before_image(in, owner, &seq, &image);
        reader_expect(in, parsed_is_within_half_range(&image));
    }
    return list;
}

/* Turns a name in a block into the stored name. False if it is not valid. */
static inline bool name_from_block(struct bytes *name, uint8_t flags)
{
    if (flags & FLAG_SCOPED) return name_is_scoped(*name) && name_is_well_formed(*name);
    if (name->len == 0 || name->len > NAME_BYTES_MAX) return false;
    if (name_is_encoded(*name)) *name = bytes_of(name->ptr - 1, name->len + 1); /* with its escape: see name.h */
    return true;
}

static enum err parse_entry(struct reader *in, const struct block_header *header, uint64_t seq_last, struct parsed *p)
{
    p->entry = (struct entry){ .seq = parse_seq(in, header, seq_last) };
    p->name = reader_string(in, STORED_NAME_BYTES_MAX);
    uint8_t flags = reader_u8(in);
    reader_expect(in,
                  (flags & ~(FLAG_EXTRAS | FLAG_BEFORE_IMAGES | FLAG_SCOPED | FLAG_GENERATION | FLAG_VALUES)) == 0 &&
                      name_from_block(&p->name, flags));
    parse_version(in, &header->replica, flags, p);
    p->images = (struct parsed_list){ .count = 0 };
    if (!in->failed && flags & FLAG_BEFORE_IMAGES) {
        reader_expect(in, parsed_is_within_half_range(p));
        p->images = parse_versions(in, &header->replica, p->entry.seq);
    }
    return in->failed ? ERR_CORRUPT : ERR_OK;
}

enum err block_open(struct block_reader *r, struct bytes block)
{
    struct block_header *header = &r->header;
    struct reader in = reader_of(block);
    uint8_t kind = reader_u8(&in);
    header->kind = (enum block_kind)kind;
    header->replica = reader_id(&in);
    header->incarnation_id = reader_u64(&in);
    header->prev_incarnation_id = reader_u64(&in);
    header->finalized = reader_u64(&in);
    header->voted = reader_u64(&in);
    header->from = reader_u64(&in);
    header->to = reader_u64(&in);
    header->count = reader_u32(&in);
    reader_expect(&in, (kind == BLOCK_DELTA || kind == BLOCK_SNAPSHOT) && !id128_is_zero(&header->replica));
    reader_expect(&in, kind == BLOCK_DELTA || header_has_no_history(header));
    reader_expect(&in, header->from <= header->to && header->count <= reader_left(&in) / ENTRY_BYTES_MIN);
    if (in.failed) return ERR_CORRUPT;
    r->rest = reader_of(bytes_of(in.ptr, reader_left(&in))); /* a copy of `in` defeats store forwarding */
    r->seq_last = header->from;
    r->left = header->count;
    r->image_count = 0;
    return ERR_OK;
}

bool block_matches_history(const struct block_header *header, const struct incarnation_history *history, uint64_t seq)
{
    return !incarnations_differ(incarnations_writer_at(history, seq),
                                seq == header->from ? header->prev_incarnation_id : header->incarnation_id);
}

/* Extras that consist of a position. */
static inline bool read_position(const uint8_t **at, const uint8_t *end, uint64_t *ret_position)
{
    if (end - *at < FIELDS_BYTES_MAX || little_endian_load(*at, FIELDS_BYTES_MAX) != EXTRA_POSITION) return false;
    *at += FIELDS_BYTES_MAX;
    return varint_get(at, end, ret_position) && *ret_position > 0 && *ret_position <= UINT32_MAX;
}

/* Returns false, and consumes nothing, at the end or if the entry is not plain or not valid; parse_entry then decides.
 * Flattened, so that checking a name does not store its parts. */
__attribute__((flatten)) static inline bool read_plain(struct block_reader *r, struct bytes *ret_name,
                                                       struct entry *ret_entry)
{
    const uint8_t *at = r->rest.ptr, *const end = r->rest.end;
    uint64_t difference, len, net, seq, position = 0;
    if (r->left == 0 || r->rest.failed || !varint_get(&at, end, &difference) || !varint_get(&at, end, &len))
        return false;
    if (len >= (size_t)(end - at)) return false;
    const unsigned other_flags = at[len] & ~(unsigned)(FLAG_SCOPED | FLAG_GENERATION);
    if (other_flags != 0 && other_flags != FLAGS_OF_POSITION) return false;
    struct bytes name = bytes_of(at, len);
    if (!name_from_block(&name, at[len])) return false;
    const bool has_generation = at[len] & FLAG_GENERATION;
    at += len + 1;
    if (!varint_get(&at, end, &net) || __builtin_add_overflow(r->seq_last, unzigzag(difference), &seq)) return false;
    if (seq <= (r->header.kind == BLOCK_DELTA ? r->seq_last : r->header.from) || seq > r->header.to) return false;
    generation_id generation = GENERATION_UNRECORDED;
    if (has_generation) {
        if ((size_t)(end - at) < sizeof generation) return false;
        generation = little_endian_load(at, sizeof generation);
        if (!is_recorded(generation)) return false;
        at += sizeof generation;
    }
    if (other_flags != 0 && !read_position(&at, end, &position)) return false;
    r->rest.ptr = at;
    r->seq_last = seq;
    r->left--;
    r->image_count = 0;
    *ret_name = name;
    *ret_entry =
        (struct entry){ .seq = seq, .net = unzigzag(net), .generation = generation, .position = (uint32_t)position };
    return true;
}

void block_skip_plain(struct block_reader *r)
{
    struct bytes name;
    struct entry entry;
    while (read_plain(r, &name, &entry)) continue;
}

/* Parses the next entry and advances; ERR_STALE at the end. */
static enum err block_parse(struct block_reader *r, struct parsed *p)
{
    if (r->left == 0) return reader_end(&r->rest) == ERR_OK ? ERR_STALE : ERR_CORRUPT;
    enum err err = parse_entry(&r->rest, &r->header, r->seq_last, p);
    if (err != ERR_OK) return err;
    r->seq_last = p->entry.seq;
    r->left--;
    return ERR_OK;
}

static enum err build_list(struct parsed_list parsed, struct replicas *replicas, struct baseline_list *ret_list)
{
    if (parsed.count == 0) return ERR_OK;
    struct replica_baseline *items = mem_alloc(parsed.count * sizeof *items);
    if (!items) return ERR_NOMEM;
    struct baseline_list list = { items, parsed.count, .has_provenance = false };
    struct list_item item = { .incarnation_id = 0 };
    for (uint32_t i = 0; i < parsed.count; i++) {
        read_item(&parsed.items, &item);
        items[i] = (struct replica_baseline){ .incarnation_id = item.incarnation_id, .baseline = item.baseline };
        enum err err = replicas_intern(replicas, &item.baseline_id, &items[i].replica);
        if (err != ERR_OK) {
            mem_free(items);
            return err;
        }
        list.has_provenance |= item.incarnation_id != 0;
    }
    baseline_list_sort(&list);
    *ret_list = list;
    return ERR_OK;
}

static enum err build_closed_parts(const struct parsed *p, struct part_list *ret_parts)
{
    struct reader in = p->closed.items;
    struct part *items = mem_alloc(p->closed.count * sizeof *items);
    if (!items) return ERR_NOMEM;
    for (uint32_t i = 0; i < p->closed.count; i++) items[i] = read_closed_part(&in, p);
    *ret_parts = (struct part_list){ items, p->closed.count };
    return ERR_OK;
}

static enum err build_rare(const struct parsed *p, struct replicas *replicas, struct extras *x)
{
    if (extras_reserve_rare(x, p->part_baselines.count) != ERR_OK) return ERR_NOMEM;
    struct rare_extras *rare = x->rare;
    struct reader in = p->part_baselines.items;
    enum err err = ERR_OK;
    rare->deferred = p->deferred;
    while (err == ERR_OK && rare->count < p->part_baselines.count) {
        struct part_baseline *item = &rare->baselines[rare->count++];
        struct id128 id;
        *item = read_part_baseline(&in, &p->entry, &id);
        err = replicas_intern(replicas, &id, &item->replica);
    }
    return err;
}

static enum err build_fields(const struct parsed *p, struct replicas *replicas, struct extras *x)
{
    const struct value assigned = assignment_value(&p->extras.assigned);
    x->assigned.text = NULL;
    enum err err = p->fields & EXTRA_TEXT ? assignment_set_value(&x->assigned, &assigned) : ERR_OK;
    if (err == ERR_OK && p->fields & EXTRA_ASSIGNED)
        err = replicas_intern(replicas, &p->assigned_by, &x->assigned.timestamp.replica);
    if (err == ERR_OK && p->fields & EXTRA_LEGACY_TTL)
        err = replicas_intern(replicas, &p->legacy_by, &x->legacy.set.replica);
    if (err == ERR_OK) err = build_list(p->baselines, replicas, &x->baselines);
    if (err == ERR_OK) err = build_list(p->observed, replicas, &x->legacy.observed);
    if (err == ERR_OK && p->closed.count > 0) err = build_closed_parts(p, &x->parts);
    if (err == ERR_OK && p->fields & (EXTRA_DEFERRED_TTL | EXTRA_PART_BASELINES)) err = build_rare(p, replicas, x);
    return err;
}

static bool has_extras(const struct parsed *p)
{
    return p->fields & ~(unsigned)EXTRA_POSITION;
}

static enum err build_extras(const struct parsed *p, struct replicas *replicas, struct extras **ret_extras)
{
    struct extras *extras = mem_alloc(sizeof *extras);
    if (!extras) return ERR_NOMEM;
    *extras = p->extras;
    enum err err = build_fields(p, replicas, extras);
    if (err != ERR_OK) {
        extras_free(extras);
        return err;
    }
    *ret_extras = extras;
    return ERR_OK;
}

static enum err read_any(struct block_reader *r, struct replicas *replicas, struct bytes *ret_name,
                         struct entry *ret_entry)
{
    const struct reader rest = r->rest;
    const uint64_t seq_last = r->seq_last;
    struct parsed p;
    enum err err = block_parse(r, &p);
    if (err == ERR_OK && has_extras(&p)) {
        err = build_extras(&p, replicas, &p.entry.extras);
        if (err != ERR_OK) { /* rewind, so that the call can be retried */
            r->rest = rest;
            r->seq_last = seq_last;
            r->left++;
        }
    }
    if (err != ERR_OK) return err;
    r->images = p.images.items;
    r->image_count = p.images.count;
    *ret_name = p.name;
    *ret_entry = p.entry;
    return ERR_OK;
}

enum err block_next(struct block_reader *r, struct replicas *replicas, struct bytes *ret_name, struct entry *ret_entry)
{
    return read_plain(r, ret_name, ret_entry) ? ERR_OK : read_any(r, replicas, ret_name, ret_entry);
}

enum err block_before_images(const struct block_reader *r, struct replicas *replicas,
                             struct entry ret_images[BEFORE_IMAGES_MAX], uint32_t *ret_count)
{
    struct reader in = r->images;
    uint64_t seq = r->seq_last;
    for (uint32_t i = 0; i < r->image_count; i++) {
        struct parsed p;
        parse_before_image(&in, &r->header.replica, &seq, &p);
        enum err err = has_extras(&p) ? build_extras(&p, replicas, &p.entry.extras) : ERR_OK;
        if (err != ERR_OK) {
            while (i > 0) extras_free(ret_images[--i].extras);
            return err;
        }
        ret_images[i] = p.entry;
    }
    *ret_count = r->image_count;
    return ERR_OK;
}

enum err block_check(struct bytes block)
{
    struct block_reader r;
    enum err err = block_open(&r, block);
    struct parsed p;
    while (err == ERR_OK) err = block_parse(&r, &p);
    return err == ERR_STALE ? ERR_OK : err;
}
