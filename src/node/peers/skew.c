/* SPDX-License-Identifier: Apache-2.0 */
/* skew: heartbeats tell the wall clock, and most peers decide: a clock is off when more than half of them are over a
 * minute on the same side of it. Then deadlines are judged by their time: an increment by a clock that is hours ahead
 * would end a window on all nodes.
 *
 * A clock that jumps by over a minute while the node runs is not believed before a peer has told the time since: it may
 * have been set right, or wrong, or the machine was asleep and its monotonic clock with it. While one is set
 * back by less the time stands still, so that no window begins again (keyspace_set_clock).
 *
 * With one peer nobody can tell whose clock was wrong from the start, and both are careful. A heartbeat can lie in a
 * socket while its reader stands still, and then tells an old time; so the verdict waits for a few more. */
#include "node/peers/skew.h"

#include "keyspace/change.h"
#include "node/context.h"

#include <stdlib.h>

#define SKEW_HEARTBEATS 3u
#define SKEW_BIT_TOP 52 /* of the milliseconds looked through; more than a clock can be off */
#define FOR_GOOD UINT64_MAX

struct skew {
    bool is_off;        /* deadlines are refused */
    uint64_t since_ms;  /* that it has looked so; 0: it does not */
    bool has_agreed;    /* with its peers, since the start and since it jumped */
    int64_t right_ms;   /* this, plus the node's monotonic time, is the time of day, */
    uint64_t until_ms;  /* ... and holds instead of the clock's until then. 0: it does not */
    uint64_t jumped_ms; /* when the clock did, or this node stood still, last; 0: never */
};

static uint32_t telling(const struct node *n)
{
    uint32_t count = 0;
    FOR_EACH_PEER (n, l) count += l->tells_wall;
    return count;
}

/* More than half of the peers that tell have a clock which is at least so far ahead (sign 1) or behind (sign -1). */
static bool most_are(const struct node *n, int64_t sign, int64_t ms)
{
    uint32_t tell = 0, are = 0;
    FOR_EACH_PEER (n, l) {
        if (!l->tells_wall) continue;
        int64_t ahead_ms = l->wall_lead_ms + (int64_t)n->now_ms - (int64_t)n->wall_ms;
        tell++;
        are += sign * ahead_ms >= ms;
    }
    return 2 * are > tell;
}

int64_t skew_ahead_ms(const struct node *n)
{
    if (n->skew->until_ms > 0 && telling(n) == 0) return (int64_t)n->wall_ms - (int64_t)n->now_ms - n->skew->right_ms;
    int64_t sign = most_are(n, 1, 1) ? 1 : -1, ms = 0;
    int bits = 0; /* few, as a rule */
    while (bits <= SKEW_BIT_TOP && most_are(n, sign, (int64_t)1 << bits)) bits++;
    for (int bit = bits - 1; bit >= 0; bit--) {
        if (most_are(n, sign, ms | (int64_t)1 << bit)) ms |= (int64_t)1 << bit;
    }
    return -sign * ms;
}

/* --- The time that holds --- */

/* Who had heard somebody waits for what that says now; else it was set right, for all that is known. */
static void jumped(struct node *n, uint64_t now_ms)
{
    struct skew *skew = n->skew;
    const uint32_t heartbeats = telling(n) > 0 ? SKEW_HEARTBEATS : 0;
    n->wake.tick_ms = 0; /* it is judged in this step */
    skew->jumped_ms = now_ms;
    skew->has_agreed = false;
    FOR_EACH_LINK (n, l) l->tells_wall = false; /* until it tells anew */
    if (skew->until_ms > 0) return;
    skew->right_ms = (int64_t)n->clock_ms - (int64_t)n->now_ms;
    skew->until_ms = now_ms + heartbeats * n->config.heartbeat_ms;
}

/* What comes on the link may have been sent before this node slept, unless the link was opened since then, or has
 * answered a later heartbeat. */
static bool skew_is_old(const struct node *n, const struct peer_link *l)
{
    const uint64_t jumped_ms = n->skew->jumped_ms;
    return jumped_ms > 0 && l->opened_ms <= jumped_ms && l->answered_us / 1000 <= jumped_ms;
}

static void time_holds(struct node *n, uint64_t now_ms)
{
    const struct skew *skew = n->skew;
    const int64_t right_ms = skew->right_ms + (int64_t)now_ms;
    const int64_t offset_us = skew->until_ms > 0 ? (right_ms - (int64_t)n->wall_ms) * 1000 : 0;
    keyspace_correct_clock(n->keyspace, offset_us, now_ms * 1000);
    keyspace_set_clock(n->keyspace, n->wall_ms * 1000 + (uint64_t)offset_us);
}

void skew_tell(struct node *n, uint64_t now_ms, uint64_t wall_ms)
{
    const int64_t step_ms = (int64_t)(wall_ms - n->wall_ms) - (int64_t)(now_ms - n->now_ms);
    if (llabs(step_ms) > SKEW_MS_MAX) jumped(n, now_ms);
    n->wall_ms = wall_ms;
    time_holds(n, now_ms);
    n->clock_ms = keyspace_clock_ms(n->keyspace);
}

/* --- The verdict --- */

/* After a start: somebody is about to tell the time, and nobody has. Who is there does so at once; who did not answer
 * the first time is not waited for. */
static bool is_to_hear_time(struct node *n)
{
    bool is_about_to = false;
    FOR_EACH_LINK (n, l) {
        const struct contact *contact = l->dialled ? membership_contact_of(&n->members, l->id) : NULL;
        is_about_to |= l->stage == LINK_TALKING || (contact && contact->backoff.failures == 0);
    }
    return is_about_to && !n->ready && telling(n) == 0 && n->now_ms - n->started_ms < n->config.heartbeat_ms;
}

void skew_judge(struct node *n)
{
    struct skew *skew = n->skew;
    const uint32_t tell = telling(n);
    const int64_t ahead_ms = skew_ahead_ms(n);
    /* Who is left alone has nobody to disagree with. */
    const bool is_told = tell > 0 || (n->now_ms < skew->until_ms && membership_has_members(&n->members));
    const bool seems_off = is_told && llabs(ahead_ms) > SKEW_MS_MAX;
    skew->has_agreed |= tell > 0 && !seems_off;
    if (!seems_off)
        skew->until_ms = 0;
    else if (tell > 1 || (tell > 0 && skew->until_ms > 0))
        skew->until_ms = FOR_GOOD;
    const bool is_held = skew->until_ms > 0;
    skew->right_ms = (int64_t)n->wall_ms - (int64_t)n->now_ms - ahead_ms;
    time_holds(n, n->now_ms);
    /* A clock that did not jump may have stood still with its machine, and be behind, but it did not get ahead. */
    const bool is_sure = skew->has_agreed && !is_held && ahead_ms > 0;
    /* To set none for a moment does less harm than one that is wrong, which ends a counter on all nodes. */
    keyspace_refuse_ttls(n->keyspace, (seems_off && !is_sure) || is_to_hear_time(n));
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
    const bool is_first = !l->tells_wall;
    l->tells_wall = true;
    l->wall_lead_ms = (int64_t)wall_ms - (int64_t)n->now_ms;
    if (is_first) skew_judge(n); /* before the deadlines come that it knows of */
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
