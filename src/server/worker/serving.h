/* SPDX-License-Identifier: Apache-2.0 */
/* serving: which workers serve clients at this moment. Each says so while it feeds a session, and one of them can keep
 * all others from it for a while, to switch key locks on. That is a big-reader lock: the usual case costs a lock that
 * nobody else wants, and whoever wants to be alone takes the locks of all. */
#ifndef QUIPU_SERVER_SERVING_H
#define QUIPU_SERVER_SERVING_H

#include "base/err.h"

#include <stdatomic.h>
#include <stdint.h>

struct serving;

MUST_USE enum err serving_new(uint32_t workers, struct serving **ret_serving);
void serving_free(struct serving *s); /* NULL is fine */

/* Around all that a worker does for a client. Not nested. */
void serving_begin(struct serving *s, uint32_t worker);
void serving_end(struct serving *s, uint32_t worker);

/* In between: others may have served clients before the first returns, nobody does until the second. */
void serving_begin_alone(struct serving *s, uint32_t worker);
void serving_end_alone(struct serving *s, uint32_t worker);

/* For key_locks.users. NULL with a single worker. */
atomic_uint *serving_lock_users(struct serving *s);

#endif
