/* SPDX-License-Identifier: Apache-2.0 */
/* analysis: infers from a script's tokens, before it runs, which keys it can touch, whether it can set a TTL, and how
 * much data it can add.
 *
 * Writes cannot be rolled back. Two scripts that had both written and then needed each other's keys could neither wait
 * nor restart, so a script must take all its locks first. It is confined to its declared keys if:
 *
 *  (1) It reaches commands only as redis.call or redis.pcall with a literal command name.
 *  (2) Every key argument is KEYS[i], or an alias declared as `local name = KEYS[i]`.
 *  (3) KEYS and the aliases appear nowhere else, except in #KEYS, so they cannot be changed or shadowed.
 *
 * Any other script is still correct: it locks the whole node. */
#ifndef QUIPU_RESP_SCRIPT_ANALYSIS_H
#define QUIPU_RESP_SCRIPT_ANALYSIS_H

#include "base/bytes.h"

enum script_growth {
    GROWTH_NONE,      /* it only reads, removes or moves data, or changes TTLs */
    GROWTH_BOUNDED,   /* it can write counters, strings and literal hash fields under its declared keys */
    GROWTH_UNBOUNDED, /* each run can add data, even if all its declared keys exist */
};

struct script_analysis {
    bool is_confined, may_set_ttl;
    enum script_growth growth;
};

/* The result is meaningful for source that compiles. Allocates nothing. */
struct script_analysis script_analyze(struct bytes source);

#endif
