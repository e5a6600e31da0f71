/* SPDX-License-Identifier: Apache-2.0 */
/* Load that redis-benchmark cannot make: INCR at a steady rate, at several nodes at once, or of each name once.
 *
 *   increments --ports 8000,8001 --names 1000 --rate 500000 --seconds 5      names at random
 *   increments --ports 8000 --each --first 0 --names 1000000                 every name once, as fast as it goes
 *
 * Names are "k:", or what --prefix says, and twelve digits, as redis-benchmark has them. A pipeline is due at its time,
 * whether or not a connection is free then, and its latency counts from there: a server that stops for a moment is seen
 * by all that would have come meanwhile. With --tick-us it wakes only so often, for all that is due and all replies,
 * and leaves more of the machine to the servers. SIGTERM ends a run early. --times FILE gets two 64-bit numbers for
 * each pipeline: when it was due and when its last reply was there, in nanoseconds of CLOCK_MONOTONIC. Prints how many
 * increments were answered, and in how many seconds. */
#include "base/random.h"

#include <arpa/inet.h>
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define CONNECTIONS_MAX 1024u
#define PIPELINE_MAX 1024u
#define PORTS_MAX 16u
#define SILENCE_SECONDS 30u
#define NS 1000000000u

#define COMMAND_BYTES_MAX 128u

struct connection {
    int socket;
    uint32_t awaited; /* replies; 0: free */
    uint64_t due;
    bool in_line; /* a reply's first byte has been read, its end not yet */
};

struct load {
    uint32_t ports[PORTS_MAX], ports_count;
    uint64_t connections_count, pipeline, names, first, rate, seconds, tick_us;
    bool each;
    const char *prefix;
    FILE *times;

    struct connection connections[CONNECTIONS_MAX];
    struct connection *free[CONNECTIONS_MAX];
    uint32_t free_count;
    struct random random;
    char command[COMMAND_BYTES_MAX]; /* for the name whose digits are 0 */
    size_t command_bytes;
    int poll, ticks;
    uint64_t began, ends, sent, answered;
};

static volatile sig_atomic_t is_told_to_end;

static void on_signal(int number)
{
    (void)number;
    is_told_to_end = 1;
}

_Noreturn static void fail(const char *what)
{
    fprintf(stderr, "increments: %s: %s\n", what, strerror(errno));
    exit(1);
}

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * NS + (uint64_t)now.tv_nsec;
}

/* A node closes a connection that says nothing in its first ten seconds, and at a low rate some are not needed. */
static void say_hello(int socket)
{
    static const char ping[] = "*1\r\n$4\r\nPING\r\n";
    char pong[sizeof "+PONG\r\n" - 1];
    if (send(socket, ping, sizeof ping - 1, MSG_NOSIGNAL) != sizeof ping - 1) fail("PING");
    if (recv(socket, pong, sizeof pong, MSG_WAITALL) != sizeof pong) fail("PONG");
}

/* Connections take turns among the ports. */
static void open_connections(struct load *l)
{
    const int on = 1;
    l->poll = epoll_create1(0);
    if (l->poll < 0) fail("epoll_create1");
    for (uint32_t i = 0; i < l->connections_count; i++) {
        struct connection *c = &l->connections[i];
        struct sockaddr_in to = { .sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)l->ports[i % l->ports_count]),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
        c->socket = socket(AF_INET, SOCK_STREAM, 0);
        if (c->socket < 0 || connect(c->socket, (struct sockaddr *)&to, sizeof to) != 0) fail("connect");
        if (setsockopt(c->socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0) fail("TCP_NODELAY");
        say_hello(c->socket);
        struct epoll_event event = { .events = EPOLLIN, .data.ptr = c };
        if (epoll_ctl(l->poll, EPOLL_CTL_ADD, c->socket, &event) != 0) fail("epoll_ctl");
        l->free[l->free_count++] = c;
    }
}

