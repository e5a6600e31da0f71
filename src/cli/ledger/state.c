/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/state.h"

#include "cli/ledger/driver.h"
#include "cli/ledger/losses.h"

#include <stdio.h>

#define IS_TIME "name = 'complete_until'"
#define IS_SOURCE IS_TIME " AND shard = $1 AND region = $2"

bool state_read_consumer(struct database *d, char ret_name[CONSUMER_BYTES])
{
    snprintf(ret_name, CONSUMER_BYTES, "%s", database_identity(d));
    return true;
}

struct stale_sources {
    const struct sources *sources;
    struct buffer names; /* of each one: its shard and its region, each with a NUL */
    bool has_known;      /* one of them is not REGION_UNKNOWN */
};

static bool collect_stale(void *context, const char *const *columns)
{
    struct stale_sources *stale = context;
    if (sources_find(stale->sources, columns[0], columns[1])) return true;
    if (strcmp(columns[1], REGION_UNKNOWN) != 0 && sources_may_lack_region(stale->sources, columns[0])) return true;
    stale->has_known |= strcmp(columns[1], REGION_UNKNOWN) != 0;
    for (int i = 0; i < 2; i++) buffer_bytes(&stale->names, bytes_of(columns[i], strlen(columns[i]) + 1));
    return true;
}

static bool delete_stale(struct database *d, const struct sources *sources)
{
    struct stale_sources stale = { .sources = sources };
    bool is_ok = database_query(d, &(struct query){ "SELECT shard, region FROM quipu_ledger_state WHERE " IS_TIME,
                                                    .row = collect_stale, .context = &stale });
    if (is_ok && stale.names.failed) is_ok = driver_fail(d, "%s", err_text(ERR_NOMEM));
    for (size_t at = 0; is_ok && at < stale.names.len;) {
        const char *parameters[2];
        for (int i = 0; i < 2; i++) {
            parameters[i] = (const char *)stale.names.ptr + at;
            at += strlen(parameters[i]) + 1;
        }
        is_ok = database_query(
            d, &(struct query){ "DELETE FROM quipu_ledger_state WHERE " IS_SOURCE, parameters, .parameters_count = 2 });
    }
    int64_t now_ms = 0;
    for (const struct source *s = sources->first; s; s = s->next) {
        if (s->drain.time_ms > now_ms) now_ms = s->drain.time_ms;
    }
    is_ok = is_ok && (!stale.has_known || state_write_time(d, STATE_FORGOTTEN, now_ms));
    buffer_release(&stale.names);
    return is_ok;
}

bool state_write_sources(struct database *d, const struct sources *sources)
{
    int64_t earliest_ms;
    if (!database_complete_until(d, &earliest_ms)) return false;
    const struct database_time earliest = database_time(earliest_ms);
    for (const struct source *s = sources->first; s; s = s->next) {
        const struct query insert = {
            "INSERT INTO quipu_ledger_state VALUES ('complete_until', $1, $2, $3) ON CONFLICT DO NOTHING",
            (const char *[]){ s->shard, s->region, earliest.text }, .parameters_count = 3
        };
        if (!database_query(d, &insert)) return false;
    }
    return delete_stale(d, sources);
}

struct other_ledger {
    const struct sources *sources;
    const char *shard, *since;
    bool exists, has_other_shards, is_older;
};

static bool find_other_ledger(void *context, const char *const *columns)
{
    struct other_ledger *other = context;
    const struct source *s = other->sources->first;
    while (s && strcmp(s->shard, columns[0]) != 0) s = s->next;
    if (s && (strcmp(columns[0], other->shard) != 0 || strcmp(columns[1], other->since) == 0)) return true;
    other->has_other_shards |= !s;
    other->is_older |= strcmp(columns[1], other->since) < 0;
    return other->exists = true;
}

