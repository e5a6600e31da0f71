/* SPDX-License-Identifier: Apache-2.0 */
/* What an INCR costs when only that is done which its answer promises: one thread reads on a loop of libuv, as a worker
 * does, finds the counter, adds, writes the new values to a file, and then answers; like a worker it pauses while many
 * clients speak. There are no peers, no deadlines, no other commands, nothing is ever read back, and whatever is not as
 * redis-benchmark sends it ends the program.
 *
 *   resp_floor PORT async|sync FILE      listens on 127.0.0.1; sync: answers once the file is synced, else that is
 *                                        done every 10 ms */
#include "bench/synced_file.h"
#include "server/moderation.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#define READ_BYTES (64u << 10)
#define COMMANDS_MAX (READ_BYTES / 14u) /* of one read: all PING */
#define REPLY_BYTES_MAX 23u             /* ":", 20 digits, CR LF */
#define CELLS (1u << 22)                /* for a million counters and some */
#define NAME_BYTES_MAX 22u
#define BACKLOG 1024

struct cell {
    int64_t value;
    bool is_dirty;
    uint8_t len; /* 0: free */
    char name[NAME_BYTES_MAX];
};

struct connection {
    uv_tcp_t tcp;
    struct connection *next; /* of those with replies to send */
    size_t kept;             /* the beginning of a command, in `in` */
    size_t replied;
    uint64_t heard; /* for moderation_note */
    char in[READ_BYTES], out[COMMANDS_MAX * REPLY_BYTES_MAX];
};

struct command {
    const char *name; /* of the counter; NULL: it asks for something else */
    size_t len;
    uint32_t at; /* where to look for its cell */
    char what;
};

static struct cell *cells;
static struct cell *dirty[COMMANDS_MAX * BACKLOG];
static size_t dirty_count, counters;
static uint64_t executed;
static struct connection *answering;
static struct moderation moderation;
static bool is_sync;

/* --- Counting --- */

static int64_t add(const struct command *c)
{
    uint32_t at = c->at;
    while (cells[at].len > 0 && (cells[at].len != c->len || memcmp(cells[at].name, c->name, c->len) != 0))
        at = (at + 1) % CELLS;
    struct cell *cell = &cells[at];
    if (cell->len == 0) {
        cell->len = (uint8_t)c->len;
        memcpy(cell->name, c->name, c->len);
        counters++;
    }
    if (!cell->is_dirty) dirty[dirty_count++] = cell;
    cell->is_dirty = true;
    return ++cell->value;
}

/* All that was counted in this turn of the loop, in one write. */
static void on_prepare(uv_prepare_t *prepare)
{
    static char entries[sizeof dirty / sizeof *dirty * (NAME_BYTES_MAX + sizeof(int64_t))];
    char *end = entries;
    (void)prepare;
    for (size_t i = 0; i < dirty_count; i++) {
        end = (char *)mempcpy(end, dirty[i]->name, dirty[i]->len);
        end = (char *)mempcpy(end, &dirty[i]->value, sizeof dirty[i]->value);
        dirty[i]->is_dirty = false;
    }
    dirty_count = 0;
    if (end > entries) file_write(entries, (size_t)(end - entries));
    if (end > entries && is_sync) REQUIRE(fdatasync(file) == 0);
    for (struct connection *c = answering; c; c = c->next) { /* it fits: whoever asks reads */
        const uv_buf_t buf = uv_buf_init(c->out, (unsigned)c->replied);
        REQUIRE(uv_try_write((uv_stream_t *)&c->tcp, &buf, 1) == (int)c->replied);
        c->replied = 0;
    }
    answering = NULL;
    if (!is_sync && moderation_pauses(&moderation, uv_hrtime() / 1000)) moderation_pause();
}

/* --- RESP --- */

/* One word; NULL: not all of it is there. */
static const char *word_read(const char *at, const char *end, struct command *c)
{
    size_t len = 0;
    if (at == end) return NULL;
    REQUIRE(*at == '$');
    for (at++; at < end && *at != '\r'; at++) len = 10 * len + (size_t)(*at - '0');
    if (end - at < (ptrdiff_t)len + 4) return NULL;
    c->name = at + 2;
    c->len = len;
    return at + 2 + len + 2;
}

