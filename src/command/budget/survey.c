/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/survey.h"

#include "base/alloc.h"
#include "command/budget/chain.h"
#include "command/budget/record.h"
#include "command/budget/report.h"
#include "command/glob.h"
#include "command/jobs.h"
#include "command/scan.h"

#include <stdlib.h>

#define SLICE_KEYS 8192u
#define SLICE_MATCH_STEPS (128u << 10)
#define SLICE_BUDGETS 256u

struct budget_name {
    uint8_t len, bytes[BUDGET_NAME_BYTES_MAX];
};

struct survey {
    struct budget_run *run; /* of the current slice */
    struct key_scan scan;
    struct buffer prefix;
    bool has_scanned;
    struct budget_name name; /* the budget to delete, or the one before the page */

    /* Of a deletion. */
    bool has_begun, is_deleted;
    int64_t gone_ms; /* when the keys expire that were left to do so */

    /* Of a list. `names` has room for two pages, and is cut to the first one whenever it is full. */
    struct buffer pattern;
    uint64_t match_steps;
    struct budget_name *names;
    uint32_t count, reported;
    bool has_more;
    bool has_bound;           /* the call has `below` */
    struct buffer candidates; /* struct budget_name: the budgets of this slice, if their balances must be read */
};

static struct bytes name_view(const struct budget_name *name)
{
    return bytes_of(name->bytes, name->len);
}

static void name_copy(struct budget_name *name, struct bytes bytes)
{
    REQUIRE(bytes.len > 0 && bytes.len <= sizeof name->bytes);
    name->len = (uint8_t)bytes.len;
    memcpy(name->bytes, bytes.ptr, bytes.len);
}

void survey_free(struct survey *s)
{
    if (!s) return;
    buffer_release(&s->prefix);
    buffer_release(&s->pattern);
    buffer_release(&s->candidates);
    mem_free(s->names);
    mem_free(s);
}

/* NULL after an error. */
static struct survey *survey_new(struct budget_run *r, struct bytes prefix)
{
    struct survey *s = r->call->survey = mem_alloc_zero(1, sizeof *s);
    if (s) buffer_bytes(&s->prefix, prefix);
    if (!run_note(r, s ? buffer_end(&s->prefix) : ERR_NOMEM) || !s) return NULL;
    s->scan = (struct key_scan){ .cursor = WALK_FIRST_COLLECTION, .prefix = buffer_view(&s->prefix) };
    return s;
}

static void scan_slice(struct survey *s, struct budget_run *r, key_visitor *visit)
{
    s->run = r;
    s->scan.cells_left = SLICE_KEYS;
    s->match_steps = 0;
    s->has_scanned = !command_scan(r->context, &s->scan, visit, s);
}

/* Whether the hash has one of these fields. An ordinary key may have the name of a budget's. */
static bool has_any_field(struct budget_run *r, struct bytes key, const char *const *names, uint32_t count)
{
    struct member_value fields[RECORDED_STEPS];
    for (uint32_t i = 0; i < count; i++) fields[i] = (struct member_value){ .name = bytes_of_text(names[i]) };
    const enum err err = command_members_read(r->context, command_key(r->context, key), KEY_HASH, fields, count, NULL,
                                              &(struct read_result){ 0 });
    while (err == ERR_OK && count > 0 && !fields[count - 1].exists) count--;
    return err != ERR_WRONG_TYPE && run_note(r, err) && count > 0;
}

/* --- Listing --- */

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(name_view(a), name_view(b));
}

static void keep_first_page(struct survey *s, uint32_t limit)
{
    qsort(s->names, s->count, sizeof *s->names, compare_names);
    s->has_more |= s->count > limit;
    s->count = (uint32_t)lesser(s->count, limit);
}

static void keep_name(struct survey *s, struct bytes name)
{
    const uint32_t limit = (uint32_t)s->run->call->limit;
    name_copy(&s->names[s->count++], name);
    if (s->count == 2 * limit) keep_first_page(s, limit);
}

