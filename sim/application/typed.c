/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/typed.h"

#include "keyspace/hyperloglog/hyperloglog.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/set/set.h"
#include "keyspace/sorted_set/sorted_set.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define QUANTUM (DECIMAL_ONE >> QUANTUM_BITS)
#define QUANTA_PER_ONE ((double)(1u << QUANTUM_BITS))
#define PAGE_MEMBERS 128u

decimal decimal_of_quanta(int64_t quanta)
{
    return (decimal)quanta * QUANTUM;
}

uint64_t text_checksum(struct bytes text)
{
    return XXH3_64bits(text.ptr, text.len);
}

/* A key on the node that a request went to. */
struct target {
    struct sim *sim;
    struct request *request;
    struct keyspace *k;
    struct key_ref ref;
    const char *name;
};

static struct target target_of(struct client *c, struct request *request, const struct client_key *key)
{
    struct keyspace *k = node_keyspace(sim_node(c->sim, request->node));
    return (struct target){ c->sim, request, k, client_key_ref(k, key), key->name };
}

/* Writing */

static const enum change_kind change_kinds[] = {
    [VERB_ADD] = CHANGE_ADD, [VERB_ASSIGN] = CHANGE_SET, [VERB_REMOVE] = CHANGE_DELETE
};

static bool was_done(const struct typed_command *command, bool existed)
{
    return command->verb == VERB_REMOVE ? existed : !(existed && command->if_absent);
}

static struct bytes assigned_bytes(const struct typed_command *command, struct decimal_text *room)
{
    return command->text.ptr ? command->text : decimal_format(decimal_of_quanta(command->quanta), room);
}

static enum err write_string(const struct target *t, const struct typed_command *command, struct changed *changed)
{
    struct name_buffer name;
    struct decimal_text room;
    struct change change = { .kind = change_kinds[command->verb], .lower = INT64_MIN, .upper = INT64_MAX };
    if (command->verb == VERB_ADD) change_set_decimal(&change, decimal_of_quanta(command->quanta));
    if (command->verb == VERB_ASSIGN) {
        change_set_value(&change, value_of_bytes(assigned_bytes(command, &room)));
        change.ttl = TTL_CHANGE_PERSIST;
    }
    return keyspace_change(t->k, t->ref.hash, key_stored_name(&t->ref, &name), &change, changed);
}

static enum err write_hash(const struct target *t, const struct typed_command *command, struct changed *changed)
{
    struct decimal_text room;
    struct member_value field = { .name = bytes_of_text(command->member) };
    decimal number = decimal_of_quanta(command->quanta);
    if (command->verb == VERB_ASSIGN) member_value_set(&field, assigned_bytes(command, &room));
    const struct member_write write = { .kind = change_kinds[command->verb],
                                        .conditions = command->if_absent ? IF_ABSENT : 0,
                                        .number = &number };
    const enum err err = keyspace_members_write(t->k, &t->ref, KEY_HASH, &write, &field, 1, &changed->after);
    changed->done = was_done(command, field.exists);
    return err;
}

static enum err write_sorted_set(const struct target *t, const struct typed_command *command, struct changed *changed)
{
    struct member_value member = { .name = bytes_of_text(command->member),
                                   .score = (double)command->quanta / QUANTA_PER_ONE };
    const struct member_write write = { .kind = change_kinds[command->verb],
                                        .conditions = command->if_absent ? IF_ABSENT : 0 };
    const enum err err = keyspace_members_write(t->k, &t->ref, KEY_SORTED_SET, &write, &member, 1, &changed->after);
    changed->done = was_done(command, member.exists);
    return err;
}

static enum err write_set(const struct target *t, const struct typed_command *command, struct changed *changed)
{
    struct member_value member = { .name = bytes_of_text(command->member) };
    const struct member_write write = { .kind = command->verb == VERB_REMOVE ? CHANGE_DELETE : CHANGE_SET };
    const enum err err = keyspace_members_write(t->k, &t->ref, KEY_SET, &write, &member, 1, &changed->after);
    changed->done = was_done(command, member.exists);
    return err;
}

