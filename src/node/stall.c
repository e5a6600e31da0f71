/* SPDX-License-Identifier: Apache-2.0 */
#include "node/stall.h"

/* When the latest stall began, if input that has waited since since_ms counts as delayed by it. 0: it does not. */
static uint64_t began_ms_of(const struct stall_status *s, uint64_t since_ms, uint64_t now_ms)
{
    const uint64_t stepped_ms = atomic_load(&s->stepped_ms); /* first, since the node may notice the stall meanwhile */
    if (stall_is_unnoticed(s, now_ms)) return stepped_ms;
    return since_ms < atomic_load(&s->discards_until_ms) ? atomic_load(&s->began_ms) : 0;
}

static void delay(struct stall_client *c, uint64_t since_ms)
{
    c->state = INPUT_DELAYED;
    c->delayed_since_ms = since_ms;
}

void stall_check_resumed(struct stall_client *c, const struct stall_status *s, uint64_t now_ms)
{
    const uint64_t began_ms = began_ms_of(s, c->served_ms, now_ms);
    if (began_ms > 0)
        delay(c, began_ms < c->served_ms ? began_ms : c->served_ms);
    else if (c->served_ms > 0 &&
             (c->served_ms < atomic_load(&s->held_until_ms) || c->served_ms < atomic_load(&s->disk_until_ms)))
        delay(c, c->served_ms);
}

static bool came_after_stall(const struct stall_client *c, const struct stall_status *s, uint64_t now_ms,
                             uint64_t waited_ms)
{
    if (c->served_ms > 0 || stall_is_unnoticed(s, now_ms)) return false;
    return now_ms > atomic_load(&s->resumed_ms) + waited_ms + ARRIVAL_ERROR_MS;
}

void stall_check_read(struct stall_watch *w, struct stall_client *c, const struct stall_status *s, uint64_t now_ms,
                      uint64_t waited_ms)
{
    const uint64_t began_ms = began_ms_of(s, now_ms, now_ms);
    if (began_ms > 0 && !came_after_stall(c, s, now_ms, waited_ms))
        delay(c, began_ms);
    else if (waited_ms >= STALL_MS)
        delay(c, waited_ms < now_ms ? now_ms - waited_ms : 0);
    if (c->state == INPUT_DELAYED) w->asks_until_ms = now_ms + DISCARD_MS; /* more may be in the accept queue */
}

void stall_check_closed(struct stall_client *c, bool is_closed)
{
    if (c->state == INPUT_DELAYED && is_closed) c->state = INPUT_ABANDONED;
}
