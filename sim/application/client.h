/* SPDX-License-Identifier: Apache-2.0 */
/* client: all that the application workloads and their oracles can see of a cluster. They send commands through the
 * public keyspace calls, wait for acknowledgements, and take read barriers. They never look at an entry. */
#ifndef QUIPU_SIM_APPLICATION_CLIENT_H
#define QUIPU_SIM_APPLICATION_CLIENT_H

#include "keyspace/change.h"

#define CLIENT_NODES_MAX 5u
#define KEY_FIELDS 3u

struct sim;

struct client_node {
    uint32_t incarnation;
    uint64_t round, requested_ms; /* of the latest read barrier; round 0: it has ended */
    uint64_t synced_ms;           /* when this incarnation's latest complete barrier was requested */
    bool is_round_partial;        /* the round has left out a forgotten node */
};

struct client {
    struct sim *sim;
    uint32_t nodes_count;
    uint64_t now_ms;    /* true Unix time */
    uint32_t margin_ms; /* no clock is this far ahead of it, and none is behind */
    struct client_node nodes[CLIENT_NODES_MAX];
    bool follows_readiness; /* like a load balancer, it sends no read barrier to a node that is not ready */
    uint32_t excusals;
    uint64_t excused_ms; /* when a node last excused a member; 0 once all nodes have synced since */
};

enum outcome {
    OUTCOME_PENDING,
    OUTCOME_ACKNOWLEDGED,
    OUTCOME_UNKNOWN, /* the node crashed first */
};

/* A transaction: no time passes from client_begin to client_end. */
struct request {
    uint32_t node, incarnation;
    enum outcome outcome;
    uint64_t commit, sent_ms, ended_ms;
};

/* How a key holds the amounts of the commands below. */
enum encoding {
    ENCODING_INTEGERS,
    ENCODING_DECIMALS, /* scaled; its fields are those of a hash, or the members of a sorted set */
    ENCODING_MEMBERS,  /* like a counter that takes each power of two once, as a new member or element */
};

struct client_key {
    char name[24];
    uint32_t db;
    enum encoding encoding;
    enum key_type type;      /* for typed.h */
    int64_t quanta_per_unit; /* of ENCODING_DECIMALS */
};

struct client_command {
    struct change change;
    bool is_on_field; /* HINCRBY, HSET, HSETNX, HDEL */
    uint32_t field;
    uint64_t id; /* of an increment; 0: none */
};

/* The replies to TYPE, PEXPIRETIME and GET or HGETALL. A counter uses field 0. */
struct key_view {
    bool exists, is_hash;
    uint64_t expires_ms; /* 0: no TTL */
    bool has_field[KEY_FIELDS];
    int64_t values[KEY_FIELDS];
};

/* Advances the time and each node's read barriers. Call regularly, before any command. */
void client_poll(struct client *c);
bool client_can_reach(const struct client *c, uint32_t node);

struct request client_begin(const struct client *c, uint32_t node);
/* *ret_done is false if a condition did not hold, or the id was a replay. */
MUST_USE enum err client_write(struct client *c, struct request *request, const struct client_key *key,
                               const struct client_command *command, bool *ret_done);
struct key_view client_read(struct client *c, struct request *request, const struct client_key *key);
void client_end(struct client *c, struct request *request);
void client_update_outcome(const struct client *c, struct request *request);

static inline struct key_ref client_key_ref(const struct keyspace *k, const struct client_key *key)
{
    const struct bytes name = bytes_of_text(key->name);
    return key_in_db(name, keyspace_hash_key(k, name), key->db);
}

static inline void request_wait_for(struct request *request, uint64_t commit)
{
    if (commit > request->commit) request->commit = commit;
}

/* Whether the node must have whatever the request wrote: it ran there, or ended before a complete read barrier. */
static inline bool client_has_synced(const struct client *c, uint32_t node, const struct request *request)
{
    if (request->node == node && request->outcome != OUTCOME_UNKNOWN) return true;
    return request->outcome != OUTCOME_PENDING && request->ended_ms <= c->nodes[node].synced_ms;
}

/* An error that depends on the state of the node. The command has had no effect. */
static inline bool is_refusal(enum err err)
{
    return err == ERR_FENCED || err == ERR_FULL || err == ERR_CLOSED;
}

bool key_view_equal(const struct key_view *a, const struct key_view *b);
void key_view_print(const char *label, const struct key_view *view); /* on standard error */

#endif
