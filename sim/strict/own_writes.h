/* SPDX-License-Identifier: Apache-2.0 */
/* own_writes: checks that a restarted node does not show a key without a strict write that it has acknowledged. It has
 * the write, or refuses to read the key. The check only observes, so it is part of every run with strict clients.
 *
 * It applies under `sync`, and until a disk has been lost, replaced or corrupted. */
#ifndef QUIPU_SIM_STRICT_OWN_WRITES_H
#define QUIPU_SIM_STRICT_OWN_WRITES_H

#include "sim/strict/transactions.h"
#include "sim/world/session.h"

struct own_write {
    char key[HISTORY_KEY_BYTES]; /* empty: there is no write */
    struct id128 replica;
    uint64_t after_seq; /* the write is in the commit that follows */
    uint64_t append;    /* the server sends the reply once this is synced */
    uint32_t incarnation;
};

/* One per node. Starts as zeroes. */
struct own_writes {
    struct own_write confirmed, replied; /* the latest whose reply waits for the disk, and whose reply has left */
};

/* Describes a write that the session has just made in a strict turn. */
struct own_write own_write_of(const struct sim_session *x, const struct history_keys *keys, uint32_t key);
/* For a node that is up. */
void own_writes_check(struct own_writes *w, struct sim *s, uint32_t node);

#endif
