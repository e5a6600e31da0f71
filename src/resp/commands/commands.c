/* SPDX-License-Identifier: Apache-2.0 */
/* COMMAND and HELP, which describe the command table to clients. */
#include "command/glob.h"
#include "resp/handler.h"
#include "resp/locking.h"
#include "resp/topology/tips.h"

/* A set of words, one for each bit. */
static void put_words(struct reply *r, uint32_t bits, const char *const *words)
{
    reply_set(r, (uint64_t)__builtin_popcount(bits));
    for (; bits != 0; bits &= bits - 1) reply_status(r, words[__builtin_ctz(bits)]);
}

static void put_flags(struct reply *r, const struct command *c)
{
#define X(name, text) text,
    static const char *const words[] = { COMMAND_FLAGS(X) };
#undef X
    put_words(r, c->flags, words);
}

static void put_categories(struct reply *r, const struct command *c)
{
#define X(name, text) "@" text,
    static const char *const words[] = { COMMAND_CATEGORIES(X) };
#undef X
    put_words(r, command_categories(c), words);
}

static void put_search(struct reply *r, const char *name, const char *type, uint32_t fields)
{
    reply_bulk_text(r, name);
    reply_map(r, 2);
    reply_pair_text(r, "type", type);
    reply_bulk_text(r, "spec");
    reply_map(r, fields);
}

enum key_use { KEY_IS_CHECKED, KEY_IS_READ, KEY_IS_CHANGED, KEY_IS_REPLACED };

static void put_spec_start(struct reply *r, enum key_use use, int64_t index)
{
    static const char *const words[] = { "RO", "RW", "OW", "access", "update" };
    static const uint32_t flags[] = { 0x01, 0x09, 0x1a, 0x14 };
    reply_map(r, 3);
    reply_bulk_text(r, "flags");
    put_words(r, flags[use], words);
    put_search(r, "begin_search", "index", 1);
    reply_pair_integer(r, "index", index);
}

/* `last` is the index of the last key, or negative to count from the end. */
static void put_range_spec(struct reply *r, enum key_use use, int first, int last, int step)
{
    put_spec_start(r, use, first);
    put_search(r, "find_keys", "range", 3);
    reply_pair_integer(r, "lastkey", last < 0 ? last : last - first);
    reply_pair_integer(r, "keystep", step);
    reply_pair_integer(r, "limit", 0);
}

static void put_key_specs(struct reply *r, const struct command *c)
{
    const bool stores = c->traits & TRAIT_STORES_RESULT;
    reply_set(r, command_has_keys(c) + stores);
    if (stores) put_range_spec(r, KEY_IS_REPLACED, 1, 1, 1);
    if (command_counts_keys(c)) {
        put_spec_start(r, KEY_IS_READ, command_count_index(c));
        put_search(r, "find_keys", "keynum", 3);
        reply_pair_integer(r, "keynumidx", 0);
        reply_pair_integer(r, "firstkey", 1);
        reply_pair_integer(r, "keystep", 1);
    } else if (stores) {
        put_range_spec(r, KEY_IS_READ, 2, c->key_last, 1);
    } else if (c->key_first > 0) {
        const bool shows_data = c->categories & (CATEGORY_STRING | CATEGORY_SET); /* unlike EXISTS */
        const enum key_use use = c->flags & COMMAND_WRITE ? KEY_IS_CHANGED : shows_data ? KEY_IS_READ : KEY_IS_CHECKED;
        put_range_spec(r, use, c->key_first, c->key_last, c->key_step);
    }
}

static void put_info(struct resp_session *s, const struct command *c)
{
    struct reply *r = &s->reply;
    const struct command_name name = command_full_name(c);
    reply_array(r, 10);
    reply_bulk_text(r, name.text);
    reply_integer(r, c->arity);
    put_flags(r, c);
    reply_integer(r, c->key_first);
    reply_integer(r, c->key_last);
    reply_integer(r, c->key_step);
    put_categories(r, c);
    tips_write(r, s->service, name.text);
    put_key_specs(r, c);
    reply_set(r, c->children_count);
    for (uint32_t i = 0; i < c->children_count; i++) put_info(s, &c->children[i]);
}

static void put_docs(struct reply *r, const struct command *c)
{
    reply_bulk_text(r, command_full_name(c).text);
    reply_map(r, c->children_count > 0 ? 4 : 3);
    reply_pair_text(r, "summary", c->summary);
    reply_pair_text(r, "since", c->since);
    reply_pair_text(r, "group", c->group);
    if (c->children_count == 0) return;
    reply_bulk_text(r, "subcommands");
    reply_map(r, c->children_count);
    for (uint32_t i = 0; i < c->children_count; i++) put_docs(r, &c->children[i]);
}

void command_all(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_array(&s->reply, command_table_count());
    for (uint32_t i = 0; i < command_table_count(); i++) {
        put_info(s, command_table_at(i));
    }
}

void command_count(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_integer(&s->reply, command_table_count());
}

/* Each name can add kilobytes to the reply. False after an error reply. */
static bool name_count_is_valid(struct resp_session *s, const struct request *q)
{
    const uint32_t names_max = 65536;
    if (q->argc - 2 <= names_max) return true;
    reply_errorf(&s->reply, "ERR too many command names: %u, the limit is %u", q->argc - 2, names_max);
    return false;
}

void command_info(struct resp_session *s, const struct request *q)
{
    if (!name_count_is_valid(s, q)) return;
    if (q->argc == 2) {
        command_all(s, q);
        return;
    }
    reply_array(&s->reply, q->argc - 2);
    for (uint32_t i = 2; i < q->argc; i++) {
        const struct command *c = command_find_full(request_arg(q, i));
        if (c) {
            put_info(s, c);
        } else {
            reply_null(&s->reply);
        }
    }
}

