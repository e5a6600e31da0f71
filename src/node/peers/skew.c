/* SPDX-License-Identifier: Apache-2.0 */
/* skew: heartbeats carry the wall clock. A node's clock is off if more than half of its peers differ from it by over a
 * minute in the same direction. Keys then expire by the peers' time, because an increment under a clock that is hours
 * ahead would end a TTL on all nodes.
 *
 * After a jump of over a minute, the clock is not trusted until a peer has reported the time: it may have been
 * corrected or set wrong, or the machine slept and its monotonic clock stopped. After a smaller step back, time stands
 * still, so that no expired key returns (keyspace_set_clock).
 *
 * Two nodes cannot tell whose clock was wrong from the start, so both are cautious. A heartbeat that waited in the
 * socket of a stalled node carries an old time, so the verdict waits for a few more. */
#include "node/peers/skew.h"

#include "keyspace/change.h"
#include "node/context.h"

#include <stdlib.h>

#define SKEW_HEARTBEATS 3u
#define SKEW_BIT_TOP 52 /* bounds the binary search, in ms; above any real skew */
#define INDEFINITELY UINT64_MAX

struct skew {
    bool is_off;               /* TTLs are refused */
    uint64_t since_ms;         /* since when it has seemed off; 0: it does not */
    bool has_agreed;           /* with its peers, since the start or the last jump */
    int64_t corrected_lead_ms; /* the corrected wall time minus the monotonic time */
    uint64_t until_ms;         /* the correction applies until then; 0: it does not */
    uint64_t jumped_ms;        /* the last clock jump or pause; 0: none */
};

static uint32_t reporting_peers(const struct node *n)
{
    uint32_t count = 0;
    FOR_EACH_PEER (n, l) count += l->has_wall_clock;
    return count;
}

/* Whether more than half of the reporting peers are at least `ms` ahead (sign 1) or behind (sign -1). */
static bool most_are(const struct node *n, int64_t sign, int64_t ms)
{
    uint32_t reporting = 0, matching = 0;
    FOR_EACH_PEER (n, l) {
        if (!l->has_wall_clock) continue;
        int64_t ahead_ms = l->wall_lead_ms + (int64_t)n->now_ms - (int64_t)n->wall_ms;
        reporting++;
        matching += sign * ahead_ms >= ms;
    }
    return 2 * matching > reporting;
}

int64_t skew_ahead_ms(const struct node *n)
{
    if (n->skew->until_ms > 0 && reporting_peers(n) == 0)
        return (int64_t)n->wall_ms - (int64_t)n->now_ms - n->skew->corrected_lead_ms;
    int64_t sign = most_are(n, 1, 1) ? 1 : -1, ms = 0;
    int bits = 0; /* usually few */
    while (bits <= SKEW_BIT_TOP && most_are(n, sign, (int64_t)1 << bits)) bits++;
    for (int bit = bits - 1; bit >= 0; bit--) {
        if (most_are(n, sign, ms | (int64_t)1 << bit)) ms |= (int64_t)1 << bit;
    }
    return -sign * ms;
}

/* --- The effective time --- */

/* A node that has had clock reports keeps its old time until new ones arrive. Any other trusts the new time. */
static void jumped(struct node *n, uint64_t now_ms)
{
    struct skew *skew = n->skew;
    const uint32_t heartbeats = reporting_peers(n) > 0 ? SKEW_HEARTBEATS : 0;
    n->wake.tick_ms = 0; /* evaluate it in this step */
    skew->jumped_ms = now_ms;
    skew->has_agreed = false;
    FOR_EACH_LINK (n, l) l->has_wall_clock = false; /* until its next report */
    if (skew->until_ms > 0) return;
    skew->corrected_lead_ms = (int64_t)n->clock_ms - (int64_t)n->now_ms;
    skew->until_ms = now_ms + heartbeats * n->config.heartbeat_ms;
}

/* A heartbeat may predate the jump or pause, unless the link is newer or has answered a later heartbeat. */
static bool skew_is_old(const struct node *n, const struct peer_link *l)
{
    const uint64_t jumped_ms = n->skew->jumped_ms;
    return jumped_ms > 0 && l->opened_ms <= jumped_ms && l->answered_us / 1000 <= jumped_ms;
}

