/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/field_order.h"

#define STORED_MEMBERS_MAX (64u << 10) /* a scan may have to visit the deleted fields too */

bool hash_is_ordered(const struct open_key *o, const struct read_result *key)
{
    return key->exists && key->type == KEY_HASH && key->value > 1 && key->value <= ORDERED_FIELDS_MAX &&
           cell_set_count(&key_collection(o)->members) <= STORED_MEMBERS_MAX;
}

static bool precedes(const struct ordered_field *a, const struct ordered_field *b)
{
    if (a->position != b->position) return a->position < b->position;
    return bytes_compare(a->member.name, b->member.name) < 0;
}

/* An insertion sort: on the node that created them, cells are mostly in order already. */
uint32_t hash_order_fields(const struct open_key *o, struct ordered_field ret_fields[ORDERED_FIELDS_MAX],
                           uint64_t *commit)
{
    uint32_t count = 0, cursor = 0;
    for (struct ordered_field field; key_member_scan(o, &cursor, &field.member);) {
        key_member_read(o, &field.member, &field.reading);
        if (field.reading.commit > *commit) *commit = field.reading.commit;
        if (!field.reading.exists || field.member.type != KEY_HASH || count == ORDERED_FIELDS_MAX) continue;
        field.position = position_of_field(o->s, stripe_cell(o->s, field.member.cell), o->by);
        uint32_t at = count++;
        for (; at > 0 && precedes(&field, &ret_fields[at - 1]); at--) ret_fields[at] = ret_fields[at - 1];
        ret_fields[at] = field;
    }
    return count;
}
