/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/removal.h"

#include "cluster/quorum.h"
#include "node/context.h"
#include "node/peers/roster.h"

static void ask_peers(struct node *n, struct member *m)
{
    m->removal.asked_ms = n->now_ms;
    m->removal.asked_us = n->now_us;
    FOR_EACH_PEER (n, l) node_send(n, l, frame_new(FRAME_ASK, bytes_of_text(m->name)));
}

/* Links are ordered, so a peer that has answered a later heartbeat has answered the question. A "yes" would have reset
 * the timer (membership_vouch). */
static void count_answers(struct node *n, uint32_t member)
{
    struct member *m = &n->members.members[member];
    uint32_t answers = 0;
    bool has_asked_all = true;
    FOR_EACH_PEER (n, l) {
        if (l->answered_us <= m->removal.asked_us) return;
        has_asked_all &= l->established_ms < m->removal.asked_ms;
        answers++;
    }
    if (has_asked_all && quorum_is_majority(&n->members, answers))
        roster_forget(n, member, "--forget-after-ms");
    else
        ask_peers(n, m);
}

void removal_step(struct node *n)
{
    if (n->members.forget_after_ms == 0) return;
    const bool may_forget = readiness_has_majority(n) && !n->stopping && !n->journal_full;
    for (uint32_t i = 0; i < n->members.members_count; i++) {
        struct member *m = &n->members.members[i];
        if (!may_forget || m->state != MEMBER_DOWN)
            m->removal = (struct removal_timer){ 0 };
        else if (m->removal.began_ms == 0)
            m->removal.began_ms = n->now_ms;
        else if (m->removal.asked_ms > 0)
            count_answers(n, i);
        else if (n->now_ms - m->removal.began_ms >= n->members.forget_after_ms)
            ask_peers(n, m);
    }
}
