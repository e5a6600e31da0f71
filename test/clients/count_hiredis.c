/* SPDX-License-Identifier: Apache-2.0 */
/* hiredis: increments on the nodes given as host:port, in pipelines of ten, until standard input ends. When a node
 * fails it moves to the next. Prints "ready" after the first reply, and finally the numbers of acknowledged and
 * unacknowledged increments. */
#include <hiredis/hiredis.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PIPELINE = 10 };

static redisContext *node_connect(char *node)
{
    char host[256] = { 0 };
    const char *colon = strrchr(node, ':');
    if (!colon || (size_t)(colon - node) >= sizeof host) exit(2);
    memcpy(host, node, (size_t)(colon - node));
    return redisConnectWithTimeout(host, (int)strtol(colon + 1, NULL, 10), (struct timeval){ .tv_sec = 2 });
}

/* Returns the number of acknowledged increments. */
static int run_pipeline(redisContext *c)
{
    int answered = 0;
    redisReply *reply = NULL;
    for (int i = 0; i < PIPELINE; i++) redisAppendCommand(c, "INCR recipe");
    while (answered < PIPELINE && redisGetReply(c, (void **)&reply) == REDIS_OK) {
        answered += reply->type == REDIS_REPLY_INTEGER;
        freeReplyObject(reply);
    }
    return answered;
}

static int input_has_ended(void)
{
    struct pollfd input = { .fd = 0, .events = POLLIN };
    return poll(&input, 1, 0) != 0;
}

int main(int argc, char **argv)
{
    long answered = 0, unanswered = 0;
    for (int at = 1; argc > 1 && !input_has_ended(); at = at + 1 < argc ? at + 1 : 1) {
        redisContext *c = node_connect(argv[at]);
        while (c && !c->err && !input_has_ended()) {
            const int count = run_pipeline(c);
            if (answered == 0 && count > 0) puts("ready");
            fflush(stdout);
            answered += count;
            unanswered += PIPELINE - count;
        }
        if (c) redisFree(c);
    }
    printf("{\"answered\": %ld, \"unanswered\": %ld}\n", answered, unanswered);
    return 0;
}
