/* SPDX-License-Identifier: Apache-2.0 */
/* metric: the Prometheus text format (0.0.4), and latency histograms with the buckets that it shows. */
#ifndef QUIPU_COMMAND_METRIC_H
#define QUIPU_COMMAND_METRIC_H

#include "base/bytes.h"

#include <stdatomic.h>

#define DURATION_BUCKETS 19 /* 25 us to 10 s, and one for anything longer */

/* One thread at a time adds; any thread reads. Zero-initialized is empty. */
struct durations {
    atomic_uint_fast64_t counts[DURATION_BUCKETS], sum_us;
};

/* Adds `count` observations of that duration. */
void durations_add(struct durations *d, uint64_t us, uint64_t count);
void durations_merge(struct durations *sum, const struct durations *part);

/* The HELP and TYPE lines, which all samples of the metric must follow directly. */
void metric_header(struct buffer *out, const char *name, const char *type, const char *help);
/* A whole metric without labels. */
void metric_gauge(struct buffer *out, const char *name, uint64_t value, const char *help);
void metric_total(struct buffer *out, const char *name, uint64_t value, const char *help);
/* The samples of a histogram. `label` is `key="value"`, or empty. */
void metric_durations(struct buffer *out, const char *name, const char *label, const struct durations *d);

#endif
