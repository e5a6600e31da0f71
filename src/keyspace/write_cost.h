/* SPDX-License-Identifier: Apache-2.0 */
/* write_cost: the memory that a write will take, estimated before any of it is applied. Any thread.
 *
 *  (1) What a large write stores has to fit under the memory limit. A small one only needs the limit not to be reached.
 *  (2) If the process has a cap on its memory, the write's working memory has to fit under that, also for a removal.
 *      Most of it is allocated by the commit, which cannot refuse anything. So it stays reserved until then.
 *  (3) An admitted write is not refused later. A section is admitted as a whole, by its caller.
 *  (4) Small writes reserve nothing. When they have used up the room under the cap, the keyspace is full. */
#ifndef QUIPU_KEYSPACE_WRITE_COST_H
#define QUIPU_KEYSPACE_WRITE_COST_H

#include "keyspace/keyspace.h"

#define SMALL_WRITE_STORED_BYTES (64u << 10)
#define SMALL_WRITE_WORKING_BYTES (256u << 10)
#define SMALL_WRITES_ROOM_BYTES (8u << 20) /* under the cap, which large writes and client buffers leave free */

struct write_cost {
    uint64_t stored;  /* that the keyspace grows by */
    uint64_t working; /* at the peak, including the stored bytes and the journal's copies */
};

/* Of new members or counters whose names and text have `bytes` together. Each journal entry repeats the key. */
static inline struct write_cost cost_of_members(uint64_t count, size_t key_len, uint64_t bytes)
{
    return (struct write_cost){ count * 80 + bytes, count * (1280 + 5 * key_len) + 7 * bytes };
}

static inline void cost_add(struct write_cost *cost, struct write_cost more)
{
    cost->stored += more.stored;
    cost->working += more.working;
}

/* The intended effect of a write on one key or member. */
struct planned_write {
    enum key_type type; /* KEY_COUNTER: it concerns the key as a whole, of whatever type */
    struct bytes member;
    size_t text_len;
    bool creates;         /* if it is missing */
    bool deletes, copies; /* the members of a whole key */
};
/* Its cost, given the key's current contents. */
struct write_cost keyspace_write_cost(struct keyspace *k, const struct key_ref *key, const struct planned_write *write);

/* Whether the process can allocate that many more bytes. */
typedef bool memory_probe(uint64_t bytes);
/* Switches rule (2) on. */
void keyspace_cap_memory(struct keyspace *k, memory_probe *probe);
bool keyspace_is_capped(const struct keyspace *k);

/* Whether uncommitted writes, which take several times the memory of their keys, could exceed the limit. */
bool keyspace_is_near_limit(const struct keyspace *k);

/* Rules (1) and (2), also inside a section. */
bool keyspace_can_store(const struct keyspace *k, uint64_t stored_bytes);
bool keyspace_reserve(struct keyspace *k, uint64_t working_bytes);

/* Rule (4), before a write that stores about so many bytes. */
bool keyspace_may_grow(const struct keyspace *k, uint64_t bytes);
/* Whether this thread's latest refusal was due to the cap, and not to the memory limit. */
extern _Thread_local bool thread_was_refused_by_cap;

extern _Thread_local uint64_t thread_reserved_bytes; /* private, like the next function */
void keyspace_pass_reservation(struct keyspace *k);
/* The write for which this thread has reserved is applied, so its commit ends the reservation. Call it before the
 * thread goes idle; the thread's next reservation implies it. */
static inline void keyspace_end_write(struct keyspace *k)
{
    if (thread_reserved_bytes > 0) keyspace_pass_reservation(k);
}

#endif
