/* SPDX-License-Identifier: Apache-2.0 */
/* step_audit: finds the steps below strict that duplicate a strict step whose receipts were abandoned. It looks up each
 * one's record (rule (4) of receipts/step_log.h), and leaves the rest to the corrector. For the node only.
 *
 * An audit starts once the abandoned receipts are obsolete, since the node then has their records and all copies. Each
 * node runs its own, so any of them can give a complete answer or become the corrector. It also runs one after a
 * forgotten member has returned. */
#ifndef QUIPU_KEYSPACE_OPS_STEP_AUDIT_H
#define QUIPU_KEYSPACE_OPS_STEP_AUDIT_H

#include "keyspace/keyspace.h"

/* It starts as zeroes. */
struct step_audit {
    uint64_t abandoned_total; /* the sum of the logs' abandoned_end at the start; the audit restarts if that changes */
    uint32_t log;
    uint64_t position;
};

/* Whether the node may hold duplicates that only an audit can find. */
bool step_audit_is_pending(const struct keyspace *k);
/* About a millisecond of work. ERR_PARTIAL: call it again soon. ERR_NOMEM. */
MUST_USE enum err step_audit_continue(struct keyspace *k, struct step_audit *audit);

#endif
