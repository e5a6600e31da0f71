/* SPDX-License-Identifier: Apache-2.0 */
/* A session on a real keyspace, with the rest of the server stubbed: a fixed clock and a fixed cluster view. It needs
 * no test library, so the fuzz target and the benchmark use it too. */
#ifndef QUIPU_TEST_UNIT_RESP_RESP_FIXTURE_H
#define QUIPU_TEST_UNIT_RESP_RESP_FIXTURE_H

#include "base/random.h"
#include "command/dispatcher.h"
#include "crdt/replicas.h"
#include "keyspace/replica.h"
#include "node/routing.h"
#include "resp/session.h"
#include "resp/shared.h"
#include "test/unit/node/admin_stub.h"
#include "test/unit/resp/resp_outcome.h"

#include <string.h>

struct resp_fixture {
    struct admin_stub stubs;
    struct replicas *replicas;
    struct stats stats;
    struct random random;
    struct service service;
    struct peer_info peer;
    struct view_member members[3], *ring[3];
    struct view view;
    char joined[64]; /* the last address passed to join */
};

static const struct view *fixture_view(void *server)
{
    struct resp_fixture *f = server;
    return view_hold(&f->view);
}

static enum err fixture_join(void *server, struct bytes address)
{
    struct resp_fixture *f = server;
    bool has_port = address.len > 0 && address.len < sizeof f->joined && memchr(address.ptr, ':', address.len);
    if (!has_port) return ERR_INVALID;
    memcpy(f->joined, address.ptr, address.len);
    f->joined[address.len] = 0;
    return ERR_OK;
}

static void fixture_info(void *server, struct service_info *ret_info)
{
    (void)server;
    *ret_info = (struct service_info){ .version = "0.1.0",
                                       .pid = 4711,
                                       .port = 8000,
                                       .uptime_ms = 90000000,
                                       .workers = 2,
                                       .clients = 1,
                                       .clients_max = CLIENTS_MAX,
                                       .memory_bytes = 3 << 20,
                                       .cpu_user_us = 1500000,
                                       .cpu_system_us = 250000,
                                       .journal_bytes = 77,
                                       .durability_sync = true };
}

static uint64_t fixture_stat(void *server, enum stats_item stat)
{
    struct resp_fixture *f = server;
    return stats_get(&f->stats, stat);
}

static uint64_t fixture_wall_us(void *server)
{
    (void)server;
    return UINT64_C(1795394852186623);
}

static const struct service_ops fixture_ops = { .view = fixture_view,
                                                .join = fixture_join,
                                                .info = fixture_info,
                                                .stat = fixture_stat,
                                                .wall_us = fixture_wall_us,
                                                ADMIN_STUB_OPS };

static inline struct view_member fixture_member(const char *node, enum member_state state)
{
    struct view_member m = { .state = state, .heard = state == MEMBER_ALIVE };
    memcpy(m.node, node, strlen(node));
    memcpy(m.address, node, strlen(node));
    return m;
}

/* f must not move until resp_fixture_release. */
static inline void resp_fixture_init(struct resp_fixture *f)
{
    static const struct id128 own = { { 0xab, 1 } };
    memset(f, 0, sizeof *f);
    uint32_t index;
    REQUIRE(replicas_new(&f->replicas) == ERR_OK);
    REQUIRE(replicas_intern(f->replicas, &own, &index) == ERR_OK);
    const struct keyspace_options options = { .stripes = 16, .hash_seed = 7, .replicas = f->replicas };
    f->service =
        (struct service){ .ops = &fixture_ops, .server = f, .worker = f, .stats = &f->stats, .random = &f->random };
    random_init(&f->random, 5);
    REQUIRE(keyspace_new(&options, &f->service.keyspace) == ERR_OK);
    const struct dispatcher_options events_options = { .keyspace = f->service.keyspace };
    REQUIRE(dispatcher_new(&events_options, &f->service.events) == ERR_OK);
    REQUIRE(resp_shared_new(&f->service.resp) == ERR_OK);
    f->service.command_stats = command_stats_new(&f->service.resp->stats);
    REQUIRE(f->service.command_stats);
    keyspace_set_clock(f->service.keyspace, fixture_wall_us(f));
    keyspace_set_own(f->service.keyspace, index);
    f->peer = (struct peer_info){
        .id = 3, .address = "127.0.0.1:50000", .local = "127.0.0.1:8000", .connected_ms = UINT64_C(1795394842000)
    };
    f->members[0] = fixture_member("localhost:8000", MEMBER_ALIVE);
    f->members[0].is_self = true;
    f->members[0].heard = false;
    f->members[1] = fixture_member("localhost:8001", MEMBER_ALIVE);
    f->members[1].rtt_us = 1250;
    f->members[2] = fixture_member("localhost:8002", MEMBER_DOWN);
    atomic_init(&f->view.holders, 1);
    memcpy(f->view.node, "localhost:8000", sizeof "localhost:8000");
    memcpy(f->view.cluster, "quipu", sizeof "quipu");
    f->view.replica = own;
    f->view.ready = true;
    f->view.members = f->members;
    f->view.members_count = 3;
    f->view.ring = f->ring;
    routing_prepare(&f->view);
}

static inline void resp_fixture_release(struct resp_fixture *f)
{
    REQUIRE(atomic_load(&f->view.holders) == 1); /* every view was released */
    dispatcher_free(f->service.events);
    resp_shared_free(f->service.resp);
    keyspace_free(f->service.keyspace);
    replicas_free(f->replicas);
}

#endif
