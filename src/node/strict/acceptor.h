/* SPDX-License-Identifier: Apache-2.0 */
/* acceptor: this node's Paxos acceptor for the level `strict` (docs/internals/STRICT.md). voter.h connects it to the
 * peers. Private to src/node.
 *
 * The region agrees on one register, whose value is a floor, and the writes of one turn or a stop (electorate.h). The
 * floor is what that turn and all earlier ones saw. Its entries are published, and travel by replication; the writes
 * are not, until they are chosen.
 *
 *  (1) It promises only a number above its last promise.
 *  (2) It accepts no proposal below its promise.
 *  (3) It accepts a value only if it holds the floor. Its own floor never falls, and takes in the accepted writes once
 *      the node holds them.
 *  (4) A vote counts once the promise, the value and the floor's entries are on disk. An empty value needs a record
 *      only if it is the first of its ballot, and so displaces an older ballot's value.
 *  (5) The floor is not journaled. After a restart or a reassignment, it is all that the node holds.
 *  (6) A new configuration starts without a value. The promise and the floor stay.
 *  (7) During the node's own turn it takes no other value. So the journal shows at the next start whether peers may
 *      hold writes under the node's replica ID that it has not published. */
#ifndef QUIPU_NODE_STRICT_ACCEPTOR_H
#define QUIPU_NODE_STRICT_ACCEPTOR_H

#include "node/peers/format.h"
#include "node/strict/configuration.h"
#include "node/strict/frontier.h"
#include "node/strict/writes.h"

/* A proposal number is a ballot, which phase 1 obtains, times this, plus the position of the turn in that ballot. */
#define TURNS_PER_BALLOT (UINT64_C(1) << 32)

struct acceptor_state {
    uint64_t promised, accepted; /* proposal numbers */
    struct frontier floor;
    struct writes writes;      /* of the accepted value, until the floor includes them */
    struct configuration next; /* if the accepted value is a stop */
};

static inline void acceptor_state_release(struct acceptor_state *state)
{
    frontier_release(&state->floor);
    writes_set(&state->writes, NULL);
}

const struct acceptor_state *acceptor_state(const struct node *n);

void acceptor_promise(struct node *n, uint64_t number);
void acceptor_accept(struct node *n, uint64_t number, const struct frontier *floor, const struct writes *writes,
                     const struct configuration *next);
/* Rule (6). Also for a corrupt journal, which may lack the floor. */
void acceptor_clear_value(struct node *n);
/* Marks that voter in an accepted stop. */
void acceptor_force_out(struct node *n, uint64_t name_hash);
/* Rule (4): returns the append to wait for, which also holds the member list. */
uint64_t acceptor_persist(struct node *n);
/* Moves the writes into the floor once the node holds them. */
void acceptor_step(struct node *n);

/* Rule (7), from the start of the own turn with this number until its end, for which the number is 0. */
void acceptor_reserve(struct node *n, uint64_t number);
bool acceptor_is_reserved(const struct node *n);
/* Whether it has writes whose outcome their proposer cannot report: that is gone, or has taken a new replica ID. */
bool acceptor_has_orphan(const struct node *n);

/* Rule (5). */
void acceptor_reset_floor(struct node *n);
/* Whether a client has ever sent the region a strict command. The format version depends on it. */
bool acceptor_is_used(const struct node *n);
void acceptor_set_used(struct node *n, bool is_used); /* for electorate.h */
/* Whether the journal has, or is about to have, the record of voters_record.h. */
bool acceptor_is_journaled(const struct node *n);
/* The format version that this needs. */
enum format_version acceptor_format(const struct node *n);
/* Has that record written. */
void acceptor_journal(struct node *n);
/* The end of that record. In format 5 it was RECORD_ACCEPTOR, for which `next` is NULL. */
void acceptor_write(const struct node *n, struct buffer *out);
MUST_USE enum err acceptor_recover(struct node *n, struct reader *r, const struct configuration *next);
/* During recovery: drops all that was recovered. */
void acceptor_discard(struct node *n);
/* After recovery: rule (7). */
bool acceptor_has_own_writes(const struct node *n);

#endif
