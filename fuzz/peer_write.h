/* SPDX-License-Identifier: Apache-2.0 */
/* peer_write: random client writes on a peer, applied to its entry by the rules of keyspace/store/write.h. */
#ifndef QUIPU_FUZZ_PEER_WRITE_H
#define QUIPU_FUZZ_PEER_WRITE_H

#include "base/random.h"
#include "crdt/contents.h"

/* The key as the peer sees it. Any of the entries that are known here may not have reached the peer. */
struct peer_write {
    struct counter_view view; /* the peer's entry is the last, and is modified */
    struct lifetime lifetime;
    struct survey survey;
    uint64_t pending_seq, timestamp;
};

/* From 1 ms to a minute, or EXPIRY_NEVER. */
uint64_t peer_expiry_ms(struct random *r, uint64_t now_ms);

void peer_add(const struct peer_write *p, int128 delta);
void peer_expire(const struct peer_write *p, uint64_t at_ms);
void peer_set_if_absent(const struct peer_write *p, int64_t value);
/* A SET or a DEL that observes `others`. */
void peer_reset(const struct peer_write *p, struct random *r, const struct replica_entry *others, uint32_t count);

#endif
