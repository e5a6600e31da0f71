/* SPDX-License-Identifier: Apache-2.0 */
/* block_format: definitions that are private to src/crdt, mainly for the block reader and writer.
 *
 * The encoding is canonical: equal entries have equal bytes on every node, whatever its replica indexes or memory
 * layout.
 *  (1) Fields with default values are omitted, and so are extras that have only such fields (entry.h).
 *  (2) Lists are sorted by ID, so provenance follows its baseline (baselines.h). A timestamp includes a replica ID only
 *      if that differs from the block's.
 *  (3) The reader rejects every other encoding. */
#ifndef QUIPU_CRDT_BLOCK_FORMAT_H
#define QUIPU_CRDT_BLOCK_FORMAT_H

#include "crdt/block.h"

enum { FLAG_EXTRAS = 1, FLAG_BEFORE_IMAGES = 2, FLAG_SCOPED = 4, FLAG_GENERATION = 8, FLAG_VALUES = 16 };

enum extras_field {
    EXTRA_ADD_SEQ = 1 << 0,
    EXTRA_SELF_BASELINE = 1 << 1,
    EXTRA_AFTER = 1 << 2,
    EXTRA_ASSIGNED = 1 << 3,
    EXTRA_ASSIGNED_BY = 1 << 4, /* the timestamp is from a replica other than the block's */
    EXTRA_VALUE = 1 << 5,
    EXTRA_LEGACY_TTL = 1 << 6,
    EXTRA_LEGACY_TTL_BY = 1 << 7,
    EXTRA_LEGACY_EXEMPT = 1 << 8,
    EXTRA_BASELINES = 1 << 9,
    EXTRA_LEGACY_OBSERVED = 1 << 10,
    EXTRA_VALUE_GENERATION = 1 << 11,
    EXTRA_CREATED = 1 << 12,
    EXTRA_CLOSED_PARTS = 1 << 13,
    EXTRA_TTL = 1 << 14,
    EXTRA_TTL_ENDED = 1 << 15,
    /* These are in a third byte, which FLAG_VALUES announces. */
    EXTRA_FRACTION = 1 << 16,
    EXTRA_TEXT = 1 << 17,
    EXTRA_DECIMAL = 1 << 18,
    EXTRA_DECIMAL_PARTS = 1 << 19,
    EXTRA_POSITION = 1 << 20,
    /* These need format version 8. */
    EXTRA_DEFERRED_TTL = 1 << 21,
    EXTRA_PART_BASELINES = 1 << 22,
};

/* An entry without extras in memory has them in a block if it has a position: these flags, and this mask. */
#define FLAGS_OF_POSITION (FLAG_EXTRAS | FLAG_VALUES)
#define FIELDS_BYTES_MAX 3

/* Each field, with the fields of which at least one must accompany it. */
static const struct {
    uint32_t field, needs;
} fields_needed[] = {
    { EXTRA_ADD_SEQ, 0 },
    { EXTRA_SELF_BASELINE, 0 },
    { EXTRA_AFTER, EXTRA_SELF_BASELINE | EXTRA_CLOSED_PARTS },
    { EXTRA_ASSIGNED, 0 },
    { EXTRA_ASSIGNED_BY, EXTRA_ASSIGNED },
    { EXTRA_VALUE, EXTRA_ASSIGNED | EXTRA_CREATED },
    { EXTRA_LEGACY_TTL, 0 },
    { EXTRA_LEGACY_TTL_BY, EXTRA_LEGACY_TTL },
    { EXTRA_LEGACY_EXEMPT, EXTRA_LEGACY_TTL },
    { EXTRA_BASELINES, 0 },
    { EXTRA_LEGACY_OBSERVED, EXTRA_LEGACY_TTL },
    { EXTRA_VALUE_GENERATION, EXTRA_VALUE },
    { EXTRA_CREATED, EXTRA_VALUE_GENERATION },
    { EXTRA_CLOSED_PARTS, 0 },
    { EXTRA_TTL, 0 },
    { EXTRA_TTL_ENDED, EXTRA_TTL },
    { EXTRA_FRACTION, EXTRA_VALUE_GENERATION },
    { EXTRA_TEXT, EXTRA_VALUE_GENERATION },
    { EXTRA_DECIMAL, 0 },
    { EXTRA_DECIMAL_PARTS, EXTRA_CLOSED_PARTS },
    { EXTRA_POSITION, 0 },
    { EXTRA_DEFERRED_TTL, 0 },
    { EXTRA_PART_BASELINES, 0 },
};

/* The subset of the fields that are defined and have a field that they require. */
static inline unsigned fields_meaningful(unsigned fields)
{
    unsigned meaningful = 0;
#pragma GCC unroll 32
    for (size_t i = 0; i < sizeof fields_needed / sizeof *fields_needed; i++) {
        unsigned field = fields_needed[i].field, needs = fields_needed[i].needs;
        if (needs == 0 || fields & needs) meaningful |= fields & field;
    }
    return meaningful;
}

static inline bool header_has_no_history(const struct block_header *header)
{
    return header->incarnation_id == 0 && header->prev_incarnation_id == 0 && header->finalized == 0 &&
           header->voted == 0;
}

static inline bool is_net_within(int128 net, int128 most)
{
    return net >= -most && net <= most;
}

static inline bool is_net(int128 net)
{
    return is_net_within(net, NET_MAX);
}

/* Whether its nets can be subtracted from those of another version without leaving the range. */
static inline bool is_within_half_range(const struct entry *entry, const struct extras *x)
{
    for (uint32_t i = 0; x && i < x->parts.count; i++) {
        if (!is_net_within(x->parts.items[i].net, NET_MAX / 2)) return false;
    }
    return is_net_within(entry->net, NET_MAX / 2) && (!x || is_net_within(x->self_baseline.net, NET_MAX / 2));
}

/* The net before the incarnation, and the sum of the incarnation's increments, must both be in range. */
static inline bool provenance_is_valid(struct baseline origin, struct baseline observed)
{
    if (origin.seq > observed.seq || !is_net_within(origin.net, NET_MAX / 2)) return false;
    return origin.net == 0 || (origin.seq > 1 && is_net_within(observed.net, NET_MAX / 2));
}

static inline bool is_recorded(uint64_t generation)
{
    return generation >= GENERATION_LEGACY_FIRST && generation <= GENERATION_MAX;
}

#endif
