/* SPDX-License-Identifier: Apache-2.0 */
/* typed: a client's commands for decimals, strings, hashes, sorted sets, sets and HyperLogLogs. A plain key counts as a
 * collection with one member, whose name is empty. */
#ifndef QUIPU_SIM_APPLICATION_TYPED_H
#define QUIPU_SIM_APPLICATION_TYPED_H

#include "base/random.h"
#include "keyspace/algebra/algebra.h"
#include "keyspace/hyperloglog/registers.h"
#include "sim/application/client.h"

/* Numbers are multiples of 2^-12, which takes all twelve decimal places and is exact as a double too. */
#define QUANTUM_BITS 12u
#define TYPED_MEMBERS_MAX 64u
#define TYPED_NAME_BYTES 8u
#define ELEMENTS_MAX 1500u /* in one PFADD */

enum verb {
    VERB_ADD,    /* INCRBYFLOAT, HINCRBYFLOAT, ZINCRBY, SADD */
    VERB_ASSIGN, /* SET, HSET, ZADD */
    VERB_REMOVE, /* DEL, HDEL, ZREM, SREM */
};

struct typed_command {
    enum verb verb;
    const char *member;
    int64_t quanta;
    struct bytes text; /* if it is not NULL, it is assigned instead of the number; not for a sorted set */
    bool if_absent;    /* of VERB_ASSIGN in a collection */
};

struct typed_member {
    char name[TYPED_NAME_BYTES];
    bool is_number; /* a whole number of quanta */
    int64_t quanta;
    uint64_t checksum; /* of its bytes; 0 in a set or a sorted set */
};

/* The replies to TYPE, PEXPIRETIME and GET, HGETALL, ZRANGE or SMEMBERS. */
struct typed_view {
    bool exists;
    enum key_type type;
    uint64_t expires_ms;
    uint32_t count;
    struct typed_member members[TYPED_MEMBERS_MAX]; /* a set's are sorted by name */
};

decimal decimal_of_quanta(int64_t quanta);
uint64_t text_checksum(struct bytes text);

/* *ret_done is false if there was nothing to remove, or the member was not absent. */
MUST_USE enum err typed_write(struct client *c, struct request *request, const struct client_key *key,
                              const struct typed_command *command, bool *ret_done);
/* Combines `source` with the key itself into the key; the scores are those of `source`. A union of sorted sets is
 * a ZRANGESTORE of all of `source` instead. */
MUST_USE enum err typed_store(struct client *c, struct request *request, const struct client_key *key,
                              enum combination_kind kind, const struct client_key *source, uint32_t *ret_count);
/* SPOP. The view has only the members. */
MUST_USE enum err typed_pop(struct client *c, struct request *request, const struct client_key *key, uint32_t count,
                            struct random *random, struct typed_view *ret_popped);
/* SMOVE. */
MUST_USE enum err typed_move(struct client *c, struct request *request, const struct client_key *from,
                             const struct client_key *to, const char *member, bool *ret_done);
/* Ends the run if the key's size, ranks or order contradict its members. */
void typed_read(struct client *c, struct request *request, const struct client_key *key, struct typed_view *ret_view);
/* NULL if the view has no such member. */
const struct typed_member *typed_find(const struct typed_view *view, const char *name);
bool typed_view_equal(const struct typed_view *a, const struct typed_view *b);
void typed_view_print(const char *label, const struct typed_view *view); /* on standard error */

/* The elements of a HyperLogLog are numbered. */
struct element_range {
    uint32_t first, count;
};

MUST_USE enum err typed_add_elements(struct client *c, struct request *request, const struct client_key *key,
                                     struct element_range elements);
/* Ends the run if PFCOUNT is not the estimate for these registers. */
void typed_read_sketch(struct client *c, struct request *request, const struct client_key *key,
                       struct hll *ret_registers);
struct hll_register element_register(uint32_t element);

#endif
