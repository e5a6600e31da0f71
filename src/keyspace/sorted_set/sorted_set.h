/* SPDX-License-Identifier: Apache-2.0 */
/* sorted_set: ranges of sorted sets, from any thread. A member's stored value is its score (score.h). The key layer
 * (keys/) does everything that concerns single members, or a set as a whole.
 *
 * Keys have 1 to NAME_BYTES_MAX bytes and members at most as many. Scores are never NaN. Calls fail with ERR_WRONG_TYPE
 * if the key has another type. Writes also fail like keyspace_change; only a failed allocation can leave one partly
 * applied. *ret_set describes the set afterwards: its value is the length, and its commit covers the whole result. */
#ifndef QUIPU_KEYSPACE_SORTED_SET_SORTED_SET_H
#define QUIPU_KEYSPACE_SORTED_SET_SORTED_SET_H

#include "keyspace/keys/key_job.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/sorted_set/score.h"

/* --- Ranges. Members are ordered by score, then by name. --- */

enum range_kind {
    RANGE_BY_RANK,
    RANGE_BY_SCORE,
    RANGE_BY_NAME,   /* meaningful if all scores are equal */
    RANGE_OF_MEMBER, /* the one that low.name names */
};

struct range_bound {
    int64_t rank; /* inclusive; -1 is the last */
    double score;
    struct bytes name;
    enum { BOUND_INCLUSIVE, BOUND_EXCLUSIVE, BOUND_BELOW_ALL, BOUND_ABOVE_ALL } kind; /* of a score or name */
};

struct sorted_range {
    enum range_kind kind;
    struct range_bound low, high;
    bool is_reversed; /* ranks, the offset and the result begin at the highest member */
    bool is_limited;  /* to `limit` members after the first `offset` */
    uint64_t offset, limit;
    /* A large set is sorted again after a part of it has expired or returned. With this flag, a call fails with
     * ERR_PARTIAL instead of doing all of that; repeat it after keyspace_sort_step. */
    bool defers;
};

/* About a millisecond of that work. True if it is done, or cannot be. */
bool keyspace_sort_step(struct keyspace *k, const struct key_ref *key);

/* The ranks of a range, from the lowest member. */
struct rank_span {
    uint32_t first, count;
    double score; /* of the member, for RANGE_OF_MEMBER */
};
MUST_USE enum err keyspace_range_locate(struct keyspace *k, const struct key_ref *key, const struct sorted_range *range,
                                        struct rank_span *ret_span, struct read_result *ret_set);

/* A memo keeps what a reader has derived from the set, on this node and until the set changes. Use it in the atomic
 * section that has read the set. A missing one reads as zeroes, and writing may have no effect. */
#define SET_MEMO_BYTES 1024u
void keyspace_memo_read(struct keyspace *k, const struct key_ref *key, void *ret_memo, size_t size);
void keyspace_memo_write(struct keyspace *k, const struct key_ref *key, const void *memo, size_t size);

/* A copy of some members. It starts as zeroes; release it also after an error. */
struct scored_page {
    uint32_t count; /* of members that were put on this and earlier pages, or else removed or stored */
    struct buffer bytes;
    size_t read;
    struct range_snapshot *rest; /* NULL: there is no further page */
};
/* False after the last. The name is a view of the page. */
bool scored_page_next(struct scored_page *page, struct member_value *ret_member);
void scored_page_release(struct scored_page *page);

/* Reads the first page; only thousands of members need more. All pages show the set as it is now, except that they may
 * omit members that are removed before the last one is read. */
MUST_USE enum err keyspace_range_read(struct keyspace *k, const struct key_ref *key, const struct sorted_range *range,
                                      struct scored_page *page, struct read_result *ret_set);
/* Replaces the page with the next one. ERR_NOMEM. */
MUST_USE enum err scored_page_advance(struct scored_page *page);

enum range_removal {
    RANGE_REMOVE,
    RANGE_POP,      /* also puts the members on the page */
    RANGE_POP_LIVE, /* ... and spares the expired increments of their scores, in case an extension is in transit */
};

/* Atomic on this node, except with thousands of members. It then leaves a job (keys/key_job.h), which goes on writing
 * to *page. With ret_job NULL it finishes that itself. A job spares the members whose score changes before it gets to
 * them. */
MUST_USE enum err keyspace_range_remove(struct keyspace *k, const struct key_ref *key, const struct sorted_range *range,
                                        enum range_removal kind, struct scored_page *page, uint64_t *ret_commit,
                                        struct key_job **ret_job);

#endif