static bool collect_budget(void *context, struct bytes key, const struct read_result *reading)
{
    static const char *const marks[] = { "version", "cap" };
    struct survey *s = context;
    const uint32_t limit = (uint32_t)s->run->call->limit;
    if (s->match_steps >= SLICE_MATCH_STEPS || s->candidates.len == SLICE_BUDGETS * sizeof(struct budget_name))
        return false;
    const struct bytes name = budget_name_of_sums(key);
    if (reading->type != KEY_HASH || name.len == 0) return true;
    if (name.len < s->prefix.len || bytes_compare(name, name_view(&s->name)) <= 0 ||
        (s->has_more && bytes_compare(name, name_view(&s->names[limit - 1])) > 0) ||
        (s->pattern.len > 0 && !glob_match_measured(buffer_view(&s->pattern), name, &s->match_steps)) ||
        !budget_is_permitted(s->run->context, name) || !has_any_field(s->run, key, marks, 2))
        return true;
    struct budget_name candidate = { 0 };
    name_copy(&candidate, name);
    if (s->has_bound)
        buffer_bytes(&s->candidates, bytes_of(&candidate, sizeof candidate));
    else
        keep_name(s, name);
    return true;
}

static bool is_listed(const struct survey *s, const struct balance *b)
{
    return b->run->err == ERR_OK && b->exists && (!s->has_bound || balance_available(b, b->cap) < b->run->call->amount);
}

/* A balance can be opened only in a section, which a scan's visitor cannot have. */
static void filter_candidates(struct survey *s, struct budget_run *r)
{
    const struct budget_name *names = (const void *)s->candidates.ptr;
    if (!run_note(r, buffer_end(&s->candidates)) || s->candidates.len == 0) return;
    run_begin(r, LOCKS_ALL, false);
    for (size_t i = 0; i < s->candidates.len / sizeof *names && r->err == ERR_OK; i++) {
        struct balance b;
        balance_open(&b, r, name_view(&names[i]));
        if (run_has_met_damage(r) || is_listed(s, &b)) keep_name(s, b.name);
        balance_close(&b);
        if (run_has_met_damage(r)) r->err = ERR_OK;
    }
    r->err = run_end(r);
    buffer_clear(&s->candidates);
}

static bool name_parse_hex(struct bytes hex, struct budget_name *ret_name)
{
    if (hex.len % 2 != 0 || hex.len / 2 > sizeof ret_name->bytes) return false;
    for (size_t i = 0; i < hex.len; i += 2) {
        const int byte = hex_value(hex.ptr + i, 2);
        if (byte < 0) return false;
        ret_name->bytes[ret_name->len++] = (uint8_t)byte;
    }
    return true;
}

static void begin_list(struct budget_run *r)
{
    const struct bytes *arguments = r->call->arguments;
    struct survey *s = survey_new(r, arguments[ARGUMENT_PREFIX]);
    if (!s) return;
    s->has_bound = arguments[ARGUMENT_BELOW].ptr != NULL;
    buffer_bytes(&s->pattern, arguments[ARGUMENT_MATCH]);
    s->names = mem_alloc(2 * (size_t)r->call->limit * sizeof *s->names);
    (void)run_note(r, s->names ? buffer_end(&s->pattern) : ERR_NOMEM);
    if (!name_parse_hex(arguments[ARGUMENT_CURSOR], &s->name))
        (void)run_refuse(r, REFUSAL_INVALID, "the cursor is invalid; pass that of the previous page, or none");
}

/* A budget with a damaged key gets a row with the error, so that it does not hide the others. */
static void report_slice(struct survey *s, struct budget_run *r)
{
    run_begin(r, LOCKS_ALL, false);
    for (uint32_t i = 0; i < SLICE_BUDGETS && s->reported < s->count && r->err == ERR_OK; i++) {
        struct balance b;
        balance_open(&b, r, name_view(&s->names[s->reported++]));
        if (is_listed(s, &b)) report_budget(&b, b.cap);
        balance_close(&b);
        if (!run_has_met_damage(r)) continue;
        report_error(r->call, b.name, run_damage_text(r));
        r->err = ERR_OK;
    }
}

enum err survey_list(struct budget_run *r)
{
    struct budget_call *call = r->call;
    if (!call->survey) begin_list(r);
    struct survey *s = call->survey;
    if (r->err != ERR_OK) return r->err;
    if (!s->has_scanned) {
        scan_slice(s, r, collect_budget);
        filter_candidates(s, r);
        if (!s->has_scanned || r->err != ERR_OK) return r->err == ERR_OK ? ERR_PARTIAL : r->err;
        keep_first_page(s, (uint32_t)call->limit);
    }
    report_slice(s, r);
    if (run_end(r) != ERR_OK) return r->err;
    if (s->reported < s->count) return ERR_PARTIAL;
    for (size_t i = 0; s->has_more && i < s->names[s->count - 1].len; i++)
        buffer_printf(&call->cursor, "%02x", s->names[s->count - 1].bytes[i]);
    return ERR_OK;
}

