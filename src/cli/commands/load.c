/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/commands/load.h"

#include "access/password.h"
#include "base/alloc.h"
#include "base/random.h"
#include "cli/replies.h"
#include "os/clock.h"
#include "os/loop.h"
#include "resp/reply.h"

#include <llhttp.h>
#include <stdio.h>
#include <unistd.h>
#include <uv.h>

#define READ_BYTES (64u << 10)
#define SILENCE_S 10 /* seconds without any reply before giving up */

struct client {
    uv_tcp_t tcp;
    uv_write_t write;
    struct load *load;
    struct buffer request;
    uint32_t waiting; /* outstanding replies of the batch */
    uint64_t sent_us;
    bool is_writing;
    bool logs_in; /* the next reply is to AUTH */
    struct replies replies;
    llhttp_t parser;
};

struct load {
    const struct load_options *options;
    struct load_result *result;
    struct failure *failure;
    enum err err;
    uv_loop_t loop;
    uv_timer_t timer;
    struct random random;
    uint64_t began_us, next; /* next: the next counter to delete */
    uint64_t replies_before; /* replies at the last tick; silent_s counts the ticks without new ones */
    uint32_t silent_s;
    uint32_t opened, working;
    bool has_ended;
    llhttp_settings_t settings;
    struct client *clients;
    char input[READ_BYTES];
};

static void end(struct load *l)
{
    if (l->has_ended) return;
    l->has_ended = true;
    l->result->took_us = clock_us() - l->began_us;
    uv_close((uv_handle_t *)&l->timer, NULL);
    for (uint32_t i = 0; i < l->opened; i++) uv_close((uv_handle_t *)&l->clients[i].tcp, NULL);
}

static void fail(struct load *l, const char *what, const char *reason)
{
    if (l->has_ended) return;
    l->err = ERR_IO;
    l->failure->maybe_done = true;
    snprintf(l->failure->text, sizeof l->failure->text, "%s %.160s: %s", what, l->options->node->text, reason);
    end(l);
}

/* Commands */

static void put_command(struct load *l, struct buffer *out, uint64_t counter)
{
    const struct load_options *o = l->options;
    char name[LOAD_NAME_BYTES];
    const int len = snprintf(name, sizeof name, LOAD_NAME, o->tag, counter);
    if (o->protocol == LOAD_RESP) {
        buffer_printf(out, "*2\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", o->deletes ? 3 : 4, o->deletes ? "DEL" : "INCR", len,
                      name);
        return;
    }
    buffer_printf(out, "%s /v1/counters/%s%s HTTP/1.1\r\nHost: %s\r\n", o->deletes ? "DELETE" : "POST", name,
                  o->deletes ? "" : "/increment", o->node->text);
    if (o->caller->authorization) buffer_printf(out, "Authorization: %s\r\n", o->caller->authorization);
    buffer_text(out, o->deletes ? "\r\n" : "Content-Length: 0\r\n\r\n");
}

static void advance(struct client *c);

static void on_written(uv_write_t *write, int status)
{
    struct client *c = write->data;
    c->is_writing = false;
    if (status < 0) fail(c->load, "cannot send to", loop_strerror(status));
    advance(c);
}

static void send_request(struct client *c)
{
    const uv_buf_t buf = uv_buf_init((char *)c->request.ptr, (unsigned)c->request.len);
    c->sent_us = clock_us();
    const int sent = uv_try_write((uv_stream_t *)&c->tcp, &buf, 1);
    if (sent == (int)c->request.len) return;
    if (sent < 0 && sent != UV_EAGAIN) {
        fail(c->load, "cannot send to", loop_strerror(sent));
        return;
    }
    const size_t done = sent > 0 ? (size_t)sent : 0;
    const uv_buf_t rest = uv_buf_init((char *)c->request.ptr + done, (unsigned)(c->request.len - done));
    c->write.data = c;
    c->is_writing = true;
    const int err = uv_write(&c->write, (uv_stream_t *)&c->tcp, &rest, 1, on_written);
    if (err) fail(c->load, "cannot send to", loop_strerror(err));
}

static void send_login(struct client *c)
{
    struct reply command = { .out = &c->request };
    reply_array(&command, 3);
    reply_bulk(&command, bytes_of_text("AUTH"));
    reply_bulk(&command, c->load->options->caller->user);
    reply_bulk(&command, c->load->options->caller->password);
    send_request(c);
}

/* Sends the next batch, or retires the client if no work is left. */
static void send_batch(struct client *c)
{
    struct load *l = c->load;
    const struct load_options *o = l->options;
    buffer_clear(&c->request);
    const bool is_over = !o->deletes && clock_us() - l->began_us >= (uint64_t)o->seconds * 1000000;
    for (c->waiting = 0; c->waiting < o->pipeline && (o->deletes ? l->next < o->counters : !is_over); c->waiting++)
        put_command(l, &c->request, o->deletes ? l->next++ : random_below(&l->random, o->counters));
    if (c->request.failed) {
        l->err = ERR_NOMEM;
        end(l);
    } else if (c->waiting > 0) {
        send_request(c);
    } else if (--l->working == 0) {
        end(l);
    }
}

/* The last reply and the write's callback may come in either order. */
static void advance(struct client *c)
{
    if (!c->load->has_ended && c->waiting == 0 && !c->logs_in && !c->is_writing) send_batch(c);
}

