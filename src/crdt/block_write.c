/* SPDX-License-Identifier: Apache-2.0 */
/* Writing blocks. It aborts on an entry that the reader would refuse. A plain entry (entry.h) has a fast path. */
#include "base/little_endian.h"
#include "base/short.h"
#include "base/varint.h"
#include "crdt/block_format.h"
#include "crdt/replicas.h"

#include <stdlib.h>

#define AT_FINALIZED (1 + 16 + 2 * 8)
#define AT_VOTED (AT_FINALIZED + 8)
#define AT_TO (1 + 16 + 5 * 8)
#define AT_COUNT (AT_TO + 8)
#define NUMBER_BYTES_MAX 19

void block_begin(struct block_writer *w, struct buffer *out, const struct block_header *header)
{
    REQUIRE(header->kind == BLOCK_DELTA || header->kind == BLOCK_SNAPSHOT);
    REQUIRE(!id128_is_zero(&header->replica));
    REQUIRE(header->kind == BLOCK_DELTA || header_has_no_history(header));
    *w = (struct block_writer){ .out = out, .at = out->len, .header = *header, .seq_last = header->from };
    w->seq_max = header->from;
    buffer_u8(out, (uint8_t)header->kind);
    buffer_id(out, &header->replica);
    buffer_u64(out, header->incarnation_id);
    buffer_u64(out, header->prev_incarnation_id);
    buffer_u64(out, header->finalized);
    buffer_u64(out, header->voted);
    buffer_u64(out, header->from);
    buffer_u64(out, header->from);
    buffer_u32(out, 0);
}

/* A baseline while its list is sorted. Sorting happens in the output buffer, where the encoded form takes less room. */
struct sortable_baseline {
    struct id128 id;
    uint64_t seq;
    int128 net;
};
_Static_assert(sizeof(struct sortable_baseline) >= sizeof(struct id128) + 10 + NUMBER_BYTES_MAX,
               "sorting must have room");

static int sortable_baseline_compare(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct id128));
}

/* Each put function returns where its bytes end. The caller has reserved block_put_bytes. */

static inline uint8_t *put_signed(uint8_t *to, int128 value)
{
    if (net_is_narrow(value)) return varint_put(to, zigzag((int64_t)value));
    uint128 rest = (uint128)value << 1 ^ (value < 0 ? ~(uint128)0 : 0);
    for (; rest > UINT64_MAX; rest >>= 7) *to++ = (uint8_t)(rest | 0x80);
    return varint_put(to, (uint64_t)rest);
}

static uint8_t *put_id(uint8_t *to, const struct id128 *id)
{
    return short_copy(to, id->bytes, sizeof id->bytes);
}

static inline uint8_t *put_string(uint8_t *to, struct bytes text)
{
    return short_copy(varint_put(to, text.len), text.ptr, text.len);
}

static uint8_t *put_list(uint8_t *to, const struct block_writer *w, const struct replicas *replicas,
                         const struct baseline_list *list)
{
    uint8_t *const start = to = varint_put(to, list->count);
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_baseline *item = &list->items[i];
        struct sortable_baseline wide;
        memset(&wide, 0, sizeof wide); /* including the padding, which is copied to the buffer */
        wide.id = *replicas_id(replicas, item->replica);
        if (item->incarnation_id != 0) wide.id = provenance_item_id(&wide.id, item->incarnation_id);
        wide.seq = item->baseline.seq;
        wide.net = item->baseline.net;
        REQUIRE(!id128_equal(&wide.id, &w->header.replica));
        memcpy(start + i * sizeof wide, &wide, sizeof wide);
    }
    qsort(start, list->count, sizeof(struct sortable_baseline), sortable_baseline_compare);
    for (uint32_t i = 0; i < list->count; i++) {
        struct sortable_baseline wide;
        memcpy(&wide, start + i * sizeof wide, sizeof wide);
        to = put_signed(varint_put(put_id(to, &wide.id), wide.seq), wide.net);
    }
    return to;
}

static bool is_by_other(const struct block_writer *w, const struct replicas *replicas, struct timestamp timestamp)
{
    if (timestamp.time == 0) return false;
    REQUIRE(timestamp.replica != REPLICA_NONE);
    return !id128_equal(replicas_id(replicas, timestamp.replica), &w->header.replica);
}

