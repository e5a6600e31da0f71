/* SPDX-License-Identifier: Apache-2.0 */
#include "command/counter.h"

#include "base/alloc.h"
#include "command/jobs.h"
#include "command/write_group.h"

static struct key stored_key(const struct command_context *c, struct key key, struct name_buffer *room)
{
    const struct key_ref ref = command_key_ref(c, key);
    return (struct key){ key_stored_name(&ref, room), ref.hash };
}

void command_get_encoded(const struct command_context *c, struct bytes name, uint64_t hash,
                         struct read_result *ret_reading)
{
    struct name_buffer room;
    const struct key key = stored_key(c, (struct key){ name, hash }, &room);
    keyspace_get(c->service->keyspace, key.hash, key.name, ret_reading);
}

enum err command_read_text(struct command_context *c, struct key key, struct read_result *ret_reading,
                           struct buffer *text)
{
    const struct key_ref ref = command_key_ref(c, key);
    const enum err err = keyspace_read(c->service->keyspace, &ref, ret_reading, text);
    command_depend_on_key(c, key.hash, ret_reading->commit);
    return err;
}

enum err command_add_encoded(const struct command_context *c, struct bytes name, uint64_t hash, int64_t delta,
                             struct read_result *ret_reading)
{
    struct name_buffer room;
    const struct key key = stored_key(c, (struct key){ name, hash }, &room);
    return keyspace_add(c->service->keyspace, key.hash, key.name, delta, ret_reading);
}

static inline enum err conclude_write(struct command_context *c, enum err err, struct key_job *jobs)
{
    if (err != ERR_OK) command_audit_refusal(c, err);
    const enum err adopted = jobs ? command_adopt_jobs(c, jobs) : ERR_OK;
    return err != ERR_OK ? err : adopted;
}

bool command_is_meter(const struct command_context *c, struct key key, uint32_t db)
{
    struct name_buffer room;
    struct read_result reading;
    if (!key_name_is_valid(key.name)) return false;
    const struct key_ref ref = key_in_db(key.name, key.hash, db);
    keyspace_get(c->service->keyspace, ref.hash, key_stored_name(&ref, &room), &reading);
    return reading.exists && reading.type == KEY_METER;
}

void command_note_lost_meter(struct command_context *c, enum audit_kind kind, uint32_t db, struct bytes name)
{
    c->has_replaced_meter = true;
    command_audit_key(c, kind, db, name, bytes_of(NULL, 0));
}

/* A new or shorter TTL is a delayed deletion. Extending one is routine. */
static void note_meter_change(struct command_context *c, struct bytes name, enum change_kind kind,
                              const struct changed *changed)
{
    const uint64_t before_ms = changed->before.expires_ms, after_ms = changed->after.expires_ms;
    if (kind == CHANGE_SET)
        command_note_lost_meter(c, AUDIT_METER_REPLACED, c->db, name);
    else if (kind == CHANGE_DELETE || !changed->after.exists)
        command_note_lost_meter(c, AUDIT_METER_DELETED, c->db, name);
    else if (after_ms > 0 && (before_ms == 0 || after_ms < before_ms))
        command_audit_key(c, AUDIT_METER_TTL, c->db, name, bytes_of(NULL, 0));
}

bool command_has_absent_member(const struct command_context *c)
{
    if (!c->service->waits) return false;
    return c->waits.fell_back || atomic_load(&c->service->waits->options.admission.reads->has_absent_member);
}

bool command_may_lack_writes(const struct command_context *c)
{
    const struct barrier_rounds *rounds = c->service->waits ? c->service->waits->options.admission.reads : NULL;
    if (!rounds || atomic_load(&rounds->is_alone)) return false;
    return command_has_absent_member(c) || atomic_load(&rounds->has_other_regions) ||
           (!c->waits.covers_input && c->waits.hold == HOLD_NONE);
}