/* Its first word says what is to be done, the second is the counter's name. */
static const char *command_read(const char *at, const char *end, struct command *ret_command)
{
    struct command word = { 0 };
    if (end - at < 4) return NULL;
    const int words = at[1] - '0';
    at += 4;
    *ret_command = word;
    for (int i = 0; i < words; i++) {
        if (!(at = word_read(at, end, &word))) return NULL;
        if (i == 0) ret_command->what = (char)(word.name[2] & ~0x20); /* inCr, inFo, dbSize, others */
        if (i != 1) continue;
        ret_command->name = word.name;
        ret_command->len = word.len;
    }
    ret_command->at = (uint32_t)(XXH3_64bits(ret_command->name, ret_command->len) % CELLS);
    __builtin_prefetch(&cells[ret_command->at], 1);
    return at;
}

static char *number_write(char *to, uint64_t value)
{
    char digits[20], *from = digits + sizeof digits;
    do *--from = (char)('0' + value % 10);
    while ((value /= 10) > 0);
    to = (char *)mempcpy(to, from, (size_t)(digits + sizeof digits - from));
    return (char *)mempcpy(to, "\r\n", 2);
}

static char *execute(const struct command *c, char *to)
{
    char text[64];
    executed++;
    switch (c->what) {
    case 'C': /* INCR */
        REQUIRE(c->len <= NAME_BYTES_MAX);
        *to++ = ':';
        return number_write(to, (uint64_t)add(c));
    case 'F': { /* INFO */
        const int len = snprintf(text, sizeof text, "total_commands_processed:%llu\r\n", (unsigned long long)executed);
        return to + snprintf(to, sizeof text + REPLY_BYTES_MAX, "$%d\r\n%s\r\n", len, text);
    }
    case 'S': /* DBSIZE */
        *to++ = ':';
        return number_write(to, counters);
    default:
        return (char *)mempcpy(to, "+PONG\r\n", 7);
    }
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

/* A connection is read once in a turn. */
static void give_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    struct connection *c = handle->data;
    (void)suggested;
    *ret_buf = uv_buf_init(c->in + c->kept, c->replied > 0 ? 0 : (unsigned)(sizeof c->in - c->kept));
}

static void on_read(uv_stream_t *stream, ssize_t got, const uv_buf_t *buf)
{
    static struct command commands[COMMANDS_MAX];
    struct connection *c = stream->data;
    size_t count = 0;
    (void)buf;
    if (got == UV_ENOBUFS) return;
    if (got < 0) {
        uv_close((uv_handle_t *)stream, on_closed);
        return;
    }
    moderation_note(&moderation, &c->heard);
    const char *at = c->in, *end = c->in + c->kept + got, *next;
    while ((next = command_read(at, end, &commands[count]))) {
        at = next;
        count++;
    }
    char *to = c->out;
    for (size_t i = 0; i < count; i++) to = execute(&commands[i], to);
    c->replied = (size_t)(to - c->out);
    c->kept = (size_t)(end - at);
    memmove(c->in, at, c->kept);
    if (count == 0) return;
    c->next = answering;
    answering = c;
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct connection *c = calloc(1, sizeof *c);
    REQUIRE(status == 0 && c);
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
    if (argc != 4 || !loop) {
        fputs("usage: resp_floor PORT async|sync FILE\n", stderr);
        return 2;
    }
    is_sync = strcmp(argv[2], "sync") == 0;
    file_open(argv[3]);
    cells = calloc(CELLS, sizeof *cells);
    REQUIRE(cells);
    if (!is_sync) file_sync_always(loop);
    REQUIRE(uv_ip4_addr("127.0.0.1", (int)strtol(argv[1], NULL, 10), &address) == 0);
    REQUIRE(uv_prepare_init(loop, &prepare) == 0 && uv_prepare_start(&prepare, on_prepare) == 0);
    REQUIRE(uv_tcp_init(loop, &listener) == 0);
    REQUIRE(uv_tcp_bind(&listener, (const struct sockaddr *)&address, 0) == 0);
    REQUIRE(uv_listen((uv_stream_t *)&listener, BACKLOG, on_connection) == 0);
    return uv_run(loop, UV_RUN_DEFAULT);
}
