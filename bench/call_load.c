/* SPDX-License-Identifier: Apache-2.0 */
#include "call_load.h"

#include "base/random.h"
#include "load_clock.h"

#include <ctype.h>
#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <unistd.h>

#define KEY_PLACEHOLDER "############"
#define ID_PLACEHOLDER "????????????"
#define CALL_ARGUMENTS 5
#define CALLS_MAX 3
#define SERVERS_MAX 8u
#define SOCKETS_MAX 1024u
#define MESSAGE_BYTES_MAX 1024u
#define EVENTS_MAX 256

struct request {
    struct request *next; /* in its queue */
    uint64_t key, id;
    uint32_t calls_done;
    uint64_t times_ns[CALLS_MAX + 1]; /* the scheduled arrival, and then each reply */
};

struct queue {
    struct request *first, *last;
};

struct pool {
    struct pooled_socket *idle;
    struct queue waiting;
};

struct pooled_socket {
    int fd;
    struct pool *pool;
    struct pooled_socket *next_idle;
    bool is_shared; /* it never leaves the pool's idle list */
    struct queue unanswered;
    size_t matched, marks; /* of the reply so far */
};

struct call {
    char message[MESSAGE_BYTES_MAX], prefix[MESSAGE_BYTES_MAX], mark;
    size_t message_len, prefix_len, marks, servers;
    struct pool pools[SERVERS_MAX];
};

struct call_load {
    int poll;
    size_t call_count, socket_count, request_count, answered;
    struct random random;
    struct request *requests;
    struct call calls[CALLS_MAX];
    struct pooled_socket sockets[SOCKETS_MAX];
};

static void queue_push(struct queue *queue, struct request *r)
{
    r->next = NULL;
    *(queue->first ? &queue->last->next : &queue->first) = r;
    queue->last = r;
}

static struct request *queue_pop(struct queue *queue)
{
    struct request *r = queue->first;
    queue->first = r->next;
    return r;
}

static size_t decode_hex(const char *text, char *ret_bytes)
{
    const size_t len = strlen(text) / 2;
    if (len == 0 || len > MESSAGE_BYTES_MAX) errx(2, "MESSAGE and PREFIX must have 1 to %u bytes", MESSAGE_BYTES_MAX);
    for (size_t i = 0; i < len; i++)
        ret_bytes[i] = (char)strtoul((char[]){ text[2 * i], text[2 * i + 1], 0 }, NULL, 16);
    return len;
}

static void add_call(struct call_load *l, char **arguments)
{
    struct call *call = &l->calls[l->call_count++];
    char *next = arguments[0];
    do {
        if (l->socket_count == SOCKETS_MAX || call->servers == SERVERS_MAX) errx(2, "too many sockets or servers");
        struct pool *pool = &call->pools[call->servers];
        struct pooled_socket *s = &l->sockets[l->socket_count++];
        *s = (struct pooled_socket){ .fd = (int)strtol(next, &next, 10), .pool = pool, .next_idle = pool->idle };
        s->is_shared = *next == '+';
        if (s->is_shared) next++;
        pool->idle = s;
        struct epoll_event event = { EPOLLIN, { .ptr = s } };
        if (epoll_ctl(l->poll, EPOLL_CTL_ADD, s->fd, &event) != 0) err(1, "socket %d", s->fd);
        if (*next != ',') call->servers++;
    } while (*next++ != '\0');
    call->message_len = decode_hex(arguments[1], call->message);
    call->prefix_len = decode_hex(arguments[2], call->prefix);
    call->mark = arguments[3][0];
    call->marks = strtoul(arguments[4], NULL, 10);
}

static void fill_in(char *message, size_t len, const char *placeholder, uint64_t number, uint32_t base)
{
    const size_t width = strlen(placeholder);
    for (char *at = memmem(message, len, placeholder, width); at; at = memmem(message, len, placeholder, width)) {
        uint64_t rest = number;
        for (size_t i = width; i > 0; i--, rest /= base) at[i - 1] = "0123456789abcdefghijklmnopqrstuv"[rest % base];
    }
}

static void send_waiting(const struct call *call, struct pool *pool)
{
    struct pooled_socket *s = pool->idle;
    if (!s || !pool->waiting.first) return;
    if (!s->is_shared) pool->idle = s->next_idle;
    struct request *r = queue_pop(&pool->waiting);
    queue_push(&s->unanswered, r);
    char message[MESSAGE_BYTES_MAX];
    memcpy(message, call->message, call->message_len);
    fill_in(message, call->message_len, KEY_PLACEHOLDER, r->key, 10);
    fill_in(message, call->message_len, ID_PLACEHOLDER, r->id, 32);
    if (write(s->fd, message, call->message_len) != (ssize_t)call->message_len) err(1, "write");
}

static void start_call(struct call_load *l, struct request *r)
{
    struct call *call = &l->calls[r->calls_done];
    struct pool *pool = &call->pools[random_below(&l->random, call->servers)];
    queue_push(&pool->waiting, r);
    send_waiting(call, pool);
}