enum err command_apply_once(struct command_context *c, struct key key, const struct change *change,
                            const struct request_id *id, struct changed *ret_changed)
{
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err != ERR_OK) return err;
    struct name_buffer room;
    const struct bytes name = key.name;
    key = stored_key(c, key, &room);
    struct change sliced = *change;
    sliced.leaves_job = true;
    err = id ? keyspace_add_once(c->service->keyspace, key.hash, key.name, &sliced, *id, ret_changed)
             : keyspace_change(c->service->keyspace, key.hash, key.name, &sliced, ret_changed);
    err = conclude_write(c, err, ret_changed->job);
    ret_changed->job = NULL;
    if (ret_changed->done && change->kind == CHANGE_ADD)
        stats_add(c->service->stats, ret_changed->is_replay ? STAT_replays : STAT_increments, 1);
    if (err == ERR_OK && ret_changed->is_rejected) command_record_rejection(c, name);
    c->has_replay |= ret_changed->is_replay;
    if (ret_changed->done && ret_changed->before.type == KEY_METER && ret_changed->before.exists)
        note_meter_change(c, name, change->kind, ret_changed);
    if (!result_reveals_key(err)) return err;
    command_depend_on(c, ret_changed->before.commit);
    command_depend_on(c, ret_changed->after.commit);
    return err;
}

bool command_has_id(const struct command_context *c, struct key key, struct request_id id)
{
    struct name_buffer room;
    key = stored_key(c, key, &room);
    return keyspace_has_id(c->service->keyspace, key.hash, key.name, id);
}

void command_read_corrected(const struct command_context *c, struct key key, decimal *value)
{
    struct name_buffer room;
    const struct key_ref ref = command_key_ref(c, key);
    keyspace_read_corrected(c->service->keyspace, &ref, stored_key(c, key, &room).name, value);
}

enum err command_apply(struct command_context *c, struct key key, const struct change *change,
                       struct changed *ret_changed)
{
    return command_apply_once(c, key, change, NULL, ret_changed);
}

/* A copy with stored names, in one allocation; NULL without memory. */
static struct named_amount *with_stored_names(uint32_t db, const struct named_amount *items, uint32_t count)
{
    size_t bytes = count * sizeof *items;
    for (uint32_t i = 0; i < count; i++) bytes += items[i].name.len + NAME_OVERHEAD_MAX;
    struct named_amount *stored = mem_alloc(bytes);
    if (!stored) return NULL;
    uint8_t *room = (uint8_t *)(stored + count);
    for (uint32_t i = 0; i < count; i++) {
        const struct name_parts parts = { .db = db, .key = items[i].name };
        stored[i] = items[i];
        stored[i].name = name_encode(&parts, room);
        room += stored[i].name.len;
    }
    return stored;
}

/* Appends the name of each item that is a meter, as a buffer_string. ERR_NOMEM. */
static enum err find_meters(const struct command_context *c, const struct named_amount *items, uint32_t count,
                            struct buffer *names)
{
    for (uint32_t i = 0; i < count && keyspace_has_collections(c->service->keyspace); i++)
        if (command_is_meter(c, command_key(c, items[i].name), c->db)) buffer_string(names, items[i].name);
    return buffer_end(names);
}

enum err command_set_all(struct command_context *c, const struct named_amount *items, uint32_t count, bool if_absent,
                         bool *ret_done)
{
    enum err err = ERR_OK;
    uint64_t commit = 0;
    for (uint32_t i = 0; err == ERR_OK && i < count; i++) err = command_check_key(c, RIGHT_WRITE, items[i].name);
    if (err != ERR_OK) return err;
    struct buffer meters = { 0 };
    struct named_amount *stored =
        find_meters(c, items, count, &meters) == ERR_OK ? with_stored_names(c->db, items, count) : NULL;
    struct key_job *jobs = NULL;
    write_group_begin(c);
    err =
        stored ? keyspace_set_all(c->service->keyspace, stored, count, if_absent, ret_done, &commit, &jobs) : ERR_NOMEM;
    write_group_end(c);
    mem_free(stored);
    for (struct reader r = reader_of(buffer_view(&meters)); err == ERR_OK && *ret_done && reader_left(&r) > 0;)
        command_note_lost_meter(c, AUDIT_METER_REPLACED, c->db, reader_string(&r, NAME_BYTES_MAX));
    buffer_release(&meters);
    command_depend_on(c, commit);
    return conclude_write(c, err, jobs);
}