static unsigned value_fields_of(const struct extras *x)
{
    unsigned fields = 0;
    if (x->assigned.fraction != 0) fields |= EXTRA_FRACTION;
    if (x->assigned.text) fields |= EXTRA_TEXT;
    REQUIRE(fields == 0 || (x->assigned.has_value && x->assigned.generation != GENERATION_UNRECORDED));
    if (x->is_decimal) fields |= EXTRA_DECIMAL;
    for (uint32_t i = 0; i < x->parts.count; i++) fields |= x->parts.items[i].is_decimal ? EXTRA_DECIMAL_PARTS : 0;
    return fields;
}

static unsigned fields_of(const struct block_writer *w, const struct replicas *replicas, const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!x) return 0;
    unsigned fields = value_fields_of(x);
    if (x->add_seq != entry->seq) fields |= EXTRA_ADD_SEQ;
    if (x->self_baseline.seq > 0) fields |= EXTRA_SELF_BASELINE;
    if (x->after) fields |= EXTRA_AFTER;
    if (x->assigned.timestamp.time > 0) fields |= EXTRA_ASSIGNED;
    if (is_by_other(w, replicas, x->assigned.timestamp)) fields |= EXTRA_ASSIGNED_BY;
    if (x->assigned.has_value) fields |= EXTRA_VALUE;
    if (x->legacy.set.time > 0) fields |= EXTRA_LEGACY_TTL;
    if (is_by_other(w, replicas, x->legacy.set)) fields |= EXTRA_LEGACY_TTL_BY;
    if (x->legacy.is_exempt) fields |= EXTRA_LEGACY_EXEMPT;
    if (x->baselines.count > 0) fields |= EXTRA_BASELINES;
    if (x->legacy.observed.count > 0) fields |= EXTRA_LEGACY_OBSERVED;
    if (x->assigned.generation != GENERATION_UNRECORDED) fields |= EXTRA_VALUE_GENERATION;
    if (x->assigned.created > 0) fields |= EXTRA_CREATED;
    if (x->parts.count > 0) fields |= EXTRA_CLOSED_PARTS;
    if (x->ttls.current.timestamp > 0) fields |= EXTRA_TTL;
    if (x->ttls.ended.timestamp > 0) fields |= EXTRA_TTL_ENDED;
    if (extras_deferred_ttl(x)) fields |= EXTRA_DEFERRED_TTL;
    if (extras_part_baselines_count(x) > 0) fields |= EXTRA_PART_BASELINES;
    REQUIRE(!(fields & EXTRA_CREATED) || (fields & EXTRA_VALUE && fields & EXTRA_VALUE_GENERATION));
    return fields_meaningful(fields);
}

static uint8_t *put_generation(uint8_t *to, const struct entry *entry, generation_id g)
{
    REQUIRE(g <= GENERATION_MAX);
    return varint_put(to, zigzag((int64_t)(g - entry->generation)));
}

static uint8_t *put_ttl(uint8_t *to, const struct entry *entry, const struct ttl *ttl)
{
    REQUIRE(is_recorded(ttl->since) && generation_born(ttl->since) <= ttl->timestamp);
    to = varint_put(put_generation(to, entry, ttl->since), ttl->timestamp - generation_born(ttl->since));
    return varint_put(to, ttl->at_ms + 1); /* EXPIRY_NEVER becomes 0 */
}

static uint8_t *put_closed_parts(uint8_t *to, const struct entry *entry, bool has_units)
{
    const struct part_list *parts = &entry->extras->parts;
    to = varint_put(to, parts->count);
    for (uint32_t i = 0; i < parts->count; i++) {
        to = put_generation(to, entry, parts->items[i].generation);
        to = put_signed(varint_put(to, entry->seq - parts->items[i].seq), parts->items[i].net);
        if (has_units) *to++ = parts->items[i].is_decimal;
    }
    return to;
}