/* --- Deleting --- */

/* A large key of ended requests expires instead, which takes one write (record.h). */
static void delete_part(struct survey *s, struct budget_run *r, enum budget_part part, bool is_large)
{
    const struct key key = run_key(r, name_view(&s->name), part);
    if (is_large && part >= PART_ENDED) {
        run_set_ttl(r, key, 1);
        s->gone_ms = r->now_ms + 1;
    } else if (!run_delete_key(r, key)) {
        return;
    }
    r->call->state = BUDGET_IS_DELETED;
}

/* One commit deletes the budget and its ids. Holds, credits and history that exceed a slice go before that, in jobs,
 * which cannot run in a section. `spent` stays meanwhile, so that no client sees more credit than the budget had.
 * Returns whether it is gone. */
static bool delete_parts(struct survey *s, struct budget_run *r)
{
    const struct bytes name = name_view(&s->name);
    bool is_large[PARTS] = { false }, is_whole = true;
    run_begin(r, parts_locks(r->context, name, PARTS), true);
    for (enum budget_part part = 0; part < PARTS && r->err == ERR_OK; part++) {
        struct read_result key;
        if (!run_note(r, command_stat(r->context, run_key(r, name, part), &key)) || !key.exists) continue;
        (void)run_note(r, key.type == budget_part_type(part) ? ERR_OK : ERR_WRONG_TYPE);
        if (part < PART_ENDED) run_check_precondition(r, true);
        is_large[part] = part != PART_SPENT && key.value > KEY_ATOMIC_MEMBERS_MAX;
        is_whole &= !is_large[part] || part >= PART_ENDED;
    }
    chain_end(r, name, s->has_begun);
    s->has_begun = r->err == ERR_OK;
    for (enum budget_part part = 0; part < PARTS && is_whole; part++) delete_part(s, r, part, is_large[part]);
    if (run_end(r) != ERR_OK) return false;
    key_locks_take(r->context->service, LOCKS_ALL);
    for (enum budget_part part = 0; part < PART_ENDED; part++) {
        if (is_large[part]) delete_part(s, r, part, true);
    }
    return is_whole;
}

/* If a client has created the budget again, the requests may be its new ones. They expire anyway. */
static bool delete_request(void *context, struct bytes key, const struct read_result *reading)
{
    struct survey *s = context;
    struct budget_run *r = s->run;
    struct read_result sums;
    if (reading->type == KEY_HASH && has_any_field(r, key, recorded_step_names, RECORDED_STEPS) &&
        run_note(r, command_peek(r->context, run_key(r, name_view(&s->name), PART_SUMS), &sums)) && !sums.exists &&
        run_delete_key(r, command_key(r->context, key)))
        r->call->state = BUDGET_IS_DELETED;
    return true;
}

enum err survey_delete(struct budget_run *r)
{
    struct command_context *c = r->context;
    struct budget_call *call = r->call;
    struct survey *s = call->survey;
    if (!s) {
        struct key_room room;
        s = survey_new(r, name_join(call->budgets[0].name, REQUEST_INFIX, &room));
        if (!s) return r->err;
        name_copy(&s->name, call->budgets[0].name);
        call->state = BUDGET_IS_ABSENT;
    }
    if (!run_note(r, command_step_jobs(c))) return r->err;
    if (!s->is_deleted) {
        s->is_deleted = delete_parts(s, r);
        if (s->is_deleted && call->state == BUDGET_IS_DELETED)
            command_audit_key(c, AUDIT_BUDGET_DELETED, c->db, name_view(&s->name), bytes_of(NULL, 0));
    }
    if (r->err == ERR_OK && s->is_deleted && !s->has_scanned) scan_slice(s, r, delete_request);
    const bool is_due = (int64_t)keyspace_clock_ms(c->service->keyspace) + 1 == s->gone_ms;
    return r->err != ERR_OK || (s->has_scanned && !c->jobs && !is_due) ? r->err : ERR_PARTIAL;
}
