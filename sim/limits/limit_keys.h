/* SPDX-License-Identifier: Apache-2.0 */
/* limit_keys: runs a call with several limits, and adds it to the log of each (limit_log.h). It checks what concerns a
 * whole call or key, without interpreting the fields:
 *
 *  (1) A rejection, a read and an error leave every field and the TTL as they were. No call changes the amount in use
 *      of a limit that it does not name.
 *  (2) The call's result is that of the limit with the longest wait, or else with room for the fewest requests.
 *  (3) A key expires within two windows of its last admission.
 *  (4) After an admission, a key has at most one field for each request that still counts, and a bounded number for
 *      each node that may write concurrently. */
#ifndef QUIPU_SIM_LIMITS_LIMIT_KEYS_H
#define QUIPU_SIM_LIMITS_LIMIT_KEYS_H

#include "sim/limits/limit_log.h"

#define LIMIT_KEY_WINDOWS_MAX 2u
#define LIMIT_PARTS_MAX (2 * LIMIT_KEY_WINDOWS_MAX)

struct limit_key {
    char name[24];
    struct limit_log logs[LIMIT_KEY_WINDOWS_MAX]; /* the longest window first */
    uint32_t logs_count;
    enum consistency level;
    bool is_concurrent; /* nodes may write it without having each other's writes */
    bool takes_forced;
    uint64_t idle_until_ms;
    int64_t expires_ms_max; /* (3) */
};

/* The limits of one call. Those of one key are adjacent. */
struct limit_parts {
    bool is_forced, skips_sync;
    uint32_t count;
    struct limit_part {
        struct limit_key *key;
        struct limit_log *log;
        int64_t cost;
        uint32_t call; /* its index in the log; until a negative cost has run, that of the estimate */
    } items[LIMIT_PARTS_MAX];
    uint32_t decisive;
};

static inline struct limit_call *limit_part_call(const struct limit_part *p)
{
    return &p->log->calls[p->call];
}

/* `call` has what all parts share. Returns false after an error, which is not logged. */
bool limit_parts_run(struct limit_parts *parts, struct command_context *context, struct limit_call call);

#endif
