/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/glob_filter.h"

#include "command/glob.h"
#include "resp/commands/counter.h"

#define STEPS_MAX (1u << 20) /* as counted by glob_match_measured */

bool check_pattern_length(struct resp_session *s, size_t len)
{
    if (len <= PATTERN_BYTES_MAX) return true;
    reply_errorf(&s->reply, "ERR pattern is longer than %u bytes", PATTERN_BYTES_MAX);
    return false;
}

void glob_filter_match(struct glob_filter *f, struct bytes name)
{
    struct reply r = { .out = &f->found, .version = 2 };
    f->steps++;
    if (!glob_match_measured(f->pattern, name, &f->steps)) return;
    reply_bulk(&r, name);
    f->count++;
}

void glob_filter_enqueue(struct glob_filter *f, struct bytes name)
{
    buffer_string(&f->names, name);
}

void glob_filter_match_queued(struct glob_filter *f)
{
    struct reader reader = reader_of(buffer_view(&f->names));
    while (!f->names.failed && reader_left(&reader) > 0) glob_filter_match(f, reader_string(&reader, SIZE_MAX));
    if (!f->names.failed) buffer_clear(&f->names);
}

bool glob_filter_must_yield(const struct glob_filter *f)
{
    return f->steps >= STEPS_MAX;
}

bool glob_filter_has_failed(const struct glob_filter *f)
{
    return f->names.failed || f->found.failed;
}

void glob_filter_match_field(struct glob_filter *f, struct bytes name, struct bytes value)
{
    const uint64_t count = f->count;
    glob_filter_match(f, name);
    if (f->count == count) return;
    reply_bulk(&(struct reply){ .out = &f->found, .version = 2 }, value);
    f->count++;
}

void glob_filter_reply(struct glob_filter *f, struct resp_session *s)
{
    if (glob_filter_has_failed(f)) {
        reply_refused(s, ERR_NOMEM);
        return;
    }
    reply_array(&s->reply, f->count);
    buffer_bytes(s->reply.out, buffer_view(&f->found));
}

void glob_filter_release(struct glob_filter *f)
{
    buffer_release(&f->names);
    buffer_release(&f->found);
}
