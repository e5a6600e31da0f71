/* SPDX-License-Identifier: Apache-2.0 */
#include "node/context.h"

void action_release(struct action *a)
{
    switch (a->kind) {
    case ACTION_APPEND:
    case ACTION_SNAPSHOT:
        for (uint32_t i = 0; i < a->as.append.count; i++) shared_drop(a->as.append.records[i].bytes);
        mem_free(a->as.append.records);
        a->as.append.records = NULL;
        a->as.append.count = 0;
        break;
    case ACTION_SEND:
        shared_drop(a->as.link.bytes);
        a->as.link.bytes = NULL;
        break;
    case ACTION_ADMIN_REPLY:
        shared_drop(a->as.admin_reply.answers);
        a->as.admin_reply.answers = NULL;
        break;
    case ACTION_ROTATE:
    case ACTION_CONNECT:
    case ACTION_CLOSE:
    case ACTION_PAUSE:
    case ACTION_RESUME:
    case ACTION_NOTICE:
    case ACTION_ACKED:
    case ACTION_STOPPED:
        break;
    }
}

void actions_clear(struct actions *a)
{
    for (uint32_t i = 0; i < a->count; i++) action_release(&a->items[i]);
    a->count = 0;
}

void actions_release(struct actions *a)
{
    actions_clear(a);
    mem_free(a->items);
    *a = (struct actions){ 0 };
}

void node_fail(struct node *n, enum err err)
{
    REQUIRE(err == ERR_OK || err == ERR_NOMEM);
    if (err == ERR_NOMEM) n->failed = true;
}

void *node_grow(struct node *n, void *items, uint32_t count, uint32_t *cap, size_t item_size)
{
    if (count < *cap || mem_reserve(&items, cap, count < 8 ? 8 : count + 1, item_size) == ERR_OK) return items;
    n->failed = true;
    return NULL;
}

/* The action is uninitialized. NULL if the node has failed. */
static struct action *action_add(struct node *n)
{
    struct actions *list = n->actions;
    struct action *items = node_grow(n, list->items, list->count, &list->cap, sizeof *items);
    if (!items) return NULL;
    list->items = items;
    return &items[list->count++];
}

struct action *node_act(struct node *n, enum action_kind kind)
{
    struct action *a = action_add(n);
    if (!a) return NULL;
    memset(a, 0, sizeof *a);
    a->kind = kind;
    return a;
}

struct action *node_admin_reply(struct node *n, uint64_t ticket, enum admin_result result)
{
    struct action *a = node_act(n, ACTION_ADMIN_REPLY);
    if (!a) return NULL;
    a->as.admin_reply.ticket = ticket;
    a->as.admin_reply.result = result;
    return a;
}

void text_copy(char *into, size_t cap, const char *text)
{
    size_t len = text ? strlen(text) : 0;
    if (len >= cap) len = cap - 1;
    if (len > 0) memcpy(into, text, len);
    into[len] = '\0';
}

void node_notice(struct node *n, enum notice_kind kind, const char *node, uint64_t number, const char *detail)
{
    struct action *a = node_act(n, ACTION_NOTICE);
    if (!a) return;
    a->as.notice.kind = kind;
    a->as.notice.number = number;
    text_copy(a->as.notice.node, sizeof a->as.notice.node, node);
    text_copy(a->as.notice.detail, sizeof a->as.notice.detail, detail);
}

void node_send(struct node *n, struct peer_link *l, struct shared *frame)
{
    if (!frame) {
        n->failed = true;
        return;
    }
    l->watch.bytes_out += frame->len;
    if (link_is_tunnel(l) && l->stage != LINK_CLOSING) {
        buffer_bytes(&l->tunnel.output, bytes_of(frame->ptr, frame->len));
        n->failed |= l->tunnel.output.failed;
        l->outstanding = l->tunnel.output.len;
    }
    struct action *a = l->stage == LINK_CLOSING || link_is_tunnel(l) ? NULL : action_add(n);
    if (!a) {
        shared_drop(frame);
        return;
    }
    a->kind = ACTION_SEND; /* no memset: an action's text buffers are slow to clear */
    a->as.link.link = l->id;
    a->as.link.bytes = frame;
    l->outstanding += frame->len;
    stats_add(n->stats, STAT_peer_bytes_out, frame->len);
}

bool node_may_answer(const struct peer_link *l)
{
    return l->outstanding < LINK_ANSWERS_BYTES_MAX;
}

void node_send_body(struct node *n, struct peer_link *l, enum frame_kind kind, struct buffer *body)
{
    if (buffer_end(body) != ERR_OK)
        n->failed = true;
    else
        node_send(n, l, frame_new(kind, buffer_view(body)));
    buffer_release(body);
}

uint64_t node_view_version(const struct node *n)
{
    return n->view_version + n->members.version;
}
