/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/admission.h"

#include "keyspace/store/memory_usage.h"

#define SAMPLE_MEMBERS 256u
#define JOB_WORKING_BYTES (8u << 20) /* of the steps that a job may be ahead of the disk */

/* Estimating */

static struct write_cost cost_of_plan(const struct open_key *o, const struct planned_write *write)
{
    const size_t key_len = o->key.name.len;
    if (write->type == KEY_COUNTER) return cost_of_members(1, 0, key_len + write->text_len);
    return cost_of_members(1, key_len, write->member.len + write->text_len);
}

/* `cell` is that of the member or counter. A write copies the text that is stored there. */
static struct write_cost cost_in_cell(const struct open_key *o, const struct planned_write *write, uint32_t cell,
                                      bool exists)
{
    if (!exists) return write->creates ? cost_of_plan(o, write) : (struct write_cost){ 0 };
    const size_t text_before = cell > 0 ? key_member_text_bytes(o, &(struct key_member){ .cell = cell }) : 0;
    return (struct write_cost){ write->text_len > text_before ? write->text_len - text_before : 0,
                                cost_of_plan(o, write).working + cost_of_members(0, 0, text_before).working };
}

static struct write_cost member_cost(const struct open_key *o, const struct planned_write *write)
{
    if (write->member.len > NAME_BYTES_MAX) return (struct write_cost){ 0 };
    struct read_result reading;
    const struct key_member m = key_member_find(o, write->type, write->member);
    key_member_read(o, &m, &reading);
    return cost_in_cell(o, write, m.cell, reading.exists);
}

struct write_cost key_copy_cost(const struct open_key *from, size_t key_len)
{
    uint64_t sampled = 0, bytes = 0;
    struct key_member m;
    for (uint32_t cursor = 0; sampled < SAMPLE_MEMBERS && key_member_next(from, &cursor, &m); sampled++)
        bytes += m.name.len + key_member_text_bytes(from, &m);
    if (sampled == 0) return (struct write_cost){ 0 };
    const uint64_t length = key_collection(from)->length;
    return cost_of_members(length, key_len, bytes * length / sampled);
}

/* A job waits for commits, so it needs little more than it stores. Twice that covers the tombstones. */
static uint64_t job_working_bytes(struct write_cost cost)
{
    return lesser(cost.working, 2 * cost.stored + JOB_WORKING_BYTES);
}

struct write_cost keyspace_write_cost(struct keyspace *k, const struct key_ref *key, const struct planned_write *write)
{
    const struct open_key o = key_lock(k, key);
    struct read_result reading;
    key_read(&o, &reading);
    struct write_cost cost =
        write->type == KEY_COUNTER ? cost_in_cell(&o, write, o.counter, reading.exists) : member_cost(&o, write);
    if (write->copies || write->deletes) {
        const struct write_cost all = key_copy_cost(&o, key->name.len);
        cost.working += write->copies ? job_working_bytes(all) : lesser(all.working, JOB_WORKING_BYTES);
    }
    key_unlock(&o);
    return cost;
}

/* Admitting */

static struct planned_write plan_member(const struct open_key *o, enum key_type type, const struct member_write *write,
                                        const struct member_value *member)
{
    struct planned_write plan = { type, member->name,
                                  .creates = write->kind != CHANGE_DELETE && !(write->conditions & IF_PRESENT) };
    struct read_result reading = { 0 };
    if (write->kind != CHANGE_SET || member->form != VALUE_TEXT) return plan;
    if (write->conditions & IF_ABSENT) (void)key_member_look_up(o, type, member->name, &(uint64_t){ 0 }, &reading);
    if (!reading.exists) plan.text_len = member->text.len;
    return plan;
}

enum err key_admit_members(const struct open_key *o, enum key_type type, const struct member_write *write,
                           const struct member_value *members, uint32_t count)
{
    const bool is_capped = keyspace_is_capped(o->k);
    if (keyspace_in_section() || (keyspace_bytes_limit(o->k) == 0 && !is_capped)) return ERR_OK;
    struct write_cost cost = { 0 };
    bool has_text = false;
    for (uint32_t i = 0; i < count; i++) {
        const struct planned_write plan = plan_member(o, type, write, &members[i]);
        cost_add(&cost, cost_of_plan(o, &plan));
        has_text |= plan.text_len > 0;
    }
    if (!is_capped && memory_usage_has_room(o->k, cost.stored)) return ERR_OK; /* even if all are new */
    cost = (struct write_cost){ 0 };
    for (uint32_t i = 0; i < count; i++) {
        const struct planned_write plan = plan_member(o, type, write, &members[i]);
        cost_add(&cost, member_cost(o, &plan));
    }
    if (cost.stored > 0 && !memory_usage_has_room(o->k, has_text ? cost.stored : 0)) return ERR_NOMEM;
    return keyspace_can_store(o->k, cost.stored) && keyspace_reserve(o->k, cost.working) ? ERR_OK : ERR_NOMEM;
}

enum err key_admit_removal(const struct open_key *o, uint64_t count)
{
    const struct write_cost cost = cost_of_members(lesser(count, KEY_ATOMIC_MEMBERS_MAX), o->key.name.len, 0);
    return memory_usage_reserve(o->k, cost.working) ? ERR_OK : ERR_NOMEM;
}

enum err key_admit_pop(struct keyspace *k, struct buffer *page, uint64_t count, size_t bytes)
{
    if (count == 0) return ERR_OK;
    if (!buffer_reserve(page, bytes)) return ERR_NOMEM;
    const uint64_t uncommitted = lesser(count, KEY_ATOMIC_MEMBERS_MAX);
    const uint64_t working_bytes = cost_of_members(uncommitted, 0, bytes / count * uncommitted).working;
    const uint64_t reply_bytes = bytes + 32 * count; /* a buffer that doubles takes up to three times its length */
    return memory_usage_reserve(k, working_bytes + 3 * reply_bytes) ? ERR_OK : ERR_NOMEM;
}

enum err key_admit_replacement(const struct open_key *target, uint64_t count, struct write_cost cost, bool is_move,
                               struct job_budget *ret_budget)
{
    const uint64_t replaced = target->collection > 0 ? key_collection(target)->length : 0;
    const uint64_t growth = count > replaced ? cost.stored / count * (count - replaced) : 0;
    if (!is_move && !keyspace_in_section() && !keyspace_can_store(target->k, growth)) return ERR_NOMEM;
    const bool is_sliced = count > KEY_ATOMIC_MEMBERS_MAX || cost.stored > KEY_ATOMIC_TEXT_BYTES_MAX;
    if (!memory_usage_reserve(target->k, is_sliced ? job_working_bytes(cost) : cost.working)) return ERR_NOMEM;
    ret_budget->bytes = is_sliced ? cost.stored : 0;
    atomic_fetch_add(&target->k->usage->job_bytes, ret_budget->bytes);
    return ERR_OK;
}

void job_budget_release(struct keyspace *k, struct job_budget *budget)
{
    if (budget->bytes > 0) atomic_fetch_sub(&k->usage->job_bytes, budget->bytes);
    budget->bytes = 0;
}
