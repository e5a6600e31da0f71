/* SPDX-License-Identifier: Apache-2.0 */
/* strict_clients: clients of the level `strict`, and the check of what they are told.
 *
 * Each write sets a bit of its own in a few counters, so a read names exactly the writes that it shows. No fault
 * excuses anything:
 *  (1) An acknowledged command shows every write that a command acknowledged before it had shown or made.
 *  (2) Of two acknowledged writes, one has seen the other. So INCR never returns a value twice. */
#ifndef QUIPU_SIM_STRICT_STRICT_CLIENTS_H
#define QUIPU_SIM_STRICT_STRICT_CLIENTS_H

#include "sim/world/session.h"

#define STRICT_NODES_MAX 10u
#define STRICT_CLIENTS (2 * STRICT_NODES_MAX)
#define WRITE_WORDS 48u

struct write_set {
    uint64_t words[WRITE_WORDS];
};

enum client_stage { CLIENT_THINKING, CLIENT_WAITING, CLIENT_RUNNING, CLIENT_HELD };
enum strict_reply { REPLY_ACKNOWLEDGED, REPLY_NOREPLICAS, REPLY_UNCONFIRMED };

struct strict_client {
    enum client_stage stage;
    struct sim_session session;
    uint64_t sent_ms, due_ms;
    uint32_t write; /* 0: it only reads */
    struct write_set expected, shown;
};

struct strict_clients {
    struct sim *sim;
    uint32_t think_ms_max, script_ms_max;
    uint32_t idle_nodes; /* a bit for each node without clients */
    bool is_resting;     /* the clients are disconnected */
    /* Called for each reply, and with NULL for each request that still waits. May be NULL. */
    void (*observe)(struct strict_clients *c, uint32_t node, uint64_t sent_ms, const enum strict_reply *reply);
    struct strict_client clients[STRICT_CLIENTS];
    uint64_t acknowledged_ms[STRICT_NODES_MAX]; /* the latest on each node */
    uint32_t writes;
    struct write_set shown, acknowledged; /* by all acknowledged commands: what they showed, and what they wrote */
    struct write_set *seen_by;            /* for each acknowledged write */
    uint32_t seen_by_cap;
};

/* Call every few milliseconds. */
void strict_clients_step(struct strict_clients *c);
void strict_clients_release(struct strict_clients *c);

#endif