static uint8_t *put_rare(uint8_t *to, const struct replicas *replicas, const struct entry *entry)
{
    const struct rare_extras *rare = entry->extras->rare;
    if (rare->deferred.timestamp > 0) {
        to = varint_put(varint_put(to, rare->deferred.timestamp), rare->deferred.at_ms + 1);
        *to++ = rare->deferred.conditions;
    }
    if (rare->count > 0) to = varint_put(to, rare->count);
    for (const struct part_baseline *item = rare->baselines; item < rare->baselines + rare->count; item++) {
        REQUIRE(is_recorded(item->generation) && item->baseline.seq > 0 && is_net(item->baseline.net));
        to = put_generation(put_id(to, replicas_id(replicas, item->replica)), entry, item->generation);
        to = put_signed(varint_put(to, item->baseline.seq), item->baseline.net);
    }
    return to;
}

/* The fields that are in struct extras. */
static uint8_t *put_extras(uint8_t *to, const struct block_writer *w, const struct replicas *replicas,
                           const struct entry *entry, unsigned fields)
{
    const struct extras *x = entry->extras;
    if (fields & EXTRA_ADD_SEQ) to = varint_put(to, entry->seq - x->add_seq);
    if (fields & EXTRA_SELF_BASELINE)
        to = put_signed(varint_put(to, entry->seq - x->self_baseline.seq), x->self_baseline.net);
    if (fields & EXTRA_ASSIGNED) to = varint_put(to, x->assigned.timestamp.time);
    if (fields & EXTRA_ASSIGNED_BY) to = put_id(to, replicas_id(replicas, x->assigned.timestamp.replica));
    if (fields & EXTRA_VALUE) to = varint_put(to, zigzag(x->assigned.value));
    if (fields & EXTRA_LEGACY_TTL) to = varint_put(to, x->legacy.set.time);
    if (fields & EXTRA_LEGACY_TTL_BY) to = put_id(to, replicas_id(replicas, x->legacy.set.replica));
    if (fields & EXTRA_LEGACY_TTL) to = varint_put(to, x->legacy.at_ms + 1);
    if (fields & EXTRA_BASELINES) to = put_list(to, w, replicas, &x->baselines);
    if (fields & EXTRA_LEGACY_OBSERVED) to = put_list(to, w, replicas, &x->legacy.observed);
    if (fields & EXTRA_VALUE_GENERATION) to = put_generation(to, entry, x->assigned.generation);
    if (fields & EXTRA_CREATED) to = put_signed(to, (int128)x->assigned.created - generation_born(entry->generation));
    if (fields & EXTRA_CLOSED_PARTS) to = put_closed_parts(to, entry, fields & EXTRA_DECIMAL_PARTS);
    if (fields & EXTRA_TTL) to = put_ttl(to, entry, &x->ttls.current);
    if (fields & EXTRA_TTL_ENDED) to = put_ttl(to, entry, &x->ttls.ended);
    if (fields & EXTRA_FRACTION) to = varint_put(to, zigzag(x->assigned.fraction));
    return fields & EXTRA_TEXT ? put_string(to, assignment_value(&x->assigned).text) : to;
}

/* Assumes the maximum length for each number in the extras. */
size_t block_version_bytes(const struct entry *version)
{
    /* Seq difference, flags, net, generation, mask and position. */
    const size_t bytes = 2 * VARINT_BYTES_MAX + 1 + NUMBER_BYTES_MAX + sizeof(generation_id) + FIELDS_BYTES_MAX;
    const struct extras *x = version->extras;
    if (!x) return bytes;
    const size_t baselines = (size_t)x->baselines.count + x->legacy.observed.count,
                 numbers = 20 + 4 * (size_t)x->parts.count + (x->rare ? 3 + 4 * (size_t)x->rare->count : 0);
    return bytes + 2 * sizeof(struct id128) + numbers * NUMBER_BYTES_MAX +
           baselines * sizeof(struct sortable_baseline) + x->assigned.text_len;
}

size_t block_put_bytes(struct bytes name, const struct entry *entry)
{
    return name.len + NUMBER_BYTES_MAX + block_version_bytes(entry);
}

static void require_valid_list(const struct baseline_list *list)
{
    struct replica_baseline baseline = { .replica = REPLICA_NONE };
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_baseline *item = &list->items[i];
        REQUIRE(item->incarnation_id != 0 ? item->replica == baseline.replica : item->replica > baseline.replica);
        REQUIRE(item->baseline.seq > 0 && is_net(item->baseline.net));
        REQUIRE(item->incarnation_id == 0 || provenance_is_valid(item->baseline, baseline.baseline));
        if (item->incarnation_id == 0) baseline = *item;
    }
}

