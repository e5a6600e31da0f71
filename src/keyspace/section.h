/* SPDX-License-Identifier: Apache-2.0 */
/* section: the keyspace's part in scripts and transactions. Any worker may call these.
 *
 * A key lock covers one stripe, or several if there are over 64. Unlike a stripe's own lock it may be held for long,
 * and only workers take it (command/key_locks.h), so heartbeats never wait for a script. Peers' writes and commits
 * wait at a gate. */
#ifndef QUIPU_KEYSPACE_SECTION_H
#define QUIPU_KEYSPACE_SECTION_H

#include "keyspace/gate.h"
#include "keyspace/keyspace.h"

/* One bit per key lock. */
typedef uint64_t lock_set;
#define LOCKS_ALL UINT64_MAX

/* The same for a key in every database, and for all fields of a hash. */
lock_set keyspace_lock_of(const struct keyspace *k, uint64_t hash);
/* The caller holds no key lock. They are taken in ascending order, which rules out deadlock. */
void keyspace_lock_keys(struct keyspace *k, lock_set locks);
void keyspace_unlock_keys(struct keyspace *k, lock_set locks);

/* Keeps peers' writes out of sections, so that a reset in one clears only what its reads could see. */
struct gate *keyspace_merge_gate(struct keyspace *k);
/* Keeps commits out of a group of writes to several stripes, so that one commit takes all of them. Nobody waits for a
 * key lock or the merge gate while inside it. */
struct gate *keyspace_commit_gate(struct keyspace *k);

/* Freezes the clock for the calling thread, and for every thread's view of these keys. Until the end, the calling
 * thread's writes are not refused for shutdown, a full disk, clock skew or the memory limit. */
void keyspace_begin_section(struct keyspace *k, lock_set locks);
void keyspace_end_section(struct keyspace *k, lock_set locks);
/* The calling thread's clock. */
uint64_t keyspace_clock_us(const struct keyspace *k);
/* now_ms, or the earliest frozen clock: no later write evaluates expiry at an earlier time. */
uint64_t keyspace_oldest_clock_ms(struct keyspace *k, uint64_t now_ms);

extern _Thread_local uint64_t section_clock; /* private: with CLOCK_FROZEN, or 0 outside a section */
static inline bool keyspace_in_section(void)
{
    return section_clock != 0;
}

#endif
