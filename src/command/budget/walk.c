/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/walk.h"

#include "command/budget/ownership.h"
#include "command/glob.h"

/* The work of one batch, in steps of glob_match_measured. It takes about a millisecond. */
#define BATCH_STEPS (256u << 10)
#define NAME_STEPS 64u
#define SEARCH_STEPS (32 * NAME_STEPS)
#define SEARCH_NAMES_MAX 512u

void budget_name_set(struct budget_name *name, struct bytes bytes)
{
    REQUIRE(bytes.len <= sizeof name->bytes);
    name->len = (uint8_t)bytes.len;
    if (bytes.len > 0) memcpy(name->bytes, bytes.ptr, bytes.len);
}

bool budget_name_parse_cursor(struct bytes text, struct budget_name *ret_name)
{
    struct budget_name name = { 0 };
    if (text.len % 2 != 0 || text.len / 2 > sizeof name.bytes) return false;
    for (size_t i = 0; i < text.len; i += 2) {
        const int byte = hex_value(text.ptr + i, 2);
        if (byte < 0) return false;
        name.bytes[name.len++] = (uint8_t)byte;
    }
    *ret_name = name;
    return true;
}

void budget_name_write_cursor(const struct budget_name *name, struct buffer *out)
{
    char digits[2 * sizeof name->bytes + 1];
    hex_write(budget_name_view(name), digits);
    buffer_bytes(out, bytes_of(digits, 2 * (size_t)name->len));
}

/* --- The spans of names that are selected --- */

/* The names that start with `start`, or only that name. */
struct span {
    struct bytes start;
    bool is_one_name;
};

static bool has_prefix(struct bytes text, struct bytes prefix)
{
    return text.len >= prefix.len && bytes_equal(bytes_of(text.ptr, prefix.len), prefix);
}

/* Makes it the intersection. False if that is empty. */
static bool span_narrow(struct span *span, struct bytes prefix)
{
    if (!span->is_one_name && has_prefix(prefix, span->start)) span->start = prefix;
    return has_prefix(span->start, prefix) && span->start.len <= BUDGET_NAME_BYTES_MAX;
}

static struct budget_name span_last_name(struct span span)
{
    struct budget_name last;
    memset(last.bytes, UINT8_MAX, sizeof last.bytes);
    budget_name_set(&last, span.start);
    if (!span.is_one_name) last.len = sizeof last.bytes;
    return last;
}

struct span_choice {
    const struct budget_walk *walk;
    struct bytes literal; /* the start of the pattern */
    struct span first;
    bool exists;
};

static void offer_span(struct span_choice *choice, struct span span)
{
    if (!span_narrow(&span, choice->walk->prefix) || !span_narrow(&span, choice->literal)) return;
    const struct budget_name last = span_last_name(span);
    if (bytes_compare(budget_name_view(&last), budget_name_view(&choice->walk->after)) <= 0) return;
    if (!choice->exists || bytes_compare(span.start, choice->first.start) < 0) choice->first = span;
    choice->exists = true;
}

/* The first span that goes beyond the walk's position. A user with the prefix "acme:" also has the budget "acme". */
static bool find_span(const struct user *user, const struct budget_walk *walk, struct span *ret_span)
{
    struct span_choice choice = { walk, .literal = glob_set_prefix(&(struct glob_set){ { walk->pattern }, 1 }) };
    if (user && user->has_all_names) offer_span(&choice, (struct span){ 0 });
    for (uint32_t i = 0; user && !user->has_all_names && i < user->prefixes_count; i++) {
        const struct bytes prefix = user->prefixes[i];
        offer_span(&choice, (struct span){ .start = prefix });
        if (prefix.len > 0 && prefix.ptr[prefix.len - 1] == ':')
            offer_span(&choice, (struct span){ bytes_of(prefix.ptr, prefix.len - 1), .is_one_name = true });
    }
    if (choice.exists) *ret_span = choice.first;
    return choice.exists;
}

/* --- Batches --- */

struct batch {
    struct command_context *context;
    struct budget_walk *walk;
    uint32_t count_max;
    uint64_t steps;
    uint32_t rejected; /* names */
    struct name_list list;
};

static bool batch_is_full(const struct batch *b)
{
    return b->walk->count == b->count_max || b->steps >= BATCH_STEPS;
}

static void visit_name(struct batch *b, struct bytes name)
{
    struct budget_walk *walk = b->walk;
    const bool is_selected = (walk->pattern.len == 0 || glob_match_measured(walk->pattern, name, &b->steps)) &&
                             budget_exists(b->context, name);
    if (is_selected) buffer_string(&walk->names, name);
    walk->count += is_selected;
    b->rejected += !is_selected;
    b->steps += NAME_STEPS;
    budget_name_set(&walk->after, name);
}

/* The more names it has had to reject, the more it reads ahead. */
static enum err visit_span(struct batch *b, struct span span)
{
    struct budget_walk *walk = b->walk;
    if (span.is_one_name) {
        visit_name(b, span.start);
        return ERR_OK;
    }
    const struct budget_range range = { NAMES_OF_BUDGETS, b->context->db, span.start, budget_name_view(&walk->after) };
    const uint32_t wanted = (uint32_t)lesser((uint64_t)b->count_max - walk->count + b->rejected, SEARCH_NAMES_MAX);
    const enum err err = keyspace_budget_names(b->context->service->keyspace, &range, wanted, &b->list);
    if (err != ERR_OK) return err;
    uint32_t visited = 0;
    while (visited < b->list.count && !batch_is_full(b)) visit_name(b, b->list.names[visited++]);
    if (visited == b->list.count && !b->list.has_more) walk->after = span_last_name(span);
    b->steps += SEARCH_STEPS;
    return ERR_OK;
}

enum err budget_walk_next(struct command_context *c, struct budget_walk *walk, uint32_t count_max)
{
    REQUIRE(count_max > 0);
    struct batch b = { c, walk, .count_max = count_max };
    enum err err = ERR_OK;
    struct span span;
    buffer_clear(&walk->names);
    walk->count = 0;
    while (err == ERR_OK) {
        walk->has_ended = !find_span(c->user, walk, &span);
        if (walk->has_ended || batch_is_full(&b)) break;
        err = visit_span(&b, span);
    }
    name_list_release(&b.list);
    return err == ERR_OK ? buffer_end(&walk->names) : err;
}

void budget_walk_release(struct budget_walk *walk)
{
    buffer_release(&walk->names);
}
