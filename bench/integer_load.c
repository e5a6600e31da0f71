/* SPDX-License-Identifier: Apache-2.0 */
/* A load generator that takes little CPU, for commands whose replies are integers, statuses or arrays of them.
 *
 *   integer_load RATE PIPELINE SECONDS CONNECTIONS KEYS PORT[,PORT...] WORD...
 *
 * With a RATE above 0 it is open-loop: requests are due at even intervals, whether or not earlier ones were answered,
 * and latency is timed from when a request was due. With 0, each connection keeps PIPELINE requests in flight, and
 * sends the next ones when all are answered. Twelve '#' in a word become a random key number, and the word ';'
 * separates the commands of a request. It prints the requests, the error replies, the seconds, p50 and p99 in ms and
 * its own CPU seconds, and on the next line the first error.
 *
 * call_load.h describes a second mode. */
#include "base/random.h"
#include "call_load.h"
#include "load_clock.h"

#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define PLACEHOLDER "############"
#define PIPELINE_MAX 256u
#define IN_FLIGHT_MAX 4096u
#define REQUEST_BYTES_MAX 256u
#define LINE_BYTES_MAX 200u
#define CONNECTIONS_MAX 256u

struct connection {
    int fd;
    uint64_t sent, answered;
    uint32_t replies;  /* to the oldest unanswered request */
    uint32_t elements; /* that the current array still lacks */
    size_t line_len;
    char line[LINE_BYTES_MAX + 1]; /* the start of the current line */
    uint64_t due_ns[IN_FLIGHT_MAX];
};

struct load {
    uint64_t rate, keys, sent, answered, errors;
    char first_error[LINE_BYTES_MAX + 1];
    uint32_t count, pipeline, commands;
    int poll;
    char request[REQUEST_BYTES_MAX];
    size_t request_len, number_end;
    struct random random;
    uint64_t *latencies_ns, latencies_cap; /* without a pipeline */
    struct connection connections[CONNECTIONS_MAX];
};

static void encode_request(struct load *l, int count, char **words)
{
    size_t len = 0;
    for (int i = 0, end = 0; i < count && len < sizeof l->request; i = ++end, l->commands++) {
        while (end < count && strcmp(words[end], ";") != 0) end++;
        len += (size_t)snprintf(l->request + len, sizeof l->request - len, "*%d\r\n", end - i);
        for (; i < end && len < sizeof l->request; i++)
            len += (size_t)snprintf(l->request + len, sizeof l->request - len, "$%zu\r\n%s\r\n", strlen(words[i]),
                                    words[i]);
    }
    const char *number = strstr(l->request, PLACEHOLDER);
    if (len >= sizeof l->request || !number) errx(2, "the command must be short and contain " PLACEHOLDER);
    l->request_len = len;
    l->number_end = (size_t)(number - l->request) + strlen(PLACEHOLDER);
}

static void connect_all(struct load *l, char *ports)
{
    char *next = ports;
    for (uint32_t i = 0; i < l->count; i++) {
        const uint16_t port = (uint16_t)strtoul(next, &next, 10);
        const struct sockaddr_in to = { .sin_family = AF_INET, htons(port), { htonl(INADDR_LOOPBACK) } };
        struct epoll_event event = { EPOLLIN, { .u32 = i } };
        const int fd = l->connections[i].fd = socket(AF_INET, SOCK_STREAM, 0);
        if (fd < 0 || connect(fd, (const struct sockaddr *)&to, sizeof to) != 0) err(1, "port %u", port);
        if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)) != 0) err(1, "setsockopt");
        if (epoll_ctl(l->poll, EPOLL_CTL_ADD, fd, &event) != 0) err(1, "epoll_ctl");
        next = *next == ',' ? next + 1 : ports;
    }
}

static void send_requests(struct load *l, struct connection *c, uint32_t count, uint64_t due_ns)
{
    static char bytes[PIPELINE_MAX * REQUEST_BYTES_MAX];
    if (c->sent + count - c->answered > IN_FLIGHT_MAX) errx(1, "the server cannot keep up with this rate");
    for (uint32_t i = 0; i < count; i++) {
        char *digit = (char *)memcpy(bytes + i * l->request_len, l->request, l->request_len) + l->number_end;
        for (uint64_t key = random_below(&l->random, l->keys); digit[-1] == '#'; key /= 10)
            *--digit = (char)('0' + key % 10);
        c->due_ns[c->sent++ % IN_FLIGHT_MAX] = due_ns;
    }
    if (write(c->fd, bytes, count * l->request_len) != (ssize_t)(count * l->request_len)) err(1, "write");
    l->sent += count;
}

static void note_latency(struct load *l, uint64_t ns)
{
    if (l->answered == l->latencies_cap) {
        l->latencies_cap = l->latencies_cap ? 2 * l->latencies_cap : 1u << 20;
        l->latencies_ns = reallocarray(l->latencies_ns, l->latencies_cap, sizeof *l->latencies_ns);
        if (!l->latencies_ns) err(1, "cannot record the latencies");
    }
    l->latencies_ns[l->answered] = ns;
}

/* Returns whether the line that has just ended is the last of a reply. */
static bool end_line(struct load *l, struct connection *c)
{
    const size_t len = c->line_len;
    c->line[len] = '\0';
    c->line_len = 0;
    if (c->line[0] == '-') {
        if (l->errors++ == 0) memcpy(l->first_error, c->line, len + 1);
    } else if (c->line[0] == '*' && c->elements == 0) {
        c->elements = (uint32_t)strtoul(c->line + 1, NULL, 10);
        return c->elements == 0;
    } else if (c->line[0] != ':' && c->line[0] != '+') {
        errx(1, "unexpected reply: %s", c->line);
    }
    return c->elements == 0 || --c->elements == 0;
}

