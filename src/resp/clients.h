/* SPDX-License-Identifier: Apache-2.0 */
/* clients: the registry of RESP connections, for CLIENT LIST and CLIENT KILL. Each session publishes a record here.
 * Other threads read its strings under the lock, and its atomic fields at any time. */
#ifndef QUIPU_RESP_CLIENTS_H
#define QUIPU_RESP_CLIENTS_H

#include "base/bytes.h"
#include "base/lock.h"
#include "command/service.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

struct command;
struct user;

/* Set by CLIENT SETNAME and SETINFO. The strings are owned, and empty if unset. */
struct client_labels {
    struct buffer name, library, library_version;
};

struct client {
    TAILQ_ENTRY(client) entry;
    const struct peer_info *peer;
    struct client_labels labels;             /* written only by its own session, under the lock */
    _Atomic(const struct command *) command; /* the last one executed; NULL: none yet */
    atomic_uint_fast64_t active_ms, input_bytes, output_bytes, memory_bytes;
    atomic_int_fast64_t multi; /* queued commands; -1 outside MULTI */
    atomic_uint channels, patterns, version, db;
    _Atomic(const struct user *) user; /* NULL: not authenticated */
    atomic_bool is_killed;             /* its worker closes the connection at the next check */
    atomic_bool is_monitor;            /* it has sent MONITOR */
    bool is_listed;                    /* by clients_add; private to its session */
    bool is_blocked;                   /* in WAIT or similar; private to its session, and counted in clients.blocked */
};

/* Sorted by ID. */
struct clients {
    struct spinlock lock;
    TAILQ_HEAD(client_queue, client) list;
    atomic_uint blocked;
};

void clients_add(struct clients *all, struct client *c);
void clients_remove(struct clients *all, struct client *c);
void client_block(struct clients *all, struct client *c, bool is_blocked);
/* Replaces one of a client's labels, and takes ownership of the new buffer. */
void clients_replace_label(struct clients *all, struct buffer *text, struct buffer *replacement);

/* Calls visitor for the next batch of clients with IDs above *id_last. It runs under the lock, so it must be brief.
 * False at the end. */
typedef void clients_visitor(void *context, struct client *c);
bool clients_visit(struct clients *all, uint64_t *id_last, clients_visitor *visitor, void *context);

#endif
