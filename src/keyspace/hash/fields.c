/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hash/fields.h"

#include "keyspace/keys/open_key.h"

enum err hash_write_field(struct open_key *o, struct key_member *m, const struct member_write *write,
                          struct member_value *field, uint64_t *commit)
{
    if (write->kind == CHANGE_SET) {
        const struct assign_request request = {
            .kind = write->conditions & IF_ABSENT ? ASSIGN_IF_ABSENT : ASSIGN_KEEPING_TTL,
            .value = field->form == VALUE_INTEGER ? value_of_integer(field->value) : value_of_bytes(field->text),
        };
        return key_member_assign(o, m, &request);
    }
    struct read_result after = { 0 };
    const enum err err = write->number ? key_member_add_decimal(o, m, *write->number, &after)
                                       : key_member_add(o, m, field->value, &after);
    field->value = after.value;
    if (after.commit > *commit) *commit = after.commit;
    if (err != ERR_OK || !write->number) return err;
    const struct value sum = key_member_value(o, m, &after);
    return value_number(&sum, write->number);
}