static void read_replies(struct load *l, struct connection *c)
{
    char bytes[1 << 14];
    const ssize_t len = read(c->fd, bytes, sizeof bytes);
    if (len <= 0) errx(1, "the server closed a connection");
    const uint64_t now_ns = clock_ns(CLOCK_MONOTONIC);
    for (ssize_t i = 0; i < len; i++) {
        if (c->line_len < LINE_BYTES_MAX) c->line[c->line_len++] = bytes[i];
        if (bytes[i] != '\n' || !end_line(l, c)) continue;
        if (c->answered == c->sent) errx(1, "a reply has no request");
        if (++c->replies < l->commands) continue;
        if (l->pipeline == 1) note_latency(l, now_ns - c->due_ns[c->answered % IN_FLIGHT_MAX]);
        c->replies = 0;
        c->answered++;
        l->answered++;
    }
}

/* Returns the number of connections that had replies. */
static int receive(struct load *l, uint64_t wait_ns)
{
    struct epoll_event events[CONNECTIONS_MAX];
    const struct timespec wait = { (time_t)(wait_ns / NS_PER_S), (long)(wait_ns % NS_PER_S) };
    const int count = epoll_pwait2(l->poll, events, CONNECTIONS_MAX, &wait, NULL);
    if (count < 0) err(1, "epoll_pwait2");
    for (int i = 0; i < count; i++) read_replies(l, &l->connections[events[i].data.u32]);
    return count;
}

static void run_open_loop(struct load *l, uint64_t began_ns, uint64_t length_ns)
{
    const uint64_t requests = l->rate * length_ns / NS_PER_S + 1;
    if (prctl(PR_SET_TIMERSLACK, 1) != 0) err(1, "cannot prepare the run");
    while (l->sent < requests) {
        const uint64_t due_ns = began_ns + l->sent * NS_PER_S / l->rate, now_ns = clock_ns(CLOCK_MONOTONIC);
        if (due_ns <= now_ns)
            send_requests(l, &l->connections[random_below(&l->random, l->count)], 1, due_ns);
        else
            (void)receive(l, due_ns - now_ns);
    }
}

static void run_closed_loop(struct load *l, uint64_t began_ns, uint64_t length_ns)
{
    for (uint64_t now_ns = began_ns; now_ns - began_ns < length_ns; now_ns = clock_ns(CLOCK_MONOTONIC)) {
        for (struct connection *c = l->connections; c < l->connections + l->count; c++) {
            if (c->answered == c->sent) send_requests(l, c, l->pipeline, now_ns);
        }
        (void)receive(l, length_ns);
    }
}

static int compare_numbers(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) - (*(const uint64_t *)a < *(const uint64_t *)b);
}

static double percentile_ms(const struct load *l, uint64_t percent)
{
    const uint64_t ns = l->latencies_ns ? l->latencies_ns[l->answered * percent / 100] : 0;
    return (double)ns / 1e6;
}

int main(int argc, char **argv)
{
    static struct load l;
    if (argc > 1 && strcmp(argv[1], "calls") == 0) {
        call_load_run(argc - 2, argv + 2);
        return 0;
    }
    if (argc < 8) errx(2, "usage: integer_load RATE PIPELINE SECONDS CONNECTIONS KEYS PORT[,PORT...] WORD...");
    const uint64_t length_ns = (uint64_t)(strtod(argv[3], NULL) * NS_PER_S);
    l.rate = strtoull(argv[1], NULL, 10);
    l.pipeline = (uint32_t)strtoul(argv[2], NULL, 10);
    l.count = (uint32_t)strtoul(argv[4], NULL, 10);
    l.keys = strtoull(argv[5], NULL, 10);
    if (l.count == 0 || l.count > CONNECTIONS_MAX || l.keys == 0) errx(2, "CONNECTIONS or KEYS is out of range");
    if (l.pipeline == 0 || l.pipeline > PIPELINE_MAX) errx(2, "PIPELINE is out of range");
    l.poll = epoll_create1(0);
    random_init(&l.random, clock_ns(CLOCK_REALTIME));
    encode_request(&l, argc - 7, argv + 7);
    connect_all(&l, argv[6]);
    const uint64_t began_ns = clock_ns(CLOCK_MONOTONIC);
    (l.rate > 0 ? run_open_loop : run_closed_loop)(&l, began_ns, length_ns);
    while (l.answered < l.sent) {
        if (receive(&l, DRAIN_TIMEOUT_NS) == 0) errx(1, "the server does not answer");
    }
    const double seconds = (double)(clock_ns(CLOCK_MONOTONIC) - began_ns) / NS_PER_S;
    if (l.latencies_ns) qsort(l.latencies_ns, l.answered, sizeof *l.latencies_ns, compare_numbers);
    printf("%llu %llu %f %f %f %f\n%s", (unsigned long long)l.answered, (unsigned long long)l.errors, seconds,
           percentile_ms(&l, 50), percentile_ms(&l, 99), (double)clock_ns(CLOCK_PROCESS_CPUTIME_ID) / NS_PER_S,
           l.first_error);
    return 0;
}
