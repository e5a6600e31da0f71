/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/ownership.h"

#include "base/alloc.h"
#include "command/budget/run.h"

#define KNOWN_SLOTS_MAX (1u << 19)

bool budget_exists(struct command_context *c, struct bytes name)
{
    if (name.len == 0 || name.len > BUDGET_NAME_BYTES_MAX || !budget_is_permitted(c, name)) return false;
    struct budget_key_room room;
    uint64_t commit;
    (void)command_lock_key(c, budget_part_key(name, PART_SUMS, &room));
    const bool exists = budget_is_marked(c->service, c->db, name, &commit);
    command_depend_on(c, commit);
    return exists;
}

bool budget_owns_key(struct command_context *c, struct bytes key, const struct read_result *reading)
{
    return budget_exists(c, budget_owner_of(c->service, c->db, key)) || (!reading->exists && budget_exists(c, key));
}

enum err known_budgets_init(struct known_budgets *known, uint64_t keys)
{
    known->slots = lesser(keys + 1, KNOWN_SLOTS_MAX);
    known->hashes = mem_alloc_zero(known->slots, sizeof *known->hashes);
    return known->hashes ? ERR_OK : ERR_NOMEM;
}

void known_budgets_release(struct known_budgets *known)
{
    mem_free(known->hashes);
    known->hashes = NULL;
}

/* The shortcut is for a key whose first possible owner needs nothing but its marks; see rule (3) of the guard. */
bool known_budgets_own_key(struct known_budgets *known, struct command_context *c, struct bytes key,
                           const struct read_result *reading)
{
    struct budget_key split = { 0 };
    if (!budget_key_next(key, &split)) return false;
    if (split.part == PART_REQUEST || reading->type != budget_part_type(split.part) || reading->form == VALUE_TEXT)
        return budget_owns_key(c, key, reading);
    const uint64_t hash = keyspace_hash_key(c->service->keyspace, split.name);
    uint64_t *slot = &known->hashes[hash % known->slots];
    if (*slot == hash && hash != 0) return true;
    const struct bytes owner = budget_owner_of(c->service, c->db, key);
    if (!budget_exists(c, owner)) return false;
    if (owner.len == split.name.len) *slot = hash;
    return true;
}
