/* SPDX-License-Identifier: Apache-2.0 */
/* engine: compiles and runs Lua scripts. Each worker gets its own engine on first use, with one Lua state and the
 * functions compiled in it. The sources are in the node's cache, so a state can be discarded at any time. */
#ifndef QUIPU_RESP_SCRIPT_ENGINE_H
#define QUIPU_RESP_SCRIPT_ENGINE_H

#include "node/scripts/cache.h"

#define SCRIPT_TIMEOUT_MS_DEFAULT 5000u

struct request;
struct resp_session;

/* One per process. */
struct scripting {
    bool is_disabled;
    bool is_shared; /* the node exchanges the cache with its peers */
    uint32_t timeout_ms;
    struct script_cache cache;
    _Atomic(struct engine *) engines; /* a list that only grows */
};

void scripting_release(struct scripting *scripting);
/* Aborts the running scripts that have not written. ERR_NOT_FOUND: none is running. ERR_LOCKED: all have written. */
MUST_USE enum err scripting_kill(struct scripting *scripting);
/* Any thread. Whether this worker (service.worker) is in a long script. */
bool scripting_is_busy(const struct scripting *scripting, const void *worker);

/* Checks that the source compiles. False after an error reply. */
bool engine_compile(struct resp_session *s, const struct script_id *id, struct bytes source);
/* Runs a script with the keys and arguments of q, and replies. With a NULL source it looks in the cache; if the script
 * is not there, it returns false without a reply. */
bool engine_run(struct resp_session *s, const struct request *q, const struct script_id *id,
                const struct bytes *source);

#endif
