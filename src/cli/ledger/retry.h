/* SPDX-License-Identifier: Apache-2.0 */
/* retry: when a task of the exporter runs next, with exponential backoff after failures, which it also reports. */
#ifndef QUIPU_CLI_LEDGER_RETRY_H
#define QUIPU_CLI_LEDGER_RETRY_H

#include "cli/output.h"
#include "cli/quiet_request.h"

/* Zero-initialized, the task is due. Times are those of clock_ms. */
struct retry {
    uint64_t due_ms;
    uint32_t failures;    /* since the last success */
    uint64_t reported_ms; /* when the latest reported series of attempts began */
    bool is_quiet;
};

bool retry_is_due(const struct retry *r);
/* The task has `choices` addresses. It tries them without a pause, and backs off after each such series. A series is
 * reported at most every few minutes. */
void retry_fail(struct retry *r, const struct output *out, uint32_t choices, const char *task, const char *reason);
/* Reports the end of any failures. */
void retry_succeed(struct retry *r, const struct output *out, const char *task, uint64_t pause_ms);

#endif
