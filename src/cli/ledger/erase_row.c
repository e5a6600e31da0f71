/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/erase_row.h"

#define FIRST_BUDGET "first_budget"

struct row {
    struct row_eraser *eraser;
    const char *const *columns;
    json_t *meters, *detail; /* NULL if the column is, or if it was not parsed */
    json_t *replaced;        /* an object with the new values of the other columns; or NULL */
    bool is_own, is_shared;  /* rules (1) and (2) */
    bool has_changed, keeps_name;
    enum err err;
};

void row_eraser_release(struct row_eraser *e)
{
    pseudonyms_release(&e->names);
    shared_steps_release(&e->steps);
    json_decref(e->topups);
    buffer_release(&e->budget);
}

/* --- Whose row it is --- */

static void parse(struct row *r, int column, json_t **value)
{
    json_error_t error;
    if (*value || !r->columns[column]) return;
    *value = json_loads(r->columns[column], JSON_DECODE_ANY, &error);
    if (!*value) r->err = json_error_code(&error) == json_error_out_of_memory ? ERR_NOMEM : ERR_CORRUPT;
}

static bool has_type(const struct row *r, const char *type)
{
    return strcmp(r->columns[ERASE_TYPE], type) == 0;
}

static const char *detail_or_column(const struct row *r, const char *key, int column)
{
    const char *text = json_string_value(json_object_get(r->detail, key));
    return text ? text : r->columns[column];
}

/* A correction belongs to the step that it corrects. */
static struct shared_step read_step(struct row *r)
{
    const char *const *c = r->columns;
    const bool is_correction = has_type(r, "correction");
    if (is_correction || (c[ERASE_DETAIL] && strstr(c[ERASE_DETAIL], FIRST_BUDGET))) parse(r, ERASE_DETAIL, &r->detail);
    return (struct shared_step){ c[ERASE_DB], detail_or_column(r, FIRST_BUDGET, ERASE_BUDGET), c[ERASE_ID],
                                 is_correction ? detail_or_column(
                                                     r, json_object_get(r->detail, "of") ? "of" : "repeats", ERASE_TYPE)
                                               : c[ERASE_TYPE],
                                 detail_or_column(r, "corrects_at", ERASE_AT) };
}

static enum err end_row(struct row *r)
{
    json_decref(r->meters);
    json_decref(r->detail);
    json_decref(r->replaced);
    return r->eraser->names.has_failed ? ERR_NOMEM : r->err;
}

enum err row_eraser_note_step(struct row_eraser *e, const char *const *columns)
{
    struct row r = { e, .columns = columns };
    const struct shared_step step = read_step(&r);
    if (step.id && !pseudonyms_cover_budget(&e->names, step.first_budget) && !shared_steps_add(&e->steps, &step))
        r.err = ERR_NOMEM;
    return end_row(&r);
}

static bool is_customers_step(struct row *r)
{
    struct row_eraser *e = r->eraser;
    const struct shared_step step = read_step(r);
    return pseudonyms_cover_budget(&e->names, step.first_budget) || (step.id && shared_steps_contain(&e->steps, &step));
}

/* Keeps the eraser's top-ups current. A later top-up of the budget's own may have the id of an earlier one. */
static void follow_topups(struct row *r)
{
    struct row_eraser *e = r->eraser;
    const char *db = r->columns[ERASE_DB], *budget = r->columns[ERASE_BUDGET], *id = r->columns[ERASE_ID];
    const char *previous = (const char *)e->budget.ptr;
    if (e->topups && (strcmp(previous, db) != 0 || strcmp(previous + strlen(db) + 1, budget) != 0)) {
        json_decref(e->topups);
        e->topups = NULL;
    }
    if (r->is_own || !id || !has_type(r, "topup")) return;
    if (!r->is_shared) {
        (void)json_object_del(e->topups, id); /* it fails only if there is none */
        return;
    }
    if (!e->topups) {
        buffer_clear(&e->budget);
        buffer_printf(&e->budget, "%s%c%s%c", db, '\0', budget, '\0');
        if (!e->budget.failed) e->topups = json_object();
    }
    if (json_object_set_new_nocheck(e->topups, id, json_true()) != 0) r->err = ERR_NOMEM;
}

/* --- Replacing --- */

/* Takes the value, which is NULL without memory. */
static void set(struct row *r, json_t *object, const char *key, json_t *value)
{
    if (json_object_set_new(object, key, value) != 0) r->err = ERR_NOMEM;
    r->has_changed = true;
}

static void set_column(struct row *r, const char *name, json_t *value)
{
    if (!r->replaced) r->replaced = json_object();
    set(r, r->replaced, name, value);
}

static void note_kept(struct row *r, const char *text)
{
    r->keeps_name |= text && pseudonyms_find_name(&r->eraser->names, text);
}

static bool is_customers_topup(const struct row *r, const char *id)
{
    return r->is_own || json_object_get(r->eraser->topups, id);
}

