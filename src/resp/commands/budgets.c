/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/commands/budgets.h"

#include "resp/commands/counter.h"
#include "resp/commands/login.h"
#include "resp/locking.h"
#include "resp/script/engine.h"

#define BUDGETS_MAX 16u /* in one call */
#define NAME_INDEX 2u   /* QUIPU.BUDGET step name id operand... option... */
#define ID_INDEX 3u
#define REQUEST_INFIX ":request:"
/* The request's key is the id of its cost. */
#define NAME_AND_ID_BYTES_MAX (ID_BYTES_MAX - (sizeof REQUEST_INFIX - 1))
#define WORDS_MAX (SCRIPT_FIRST_KEY + 4 + 4 * BUDGETS_MAX)

static const char *const key_suffixes[] = { ":spent", ":entries", ":sums" };
static const struct script_id script_id = { "BUILT-IN holds.lua, as run for a budget." };

struct call {
    const struct request *request;
    const struct command *step;
    bool is_read, takes_caps;
    uint32_t count;
    struct {
        struct bytes name, cap; /* cap.ptr is NULL if there is none */
    } budgets[BUDGETS_MAX];
};

/* The EVAL request that runs the script. */
struct words {
    struct buffer text;
    struct span spans[WORDS_MAX];
    uint32_t count;
};

/* --- Arguments --- */

/* Every option has one value. */
static uint32_t first_option(const struct command *step)
{
    return (uint32_t)-step->arity;
}

enum consistency budget_level(const struct request *q, const struct command *c)
{
    enum consistency level;
    for (uint32_t i = first_option(c); i + 1 < q->argc; i += 2) {
        if (arg_is(request_arg(q, i), "consistency") && consistency_parse(request_arg(q, i + 1), &level)) return level;
    }
    return CONSISTENCY_STRICT;
}

/* These return an error, or NULL. */

static const char *read_options(struct call *call)
{
    const struct request *q = call->request;
    bool has_level = false;
    for (uint32_t i = first_option(call->step); i < q->argc; i += 2) {
        if (i + 1 == q->argc) return "ERR syntax error";
        const struct bytes option = request_arg(q, i), value = request_arg(q, i + 1);
        if (arg_is(option, "cap") && call->takes_caps && !call->budgets[call->count - 1].cap.ptr) {
            if (value.len == 0) return "ERR the cap must not be empty";
            call->budgets[call->count - 1].cap = value;
        } else if (arg_is(option, "budget") && !call->is_read) {
            if (call->count == BUDGETS_MAX) return "ERR a call takes at most 16 budgets";
            call->budgets[call->count++].name = value;
        } else if (arg_is(option, "consistency") && !has_level) {
            has_level = consistency_parse(value, &(enum consistency){ 0 });
            if (!has_level) return "ERR the consistency must be strict, exact, fresh or local";
        } else {
            return "ERR syntax error";
        }
    }
    return NULL;
}

static const char *check_names(const struct call *call)
{
    _Static_assert(NAME_AND_ID_BYTES_MAX == 246, "the messages name this limit");
    for (uint32_t i = 0; i < call->count; i++) {
        const size_t len = call->budgets[i].name.len;
        if (len == 0 || len >= NAME_AND_ID_BYTES_MAX) return "ERR a budget's name has 1 to 245 bytes";
    }
    if (call->is_read) return NULL;
    const size_t id_len = request_arg(call->request, ID_INDEX).len;
    if (id_len == 0) return "ERR the id must not be empty";
    if (call->budgets[0].name.len + id_len <= NAME_AND_ID_BYTES_MAX) return NULL;
    return "ERR the budget's name and the id have at most 246 bytes together";
}

/* --- The script's request --- */

static void extend_word(struct words *w, struct bytes more)
{
    buffer_bytes(&w->text, more);
    w->spans[w->count - 1].len += (uint32_t)more.len;
}

static void add_word(struct words *w, struct bytes word)
{
    REQUIRE(w->count < WORDS_MAX);
    w->spans[w->count++] = (struct span){ (uint32_t)w->text.len, 0 };
    extend_word(w, word);
}

static void add_keys(struct words *w, const struct call *call)
{
    char digits[INT128_TEXT_BYTES];
    add_word(w, bytes_of_text(int128_text(3 * call->count + !call->is_read, digits)));
    if (!call->is_read) {
        add_word(w, call->budgets[0].name);
        extend_word(w, bytes_of_text(REQUEST_INFIX));
        extend_word(w, request_arg(call->request, ID_INDEX));
    }
    for (uint32_t i = 0; i < 3 * call->count; i++) {
        add_word(w, call->budgets[i / 3].name);
        extend_word(w, bytes_of_text(key_suffixes[i % 3]));
    }
}

static void add_arguments(struct words *w, const struct call *call)
{
    add_word(w, bytes_of_text(call->is_read ? "balance" : call->step->name));
    for (uint32_t i = ID_INDEX + 1; i < first_option(call->step); i++) add_word(w, request_arg(call->request, i));
    const struct bytes default_cap = bytes_of_text(call->is_read ? "" : "0"); /* empty: the latest */
    for (uint32_t i = 0; call->takes_caps && i < call->count; i++)
        add_word(w, call->budgets[i].cap.ptr ? call->budgets[i].cap : default_cap);
}

/* The dispatcher has authorized and routed only the first budget's name. */
static void run_script(struct resp_session *s, const struct request *q)
{
    if (!login_permits_keys(s, q, q->command))
        reply_refused(s, ERR_DENIED);
    else if (s->service->shard_table && redirect_verdict(s, q, q->command, SPREAD_ONE_SLOT) != ROUTE_HERE)
        reply_error(&s->reply, "CROSSSLOT with shards, a budget's name needs a {hash tag}, the same for all in a call");
    else
        engine_run_builtin(s, q, &script_id, holds_script);
}

void quipu_budget(struct resp_session *s, const struct request *q)
{
    struct call call = { q, request_resolve(q), .count = 1, .budgets[0].name = request_arg(q, NAME_INDEX) };
    call.is_read = call.step->flags & COMMAND_READONLY;
    call.takes_caps = call.is_read || arg_is(request_arg(q, 1), "reserve");
    const char *error = read_options(&call);
    if (!error) error = check_names(&call);
    if (error) {
        reply_error(&s->reply, error);
        return;
    }
    const struct bytes command = bytes_of_text(call.is_read ? "eval_ro" : "eval");
    struct words w = { 0 };
    add_word(&w, command);
    add_word(&w, bytes_of_text("")); /* in place of the source */
    add_keys(&w, &call);
    add_arguments(&w, &call);
    if (succeeded(s, buffer_end(&w.text)))
        run_script(s, &(struct request){ w.text.ptr, w.spans, w.count, .command = command_find(command) });
    buffer_release(&w.text);
}
