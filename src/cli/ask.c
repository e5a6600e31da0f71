/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ask.h"

#include "cli/json_rows.h"
#include "cli/nodes.h"
#include "cli/shard_set.h"
#include "http/fault.h"
#include "http/json.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *ask_path(struct buffer *path)
{
    buffer_u8(path, '\0');
    return path->failed ? NULL : (const char *)path->ptr;
}

void ask_parameter(struct buffer *path, const char *name, const char *value)
{
    if (!value) return;
    buffer_printf(path, "&%s=", name);
    client_escape(path, bytes_of_text(value));
}

static json_t *parse(const struct answer *answer)
{
    return json_loadb((const char *)answer->body.ptr, answer->body.len, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
}

/* A 5xx without Quipu's error body comes from a proxy, which may have forwarded the request. Like a broken connection,
 * it says nothing about the outcome. */
static bool is_proxy_failure(const struct answer *answer)
{
    if (answer->status < 500) return false;
    json_t *body = parse(answer);
    const char *type = ask_text(body, "type");
    const bool is_own = type && strstr(type, "urn:quipu:problem:") == type;
    json_decref(body);
    return !is_own;
}

/* Reports the node's problem details (RFC 9457), or the basic API's {"error":...}. */
static void report_status(const struct output *out, const struct question *q, const struct answer *answer)
{
    json_t *problem = parse(answer);
    const char *detail = ask_text(problem, "detail");
    if (!detail) detail = ask_text(problem, "error");
    if (!detail) detail = ask_text(problem, "title");
    bool unsure = is_proxy_failure(answer) || json_is_true(json_object_get(problem, "indeterminate"));
    const bool is_wrong_type = ask_text_is(problem, "type", "urn:quipu:problem:wrong-type");
    const char *advice = unsure ? q->indeterminate_hint : is_wrong_type ? q->type_hint : NULL;
    const char *limit = ask_text(problem, "name");
    int64_t retry_ms;
    if (q->not_integer && ask_text_is(problem, "title", fault_title(FAULT_NOT_INTEGER)))
        *q->not_integer = true;
    else if (limit && ask_integer(problem, "retry_after_ms", &retry_ms))
        output_error(out, "%s returned HTTP %u: the rate limit %s is reached; retry in %" PRId64 " ms", q->node->text,
                     answer->status, limit, retry_ms);
    else
        output_error(out, "%s returned HTTP %u%s%s%s%s", q->node->text, answer->status, detail ? ": " : "",
                     detail ? detail : "", advice ? "; " : "", advice ? advice : "");
    json_decref(problem);
}

/* False after a message, or after setting a flag of the question. */
static bool has_status(const struct output *out, const struct question *q, const struct answer *answer, unsigned wanted)
{
    if (q->status && !is_proxy_failure(answer)) *q->status = answer->status;
    if (answer->status == wanted) return true;
    if (q->problem) *q->problem = parse(answer);
    if (q->missing && answer->status == 404)
        *q->missing = true;
    else if (q->refused && (answer->status == 400 || answer->status == 409))
        *q->refused = true;
    else if (q->unmet && answer->status == 412)
        *q->unmet = true;
    else if (q->moved && answer->status == 307)
        *q->moved = true;
    else
        report_status(out, q, answer);
    return false;
}

static json_t *read_body(const struct output *out, const struct question *q, const struct answer *answer)
{
    struct answer rest = { 0 };
    const bool is_valid =
        !q->rows_member || json_rows_split(buffer_view(&answer->body), q->rows_member, q->rows, &rest.body);
    json_t *value = is_valid ? parse(q->rows_member ? &rest : answer) : NULL;
    buffer_release(&rest.body);
    if (!value) {
        output_error(out, "the response from %s is not JSON%s%s", q->node->text, q->indeterminate_hint ? "; " : "",
                     q->indeterminate_hint ? q->indeterminate_hint : "");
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

/* As ask_path. */
static const char *write_target(const struct question *q, struct buffer *target)
{
    buffer_text(target, q->path);
    if (q->parent) client_escape(target, bytes_of_text(q->parent));
    if (q->parent) buffer_text(target, q->infix);
    if (q->name) client_escape(target, bytes_of_text(q->name));
    if (q->suffix) buffer_text(target, q->suffix);
    const bool has_query = strchr(q->suffix ? q->suffix : q->path, '?') != NULL;
    if (q->db > 0) buffer_printf(target, "%cdb=%" PRIu32, has_query ? '&' : '?', q->db);
    return ask_path(target);
}

/* False after a message. */
static bool call_node(const struct options *o, const struct output *out, const struct question *q,
                      struct answer *ret_answer)
{
    struct failure failure;
    char *body = q->body ? json_dumps(q->body, JSON_COMPACT) : NULL;
    struct buffer path = { 0 };
    if (!q->path || !write_target(q, &path) || (q->body && !body)) {
        buffer_release(&path);
        free(body);
        return output_error(out, "%s", err_text(ERR_NOMEM));
    }
    struct call call = { .node = q->node,
                         .caller = &o->caller,
                         .method = q->method ? q->method : "GET",
                         .path = (const char *)path.ptr,
                         .body = bytes_of_text(body ? body : ""),
                         .timeout_ms = q->timeout_ms > 0 ? q->timeout_ms : CLIENT_TIMEOUT_MS,
                         .waiting = q->waiting,
                         .context = q->context,
                         .part = q->part,
                         .part_bytes = q->part_bytes,
                         .if_match = q->if_match,
                         .event_id = q->event_id,
                         .link = q->link };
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
    bool unsure = failure.maybe_done && q->indeterminate_hint;
    return output_error(out, "%s%s%s", failure.text, unsure ? "; " : "", unsure ? q->indeterminate_hint : "");
}

bool ask_shards(const struct options *o, const struct output *out, uint32_t timeout_ms)
{
    if (o->shards->is_known) return true;
    const struct question q = { &o->node, .path = "/v1/shards", .timeout_ms = timeout_ms };
    struct answer answer = { 0 };
    if (!call_node(o, out, &q, &answer)) return false;
    json_t *map = has_status(out, &q, &answer, 200) ? read_body(out, &q, &answer) : NULL;
    const enum err err = map ? shard_set_read(o->shards, map, &o->node) : ERR_IO;
    if (err == ERR_INVALID) (void)ask_report_unexpected(out, &o->node);
    if (err == ERR_NOMEM) output_error(out, "%s", err_text(err));
    json_decref(map);
    buffer_release(&answer.body);
    return err == ERR_OK;
}

bool ask_select_shard(const struct options *o, const struct output *out, size_t index, struct options *ret_options)
{
    struct failure failure;
    return shard_select(o, index, ret_options, &failure) || output_error(out, "%s", failure.text);
}

/* The shards are looked up only after a redirect, which saves an unsharded cluster a request. A redirected request has
 * not run. Points q->node to the node that was asked, which may be in *shard. False after a message. */
static bool call_owner(const struct options *o, const struct output *out, struct question *q, struct options *shard,
                       struct answer *answer)
{
    if (!q->key || !spans_shards(o)) {
        if (!call_node(o, out, q, answer)) return false;
        if (!q->key || answer->status != 307) return true;
        struct options redirecting = *o;
        redirecting.node = *q->node;
        if (!ask_shards(&redirecting, out, 0)) return false;
        if (!spans_shards(o)) return true;
        buffer_release(&answer->body);
    }
    if (!ask_select_shard(o, out, shard_of_key(o, bytes_of_text(q->key)), shard)) return false;
    q->node = &shard->node;
    return call_node(o, out, q, answer);
}

/* False after a message, or after setting a flag of the question. *ret_json: the body, unless ret_json is NULL. */
static bool ask_for_status(const struct options *o, const struct output *out, struct question q, unsigned wanted,
                           json_t **ret_json)
{
    struct answer answer = { 0 };
    struct options shard;
    if (!q.node) q.node = &o->node;
    const bool is_wanted = call_owner(o, out, &q, &shard, &answer) && has_status(out, &q, &answer, wanted);
    if (is_wanted && ret_json) *ret_json = read_body(out, &q, &answer);
    buffer_release(&answer.body);
    return is_wanted;
}

json_t *ask(const struct options *o, const struct output *out, const struct question *question)
{
    json_t *value = NULL;
    return ask_for_status(o, out, *question, 200, &value) ? value : NULL;
}

json_t *ask_other_nodes(const struct options *o, const struct output *out, struct question q, const char *id,
                        struct endpoint *node)
{
    json_t *response = NULL;
    q.node = node;
    for (uint32_t i = 0; !response && i < o->nodes_count; i++) {
        *node = nodes_at(o, i);
        if (strcmp(node->text, o->node.text) == 0) continue;
        output_error(out, "retrying on %s with --id %s", node->text, id);
        response = ask(o, out, &q);
    }
    return response;
}

json_t *ask_quietly(const struct endpoint *node, const struct caller *caller, const char *path, uint32_t timeout_ms,
                    struct failure *ret_failure)
{
    struct answer answer = { 0 };
    struct failure ignored;
    if (client_get(node, caller, path, timeout_ms, &answer, ret_failure ? ret_failure : &ignored) != ERR_OK)
        return NULL;
    json_t *value = answer.status == 200 ? parse(&answer) : NULL;
    buffer_release(&answer.body);
    return value;
}

bool ask_done(const struct options *o, const struct output *out, const struct question *question)
{
    return ask_for_status(o, out, *question, 204, NULL);
}

bool ask_streamed(const struct options *o, const struct output *out, const struct question *question)
{
    return ask_for_status(o, out, *question, 200, NULL);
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

bool ask_bytes(const json_t *object, const char *member, uint8_t room[NAME_BYTES_MAX], struct bytes *ret_bytes)
{
    const json_t *text = json_object_get(object, member);
    *ret_bytes = json_is_string(text) ? bytes_of(json_string_value(text), json_string_length(text)) : bytes_of(room, 0);
    if (text) return json_is_string(text);
    char encoded_member[32];
    snprintf(encoded_member, sizeof encoded_member, "%s_base64", member);
    const char *encoded = ask_text(object, encoded_member);
    return encoded && base64_read(bytes_of_text(encoded), room, NAME_BYTES_MAX, &ret_bytes->len) == ERR_OK;
}

bool name_is_valid(const struct output *out, const char *name)
{
    const size_t len = strlen(name);
    if (len >= 1 && len <= NAME_BYTES_MAX) return true;
    return output_error(out, "the name is %zu bytes long; allowed: 1 to %u", len, (unsigned)NAME_BYTES_MAX);
}

int ask_report_unexpected(const struct output *out, const struct endpoint *node)
{
    output_error(out, "unexpected response from %s; check that it runs a compatible version of Quipu", node->text);
    return EXIT_FAILED;
}
