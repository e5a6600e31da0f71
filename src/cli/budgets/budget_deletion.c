/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_deletion.h"

#include "base/consistency.h"
#include "cli/budgets/budget_sender.h"
#include "cli/subcommand.h"
#include "http/json.h"
#include "os/text.h"

#include <inttypes.h>

#define NAME_SHOWN_BYTES 1024

struct deletion {
    const struct options *options;
    struct output *out;
    struct budget_sender sender;
    size_t shard;
    redisReply *page; /* the latest of that shard, or NULL */
    size_t answered;  /* deletions of that page */
    uint64_t deleted, refused;
};

/* A filter such as --below must not be ignored. False after a message. */
static bool check_options(const struct options *o, const struct output *out)
{
    struct options others = *o;
    others.flags.match = others.flags.consistency = others.flags.timeout = NULL;
    others.flags.dry_run = false;
    const char *misplaced = options_find_given(&others, NEEDS_FILE | NEEDS_NO_FILE | TAKES_ID | TAKES_TTL);
    const char *level = o->flags.consistency;
    if (o->words_count != 1) return output_error(out, "--match does not apply to the deletion of a named budget");
    if (misplaced || o->flags.format)
        return output_error(out, "%s does not apply to delete", misplaced ? misplaced : "--format");
    if (!o->flags.match[0]) return output_refuse(out, "--match", "", "a glob pattern, such as 'acme:*'");
    return !level || consistency_parse(bytes_of_text(level), &(enum consistency){ 0 }) ||
           output_refuse(out, "--consistency", level, "strict, exact, fresh or local");
}

/* The step's other arguments must follow. */
static void queue_step(struct deletion *d, const char *step, size_t arguments)
{
    pipeline_shard_command(&d->sender.node, d->shard, "QUIPU.BUDGET", 1 + arguments + 2);
    pipeline_text(&d->sender.node, step);
}

static void end_step(struct deletion *d)
{
    const char *level = d->options->flags.consistency;
    pipeline_text(&d->sender.node, "CONSISTENCY");
    pipeline_text(&d->sender.node, level ? level : "strict");
}

/* --- Pages --- */

static struct bytes page_cursor(const redisReply *page)
{
    return page ? redis_reply_bytes(page->element[0]) : bytes_of_text("");
}

static size_t page_count(const redisReply *page)
{
    return page->element[1]->elements;
}

static struct bytes page_name(const redisReply *page, size_t index)
{
    return redis_reply_bytes(redis_reply_field(page->element[1]->element[index], "name"));
}

static bool is_page_after(const redisReply *reply, struct bytes cursor)
{
    if (reply->type != REDIS_REPLY_ARRAY || reply->elements != 2 || reply->element[0]->type != REDIS_REPLY_STRING ||
        reply->element[1]->type != REDIS_REPLY_ARRAY)
        return false;
    for (size_t i = 0; i < page_count(reply); i++) {
        if (page_name(reply, i).len == 0) return false;
    }
    return cursor.len == 0 || !bytes_equal(page_cursor(reply), cursor);
}

static bool list_page(struct budget_sender *s, void *deletion)
{
    struct deletion *d = deletion;
    queue_step(d, "LIST", 6);
    pipeline_text(&s->node, "MATCH");
    pipeline_text(&s->node, d->options->flags.match);
    pipeline_text(&s->node, "LIMIT");
    pipeline_integer(&s->node, BATCH_STEPS_MAX);
    pipeline_text(&s->node, "CURSOR");
    pipeline_bytes(&s->node, page_cursor(d->page));
    end_step(d);
    redisReply *reply = pipeline_read_owned(&s->node);
    if (!reply) return false;
    if (!is_page_after(reply, page_cursor(d->page))) {
        if (!budget_sender_take_error(s, "the list", reply)) budget_sender_reject(s, "the list", reply);
        freeReplyObject(reply);
        return false;
    }
    freeReplyObject(d->page);
    d->page = reply;
    d->answered = 0;
    return true;
}

/* --- Deleting --- */

