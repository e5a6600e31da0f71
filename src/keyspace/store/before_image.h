/* SPDX-License-Identifier: Apache-2.0 */
/* before_image: superseded versions of entries, stored beside a stripe's cells (incarnations.h, rule 3). They allow an
 * entry to be divided into its writes before and after a divergence. Private to the keyspace; call under the stripe's
 * lock.
 *  (1) Only versions that were current when a provisional incarnation began are kept.
 *  (2) So a replica without a provisional incarnation has none, and the table is usually empty.
 * They are sorted within buckets of consecutive cells, because growing one array for the whole stripe would stall its
 * clients. Each takes 32 bytes, plus up to 50% of spare capacity. */
#ifndef QUIPU_KEYSPACE_STORE_BEFORE_IMAGE_H
#define QUIPU_KEYSPACE_STORE_BEFORE_IMAGE_H

#include "crdt/block.h"
#include "crdt/incarnations.h"

enum before_image_kind { BEFORE_IMAGE_RELEASED, BEFORE_IMAGE_INLINE, BEFORE_IMAGE_WIDE, BEFORE_IMAGE_SERIALIZED };

struct before_image {
    uint32_t cell;
    uint16_t replica;
    uint8_t kind;
    union {
        uint8_t position; /* INLINE */
        uint8_t serialized_len;
    };
    uint64_t seq;
    union {
        int64_t net;         /* INLINE */
        struct entry *wide;  /* with extras, or a number that is too large */
        uint8_t *serialized; /* before_images_add converts a wide one without lists to this */
    };
    generation_id generation;
};
_Static_assert(sizeof(struct before_image) == 32, "there may be one for each counter");

struct before_image_bucket {
    struct before_image *rows; /* by cell and replica, then newest first */
    uint32_t count, cap;
};

/* Zero-initialised is empty. */
struct before_images {
    struct before_image_bucket *buckets; /* by cell */
    uint32_t bucket_count;               /* 0 or a power of two */
    uint32_t live, cap;                  /* rows in all buckets */
    size_t wide_block_bytes;             /* the encoded size of wide rows, beyond that of inline ones */
    size_t wide_bytes;                   /* their memory, besides the rows */
    struct before_image_room *room;      /* where serialized rows are decoded */
};

void before_images_release(struct before_images *store);
size_t before_images_bytes(const struct before_images *store); /* in memory */
/* An upper bound for the encoded size of all before-images. */
size_t before_images_block_bytes(const struct before_images *store);
/* Finds the entry's before-images below a seq, newest first, and returns their number. Their extras are borrowed until
 * the next call. While a commit is in flight, they can include the durable version. */
uint32_t before_images_find(const struct before_images *store, uint32_t cell, uint32_t replica, uint64_t below,
                            struct entry ret_images[BEFORE_IMAGES_MAX]);
/* The before-image with that seq; its seq is 0 if there is none. before_images_find does not invalidate its extras. */
struct entry before_images_get(const struct before_images *store, uint32_t cell, uint32_t replica, uint64_t seq);
/* Making a row is separate from adding it, so that nothing can fail after the first change. Takes ownership of the
 * version's extras, except after ERR_NOMEM. */
MUST_USE enum err before_image_make(uint32_t cell, uint32_t replica, const struct entry *version,
                                    struct before_image *ret_row);
void before_image_discard(struct before_image *row); /* for a row that was not added */
/* After ERR_OK, that many rows can be added for the cell. */
MUST_USE enum err before_images_reserve(struct before_images *store, uint32_t cell, uint32_t more);
void before_images_add(struct before_images *store, const struct before_image *row); /* it must be new */
/* Drops the entry's before-images, except those in `versions`. */
void before_images_retain(struct before_images *store, uint32_t cell, uint32_t replica, const struct entry *versions,
                          uint32_t count);
/* Returns the seq of the replica's durable entry in the cell. */
typedef uint64_t durable_seq_lookup(const void *context, uint32_t cell, uint32_t replica);
/* Drops the replica's before-images that (1) no longer requires, after incarnations were finalized. It works in slices:
 * *bucket starts at 0, and it returns false after the last. */
MUST_USE bool before_images_prune(struct before_images *store, uint32_t *bucket, uint32_t replica,
                                  const struct incarnation_history *history, durable_seq_lookup *entry_seq,
                                  const void *context);

#endif