enum err typed_write(struct client *c, struct request *request, const struct client_key *key,
                     const struct typed_command *command, bool *ret_done)
{
    static enum err (*const writers[KEY_TYPES])(const struct target *, const struct typed_command *,
                                                struct changed *) = { [KEY_COUNTER] = write_string,
                                                                      [KEY_HASH] = write_hash,
                                                                      [KEY_SORTED_SET] = write_sorted_set,
                                                                      [KEY_SET] = write_set };
    const struct target t = target_of(c, request, key);
    struct changed changed = { 0 };
    const enum err err = writers[key->type](&t, command, &changed);
    if (err != ERR_OK) return err;
    c->sim->tally->commands++;
    request_wait_for(request, changed.after.commit);
    *ret_done = changed.done;
    return ERR_OK;
}

enum err typed_store(struct client *c, struct request *request, const struct client_key *key,
                     enum combination_kind kind, const struct client_key *source, uint32_t *ret_count)
{
    static const struct sorted_range all = { .kind = RANGE_BY_RANK, .high.rank = -1 };
    const struct target t = target_of(c, request, key);
    const struct weighted_key sources[] = { { client_key_ref(t.k, source), 1 }, { t.ref, 0 } };
    const bool is_range = kind == COMBINE_UNION && key->type == KEY_SORTED_SET;
    const struct combination what = { kind,    key->type,        AGGREGATE_SUM,
                                      sources, is_range ? 1 : 2, .range = is_range ? &all : NULL };
    struct scored_page page = { 0 };
    struct combine_outcome outcome;
    const enum err err = keyspace_combine_store(t.k, &what, &t.ref, &page, &outcome, NULL);
    if (err != ERR_OK) return err;
    c->sim->tally->commands++;
    request_wait_for(request, outcome.commit);
    *ret_count = page.count;
    return ERR_OK;
}

enum err typed_move(struct client *c, struct request *request, const struct client_key *from,
                    const struct client_key *to, const char *member, bool *ret_done)
{
    const struct target t = target_of(c, request, from);
    const struct key_ref to_ref = client_key_ref(t.k, to);
    struct member_value moved = { .name = bytes_of_text(member) };
    uint64_t commit;
    const enum err err = keyspace_set_move(t.k, &t.ref, &to_ref, &moved, &commit);
    if (err != ERR_OK) return err;
    c->sim->tally->commands++;
    request_wait_for(request, commit);
    *ret_done = moved.exists;
    return ERR_OK;
}

/* Reading */

static void expect(const struct target *t, bool holds, const char *check, const char *problem)
{
    if (!holds) oracle_fail(t->sim, t->request->node, check, "%s: %s", t->name, problem);
}

static struct typed_member *append_member(const struct target *t, struct typed_view *view, struct bytes name)
{
    expect(t, view->count < TYPED_MEMBERS_MAX && name.len < TYPED_NAME_BYTES, "VALUE_WRITTEN",
           "it has a member that no client wrote");
    struct typed_member *member = &view->members[view->count++];
    *member = (struct typed_member){ 0 };
    if (name.len > 0) memcpy(member->name, name.ptr, name.len);
    return member;
}

enum err typed_pop(struct client *c, struct request *request, const struct client_key *key, uint32_t count,
                   struct random *random, struct typed_view *ret_popped)
{
    const struct target t = target_of(c, request, key);
    struct member_page page = { 0 };
    struct key_job *job;
    uint64_t commit;
    enum err err = keyspace_set_pop(t.k, &t.ref, &(struct set_pop){ count, random, &page }, &commit, &job);
    if (err == ERR_OK) err = key_job_finish(job, &commit);
    *ret_popped = (struct typed_view){ 0 };
    for (struct member_value m; member_page_next(&page, &m);) append_member(&t, ret_popped, m.name);
    buffer_release(&page.bytes);
    if (err != ERR_OK) return err;
    c->sim->tally->commands++;
    request_wait_for(request, commit);
    return ERR_OK;
}

