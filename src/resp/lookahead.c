/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/lookahead.h"

#include "access/password.h"
#include "resp/commands/budgets.h"
#include "resp/commands/login.h"
#include "resp/shared.h"
#include "resp/transaction.h"

/* Its own parser leaves the state of the session's as it is. */
struct scanner {
    struct parser parser;
    struct bytes rest;
    enum parsed end;
    struct request request;
};

/* False at the end of the input, and at anything but a complete command. */
static bool scan_next(struct scanner *x)
{
    struct parsed_command found = { 0 };
    do {
        parser_recycle(&x->parser);
        x->end = parser_next(&x->parser, x->rest, &found);
        if (x->end >= PARSED_PARTIAL) return false;
        x->rest = bytes_after(x->rest, found.bytes);
    } while (x->end == PARSED_EMPTY);
    x->request = (struct request){ .base = found.base, .spans = x->parser.spans + found.first, .argc = found.argc };
    x->request.command = command_find(request_arg(&x->request, 0));
    return true;
}

static void scan_end(struct scanner *x)
{
    secret_wipe(x->parser.inline_text.ptr, x->parser.inline_text.cap); /* it may have met a login */
    parser_release(&x->parser);
}

/* The request's subcommand if it is a strict step that a peer may run, and dispatch would not refuse it. Or NULL. */
static const struct command *find_step(const struct resp_session *s, const struct request *q)
{
    const struct command *c = request_resolve(q);
    if (!c || c->handler != quipu_budget || !command_takes(c, q->argc) || !budget_may_forward(q)) return NULL;
    if (budget_level(q, c) != CONSISTENCY_STRICT || transaction_length(s) >= 0 || s->subscriptions) return NULL;
    if (s->service->resp->access && !(login_permits_command(s, q, c) && login_permits_keys(s, q, c))) return NULL;
    return redirect_is_unneeded(s, q, c) ? c : NULL;
}

bool lookahead_finds_only_steps(struct resp_session *s, struct bytes input)
{
    struct scanner x = { .rest = input };
    uint32_t count = 1;
    while (scan_next(&x) && count < PIPELINE_STEPS_MAX && find_step(s, &x.request)) count++;
    scan_end(&x);
    return x.end == PARSED_PARTIAL;
}

static void forward_followers(struct resp_session *s, struct scanner *x)
{
    for (uint32_t index = 0; command_may_forward_ahead(&s->context) && scan_next(x); index++) {
        if (index < s->context.forward.count) continue; /* rule (2) */
        const struct command *c = find_step(s, &x->request);
        if (!c || !budget_forward_ahead(s, &x->request, c)) return;
    }
}

/* The next turn begins as soon as the current one ends, which is before the session could ask for it. */
static void request_next_turn(struct resp_session *s, struct scanner *x)
{
    if (scan_next(x) && find_step(s, &x->request) && !command_has_runner(&s->context))
        waits_request_strict_turn(&s->context);
}

bool lookahead_run(struct resp_session *s, struct bytes input)
{
    if (s->close || s->monitor || s->subscriptions) return false;
    struct scanner x = { .rest = input };
    if (command_has_forwarded(&s->context))
        forward_followers(s, &x);
    else if (!s->pause.waits && !command_holds_strict_turn(&s->context))
        request_next_turn(s, &x);
    scan_end(&x);
    return input.len < BULK_INPUT_BYTES;
}
