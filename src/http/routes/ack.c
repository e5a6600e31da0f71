/* SPDX-License-Identifier: Apache-2.0 */
/* ?ack=n&timeout_ms=t on a write: the response waits until n peers have it on disk, or is a 202 after the timeout. */
#include "http/exchange.h"
#include "http/query.h"

#define TIMEOUT_MS_DEFAULT 5000

bool ack_read(struct exchange *x)
{
    const struct query_value ack = exchange_parameter(x, "ack");
    int64_t peers = 0, timeout_ms = TIMEOUT_MS_DEFAULT;
    if (!query_integer(exchange_parameter(x, "timeout_ms"), 0, UINT32_MAX, &timeout_ms))
        return exchange_refuse(x, "timeout_ms must be a number of milliseconds below 2^32; 0 waits indefinitely");
    if (!query_integer(ack, 0, UINT32_MAX, &peers)) return exchange_refuse(x, "ack must be a number of peers");
    x->ack->is_given = ack.times > 0;
    x->ack->wanted = (struct ack_wanted){ .peers = (uint32_t)peers, .timeout_ms = (uint64_t)timeout_ms };
    return true;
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