static bool cut_over(struct database *d, const struct source *source)
{
    int64_t last_commit_ms;
    if (!losses_read_checkpoint(d, source->shard, &last_commit_ms)) return false;
    if (last_commit_ms < source->drain.since_ms) return true;
    const struct database_time cutover = database_time(last_commit_ms + 1);
    return state_write_time(d, STATE_CUTOVER, last_commit_ms + 1) &&
           database_query(d,
                          &(struct query){ "UPDATE quipu_ledger_state SET value = $1 WHERE " IS_TIME " AND value < $1",
                                           (const char *[]){ cutover.text }, .parameters_count = 1 });
}

bool state_adopt_ledger(struct database *d, const struct sources *sources, const struct source *source,
                        bool *ret_is_occupied)
{
    const struct database_time since = database_time(source->drain.since_ms);
    struct other_ledger other = { sources, source->shard, .since = since.text };
    const struct query find = { "SELECT shard, value FROM quipu_ledger_state WHERE name = 'since'",
                                .row = find_other_ledger, .context = &other };
    if (!database_query(d, &find)) return false;
    *ret_is_occupied = other.exists && !source->drain.may_take_over;
    if (*ret_is_occupied) return true;
    if (other.is_older && !cut_over(d, source)) return false;
    const char *const parameters[] = { source->shard, since.text };
    if (other.has_other_shards && !database_run(d, "DELETE FROM quipu_ledger_state WHERE name = 'since'")) return false;
    const struct query start = { "INSERT INTO quipu_ledger_state VALUES ('start', '', '', $1) ON CONFLICT DO NOTHING",
                                 parameters + 1, .parameters_count = 1 };
    return database_query(d, &start) &&
           database_query(d, &(struct query){ "INSERT INTO quipu_ledger_state VALUES ('since', $1, '', $2) ON CONFLICT "
                                              "(name, shard, region) DO UPDATE SET value = excluded.value",
                                              parameters, .parameters_count = 2 });
}

bool state_advance(struct database *d, const struct source *source, int64_t until_ms)
{
    const struct database_time until = database_time(until_ms);
    return database_query(
        d, &(struct query){ "UPDATE quipu_ledger_state SET value = $3 WHERE " IS_SOURCE " AND value < $3",
                            (const char *[]){ source->shard, source->region, until.text }, .parameters_count = 3 });
}

static bool keep_time(void *context, const char *const *columns)
{
    struct ledger_times *times = context;
    const struct {
        const char *name;
        int64_t *ms;
    } fields[] = { { STATE_CLOSED_UNTIL, &times->closed_ms },
                   { STATE_CLOSING_UNTIL, &times->closing_ms },
                   { STATE_CUTOVER, &times->cutover_ms },
                   { STATE_FORGOTTEN, &times->forgotten_ms } };
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        if (strcmp(columns[0], fields[i].name) == 0 && !database_time_read(columns[1], fields[i].ms)) *fields[i].ms = 0;
    }
    return true;
}

bool state_read_times(struct database *d, struct ledger_times *ret_times)
{
    struct ledger_times *t = ret_times;
    *t = (struct ledger_times){ 0 };
    if (!database_query(
            d, &(struct query){ "SELECT name, value FROM quipu_ledger_state", .row = keep_time, .context = t }) ||
        !database_complete_until(d, &t->complete_ms))
        return false;
    if (t->closed_ms > t->complete_ms) t->complete_ms = t->closed_ms;
    if (t->closing_ms > t->complete_ms) t->complete_ms = t->closing_ms;
    return true;
}

bool state_write_time(struct database *d, const char *name, int64_t ms)
{
    const struct database_time time = database_time(ms);
    return database_query(d, &(struct query){ "INSERT INTO quipu_ledger_state VALUES ($1, '', '', $2) ON CONFLICT "
                                              "(name, shard, region) DO UPDATE SET value = excluded.value",
                                              (const char *[]){ name, time.text }, .parameters_count = 2 });
}