static _Noreturn void reject_reply(char *bytes, ssize_t len)
{
    for (ssize_t i = 0; i < len; i++) {
        if (!isprint((unsigned char)bytes[i])) bytes[i] = ' ';
    }
    errx(1, "unexpected reply: %.*s", (int)len, bytes);
}

static bool has_whole_reply(const struct pooled_socket *s, const struct call *call)
{
    return s->matched == call->prefix_len && s->marks == call->marks;
}

static void finish_call(struct call_load *l, struct pooled_socket *s)
{
    struct request *r = queue_pop(&s->unanswered);
    const struct call *call = &l->calls[r->calls_done];
    r->times_ns[++r->calls_done] = clock_ns(CLOCK_MONOTONIC);
    s->matched = s->marks = 0;
    if (!s->is_shared) {
        s->next_idle = s->pool->idle;
        s->pool->idle = s;
        send_waiting(call, s->pool);
    }
    if (r->calls_done < l->call_count)
        start_call(l, r);
    else
        l->answered++;
}

static void read_replies(struct call_load *l, struct pooled_socket *s)
{
    char bytes[MESSAGE_BYTES_MAX];
    const ssize_t len = read(s->fd, bytes, sizeof bytes);
    if (len <= 0) errx(1, "the server closed a connection");
    for (ssize_t i = 0; i < len; i++) {
        if (!s->unanswered.first) reject_reply(bytes, len);
        const struct call *call = &l->calls[s->unanswered.first->calls_done];
        if (s->matched == call->prefix_len)
            s->marks += bytes[i] == call->mark;
        else if (bytes[i] != call->prefix[s->matched++])
            reject_reply(bytes, len);
        if (!has_whole_reply(s, call)) continue;
        if (!s->is_shared && i + 1 < len) reject_reply(bytes, len);
        finish_call(l, s);
    }
}

/* Returns the number of connections that had replies. */
static int receive(struct call_load *l, uint64_t wait_ns)
{
    struct epoll_event events[EVENTS_MAX];
    const struct timespec wait = { (time_t)(wait_ns / NS_PER_S), (long)(wait_ns % NS_PER_S) };
    const int count = epoll_pwait2(l->poll, events, EVENTS_MAX, &wait, NULL);
    if (count < 0) err(1, "epoll_pwait2");
    for (int i = 0; i < count; i++) read_replies(l, events[i].data.ptr);
    return count;
}

/* Exponentially distributed, with a mean of 1 / rate. */
static uint64_t arrival_gap_ns(struct random *random, double rate)
{
    const double uniform = (double)(random_below(random, UINT32_MAX) + 1) / UINT32_MAX;
    return (uint64_t)(-log(uniform) / rate * NS_PER_S);
}

static void run_requests(struct call_load *l, double rate, uint64_t keys)
{
    uint64_t due_ns = clock_ns(CLOCK_MONOTONIC);
    for (struct request *r = l->requests; r < l->requests + l->request_count; r++) {
        due_ns += arrival_gap_ns(&l->random, rate);
        r->key = random_below(&l->random, keys);
        r->id = random_u64(&l->random);
        r->times_ns[0] = due_ns;
        for (uint64_t now_ns = clock_ns(CLOCK_MONOTONIC); now_ns < due_ns; now_ns = clock_ns(CLOCK_MONOTONIC))
            (void)receive(l, due_ns - now_ns);
        start_call(l, r);
    }
    while (l->answered < l->request_count) {
        if (receive(l, DRAIN_TIMEOUT_NS) == 0) errx(1, "the server does not answer");
    }
}

void call_load_run(int count, char **arguments)
{
    static struct call_load l;
    const int calls = (count - 3) / CALL_ARGUMENTS;
    if (calls < 1 || calls > CALLS_MAX || count != 3 + calls * CALL_ARGUMENTS)
        errx(2, "usage: integer_load calls RATE SECONDS KEYS (POOLS MESSAGE PREFIX MARK MARKS)...");
    const double rate = strtod(arguments[0], NULL), seconds = strtod(arguments[1], NULL);
    const uint64_t keys = strtoull(arguments[2], NULL, 10);
    if (rate <= 0 || seconds <= 0 || keys == 0) errx(2, "RATE, SECONDS and KEYS must be positive");
    l.request_count = (size_t)ceil(rate * seconds);
    l.requests = calloc(l.request_count, sizeof *l.requests);
    l.poll = epoll_create1(0);
    if (!l.requests || l.poll < 0 || prctl(PR_SET_TIMERSLACK, 1) != 0) err(1, "cannot prepare the run");
    random_init(&l.random, clock_ns(CLOCK_REALTIME));
    for (int i = 3; i < count; i += CALL_ARGUMENTS) add_call(&l, arguments + i);
    run_requests(&l, rate, keys);
    for (const struct request *r = l.requests; r < l.requests + l.request_count; r++) {
        for (int i = 1; i <= calls; i++)
            printf("%llu%c", (unsigned long long)(r->times_ns[i] - r->times_ns[i - 1]), i < calls ? ' ' : '\n');
    }
    free(l.requests);
}
