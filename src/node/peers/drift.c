/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/drift.h"

#include "node/context.h"
#include "node/peers/skew.h"

#include <stdlib.h>

#define SERIES_SAMPLES 3u
#define SERIES_MS 1500u
#define ROUNDING_MS 300     /* the best heartbeat of a series lacks up to twice this */
#define USUAL_DELAY_MS 750u /* rule (2): on a quick link, the bound is the time between two heartbeats */
#define WARN_MS 1650        /* the least that 2 s can measure as */
#define RECOVERED_MS 1000

struct drift {
    int64_t ahead_ms; /* 0: there is no warning */
    bool is_logged;
};

void drift_peer_time(struct node *n, struct peer_link *l, uint64_t wall_ms)
{
    struct drift_link *d = &l->drift;
    if (l->answered_us == 0) return;
    const uint64_t delay_ms = n->now_ms - lesser(l->answered_us / 1000, n->now_ms);
    const int64_t low_ms = (int64_t)wall_ms + ROUNDING_MS - (int64_t)n->now_ms;
    const int64_t high_ms = low_ms + (int64_t)(delay_ms - lesser(delay_ms, USUAL_DELAY_MS));
    if (d->samples == 0) d->began_ms = n->now_ms;
    if (d->samples == 0 || low_ms > d->series.low_ms) d->series.low_ms = low_ms;
    if (d->samples == 0 || high_ms < d->series.high_ms) d->series.high_ms = high_ms;
    if (++d->samples < SERIES_SAMPLES || n->now_ms - d->began_ms < SERIES_MS) return;
    d->measured = d->series;
    if (d->measured.high_ms < d->measured.low_ms) d->measured.high_ms = d->measured.low_ms; /* rule (1) */
    d->is_measured = true;
    d->samples = 0;
}

/* The least by which this node's clock is ahead of most peers' (sign 1) or behind them (sign -1), if that is at least
 * ms_min. Otherwise 0. */
static int64_t distance_ms(const struct node *n, int64_t sign, int64_t ms_min)
{
    const int64_t own_ms = (int64_t)n->wall_ms - (int64_t)n->now_ms;
    uint32_t peers = 0, distant = 0;
    int64_t least_ms = INT64_MAX;
    FOR_EACH_PEER (n, l) {
        const int64_t ms = sign > 0 ? own_ms - l->drift.measured.high_ms : l->drift.measured.low_ms - own_ms;
        peers++;
        if (!l->drift.is_measured || ms < ms_min) continue;
        distant++;
        if (ms < least_ms) least_ms = ms;
    }
    return 2 * distant > peers ? least_ms : 0;
}

/* A warning outlasts the loss of the links, until new ones have been measured. */
static bool lacks_measurements(const struct node *n)
{
    uint32_t peers = 0, measured = 0;
    FOR_EACH_PEER (n, l) {
        peers++;
        measured += l->drift.is_measured;
    }
    return 2 * measured <= peers && membership_has_members(&n->members);
}

void drift_evaluate(struct node *n)
{
    struct drift *d = n->drift;
    if (lacks_measurements(n)) return;
    const int64_t before_ms = d->ahead_ms, ms_min = before_ms != 0 ? RECOVERED_MS : WARN_MS;
    d->ahead_ms = distance_ms(n, 1, ms_min) - distance_ms(n, -1, ms_min);
    n->view_version += (d->ahead_ms != 0) != (before_ms != 0);
    const bool was_logged = d->is_logged;
    if (llabs(d->ahead_ms) > SKEW_MS_MAX + 1000) return; /* skew.c reports that */
    d->is_logged = d->ahead_ms != 0;
    if (d->is_logged == was_logged) return;
    node_notice(n, d->ahead_ms != 0 ? NOTICE_CLOCK_SKEWED : NOTICE_CLOCK_ALIGNED, n->name,
                (uint64_t)(llabs(d->ahead_ms) + 500) / 1000, d->ahead_ms < 0 ? "behind" : "ahead of");
}

int64_t drift_ahead_ms(const struct node *n)
{
    return n->drift->ahead_ms;
}

const struct node_part drift_part = { .size = sizeof(struct drift) };