/* Replies */

static void take_reply(void *context, bool is_refusal, struct bytes text)
{
    struct client *c = context;
    struct load_result *r = c->load->result;
    const uint64_t us = clock_us() - c->sent_us;
    if (c->logs_in) {
        char reason[160];
        c->logs_in = false;
        snprintf(reason, sizeof reason, "%.*s", (int)text.len, (const char *)text.ptr);
        if (is_refusal) fail(c->load, "cannot log in to", reason);
        return;
    }
    if (!is_refusal)
        r->counted++;
    else if (r->refused++ == 0)
        snprintf(r->refusal, sizeof r->refusal, "%.*s", (int)text.len, (const char *)text.ptr);
    histogram_add(&r->latency, us);
    if (us > r->worst_us) r->worst_us = us;
    if (c->waiting > 0) c->waiting--;
}

static int on_message(llhttp_t *parser)
{
    struct client *c = parser->data;
    char text[24];
    const unsigned status = parser->status_code;
    const int len = snprintf(text, sizeof text, "status %u", status);
    take_reply(c, status >= 300, bytes_of(text, (size_t)len));
    return 0;
}

static void on_read(uv_stream_t *stream, ssize_t got, const uv_buf_t *buf)
{
    struct client *c = stream->data;
    struct load *l = c->load;
    if (got == 0 || l->has_ended) return;
    if (got < 0) {
        fail(l, "no response from", got == UV_EOF ? "it closed the connection" : loop_strerror((int)got));
        return;
    }
    if (l->options->protocol == LOAD_RESP)
        replies_take(&c->replies, bytes_of(buf->base, (size_t)got));
    else if (llhttp_execute(&c->parser, buf->base, (size_t)got) != HPE_OK)
        fail(l, "no response from", "the data received is not HTTP");
    advance(c);
}

static void give_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    struct client *c = handle->data;
    (void)suggested;
    *ret_buf = uv_buf_init(c->load->input, sizeof c->load->input);
}

static void on_tick(uv_timer_t *timer)
{
    struct load *l = timer->data;
    const uint64_t replies = l->result->counted + l->result->refused;
    l->result->took_us = clock_us() - l->began_us;
    l->silent_s = replies == l->replies_before ? l->silent_s + 1 : 0;
    l->replies_before = replies;
    if (l->silent_s >= SILENCE_S) fail(l, "no response from", "timed out after 10 s");
    if (!l->has_ended && l->options->tick) l->options->tick(l->options->context, l->result);
}

/* Setup */

static bool open_client(struct load *l, struct client *c)
{
    int fd;
    c->load = l;
    c->tcp.data = c;
    if (client_connect(l->options->node, CLIENT_TIMEOUT_MS, &fd, l->failure) != ERR_OK) {
        l->err = ERR_IO;
        return false;
    }
    REQUIRE(uv_tcp_init(&l->loop, &c->tcp) == 0);
    l->opened++;
    int err = uv_tcp_open(&c->tcp, fd);
    if (err) close(fd);
    if (!err) err = uv_tcp_nodelay(&c->tcp, 1);
    if (!err) err = uv_read_start((uv_stream_t *)&c->tcp, give_buffer, on_read);
    if (err) fail(l, "cannot use a connection to", loop_strerror(err));
    c->replies = (struct replies){ .take = take_reply, .context = c };
    llhttp_init(&c->parser, HTTP_RESPONSE, &l->settings);
    c->parser.data = c;
    return !err;
}

static void start(struct load *l)
{
    for (uint32_t i = 0; i < l->options->connections; i++) {
        if (!open_client(l, &l->clients[i])) {
            end(l);
            return;
        }
    }
    l->began_us = clock_us();
    l->working = l->opened;
    REQUIRE(uv_timer_start(&l->timer, on_tick, 1000, 1000) == 0);
    for (uint32_t i = 0; i < l->opened && !l->has_ended; i++) {
        struct client *c = &l->clients[i];
        c->logs_in = l->options->protocol == LOAD_RESP && l->options->caller->authorization;
        if (c->logs_in)
            send_login(c);
        else
            send_batch(c);
    }
}

enum err load_run(const struct load_options *options, struct load_result *ret_result, struct failure *ret_failure)
{
    struct load *l = mem_alloc_zero(1, sizeof *l);
    struct client *clients = mem_alloc_zero(options->connections, sizeof *clients);
    *ret_result = (struct load_result){ 0 };
    *ret_failure = (struct failure){ 0 };
    if (!l || !clients || uv_loop_init(&l->loop) != 0) {
        mem_free(clients);
        mem_free(l);
        return ERR_NOMEM;
    }
    l->options = options;
    l->result = ret_result;
    l->failure = ret_failure;
    l->clients = clients;
    random_init(&l->random, uv_hrtime());
    llhttp_settings_init(&l->settings);
    l->settings.on_message_complete = on_message;
    REQUIRE(uv_timer_init(&l->loop, &l->timer) == 0);
    l->timer.data = l;
    start(l);
    REQUIRE(uv_run(&l->loop, UV_RUN_DEFAULT) == 0);
    REQUIRE(uv_loop_close(&l->loop) == 0);
    for (uint32_t i = 0; i < options->connections; i++) secret_release(&clients[i].request);
    const enum err err = l->err;
    mem_free(clients);
    mem_free(l);
    return err;
}
