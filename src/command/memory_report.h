/* SPDX-License-Identifier: Apache-2.0 */
/* memory_report: tells the operator what fills --max-memory, and which setting would help. */
#ifndef QUIPU_COMMAND_MEMORY_REPORT_H
#define QUIPU_COMMAND_MEMORY_REPORT_H

#include "command/service.h"
#include "node/meters.h"

/* The total is exact. Its division comes from a sample, which is reused for up to a minute, unless the total or the
 * tombstones have changed by over 1 % of the total. */
struct memory_contents memory_report_contents(const struct service *service);
/* For JSON and metrics. */
const char *memory_kind_name(enum memory_kind kind);
/* A sentence on the largest kind. NULL if that is MEMORY_OTHER, for which there is no setting but the limit. */
const char *memory_report_advice(const struct memory_contents *contents);

/* After ERR_NOMEM: the error, followed by the advice if there is any and --max-memory is the likely cause. The result
 * is valid until this thread's next call. */
const char *memory_report_refusal(const struct service *service, const char *error);

#endif
