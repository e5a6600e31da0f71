/* SPDX-License-Identifier: Apache-2.0 */
/* WAIT and WAITAOF. A peer acknowledges a write once it is on its disk, so both count the same peers. */
#include "resp/commands/counter.h"

static void put_peers(struct resp_session *s)
{
    reply_integer(&s->reply, s->context.blocked.result.acked.peers);
}

bool session_has_disk(const struct resp_session *s)
{
    struct service_info info = { 0 };
    s->service->ops->info(s->service->server, &info);
    return !info.data_dir_none;
}

static void put_local_and_peers(struct resp_session *s)
{
    reply_array(&s->reply, 2);
    reply_integer(&s->reply, s->context.blocked.result.acked.local && session_has_disk(s));
    reply_integer(&s->reply, s->context.blocked.result.acked.peers);
}

/* The wait also covers the client's reads, because they depend on other clients' writes. */
void ack_wait(struct resp_session *s, struct ack_wanted *wanted, resp_finish *finish)
{
    wanted->commit = s->last_commit;
    wanted->first = s->first_commit;
    /* A strict transaction is committed only after its end. */
    if (s->context.is_atomic && command_is_proposing(&s->context)) wanted->timeout_ms = 1;
    session_block(s, command_await_replicas(&s->context, *wanted), finish);
}

static bool read_timeout(struct resp_session *s, struct bytes text, uint64_t *ret_ms)
{
    int64_t ms;
    const int64_t now_ms = (int64_t)(s->service->ops->wall_us(s->service->server) / 1000);
    const char *error = NULL;
    if (bytes_to_int64(text, &ms) != ERR_OK)
        error = "ERR timeout is not an integer or out of range";
    else if (ms < 0)
        error = "ERR timeout is negative";
    else if (ms > INT64_MAX - now_ms)
        error = "ERR timeout is out of range";
    if (error) {
        reply_error(&s->reply, error);
        return false;
    }
    *ret_ms = (uint64_t)ms;
    return true;
}

static uint32_t peers_of(int64_t number)
{
    if (number < 0) return 0;
    return number < UINT32_MAX ? (uint32_t)number : UINT32_MAX;
}

void command_wait(struct resp_session *s, const struct request *q)
{
    struct ack_wanted wanted = { 0 };
    int64_t peers;
    if (!read_integer(s, request_arg(q, 1), &peers) || !read_timeout(s, request_arg(q, 2), &wanted.timeout_ms)) return;
    wanted.peers = peers_of(peers);
    if (s->is_script_call) /* it cannot block, and its writes are not sent before it ends */
        reply_integer(&s->reply, 0);
    else
        ack_wait(s, &wanted, put_peers);
}

void command_waitaof(struct resp_session *s, const struct request *q)
{
    struct ack_wanted wanted = { 0 };
    int64_t local, peers;
    if (!read_integer(s, request_arg(q, 1), &local)) return;
    if (local < 0 || local > 1) {
        reply_error(&s->reply, "ERR value is out of range, value must between 0 and 1");
        return;
    }
    if (bytes_to_int64(request_arg(q, 2), &peers) != ERR_OK || peers < 0) {
        reply_error(&s->reply, "ERR value is out of range, must be positive");
        return;
    }
    if (!read_timeout(s, request_arg(q, 3), &wanted.timeout_ms)) return;
    if (local > 0 && !session_has_disk(s)) {
        reply_error(&s->reply, "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.");
        return;
    }
    wanted.local = local > 0;
    wanted.peers = peers_of(peers);
    ack_wait(s, &wanted, put_local_and_peers);
}
