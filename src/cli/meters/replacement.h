/* SPDX-License-Identifier: Apache-2.0 */
/* replacement: makes the sums of a file's meters in a range equal to the file's, by recording the differences.
 *
 *  (1) Nothing is written before the whole file, and the complete sums of all its meters, have been read.
 *  (2) The difference of a period is one event, with the id "replace:START:OLD:N". It is this run's Nth attempt to
 *      change the sum OLD. So of all runs that have read the same sum, one changes it, whatever their files hold and
 *      however late their events arrive. Nodes remember these ids: keep the format.
 *  (3) A meter is finished when a complete reading shows no difference. Until then the run records the differences
 *      again, which also passes the ids that were used when a period had the same sum before.
 *  (4) The meters then remember the ids of the file's rows, so that a plain load does not add them. */
#ifndef QUIPU_CLI_METERS_REPLACEMENT_H
#define QUIPU_CLI_METERS_REPLACEMENT_H

#include "cli/meters/meter_sums.h"

/* The caller sets the first group. */
struct replacement {
    const struct option_flags *flags;
    const struct event_columns *columns;
    struct output *out;
    struct meter_sums *sums;

    uint64_t from_ms, to_ms;
    uint64_t rows, rows_outside, first_line_outside;
    struct buffer differences; /* of the current round */
    struct seen attempts;      /* N of (2) */
    struct buffer template_glob;
    uint32_t round;
    uint32_t remembered; /* how many meters have finished (4) */
    uint32_t absent;     /* the meters that only match template_glob, and have usage */
    const struct summed_meter *first_absent;
    char incomplete[256]; /* why a sum is not complete; or empty */
    bool has_refusal;
};

/* These return false after a message. */
MUST_USE bool replacement_read_range(struct replacement *r);
MUST_USE bool replacement_add(struct replacement *r, const struct event_row *row);
MUST_USE bool replacement_run(struct replacement *r); /* takes over the sender's `conclude` */
void replacement_release(struct replacement *r);

#endif
