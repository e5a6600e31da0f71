/* SPDX-License-Identifier: Apache-2.0 */
/* step_log: the receipts of strict budget steps, which have a log of their own (docs/internals/IDS.md).
 *
 * A step's record stops every resend on a node that has it. The receipts only correct a copy that ran without it.
 *
 *  (1) A receipt is obsolete once every member has its step, and has all copies that ran before then. It is then
 *      ignored and dropped, unless a forgotten member may have missed it (removals.h). A node tells its peers and its
 *      journal about that before it sends any later receipt.
 *  (2) A receipt that has a copy is contested. It becomes neither obsolete nor abandoned, and expires like any other.
 *  (3) Any other may be abandoned within the window, the youngest first. All members learn the range of those.
 *  (4) The receipts of a step below strict are in the ordinary log, and refer to the step's record. They lose to a
 *      strict copy, so the audit (ops/step_audit.h) can find them to be duplicates without that copy's receipts.
 *  (5) A copy that may have escaped both (2) and (4) makes its time unverified (unverified.h).
 *  (6) Two strict steps of one region are never copies. The later one ran because the record was deleted or had
 *      expired, and its node may have abandoned a receipt that a peer or the journal still has.
 *  (7) A node that has missed another region's abandoned steps may lack their records until they are obsolete. Within
 *      a window of them, its strict steps write the receipts and records of rule (4). */
#ifndef QUIPU_KEYSPACE_RECEIPTS_STEP_LOG_H
#define QUIPU_KEYSPACE_RECEIPTS_STEP_LOG_H

#include "keyspace/receipts/unverified.h"

#include <stdatomic.h>

/* The audit that follows the return of a forgotten member, for which the receipts of strict steps may be gone. */
enum return_audit { RETURN_AUDIT_DONE, RETURN_AUDIT_AWAITS_POLL, RETURN_AUDIT_DUE };

enum log_kind { LOG_ORDINARY, LOG_STEPS, LOG_KINDS };

/* Of a log of the kind LOG_STEPS. It is guarded by the store's lock. */
struct step_log {
    /* The members merge this group by taking the maximum. */
    uint64_t region; /* a hash of the writer's --region */
    uint64_t newest_ms;
    uint64_t obsolete_end;  /* the position up to which rule (1) applies */
    uint64_t abandoned_end; /* the position after the last receipt that a member has abandoned */
    struct time_range abandoned;

    uint64_t candidate_end;      /* becomes obsolete_end after the running polls (node/ids/step_round.h) */
    uint64_t audited_end;        /* the value of abandoned_end that this node's last audit has covered */
    uint64_t peer_abandoned_end; /* its value in the latest report */
    uint64_t missed_end;         /* its value when it last covered receipts that this node never got */
};

/* Rule (4). */
struct record_ref {
    uint64_t id_low; /* these two are the hash of the client's id */
    uint32_t id_high;
    uint32_t spent : 31; /* handle of the receipt_counter of the first budget's costs; 0: there is no reference */
    uint32_t has_strict_copy : 1; /* this node's audit has found one */
};

/* What the store keeps for all step logs. The fields that are not atomic need its lock. */
struct step_state {
    atomic_bool is_used;       /* some member has written step logs or packed records */
    atomic_bool needs_append;  /* the unverified range has changed, and must not wait for the next write */
    _Atomic(uint64_t) version; /* of the state that is reported; 0 until is_used is set */
    uint64_t own_region;
    enum return_audit return_audit;
    uint64_t bytes;            /* of the logs' chunks that are not kept */
    uint64_t record_refs;      /* how many receipts have one */
    uint64_t backlog_until_ms; /* a peer's old receipts are arriving, and must meet their copies before either goes */
    uint64_t missed_ms;        /* the latest date of another region's steps whose receipts this node never got */
    uint64_t missed_count;     /* how often a report has shown that this node never got some receipts */
    struct time_range unverified;
    uint64_t unverified_stamp, accepted_stamp; /* the range applies while the first is greater */
    struct time_range unaudited;               /* becomes unverified unless the audit comes before its records expire */
};

static inline void step_state_use(struct step_state *steps)
{
    if (!steps->is_used && !atomic_exchange(&steps->is_used, true)) steps->version++;
}

#endif
