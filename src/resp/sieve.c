/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/sieve.h"

#include "command/glob.h"
#include "resp/commands/counter.h"

#define PORTION_MAX 256u
#define PORTION_PATTERN_BYTES 512u /* of all patterns that a portion's names are held against */
#define STEPS_MAX (1u << 20)       /* of glob_match_measured */

bool pattern_is_sound(struct resp_session *s, size_t len)
{
    if (len <= PATTERN_BYTES_MAX) return true;
    reply_errorf(&s->reply, "ERR pattern is longer than %u bytes", PATTERN_BYTES_MAX);
    return false;
}

uint32_t sieve_portion(const struct sieve *v)
{
    const size_t names = 1 + PORTION_PATTERN_BYTES / (v->pattern.len + 1);
    return names < PORTION_MAX ? (uint32_t)names : PORTION_MAX;
}

void sieve_put(struct sieve *v, struct bytes name)
{
    buffer_string(&v->names, name);
}

void sieve_shake(struct sieve *v)
{
    struct reply r = { .out = &v->found, .version = 2 };
    struct reader reader;
    reader_init(&reader, buffer_view(&v->names));
    while (!v->names.failed && reader_left(&reader) > 0) {
        const struct bytes name = reader_string(&reader, SIZE_MAX);
        v->steps++;
        if (!glob_match_measured(v->pattern, name, &v->steps)) continue;
        reply_bulk(&r, name);
        v->count++;
    }
    if (!v->names.failed) buffer_clear(&v->names);
}

bool sieve_is_tired(const struct sieve *v)
{
    return v->steps >= STEPS_MAX;
}

bool sieve_has_failed(const struct sieve *v)
{
    return v->names.failed || v->found.failed;
}

void sieve_forget(struct sieve *v)
{
    if (!v->found.failed) buffer_clear(&v->found);
    v->count = 0;
}

void sieve_reply(struct sieve *v, struct resp_session *s)
{
    if (sieve_has_failed(v)) {
        reply_refused(s, ERR_NOMEM);
        return;
    }
    reply_array(&s->reply, v->count);
    buffer_bytes(s->reply.out, buffer_view(&v->found));
}

void sieve_release(struct sieve *v)
{
    buffer_release(&v->names);
    buffer_release(&v->found);
}