static void take_value(struct typed_member *member, enum value_form form, int64_t integer, struct bytes text)
{
    struct decimal_text room;
    decimal number = 0;
    if (form == VALUE_INTEGER) text = decimal_format(decimal_make(integer, 0), &room);
    member->checksum = text_checksum(text);
    member->is_number =
        decimal_parse(text, &number) == ERR_OK && number == decimal_of_quanta((int64_t)(number / QUANTUM));
    member->quanta = (int64_t)(number / QUANTUM);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct typed_member *)a)->name, ((const struct typed_member *)b)->name);
}

static void read_members(const struct target *t, struct typed_view *view)
{
    struct member_page page = { 0 };
    do {
        struct read_result reading;
        REQUIRE(keyspace_scan_members(t->k, &t->ref, view->type, PAGE_MEMBERS, &page, &reading) == ERR_OK);
        request_wait_for(t->request, reading.commit);
        for (struct member_value m; member_page_next(&page, &m);) {
            struct typed_member *member = append_member(t, view, m.name);
            if (view->type == KEY_HASH) take_value(member, m.form, m.value, m.text);
        }
    } while (page.cursor != 0);
    buffer_release(&page.bytes);
    if (view->type == KEY_SET) qsort(view->members, view->count, sizeof *view->members, compare_names);
}

/* ZSCORE and ZRANK must agree with ZRANGE. */
static void check_score(const struct target *t, const struct member_value *listed, uint32_t rank)
{
    const struct sorted_range range = { .kind = RANGE_OF_MEMBER, .low.name = listed->name };
    struct member_value member = { .name = listed->name };
    struct rank_span span;
    struct read_result reading;
    REQUIRE(keyspace_members_read(t->k, &t->ref, KEY_SORTED_SET, &member, 1, NULL, &reading) == ERR_OK);
    REQUIRE(keyspace_range_locate(t->k, &t->ref, &range, &span, &reading) == ERR_OK);
    expect(t, member.exists && member.score == listed->score, "SCORE_ORDER", "ZRANGE and ZSCORE disagree");
    expect(t, span.count == 1 && span.first == rank, "SCORE_ORDER", "ZRANGE and ZRANK disagree");
}

static void read_scores(const struct target *t, struct typed_view *view)
{
    const struct sorted_range all = { .kind = RANGE_BY_RANK, .high.rank = -1 };
    struct scored_page page = { 0 };
    struct read_result reading;
    double previous = 0;
    REQUIRE(keyspace_range_read(t->k, &t->ref, &all, &page, &reading) == ERR_OK);
    request_wait_for(t->request, reading.commit);
    for (struct member_value m; scored_page_next(&page, &m); previous = m.score) {
        struct typed_member *member = append_member(t, view, m.name);
        const double quanta = m.score * QUANTA_PER_ONE;
        member->quanta = quanta > -0x1p62 && quanta < 0x1p62 ? (int64_t)quanta : 0;
        member->is_number = (double)member->quanta == quanta;
        const bool follows =
            view->count == 1 || previous < m.score || (previous == m.score && compare_names(member - 1, member) < 0);
        expect(t, follows, "SCORE_ORDER", "ZRANGE is out of order");
        check_score(t, &m, view->count - 1);
    }
    scored_page_release(&page);
    t->sim->tally->checks[CHECK_SCORE_ORDER]++;
}

static void read_string(const struct target *t, struct typed_view *view)
{
    struct buffer text = { 0 };
    struct read_result reading;
    REQUIRE(keyspace_read(t->k, &t->ref, &reading, &text) == ERR_OK);
    take_value(append_member(t, view, bytes_of_text("")), reading.form, reading.value, bytes_of(text.ptr, text.len));
    buffer_release(&text);
}

