/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/overlap_warning.h"

#include "command/meter/calendar.h"
#include "command/meter/meters.h"

#include <inttypes.h>

struct overlap {
    struct meter_sums *sums;
    struct meter_times floors; /* of one meter; if another's differ, its buckets are read */
    uint64_t count;
    const struct summed_meter *meter; /* of the first period, which follows */
    struct period_sum period;
};

static void ask_total(void *context, struct summed_meter *m)
{
    const struct overlap *o = context;
    const struct minute_sum *sums = (const void *)m->minutes.ptr;
    m->from_ms = METER_TIME_MAX;
    for (size_t i = 0; i < m->minutes.len / sizeof *sums; i++) {
        const uint64_t ms = sums[i].minute * MINUTE_MS;
        const struct bucket period = bucket_at(floors_finest(&o->floors, ms), ms);
        if (sums[i].kind == SUM_ADDED && bucket_start_ms(period) < m->from_ms) m->from_ms = bucket_start_ms(period);
        if (sums[i].kind == SUM_ADDED && bucket_end_ms(period) > m->to_ms) m->to_ms = bucket_end_ms(period);
    }
    meter_sums_ask_local_total(o->sums, m);
}

static void take_total(void *context, struct summed_meter *m)
{
    const struct minute_sum *sums = (const void *)m->minutes.ptr;
    decimal total = 0;
    for (size_t i = 0; i < m->minutes.len / sizeof *sums; i++)
        if (sums[i].minute >= m->from_ms / MINUTE_MS && sums[i].minute < m->to_ms / MINUTE_MS) total += sums[i].amount;
    m->is_pending = m->magnitude <= DECIMAL_MAX;
    m->is_pending &= !meter_sums_take_local_total(((struct overlap *)context)->sums, total);
    m->from_ms -= m->from_ms % DAY_MS; /* its own periods may be longer */
}

static void ask_periods(void *context, struct summed_meter *m)
{
    meter_sums_ask_periods(((struct overlap *)context)->sums, m);
}

/* An earlier run may or may not have recorded the omitted rows. */
static void take_periods(void *context, struct summed_meter *m)
{
    struct overlap *o = context;
    for (size_t i = 0, count = meter_sums_take_periods(o->sums, m); i < count; i++) {
        const struct period_sum *p = (const struct period_sum *)(void *)o->sums->periods.ptr + i;
        const decimal other = p->amounts[SUM_ON_NODE] - p->amounts[SUM_IN_FILE] - p->amounts[SUM_ADDED];
        if (!p->was_added || other == 0 || other == p->amounts[SUM_OMITTED] || o->count++ > 0) continue;
        o->meter = m;
        o->period = *p;
    }
}

static void print_warning(const struct overlap *o, const struct output *out, bool is_partial)
{
    struct sum_text rooms[2];
    const decimal *amounts = o->period.amounts;
    const struct bytes node = sum_format(amounts[SUM_ON_NODE], &rooms[0]),
                       file = sum_format(amounts[SUM_IN_FILE] + amounts[SUM_ADDED] + amounts[SUM_OMITTED], &rooms[1]);
    output_error(out,
                 "warning: rows without an id were added to %s%" PRIu64 " period%s that already had other amounts: "
                 "%.*s now has %.*s at %s, and the file has %.*s; this is expected if other files or clients record "
                 "into these meters; if the file corrects an earlier one, its rows now count twice, so load it again "
                 "with --replace, and in future use that or choose a column of stable ids with --id-column",
                 is_partial ? "at least " : "", o->count, output_plural(o->count), (int)o->meter->name.len,
                 (const char *)o->meter->name.ptr, (int)node.len, (const char *)node.ptr,
                 calendar_format((int64_t)o->period.start_ms, 0).text, (int)file.len, (const char *)file.ptr);
}

void overlap_warn(struct meter_sums *sums, const struct output *out)
{
    struct overlap o = { .sums = sums };
    const struct pipeline *node = &sums->sender->node;
    uint32_t next = 0;
    while (next < sums->count && !sums->items[next].is_pending) next++;
    if (sums->lacks_memory) pipeline_fail(&sums->sender->node, "%s", err_text(ERR_NOMEM));
    if (next < sums->count) {
        meter_sums_ask_floors(sums, &sums->items[next]);
        o.floors = meter_sums_take_floors(sums, &sums->items[next]);
    }
    while (meter_sums_exchange(sums, &next, ask_total, take_total, &o)) continue;
    for (next = 0; o.count == 0 && meter_sums_exchange(sums, &next, ask_periods, take_periods, &o);) continue;
    if (o.count > 0)
        print_warning(&o, out, next < sums->count);
    else if (node->failed && !sums->is_refused) /* the user may lack the permission to read */
        output_error(out, "warning: cannot check for rows that were loaded before: %s", node->failure.text);
}
