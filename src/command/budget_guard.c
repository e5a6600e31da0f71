/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget_guard.h"

#include "node/routing.h"

#include <stdio.h>

#define KEY_SHOWN_BYTES_MAX 255u
#define FIELDS_MAX 4u

const char *const budget_marks[] = { "version", "cap", NULL };
const char *const budget_request_fields[] = { "reserve", "settle", "release", "topup", NULL };

static _Thread_local char refusal[KEY_SHOWN_BYTES_MAX + BUDGET_NAME_BYTES_MAX + 192];

static struct key_ref key_of(const struct service *service, uint32_t db, struct bytes name)
{
    return key_in_db(name, keyspace_hash_key(service->keyspace, name), db);
}

static bool has_any_field(const struct service *service, const struct key_ref *key, const char *const *names,
                          uint64_t *ret_commit)
{
    struct member_value fields[FIELDS_MAX];
    struct read_result hash = { 0 };
    uint32_t count = 0;
    for (; names[count]; count++) fields[count] = (struct member_value){ .name = bytes_of_text(names[count]) };
    const enum err err = keyspace_members_read(service->keyspace, key, KEY_HASH, fields, count, NULL, &hash);
    if (ret_commit) *ret_commit = hash.commit;
    while (count > 0 && !fields[count - 1].exists) count--;
    return err == ERR_OK && count > 0;
}

bool budget_is_marked(const struct service *service, uint32_t db, struct bytes name, uint64_t *ret_commit)
{
    struct budget_key_room room;
    const struct key_ref sums = key_of(service, db, budget_part_key(name, PART_SUMS, &room));
    return has_any_field(service, &sums, budget_marks, ret_commit);
}

/* --- Rule (3) --- */

bool budget_key_is_request(const struct service *service, uint32_t db, struct bytes key)
{
    const struct key_ref ref = key_of(service, db, key);
    return has_any_field(service, &ref, budget_request_fields, NULL);
}

static bool is_routable(const struct service *service, struct bytes name)
{
    if (!service->shard_table) return true;
    struct budget_key_room room;
    const uint32_t slot = routing_key_slot(budget_part_key(name, PART_SPENT, &room));
    return slot == routing_key_slot(budget_part_key(name, PART_ENTRIES, &room)) &&
           slot == routing_key_slot(budget_part_key(name, PART_SUMS, &room));
}

static bool can_be_part(const struct service *service, const struct key_ref *key, enum budget_part part)
{
    struct name_buffer room;
    struct read_result reading;
    keyspace_get(service->keyspace, key->hash, key_stored_name(key, &room), &reading);
    if (!reading.exists) return true;
    if (reading.type != budget_part_type(part) || reading.form == VALUE_TEXT) return false;
    return part != PART_REQUEST || has_any_field(service, key, budget_request_fields, NULL);
}

/* --- Owners --- */

static bool is_owner(const struct service *service, uint32_t db, struct bytes key, struct budget_key split)
{
    if (!budget_is_marked(service, db, split.name, NULL) || !is_routable(service, split.name)) return false;
    const struct key_ref ref = key_of(service, db, key);
    return can_be_part(service, &ref, split.part);
}

struct bytes budget_owner_of(const struct service *service, uint32_t db, struct bytes key)
{
    for (struct budget_key split = { 0 }; budget_key_next(key, &split);) {
        if (is_owner(service, db, key, split)) return split.name;
    }
    return bytes_of(NULL, 0);
}

/* --- Checks --- */

const char *budget_guard_refusal(void)
{
    return refusal;
}

static enum err refuse_key(struct bytes key, struct bytes name)
{
    snprintf(refusal, sizeof refusal,
             "the key %.*s belongs to the budget %.*s; change or delete it with QUIPU.BUDGET, /v1/budgets or quipu "
             "budget",
             (int)lesser(key.len, KEY_SHOWN_BYTES_MAX), (const char *)key.ptr, (int)name.len, (const char *)name.ptr);
    return ERR_BUDGET_KEY;
}

static enum err refuse_mark(struct bytes key, struct bytes name)
{
    snprintf(refusal, sizeof refusal,
             "the field version, cap or a credit's id in %.*s would create the budget %.*s, which only budget calls "
             "may do; rename the field or the key",
             (int)key.len, (const char *)key.ptr, (int)name.len, (const char *)name.ptr);
    return ERR_BUDGET_KEY;
}

enum err budget_guard_possible_key(const struct service *service, uint32_t db, struct bytes key)
{
    const struct bytes name = budget_owner_of(service, db, key);
    return name.len > 0 ? refuse_key(key, name) : ERR_OK;
}

static bool is_credit_id(struct bytes field)
{
    return (bytes_starts_with(field, "topup ") || bytes_starts_with(field, "refund ")) &&
           bytes_find(field, REQUEST_INFIX) < field.len;
}

enum err budget_guard_possible_field(const struct service *service, struct bytes key, struct bytes field)
{
    const struct bytes name = budget_name_of_sums(key);
    bool is_reserved = is_credit_id(field);
    for (const char *const *mark = budget_marks; *mark; mark++) is_reserved |= bytes_equal(field, bytes_of_text(*mark));
    return is_reserved && name.len > 0 && is_routable(service, name) ? refuse_mark(key, name) : ERR_OK;
}

enum err budget_guard_copy(const struct service *service, const struct key_ref *from, struct bytes to)
{
    const struct bytes name = budget_name_of_sums(to);
    const bool creates = name.len > 0 && is_routable(service, name) && has_any_field(service, from, budget_marks, NULL);
    return creates ? refuse_mark(to, name) : ERR_OK;
}

enum err budget_guard_request(const struct service *service, uint32_t db, struct bytes key)
{
    for (struct budget_key split = { 0 }; budget_key_next(key, &split);) {
        if (split.part != PART_REQUEST && is_owner(service, db, key, split)) return refuse_key(key, split.name);
    }
    return ERR_OK;
}
