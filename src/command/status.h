/* SPDX-License-Identifier: Apache-2.0 */
/* status: node-wide state that names no key, for INFO, metrics, health checks and TTL arithmetic. */
#ifndef QUIPU_COMMAND_STATUS_H
#define QUIPU_COMMAND_STATUS_H

#include "command/service.h"

/* The Unix time against which TTLs are measured. It is frozen inside an atomic section. */
static inline uint64_t status_clock_ms(const struct service *service)
{
    return keyspace_clock_ms(service->keyspace);
}

static inline uint64_t status_clock_us(const struct service *service)
{
    return keyspace_clock_us(service->keyspace);
}

/* The error that a write would get now, or ERR_OK. ERR_CLOSED means that the node is shutting down. */
MUST_USE static inline enum err status_writes_refused(const struct service *service)
{
    return keyspace_writes_refused(service->keyspace);
}

static inline uint64_t status_key_count(const struct service *service)
{
    return keyspace_count(service->keyspace);
}

static inline uint64_t status_db_size(const struct service *service, uint32_t db, uint64_t *ret_volatile)
{
    return keyspace_count_keys(service->keyspace, db, ret_volatile);
}

/* Counters with a TTL, and how many have expired since the process started. */
static inline uint64_t status_volatile_count(const struct service *service, uint64_t *ret_expired)
{
    return keyspace_count_volatile(service->keyspace, ret_expired);
}

static inline uint64_t status_key_bytes(const struct service *service)
{
    return keyspace_bytes(service->keyspace);
}

static inline struct tombstones status_tombstones(const struct service *service)
{
    return keyspace_tombstones(service->keyspace);
}

static inline struct id_stats status_ids(const struct service *service)
{
    return keyspace_id_stats(service->keyspace);
}

/* The notify-keyspace-events setting. */
static inline atomic_uint *status_notify_classes(const struct service *service)
{
    return &keyspace_feed(service->keyspace)->classes;
}

/* The feed position of the latest change, for dispatcher_listen. */
static inline uint64_t status_last_change(const struct service *service)
{
    return feed_last(keyspace_feed(service->keyspace));
}

#endif
