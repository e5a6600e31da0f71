/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes: /v1/hashes/{name} and its fields. A field is represented like a counter, with the TTL of its hash. */
#include "command/members.h"
#include "http/precondition.h"
#include "http/routes/change.h"

#define DETAIL_NO_FIELD "there is no such field"

void route_hash_delete(struct exchange *x)
{
    delete_key(x, &(struct change){ .kind = CHANGE_DELETE, .any_type = true, .only_type = KEY_HASH },
               "there is no such hash");
}

/* Fields */

struct target {
    struct member_value field;
    struct read_result hash;
};

/* False: the exchange was answered. */
static bool target_write(struct exchange *x, struct target *t, struct member_write write)
{
    if (!precondition_holds(x->request, true)) write.conditions |= IF_ABSENT;
    if (!precondition_holds(x->request, false)) write.conditions |= IF_PRESENT;
    const struct key key = command_lock_key(x->context, x->path_key);
    if (!exchange_succeeded(x, command_members_write(x->context, key, KEY_HASH, &write, &t->field, 1, &t->hash)))
        return false;
    if (write.kind == CHANGE_DELETE && !t->field.exists) return exchange_fail(x, FAULT_NOT_FOUND, DETAIL_NO_FIELD);
    return precondition_holds(x->request, t->field.exists) || exchange_fail(x, FAULT_PRECONDITION, NULL);
}

static void answer_field(struct exchange *x, const struct target *t)
{
    exchange_answer_counter(x, t->field.name,
                            &(struct read_result){ .value = t->field.value, .expires_ms = t->hash.expires_ms });
}

void route_field_get(struct exchange *x)
{
    struct target t = { .field.name = x->path_member };
    const struct key key = command_lock_key(x->context, x->path_key);
    if (!exchange_succeeded(x, command_members_read(x->context, key, KEY_HASH, &t.field, 1, NULL, &t.hash))) return;
    if (t.field.form != VALUE_INTEGER)
        answer_fail(x->answer, FAULT_NOT_INTEGER, NULL);
    else if (t.field.exists)
        answer_field(x, &t);
    else
        answer_fail(x->answer, FAULT_NOT_FOUND, DETAIL_NO_FIELD);
}

static void change_field(struct exchange *x, uint32_t members)
{
    struct target t = { .field.name = x->path_member };
    struct request_body args;
    if (!exchange_read_body(x, members, &args)) return;
    if (!exchange_admit(x, args.only_new)) return;
    const struct change change = request_body_to_change(&args);
    t.field.value = change.amount;
    const struct member_write write = { .kind = change.kind, .ttl_ms = change.at_ms, .keeps_ttl = args.only_new };
    if (target_write(x, &t, write)) answer_field(x, &t);
}

void route_field_set(struct exchange *x)
{
    change_field(x, MEMBERS_SET);
}

void route_field_increment(struct exchange *x)
{
    if (exchange_forbid_key(x, "an increment of a field"))
        change_field(x, MEMBER_DELTA | MEMBER_TTL_MS | MEMBER_ONLY_NEW);
}

void route_field_delete(struct exchange *x)
{
    struct target t = { .field.name = x->path_member };
    if (target_write(x, &t, (struct member_write){ .kind = CHANGE_DELETE })) x->answer->status = 204;
}
