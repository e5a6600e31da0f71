/* SPDX-License-Identifier: Apache-2.0 */
/* limit: sliding-window rate limits, for any protocol (docs/reference/limits.md).
 *
 * A limit is a log of admitted requests, grouped into buckets (limit_hash.h). A bucket counts for one window from its
 * first request. A request joins the newest bucket if that began in the same half of a window since 1970, and stays
 * within a tenth of the limit, rounded up. Otherwise it opens a bucket.
 *
 *  (1) No request counts for longer than a window, so a client within its limit is never refused. Only the later
 *      requests of one bucket can have lapsed early, so no window admits more than 1.1 times the limit.
 *  (2) A bucket is only incremented, and is deleted once it has lapsed. So the counts of all nodes add up.
 *  (3) A call counts in all its limits or in none. A rejection, a read and an error write nothing.
 *  (4) The key lives until its newest bucket has lapsed. Of two concurrent TTLs the later wins, so if separate calls
 *      use different windows in one key, this holds only while the nodes see each other's writes.
 *  (5) Unless other requests are admitted meanwhile, a rejected request is admitted after reset_ms, and not earlier.
 *      But reset_ms is at most the window, even if a legacy bucket or another node's clock makes the wait longer.
 *  (6) A node whose clock is behind takes the start of the newest bucket as the time, if that is within
 *      CLOCK_SPREAD_MS. A later bucket comes from a wrong clock. */
#ifndef QUIPU_COMMAND_LIMIT_H
#define QUIPU_COMMAND_LIMIT_H

#include "command/limit_hash.h"

#define LIMITS_MAX 16u /* in one call */
#define LIMITS_COUNT_TEXT "a call takes 1 to 16 limits"

struct limit_request {
    int64_t limit, window_ms, cost;
};

struct limit_result {
    bool is_allowed; /* by this limit; always, for a cost of 0 and in a forced call */
    int64_t used, remaining;
    int64_t reset_ms; /* until a rejected cost fits, or else until `remaining` rises; 0 if nothing is in use */
};

struct limit_item {
    struct key key; /* command_limit sets its hash */
    struct limit_request request;
    struct limit_result result;
    /* The start of the bucket that has counted a positive cost. If it is set for a negative cost, only that bucket
     * gives anything back. */
    int64_t bucket_ms;
};

struct limit_batch {
    bool is_forced;  /* costs count even above the limit, and may be negative */
    bool skips_sync; /* command_skip_sync */
    uint32_t count;
    struct limit_item items[LIMITS_MAX];
    /* A result: the item that has failed; or else the one that rejects for longest; or else the one with room for the
     * fewest further requests. Its result is that of the call. */
    uint32_t decisive;
    bool is_rejected; /* a result */
};

/* A limit's arguments as text. cost.ptr is NULL for the default. */
struct limit_arguments {
    struct bytes limit, window, cost;
};
/* Call after setting is_forced. The batch borrows the key. Returns NULL, or what is wrong. */
const char *limit_batch_add(struct limit_batch *batch, struct bytes key, struct limit_arguments arguments);

/* The level of a request that names none itself. `level` is that of the client's other requests. */
static inline enum consistency limit_level(const struct command_context *c, enum consistency level)
{
    return c->has_chosen_level || level > CONSISTENCY_EXACT ? level : CONSISTENCY_EXACT;
}

/* Sets the batch's results. Runs in the caller's atomic section, or else in its own. Fails like limit_hash_read,
 * command_members_write and command_atomic_begin, and with ERR_WINDOWS if a key has no room for another window. */
MUST_USE enum err command_limit(struct command_context *c, struct limit_batch *batch);

/* Why the user's role may use limits, but not with these costs; otherwise NULL. It explains an ERR_DENIED. */
const char *limit_denial(const struct command_context *c, const struct limit_batch *batch);

/* The limit of a call that was read last. It starts as zeroes with the context; release `hash` at the end. */
struct limit_state {
    struct command_context *context;
    struct limit_item *item;
    struct limit_hash hash; /* without negative counts, or buckets from a window or more ahead */
    int64_t now_ms;         /* (6) */
};

/* The parts of command_limit, for a caller whose section has further conditions and writes. */
lock_set command_limit_locks(const struct command_context *c, struct limit_batch *batch);
/* Finds the errors, sets is_rejected, and writes nothing. */
MUST_USE enum err command_limit_check(struct limit_state *s, struct limit_batch *batch);
/* Counts the costs unless the batch is rejected, and sets the other results. It reuses what the check has read, so the
 * caller must not write the limits' keys in between. */
MUST_USE enum err command_limit_finish(struct limit_state *s, struct limit_batch *batch);

/* Reads each window in use in the key, with the limit of its newest bucket, which is 0 for a legacy bucket. Fails like
 * limit_hash_read. */
MUST_USE enum err command_limit_describe(struct command_context *c, struct key key, struct limit_batch *ret_batch);

#endif
