/* SPDX-License-Identifier: Apache-2.0 */
/* ?ack=n&timeout_ms=t on a write: the response waits until n peers have it on disk, or is a 202 after the timeout. */
#include "http/exchange.h"
#include "http/query.h"

#define TIMEOUT_MS_DEFAULT 5000

/* False if the parameter is repeated, or is not an integer from 0 to max. */
static bool read_number(struct bytes query, const char *name, int64_t max, int64_t *ret_number, bool *ret_given)
{
    uint32_t times;
    const struct bytes text = query_find(query, bytes_of_text(name), &times);
    *ret_given = times > 0;
    if (times == 0) return true;
    return times == 1 && bytes_to_int64(text, ret_number) == ERR_OK && *ret_number >= 0 && *ret_number <= max;
}

bool ack_read(struct exchange *x)
{
    const struct bytes query = x->request->query;
    int64_t peers = 0, timeout_ms = TIMEOUT_MS_DEFAULT;
    bool has_timeout;
    const char *error = NULL;
    if (!read_number(query, "ack", UINT32_MAX, &peers, &x->ack->is_given)) error = "ack must be a number of peers";
    if (!read_number(query, "timeout_ms", UINT32_MAX, &timeout_ms, &has_timeout))
        error = "timeout_ms must be a number of milliseconds below 2^32; 0 waits indefinitely";
    if (error) answer_fail(x->answer, FAULT_INVALID, error);
    x->ack->wanted = (struct ack_wanted){ .peers = (uint32_t)peers, .timeout_ms = (uint64_t)timeout_ms };
    return !error;
}

/* Adds "acked" to the write's response object, or creates the object for a DELETE. */
static void ack_finish(struct exchange *x)
{
    struct answer *a = x->answer;
    const uint32_t peers = x->context->blocked.result.acked.peers;
    if (a->body.len > 0) {
        a->body.len--; /* drop the closing brace */
        buffer_text(&a->body, ",\"acked\":");
    } else {
        buffer_text(&a->body, "{\"acked\":");
    }
    buffer_decimal(&a->body, peers);
    buffer_u8(&a->body, '}');
    a->status = peers < x->ack->wanted.peers ? 202 : 200;
}

void ack_begin(struct exchange *x)
{
    if (x->finish || x->answer->status >= 300 || !x->ack->is_given) return;
    if (command_await_replicas(x->context, x->ack->wanted) == ERR_OK) {
        x->finish = ack_finish;
        return;
    }
    /* Out of memory. Report no acks rather than a failure, or the client would repeat the applied write. */
    x->context->blocked.result.acked = (struct acked){ 0 };
    ack_finish(x);
}
