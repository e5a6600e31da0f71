/* SPDX-License-Identifier: Apache-2.0 */
#include "http/precondition.h"

bool precondition_holds(const struct request *r, bool exists)
{
    if (r->if_match == MATCH_TAGS) return false;
    return exists ? r->if_none_match != MATCH_ANY : r->if_match != MATCH_ANY;
}

static bool is_pending(const struct exchange *x)
{
    return request_is_conditional(x->request) && !x->preconditions_met;
}

bool precondition_is_waived(const struct exchange *x, struct key key, const struct increment_id *id)
{
    return id->is_given && command_has_id(x->context, key, id->value);
}

enum fault precondition_apply_once(struct exchange *x, struct bytes name, const struct change *change,
                                   const struct increment_id *id, struct changed *ret_changed)
{
    struct change conditional = *change;
    if (is_pending(x) && !precondition_holds(x->request, true)) conditional.conditions |= IF_ABSENT;
    if (is_pending(x) && !precondition_holds(x->request, false)) conditional.conditions |= IF_PRESENT;
    const struct key key = command_lock_key(x->context, name);
    const enum err err =
        command_apply_once(x->context, key, &conditional, id->is_given ? &id->value : NULL, ret_changed);
    if (err != ERR_OK) return fault_of_err(err);
    if (ret_changed->is_replay) return FAULT_NONE;
    if (is_pending(x) && !precondition_holds(x->request, ret_changed->before.exists)) return FAULT_PRECONDITION;
    return FAULT_NONE;
}

enum fault precondition_apply(struct exchange *x, struct bytes name, const struct change *change,
                              struct changed *ret_changed)
{
    return precondition_apply_once(x, name, change, &(struct increment_id){ .is_given = false }, ret_changed);
}

enum fault precondition_add(struct exchange *x, struct bytes name, int64_t delta, struct read_result *ret_reading)
{
    if (!is_pending(x) && x->request->key.state == KEY_ABSENT) {
        const enum err err = command_add(x->context, command_lock_key(x->context, name), delta, ret_reading);
        return err == ERR_OK ? FAULT_NONE : fault_of_err(err);
    }
    const struct change change = { .kind = CHANGE_ADD, .amount = delta, .lower = INT64_MIN, .upper = INT64_MAX };
    const struct increment_id id = exchange_header_id(x);
    struct changed changed;
    const enum fault fault = precondition_apply_once(x, name, &change, &id, &changed);
    if (fault != FAULT_NONE) return fault;
    if (changed.after.form != VALUE_INTEGER) return FAULT_NOT_INTEGER; /* a late replay */
    *ret_reading = changed.after;
    return changed.done ? FAULT_NONE : FAULT_RANGE;
}
