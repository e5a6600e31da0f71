/* SPDX-License-Identifier: Apache-2.0 */
/* outage: which members garbage collection and finalization no longer wait for (docs/internals/GC.md).
 *
 *  (1) A member's grace period starts when it stops making progress: its link ends, or it does not store what it gets
 *      (progress.h). The period ends once the member has caught up, and has then stayed for a few rounds of GC. After
 *      the period, a member that makes no progress gets no entries, and the node reports it as overdue. It is excused
 *      while this node and all its peers that get entries report it. It remains a member and is still dialled.
 *  (2) A member has seen no TTL whose timestamp is later than its contact time. Reports carry that time, and nodes
 *      keep the maximum.
 *  (3) The members record holds the absences. After a start, a member without one counts as just contacted. So a
 *      returning member gets no entries until a record without its absence is on disk. A new member gets none until the
 *      entries that GC rewrote without it are on disk, since their previous versions may have a collected TTL. It
 *      waits at most one peer timeout, so that a full or stuck disk does not block a join.
 *  (4) A member is verified if it cannot hold writes of this node's replica that this disk lacks. Only the vote of a
 *      verified member may be skipped (finalize.h).
 *  (5) Whatever a member receives has to be kept for it, until GC has run with it. So a member that restarts after its
 *      grace period is on probation if its last run was too brief for that, or ended while it was catching up and not
 *      gaining. It gets no entries, and counts as absent, until the link has lasted long enough. Meanwhile its own
 *      entries are accepted. A read barrier ends the probation, as does a peer that awaits the member.
 *  (6) A member that reports ready has only the shortest probation, during which its clients wait (catch_up.h). It is
 *      told of a probation (OPTION_PROBATION), and does not become ready meanwhile, even if it lacks nothing.
 *  (7) The link of a stalled member is on probation too, until the member shows progress.
 *  (8) --forget-after-ms cannot tell a lost machine from a partitioned one that still has clients. So a member that is
 *      removed during its absence, and has not shut down, keeps its contact time for the retention time, and stays in
 *      the reports. GC waits for it in no way, but keeps what it would for an excused member. Machines can be lost
 *      more often than that time passes, so this covers only what was still in use at the latest such absence. */
#ifndef QUIPU_NODE_GC_OUTAGE_H
#define QUIPU_NODE_GC_OUTAGE_H

#include "node/part.h"

struct watermarks;

struct outage_link {
    uint32_t *overdue; /* the peer's report, as member indexes */
    uint32_t overdue_count;
    uint64_t version_sent;
    uint64_t awaited_total; /* (1): the sum of this node's version vector when the link began to get entries */
    uint64_t caught_up_ms;  /* (1): when the peer had that, and held nothing that is collected here; 0: not yet */
    bool is_stalled;        /* (7): the reason for its probation */
};

void outage_step(struct node *n);
/* Rule (5): a link is new, so GC runs more often, to fit a few rounds into a brief one. */
bool outage_is_hurried(const struct node *n);
/* What GC has to keep for excused and removed members. All other watermarks are 0. */
struct watermarks outage_watermarks(const struct node *n);

void outage_link_up(struct node *n, struct peer_link *l);
/* Rule (6): whether a peer has put this node on probation. */
bool outage_is_on_probation(const struct node *n);
/* Rule (3), for a new member. */
void outage_hold_until(struct member *m, uint64_t append);
/* Rules (3), (5) and (7): nothing but control frames may be sent on the link yet. */
bool outage_holds_link(const struct node *n, const struct peer_link *l);
/* Sends the report if it has changed. Call before sending stability watermarks, which are interpreted by it. */
void outage_send(struct node *n, struct peer_link *l);
void outage_receive(struct node *n, struct peer_link *l, struct bytes body);

/* In a members record, an absence is an extra item with a marker in place of the replica id. */
struct id128 outage_marker(const struct member *m);
/* Does nothing if the id is not a marker. */
void outage_recover(struct member *m, const struct id128 *id);
/* During recovery: the absences read so far are superseded, or may be outdated. */
void outage_discard(struct node *n);

#endif
