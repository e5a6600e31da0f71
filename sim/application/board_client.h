/* SPDX-License-Identifier: Apache-2.0 */
/* board_client: a client of a boards run, which claims keys and steps jobs with the code of src/command. It
 * compares each reply with a model in which commands are atomic. */
#ifndef QUIPU_SIM_APPLICATION_BOARD_CLIENT_H
#define QUIPU_SIM_APPLICATION_BOARD_CLIENT_H

#include "keyspace/algebra/algebra.h"
#include "sim/world/session.h"

#define BOARD_BLOCKS 3u
#define BOARD_GROUPS 32u

/* The two days overlap, and do not change once they are filled. */
enum board_key { BOARD_MONDAY, BOARD_TUESDAY, BOARD_SHOWN, BOARD_NEXT, BOARD_KEYS };

/* A bit for each group of members: a block of half a slice, or a single member that clients add. */
typedef uint32_t board_groups;

/* What the clients of one node share. */
struct boards {
    struct sim *sim;
    uint32_t node;
    enum key_type type;
    board_groups model[BOARD_KEYS];
    struct key_claims claims;
};

enum board_verb { BOARD_COUNT, BOARD_LIST, BOARD_ADD, BOARD_STORE, BOARD_COPY, BOARD_RENAME, BOARD_DELETE };

struct board_command {
    enum board_verb verb;
    enum board_key key, sources[2];
    enum combination_kind kind;
    board_groups added;
};

struct board_client {
    struct boards *boards;
    struct sim_session session;
    enum { CLIENT_IDLE, CLIENT_DISPATCHING, CLIENT_WAITING, CLIENT_SLICING } state;
    struct board_command command;
    struct combiner *listing;
    struct scored_page stored;
};

/* The node is running, and must not stop while a client is busy. The client is zeroed or idle. */
void board_client_connect(struct board_client *c, struct boards *b);
/* The client is idle. */
void board_client_send(struct board_client *c, struct board_command command);
/* One turn of its worker's event loop. */
void board_client_step(struct board_client *c);

#endif
