/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/members_reply.h"

#include "resp/commands/counter.h"

static void write_page(struct reply *r, const struct member_format *format, struct member_page *page)
{
    for (struct member_value member; member_page_next(page, &member);) format->member(r, &member);
}

/* The header has the number of members, so they are collected first. */
static void collect_page(struct resp_session *s)
{
    struct incremental *c = &s->incremental;
    write_page(&(struct reply){ .out = &c->reply, .version = s->reply.version }, c->format, &c->listing.page);
    c->members += c->listing.page.count;
}

static bool members_slice(struct resp_session *s)
{
    struct incremental *c = &s->incremental;
    if (!succeeded(s, command_list_next(&s->context, &c->listing))) return true;
    collect_page(s);
    if (!succeeded(s, buffer_end(&c->reply))) return true;
    if (listing_has_more(&c->listing)) return false;
    c->format->header(&s->reply, c->listing.key.exists ? c->members : 0);
    if (c->listing.key.exists) buffer_move(s->reply.out, &c->reply);
    return true;
}

void reply_members(struct resp_session *s, struct key key, const struct member_format *format)
{
    struct incremental *c = &s->incremental;
    const bool is_read = succeeded(s, command_list_first(&s->context, key, format->type, &c->listing));
    if (!is_read || !listing_has_more(&c->listing)) {
        if (is_read) format->header(&s->reply, c->listing.page.count);
        if (is_read) write_page(&s->reply, format, &c->listing.page);
        listing_release(&c->listing);
        return;
    }
    c->format = format;
    collect_page(s);
    incremental_continue(s, members_slice);
}
