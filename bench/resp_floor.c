/* SPDX-License-Identifier: Apache-2.0 */
/* What an INCR costs when only that is done which its answer promises: one thread reads on a loop of libuv, as a worker
 * does, finds the counter, adds, writes the new values to a file, and then answers; like a worker it pauses while many
 * clients speak. There are no deadlines and no other commands, nothing is ever read back, and whatever is not as
 * redis-benchmark sends it ends the program.
 *
 *   resp_floor PORT async|sync FILE      listens on 127.0.0.1; sync: answers once the file is synced, else that is
 *                                        done within 10 ms
 *   resp_floor PORT async FILE PORT...   and tells the programs at these ports
 *
 * What a sync has made durable is sent to each peer, who adds it and writes it to his file. That is less than
 * replication takes: it is a name and by how much it rose, so nothing may be lost or come twice, and no shares are
 * kept. */
#include "bench/reply.h"
#include "bench/synced_file.h"
#include "server/worker/moderation.h"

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
#define PEERS_MAX 8
#define NEWS_AHEAD 64u
#define PEER_GREETING '!'

struct cell {
    uint32_t value, untold; /* of that, what the peers do not know */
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
    bool is_peer;
    char in[READ_BYTES], out[COMMANDS_MAX * REPLY_BYTES_MAX];
};

struct command {
    const char *name; /* of the counter; NULL: it asks for something else */
    size_t len;
    uint32_t at; /* where to look for its cell */
    uint32_t by; /* of a peer's */
    char what;
};

static struct cell *cells;
static struct cell *dirty[COMMANDS_MAX * BACKLOG];
static size_t dirty_count, counters;
static uint64_t executed;
static struct connection *answering;
static struct moderation moderation;
static bool is_sync;
static char entries[sizeof dirty / sizeof *dirty * (NAME_BYTES_MAX + sizeof(int64_t))], *entries_end = entries;

static struct {
    uv_tcp_t tcp;
    uint16_t port;
} peers[PEERS_MAX];
static int peers_count;
static struct cell *untold[CELLS];
static size_t untold_count;

/* --- Counting --- */

static void look_ahead(struct command *c)
{
    c->at = (uint32_t)(XXH3_64bits(c->name, c->len) % CELLS);
    __builtin_prefetch(&cells[c->at], 1);
}

static struct cell *cell_of(const struct command *c)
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
    return cell;
}

static uint32_t add(const struct command *c)
{
    struct cell *cell = cell_of(c);
    if (peers_count > 0 && cell->untold++ == 0) untold[untold_count++] = cell;
    if (!cell->is_dirty) dirty[dirty_count++] = cell;
    cell->is_dirty = true;
    return ++cell->value;
}

static void tell_if_idle(void);

/* All that was counted in this turn of the loop, in one write. */
static void on_prepare(uv_prepare_t *prepare)
{
    char *end = entries_end;
    (void)prepare;
    for (size_t i = 0; i < dirty_count; i++) {
        end = (char *)mempcpy(end, dirty[i]->name, dirty[i]->len);
        end = (char *)mempcpy(end, &(int64_t){ dirty[i]->value }, sizeof(int64_t));
        dirty[i]->is_dirty = false;
    }
    dirty_count = 0;
    entries_end = entries;
    if (end > entries) file_write(entries, (size_t)(end - entries));
    if (end > entries && is_sync) REQUIRE(fdatasync(file) == 0);
    for (struct connection *c = answering; c; c = c->next) {
        REQUIRE(reply_send(&c->tcp, c->out, c->replied));
        c->replied = 0;
    }
    answering = NULL;
    if (end > entries) tell_if_idle();
    if (!is_sync) moderation_pause(moderation_pause_us(&moderation, uv_hrtime() / 1000));
}

/* --- Peers --- */

/* For each counter the length of its name, the name, and by how much it rose. */
struct news {
    uv_write_t writes[PEERS_MAX];
    int unsent;
    size_t len;
    char bytes[];
};

static struct news *news; /* of the sync under way; NULL: there is none */

static void news_gather(void)
{
    if (untold_count == 0) return;
    news = malloc(sizeof *news + untold_count * (1 + NAME_BYTES_MAX + sizeof(uint32_t)));
    REQUIRE(news);
    char *end = news->bytes;
    for (size_t i = 0; i < untold_count; i++) {
        end = (char *)mempcpy(end, &untold[i]->len, 1);
        end = (char *)mempcpy(end, untold[i]->name, untold[i]->len);
        end = (char *)mempcpy(end, &untold[i]->untold, sizeof(uint32_t));
        untold[i]->untold = 0;
    }
    news->len = (size_t)(end - news->bytes);
    untold_count = 0;
}

/* With the first news: by then all are there. */
static void peer_connect(uv_tcp_t *tcp, uint16_t port)
{
    struct sockaddr_in to;
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    REQUIRE(fd >= 0 && uv_ip4_addr("127.0.0.1", port, &to) == 0);
    REQUIRE(connect(fd, (const struct sockaddr *)&to, sizeof to) == 0 && write(fd, &(char){ PEER_GREETING }, 1) == 1);
    REQUIRE(uv_tcp_init(uv_default_loop(), tcp) == 0 && uv_tcp_open(tcp, fd) == 0 && uv_tcp_nodelay(tcp, 1) == 0);
}