static void make_command(struct load *l)
{
    const int len = snprintf(l->command, sizeof l->command, "*2\r\n$4\r\nINCR\r\n$%zu\r\n%s%012d\r\n",
                             strlen(l->prefix) + 12, l->prefix, 0);
    l->command_bytes = (size_t)len;
    if (l->command_bytes >= sizeof l->command) fail("the prefix is too long");
}

static void write_command(const struct load *l, char *at, uint64_t name)
{
    memcpy(at, l->command, l->command_bytes);
    for (char *digit = at + l->command_bytes - 2; name > 0; name /= 10) *--digit = (char)('0' + name % 10);
}

static uint64_t next_name(struct load *l)
{
    return l->first + (l->each ? l->sent : random_below(&l->random, l->names));
}

/* A pipeline is smaller than the socket's buffer, which is empty then: it is taken whole. */
static void send_pipeline(struct load *l, uint64_t due)
{
    static char bytes[PIPELINE_MAX * COMMAND_BYTES_MAX];
    struct connection *c = l->free[--l->free_count];
    c->due = due;
    for (c->awaited = 0; c->awaited < l->pipeline && (!l->each || l->sent < l->names); c->awaited++, l->sent++) {
        write_command(l, bytes + c->awaited * l->command_bytes, next_name(l));
    }
    const size_t len = c->awaited * l->command_bytes;
    if (send(c->socket, bytes, len, MSG_NOSIGNAL) != (ssize_t)len) fail("send");
}

static void read_replies(struct load *l, struct connection *c)
{
    static char bytes[65536];
    const ssize_t got = recv(c->socket, bytes, sizeof bytes, 0);
    if (got <= 0) fail("a server closed a connection");
    for (const char *at = bytes, *end = bytes + got; at < end;) {
        if (!c->in_line && *at != ':') {
            fprintf(stderr, "increments: a server answered %.*s\n", (int)(end - at), at);
            exit(1);
        }
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        c->in_line = !newline;
        if (!newline) return;
        if (c->awaited == 0) fail("a server answered more than it was asked");
        c->awaited--;
        l->answered++;
        at = newline + 1;
    }
    if (c->awaited > 0) return;
    l->free[l->free_count++] = c;
    const uint64_t times[2] = { c->due, now_ns() };
    if (l->times && fwrite(times, sizeof times, 1, l->times) != 1) fail("the file for times");
}

/* The next pipeline's time; UINT64_MAX: there is none to come. Without a rate it is at once. */
static uint64_t next_due(const struct load *l)
{
    const uint64_t now = now_ns();
    if (is_told_to_end) return UINT64_MAX;
    if (l->each) return l->sent < l->names ? now : UINT64_MAX;
    const uint64_t due = l->rate ? l->began + (uint64_t)((double)l->sent * NS / (double)l->rate) : now;
    return due < l->ends && now < l->ends ? due : UINT64_MAX;
}

static void read_until(struct load *l, uint64_t until)
{
    struct epoll_event events[64];
    const uint64_t now = now_ns(), left = until > now ? until - now : 0, most = (uint64_t)SILENCE_SECONDS * NS;
    const uint64_t wait = left < most ? left : most;
    const struct timespec timeout = { .tv_sec = (time_t)(wait / NS), .tv_nsec = (long)(wait % NS) };
    const int count = epoll_pwait2(l->poll, events, 64, &timeout, NULL);
    if (count < 0 && errno != EINTR) fail("epoll_pwait2");
    if (count == 0 && wait == most) fail("no reply for a long time");
    for (int i = 0; i < count; i++) read_replies(l, events[i].data.ptr);
}

static void start_ticks(struct load *l)
{
    const struct timespec tick = { .tv_sec = (time_t)(l->tick_us / 1000000),
                                   .tv_nsec = (long)(l->tick_us % 1000000 * 1000) };
    l->ticks = timerfd_create(CLOCK_MONOTONIC, 0);
    if (l->ticks < 0 || timerfd_settime(l->ticks, 0, &(struct itimerspec){ tick, tick }, NULL) != 0) fail("timerfd");
}

