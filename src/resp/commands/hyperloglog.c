/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/commands/hyperloglog.h"

#include "base/alloc.h"
#include "command/hyperloglog.h"
#include "resp/commands/counter.h"

#define STACK_ELEMENTS_MAX 16u

void hll_pfadd(struct resp_session *s, const struct request *q)
{
    const uint32_t count = q->argc - 2;
    struct bytes few[STACK_ELEMENTS_MAX];
    struct bytes *elements = count <= STACK_ELEMENTS_MAX ? few : mem_alloc(count * sizeof *elements);
    for (uint32_t i = 0; elements && i < count; i++) elements[i] = request_arg(q, 2 + i);
    const struct hll_write write = { .elements = elements, .count = count };
    bool has_changed = false;
    struct read_result key;
    if (succeeded(s, elements ? command_hll_write(&s->context, request_key(q), &write, &has_changed, &key) : ERR_NOMEM))
        reply_integer(&s->reply, has_changed);
    if (elements != few) mem_free(elements);
}

/* The union of the keys from argument `first` on. False after an error reply. */
static bool read_union(struct resp_session *s, const struct request *q, uint32_t first, struct hll *h)
{
    for (uint32_t i = first; i < q->argc; i++) {
        struct read_result key;
        if (!succeeded(s, command_hll_read(&s->context, command_key(&s->context, request_arg(q, i)), h, &key)))
            return false;
    }
    return true;
}

static void count_union(struct resp_session *s, const struct request *q)
{
    struct hll all = { 0 };
    if (read_union(s, q, 1, &all)) reply_integer(&s->reply, hll_estimate(&all));
}

void hll_pfcount(struct resp_session *s, const struct request *q)
{
    struct read_result key;
    if (q->argc > 2)
        count_union(s, q);
    else if (succeeded(s, command_hll_count(&s->context, command_key(&s->context, request_arg(q, 1)), &key)))
        reply_integer(&s->reply, key.value);
}

static void merge_into_first(struct resp_session *s, const struct request *q, const struct hll *sketch)
{
    const struct key target = command_key(&s->context, request_arg(q, 1));
    bool has_changed;
    struct read_result key;
    if (succeeded(s,
                  command_hll_write(&s->context, target, &(struct hll_write){ .sketch = sketch }, &has_changed, &key)))
        reply_ok(&s->reply);
}

/* The target is read first for the order of errors, and only the sources are merged. */
void hll_pfmerge(struct resp_session *s, const struct request *q)
{
    struct hll sources = { 0 };
    struct read_result target;
    if (succeeded(s, command_hll_read(&s->context, command_key(&s->context, request_arg(q, 1)), NULL, &target)) &&
        read_union(s, q, 2, &sources))
        merge_into_first(s, q, &sources);
}

void quipu_pfload(struct resp_session *s, const struct request *q)
{
    struct hll sketch = { 0 };
    if (hll_parse(request_arg(q, 2), &sketch) == ERR_OK)
        merge_into_first(s, q, &sketch);
    else
        reply_error(&s->reply, "ERR value is not a HyperLogLog in the format of Redis");
}

void quipu_pfdump(struct resp_session *s, const struct request *q)
{
    struct hll sketch = { 0 };
    struct read_result key;
    uint8_t string[HLL_STRING_BYTES_MAX];
    if (!succeeded(s, command_hll_read(&s->context, request_key(q), &sketch, &key))) return;
    if (key.exists && key.type != KEY_HYPERLOGLOG)
        reply_refused(s, ERR_WRONG_TYPE);
    else if (key.exists)
        reply_bulk(&s->reply, bytes_of(string, hll_format(&sketch, string)));
    else
        reply_null(&s->reply);
}
