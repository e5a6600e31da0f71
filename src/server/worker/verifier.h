/* SPDX-License-Identifier: Apache-2.0 */
/* verifier: a digest of all counters as reads would return them. It is computed in slices in libuv's pool, so that it
 * stalls neither a loop nor other pool work.
 *
 * The digest is the sum, over existing counters, of the XXH3 128-bit hash of (name length u16, name, value i64, and the
 * expiry time, if any, as u64 Unix milliseconds), little-endian. It does not depend on scan order or the table's seed,
 * so converged nodes agree.
 *
 * Each worker has one verifier, which runs one scan at a time. A request during a scan waits for the next one, since a
 * digest must include every write acknowledged before the request. All waiting requests share that scan, so the work
 * does not grow with the number of clients:
 *
 *     request ---> [waiting] ---> scan begins ---> [served] ---> done */
#ifndef QUIPU_SERVER_WORKER_VERIFIER_H
#define QUIPU_SERVER_WORKER_VERIFIER_H

#include "base/err.h"
#include "command/service.h"

#include <uv.h>

struct server;
struct verify_request;

/* Loop only, except that walk, result and is_complete belong to the pool thread during a slice. */
struct verifier {
    uv_loop_t *loop;
    struct server *server;
    uv_work_t work;
    struct verify_request *waiting, *served;
    bool is_walking, is_complete;
    struct walk walk;
    struct verify_result result;
};

void verifier_init(struct verifier *v, uv_loop_t *loop, struct server *server);
/* Call after its loop has ended, with no request pending. */
void verifier_release(struct verifier *v);

/* done is called from the loop, when the view from service_ops is at least as new as the digest. NULL: no memory. */
MUST_USE struct verify_request *verifier_request(struct verifier *v, verify_done *done, void *context);
/* done is then never called. A scan with no requests left is abandoned. */
void verifier_cancel(void *request);

#endif