static bool is_generation(generation_id g)
{
    return g == GENERATION_UNRECORDED || is_recorded(g);
}

static void require_valid_version(const struct entry *entry)
{
    REQUIRE(is_net(entry->net) && is_generation(entry->generation));
    if (!entry->extras) return;
    REQUIRE(is_generation(entry->extras->assigned.generation));
    REQUIRE(entry->extras->add_seq <= entry->seq);
    REQUIRE(entry->extras->self_baseline.seq <= entry->seq);
    REQUIRE(is_net(entry->extras->self_baseline.net));
    require_valid_list(&entry->extras->baselines);
    require_valid_list(&entry->extras->legacy.observed);
    const struct part_list *parts = &entry->extras->parts;
    for (uint32_t i = 0; i < parts->count; i++) {
        REQUIRE(parts->items[i].seq >= (i > 0 ? parts->items[i - 1].seq : 1) && parts->items[i].seq <= entry->seq);
        REQUIRE(is_net(parts->items[i].net));
    }
}

static inline void require_valid_name_and_seq(const struct block_writer *w, struct bytes name, uint64_t seq)
{
    REQUIRE(name.len > 0);
    REQUIRE(name.len <= STORED_NAME_BYTES_MAX);
    REQUIRE(w->count < UINT32_MAX);
    REQUIRE(seq > (w->header.kind == BLOCK_DELTA ? w->seq_last : w->header.from));
}

static void require_valid_put(const struct block_writer *w, struct bytes name, const struct entry *entry,
                              const struct entry *images, uint32_t count)
{
    require_valid_name_and_seq(w, name, entry->seq);
    require_valid_version(entry);
    REQUIRE(count <= BEFORE_IMAGES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        REQUIRE(images[i].seq > 0 && images[i].seq < (i > 0 ? images[i - 1].seq : entry->seq));
        require_valid_version(&images[i]);
    }
    REQUIRE(count == 0 || before_images_are_in_range(entry, images, count));
}

/* The fields that follow the seq, in an entry or a before-image. */
static uint8_t *put_version(uint8_t *to, const struct block_writer *w, const struct replicas *replicas,
                            const struct entry *entry, uint8_t flags)
{
    const unsigned fields = fields_of(w, replicas, entry) | (entry->position > 0 ? EXTRA_POSITION : 0);
    const bool has_generation = entry->generation != GENERATION_UNRECORDED;
    if (fields > UINT16_MAX) flags |= FLAG_VALUES;
    *to++ = (uint8_t)(flags | (fields ? FLAG_EXTRAS : 0) | (has_generation ? FLAG_GENERATION : 0));
    to = put_signed(to, entry->net);
    if (has_generation) to = little_endian_store(to, entry->generation, sizeof entry->generation);
    if (fields) to = little_endian_store(to, fields, sizeof(uint16_t));
    if (fields > UINT16_MAX) *to++ = (uint8_t)(fields >> 16);
    if (entry->extras) to = put_extras(to, w, replicas, entry, fields);
    if (entry->position > 0) to = varint_put(to, entry->position);
    return entry->extras && entry->extras->rare ? put_rare(to, replicas, entry) : to;
}

static void count_put(struct block_writer *w, uint64_t seq)
{
    w->seq_last = seq;
    if (seq > w->seq_max) w->seq_max = seq;
    w->count++;
}

static bool seq_difference_is_narrow(const struct block_writer *w, uint64_t seq)
{
    return net_is_narrow((int128)seq - w->seq_last);
}

