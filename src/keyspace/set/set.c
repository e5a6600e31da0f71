/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/set/set.h"

#include "keyspace/keys/admission.h"

enum err set_add_member(struct open_key *o, struct key_member *m, uint64_t *commit)
{
    struct read_result added = { 0 };
    const enum err err = key_member_add(o, m, 0, &added);
    if (added.commit > *commit) *commit = added.commit;
    return err;
}

static enum err read_sets(const struct key_pair *pair, uint64_t *commit)
{
    struct read_result from, to = { 0 };
    enum err err = key_read_as(&pair->from, KEY_SET, &from);
    if (err == ERR_OK && from.exists) err = key_read_as(&pair->to, KEY_SET, &to);
    if (from.commit > *commit) *commit = from.commit;
    if (to.commit > *commit) *commit = to.commit;
    return err;
}

static enum err move_member(struct key_pair *pair, struct member_value *member, uint64_t *commit)
{
    struct open_key *from = &pair->from, *to = &pair->to;
    struct read_result reading;
    struct key_member source = key_member_look_up(from, KEY_SET, member->name, commit, &reading);
    member->exists = reading.exists;
    if (!member->exists || (from->key.db == to->key.db && bytes_equal(from->key.name, to->key.name))) return ERR_OK;
    struct key_member target = key_member_look_up(to, KEY_SET, member->name, commit, &reading);
    enum err err = key_admit_members(to, KEY_SET, &(struct member_write){ .kind = CHANGE_SET }, member, 1);
    if (err == ERR_OK) err = set_add_member(to, &target, commit);
    if (err == ERR_OK) err = key_member_delete(from, &source);
    return err == ERR_OK ? read_sets(pair, commit) : err;
}

enum err keyspace_set_move(struct keyspace *k, const struct key_ref *from, const struct key_ref *to,
                           struct member_value *member, uint64_t *ret_commit)
{
    struct key_pair pair = pair_lock(k, from, to);
    *ret_commit = 0;
    enum err err = read_sets(&pair, ret_commit);
    if (err == ERR_OK) err = keyspace_may_write(k);
    if (err == ERR_OK) err = move_member(&pair, member, ret_commit);
    pair_unlock(&pair);
    return err;
}
