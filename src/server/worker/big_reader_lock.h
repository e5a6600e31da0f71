/* SPDX-License-Identifier: Apache-2.0 */
/* big_reader_lock: each worker holds it shared while it feeds a session, and one can hold it exclusively to switch key
 * locks on. Shared mode takes only the worker's own uncontended mutex; exclusive mode takes those of all workers. */
#ifndef QUIPU_SERVER_WORKER_BIG_READER_LOCK_H
#define QUIPU_SERVER_WORKER_BIG_READER_LOCK_H

#include "base/err.h"

#include <stdatomic.h>
#include <stdint.h>

struct big_reader_lock;

MUST_USE enum err big_reader_lock_new(uint32_t workers, struct big_reader_lock **ret_lock);
void big_reader_lock_free(struct big_reader_lock *l); /* NULL is fine */

/* Held around all work for a client. Not recursive. */
void big_reader_lock_shared(struct big_reader_lock *l, uint32_t worker);
void big_reader_unlock_shared(struct big_reader_lock *l, uint32_t worker);

/* Call while holding it shared. The upgrade is not atomic: other workers may run before it returns. */
void big_reader_lock_upgrade(struct big_reader_lock *l, uint32_t worker);
void big_reader_lock_downgrade(struct big_reader_lock *l, uint32_t worker);

/* For key_locks.users. NULL with a single worker. */
atomic_uint *big_reader_key_lock_users(struct big_reader_lock *l);

#endif
