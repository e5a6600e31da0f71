/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/correction.h"

#include "cli/ledger/database.h"

#include <stdlib.h>

static const char *const reason_names[CORRECTION_REASONS] = { "rolled_back", "duplicate", "merged", "resent" };

int correction_sign(enum correction_reason reason)
{
    return reason == CORRECTION_MERGED || reason == CORRECTION_RESENT ? 1 : -1;
}

/* A value that is no amount stays as it is. */
static bool set_signed(json_t *object, const char *name, json_t *value, int sign)
{
    decimal amount;
    if (!json_is_string(value) || !ledger_amount_parse(bytes_of_text(json_string_value(value)), &amount))
        return !value || json_object_set(object, name, value) == 0;
    return json_object_set_new(object, name, ledger_amount_json(sign * amount)) == 0;
}

static bool copy_meters(struct correction *c, const struct lineage_row *corrected, int sign)
{
    json_t *meters = corrected->meters ? json_loads(corrected->meters, 0, NULL) : NULL;
    bool is_ok = true;
    if (corrected->summary.type == ENTRY_REFUND) sign = -sign;
    for (size_t i = 0; is_ok && i < json_array_size(meters); i++) {
        json_t *meter = json_array_get(meters, i);
        is_ok = set_signed(meter, "amount", json_object_get(meter, "amount"), sign);
    }
    if (is_ok && json_array_size(meters) > 0) is_ok = (c->meters = json_dumps(meters, JSON_COMPACT)) != NULL;
    c->row.meters = c->meters;
    json_decref(meters);
    return is_ok;
}

static bool copy_payers(json_t *detail, json_t *corrected, int sign)
{
    for (void *at = json_object_iter(corrected); at; at = json_object_iter_next(corrected, at)) {
        const char *name = json_object_iter_key(at);
        if (bytes_starts_with(bytes_of_text(name), "paid_") &&
            !set_signed(detail, name, json_object_iter_value(at), sign))
            return false;
    }
    return true;
}

bool correction_init(struct correction *c, struct lineage_row row, const struct lineage_row *corrected,
                     enum correction_reason reason)
{
    const struct row_summary *s = &corrected->summary;
    char seq[INT128_TEXT_BYTES];
    row.id = corrected->id;
    row.user_name = corrected->user_name;
    row.has_amount = corrected->has_amount;
    row.amount = corrected->amount;
    row.detail = json_pack(
        "{s:s,s:s,s:s++,s:s,s:O*,s:O*}", "reason", reason_names[reason], reason == CORRECTION_RESENT ? "repeats" : "of",
        entry_type_name(s->type), "corrects", s->name.chain, ":", int128_text(s->name.seq, seq), "corrects_at",
        database_time(s->at_ms).text, "first_budget", json_object_get(corrected->detail, "first_budget"), "revoke_id",
        json_object_get(corrected->detail, "revoke_id"));
    *c = (struct correction){ .row = row };
    if (!row.detail) return false;
    /* The first copy of a resent step has its meters and payers. */
    return reason == CORRECTION_RESENT || (copy_meters(c, corrected, correction_sign(reason)) &&
                                           copy_payers(row.detail, corrected->detail, correction_sign(reason)));
}

void correction_release(struct correction *c)
{
    lineage_row_release(&c->row);
    free(c->meters);
}

int correction_read(const struct lineage_row *row, struct row_name *ret_corrected)
{
    struct bytes name = bytes_of_text(lineage_row_detail(row, "corrects"));
    if (!row_name_take(&name, ret_corrected)) return 0;
    for (enum correction_reason reason = 0; reason < CORRECTION_RESENT; reason++) {
        if (strcmp(lineage_row_detail(row, "reason"), reason_names[reason]) == 0) return correction_sign(reason);
    }
    return 0;
}
