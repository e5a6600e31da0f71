/* SPDX-License-Identifier: Apache-2.0 */
#include "command/key_locks.h"

void key_locks_take(const struct service *service, lock_set wanted)
{
    if (!key_locks_are_on(service) || (wanted & ~service->locks->held) == 0) return;
    REQUIRE(!keyspace_in_section()); /* a section has taken all its locks at the start */
    key_locks_release(service);
    keyspace_lock_keys(service->keyspace, wanted);
    service->locks->held = wanted;
}

void key_locks_release(const struct service *service)
{
    if (!service->locks || service->locks->held == 0) return;
    keyspace_unlock_keys(service->keyspace, service->locks->held);
    service->locks->held = 0;
}

void key_locks_switch_on(const struct service *service)
{
    struct key_locks *locks = service->locks;
    if (!locks) return;
    locks->was_used = true;
    if (locks->is_user) return;
    locks->is_user = true;
    for (unsigned users = atomic_load(locks->users); users > 0;) {
        if (atomic_compare_exchange_weak(locks->users, &users, users + 1)) return;
    }
    key_locks_release(service);
    service->ops->set_exclusive(service->worker, true);
    atomic_fetch_add(locks->users, 1);
    service->ops->set_exclusive(service->worker, false);
}

void key_locks_expire(struct key_locks *locks)
{
    if (locks->is_user && !locks->was_used) {
        locks->is_user = false;
        atomic_fetch_sub(locks->users, 1);
    }
    locks->was_used = false;
}
