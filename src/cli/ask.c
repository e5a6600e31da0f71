/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ask.h"

#include "http/fault.h"
#include "http/json.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static json_t *parse(const struct answer *answer)
{
    return json_loadb((const char *)answer->body.ptr, answer->body.len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
}

/* Reports the node's problem details (RFC 9457), or the basic API's {"error":...}. */
static void report_status(const struct output *out, const struct question *q, const struct answer *answer)
{
    json_t *problem = parse(answer);
    const char *detail = ask_text(problem, "detail");
    if (!detail) detail = ask_text(problem, "error");
    if (!detail) detail = ask_text(problem, "title");
    bool unsure = q->unsure_text && json_is_true(json_object_get(problem, "indeterminate"));
    const bool is_wrong_type = ask_text_is(problem, "type", "urn:quipu:problem:wrong-type");
    const char *advice = unsure ? q->unsure_text : is_wrong_type ? q->type_hint : NULL;
    if (q->not_integer && ask_text_is(problem, "title", fault_title(FAULT_NOT_INTEGER)))
        *q->not_integer = true;
    else
        output_error(out, "%s returned HTTP %u%s%s%s%s", q->node->text, answer->status, detail ? ": " : "",
                     detail ? detail : "", advice ? "; " : "", advice ? advice : "");
    json_decref(problem);
}

static json_t *take_answer(const struct output *out, const struct question *q, const struct answer *answer,
                           bool *ret_missing)
{
    if (answer->status == 404 && q->may_be_missing) {
        *ret_missing = true;
        return NULL;
    }
    if (q->refused && (answer->status == 400 || answer->status == 409)) {
        *q->refused = true;
        return NULL;
    }
    if (answer->status != 200) {
        report_status(out, q, answer);
        return NULL;
    }
    json_t *value = parse(answer);
    if (!value) {
        output_error(out, "the response from %s is not JSON%s%s", q->node->text, q->unsure_text ? "; " : "",
                     q->unsure_text ? q->unsure_text : "");
    }
    return value;
}

struct wait_notice {
    const char *node;
    bool is_shown;
};

/* The default progress display, for subcommands that supply none. */
static bool show_waiting(void *context, uint32_t waited_s)
{
    struct wait_notice *wait_notice = context;
    char text[128];
    snprintf(text, sizeof text, "waiting for %.80s (%" PRIu32 " s)", wait_notice->node, waited_s);
    output_progress(text);
    return wait_notice->is_shown = true;
}

/* False after a message. */
static bool call_node(const struct output *out, const struct question *q, struct answer *ret_answer)
{
    struct failure failure;
    char *body = q->body ? json_dumps(q->body, JSON_COMPACT) : NULL;
    struct buffer path = { 0 };
    buffer_text(&path, q->path);
    if (q->db > 0) buffer_printf(&path, "%cdb=%" PRIu32, strchr(q->path, '?') ? '&' : '?', q->db);
    buffer_u8(&path, '\0');
    if (path.failed || (q->body && !body)) {
        buffer_release(&path);
        free(body);
        output_error(out, "%s", err_text(ERR_NOMEM));
        return false;
    }
    struct call call = { .node = q->node,
                         .caller = q->caller,
                         .method = q->method,
                         .path = (const char *)path.ptr,
                         .body = bytes_of_text(body ? body : ""),
                         .timeout_ms = q->timeout_ms > 0 ? q->timeout_ms : CLIENT_TIMEOUT_MS,
                         .waiting = q->waiting,
                         .context = q->context,
                         .part = q->part,
                         .part_bytes = q->part_bytes,
                         .event_id = q->event_id };
    struct wait_notice wait_notice = { .node = q->node->text };
    if (!q->waiting && !q->part) {
        call.waiting = show_waiting;
        call.context = &wait_notice;
    }
    enum err err = client_call(&call, ret_answer, &failure);
    if (wait_notice.is_shown) output_progress(NULL);
    buffer_release(&path);
    free(body);
    if (err == ERR_OK) return true;
    bool unsure = failure.maybe_done && q->unsure_text;
    output_error(out, "%s%s%s", failure.text, unsure ? "; " : "", unsure ? q->unsure_text : "");
    return false;
}

json_t *ask(const struct output *out, const struct question *question, bool *ret_missing)
{
    struct answer answer = { 0 };
    if (!call_node(out, question, &answer)) return NULL;
    json_t *value = take_answer(out, question, &answer, ret_missing);
    buffer_release(&answer.body);
    return value;
}

json_t *ask_quietly(const struct endpoint *node, const struct caller *caller, const char *path, uint32_t timeout_ms)
{
    const struct call call = { .node = node,
                               .caller = caller,
                               .method = "GET",
                               .path = path,
                               .body = bytes_of_text(""),
                               .timeout_ms = timeout_ms };
    struct answer answer = { 0 };
    struct failure failure;
    if (client_call(&call, &answer, &failure) != ERR_OK) return NULL;
    json_t *value = answer.status == 200 ? parse(&answer) : NULL;
    buffer_release(&answer.body);
    return value;
}

bool ask_done(const struct output *out, const struct question *question, bool *ret_missing)
{
    struct answer answer = { 0 };
    if (!call_node(out, question, &answer)) return false;
    bool done = answer.status == 204;
    if (answer.status == 404 && question->may_be_missing)
        *ret_missing = true;
    else if (!done)
        report_status(out, question, &answer);
    buffer_release(&answer.body);
    return done;
}

bool ask_streamed(const struct output *out, const struct question *question)
{
    struct answer answer = { 0 };
    if (!call_node(out, question, &answer)) return false;
    if (answer.status != 200) report_status(out, question, &answer);
    buffer_release(&answer.body);
    return answer.status == 200;
}

const char *ask_text(const json_t *object, const char *member)
{
    return json_string_value(json_object_get(object, member));
}

bool ask_text_is(const json_t *object, const char *member, const char *text)
{
    const char *found = ask_text(object, member);
    return found && strcmp(found, text) == 0;
}

bool ask_integer(const json_t *object, const char *member, int64_t *ret_value)
{
    const json_t *value = json_object_get(object, member);
    if (!json_is_integer(value)) return false;
    *ret_value = json_integer_value(value);
    return true;
}

static bool named_read(const json_t *counter, const char *member, struct counter_shown *ret_counter)
{
    const json_t *name = json_object_get(counter, "name");
    const char *encoded = ask_text(counter, "name_base64");
    uint8_t *decoded = ret_counter->decoded;
    size_t len = 0;
    if (!ask_integer(counter, member, &ret_counter->value)) return false;
    if (name ? !json_is_string(name) : !encoded) return false;
    if (!name && base64_read(bytes_of_text(encoded), decoded, NAME_BYTES_MAX, &len) != ERR_OK) return false;
    ret_counter->name = name ? bytes_of(json_string_value(name), json_string_length(name)) : bytes_of(decoded, len);
    return true;
}

bool counter_read(const json_t *counter, struct counter_shown *ret_counter)
{
    return named_read(counter, "value", ret_counter);
}

bool hash_read(const json_t *hash, struct counter_shown *ret_hash)
{
    return named_read(hash, "length", ret_hash);
}

int ask_report_unexpected(const struct output *out, const struct endpoint *node)
{
    output_error(out, "unexpected response from %s; check that it runs a compatible version of Quipu", node->text);
    return 1;
}
