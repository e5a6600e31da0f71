/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/clients.h"

#define VISITS_MAX 64u

/* IDs increase, but connections of different workers may register out of order. */
void clients_add(struct clients *all, struct client *c)
{
    spinlock_take(&all->lock);
    struct client *before = TAILQ_LAST(&all->list, client_queue);
    while (before && before->peer->id > c->peer->id) before = TAILQ_PREV(before, client_queue, entry);
    if (before)
        TAILQ_INSERT_AFTER(&all->list, before, c, entry);
    else
        TAILQ_INSERT_HEAD(&all->list, c, entry);
    spinlock_give(&all->lock);
    c->is_listed = true;
}

void clients_remove(struct clients *all, struct client *c)
{
    client_block(all, c, false);
    if (c->is_listed) {
        spinlock_take(&all->lock);
        TAILQ_REMOVE(&all->list, c, entry);
        spinlock_give(&all->lock);
    }
    buffer_release(&c->labels.name);
    buffer_release(&c->labels.library);
    buffer_release(&c->labels.library_version);
}

void client_block(struct clients *all, struct client *c, bool is_blocked)
{
    if (c->is_blocked == is_blocked) return;
    c->is_blocked = is_blocked;
    atomic_fetch_add_explicit(&all->blocked, is_blocked ? 1u : -1u, memory_order_relaxed);
}

void clients_replace_label(struct clients *all, struct buffer *text, struct buffer *replacement)
{
    spinlock_take(&all->lock);
    const struct buffer old = *text;
    *text = *replacement;
    spinlock_give(&all->lock);
    *replacement = old;
    buffer_release(replacement);
}

bool clients_visit(struct clients *all, uint64_t *id_last, clients_visitor *visitor, void *context)
{
    spinlock_take(&all->lock);
    struct client *c = TAILQ_FIRST(&all->list);
    while (c && c->peer->id <= *id_last) c = TAILQ_NEXT(c, entry);
    for (uint32_t i = 0; c && i < VISITS_MAX; i++, c = TAILQ_NEXT(c, entry)) {
        *id_last = c->peer->id;
        visitor(context, c);
    }
    spinlock_give(&all->lock);
    return c != NULL;
}
