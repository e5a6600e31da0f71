/* SPDX-License-Identifier: Apache-2.0 */
#include "command/algebra.h"

#include "command/jobs.h"

static enum err check_sources(struct command_context *c, const struct combination *combination)
{
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < combination->count && err == ERR_OK; i++)
        err = command_check_key(c, RIGHT_READ, combination->sources[i].key.name);
    return err;
}

static void record_lookups(const struct command_context *c, const struct combination *combination, uint32_t found)
{
    stats_add(c->service->stats, STAT_reads, combination->count);
    stats_add(c->service->stats, STAT_keyspace_hits, found);
    stats_add(c->service->stats, STAT_keyspace_misses, combination->count - found);
}

enum err command_combine(struct command_context *c, const struct combination *combination, bool is_ordered,
                         struct combiner **ret_combiner)
{
    enum err err = check_sources(c, combination);
    if (err != ERR_OK) return err;
    struct combine_outcome outcome;
    err = keyspace_combine(c->service->keyspace, combination, is_ordered, &outcome, ret_combiner);
    command_depend_on(c, outcome.commit);
    if (err == ERR_OK) record_lookups(c, combination, outcome.sources_found);
    return err;
}

enum err command_combine_step(struct command_context *c, struct combiner *combiner)
{
    uint64_t commit = 0;
    const enum err err = combiner_step(combiner, &commit);
    command_depend_on(c, commit);
    return err;
}

enum err command_combine_store(struct command_context *c, const struct combination *combination, struct key target,
                               struct scored_page *page)
{
    enum err err = command_check_key(c, RIGHT_WRITE, target.name);
    if (err == ERR_OK) err = check_sources(c, combination);
    if (err != ERR_OK) return err;
    const struct key_ref ref = command_key_ref(c, target);
    struct combine_outcome outcome;
    struct key_job *job;
    const bool is_meter = command_is_meter(c, target, c->db);
    err = keyspace_combine_store(c->service->keyspace, combination, &ref, page, &outcome, &job);
    if (err == ERR_OK && is_meter) command_note_lost_meter(c, AUDIT_METER_REPLACED, c->db, target.name);
    if (err == ERR_OK) record_lookups(c, combination, outcome.sources_found);
    return command_conclude_write(c, err, outcome.commit, job);
}