bool command_copy_has_meter(const struct command_context *c, const struct copy_request *request)
{
    return command_is_meter(c, request->from, c->db) || command_is_meter(c, request->to, request->to_db);
}

/* The destination may be in another database, and COPY only reads its source. */
static enum err check_copy(const struct command_context *c, const struct key_copy *copy)
{
    enum err err = command_check_name(c, RIGHT_WRITE, copy->from.name);
    if (err == ERR_OK) err = command_check_name(c, RIGHT_WRITE, copy->to.name);
    if (err != ERR_OK || c->writes_budget_keys) return err;
    if (copy->moves) err = budget_guard_key(c->service, copy->from.db, copy->from.name);
    if (err == ERR_OK) err = budget_guard_key(c->service, copy->to.db, copy->to.name);
    return err == ERR_OK ? budget_guard_copy(c->service, &copy->from, copy->to.name) : err;
}

enum err command_copy(struct command_context *c, const struct copy_request *request)
{
    const struct key_copy copy = { .from = command_key_ref(c, request->from),
                                   .to = key_in_db(request->to.name, request->to.hash, request->to_db),
                                   .replaces = request->replaces,
                                   .moves = request->moves,
                                   .may_lack_writes = command_may_lack_writes(c) };
    uint64_t commit = 0;
    enum err err = check_copy(c, &copy);
    struct key_job *job = NULL;
    const bool is_other = request->to_db != c->db || !bytes_equal(copy.from.name, copy.to.name);
    const bool from_meter = is_other && command_is_meter(c, request->from, c->db);
    const bool to_meter = is_other && command_is_meter(c, request->to, request->to_db);
    write_group_begin(c);
    if (err == ERR_OK) err = keyspace_copy(c->service->keyspace, &copy, &commit, &job);
    write_group_end(c);
    c->has_replaced_meter |= from_meter && err == ERR_OK;
    if (err == ERR_OK && to_meter) command_note_lost_meter(c, AUDIT_METER_REPLACED, request->to_db, copy.to.name);
    if (err == ERR_OK && from_meter && request->moves)
        command_audit_key(c, AUDIT_METER_RENAMED, c->db, copy.from.name, copy.to.name);
    command_depend_on(c, commit);
    return conclude_write(c, err, job);
}

enum err command_explain(struct command_context *c, struct key key, struct explanation *ret_explanation)
{
    enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err != ERR_OK) return err;
    const struct key_ref ref = command_key_ref(c, key);
    err = keyspace_explain(c->service->keyspace, &ref, ret_explanation);
    if (err == ERR_OK) command_depend_on(c, ret_explanation->reading.commit);
    return err;
}

enum err command_peek(const struct command_context *c, struct key key, struct read_result *ret_reading)
{
    const enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err == ERR_OK) command_get_encoded(c, key.name, key.hash, ret_reading);
    return err;
}

bool command_snapshot_key(const struct command_context *c, struct key key, uint32_t db, struct fingerprint *snapshot,
                          struct key_slice *slice)
{
    const struct key_ref ref = key_in_db(key.name, key.hash, db);
    return keyspace_fingerprint_step(c->service->keyspace, &ref, snapshot, slice);
}

bool command_key_has_changed(struct command_context *c, struct key key, uint32_t db, const struct read_result *snapshot)
{
    struct read_result now;
    const struct key_ref ref = key_in_db(key.name, key.hash, db);
    keyspace_fingerprint(c->service->keyspace, &ref, &now);
    if (now.exists == snapshot->exists && now.form == snapshot->form && now.value == snapshot->value &&
        now.expires_ms == snapshot->expires_ms)
        return false;
    command_depend_on(c, now.commit);
    return true;
}
