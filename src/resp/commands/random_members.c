/* SPDX-License-Identifier: Apache-2.0 */
/* HRANDFIELD and SRANDMEMBER. They sample distinct members, and reply with the sample or with draws from it. */
#include "base/alloc.h"
#include "base/random.h"
#include "command/listing.h"
#include "resp/commands/sets.h"
#include "resp/commands/values.h"

#include <inttypes.h>

struct draw {
    int64_t count; /* negative: exactly -count members, which may repeat */
    bool has_count, has_values;
};

/* False after an error reply. */
static bool draw_read(struct resp_session *s, const struct request *q, struct draw *ret_draw)
{
    struct draw d = { .count = 1, .has_count = q->argc > 2, .has_values = q->argc > 3 };
    if (d.has_count && !read_integer(s, request_arg(q, 2), &d.count)) return false;
    if (d.count == INT64_MIN) {
        reply_errorf(&s->reply, "ERR value is out of range, value must between %" PRId64 " and %" PRId64, -INT64_MAX,
                     INT64_MAX);
    } else if (q->argc > 4 || (d.has_values && !arg_is(request_arg(q, 3), "withvalues"))) {
        reply_syntax_error(s);
    } else if (d.has_values && (d.count > INT64_MAX / 2 || d.count < -(INT64_MAX / 2))) {
        reply_error(&s->reply, "ERR value is out of range");
    } else {
        *ret_draw = d;
        return true;
    }
    return false;
}

static uint64_t draw_size(const struct draw *d)
{
    return (uint64_t)(d->count < 0 ? -d->count : d->count);
}

enum stage { SAMPLING, INDEXING, REPLYING, FINISHED };

/* The key and the sample's page are in s->incremental.listing. */
struct drawing {
    struct draw draw;
    struct member_sample sample;
    enum stage stage;
    uint32_t *offsets; /* of the members in the page, if they may repeat */
    uint32_t indexed;
    uint64_t left; /* members to reply with */
};

static void drawing_free(void *state)
{
    struct drawing *drawing = state;
    mem_free(drawing->offsets);
    mem_free(drawing);
}

static struct reply held_reply(struct resp_session *s)
{
    return (struct reply){ .out = &s->incremental.reply, .version = s->reply.version };
}

/* Each stage does a slice, and returns ERR_PARTIAL if it has more to do. */

static enum err take_sample(struct resp_session *s, struct drawing *drawing)
{
    struct listing *l = &s->incremental.listing;
    const struct draw *d = &drawing->draw;
    const enum err err = command_sample_members(&s->context, incremental_key(s), &drawing->sample, &l->page);
    if (err != ERR_OK) return err;
    struct reply r = held_reply(s);
    const bool repeats = d->count < 0 && l->page.count > 0;
    drawing->left = repeats ? draw_size(d) : l->page.count;
    if (d->has_count)
        reply_array(&r, d->has_values && r.version == 2 ? 2 * drawing->left : drawing->left);
    else if (drawing->left == 0)
        reply_null(&r);
    if (repeats) drawing->offsets = mem_alloc(l->page.count * sizeof *drawing->offsets);
    return repeats && !drawing->offsets ? ERR_NOMEM : ERR_OK;
}

static enum err index_sample(struct drawing *drawing, struct member_page *page)
{
    for (uint32_t i = 0; drawing->offsets && drawing->indexed < page->count; i++) {
        if (i == KEY_ATOMIC_MEMBERS_MAX) return ERR_PARTIAL;
        drawing->offsets[drawing->indexed++] = (uint32_t)page->read;
        REQUIRE(member_page_next(page, &(struct member_value){ 0 }));
    }
    return ERR_OK;
}

static enum err write_members(struct resp_session *s, struct drawing *drawing, struct member_page *page)
{
    struct reply r = held_reply(s);
    for (struct key_slice slice = { 0 }; drawing->left > 0 && !r.out->failed; drawing->left--) {
        struct member_value member;
        if (slice_is_exceeded(&slice)) return ERR_PARTIAL;
        if (drawing->offsets) page->read = drawing->offsets[random_below(s->service->random, page->count)];
        REQUIRE(member_page_next(page, &member));
        if (drawing->draw.has_values && r.version > 2) reply_array(&r, 2);
        reply_bulk(&r, member.name);
        if (drawing->draw.has_values) reply_member_value(&r, &member);
        if (r.out->len > READ_BYTES_MAX) return ERR_READ_TOO_LONG;
        slice_add(&slice, (struct key_slice){ 1, member.text.len });
    }
    return buffer_end(r.out);
}

static bool drawing_slice(struct resp_session *s)
{
    struct drawing *drawing = s->incremental.state;
    struct member_page *page = &s->incremental.listing.page;
    enum err err = ERR_OK;
    while (err == ERR_OK && drawing->stage != FINISHED) {
        if (drawing->stage == SAMPLING) err = take_sample(s, drawing);
        if (drawing->stage == INDEXING) err = index_sample(drawing, page);
        if (drawing->stage == REPLYING) err = write_members(s, drawing, page);
        if (err == ERR_OK) drawing->stage++;
    }
    return incremental_end_slice(s, err);
}

static void reply_drawn(struct resp_session *s, const struct request *q, enum key_type type)
{
    struct draw d;
    if (!draw_read(s, q, &d) || !incremental_set_key(s, request_key(q))) return;
    s->incremental.listing.page.omits_values = !d.has_values;
    struct drawing *drawing = mem_alloc(sizeof *drawing);
    if (!drawing) {
        reply_refused(s, ERR_NOMEM);
        incremental_release(s);
        return;
    }
    *drawing = (struct drawing){ d, .sample = { type, draw_size(&d), .random = s->service->random } };
    incremental_run(s, drawing_slice, drawing, drawing_free);
}

void hash_hrandfield(struct resp_session *s, const struct request *q)
{
    reply_drawn(s, q, KEY_HASH);
}

void set_srandmember(struct resp_session *s, const struct request *q)
{
    if (q->argc > 3)
        reply_syntax_error(s);
    else
        reply_drawn(s, q, KEY_SET);
}