static void on_news_sent(uv_write_t *write, int status)
{
    struct news *sent = write->data;
    REQUIRE(status == 0);
    if (--sent->unsent == 0) free(sent);
}

static void news_send(void)
{
    if (!news) return;
    const uv_buf_t buf = uv_buf_init(news->bytes, (unsigned)news->len);
    news->unsent = peers_count;
    for (int i = 0; i < peers_count; i++) {
        if (!peers[i].tcp.loop) peer_connect(&peers[i].tcp, peers[i].port);
        news->writes[i].data = news;
        REQUIRE(uv_write(&news->writes[i], (uv_stream_t *)&peers[i].tcp, &buf, 1, on_news_sent) == 0);
    }
    news = NULL;
}

/* After a write. A single increment, the first for a while, does not wait for the timer, nor for another thread. */
static void tell_if_idle(void)
{
    static uint64_t written_ms;
    const uint64_t now_ms = uv_now(uv_default_loop());
    const bool is_idle = now_ms - written_ms >= SYNC_TOLD_MS && !is_syncing;
    written_ms = now_ms;
    if (!is_idle || untold_count != 1) return;
    news_gather();
    REQUIRE(fdatasync(file) == 0);
    is_dirty = false;
    news_send();
}

/* Returns where what is not whole yet begins. */
static const char *news_take(const char *from, const char *end)
{
    const char *at = from;
    for (size_t count = NEWS_AHEAD; count == NEWS_AHEAD;) {
        struct command ahead[NEWS_AHEAD];
        for (count = 0; count < NEWS_AHEAD && at < end && end - at >= 1 + *at + (int)sizeof(uint32_t); count++) {
            struct command *c = &ahead[count];
            *c = (struct command){ .name = at + 1, .len = (size_t)*at };
            memcpy(&c->by, c->name + c->len, sizeof c->by);
            look_ahead(c);
            at = c->name + c->len + sizeof c->by;
        }
        for (size_t i = 0; i < count; i++) cell_of(&ahead[i])->value += ahead[i].by;
    }
    entries_end = (char *)mempcpy(entries_end, from, (size_t)(at - from));
    return at;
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
        if (i == 0) ret_command->what = (char)(word.name[2] & ~0x20); /* inCr, geT, inFo, dbSize, others */
        if (i != 1) continue;
        ret_command->name = word.name;
        ret_command->len = word.len;
    }
    look_ahead(ret_command);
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
        return number_write(to, add(c));
    case 'T': /* GET, answered as a number */
        REQUIRE(c->len <= NAME_BYTES_MAX);
        *to++ = ':';
        return number_write(to, cell_of(c)->value);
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

/* As news_take. */
static const char *commands_take(struct connection *c, const char *at, const char *end)
{
    static struct command commands[COMMANDS_MAX];
    size_t count = 0;
    for (const char *next; (next = command_read(at, end, &commands[count])); count++) at = next;
    if (count == 0) return at;
    char *to = c->out;
    for (size_t i = 0; i < count; i++) to = execute(&commands[i], to);
    c->replied = (size_t)(to - c->out);
    c->next = answering;
    answering = c;
    return at;
}

static void on_read(uv_stream_t *stream, ssize_t got, const uv_buf_t *buf)
{
    struct connection *c = stream->data;
    (void)buf;
    if (got == 0 || got == UV_ENOBUFS) return;
    if (got < 0) {
        uv_close((uv_handle_t *)stream, on_closed);
        return;
    }
    const bool greets = !c->is_peer && c->in[0] == PEER_GREETING;
    const char *at = c->in + greets, *end = c->in + c->kept + got;
    c->is_peer |= greets;
    if (!c->is_peer) moderation_note(&moderation, &c->heard, got >= MODERATION_BULK_BYTES_MIN);
    at = c->is_peer ? news_take(at, end) : commands_take(c, at, end);
    c->kept = (size_t)(end - at);
    memmove(c->in, at, c->kept);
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
    if (argc < 4 || argc > 4 + PEERS_MAX || !loop) {
        fputs("usage: resp_floor PORT async|sync FILE [PORT...]\n", stderr);
        return 2;
    }
    is_sync = strcmp(argv[2], "sync") == 0;
    file_open(argv[3]);
    for (int i = 4; i < argc; i++) peers[peers_count++].port = (uint16_t)strtol(argv[i], NULL, 10);
    sync_begins = news_gather;
    sync_has_ended = news_send;
    cells = calloc(CELLS, sizeof *cells);
    REQUIRE(cells);
    if (!is_sync) file_sync_always(loop, peers_count > 0);
    REQUIRE(uv_ip4_addr("127.0.0.1", (int)strtol(argv[1], NULL, 10), &address) == 0);
    REQUIRE(uv_prepare_init(loop, &prepare) == 0 && uv_prepare_start(&prepare, on_prepare) == 0);
    REQUIRE(uv_tcp_init(loop, &listener) == 0);
    REQUIRE(uv_tcp_bind(&listener, (const struct sockaddr *)&address, 0) == 0);
    REQUIRE(uv_listen((uv_stream_t *)&listener, BACKLOG, on_connection) == 0);
    return uv_run(loop, UV_RUN_DEFAULT);
}
