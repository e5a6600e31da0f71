/* SPDX-License-Identifier: Apache-2.0 */
/* meter_sums: the amounts of a file by meter and minute, and the queries that compare them with a node's meters.
 *
 * A period is the finest bucket that the node retains for a time, whether or not the meter has that bucket yet.
 *
 * An `ask` function queues commands, and the `take` function of the same name reads their replies. An error reply fails
 * the pipeline. */
#ifndef QUIPU_CLI_METERS_METER_SUMS_H
#define QUIPU_CLI_METERS_METER_SUMS_H

#include "cli/meters/event_sender.h"
#include "node/meters.h"

enum sum_kind {
    SUM_IN_FILE,
    SUM_ADDED,   /* also in the file: rows without an id, which this run has recorded */
    SUM_OMITTED, /* by --skip or --from */
    SUM_ON_NODE,
    SUM_KINDS
};

struct minute_sum {
    decimal amount;
    uint64_t id_hash; /* as a meter remembers it; or 0, and the amount may be that of several rows */
    uint32_t minute;  /* since 1970 */
    enum sum_kind kind;
};

struct period_sum {
    decimal amounts[SUM_KINDS];
    uint64_t start_ms;
    bool was_added; /* it has rows of the kind SUM_ADDED */
};

struct summed_meter {
    struct buffer name, minutes; /* struct minute_sum, in any order */
    decimal magnitude;           /* the sum of the absolute amounts; beyond DECIMAL_MAX, rows are missing */
    decimal old_sum, new_sum;    /* of a replacement */
    uint64_t from_ms, to_ms;     /* the range to compare */
    bool is_pending, has_differed;
    bool is_overwritten; /* a replacement changes a period that had usage */
};

/* The caller sets the first group. */
struct meter_sums {
    struct event_sender *sender; /* has the connection */
    uint64_t seed;

    struct summed_meter *items;
    uint32_t count, capacity;
    struct seen by_name;
    struct buffer merged, periods; /* the latter has a struct period_sum for each period that was last compared */
    bool lacks_memory;
    bool is_refused; /* the pipeline has failed because of a meter or the user, so another node would fail too */
};

/* Finds or adds a meter, and may move the others. NULL without memory, which both note in `lacks_memory`. */
struct summed_meter *meter_sums_find(struct meter_sums *s, struct bytes name);
struct summed_meter *meter_sums_add(struct meter_sums *s, const struct event_row *row, enum sum_kind kind,
                                    uint64_t id_hash);
void meter_sums_sort(struct buffer *minutes);
void meter_sums_release(struct meter_sums *s);

/* Calls `ask` for a batch of the pending meters from *next on, and then `take` for each of them. False if no meter was
 * left, or if the pipeline has failed. */
typedef void meter_step(void *context, struct summed_meter *m);
MUST_USE bool meter_sums_exchange(struct meter_sums *s, uint32_t *next, meter_step *ask, meter_step *take,
                                  void *context);
/* Fails the pipeline because of this reply. `subject` names the meter or pattern. */
void meter_sums_reject(struct meter_sums *s, struct bytes subject, const redisReply *reply);
/* The next reply, as from pipeline_read; or NULL, also if it is rejected for its type. */
const redisReply *meter_sums_take(struct meter_sums *s, struct bytes subject, int type);

/* QUIPU.USAGE for the meter's range, and the total in its reply. */
void meter_sums_ask_usage(struct meter_sums *s, const struct summed_meter *m);
bool meter_sums_total_is(const redisReply *usage, decimal sum);
/* The same without waiting for the other members. False if the total differs or is unknown. */
void meter_sums_ask_local_total(struct meter_sums *s, const struct summed_meter *m);
MUST_USE bool meter_sums_take_local_total(struct meter_sums *s, decimal expected);
/* From when the node has each resolution. */
void meter_sums_ask_floors(struct meter_sums *s, const struct summed_meter *m);
struct meter_times meter_sums_take_floors(struct meter_sums *s, const struct summed_meter *m);
/* Fills s->periods with those in the meter's range for which the file or the node has an amount. Returns how many. */
void meter_sums_ask_periods(struct meter_sums *s, const struct summed_meter *m);
size_t meter_sums_take_periods(struct meter_sums *s, const struct summed_meter *m);

#endif
