/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/source.h"

#include "base/alloc.h"
#include "cli/ask.h"

#include <stdio.h>

struct source *sources_find(const struct sources *sources, const char *shard, const char *region)
{
    struct source *s = sources->first;
    while (s && (strcmp(s->shard, shard) != 0 || strcmp(s->region, region) != 0)) s = s->next;
    return s;
}

bool sources_may_lack_region(const struct sources *sources, const char *shard)
{
    for (const struct source *s = sources->first; s; s = s->next) {
        if (s->may_lack_region && strcmp(s->shard, shard) == 0) return true;
    }
    return false;
}

void source_free(struct source *s)
{
    buffer_release(&s->addresses);
    json_decref(s->survey.cursor);
    mem_free(s);
}

uint32_t source_addresses_count(const struct source *s)
{
    return (uint32_t)(s->addresses.len / sizeof(struct source_address));
}

const struct source_address *source_address_at(const struct source *s, uint32_t index)
{
    const uint32_t count = source_addresses_count(s);
    REQUIRE(count > 0);
    return (const struct source_address *)(const void *)s->addresses.ptr + index % count;
}

struct source_task source_task(const struct source *s, const char *action)
{
    struct source_task task;
    snprintf(task.text, sizeof task.text, "%s%s%s%s%s", action, s->shard[0] ? " of shard " : "", s->shard,
             s->region[0] ? " in region " : "", s->region);
    return task;
}

static bool names(const json_t *response, const char *member, const char *name)
{
    const char *found = ask_text(response, member);
    return strcmp(found ? found : "", name) == 0;
}

json_t *source_request(const struct source *s, uint32_t address, const struct caller *caller, struct request *r)
{
    const struct source_address *a = source_address_at(s, address);
    for (int attempts = a->is_member ? 1 : BALANCER_ATTEMPTS_MAX; attempts > 0; attempts--) {
        json_t *response = request_send(r, caller, &a->endpoint);
        if (!response && r->status == 400 && s->shard[0]) continue; /* another shard does not know the cursor */
        if (!response || (names(response, "shard", s->shard) && names(response, "region", s->region))) return response;
        json_decref(response);
        snprintf(r->reason, sizeof r->reason,
                 "%s responds for another shard or region; if the members are up but unreachable from here, add an "
                 "address for them to --node",
                 a->endpoint.text);
    }
    return NULL;
}
