/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/algebra/replacement.h"

#include "keyspace/sorted_set/open_set.h"

static enum err admit(struct replacement *r, const struct open_key *target)
{
    const uint32_t count = member_table_count(r->members);
    const struct write_cost cost = cost_of_members(count, target->key.name.len, r->members->names.len);
    r->phase = REPLACEMENT_CLEARING;
    return key_admit_replacement(target, count, cost, false, &r->budget);
}

static enum err clear_target(struct replacement *r, struct open_key *target, uint32_t *budget)
{
    enum err err = key_assign(target, &(struct assign_request){ .kind = ASSIGN_DELETE });
    for (struct key_member m; err == ERR_OK && key_member_next(target, &r->cursor, &m);) {
        if (m.type != r->type || !member_table_has(r->members, m.name)) err = key_member_delete(target, &m);
        if (--*budget == 0) return err;
    }
    r->phase = REPLACEMENT_WRITING;
    return err;
}

static enum err write_member(struct open_key *target, enum key_type type, struct member_value member)
{
    struct key_member m = key_member_find(target, type, member.name);
    if (type == KEY_SET) return key_member_add(target, &m, 0, &(struct read_result){ 0 });
    return sorted_set_assign(target, &m, ASSIGN_KEEPING_TTL, member.score);
}

static enum err write_target(struct replacement *r, struct open_key *target, uint32_t budget)
{
    const uint32_t count = member_table_count(r->members);
    const bool is_first_step = r->cursor == 0;
    struct read_result key;
    key_read(target, &key);
    if (key.exists && key.type != r->type) return ERR_OK; /* a write between two steps has taken the key, and wins */
    enum err err = ERR_OK;
    for (; err == ERR_OK && budget > 0 && r->cursor < count; budget--)
        err = write_member(target, r->type, member_table_at(r->members, r->cursor++));
    key_read(target, &key);
    if (err == ERR_OK && is_first_step && key.expires_ms > 0)
        err = key_set_ttl(target, (struct ttl_request){ TTL_AT, EXPIRY_NEVER });
    return err == ERR_OK && r->cursor < count ? ERR_PARTIAL : err;
}

enum err replacement_step(struct replacement *r, struct open_key *target, uint32_t members_max)
{
    REQUIRE(members_max > 0);
    enum err err = r->phase == REPLACEMENT_ADMITTING ? admit(r, target) : ERR_OK;
    if (err == ERR_OK && r->phase == REPLACEMENT_CLEARING) err = clear_target(r, target, &members_max);
    if (err != ERR_OK) return err;
    return members_max > 0 ? write_target(r, target, members_max) : ERR_PARTIAL;
}
