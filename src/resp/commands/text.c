/* SPDX-License-Identifier: Apache-2.0 */
/* Parts of a value, taken as bytes: STRLEN, GETRANGE, APPEND and SETRANGE. */
#include "resp/commands/values.h"

void text_strlen(struct resp_session *s, const struct request *q)
{
    struct read_result reading;
    struct buffer text = { 0 };
    struct decimal_text room;
    if (value_read(s, q, &reading, &text)) reply_integer(&s->reply, (int64_t)reading_bytes(&reading, &text, &room).len);
    buffer_release(&text);
}

/* Both ends are included, and negative ones count from the end. */
static struct bytes range_of(struct bytes whole, int64_t first, int64_t last)
{
    const int64_t len = (int64_t)whole.len;
    if (first < 0 && last < 0 && first > last) return bytes_of_text("");
    if (first < 0) first = first < -len ? 0 : len + first;
    if (last < 0) last = last < -len ? 0 : len + last;
    if (last >= len) last = len - 1;
    return first <= last ? bytes_of(whole.ptr + first, (size_t)(last - first + 1)) : bytes_of_text("");
}

void text_getrange(struct resp_session *s, const struct request *q)
{
    int64_t first, last;
    if (!read_integer(s, request_arg(q, 2), &first) || !read_integer(s, request_arg(q, 3), &last)) return;
    struct read_result reading;
    struct buffer text = { 0 };
    struct decimal_text room;
    if (value_read(s, q, &reading, &text))
        reply_bulk(&s->reply, range_of(reading_bytes(&reading, &text, &room), first, last));
    buffer_release(&text);
}

static void splice(struct resp_session *s, const struct request *q, int64_t offset, struct bytes text)
{
    const struct change change = { .kind = CHANGE_SPLICE, .amount = offset, .text = text };
    struct changed changed;
    if (counter_change(s, q, &change, &changed)) reply_integer(&s->reply, changed.applied);
}

void text_append(struct resp_session *s, const struct request *q)
{
    splice(s, q, SPLICE_AT_END, request_arg(q, 2));
}

void text_setrange(struct resp_session *s, const struct request *q)
{
    int64_t offset;
    if (!read_integer(s, request_arg(q, 2), &offset)) return;
    if (offset < 0)
        reply_error(&s->reply, "ERR offset is out of range");
    else if (request_arg(q, 3).len == 0)
        text_strlen(s, q);
    else
        splice(s, q, offset, request_arg(q, 3));
}
