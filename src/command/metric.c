/* SPDX-License-Identifier: Apache-2.0 */
#include "command/metric.h"

#include "base/stats.h"

#include <inttypes.h>

static const struct {
    uint64_t us;
    const char *seconds;
} bounds[DURATION_BUCKETS] = {
    { 25, "0.000025" }, { 50, "0.00005" },  { 100, "0.0001" },  { 250, "0.00025" },     { 500, "0.0005" },
    { 1000, "0.001" },  { 2500, "0.0025" }, { 5000, "0.005" },  { 10000, "0.01" },      { 25000, "0.025" },
    { 50000, "0.05" },  { 100000, "0.1" },  { 250000, "0.25" }, { 500000, "0.5" },      { 1000000, "1" },
    { 2500000, "2.5" }, { 5000000, "5" },   { 10000000, "10" }, { UINT64_MAX, "+Inf" },
};

void durations_add(struct durations *d, uint64_t us, uint64_t count)
{
    uint32_t bucket = 0;
    while (us > bounds[bucket].us) bucket++;
    count_add(&d->counts[bucket], count);
    count_add(&d->sum_us, us * count);
}

void durations_merge(struct durations *sum, const struct durations *part)
{
    for (uint32_t i = 0; i < DURATION_BUCKETS; i++) count_add(&sum->counts[i], atomic_load(&part->counts[i]));
    count_add(&sum->sum_us, atomic_load(&part->sum_us));
}

void metric_header(struct buffer *out, const char *name, const char *type, const char *help)
{
    buffer_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

void metric_gauge(struct buffer *out, const char *name, uint64_t value, const char *help)
{
    metric_header(out, name, "gauge", help);
    buffer_printf(out, "%s %" PRIu64 "\n", name, value);
}

void metric_total(struct buffer *out, const char *name, uint64_t value, const char *help)
{
    metric_header(out, name, "counter", help);
    buffer_printf(out, "%s %" PRIu64 "\n", name, value);
}

void metric_durations(struct buffer *out, const char *name, const char *label, const struct durations *d)
{
    const char *open = *label ? "{" : "", *close = *label ? "}" : "", *comma = *label ? "," : "";
    uint64_t count = 0;
    for (uint32_t i = 0; i < DURATION_BUCKETS; i++) {
        count += atomic_load(&d->counts[i]);
        buffer_printf(out, "%s_bucket{%s%sle=\"%s\"} %" PRIu64 "\n", name, label, comma, bounds[i].seconds, count);
    }
    const uint64_t us = atomic_load(&d->sum_us);
    buffer_printf(out, "%s_sum%s%s%s %" PRIu64 ".%06" PRIu64 "\n", name, open, label, close, us / 1000000,
                  us % 1000000);
    buffer_printf(out, "%s_count%s%s%s %" PRIu64 "\n", name, open, label, close, count);
}
