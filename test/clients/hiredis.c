/* SPDX-License-Identifier: Apache-2.0 */
/* hiredis: runs a pipeline and a transaction on the node given as host and port, and prints the results. */
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>

static redisReply *next(redisContext *c)
{
    redisReply *reply = NULL;
    if (redisGetReply(c, (void **)&reply) == REDIS_OK) return reply;
    fprintf(stderr, "%s\n", c->errstr);
    exit(1);
}

int main(int argc, char **argv)
{
    if (argc != 3) return 2;
    redisContext *c = redisConnect(argv[1], (int)strtol(argv[2], NULL, 10));
    if (!c || c->err) return 1;
    for (int i = 0; i < 10000; i++) redisAppendCommand(c, "INCRBY %s %d", "hi", 2);
    long long last = 0;
    for (int i = 0; i < 10000; i++) {
        redisReply *reply = next(c);
        last = reply->type == REDIS_REPLY_INTEGER ? reply->integer : -1;
        freeReplyObject(reply);
    }
    redisAppendCommand(c, "MULTI");
    redisAppendCommand(c, "DECR hi");
    redisAppendCommand(c, "MGET hi nothing");
    redisAppendCommand(c, "EXEC");
    for (int i = 0; i < 3; i++) freeReplyObject(next(c));
    redisReply *all = next(c);
    printf("%lld %zu %lld %s %d\n", last, all->elements, all->element[0]->integer, all->element[1]->element[0]->str,
           all->element[1]->element[1]->type == REDIS_REPLY_NIL);
    freeReplyObject(all);
    redisFree(c);
    return 0;
}
