/* SPDX-License-Identifier: Apache-2.0 */
#include "command/memory_report.h"

#include "base/lock.h"
#include "command/memory.h"

#include <stdio.h>
#include <string.h>

#define SAMPLE_AGE_MS_MAX 60000u
#define DRIFT_DIVISOR 100u
#define SHORTEN(what, setting) what " take the most memory; raise --max-memory or shorten " setting

static const struct {
    const char *name, *advice;
} kinds[MEMORY_KINDS] = {
    [MEMORY_ENDED_REQUESTS] = { "ended_requests", SHORTEN("Ended requests", "--budget-id-retention") },
    [MEMORY_METER_MINUTES] = { "meter_minutes", SHORTEN("Meters' minutes",
                                                        "--meter-minute-retention") ", or restore any absent member" },
    [MEMORY_METER_HOURS] = { "meter_hours", SHORTEN("Meters' hours", "--meter-hour-retention") },
    [MEMORY_METER_DAYS] = { "meter_days", SHORTEN("Meters' days", "--meter-day-retention") },
    [MEMORY_METER_IDS] = { "meter_ids", SHORTEN("Meters' ids", "--meter-id-retention") },
    [MEMORY_TOMBSTONES] = { "tombstones", "Tombstones take the most memory; restore or forget any absent member, "
                                          "or raise --max-memory" },
    [MEMORY_OTHER] = { "other", NULL },
};

/* A sample takes milliseconds, and a dashboard asks twice a second. */
struct estimate {
    const struct keyspace *keyspace;
    uint64_t at_ms, total_bytes, tombstone_bytes;
    struct memory_contents contents;
};

static uint64_t distance(uint64_t a, uint64_t b)
{
    return greater(a, b) - lesser(a, b);
}

/* A deletion hardly changes the total, so the tombstones are compared too. */
static bool is_current(const struct estimate *old, const struct estimate *now)
{
    const uint64_t drift_max = now->total_bytes / DRIFT_DIVISOR;
    return old->keyspace == now->keyspace && distance(old->at_ms, now->at_ms) < SAMPLE_AGE_MS_MAX &&
           distance(old->total_bytes, now->total_bytes) <= drift_max &&
           distance(old->tombstone_bytes, now->tombstone_bytes) <= drift_max;
}

static struct memory_contents scaled_to(struct memory_contents contents, uint64_t total_bytes)
{
    uint64_t *bytes = contents.bytes, sampled = 0, rest = total_bytes;
    for (enum memory_kind kind = 0; kind < MEMORY_KINDS; kind++) sampled += bytes[kind];
    for (enum memory_kind kind = 0; kind < MEMORY_OTHER; kind++) {
        bytes[kind] = (uint64_t)((uint128)bytes[kind] * total_bytes / greater(sampled, 1));
        rest -= bytes[kind];
    }
    bytes[MEMORY_OTHER] = rest;
    return contents;
}

struct memory_contents memory_report_contents(const struct service *service)
{
    static struct spinlock lock;
    static struct estimate latest; /* of all workers, so that they report the same */
    const struct keyspace *k = service->keyspace;
    struct estimate now = { .keyspace = k,
                            .at_ms = keyspace_clock_ms(k),
                            .total_bytes = keyspace_bytes(k),
                            .tombstone_bytes = keyspace_tombstones(k).bytes };
    spinlock_take(&lock);
    const struct estimate old = latest;
    spinlock_give(&lock);
    if (is_current(&old, &now)) return scaled_to(old.contents, now.total_bytes);
    now.contents = keyspace_memory_contents(k);
    spinlock_take(&lock);
    latest = now;
    spinlock_give(&lock);
    return now.contents;
}

const char *memory_kind_name(enum memory_kind kind)
{
    return kinds[kind].name;
}

const char *memory_report_advice(const struct memory_contents *contents)
{
    enum memory_kind largest = MEMORY_OTHER;
    for (enum memory_kind kind = 0; kind < MEMORY_KINDS; kind++) {
        if (contents->bytes[kind] > contents->bytes[largest]) largest = kind;
    }
    return kinds[largest].advice;
}

/* A full node may refuse every request, so each worker asks at most once a second. */
static const char *recent_advice(const struct service *service)
{
    static _Thread_local uint64_t sampled_second;
    static _Thread_local const char *advice;
    const uint64_t second = keyspace_clock_ms(service->keyspace) / 1000;
    if (second != sampled_second) {
        const struct memory_contents contents = memory_report_contents(service);
        advice = memory_report_advice(&contents);
        sampled_second = second;
    }
    return advice;
}

const char *memory_report_refusal(const struct service *service, const char *error)
{
    static _Thread_local char text[320];
    const uint64_t limit = keyspace_bytes_limit(service->keyspace);
    /* Far below the limit, the cause is the size of the request or a failed allocation. */
    if (command_was_refused_by_cap() || limit == 0 || keyspace_bytes_cached(service->keyspace) < limit / 2)
        return error;
    const char *advice = recent_advice(service);
    if (!advice) return error;
    snprintf(text, sizeof text, "%s%s %s", error, error[strlen(error) - 1] == '.' ? "" : ".", advice);
    return text;
}
