/* SPDX-License-Identifier: Apache-2.0 */
/* A TCP proxy that delays each direction, to put distance between servers. It works on kernels without netem.
 *
 *   link_delay PORT ONE_WAY_US
 *
 * Standard input is a listening socket, whose connections are forwarded to PORT on loopback. All data waits equally
 * long, so one queue in order of arrival serves every connection. Writes block: a server that stops reading for longer
 * than its socket's buffer lasts delays all connections of this proxy. */
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define SOCKETS_MAX 128u
#define NS_PER_S 1000000000u

/* What one read returned. An empty chunk is the end of its stream. */
struct chunk {
    struct chunk *next;
    uint64_t due_ns;
    uint32_t source;
    size_t len;
    char bytes[];
};

/* The sockets i and i ^ 1 are the two sides of one connection. */
struct proxy {
    uint16_t port;
    uint64_t delay_ns;
    uint32_t count; /* of the slots that have ever been used */
    int sockets[SOCKETS_MAX];
    uint8_t open_streams[SOCKETS_MAX / 2]; /* of each connection; 0: its slots are free */
    struct pollfd polls[SOCKETS_MAX + 1];  /* the sockets that have not ended, and then the listener */
    struct chunk *first, *last;
};

static uint64_t now_ns(void)
{
    struct timespec now;
    if (clock_gettime(CLOCK_MONOTONIC, &now) != 0) err(1, "clock_gettime");
    return (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

static void accept_connection(struct proxy *p)
{
    const struct sockaddr_in to = { .sin_family = AF_INET, htons(p->port), { htonl(INADDR_LOOPBACK) } };
    const int sides[2] = { accept(STDIN_FILENO, NULL, NULL), socket(AF_INET, SOCK_STREAM, 0) };
    if (sides[0] < 0 || sides[1] < 0) err(1, "cannot accept a connection");
    if (connect(sides[1], (const struct sockaddr *)&to, sizeof to) != 0) { /* the server is not running */
        close(sides[0]);
        close(sides[1]);
        return;
    }
    uint32_t slot = 0;
    while (slot < p->count && p->open_streams[slot / 2] > 0) slot += 2;
    if (slot == SOCKETS_MAX) errx(1, "more than %u connections", SOCKETS_MAX / 2);
    if (slot == p->count) p->count += 2;
    p->open_streams[slot / 2] = 2;
    for (uint32_t i = 0; i < 2; i++) {
        if (setsockopt(sides[i], IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)) != 0) err(1, "setsockopt");
        p->sockets[slot + i] = sides[i];
        p->polls[slot + i] = (struct pollfd){ .fd = sides[i], .events = POLLIN };
    }
}

static void read_chunk(struct proxy *p, uint32_t source)
{
    static char bytes[1 << 16];
    const ssize_t result = read(p->sockets[source], bytes, sizeof bytes);
    const size_t len = result > 0 ? (size_t)result : 0;
    if (len == 0) p->polls[source].fd = -1;
    struct chunk *c = malloc(sizeof *c + len);
    if (!c) err(1, "cannot queue %zu bytes", len);
    *c = (struct chunk){ .due_ns = now_ns() + p->delay_ns, .source = source, .len = len };
    memcpy(c->bytes, bytes, len);
    *(p->first ? &p->last->next : &p->first) = c;
    p->last = c;
}

static void deliver_first(struct proxy *p)
{
    struct chunk *c = p->first;
    const int sink = p->sockets[c->source ^ 1];
    /* A write fails if the receiver has gone. Reading from it then ends the other stream too. */
    if (c->len == 0 || send(sink, c->bytes, c->len, MSG_NOSIGNAL) != (ssize_t)c->len) shutdown(sink, SHUT_WR);
    if (c->len == 0 && --p->open_streams[c->source / 2] == 0) {
        close(sink);
        close(p->sockets[c->source]);
    }
    p->first = c->next;
    free(c);
}

static void proxy_step(struct proxy *p)
{
    uint64_t now = now_ns();
    for (; p->first && p->first->due_ns <= now; now = now_ns()) deliver_first(p);
    const uint64_t wait_ns = p->first ? p->first->due_ns - now : 0;
    const struct timespec wait = { (time_t)(wait_ns / NS_PER_S), (long)(wait_ns % NS_PER_S) };
    p->polls[p->count] = (struct pollfd){ .fd = STDIN_FILENO, .events = POLLIN };
    if (ppoll(p->polls, p->count + 1, p->first ? &wait : NULL, NULL) < 0) err(1, "ppoll");
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->polls[i].revents != 0) read_chunk(p, i);
    }
    if (p->polls[p->count].revents != 0) accept_connection(p);
}

int main(int argc, char **argv)
{
    static struct proxy p;
    if (argc != 3) errx(2, "usage: link_delay PORT ONE_WAY_US, with a listening socket as standard input");
    p.port = (uint16_t)strtoul(argv[1], NULL, 10);
    p.delay_ns = strtoull(argv[2], NULL, 10) * 1000;
    if (p.port == 0 || p.delay_ns == 0) errx(2, "PORT and ONE_WAY_US must be positive integers");
    if (prctl(PR_SET_TIMERSLACK, 1) != 0) err(1, "cannot make the timer precise");
    for (;;) proxy_step(&p);
}