void typed_read(struct client *c, struct request *request, const struct client_key *key, struct typed_view *ret_view)
{
    const struct target t = target_of(c, request, key);
    struct name_buffer room;
    const struct bytes name = key_stored_name(&t.ref, &room);
    struct read_result reading;
    keyspace_get(t.k, t.ref.hash, name, &reading);
    c->sim->tally->reads++;
    request_wait_for(request, reading.commit);
    *ret_view = (struct typed_view){ .exists = reading.exists, .type = reading.type, .expires_ms = reading.expires_ms };
    if (reading.exists && reading.type == KEY_COUNTER) read_string(&t, ret_view);
    if (!reading.exists || reading.type == KEY_COUNTER || reading.type == KEY_HYPERLOGLOG) return;
    (reading.type == KEY_SORTED_SET ? read_scores : read_members)(&t, ret_view);
    expect(&t, reading.value == ret_view->count, "EXISTS", "its length is not the number of its members");
}

const struct typed_member *typed_find(const struct typed_view *view, const char *name)
{
    for (const struct typed_member *m = view->members; m < view->members + view->count; m++) {
        if (strcmp(m->name, name) == 0) return m;
    }
    return NULL;
}

bool typed_view_equal(const struct typed_view *a, const struct typed_view *b)
{
    if (a->exists != b->exists || a->expires_ms != b->expires_ms || a->count != b->count) return false;
    for (uint32_t i = 0; i < a->count; i++) {
        const struct typed_member *x = &a->members[i], *y = &b->members[i];
        if (compare_names(x, y) != 0 || x->quanta != y->quanta || x->checksum != y->checksum) return false;
    }
    return true;
}

void typed_view_print(const char *label, const struct typed_view *view)
{
    fprintf(stderr, "%s: %s, expiry %" PRIu64, label, view->exists ? key_types[view->type].name : "absent",
            view->expires_ms);
    for (const struct typed_member *m = view->members; m < view->members + view->count; m++)
        fprintf(stderr, ", '%s' = %" PRIx64 "%s", m->name, (uint64_t)m->quanta, m->is_number ? "" : " (not a number)");
    fputc('\n', stderr);
}

/* HyperLogLogs. An element is the bytes of its number. */

struct hll_register element_register(uint32_t element)
{
    return hll_register_of(bytes_of(&element, sizeof element));
}

enum err typed_add_elements(struct client *c, struct request *request, const struct client_key *key,
                            struct element_range elements)
{
    REQUIRE(elements.count <= ELEMENTS_MAX);
    const struct target t = target_of(c, request, key);
    uint32_t numbers[ELEMENTS_MAX];
    struct bytes items[ELEMENTS_MAX];
    for (uint32_t i = 0; i < elements.count; i++) {
        numbers[i] = elements.first + i;
        items[i] = bytes_of(&numbers[i], sizeof *numbers);
    }
    const struct hll_write write = { .elements = items, .count = elements.count };
    struct read_result reading;
    bool is_changed;
    const enum err err = keyspace_hll_write(t.k, &t.ref, &write, &is_changed, &reading);
    if (err != ERR_OK) return err;
    c->sim->tally->commands++;
    request_wait_for(request, reading.commit);
    return ERR_OK;
}

void typed_read_sketch(struct client *c, struct request *request, const struct client_key *key,
                       struct hll *ret_registers)
{
    const struct target t = target_of(c, request, key);
    struct read_result reading;
    *ret_registers = (struct hll){ 0 };
    REQUIRE(keyspace_hll_read(t.k, &t.ref, ret_registers, &reading) == ERR_OK);
    REQUIRE(keyspace_hll_count(t.k, &t.ref, &reading) == ERR_OK);
    request_wait_for(request, reading.commit);
    expect(&t, reading.value == hll_estimate(ret_registers), "SKETCH_UNION",
           "PFCOUNT is not the estimate of its registers");
}
