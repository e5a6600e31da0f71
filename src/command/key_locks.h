/* SPDX-License-Identifier: Apache-2.0 */
/* key locks: keep other clients off the keys of a script or transaction (keyspace/section.h).
 *
 *  (1) While any worker runs atomic sections, every request locks its keys. At other times, and with a single worker,
 *      none does, so that plain increments do not pay for a second lock.
 *  (2) Locking is switched on while no other worker is serving a client (service_ops.set_exclusive), so no unlocked
 *      request overlaps the first section.
 *  (3) A worker holds one set at a time, and none when it returns to its event loop. */
#ifndef QUIPU_COMMAND_KEY_LOCKS_H
#define QUIPU_COMMAND_KEY_LOCKS_H

#include "command/service.h"

/* One per worker. */
struct key_locks {
    atomic_uint *users; /* shared count of the workers that have run a section recently */
    bool is_user, was_used;
    lock_set held;
};

static inline bool key_locks_are_on(const struct service *service)
{
    return service->locks && atomic_load_explicit(service->locks->users, memory_order_acquire) > 0;
}

/* Replaces the held set, unless it covers the wanted one. Does nothing while locking is off. */
void key_locks_take(const struct service *service, lock_set wanted);
void key_locks_release(const struct service *service);
/* Before a section. */
void key_locks_switch_on(const struct service *service);
/* Withdraws this worker's need for locking, if it has run no section since the previous call. */
void key_locks_expire(struct key_locks *locks);

#endif
