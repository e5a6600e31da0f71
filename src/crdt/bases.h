/* SPDX-License-Identifier: Apache-2.0 */
/* bases: what a replica's resets have seen of the others' shares.
 *
 * A base names a version of a share by its seq, and a replica with two histories (trail.h) has two versions of that
 * seq. So behind the base for a replica there is a step for each of its loose boots that wrote some of what was seen:
 * with these any node can tell which of it is in the history that it holds, and which is in a part that was split off.
 *  (1) A list says the same on every node, whatever that holds: it is never taken apart, only read.
 *  (2) How it reads here (`part`) hangs on the trails. It is worked out by the replica thread when a counter gets an
 *      entry and when a replica is split, under the shard's lock, and no value changes by that.
 *  (3) When a boot becomes firm its steps go: nobody can split it off any more. */
#ifndef QUIPU_COUNT_BASES_H
#define QUIPU_COUNT_BASES_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

struct entry;
struct replicas;
struct trail;

/* What a reset saw of a share: all of net up to seq is cleared. seq 0: nothing was seen. */
struct base {
    uint64_t seq;
    int128 net;
} __attribute__((packed, aligned(8))); /* see struct extras */

#define PART_UNKNOWN UINT32_MAX         /* not heard of yet, or of another history: nothing of that boot is here */
#define PART_ELSEWHERE (UINT32_MAX - 1) /* the same of the own replica, of which all is here: of another history */

/* An item of a list: a base, or a step behind one. */
struct replica_base {
    uint32_t replica;
    uint32_t part; /* how a step reads here: the replica that its boot's part is by now; 0: it is in the history here */
    uint64_t
        boot; /* 0: a base. Else a step: what was seen was this boot's from base.seq on, and came to base.net before */
    struct base base;
};
_Static_assert(sizeof(struct replica_base) == 40, "there is one for each replica that a reset saw");

/* Sorted by replica index, a base before its steps, and these by seq; one base for each replica. Owned by the extras
 * that it is in. */
struct base_list {
    struct replica_base *items;
    uint32_t count;
    bool has_steps, has_parts; /* some step; one with a part */
};

MUST_USE enum err base_list_copy(const struct base_list *list, struct base_list *ret_copy);
/* In what they say. */
bool base_list_equal(const struct base_list *a, const struct base_list *b);
void base_list_sort(struct base_list *list);
/* The base for replica as it was seen, or NULL. */
struct replica_base *base_list_find(const struct base_list *list, uint32_t replica);
/* What holds here for the replica's share, of which this node has that seq; seq 0 in the result: nothing does. */
struct base base_list_seen(const struct base_list *list, uint32_t replica, uint64_t seq);

/* Takes over what `seen` says of each replica of which it has seen more. ERR_NOMEM changes nothing. */
MUST_USE enum err base_list_raise(struct base_list *list, const struct base_list *seen);
/* The same with another owner's list, provenance included, except for what it says of `own`. ERR_NOMEM: a part is done.
 */
MUST_USE enum err base_list_copy_from(struct base_list *list, const struct base_list *other, uint32_t own);
/* Makes bases of what is another replica's by now. Only for a list that its owner is about to change. */
void base_list_settle(struct base_list *list);

/* What a step is called among the ids of a list: the first half of its replica's id, as a number with the highest byte
 * first, and one; then the boot's nonce. So it stands behind its base, and who does not know of steps (0.1.0) takes it
 * for a base of a replica that nobody ever meets. */
struct id128 base_step_id(const struct id128 *replica, uint64_t boot);
/* The boot, if this is the id of a step of the replica; else 0. */
uint64_t base_step_boot(const struct id128 *replica, const struct id128 *id);

/* A replica that is being split: what it has above `fork` is another's from now on. Zero-initialised: none is. */
struct fork {
    uint32_t replica;
    uint64_t seq;
};
/* For the node whose replica `own` is, works out how the steps read, and drops those of boots that are firm by now. A
 * step may prove that its boot wrote more than is known here before the next one began: that is a fork
 * (replicas_note_fork), even if nobody has the rest.
 */
void base_list_read(struct base_list *list, struct replicas *replicas, uint32_t own, const struct fork *fork);

/* Passes over, until the list is read again, what it says of the own share if that was seen in another history: more of
 * it than ever was on disk here, or a loose boot that is not named in a step. (The owner is the first to know that a
 * boot of its own is firm: until then whoever saw some of that boot names it. For an owner that was removed meanwhile,
 * see node/replication/finalize.c.) True if that is news. */
bool base_list_doubt(struct base_list *list, uint32_t own, const struct trail *trail, uint64_t durable);

#define BASE_STEPS_MAX 64u /* as many boots are told apart */
/* The steps behind a base that a share's owner wrote as the trail says. versions: older ones of the share, falling in
 * seq, those that stood when a loose boot began among them. Returns how many. */
uint32_t base_steps(const struct replica_base *item, const struct trail *trail, const struct entry *versions,
                    uint32_t count, struct replica_base ret_steps[BASE_STEPS_MAX]);
/* Adds items of which the list has none so far: steps behind its bases, or another base with its own. ERR_NOMEM changes
 * nothing. */
MUST_USE enum err base_list_add(struct base_list *list, const struct replica_base *items, uint32_t count);
/* True if the item at this place is a base without steps. */
bool base_list_is_plain(const struct base_list *list, uint32_t at);

#endif