/* Rule (3). */
static bool names_customer(struct row *r, const char *text)
{
    struct pseudonyms *names = &r->eraser->names;
    if (!text || !pseudonyms_find_name(names, text)) return false;
    if (r->is_own || r->is_shared) return true;
    const bool is_anothers = pseudonyms_find_owner(names, text, r->columns[ERASE_BUDGET]);
    r->keeps_name |= is_anothers;
    return !is_anothers;
}

static void replace_columns(struct row *r)
{
    struct pseudonyms *names = &r->eraser->names;
    const char *budget = r->columns[ERASE_BUDGET], *id = r->columns[ERASE_ID], *user = r->columns[ERASE_USER_NAME];
    const bool is_about_topup = has_type(r, "expiry") || has_type(r, "revoke") || has_type(r, "correction");
    if (r->is_own)
        set_column(r, "budget", pseudonyms_replace_parts(names, budget));
    else
        note_kept(r, budget);
    if (id && (r->is_own || r->is_shared || (is_about_topup && is_customers_topup(r, id))))
        set_column(r, "id", pseudonyms_replace(names, id));
    else
        note_kept(r, id);
    if (names_customer(r, user)) set_column(r, "user_name", pseudonyms_replace(names, user));
}

static void replace_meters(struct row *r)
{
    if (pseudonyms_may_find_name(&r->eraser->names, r->columns[ERASE_METERS])) parse(r, ERASE_METERS, &r->meters);
    for (size_t i = 0; i < json_array_size(r->meters); i++) {
        json_t *meter = json_array_get(r->meters, i);
        const char *name = json_string_value(json_object_get(meter, "name"));
        if (names_customer(r, name)) set(r, meter, "name", pseudonyms_replace_parts(&r->eraser->names, name));
    }
}

/* Such as topup_1, but not the amount topup_1_left. */
static bool is_topup_key(const char *key)
{
    struct bytes number = bytes_of_text(key);
    return bytes_take_prefix(&number, "topup_") && number.len > 0 &&
           strspn((const char *)number.ptr, "0123456789") == number.len;
}

static void replace_detail(struct row *r)
{
    struct pseudonyms *names = &r->eraser->names;
    const bool is_customers = r->is_own || r->is_shared;
    if (is_customers || r->eraser->topups || pseudonyms_may_find_name(names, r->columns[ERASE_DETAIL]))
        parse(r, ERASE_DETAIL, &r->detail);
    for (void *at = json_object_iter(r->detail); at; at = json_object_iter_next(r->detail, at)) {
        const char *key = json_object_iter_key(at), *text = json_string_value(json_object_iter_value(at));
        const bool is_budget = strcmp(key, FIRST_BUDGET) == 0, is_topup = is_topup_key(key);
        if (!text || !(is_budget || is_topup || strcmp(key, "revoke_id") == 0)) continue;
        if (is_budget && pseudonyms_cover_budget(names, text))
            set(r, r->detail, key, pseudonyms_replace_parts(names, text));
        else if (!is_budget && (is_topup ? is_customers_topup(r, text) : is_customers))
            set(r, r->detail, key, pseudonyms_replace(names, text));
        else
            note_kept(r, text);
    }
}

/* --- The change --- */

static const char *new_text(const struct row *r, const char *name, int column)
{
    const char *text = json_string_value(json_object_get(r->replaced, name));
    return text ? text : r->columns[column];
}

static json_t *pack_change(struct row *r)
{
    const char *const *c = r->columns;
    json_error_t error;
    parse(r, ERASE_METERS, &r->meters);
    parse(r, ERASE_DETAIL, &r->detail);
    if (r->err != ERR_OK) return NULL;
    json_t *change =
        json_pack_ex(&error, 0, "[sssssss?s?O?O?]", c[ERASE_BUDGET], c[ERASE_DB], c[ERASE_AT], c[ERASE_CHAIN],
                     c[ERASE_SEQ], new_text(r, "budget", ERASE_BUDGET), new_text(r, "id", ERASE_ID),
                     new_text(r, "user_name", ERASE_USER_NAME), r->meters, r->detail);
    if (!change) r->err = json_error_code(&error) == json_error_out_of_memory ? ERR_NOMEM : ERR_CORRUPT;
    return change;
}

enum err row_eraser_erase(struct row_eraser *e, const char *const *columns, struct erased_row *ret_row)
{
    struct row r = { e, columns, .is_own = pseudonyms_cover_budget(&e->names, columns[ERASE_BUDGET]) };
    r.is_shared = !r.is_own && is_customers_step(&r);
    follow_topups(&r);
    if (e->has_all_steps || r.is_shared || e->topups) {
        replace_columns(&r);
        replace_meters(&r);
        replace_detail(&r);
    }
    json_t *change = r.has_changed && !e->names.has_failed ? pack_change(&r) : NULL;
    const enum err err = end_row(&r);
    if (err == ERR_OK) *ret_row = (struct erased_row){ change, r.is_own, r.keeps_name && !r.is_own };
    return err;
}
