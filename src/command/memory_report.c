/* SPDX-License-Identifier: Apache-2.0 */
#include "command/memory_report.h"

#include "command/memory.h"

#include <stdio.h>
#include <string.h>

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

struct memory_contents memory_report_contents(const struct service *service)
{
    return keyspace_memory_contents(service->keyspace);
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

/* A full node may refuse every request, so each worker takes at most one sample a second. */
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