static void print_deleted(struct deletion *d, struct bytes name)
{
    struct buffer *text = &d->out->text;
    d->deleted++;
    if (!d->out->json) {
        output_shown(d->out, name);
        buffer_u8(text, '\n');
        return;
    }
    buffer_u8(text, '{');
    json_write_member(text, "name", name);
    buffer_printf(text, ",\"state\":\"deleted\"%s}\n", d->options->flags.dry_run ? ",\"dry_run\":true" : "");
}

static void report_failure(const struct deletion *d, struct bytes name, const char *reason)
{
    char shown[NAME_SHOWN_BYTES];
    text_show(name, shown, sizeof shown);
    output_error(d->out, "cannot delete the budget %s: %s", shown, reason);
}

/* A budget that is absent now was deleted by an earlier attempt, or by another client. */
static void take_reply(struct deletion *d, struct bytes name, const redisReply *reply)
{
    if (redis_reply_is_error(reply, "")) {
        if (budget_sender_take_error(&d->sender, "the deletion", reply)) return;
        report_failure(d, name, budget_refusal_reason(reply));
        d->refused++;
        return;
    }
    const char *state = redis_reply_is_strings(reply) && reply->elements > 0 ? reply->element[0]->str : "";
    if (strcmp(state, "deleted") == 0 || strcmp(state, "absent") == 0)
        print_deleted(d, name);
    else
        budget_sender_reject(&d->sender, "the deletion", reply);
}

static bool delete_page(struct budget_sender *s, void *deletion)
{
    struct deletion *d = deletion;
    const size_t first = d->answered;
    for (size_t i = first; i < page_count(d->page); i++) {
        queue_step(d, "DELETE", 1);
        pipeline_bytes(&s->node, page_name(d->page, i));
        end_step(d);
    }
    while (d->answered < page_count(d->page) && !s->node.failed) {
        const redisReply *reply = pipeline_read(&s->node);
        if (reply) take_reply(d, page_name(d->page, d->answered), reply);
        d->answered += !s->node.failed;
    }
    return d->answered > first;
}

/* A large budget that is partly deleted may no longer be listed, so the user needs the names. False after a message. */
static bool finish_page(struct deletion *d)
{
    const bool is_dry_run = d->options->flags.dry_run;
    for (size_t i = 0; is_dry_run && i < page_count(d->page); i++) print_deleted(d, page_name(d->page, i));
    if (is_dry_run || budget_sender_send(&d->sender, delete_page, d)) return true;
    for (size_t i = d->answered; !d->sender.is_hopeless && i < page_count(d->page); i++)
        report_failure(d, page_name(d->page, i), "no node has confirmed it; delete it by name");
    return false;
}

static bool delete_in_shard(struct deletion *d)
{
    bool ok = true;
    do {
        ok = budget_sender_send(&d->sender, list_page, d) && finish_page(d) && output_flush(d->out);
    } while (ok && page_cursor(d->page).len > 0);
    freeReplyObject(d->page);
    d->page = NULL;
    return ok;
}

static void report_totals(const struct deletion *d, bool has_finished)
{
    const char *plural = output_plural(d->deleted);
    const char *rest = has_finished ? "" : "; more may match, and it is safe to run the same command again";
    if (d->options->flags.dry_run)
        output_error(d->out, "dry run: %" PRIu64 " budget%s would be deleted%s", d->deleted, plural, rest);
    else if (d->refused > 0)
        output_error(d->out, "%" PRIu64 " budget%s deleted, %" PRIu64 " refused%s", d->deleted, plural, d->refused,
                     rest);
    else
        output_error(d->out, "%" PRIu64 " budget%s deleted%s", d->deleted, plural, rest);
}

int budget_delete_matching(const struct options *o, struct output *out)
{
    struct deletion d = { .options = o, .out = out };
    if (!check_options(o, out) || !budget_sender_init(&d.sender, o, out)) return EXIT_USAGE;
    const bool is_open = budget_sender_open(&d.sender);
    const size_t shards = is_open ? pipeline_shard_count(&d.sender.node) : 0;
    bool ok = is_open;
    for (; ok && d.shard < shards; d.shard++) ok = delete_in_shard(&d);
    budget_sender_close(&d.sender);
    if (is_open) report_totals(&d, ok);
    return ok && d.refused == 0 ? EXIT_OK : EXIT_FAILED;
}
