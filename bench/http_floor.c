/* SPDX-License-Identifier: Apache-2.0 */
/* What an HTTP request costs when nothing is done for it: reads it on a loop of libuv, as a node does, finds its end
 * with llhttp, and writes an answer that was made before. So the kernel's share and the loop's, and a parser. With a
 * file the answer may say that something was counted: it leaves when the new value is in the file, which is synced
 * within 10 ms.
 *
 *   http_floor PORT ANSWER [FILE]      listens on 127.0.0.1; ANSWER is a file with the bytes of one answer */
#include "bench/reply.h"
#include "bench/synced_file.h"

#include <llhttp.h>
#include <stdio.h>
#include <stdlib.h>

#define READ_BYTES (64u << 10)
#define ANSWER_BYTES_MAX 4096u
#define BACKLOG 1024

struct connection {
    uv_tcp_t tcp;
    llhttp_t parser;
    struct connection *next; /* of those to be answered */
};

static char answer[ANSWER_BYTES_MAX];
static size_t answer_bytes;
static struct connection *answering;

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static int answer_write(struct connection *c)
{
    return reply_send(&c->tcp, answer, answer_bytes) ? 0 : -1;
}

static int on_request(llhttp_t *parser)
{
    struct connection *c = parser->data;
    if (file < 0) return answer_write(c);
    c->next = answering;
    answering = c;
    return 0;
}

/* One value for all that was counted in this turn of the loop. */
static void on_prepare(uv_prepare_t *prepare)
{
    static const char entry[24];
    (void)prepare;
    if (!answering) return;
    file_write(entry, sizeof entry);
    for (; answering; answering = answering->next) REQUIRE(answer_write(answering) == 0);
}

static void give_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    static char bytes[READ_BYTES];
    (void)handle;
    (void)suggested;
    *ret_buf = uv_buf_init(bytes, sizeof bytes);
}

static void on_read(uv_stream_t *stream, ssize_t got, const uv_buf_t *buf)
{
    struct connection *c = stream->data;
    if (got >= 0 && llhttp_execute(&c->parser, buf->base, (size_t)got) == HPE_OK) return;
    uv_close((uv_handle_t *)stream, on_closed);
}

static void on_connection(uv_stream_t *listener, int status)
{
    static const llhttp_settings_t callbacks = { .on_message_complete = on_request };
    struct connection *c = calloc(1, sizeof *c);
    REQUIRE(status == 0 && c);
    llhttp_init(&c->parser, HTTP_REQUEST, &callbacks);
    c->parser.data = c;
    REQUIRE(uv_tcp_init(listener->loop, &c->tcp) == 0);
    c->tcp.data = c;
    REQUIRE(uv_accept(listener, (uv_stream_t *)&c->tcp) == 0 && uv_tcp_nodelay(&c->tcp, 1) == 0);
    REQUIRE(uv_read_start((uv_stream_t *)&c->tcp, give_buffer, on_read) == 0);
}

int main(int argc, char **argv)
{
    uv_loop_t *loop = uv_default_loop();
    uv_tcp_t listener;
    uv_prepare_t prepare;
    struct sockaddr_in address;
    FILE *made = argc == 3 || argc == 4 ? fopen(argv[2], "rb") : NULL;
    if (!loop || !made) {
        fputs("usage: http_floor PORT ANSWER [FILE]\n", stderr);
        return 2;
    }
    if (argc == 4) {
        file_open(argv[3]);
        file_sync_always(loop, false);
        REQUIRE(uv_prepare_init(loop, &prepare) == 0 && uv_prepare_start(&prepare, on_prepare) == 0);
    }
    answer_bytes = fread(answer, 1, sizeof answer, made);
    REQUIRE(fclose(made) == 0 && answer_bytes > 0);
    REQUIRE(uv_ip4_addr("127.0.0.1", (int)strtol(argv[1], NULL, 10), &address) == 0);
    REQUIRE(uv_tcp_init(loop, &listener) == 0);
    REQUIRE(uv_tcp_bind(&listener, (const struct sockaddr *)&address, 0) == 0);
    REQUIRE(uv_listen((uv_stream_t *)&listener, BACKLOG, on_connection) == 0);
    return uv_run(loop, UV_RUN_DEFAULT);
}
