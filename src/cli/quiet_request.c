/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/quiet_request.h"

#include "cli/ask.h"
#include "cli/json_tree.h"

#include <stdio.h>

bool request_fail_unexpected(struct request *r, const struct endpoint *node)
{
    snprintf(r->reason, sizeof r->reason, "unexpected response from %s; check that it runs this version of Quipu",
             node->text);
    return false;
}

/* Another address is better than a node that is loading. */
static bool stop_waiting(void *context, uint32_t waited_s)
{
    (void)context;
    (void)waited_s;
    return false;
}

json_t *request_send(struct request *r, const struct caller *caller, const struct endpoint *node)
{
    const struct call call = { .node = node,
                               .caller = caller,
                               .method = r->body ? "POST" : "GET",
                               .path = r->path,
                               .body = bytes_of_text(r->body ? r->body : ""),
                               .timeout_ms = r->timeout_ms > 0 ? r->timeout_ms : CLIENT_TIMEOUT_MS,
                               .waiting = stop_waiting };
    struct answer answer;
    struct failure failure;
    r->status = 0;
    if (client_call(&call, &answer, &failure) != ERR_OK) {
        snprintf(r->reason, sizeof r->reason, "%s", failure.text);
        return NULL;
    }
    json_t *body = json_tree_read(buffer_view(&answer.body));
    buffer_release(&answer.body);
    r->status = answer.status;
    if (answer.status == 200 && json_is_object(body)) return body;
    const char *detail = answer.status == 404 ? "it lacks this route; upgrade it" : ask_text(body, "detail");
    if (!detail) detail = ask_text(body, "title");
    snprintf(r->reason, sizeof r->reason, "%s returned HTTP %u%s%s", node->text, answer.status, detail ? ": " : "",
             detail ? detail : "");
    if (answer.status == 200) request_fail_unexpected(r, node);
    json_decref(body);
    return NULL;
}
