/* SPDX-License-Identifier: Apache-2.0 */
/* run: one execution of a script, as the engine, the `redis` table (api.c) and the dispatcher (dispatch.c) share it. */
#ifndef QUIPU_RESP_SCRIPT_RUN_H
#define QUIPU_RESP_SCRIPT_RUN_H

#include "base/random.h"
#include "resp/cost.h"
#include "resp/script/analysis.h"
#include "resp/script/source.h"
#include "resp/script/vm.h"

struct script_run {
    struct resp_session *session;
    const struct request *request; /* EVAL or one of its variants */
    struct script_id id;
    struct shebang shebang;
    struct script_analysis analysis;
    struct random random;
    struct script_budget budget; /* zero until has_memory */
    uint8_t version;             /* of RESP, for the replies that the script sees */
    bool is_read_only, has_written;
    bool has_memory;       /* the memory limit has admitted the rest of the script (growth.h) */
    bool is_error_counted; /* the script ended with a command's error */
    bool was_fenced;       /* its first write was refused during a replica ID change */
    bool is_blocked;       /* before its first write, for the page of a scan. It is aborted, and runs again later */
    struct buffer arguments, spans, reply; /* of the current redis.call; the memory is reused */
};

/* Defines the global `redis`. Its functions act on *run, which outlives the state. */
void script_api_install(lua_State *lua, struct script_run *run);

/* Executes or refuses a command, and leaves the reply in run->reply. Call it with aborts deferred. */
void script_dispatch(struct script_run *run, const struct request *q);

#endif
