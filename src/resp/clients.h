/* SPDX-License-Identifier: Apache-2.0 */
/* clients: the process's connections that speak the Redis protocol, for CLIENT LIST and CLIENT KILL. Each session keeps
 * a card here that others can read: its texts under a lock, the rest at any time. */
#ifndef QUIPU_RESP_CLIENTS_H
#define QUIPU_RESP_CLIENTS_H

#include "base/bytes.h"
#include "base/lock.h"
#include "command/service.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct command;
struct user;

/* What a client said of itself; owned texts, empty when it said nothing. */
struct introduction {
    struct buffer name, library, library_version;
};

struct client {
    struct client *prev, *next;
    const struct peer_info *peer;
    struct introduction introduction;        /* written by its own session alone, under the lock */
    _Atomic(const struct command *) command; /* the last; NULL: there was none */
    atomic_uint_fast64_t active_ms, input_bytes, output_bytes, memory_bytes;
    atomic_int_fast64_t multi; /* commands of its transaction; -1: there is none */
    atomic_uint channels, patterns, version, db;
    _Atomic(const struct user *) user; /* NULL: nobody has logged in yet */
    atomic_bool is_killed;             /* its worker ends the connection as soon as it looks */
    atomic_bool is_monitor;            /* it has sent MONITOR */
    bool is_blocked;                   /* in WAIT or the like; for its own session alone, and counted below */
};

/* In the order of their ids. Zero-initialised is empty. */
struct clients {
    struct spinlock lock;
    struct client *first, *last;
    atomic_uint blocked;
};

void clients_add(struct clients *all, struct client *c);
void clients_remove(struct clients *all, struct client *c);
void client_block(struct clients *all, struct client *c, bool is_blocked);
/* Replaces a text of c's introduction, and takes over the new one. */
void clients_introduce(struct clients *all, struct buffer *text, struct buffer *fresh);

/* Calls visitor for some clients with ids above *id_last, under the lock: it must be brief. False: there are no more.
 */
typedef void clients_visitor(void *context, struct client *c);
bool clients_visit(struct clients *all, uint64_t *id_last, clients_visitor *visitor, void *context);

#endif