static void apply_correction(struct node *n, uint64_t now_ms)
{
    const struct skew *skew = n->skew;
    const int64_t corrected_ms = skew->corrected_lead_ms + (int64_t)now_ms;
    const int64_t offset_us = skew->until_ms > 0 ? (corrected_ms - (int64_t)n->wall_ms) * 1000 : 0;
    keyspace_correct_clock(n->keyspace, offset_us, now_ms * 1000);
    keyspace_set_clock(n->keyspace, n->wall_ms * 1000 + (uint64_t)offset_us);
}

void skew_update_clock(struct node *n, uint64_t now_ms, uint64_t wall_ms)
{
    const int64_t step_ms = (int64_t)(wall_ms - n->wall_ms) - (int64_t)(now_ms - n->now_ms);
    if (llabs(step_ms) > SKEW_MS_MAX) jumped(n, now_ms);
    n->wall_ms = wall_ms;
    apply_correction(n, now_ms);
    n->clock_ms = keyspace_clock_ms(n->keyspace);
}

/* --- The verdict --- */

/* Whether, just after a start, the first clock report is about to arrive. A running peer reports at once, so one whose
 * first dial has failed is not awaited. */
static bool awaits_first_report(struct node *n)
{
    bool is_imminent = false;
    FOR_EACH_LINK (n, l) {
        const struct contact *contact = l->dialled ? membership_contact_of(&n->members, l->id) : NULL;
        is_imminent |= l->stage == LINK_ESTABLISHED || (contact && contact->backoff.failures == 0);
    }
    return is_imminent && !n->ready && reporting_peers(n) == 0 && n->now_ms - n->started_ms < n->config.heartbeat_ms;
}

void skew_evaluate(struct node *n)
{
    struct skew *skew = n->skew;
    const uint32_t reporting = reporting_peers(n);
    const int64_t ahead_ms = skew_ahead_ms(n);
    /* A node without peers has no clock to disagree with. */
    const bool has_reference = reporting > 0 || (n->now_ms < skew->until_ms && membership_has_members(&n->members));
    const bool seems_off = has_reference && llabs(ahead_ms) > SKEW_MS_MAX;
    skew->has_agreed |= reporting > 0 && !seems_off;
    if (!seems_off)
        skew->until_ms = 0;
    else if (reporting > 1 || (reporting > 0 && skew->until_ms > 0))
        skew->until_ms = INDEFINITELY;
    const bool is_corrected = skew->until_ms > 0;
    skew->corrected_lead_ms = (int64_t)n->wall_ms - (int64_t)n->now_ms - ahead_ms;
    apply_correction(n, n->now_ms);
    /* A clock that has not jumped can fall behind while its machine is suspended, but cannot get ahead. */
    const bool is_sure = skew->has_agreed && !is_corrected && ahead_ms > 0;
    /* Briefly refusing TTLs does less harm than a wrong one, which would expire a counter on all nodes. */
    keyspace_refuse_ttls(n->keyspace, (seems_off && !is_sure) || awaits_first_report(n));
    if (!seems_off) skew->since_ms = 0;
    if (seems_off && skew->since_ms == 0) skew->since_ms = n->now_ms;
    bool is_off = seems_off && (skew->is_off || n->now_ms - skew->since_ms >= SKEW_HEARTBEATS * n->config.heartbeat_ms);
    if (is_off == skew->is_off) return;
    skew->is_off = is_off;
    node_notice(n, is_off ? NOTICE_CLOCK_OFF : NOTICE_CLOCK_RIGHT, n->name,
                (uint64_t)(ahead_ms < 0 ? -ahead_ms : ahead_ms) / 1000, ahead_ms < 0 ? "behind" : "ahead of");
    n->view_version++;
}

void skew_peer_time(struct node *n, struct peer_link *l, uint64_t wall_ms)
{
    if (skew_is_old(n, l)) return;
    const bool is_first = !l->has_wall_clock;
    l->has_wall_clock = true;
    l->wall_lead_ms = (int64_t)wall_ms - (int64_t)n->now_ms;
    if (is_first) skew_evaluate(n); /* before the peer's TTLs arrive */
}

void skew_paused(struct node *n, uint64_t now_ms)
{
    n->skew->jumped_ms = now_ms;
}

struct clock_status skew_status(const struct node *n)
{
    return (struct clock_status){ n->skew->is_off, n->skew->until_ms > 0, n->skew->jumped_ms };
}

const struct node_part skew_part = { .size = sizeof(struct skew) };
