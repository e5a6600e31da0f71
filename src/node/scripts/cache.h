/* SPDX-License-Identifier: Apache-2.0 */
/* script cache: the sources of a node's Lua scripts, by SHA-1. In memory only. Any thread may call it.
 *
 * A full cache evicts its oldest scripts, first those that only came with EVAL. Such a script never displaces one from
 * SCRIPT LOAD, whose client may be unable to send it again. */
#ifndef QUIPU_NODE_SCRIPTS_CACHE_H
#define QUIPU_NODE_SCRIPTS_CACHE_H

#include "base/bytes.h"
#include "base/lock.h"

#define SCRIPT_BYTES_MAX (1u << 20)
#define SCRIPT_CACHE_BYTES_MAX (32u << 20)
#define SCRIPT_CACHE_COUNT_MAX 4096u
#define SCRIPT_ID_BYTES 40

struct script_id {
    char hex[SCRIPT_ID_BYTES]; /* lower case, not terminated */
};

/* Zero-initialised is empty. */
struct script_cache {
    struct spinlock lock;
    struct cached_script *oldest, *buckets[UINT8_MAX + 1];
    uint64_t last_serial;
    atomic_uint count, bytes;
    atomic_uint flushes; /* a change tells workers to drop their compiled scripts */
};

/* is_loaded: it came with SCRIPT LOAD, here or on a peer. ERR_EXISTS: nothing changed. ERR_NOMEM. */
MUST_USE enum err script_cache_put(struct script_cache *c, const struct script_id *id, struct bytes source,
                                   bool is_loaded);
/* Whether the script is cached. Appends its source to out, unless that is NULL. */
bool script_cache_get(struct script_cache *c, const struct script_id *id, struct buffer *out);
/* Appends the ID and source of the next loaded script after *cursor, which starts at 0. False at the end. */
bool script_cache_next(struct script_cache *c, uint64_t *cursor, struct buffer *out);
/* Frees all that the cache holds. */
void script_cache_flush(struct script_cache *c);

#endif