void block_put_plain(struct block_writer *w, struct bytes name, const struct entry *entry)
{
    const uint64_t seq = entry->seq;
    const generation_id generation = entry->generation;
    const uint32_t position = entry->position;
    require_valid_name_and_seq(w, name, seq);
    REQUIRE(seq_difference_is_narrow(w, seq) && is_generation(generation));
    uint8_t *const room = buffer_reserve(w->out, name.len + 4 * VARINT_BYTES_MAX + sizeof generation);
    if (!room) return;
    uint8_t *to = varint_put(room, zigzag((int64_t)(seq - w->seq_last)));
    uint8_t flags = 0;
    if (name_is_encoded(name)) {
        flags = name_is_scoped(name) ? FLAG_SCOPED : 0;
        name = name_in_block(name);
    }
    uint8_t *const flags_at = put_string(to, name);
    *flags_at = generation != GENERATION_UNRECORDED ? flags | FLAG_GENERATION : flags;
    to = varint_put(flags_at + 1, zigzag((int64_t)entry->net));
    if (generation != GENERATION_UNRECORDED) to = little_endian_store(to, generation, sizeof generation);
    if (position > 0) {
        *flags_at |= FLAGS_OF_POSITION;
        to = varint_put(little_endian_store(to, EXTRA_POSITION, FIELDS_BYTES_MAX), position);
    }
    w->out->len += (size_t)(to - room);
    count_put(w, seq);
}

static void put_any(struct block_writer *w, const struct replicas *replicas, struct bytes name,
                    const struct entry *entry, const struct entry *images, uint32_t count)
{
    require_valid_put(w, name, entry, images, count);
    size_t bytes = block_put_bytes(name, entry);
    for (uint32_t i = 0; i < count; i++) bytes += block_version_bytes(&images[i]);
    uint8_t *const room = buffer_reserve(w->out, bytes);
    if (!room) return;
    uint8_t *to = put_string(put_signed(room, (int128)entry->seq - w->seq_last), name_in_block(name));
    to = put_version(to, w, replicas, entry,
                     (uint8_t)((count > 0 ? FLAG_BEFORE_IMAGES : 0) | (name_is_scoped(name) ? FLAG_SCOPED : 0)));
    if (count > 0) *to++ = (uint8_t)count;
    for (uint32_t i = 0; i < count; i++) {
        to = varint_put(to, (i > 0 ? images[i - 1].seq : entry->seq) - images[i].seq);
        to = put_version(to, w, replicas, &images[i], 0);
    }
    REQUIRE(to <= room + bytes);
    w->out->len += (size_t)(to - room);
    count_put(w, entry->seq);
}

void block_put_with_images(struct block_writer *w, const struct replicas *replicas, struct bytes name,
                           const struct entry *entry, const struct entry *images, uint32_t count)
{
    if (count == 0 && entry_is_plain(entry) && seq_difference_is_narrow(w, entry->seq))
        block_put_plain(w, name, entry);
    else
        put_any(w, replicas, name, entry, images, count);
}

static void patch_u64(const struct block_writer *w, size_t at, uint64_t value)
{
    buffer_patch_u32(w->out, w->at + at, (uint32_t)value);
    buffer_patch_u32(w->out, w->at + at + 4, (uint32_t)(value >> 32));
}

/* Only the first entry's seq is relative to anything outside the block. */
void block_put_delta(struct block_writer *w, const struct block_header *header, struct bytes block, uint64_t seq_last)
{
    REQUIRE(header->kind == BLOCK_DELTA && header->from >= w->seq_max);
    patch_u64(w, AT_FINALIZED, header->finalized);
    patch_u64(w, AT_VOTED, header->voted);
    if (header->count == 0) return;
    struct reader entries = reader_of(bytes_after(block, BLOCK_HEADER_BYTES));
    buffer_signed(w->out, reader_signed(&entries) + (header->from - w->seq_last));
    buffer_bytes(w->out, reader_bytes(&entries, reader_left(&entries)));
    w->seq_last = w->seq_max = seq_last;
    w->count += header->count;
}

void block_end(struct block_writer *w, uint64_t to)
{
    REQUIRE(to >= w->seq_max);
    patch_u64(w, AT_TO, to);
    buffer_patch_u32(w->out, w->at + AT_COUNT, w->count);
}

bool before_images_are_in_range(const struct entry *entry, const struct entry *images, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (!is_within_half_range(&images[i], images[i].extras)) return false;
    }
    return is_within_half_range(entry, entry->extras);
}

uint32_t before_images_select(struct entry *versions, uint32_t count, uint64_t seq,
                              const struct incarnation_history *history)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct entry version = versions[i];
        if (!incarnations_have_provisional(history, version.seq, seq)) continue;
        seq = version.seq;
        versions[i] = versions[kept];
        versions[kept++] = version;
    }
    return kept;
}
