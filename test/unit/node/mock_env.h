/* SPDX-License-Identifier: Apache-2.0 */
/* One real node in a mock environment: the test scripts the links, and disk writes complete at once. It does not need
 * cmocka, so fuzz targets can use it. It allocates with malloc, so injected failures hit only the node. */
#ifndef QUIPU_TEST_UNIT_NODE_MOCK_ENV_H
#define QUIPU_TEST_UNIT_NODE_MOCK_ENV_H

#include "cluster/frame.h"
#include "cluster/message.h"
#include "node/node.h"

#include <stdlib.h>

#define MOCK_LINKS_MAX 300u

struct mock_link {
    link_id id;            /* 0 once EVENT_LINK_DOWN was delivered */
    bool closing, stalled; /* stalled: the other end does not read */
    uint8_t *sent;
    struct buffer expanded;        /* the last compressed block that the test has read */
    size_t len, cap, read, unread; /* of `sent`; read: parsed by the test; unread: not yet reported as sent */
};

struct mock_env {
    struct node *node;
    struct stats stats;
    uint64_t now_ms, appended, done, records, append_of[256]; /* per record kind, the last append that contained one */
    link_id link_last;
    struct mock_link links[MOCK_LINKS_MAX];
    bool keeps_closed; /* otherwise new links reuse the slots of closed ones */
    uint32_t links_count, dials, requests_done, acks, notices[NOTICE_COUNT];
    struct notice last[NOTICE_COUNT];
    struct action request, ack; /* the last ones completed */
    uint8_t answers[64];        /* the replies to that admin request */
    size_t answers_len;
    char dialled[ADDRESS_BYTES_MAX];
};

static inline struct mock_link *mock_link(struct mock_env *w, link_id id)
{
    for (uint32_t i = 0; i < w->links_count; i++) {
        if (w->links[i].id == id) return &w->links[i];
    }
    return NULL;
}

static inline struct mock_link *mock_link_new(struct mock_env *w, link_id id)
{
    struct mock_link *l = w->keeps_closed ? NULL : mock_link(w, 0);
    REQUIRE(l || w->links_count < MOCK_LINKS_MAX);
    if (!l) l = &w->links[w->links_count++];
    free(l->sent);
    buffer_release(&l->expanded);
    *l = (struct mock_link){ .id = id };
    return l;
}

static inline void mock_record_sent(struct mock_link *l, const struct shared *bytes)
{
    if (l->len + bytes->len > l->cap) {
        l->cap = 2 * (l->len + bytes->len);
        l->sent = realloc(l->sent, l->cap);
        REQUIRE(l->sent);
    }
    memcpy(l->sent + l->len, bytes->ptr, bytes->len);
    l->len += bytes->len;
    l->unread += bytes->len;
}

static inline void mock_execute(struct mock_env *w, const struct action *a)
{
    struct mock_link *l = a->kind == ACTION_SEND || a->kind == ACTION_CLOSE ? mock_link(w, a->as.link.link) : NULL;
    if (a->kind == ACTION_ACKED && ++w->acks > 0) w->ack = *a;
    if (a->kind == ACTION_APPEND) {
        REQUIRE(a->as.append.number == w->appended + 1);
        w->appended++;
        w->records += a->as.append.count;
        for (uint32_t i = 0; i < a->as.append.count; i++) w->append_of[a->as.append.records[i].kind] = w->appended;
    } else if (a->kind == ACTION_CONNECT) {
        w->dials++;
        mock_link_new(w, a->as.link.link);
        memcpy(w->dialled, a->as.link.address, sizeof w->dialled);
    } else if (a->kind == ACTION_SEND) {
        REQUIRE(l && !l->closing);
        mock_record_sent(l, a->as.link.bytes);
    } else if (a->kind == ACTION_CLOSE) {
        REQUIRE(l && !l->closing);
        l->closing = true;
    } else if (a->kind == ACTION_ADMIN_REPLY) {
        w->requests_done++;
        w->request = *a;
        const struct shared *answers = a->as.admin_reply.answers;
        w->answers_len = answers ? answers->len : 0;
        REQUIRE(w->answers_len <= sizeof w->answers);
        if (answers) memcpy(w->answers, answers->ptr, answers->len);
    } else if (a->kind == ACTION_NOTICE) {
        w->notices[a->as.notice.kind]++;
        w->last[a->as.notice.kind] = a->as.notice;
    }
}

static inline enum err mock_execute_all(struct mock_env *w, struct actions *actions, enum err err)
{
    for (uint32_t i = 0; err == ERR_OK && i < actions->count; i++) mock_execute(w, &actions->items[i]);
    actions_release(actions);
    return err;
}

static inline enum err mock_step(struct mock_env *w, struct event event)
{
    struct actions actions = { 0 };
    event.now_ms = w->now_ms;
    event.now_us = w->now_ms * 1000;
    event.wall_ms = 1700000000000u + w->now_ms;
    enum err err = node_step(w->node, &event, &actions);
    return mock_execute_all(w, &actions, err);
}

/* Returns the link's next automatic event, or false if it has none. */
static inline bool mock_link_event(struct mock_link *l, struct event *ret_event)
{
    *ret_event = (struct event){ .as.link.link = l->id };
    if (l->id == 0) return false;
    if (l->closing) {
        ret_event->kind = EVENT_LINK_DOWN;
        l->id = 0;
        return true;
    }
    ret_event->kind = EVENT_LINK_SENT;
    ret_event->as.link.sent = l->unread;
    if (l->stalled || l->unread == 0) return false;
    l->unread = 0;
    return true;
}

/* Delivers the event and all its consequences: appends are synced, sends complete, and closed links go down. */
static inline enum err mock_event(struct mock_env *w, struct event event)
{
    enum err err = mock_step(w, event);
    for (bool quiet = false; err == ERR_OK && !quiet;) {
        quiet = w->done == w->appended;
        for (; err == ERR_OK && w->done < w->appended; w->done++) {
            err = mock_step(w, (struct event){ .kind = EVENT_WRITTEN, .as.done.append = w->done + 1 });
            if (err != ERR_OK) break;
            err = mock_step(w, (struct event){ .kind = EVENT_SYNCED, .as.done.append = w->done + 1 });
        }
        for (uint32_t i = 0; err == ERR_OK && i < w->links_count; i++) {
            struct event more;
            if (!mock_link_event(&w->links[i], &more)) continue;
            quiet = false;
            err = mock_step(w, more);
        }
    }
    return err;
}

#endif
