/* SPDX-License-Identifier: Apache-2.0 */
/* step_report: the state of the step logs (step_log.h) as bytes, which a node journals and sends to its peers
 * (docs/internals/FORMATS.md). These functions need the store's lock. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_STEP_REPORT_H
#define QUIPU_KEYSPACE_RECEIPTS_STEP_REPORT_H

#include "keyspace/receipts/step_log.h"

struct receipt_log;
struct receipts;

/* The receipts that a peer has, or was sent: by the number of the log, those before this position. */
struct peer_cursors {
    uint64_t *positions;
    uint32_t count;
};
MUST_USE enum err peer_cursors_raise(struct peer_cursors *cursors, const struct receipt_log *log, uint64_t position);

static inline uint64_t peer_cursor(const struct peer_cursors *cursors, uint32_t log_number)
{
    return log_number < cursors->count ? cursors->positions[log_number] : 0;
}

/* The steps whose receipts were abandoned before this node got them. It starts as zeroes. */
struct missed_steps {
    struct time_range range;
    uint64_t region;
    bool has_several_regions;
};

void step_report_write(const struct receipts *r, struct buffer *out);
/* `cursors` is NULL for a report from the journal. ERR_CORRUPT, ERR_NOMEM. */
MUST_USE enum err step_report_merge(struct receipts *r, struct reader *in, struct peer_cursors *cursors,
                                    struct missed_steps *missed);

/* The rest is in unverified.c. `retention_ms` is how long a step's record lasts. */
void unverified_merge(struct step_state *steps, struct time_range range, uint64_t stamp, uint64_t accepted_stamp);
void unverified_mark(struct step_state *steps, struct time_range range, uint64_t now_ms);
/* The dates of the abandoned steps that a peer lacks, if it has the log up to this position. */
struct time_range abandoned_steps_from(const struct receipts *r, const struct receipt_log *log, uint64_t position);
/* Whether an audit that becomes due now will still find the record of a step of this date. */
bool audit_is_in_time(uint64_t step_ms, uint64_t now_ms, uint64_t retention_ms);
/* Applies rule (5) of step_log.h after a peer's report. */
void unverified_check(struct receipts *r, const struct peer_cursors *cursors, const struct missed_steps *missed,
                      uint64_t now_ms, uint64_t retention_ms);
/* Call periodically. It applies that rule to the steps that unverified_check has left to the audit. */
void unverified_await_audit(struct step_state *steps, bool is_pending, uint64_t now_ms, uint64_t retention_ms);

#endif
