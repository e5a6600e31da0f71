/* SPDX-License-Identifier: Apache-2.0 */
/* logins: the password verification queue. A check takes tens of milliseconds of CPU, so it runs in libuv's pool, on at
 * most LOGINS_AT_ONCE threads to leave some for other work.
 *
 *     a loop: logins_begin ---> [new] ---> matches the cached login? ---> done, on the same loop
 *                                                    | no
 *                                                    +---> [uncached] ---> verified ---> done
 *
 * New logins go first because the cache check is fast, so reconnecting clients get in at once even during a
 * password-guessing flood. One thread is always reserved for uncached logins, since rejected clients can retry at once
 * and would otherwise starve them. An uncached login that would wait longer than LOGINS_WAIT_MS_MAX fails
 * immediately. When its turn comes, it is compared with the cached login again, so a burst of identical valid logins
 * needs at most LOGINS_AT_ONCE full checks. Failures are never cached.
 *
 * While the pool has no logins, logins_recognize checks the cache on the loop, which saves two thread switches.
 *
 * A client can tell a cache miss from a hit without waiting for the full check, so misses must be slow too. A miss on
 * the loop gives the pool work, which ends the checks there. A miss in the pool pauses its thread for a millisecond. */
#ifndef QUIPU_SERVER_WORKER_LOGINS_H
#define QUIPU_SERVER_WORKER_LOGINS_H

#include "access/access.h"

#include <uv.h>

#define LOGINS_AT_ONCE 2u
#define LOGINS_WAIT_MS_MAX 10000u

struct login;
struct logins;

/* users outlives it. ERR_NOMEM. */
MUST_USE enum err logins_new(const struct users *users, struct logins **ret_logins);
void logins_free(struct logins *all); /* after all loops have ended; NULL is fine */
/* For tests: how many logins have had a full check. */
uint64_t logins_verified(struct logins *all);

/* Any thread. NULL is inconclusive, and logins_begin must follow. */
const struct user *logins_recognize(struct logins *all, struct bytes name, struct bytes password);
/* done is called from loop, which stays alive until its logins complete. ERR_NOMEM. */
MUST_USE enum err logins_begin(struct logins *all, uv_loop_t *loop, struct bytes name, struct bytes password,
                               login_done *done, void *context, struct login **ret_login);
/* Call on the same loop. done is then never called. */
void logins_cancel(void *handle);

#endif