static void docs_all(struct resp_session *s)
{
    reply_map(&s->reply, command_table_count());
    for (uint32_t i = 0; i < command_table_count(); i++) {
        put_docs(&s->reply, command_table_at(i));
    }
}

void command_docs(struct resp_session *s, const struct request *q)
{
    if (!name_count_is_valid(s, q)) return;
    if (q->argc == 2) {
        docs_all(s);
        return;
    }
    uint64_t known = 0;
    for (uint32_t i = 2; i < q->argc; i++) known += command_find_full(request_arg(q, i)) != NULL;
    reply_map(&s->reply, known);
    for (uint32_t i = 2; i < q->argc; i++) {
        const struct command *c = command_find_full(request_arg(q, i));
        if (c) put_docs(&s->reply, c);
    }
}

/* --- COMMAND LIST --- */

struct list_filter {
    enum { FILTER_NONE, FILTER_MODULE, FILTER_CATEGORY, FILTER_PATTERN } kind;
    struct bytes value;
};

static bool filter_read(const struct request *q, struct list_filter *f)
{
    *f = (struct list_filter){ 0 };
    if (q->argc == 2) return true;
    if (q->argc != 5 || !arg_is(request_arg(q, 2), "filterby")) return false;
    struct bytes kind = request_arg(q, 3);
    f->value = request_arg(q, 4);
    if (arg_is(kind, "module")) {
        f->kind = FILTER_MODULE;
    } else if (arg_is(kind, "aclcat")) {
        f->kind = FILTER_CATEGORY;
    } else if (arg_is(kind, "pattern")) {
        f->kind = FILTER_PATTERN;
    } else {
        return false;
    }
    return true;
}

static uint32_t category_named(struct bytes name)
{
#define X(id, text) text,
    static const char *const words[] = { COMMAND_CATEGORIES(X) };
#undef X
    for (uint32_t i = 0; i < CATEGORY_COUNT; i++) {
        if (arg_is(name, words[i])) return 1u << i;
    }
    return 0;
}

static bool filter_matches(const struct list_filter *f, const struct command *c)
{
    switch (f->kind) {
    case FILTER_NONE:
        return true;
    case FILTER_CATEGORY:
        return (command_categories(c) & category_named(f->value)) != 0;
    case FILTER_PATTERN:
        return glob_match(f->value, bytes_of_text(command_full_name(c).text));
    default:
        return false; /* there are no modules */
    }
}

/* Counts the matching commands, and writes their names unless r is NULL. */
static uint64_t list_walk(const struct list_filter *f, struct reply *r)
{
    uint64_t count = 0;
    for (const struct command *c = command_next(NULL); c; c = command_next(c)) {
        if (!filter_matches(f, c)) continue;
        if (r) reply_bulk_text(r, command_full_name(c).text);
        count++;
    }
    return count;
}

static void list_reply(struct resp_session *s, const struct list_filter *f)
{
    reply_array(&s->reply, list_walk(f, NULL));
    list_walk(f, &s->reply);
}

static bool list_slice(struct resp_session *s)
{
    const struct list_filter f = { .kind = FILTER_PATTERN, .value = buffer_view(&s->incremental.pattern) };
    if (!s->incremental.has_yielded) return false;
    list_reply(s, &f);
    return true;
}

/* Matching a pattern can take milliseconds, and a pipeline or transaction may repeat it many times, so other clients
 * are served first. */
void command_list(struct resp_session *s, const struct request *q)
{
    struct list_filter f;
    if (!filter_read(q, &f)) {
        reply_error(&s->reply, "ERR syntax error");
        return;
    }
    if (f.kind != FILTER_PATTERN)
        list_reply(s, &f);
    else if (incremental_set_pattern(s, f.value))
        incremental_begin(s, list_slice);
}

void command_getkeys(struct resp_session *s, const struct request *q)
{
    const struct command *c = command_find(request_arg(q, 2));
    uint32_t argc = q->argc - 2;
    if (c && c->children && argc > 1) c = command_find_child(c, request_arg(q, 3));
    if (!c) {
        reply_error(&s->reply, "ERR Invalid command specified");
    } else if (!command_has_keys(c) && !(c->traits & TRAIT_RUNS_SCRIPT)) {
        reply_error(&s->reply, "ERR The command has no key arguments");
    } else if (!command_takes(c, argc)) {
        reply_error(&s->reply, "ERR Invalid number of arguments specified for command");
    } else {
        const struct request inner = { .base = q->base, .spans = q->spans + 2, .argc = argc };
        const struct key_range keys = request_keys(&inner, c);
        if (command_counts_keys(c) && keys.end == command_count_index(c) + 1) {
            reply_error(&s->reply, "ERR Invalid arguments specified for command");
            return;
        }
        uint32_t count = 0;
        for (uint32_t i = keys.first; i < keys.end; i = key_range_next(&inner, keys, i)) count++;
        reply_array(&s->reply, count);
        for (uint32_t i = keys.first; i < keys.end; i = key_range_next(&inner, keys, i))
            reply_bulk(&s->reply, request_arg(&inner, i));
    }
}

void command_help(struct resp_session *s, const struct request *q)
{
    struct buffer *out = s->reply.out;
    const struct command *container = q->command;
    reply_array(&s->reply, 1 + 2 * (uint64_t)container->children_count);
    buffer_printf(out, "+%s <subcommand> [<arg> [value] [opt] ...]. Subcommands are:\r\n",
                  command_upper_name(container).text);
    for (const struct command *c = container->children; c < container->children + container->children_count; c++)
        buffer_printf(out, "+%s\r\n+    %s\r\n", command_upper_name(c).text, c->summary);
}