static void await_tick(const struct load *l)
{
    uint64_t count;
    if (read(l->ticks, &count, sizeof count) < 0 && errno != EINTR) fail("a tick");
}

static void run(struct load *l)
{
    if (l->tick_us > 0) start_ticks(l);
    l->began = now_ns();
    l->ends = l->began + l->seconds * NS;
    for (;;) {
        uint64_t due = next_due(l);
        for (; l->free_count > 0 && due <= now_ns(); due = next_due(l)) send_pipeline(l, due);
        if (due == UINT64_MAX && l->free_count == l->connections_count) return;
        if (l->free_count == 0 || due == UINT64_MAX) {
            read_until(l, UINT64_MAX);
        } else if (l->tick_us > 0) {
            await_tick(l);
            read_until(l, 0);
        } else {
            read_until(l, due);
        }
    }
}

static void take_ports(struct load *l, char *list)
{
    for (char *at = list; l->ports_count < PORTS_MAX; at++) {
        l->ports[l->ports_count++] = (uint32_t)strtoul(at, &at, 10);
        if (*at != ',') return;
    }
}

static bool take_options(struct load *l, int argc, char **argv)
{
    static const struct option options[] = {
        { "ports", required_argument, NULL, 'p' },    { "connections", required_argument, NULL, 'c' },
        { "pipeline", required_argument, NULL, 'P' }, { "names", required_argument, NULL, 'n' },
        { "first", required_argument, NULL, 'f' },    { "rate", required_argument, NULL, 'r' },
        { "seconds", required_argument, NULL, 's' },  { "tick-us", required_argument, NULL, 'k' },
        { "each", no_argument, NULL, 'e' },           { "times", required_argument, NULL, 't' },
        { "prefix", required_argument, NULL, 'x' },   { NULL, 0, NULL, 0 },
    };
    uint64_t *const numbers[] = {
        ['c'] = &l->connections_count, ['P'] = &l->pipeline, ['n'] = &l->names, ['f'] = &l->first, ['r'] = &l->rate,
        ['s'] = &l->seconds,           ['k'] = &l->tick_us
    };
    for (int option; (option = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (option == '?') return false;
        if (option == 'e') {
            l->each = true;
        } else if (option == 'p') {
            take_ports(l, optarg);
        } else if (option == 'x') {
            l->prefix = optarg;
        } else if (option == 't') {
            l->times = fopen(optarg, "wb");
            if (!l->times) fail(optarg);
        } else {
            *numbers[option] = strtoull(optarg, NULL, 10);
        }
    }
    return l->ports_count > 0 && l->names > 0 && l->connections_count > 0 && l->connections_count <= CONNECTIONS_MAX &&
           l->pipeline > 0 && l->pipeline <= PIPELINE_MAX && (l->each || l->seconds > 0);
}

int main(int argc, char **argv)
{
    static struct load load = { .connections_count = 50, .pipeline = 64, .prefix = "k:" };
    if (!take_options(&load, argc, argv)) {
        fputs("usage: increments --ports PORT,... --names N (--each [--first N] | --seconds S [--rate A_SECOND])\n"
              "                  [--connections N] [--pipeline N] [--prefix TEXT] [--times FILE] [--tick-us N]\n",
              stderr);
        return 2;
    }
    random_init(&load.random, now_ns());
    if (signal(SIGTERM, on_signal) == SIG_ERR) fail("signal");
    if (prctl(PR_SET_TIMERSLACK, 1ul) != 0) fail("PR_SET_TIMERSLACK");
    make_command(&load);
    open_connections(&load);
    run(&load);
    if (load.times && fclose(load.times) != 0) fail("the file for times");
    printf("%" PRIu64 " %.6f\n", load.answered, (double)(now_ns() - load.began) / NS);
    return 0;
}
