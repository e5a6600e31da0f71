/* SPDX-License-Identifier: Apache-2.0 */
#include "node/meters/event_status.h"

#include "node/context.h"

struct event_status {
    uint64_t awaited_seq;
    bool has_unreplicated;
};

bool event_status_set(struct node *n, uint64_t awaited_seq, bool has_unreplicated)
{
    struct event_status *s = n->event_status;
    const bool has_new_options = s->has_unreplicated != has_unreplicated;
    if (awaited_seq > s->awaited_seq) n->wake.pump_ms = 0;
    *s = (struct event_status){ awaited_seq, has_unreplicated };
    return has_new_options;
}

uint64_t event_status_awaited_seq(const struct node *n, const struct peer_link *l)
{
    const uint64_t seq = n->event_status->awaited_seq;
    return seq > 0 && region_includes(&n->members.members[l->member]) ? seq : 0;
}

uint64_t event_status_options(const struct node *n)
{
    return n->event_status->has_unreplicated ? OPTION_UNREPLICATED_EVENTS : 0;
}

const struct node_part event_status_part = { .size = sizeof(struct event_status) };
