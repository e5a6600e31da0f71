/* SPDX-License-Identifier: Apache-2.0 */
#include "node/scripts/sharing.h"

#include "node/context.h"
#include "node/scripts/cache.h"

#define STARTUP_MS 3000u /* for this long, requests also wait for unconnected peers */

struct waiter {
    uint64_t ticket, round, deadline_ms;
};

struct sharing {
    struct script_cache *cache; /* NULL: this node takes no part */
    uint64_t round;
    struct buffer waiters; /* admin requests, oldest first */
};

void node_share_scripts(struct node *n, struct script_cache *cache)
{
    n->sharing->cache = cache;
    n->sharing->round = 1;
}

bool sharing_is_enabled(const struct node *n)
{
    return n->sharing->cache != NULL;
}

static bool shares(const struct node *n, const struct peer_link *l)
{
    return n->sharing->cache && l->stage == LINK_ESTABLISHED && l->options & OPTION_SCRIPTS;
}

static void send_round(struct node *n, struct peer_link *l, enum script_message message, uint64_t round)
{
    struct buffer body = { 0 };
    buffer_u8(&body, (uint8_t)message);
    buffer_u64(&body, round);
    node_send_body(n, l, FRAME_SCRIPTS, &body);
}

/* False if the link's send window filled up first. */
static bool send_sources(struct node *n, struct peer_link *l)
{
    while (l->outstanding < LINK_WINDOW_BYTES) {
        struct buffer body = { 0 };
        buffer_u8(&body, SCRIPTS_SOURCE);
        if (!script_cache_next(n->sharing->cache, &l->scripts.cursor, &body)) {
            buffer_release(&body);
            return true;
        }
        node_send_body(n, l, FRAME_SCRIPTS, &body);
    }
    return false;
}

void sharing_send(struct node *n, struct peer_link *l)
{
    struct script_link *link = &l->scripts;
    const bool is_request_due = link->requested < n->sharing->round;
    if (!(is_request_due || link->reply_due) || !shares(n, l) || !send_sources(n, l)) return;
    if (is_request_due) send_round(n, l, SCRIPTS_REQUEST, n->sharing->round);
    if (link->reply_due) send_round(n, l, SCRIPTS_REPLY, link->reply_due);
    link->requested = n->sharing->round;
    link->reply_due = 0;
}

/* These two return false for a malformed message. */

static bool receive_source(struct node *n, struct reader *r)
{
    const struct script_id *id = (const struct script_id *)reader_take(r, sizeof *id);
    if (!id || reader_left(r) > SCRIPT_BYTES_MAX) return false;
    const enum err err = script_cache_put(n->sharing->cache, id, reader_bytes(r, reader_left(r)), true);
    if (err != ERR_EXISTS) node_fail(n, err);
    return true;
}

static bool receive(struct node *n, struct script_link *link, struct reader *r)
{
    const uint8_t message = reader_u8(r);
    if (message == SCRIPTS_SOURCE) return receive_source(n, r);
    const uint64_t round = reader_u64(r);
    if (reader_end(r) != ERR_OK) return false;
    switch (message) {
    case SCRIPTS_REQUEST:
        link->reply_due = round;
        return true;
    case SCRIPTS_REPLY:
        link->replied = round;
        link->is_late = false;
        return true;
    case SCRIPTS_FLUSH:
        script_cache_flush(n->sharing->cache);
        return true;
    default:
        return false;
    }
}

void sharing_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader r = reader_of(body);
    if (!n->sharing->cache || !receive(n, &l->scripts, &r)) link_broken(n, l, "malformed script message");
}

void sharing_request(struct node *n, const struct event *event)
{
    const struct waiter waiter = { event->as.admin.ticket, ++n->sharing->round,
                                   n->now_ms + timeout_ms(n, TIMEOUT_REPLY) };
    buffer_bytes(&n->sharing->waiters, bytes_of(&waiter, sizeof waiter));
    node_fail(n, buffer_end(&n->sharing->waiters));
    if (event->as.admin.kind != ADMIN_FLUSH_SCRIPTS) return;
    FOR_EACH_LINK (n, l) {
        if (shares(n, l)) send_round(n, l, SCRIPTS_FLUSH, waiter.round);
    }
}

static bool has_ended(struct node *n, const struct waiter *waiter)
{
    const bool is_overdue = n->stopping || n->now_ms >= waiter->deadline_ms;
    const bool is_starting = n->now_ms - n->started_ms < STARTUP_MS;
    bool waits = is_starting && (!n->ready || membership_has_unlinked(&n->members));
    FOR_EACH_LINK (n, l) {
        waits |= is_starting && l->stage == LINK_ESTABLISHED && !l->digest.received_full; /* its options are unknown */
        if (!shares(n, l) || l->scripts.is_late || l->scripts.replied >= waiter->round) continue;
        l->scripts.is_late = is_overdue;
        waits = true;
    }
    return is_overdue || !waits;
}

void sharing_step(struct node *n)
{
    struct buffer *waiters = &n->sharing->waiters;
    size_t done = 0;
    for (struct waiter waiter; done < waiters->len; done += sizeof waiter) {
        memcpy(&waiter, waiters->ptr + done, sizeof waiter);
        if (!has_ended(n, &waiter) || !node_admin_reply(n, waiter.ticket, ADMIN_RESULT_DONE)) break;
    }
    if (done > 0) buffer_drop(waiters, done);
}

uint64_t sharing_deadline_ms(const struct node *n)
{
    struct waiter oldest;
    if (n->sharing->waiters.len == 0) return UINT64_MAX;
    memcpy(&oldest, n->sharing->waiters.ptr, sizeof oldest);
    return oldest.deadline_ms;
}

static void release(struct node *n)
{
    buffer_release(&n->sharing->waiters);
}

const struct node_part sharing_part = { .size = sizeof(struct sharing), .release = release };
