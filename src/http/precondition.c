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

static bool uses_id(const struct exchange *x, const struct change *change, const struct increment_id *id)
{
    if (id->use != ID_OPTIONAL) return id->use == ID_REQUIRED;
    return x->request->key.state == KEY_VALID && !change->saturate && !x->service->ignores_id_header;
}

bool precondition_is_waived(const struct exchange *x, struct key key, const struct change *change,
                            const struct increment_id *id)
{
    return uses_id(x, change, id) && command_has_id(x->context, key, id->value);
}

static enum err apply_with_id(struct exchange *x, struct key key, const struct change *change, struct increment_id *id,
                              struct changed *ret_changed)
{
    if (id->use != ID_OPTIONAL)
        return command_apply_once(x->context, key, change, id->use == ID_REQUIRED ? &id->value : NULL, ret_changed);
    if (uses_id(x, change, id)) {
        const enum err err = command_apply_once(x->context, key, change, &id->value, ret_changed);
        if (err != ERR_IDS_FULL) return err;
    }
    id->use = ID_NONE;
    x->answer->ignored_key = true;
    const enum err err = command_apply_once(x->context, key, change, NULL, ret_changed);
    if (err == ERR_OK && ret_changed->done) stats_add(x->service->stats, STAT_ids_ignored, 1);
    return err;
}

enum fault precondition_apply_once(struct exchange *x, struct bytes name, const struct change *change,
                                   struct increment_id *id, struct changed *ret_changed)
{
    struct change conditional = *change;
    if (is_pending(x) && !precondition_holds(x->request, true)) conditional.conditions |= IF_ABSENT;
    if (is_pending(x) && !precondition_holds(x->request, false)) conditional.conditions |= IF_PRESENT;
    const enum err err = apply_with_id(x, command_lock_key(x->context, name), &conditional, id, ret_changed);
    if (err != ERR_OK) return fault_of_err(err);
    if (ret_changed->is_replay) return FAULT_NONE;
    if (is_pending(x) && !precondition_holds(x->request, ret_changed->before.exists)) return FAULT_PRECONDITION;
    return FAULT_NONE;
}

enum fault precondition_apply(struct exchange *x, struct bytes name, const struct change *change,
                              struct changed *ret_changed)
{
    return precondition_apply_once(x, name, change, &(struct increment_id){ .use = ID_NONE }, ret_changed);
}

enum fault precondition_add(struct exchange *x, struct bytes name, int64_t delta, struct read_result *ret_reading)
{
    if (!is_pending(x) && x->request->key.state == KEY_ABSENT) {
        const enum err err = command_add(x->context, command_lock_key(x->context, name), delta, ret_reading);
        return err == ERR_OK ? FAULT_NONE : fault_of_err(err);
    }
    const struct change change = { .kind = CHANGE_ADD, .amount = delta, .lower = INT64_MIN, .upper = INT64_MAX };
    struct increment_id id = exchange_header_id(x);
    struct changed changed;
    const enum fault fault = precondition_apply_once(x, name, &change, &id, &changed);
    if (fault != FAULT_NONE) return fault;
    if (changed.after.form != VALUE_INTEGER) return FAULT_NOT_INTEGER; /* a late replay */
    *ret_reading = changed.after;
    return changed.done ? FAULT_NONE : FAULT_RANGE;
}
