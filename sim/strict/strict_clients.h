/* SPDX-License-Identifier: Apache-2.0 */
/* strict_clients: two clients of the level `strict` on each node. They send the requests of strict_workload.h, and
 * report to it only what a real client would know. No fault excuses a history that is not strictly serializable. */
#ifndef QUIPU_SIM_STRICT_STRICT_CLIENTS_H
#define QUIPU_SIM_STRICT_STRICT_CLIENTS_H

#include "sim/strict/own_writes.h"
#include "sim/strict/readers.h"
#include "sim/strict/strict_workload.h"
#include "sim/world/session.h"

#define STRICT_CLIENTS (2 * STRICT_NODES_MAX)

enum client_stage { CLIENT_THINKING, CLIENT_WAITING, CLIENT_RUNNING, CLIENT_HELD };
enum strict_reply { REPLY_ACKNOWLEDGED, REPLY_NOREPLICAS, REPLY_UNCONFIRMED };

/* Where the requests come from. */
enum request_source { REQUESTS_RANDOM, REQUESTS_SCRIPTED, REQUESTS_FINAL_READS };

struct strict_client {
    enum client_stage stage;
    struct sim_session session;
    uint64_t sent_ms, due_ms;
    struct strict_request request; /* open unless it is thinking */
    struct own_write write;        /* of that request, if it has added to a key */
    enum request_end last_end;
};

/* It must not move in memory. */
struct strict_clients {
    struct sim *sim;
    enum request_source source;
    uint32_t think_ms_max, script_ms_max;
    uint32_t idle_nodes; /* a bit for each node without clients */
    bool is_resting;     /* the clients are disconnected */
    /* Called for each reply, and with NULL for each request that still waits. May be NULL. */
    void (*observe)(struct strict_clients *c, uint32_t node, uint64_t sent_ms, const enum strict_reply *reply);
    /* Called when a request has written, before its node commits that. May be NULL. */
    void (*has_written)(struct strict_clients *c, uint32_t node, const struct strict_request *r);
    struct strict_client clients[STRICT_CLIENTS];
    uint64_t acknowledged_ms[STRICT_NODES_MAX]; /* the latest on each node */
    struct own_writes own_writes[STRICT_NODES_MAX];
    struct strict_workload workload;
    struct strict_readers *readers; /* owned; NULL: the run has none */
};

/* Call every few milliseconds. */
void strict_clients_step(struct strict_clients *c);
/* Steps them for that long. */
void strict_clients_serve(struct strict_clients *c, uint32_t ms);
/* Has the first client of a running node send the operation to `count` histories, and returns that client. */
const struct strict_client *strict_clients_send(struct strict_clients *c, uint32_t node, uint32_t history,
                                                uint32_t count, struct strict_op op);
/* Reads all keys on each node that is up and not idle, which must succeed, and checks the histories so far. */
void strict_clients_conclude(struct strict_clients *c);
void strict_clients_release(struct strict_clients *c);

#endif
