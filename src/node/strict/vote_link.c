/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/vote_link.h"

#include "node/context.h"

#define BALLOT_MAX (UINT64_MAX / 2) /* so that ballots cannot overflow */

static struct buffer begin_message(enum vote_message kind, struct vote_id id, uint64_t other_ballot)
{
    struct buffer body = { 0 };
    buffer_u8(&body, (uint8_t)kind);
    buffer_u64(&body, id.electorate);
    buffer_u64(&body, id.ballot);
    buffer_u64(&body, other_ballot);
    return body;
}

void vote_link_ask(struct node *n, struct peer_link *l, const struct vote_request *request)
{
    struct vote_link *link = &l->votes;
    const bool is_asked = link->asked.electorate == request->id.electorate && link->asked.ballot == request->id.ballot;
    if (is_asked || !(l->options & OPTION_STRICT) || !node_may_answer(l)) return;
    link->asked = request->id;
    link->reply = VOTE_NONE;
    struct buffer body = begin_message(VOTE_REQUEST, request->id, request->follows);
    frontier_write(n, &request->before, &body);
    frontier_write(n, &request->after, &body);
    node_send_body(n, l, FRAME_VOTE, &body);
    if (n->own >= request->after.count) return;
    link->awaited_seq = request->after.positions[n->own].known;
    n->wake.pump_ms = 0;
}

void vote_link_reply(struct node *n, struct peer_link *l, enum vote_message reply, uint64_t promised,
                     const struct frontier *floor)
{
    struct buffer body = begin_message(reply, l->votes.request.id, promised);
    if (reply != VOTE_ACCEPT) frontier_write(n, floor, &body);
    node_send_body(n, l, FRAME_VOTE, &body);
}

enum vote_message vote_link_receive(struct node *n, struct peer_link *l, struct bytes body, uint64_t *ret_ballot)
{
    struct vote_link *link = &l->votes;
    struct vote_id id;
    struct reader r = reader_of(body);
    const enum vote_message kind = reader_u8(&r);
    id.electorate = reader_u64(&r);
    id.ballot = reader_u64(&r);
    const uint64_t other_ballot = reader_u64(&r);
    bool is_valid = kind >= VOTE_REQUEST && kind <= VOTE_UNENROLLED && (id.ballot | other_ballot) <= BALLOT_MAX;
    if (is_valid && kind == VOTE_REQUEST)
        is_valid = frontier_read(n, &r, &link->request.before) && frontier_read(n, &r, &link->request.after);
    else if (is_valid && kind != VOTE_ACCEPT)
        is_valid = frontier_read(n, &r, &link->floor);
    if (!is_valid || reader_end(&r) != ERR_OK) {
        link_broken(n, l, "malformed vote message");
        return VOTE_NONE;
    }
    if (kind == VOTE_REQUEST) {
        link->request.id = id;
        link->request.follows = other_ballot;
        link->received_ms = n->now_ms;
        link->verdict = VOTE_NONE;
        link->was_told_unenrolled = false;
    } else if (id.electorate == link->asked.electorate && id.ballot == link->asked.ballot) {
        link->reply = kind;
    }
    if (kind >= VOTE_REFUSE && link->refused_ms == 0) link->refused_ms = n->now_ms;
    *ret_ballot = kind == VOTE_REQUEST ? id.ballot : other_ballot;
    return kind;
}
