/* SPDX-License-Identifier: Apache-2.0 */
/* What is known of a single counter beyond its value, and what only Quipu does with it. */
#include "node/view.h"
#include "resp/commands/counter.h"

void quipu_drain(struct resp_session *s, const struct request *q)
{
    const struct change change = { .kind = CHANGE_DRAIN };
    struct changed changed;
    if (!counter_change(s, q, &change, &changed)) return;
    reply_map(&s->reply, 2);
    reply_bulk_text(&s->reply, "name");
    reply_bulk(&s->reply, request_arg(q, 1));
    reply_bulk_text(&s->reply, "drained");
    reply_integer(&s->reply, changed.applied);
}

/* What a replica has ever added can be beyond 64 bits: then it is a text. */
static void put_wide(struct reply *r, const char *name, int128 value)
{
    reply_bulk_text(r, name);
    if (value >= INT64_MIN && value <= INT64_MAX) {
        reply_integer(r, (int64_t)value);
        return;
    }
    char text[INT128_TEXT_BYTES];
    reply_bulk_text(r, int128_text(value, text));
}

static void put_node(struct reply *r, const struct view *view, const struct id128 *replica)
{
    for (uint32_t i = 0; i < view->members_count; i++) {
        const struct view_member *m = &view->members[i];
        if (!id128_equal(m->is_self ? &view->replica : &m->replica, replica)) continue;
        reply_bulk_text(r, m->node);
        return;
    }
    reply_null(r); /* one that was forgotten, or that a node was before it lost its disk */
}

static void put_part(struct reply *r, const struct view *view, const struct explained_part *part)
{
    char hex[33];
    id128_hex(&part->replica, hex);
    reply_map(r, 6);
    reply_bulk_text(r, "replica");
    reply_bulk_text(r, hex);
    reply_bulk_text(r, "node");
    put_node(r, view, &part->replica);
    put_wide(r, "net", part->net);
    put_wide(r, "base", part->base);
    put_wide(r, "counts", part->counts);
    reply_bulk_text(r, "seq");
    reply_integer(r, (int64_t)part->seq);
}

static void put_explanation(struct resp_session *s, struct bytes name, const struct explanation *e)
{
    struct reply *r = &s->reply;
    const struct view *view = s->service->ops->view(s->service->server);
    const bool is_mortal = e->seen.expires_ms > 0;
    reply_map(r, is_mortal ? 6 : 5);
    reply_bulk_text(r, "name");
    reply_bulk(r, name);
    reply_bulk_text(r, "value");
    reply_integer(r, e->seen.value);
    reply_bulk_text(r, "value_string");
    reply_bulk_integer(r, e->seen.value);
    if (is_mortal) {
        reply_bulk_text(r, "expires_at_ms");
        reply_integer(r, (int64_t)e->seen.expires_ms);
    }
    reply_bulk_text(r, "assigned");
    if (e->is_assigned) {
        reply_integer(r, e->assigned);
    } else {
        reply_null(r);
    }
    reply_bulk_text(r, "parts");
    reply_array(r, e->count);
    for (uint32_t i = 0; i < e->count; i++) put_part(r, view, &e->parts[i]);
    view_drop(view);
}

void quipu_explain(struct resp_session *s, const struct request *q)
{
    const struct bytes name = request_arg(q, 1);
    struct explanation e;
    if (!succeeded(s, command_explain(&s->context, request_key(q), &e))) return;
    if (e.seen.type == KEY_HASH) {
        reply_refused(s, ERR_WRONG_TYPE);
    } else if (e.seen.exists) {
        put_explanation(s, name, &e);
    } else {
        reply_null(&s->reply);
    }
    explanation_release(&e);
}

/* MEMORY USAGE: SAMPLES is for values with parts, so any number will do. */
void keys_memory(struct resp_session *s, const struct request *q)
{
    const struct bytes name = request_arg(q, 2);
    int64_t samples;
    if (q->argc > 3) {
        const bool is_sound = q->argc == 5 && arg_is(request_arg(q, 3), "samples");
        if (!is_sound) reply_syntax_error(s);
        if (!is_sound || !read_integer(s, request_arg(q, 4), &samples)) return;
        if (samples < 0) {
            reply_syntax_error(s);
            return;
        }
    }
    struct explanation e;
    if (!succeeded(s, command_explain(&s->context, command_key(&s->context, name), &e))) return;
    if (e.seen.exists)
        reply_integer(&s->reply, (int64_t)e.bytes);
    else
        reply_null(&s->reply);
    explanation_release(&e);
}
