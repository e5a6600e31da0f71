/* SPDX-License-Identifier: Apache-2.0 */
/* Stubs of the service operations, for http_fixture.h. */
#ifndef QUIPU_TEST_UNIT_HTTP_HTTP_OPS_H
#define QUIPU_TEST_UNIT_HTTP_HTTP_OPS_H

#include "base/random.h"
#include "command/sample.h"
#include "crdt/replicas.h"
#include "http/session.h"
#include "keyspace/replica.h"
#include "test/unit/node/admin_stub.h"

struct world {
    struct admin_stub stub;
    struct service service;
    struct stats stats;
    struct sample sample;
    struct random random;
    struct replicas *replicas;
    struct view view;
    struct view_member members[4];
    struct view_replica view_replicas[1];
    char joined[64]; /* the last address passed to ops->join */
    verify_done *verify_done;
    void *verify_context;
    uint32_t verifies_cancelled, woken;
    bool verify_at_once; /* done before ops->verify returns */
    bool has_backups;    /* otherwise ops->backup fails for lack of memory */
    backup_callback *backup_callback;
    void *backup_context;
    uint32_t backup_parts, backups_ended; /* backup_parts: parts requested */
    struct http_session *session;
    struct buffer pending, out; /* unconsumed input; the session's output */
    uint64_t wait_commit;
    bool closed, waits;
};

static inline const struct view *world_view(void *server)
{
    struct world *w = server;
    return view_hold(&w->view);
}

static inline enum err world_join(void *server, struct bytes address)
{
    struct world *w = server;
    if (address.len >= sizeof w->joined || !memchr(address.ptr, ':', address.len)) return ERR_INVALID;
    memcpy(w->joined, address.ptr, address.len);
    w->joined[address.len] = '\0';
    return ERR_OK;
}

static inline void world_info(void *server, struct service_info *ret_info)
{
    (void)server;
    *ret_info = (struct service_info){
        .version = "0.1.0",
        .workers = 2,
        .clients = 3,
        .memory_bytes = 4096,
        .cpu_user_us = 1500000,
        .cpu_system_us = 20,
        .started_at_s = 1700000000,
        .journal_sync_p99_us = 1250,
    };
}

static inline uint64_t world_stat(void *server, enum stats_item stat)
{
    return stats_get(&((struct world *)server)->stats, stat);
}

static const struct verify_result world_verify_result = { { 0xabc, 0xdef }, 7 };

static inline void *world_verify(void *worker, verify_done *done, void *context)
{
    struct world *w = worker;
    w->verify_done = done;
    w->verify_context = context;
    if (w->verify_at_once) done(context, &world_verify_result);
    return w;
}

static inline void world_verify_cancel(void *handle)
{
    ((struct world *)handle)->verifies_cancelled++;
}

/* The test invokes the callback. */
static inline void *world_backup(void *worker, backup_callback *callback, void *context)
{
    struct world *w = worker;
    w->backup_callback = callback;
    w->backup_context = context;
    return w->has_backups ? w : NULL;
}

static inline void world_backup_next(void *handle)
{
    ((struct world *)handle)->backup_parts++;
}

static inline void world_backup_end(void *handle)
{
    ((struct world *)handle)->backups_ended++;
}

static inline uint64_t world_wall_us(void *server)
{
    (void)server;
    return UINT64_C(784111777) * 1000000; /* the date in RFC 9110's example */
}

static inline void world_woken(void *context)
{
    ((struct world *)context)->woken++;
}

#endif
