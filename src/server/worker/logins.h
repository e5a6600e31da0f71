/* SPDX-License-Identifier: Apache-2.0 */
/* logins: passwords on their way to being verified. That takes a processor tens of milliseconds, so it is done in
 * libuv's pool, by LOGINS_AT_ONCE threads at most: snapshots and lookups have to find one, too.
 *
 *   a loop: logins_begin ---> [new] ---> is it who was here before? ---> done, on the same loop
 *                                                  | no
 *                                                  +---> [unknown] ---> verified ---> done
 *
 * Those that are new go first, as the question takes little time. So clients that come back after a break are let in at
 * once, however many strangers guess. But one thread is always left to the unknown: who is told no can ask again at
 * once, and enough of them would be new without end. Of the unknown, whoever would wait for so long that his time to
 * log in is over is told so at once. */
#ifndef QUIPU_SERVER_LOGINS_H
#define QUIPU_SERVER_LOGINS_H

#include "access/access.h"

#include <uv.h>

#define LOGINS_AT_ONCE 2u
#define LOGINS_WAIT_MS_MAX 10000u

struct login;
struct logins;

/* users outlives it. ERR_NOMEM. */
MUST_USE enum err logins_new(const struct users *users, struct logins **ret_logins);
void logins_free(struct logins *all); /* NULL is fine; after all loops */

/* done is called from loop, which does not end before its logins are back. ERR_NOMEM. */
MUST_USE enum err logins_begin(struct logins *all, uv_loop_t *loop, struct bytes name, struct bytes password,
                               login_done *done, void *context, struct login **ret_login);
/* On the same loop; done is not called any more. */
void logins_cancel(void *handle);

#endif
