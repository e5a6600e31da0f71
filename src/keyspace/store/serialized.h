/* SPDX-License-Identifier: Apache-2.0 */
/* serialized: the stored encoding of every counter that does not fit in its cell, as a byte string. One writer with a
 * TTL takes about 12 bytes, and three writers without one take 15. The bytes never leave the process.
 *
 * The encoding is lossless. Readers decode onto the stack, which cannot fail; text stays in the bytes. */
#ifndef QUIPU_KEYSPACE_STORE_SERIALIZED_H
#define QUIPU_KEYSPACE_STORE_SERIALIZED_H

#include "keyspace/store/expanded.h"

#define SERIALIZED_LEN_BITS 11
#define SERIALIZED_BYTES_MAX ((1u << SERIALIZED_LEN_BITS) - 1)
#define SERIALIZED_ENTRIES_MAX 32u
#define SERIALIZED_BASELINES_MAX 96u
#define SERIALIZED_PARTS_MAX 64u
#define SERIALIZED_ENTRY_BYTES_MAX 220u /* without its lists */
#define SERIALIZED_TEXT_BYTES_MAX 1536u /* of all entries */
#define SERIALIZED_ITEM_BYTES_MAX 50u   /* of a baseline or a part */

struct serialized {
    uint8_t *bytes;
    uint32_t len;       /* including any zero bytes of padding at the end */
    bool is_timed;      /* the times are stored; otherwise the clock does not matter */
    generation_id base; /* generations and times are stored relative to it */
};

/* As in struct expanded. */
struct counter_times {
    uint64_t since_ms, until_ms, expires_ms;
};

/* The writer checks the length after each entry, so there is room for one more. */
struct serialized_draft {
    uint32_t len;
    bool is_timed;
    bool has_baselines;
    bool is_sum; /* every entry is a summand, and at most one assigns a value */
    uint8_t bytes[SERIALIZED_BYTES_MAX + SERIALIZED_ENTRY_BYTES_MAX + SERIALIZED_TEXT_BYTES_MAX +
                  (SERIALIZED_BASELINES_MAX + SERIALIZED_PARTS_MAX) * SERIALIZED_ITEM_BYTES_MAX];
};

struct decoded_entries {
    struct replica_entry entries[SERIALIZED_ENTRIES_MAX];
    struct extras extras[SERIALIZED_ENTRIES_MAX];
    struct replica_baseline baselines[SERIALIZED_BASELINES_MAX];
    struct part parts[SERIALIZED_PARTS_MAX];
    uint32_t count;
};

/* Makes both 0 and numbers just below seq small. It is its own inverse. */
static inline uint64_t seq_mirror(uint64_t value, uint64_t seq)
{
    return value == 0 || value == seq + 1 ? value : seq + 1 - value;
}

/* Encodes the times and entries. ERR_TOO_LONG if the counter has an entry without a seq or a number beyond 64 bits, or
 * exceeds a limit above. */
MUST_USE enum err serialized_write(const struct expanded *copy, generation_id base, struct serialized_draft *ret_draft);
struct counter_times serialized_times(struct serialized data);
/* Whether there are several entries and no times, and the first entry has no extras. */
bool serialized_is_shared_plain(struct serialized data);
void serialized_read(struct serialized data, struct decoded_entries *ret_decoded);

/* --- Single entries, of a counter without baselines --- */

#define SERIALIZED_LISTS_BYTES_MAX (SERIALIZED_TEXT_BYTES_MAX + SERIALIZED_PARTS_MAX * SERIALIZED_ITEM_BYTES_MAX)

/* Space for one decoded entry. Large: do not initialize it. */
struct entry_room {
    struct extras extras;
    struct part parts[SERIALIZED_PARTS_MAX];
};

/* Where an entry is in the bytes. If there is none, `from` and `to` are both the end of the last entry. */
struct entry_place {
    uint32_t from, to;
    uint32_t index;
    struct counter_times times;
    generation_id base;
};

static inline struct entry_place entry_place_untimed(generation_id base)
{
    return (struct entry_place){ .times.until_ms = EXPIRY_NEVER, .base = base };
}

/* Whether it has only integers within 64 bits, and no lists. */
bool entry_fits_in_place(const struct entry *entry);
/* The replica's entry, with its extras in *room; or zeroes. */
struct entry serialized_find(struct serialized data, uint32_t replica, struct entry_room *room,
                             struct entry_place *ret_place);
/* The only entry of untimed bytes, which has no lists. */
struct entry serialized_read_entry(struct serialized data, struct extras *room);
/* Encodes an entry for that place, and returns the length. That is at most SERIALIZED_ENTRY_BYTES_MAX, plus
 * SERIALIZED_LISTS_BYTES_MAX if it has closed parts or text. */
uint32_t serialized_write_entry(const struct entry_place *place, const struct replica_entry *writer,
                                uint8_t *ret_bytes);
/* The length without padding. `place` may be that of any entry; the last one's saves a scan. */
uint32_t serialized_used(struct serialized data, const struct entry_place *place);
/* Replaces the entry at that place. If the new one is longer, there must be that much padding. */
void serialized_splice(struct serialized data, const struct entry_place *place, struct bytes encoded);

/* Whether the entry's part of the value depends neither on the clock nor on other entries. Besides its net it may have
 * a self baseline and an assigned value. */
bool entry_is_summand(const struct entry *entry);

#endif
