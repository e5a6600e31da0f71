/* SPDX-License-Identifier: Apache-2.0 */
/* receipt_sync: journaling and replicating receipts (docs/internals/IDS.md). Private to src/node.
 *
 *  (1) Receipts precede entries, in each append and on each link. So a node that has an increment has its receipt.
 *  (2) A node pushes its own log to every peer, and those of the writers to which it has no link. It relays any other
 *      log to a peer that requests entries of that replica.
 *  (3) A report says how much of each log its sender has. It is sent before a link's first digest, and then
 *      periodically while either side holds receipts.
 *  (4) No append grows with a backlog of receipts. One without peer blocks takes a slice of them, and the node reads no
 *      link, and so accepts no block, while RECEIPTS_UNJOURNALED_MAX wait for an append.
 *  (5) A node that was forgotten adopts the dates of a report only after the peer's first digest. That shows which of
 *      its writes it has to examine before their receipts expire (keyspace/receipts/late_return.h). */
#ifndef QUIPU_NODE_IDS_RECEIPT_SYNC_H
#define QUIPU_NODE_IDS_RECEIPT_SYNC_H

#include "keyspace/receipts/step_report.h"
#include "node/part.h"

#define RECEIPTS_UNJOURNALED_MAX 65536u

enum receipt_message { RECEIPTS_BATCH, RECEIPTS_REPORT, RECEIPTS_STEP_REPORT, RECEIPTS_WRITERS };

struct receipt_link {
    struct peer_cursors cursors;
    uint64_t step_version; /* of the latest step report that was sent (step_sync.h) */
    /* From the peer's latest report. */
    bool wants_report;
    bool has_listed_logs;  /* in its latest report, so it has work for the corrector */
    bool elects_this_node; /* as the corrector */
    uint64_t clock_ms, horizon_ms, dormant_ms;
};

static inline void receipt_link_release(struct receipt_link *link)
{
    mem_free(link->cursors.positions);
}

/* The name of the member that corrects duplicates: the lowest, which may be n->name itself. */
const char *receipt_sync_corrector(const struct node *n);
/* Every member has the replica on disk up to this seq; 0 if one is not connected. */
uint64_t receipt_sync_replicated_seq(const struct node *n, uint32_t replica);

MUST_USE enum err receipt_sync_recover(struct node *n, struct bytes record);
/* After recovery, and whenever the node's replica ID or incarnation may have changed. */
void receipt_sync_set_writer(struct node *n);
/* Tells the logs where their increments are, after the incarnation histories may have changed. */
void receipt_sync_locate(struct node *n);
/* Adds receipts that are not in the journal to the append that is being emitted. */
void receipt_sync_journal(struct node *n, bool has_peer_blocks, struct record_list *records);
/* How many wait for an append; 0 while the node cannot journal them. */
uint64_t receipt_sync_unjournaled(const struct node *n);
bool receipt_sync_needs_append(const struct node *n);

void receipt_sync_greet(struct node *n, struct peer_link *l);           /* before the link's first digest */
void receipt_sync_meet_peer(struct node *n, const struct peer_link *l); /* when the peer's has arrived */
/* Journals and reports a change of the unverified range, unless step reports do that (step_sync.h). */
void receipt_sync_spread_unverified(struct node *n);
/* Call before a member is forgotten. */
void receipt_sync_note_forgotten(struct node *n, const struct member *m);
/* The peer answers a report that lists logs. */
enum report_kind { REPORT_WITH_LOGS, REPORT_WITHOUT_LOGS };
void receipt_sync_report(struct node *n, struct peer_link *l, enum report_kind kind);
/* Call before sending entries. False if receipts remain, so that the entries have to wait. `needed`: an incarnation
 * whose log is sent in any case, as for a proposal (strict/vote_link.h); 0: none. */
bool receipt_sync_send(struct node *n, struct peer_link *l, uint64_t needed);
void receipt_sync_receive(struct node *n, struct peer_link *l, struct bytes body);

#endif
