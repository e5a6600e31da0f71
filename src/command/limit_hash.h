/* SPDX-License-Identifier: Apache-2.0 */
/* limit_hash: how a rate limit (limit.h) is stored. Each field of its hash is a bucket, whose value is a count.
 *
 * A field's name is the window, "@", the bucket's start in seven base-64 digits, and the limit in further ones, as in
 * "1m@aMYXFAABk". Usual names thus fit into a cell, which saves about a fifth of a busy client's memory.
 *
 * Release 0.7.0 stored one *legacy* bucket for each multiple of the window since 1970, as in "1m:30000000". This
 * release counts them and takes refunds from them, but never creates one. */
#ifndef QUIPU_COMMAND_LIMIT_HASH_H
#define QUIPU_COMMAND_LIMIT_HASH_H

#include "command/counter.h"

#define LIMIT_MAX INT64_C(999999999999999) /* the largest integer in a structured header field */
#define LIMIT_WINDOWS_MAX 16u              /* different lengths in use in one key */
#define LIMIT_NAME_BYTES 48u

struct limit_bucket {
    int64_t window_ms, start_ms;
    int64_t limit; /* of the request that opened it; 0: it is a legacy bucket */
    int64_t count;
};

/* A key, as read for one window length. */
struct limit_hash {
    struct read_result key;
    int64_t window_ms, clock_ms;
    struct buffer live;   /* the buckets of that length, the oldest first */
    struct buffer lapsed; /* the buckets of any length whose time has passed */
    enum err write_error; /* for a value, stored by a client, that an increment would fail on */
    uint32_t windows_count;
    int64_t windows_ms[LIMIT_WINDOWS_MAX]; /* the lengths that have a live bucket */
};

struct limit_buckets {
    struct limit_bucket *items;
    size_t count;
};

static inline struct limit_buckets limit_buckets_in(const struct buffer *b)
{
    return (struct limit_buckets){ (void *)b->ptr, b->len / sizeof(struct limit_bucket) };
}

/* From this time on, the bucket counts nothing. */
static inline int64_t limit_bucket_end_ms(const struct limit_bucket *b)
{
    return b->start_ms + (b->limit > 0 ? b->window_ms : 2 * b->window_ms);
}

struct limit_unit {
    const char *symbol, *word;
    int64_t ms;
};
/* The largest unit that divides the length. */
const struct limit_unit *limit_unit_of(int64_t window_ms);
bool limit_window_parse(struct bytes text, int64_t *ret_ms);
struct bytes limit_bucket_name(const struct limit_bucket *b, char room[LIMIT_NAME_BYTES]);

/* *h is zeroed or holds an earlier result; release it after an error too. Fails like command_scan_members, with
 * ERR_WRONG_TYPE for a hash that has other fields, and with ERR_WINDOWS for one that is too large to read at once. */
MUST_USE enum err limit_hash_read(struct limit_hash *h, struct command_context *c, struct key key, int64_t window_ms);
void limit_hash_release(struct limit_hash *h);

#endif
