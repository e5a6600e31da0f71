/* SPDX-License-Identifier: Apache-2.0 */
/* redirect: moves a client that uses the wrong node. Cluster clients get MOVED. Sentinel clients look for the primary
 * only when they connect, so a former primary closes their connections. Either happens before the command runs, so the
 * client can safely send it again. */
#ifndef QUIPU_RESP_TOPOLOGY_REDIRECT_H
#define QUIPU_RESP_TOPOLOGY_REDIRECT_H

#include "command/service.h"
#include "command/shard_table.h"
#include "resp/table.h"

#define NO_CANDIDATE_TEXT "this node is not ready and reaches no member that is; retry, or use another node"
#define CROSS_SLOT_ERROR "CROSSSLOT Keys in request don't hash to the same slot"

/* Which redirects within its shard a client gets. */
enum redirect_client {
    REDIRECT_ALL,
    REDIRECT_HTTP,  /* it would not remember the target, so it is redirected only if this node cannot serve it */
    REDIRECT_LOCAL, /* QUIPU.LOCAL: none */
};

struct redirect {
    const struct view *view; /* held while input is executed; NULL: no command of it is redirected */
    uint32_t demotions;      /* failover.demotions when the client connected */
    bool reads_locally;      /* READONLY */
    bool has_stepped_down;   /* the node steps down, and the pipeline that was waiting at that time has ended */
    uint8_t client;          /* enum redirect_client */
};

/* Call around the execution of a session's input. */
void redirect_begin(struct resp_session *s);
void redirect_end(struct resp_session *s);
/* Requires redirect.view. True: the command must not run; an error was written, or the session is closing. */
bool redirect_refuses(struct resp_session *s, const struct request *q, const struct command *c);
/* For a command with one key. True only if neither that function nor redirect_refuses_keys would refuse it. */
bool redirect_is_unneeded(const struct resp_session *s, const struct request *q, const struct command *c);

/* Whether clients must be cluster clients. */
bool redirect_is_cluster(const struct service *service);

/* The rest requires a shard table. c is the request's command or subcommand, and its arity has been checked. Neither
 * READONLY nor QUIPU.LOCAL lifts these checks, because this node does not have the other shards' keys. */
enum route_verdict redirect_verdict(const struct resp_session *s, const struct request *q, const struct command *c,
                                    enum key_spread widest);
/* Whether redirect_refuses_keys will refuse the request, whose command may be unknown or have the wrong arity. */
bool redirect_is_misrouted(const struct resp_session *s, const struct request *q);
/* True after a MOVED or CROSSSLOT error. It also redirects this shard's keys while the node is not ready. */
bool redirect_refuses_keys(struct resp_session *s, const struct request *q, const struct command *c);

#endif
