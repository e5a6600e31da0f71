/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/types/traffic.h"

#include "keyspace/section.h"
#include "sim/dump.h"
#include "sim/types/expectations.h"
#include "sim/world/session.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define KEYS 48u
#define MEMBERS_MAX 5u
#define SCRIPTS_MAX 4u
#define SCRIPT_MS_MAX 2000u
#define BUSY_MS 700u
#define LONG_TTL_MS 86400000u
#define TEXT_BYTES_LONG 70000u /* more than a journal segment */

struct member {
    struct timeline timeline;
    uint64_t digits; /* those that are taken */
    uint32_t creations;
    uint32_t earlier_fields; /* the fields that its creator saw, one bit each */
};

struct key {
    struct client_key key;
    uint32_t ttl_ms; /* that EXPIRE sets */
    uint32_t members_count, elements_count;
    struct member members[MEMBERS_MAX];
};

/* A script that has read its key, and writes it after some time. */
struct script {
    struct key *key; /* NULL: the slot is free */
    uint32_t member, node, incarnation;
    struct sim_session session;
    uint64_t due_ms;
    struct typed_view view;
};

struct traffic {
    const struct conditions *conditions;
    struct client *client;
    struct random random;
    struct key keys[KEYS];
    struct script scripts[SCRIPTS_MAX];
    uint64_t pending; /* the keys that await an acknowledgement, one bit each */
    bool has_stores;
    uint32_t texts_count, stores_count;
    char text[TEXT_BYTES_LONG];
};

static uint32_t draw(struct traffic *t, uint32_t below)
{
    return (uint32_t)random_below(&t->random, below);
}

struct traffic *traffic_new(const struct conditions *conditions, uint64_t seed, bool has_stores)
{
    static const enum key_type types[] = { KEY_COUNTER,    KEY_COUNTER, KEY_HASH,       KEY_SORTED_SET,
                                           KEY_SORTED_SET, KEY_SET,     KEY_HYPERLOGLOG };
    struct traffic *t = calloc(1, sizeof *t);
    REQUIRE(t);
    t->conditions = conditions;
    t->client = conditions->client;
    t->has_stores = has_stores;
    random_init(&t->random, seed);
    for (struct key *k = t->keys; k < t->keys + KEYS; k++) {
        k->key.type = types[draw(t, sizeof types / sizeof *types)];
        k->key.db = draw(t, 2);
        snprintf(k->key.name, sizeof k->key.name, "%s:%u",
                 k->key.type == KEY_HYPERLOGLOG ? "hll" : key_types[k->key.type].name, (uint32_t)(k - t->keys));
        k->ttl_ms = draw(t, 4) == 0 ? 1 + draw(t, TRAFFIC_TTL_MS_MAX) : LONG_TTL_MS;
        const bool has_members = k->key.type != KEY_COUNTER && k->key.type != KEY_HYPERLOGLOG;
        k->members_count = !has_members ? 1 : k->key.type == KEY_HASH ? MEMBERS_MAX : 1 + draw(t, 3);
    }
    return t;
}

void traffic_free(struct traffic *t)
{
    free(t);
}

static const char *member_name(const struct key *k, uint32_t member)
{
    static const char *const names[MEMBERS_MAX] = { "a", "b", "c", "d", "e" };
    return k->key.type == KEY_COUNTER ? "" : names[member];
}

/* Reading */

struct transaction {
    struct traffic *t;
    struct key *k;
    struct request request;
    struct typed_view view;
};

static _Noreturn void fail(const struct transaction *x, uint32_t member, const char *check, const char *problem)
{
    timeline_print(&x->k->members[member].timeline, x->t->conditions);
    dump_key(x->t->client->sim, x->k->key.name);
    typed_view_print("the reply", &x->view);
    oracle_fail(x->t->client->sim, x->request.node, check, "%s, member '%s': %s", x->k->key.name,
                member_name(x->k, member), problem);
}

static void expect_no_violation(const struct transaction *x, uint32_t member, struct violation v)
{
    char text[120];
    if (!v.check) return;
    snprintf(text, sizeof text, "step %u %s", v.step, v.problem);
    fail(x, member, v.check, text);
}

static struct member_reading read_member(const struct transaction *x, uint32_t member)
{
    return reading_of(&x->k->members[member].timeline, typed_find(&x->view, member_name(x->k, member)));
}

static void read_key(struct transaction *x)
{
    typed_read(x->t->client, &x->request, &x->k->key, &x->view);
    if (x->view.exists && x->view.type != x->k->key.type) fail(x, 0, "EXISTS", "the key has the wrong type");
    if (x->t->conditions->is_diverged || x->k->key.type == KEY_HYPERLOGLOG) return;
    uint32_t found = 0;
    for (uint32_t member = 0; member < x->k->members_count; member++) {
        const struct member_reading r = read_member(x, member);
        if (r.problem) fail(x, member, "VALUE_WRITTEN", r.problem);
        found += r.exists;
    }
    if (found != x->view.count) fail(x, 0, "VALUE_WRITTEN", "the key has a member that no client wrote");
    x->t->client->sim->tally->checks[CHECK_VALUE_WRITTEN]++;
}

static void begin(struct transaction *x, struct traffic *t, struct key *k, uint32_t node)
{
    *x = (struct transaction){ .t = t, .k = k, .request = client_begin(t->client, node) };
    read_key(x);
}

/* Writing */

/* Call after the command and before the next read. */
static struct step *record(struct transaction *x, uint32_t member, enum step_kind kind)
{
    struct member *m = &x->k->members[member];
    const struct member_reading before = read_member(x, member);
    struct step *step = timeline_append(&m->timeline, x->t->conditions, kind, &x->request);
    x->t->pending |= UINT64_C(1) << (x->k - x->t->keys);
    if (x->k->key.type == KEY_HYPERLOGLOG) return step;
    step_take_reading(step, &m->timeline, x->t->conditions, &before);
    if (kind == STEP_DELETE || kind == STEP_REMOVE) {
        step->is_doubtful |= !before.exists;
    } else if (!before.exists) {
        m->creations++;
        for (uint32_t i = 0; i < x->k->members_count; i++) m->earlier_fields |= (uint32_t)read_member(x, i).exists << i;
    }
    return step;
}

static enum step_kind removal_kind(const struct key *k)
{
    return k->key.type == KEY_SET || k->key.type == KEY_SORTED_SET ? STEP_REMOVE : STEP_DELETE;
}

/* A third of them are fractions, while there are any. */
static int64_t take_digit(struct traffic *t, struct member *m)
{
    uint32_t digit = draw(t, draw(t, 8) == 0 ? QUANTUM_BITS / DIGIT_BITS : DIGITS);
    while (m->digits >> digit & 1) digit = (digit + 1) % DIGITS;
    m->digits |= UINT64_C(1) << digit;
    return INT64_C(1) << digit * DIGIT_BITS;
}

static struct bytes draw_text(struct traffic *t)
{
    const size_t label = (size_t)snprintf(t->text, sizeof t->text, "text %u:", t->texts_count++);
    const size_t len = draw(t, 100) == 0 ? sizeof t->text : label + draw(t, 1u << draw(t, 11));
    for (size_t i = label; i < len; i++) t->text[i] = (char)draw(t, 256);
    return bytes_of(t->text, len);
}

/* Half of them are not canonical. */
static struct bytes draw_numeric_text(struct traffic *t, int64_t quanta)
{
    struct decimal_text room;
    const struct bytes digits = decimal_format(decimal_of_quanta(quanta), &room);
    const char *const suffix = draw(t, 2) == 0 ? "" : memchr(digits.ptr, '.', digits.len) ? "0" : ".0";
    snprintf(t->text, sizeof t->text, "%.*s%s", (int)digits.len, (const char *)digits.ptr, suffix);
    return bytes_of_text(t->text);
}

static struct typed_command draw_command(struct traffic *t, struct key *k, uint32_t member)
{
    static const enum verb verbs[] = { VERB_ADD, VERB_ADD, VERB_ADD, VERB_ASSIGN, VERB_ASSIGN, VERB_REMOVE };
    struct typed_command command = { .verb = verbs[draw(t, 6)], .member = member_name(k, member) };
    if (k->key.type == KEY_SET) command.verb = draw(t, 2) == 0 ? VERB_ADD : VERB_REMOVE;
    if (k->key.type == KEY_SET || command.verb == VERB_REMOVE) return command;
    const bool takes_text = command.verb == VERB_ASSIGN && k->key.type != KEY_SORTED_SET;
    if (takes_text && draw(t, 2) == 0) {
        command.text = draw_text(t);
        return command;
    }
    command.quanta = take_digit(t, &k->members[member]);
    if (takes_text) command.text = draw_numeric_text(t, command.quanta);
    return command;
}

/* Rules for one node, as on Redis. */
static void expect_own_write(struct transaction *x, uint32_t member, const struct member_reading *before)
{
    const struct timeline *timeline = &x->k->members[member].timeline;
    const enum step_kind kind = timeline->steps[timeline->count - 1].kind;
    const step_set own = kind == STEP_INCREMENT || kind == STEP_ASSIGN ? step_bit(timeline->count - 1) : 0;
    read_key(x);
    const struct member_reading after = read_member(x, member);
    const bool is_right = after.exists == (own != 0 || kind == STEP_INSERT) &&
                          after.shown == (kind == STEP_INCREMENT ? before->shown | own : own);
    if (!is_right && !x->t->conditions->is_diverged) fail(x, member, "AS_REDIS", "a read misses the last command");
}

static void write_member(struct transaction *x, uint32_t member)
{
    const struct typed_command command = draw_command(x->t, x->k, member);
    const struct member_reading before = read_member(x, member);
    bool is_done;
    const enum err err = typed_write(x->t->client, &x->request, &x->k->key, &command, &is_done);
    if (is_refusal(err)) return;
    if (err != (command.verb == VERB_ADD && before.is_text ? ERR_NOT_NUMBER : ERR_OK))
        fail(x, member, "AS_REDIS", err == ERR_OK ? "text was incremented" : err_text(err));
    if (err != ERR_OK) return;
    if (command.verb == VERB_REMOVE && is_done != before.exists) fail(x, member, "AS_REDIS", "a removal miscounts");
    const enum step_kind added = x->k->key.type == KEY_SET ? STEP_INSERT : STEP_INCREMENT;
    struct step *step = record(x, member, (enum step_kind[]){ added, STEP_ASSIGN, removal_kind(x->k) }[command.verb]);
    step->quanta = command.quanta;
    step->checksum = command.text.ptr ? text_checksum(command.text) : 0;
    expect_own_write(x, member, &before);
}

/* A source of its own for one STORE command, so that each score has a new digit. */
struct store_source {
    struct client_key key;
    bool has[MEMBERS_MAX];
    int64_t quanta[MEMBERS_MAX];
};

static enum err write_source(struct transaction *x, struct store_source *source)
{
    struct key *k = x->k;
    enum err err = ERR_OK;
    *source = (struct store_source){ .key = k->key };
    snprintf(source->key.name, sizeof source->key.name, "source:%u", x->t->stores_count++);
    for (uint32_t i = 0; i < k->members_count && err == ERR_OK; i++) {
        source->has[i] = draw(x->t, 3) > 0;
        if (!source->has[i]) continue;
        if (k->key.type == KEY_SORTED_SET) source->quanta[i] = take_digit(x->t, &k->members[i]);
        const struct typed_command command = { VERB_ASSIGN, member_name(k, i), .quanta = source->quanta[i] };
        err = typed_write(x->t->client, &x->request, &source->key, &command, &(bool){ false });
    }
    return err;
}

static bool is_in_result(enum combination_kind kind, enum key_type type, bool in_source, bool in_target)
{
    if (kind == COMBINE_UNION) return in_source || (in_target && type == KEY_SET);
    return in_source && in_target == (kind == COMBINE_INTERSECTION);
}

/* To each member, a STORE command is a write or a removal. */
static void store_members(struct transaction *x)
{
    struct key *k = x->k;
    const enum combination_kind kind = (enum combination_kind)draw(x->t, 3);
    struct store_source source;
    uint32_t count = 0;
    enum err err = write_source(x, &source);
    if (err == ERR_OK) err = typed_store(x->t->client, &x->request, &k->key, kind, &source.key, &count);
    if (is_refusal(err)) return;
    if (err != ERR_OK) fail(x, 0, "WRITES", err_text(err));
    const enum step_kind written = k->key.type == KEY_SET ? STEP_INSERT : STEP_ASSIGN;
    struct member_reading before[MEMBERS_MAX];
    for (uint32_t i = 0; i < k->members_count; i++) {
        before[i] = read_member(x, i);
        const bool stays = is_in_result(kind, k->key.type, source.has[i], before[i].exists);
        record(x, i, stays ? written : STEP_REMOVE)->quanta = stays ? source.quanta[i] : 0;
    }
    for (uint32_t i = 0; i < k->members_count; i++) expect_own_write(x, i, &before[i]);
    if (x->t->conditions->is_diverged) return;
    if (count != x->view.count) fail(x, 0, "AS_REDIS", "a STORE command miscounts");
    if (x->view.expires_ms > 0) fail(x, 0, "AS_REDIS", "a STORE command leaves a TTL");
}

/* Some elements have been added before. */
static void add_elements(struct transaction *x)
{
    struct key *k = x->k;
    const uint32_t first = k->elements_count - draw(x->t, 1 + k->elements_count / 8);
    const struct element_range elements = { first, 1 + draw(x->t, ELEMENTS_MAX >> draw(x->t, 10)) };
    const enum err err = typed_add_elements(x->t->client, &x->request, &k->key, elements);
    if (is_refusal(err)) return;
    if (err != ERR_OK) fail(x, 0, "WRITES", err_text(err));
    record(x, 0, STEP_INSERT)->elements = elements;
    k->elements_count = first + elements.count;
}

static void change_key(struct transaction *x, const struct change *change)
{
    bool is_done;
    const struct client_command command = { .change = *change };
    if (client_write(x->t->client, &x->request, &x->k->key, &command, &is_done) != ERR_OK) return;
    for (uint32_t i = 0; i < x->k->members_count && change->kind == CHANGE_DELETE; i++)
        record(x, i, removal_kind(x->k))->is_doubtful |= !is_done;
}

static bool has_room(const struct key *k)
{
    for (const struct member *m = k->members; m < k->members + k->members_count; m++) {
        if (m->timeline.count == TIMELINE_STEPS_MAX || m->digits == (UINT64_C(1) << DIGITS) - 1) return false;
    }
    return true;
}

static bool is_locked(const struct traffic *t, const struct key *k, uint32_t node)
{
    for (const struct script *s = t->scripts; s < t->scripts + SCRIPTS_MAX; s++) {
        if (s->key == k && s->node == node) return true;
    }
    return false;
}

/* SPOP is a removal of each member that it returns, and leaves the others. */
static void pop_members(struct transaction *x)
{
    const uint32_t count = 1 + draw(x->t, x->k->members_count), length = x->view.count;
    struct typed_view popped;
    const enum err err = typed_pop(x->t->client, &x->request, &x->k->key, count, &x->t->random, &popped);
    if (is_refusal(err)) return;
    if (err != ERR_OK) fail(x, 0, "WRITES", err_text(err));
    if (popped.count != (count < length ? count : length)) fail(x, 0, "AS_REDIS", "SPOP returns a wrong number");
    for (uint32_t i = 0; i < x->k->members_count; i++) {
        if (!typed_find(&popped, member_name(x->k, i))) continue;
        if (!read_member(x, i).exists) fail(x, i, "AS_REDIS", "SPOP returns a member that the set did not have");
        record(x, i, STEP_REMOVE);
    }
    read_key(x);
    for (const struct typed_member *m = popped.members; m < popped.members + popped.count; m++) {
        if (typed_find(&x->view, m->name)) fail(x, 0, "AS_REDIS", "SPOP leaves a member that it returns");
    }
    if (x->view.count != length - popped.count) fail(x, 0, "AS_REDIS", "SPOP removes other members than it returns");
}

/* SMOVE is a removal from one set and an insertion into another, in one commit. */
static void move_member(struct transaction *x, uint32_t member)
{
    struct traffic *t = x->t;
    struct key *k = &t->keys[draw(t, KEYS)];
    while (k->key.type != KEY_SET || member >= k->members_count) k = &t->keys[(k - t->keys + 1) % KEYS];
    if (k == x->k || !has_room(k) || is_locked(t, k, x->request.node)) return;
    struct transaction y;
    begin(&y, t, k, x->request.node);
    struct transaction *from = draw(t, 3) == 0 ? x : &y, *to = from == x ? &y : x;
    bool is_done;
    const enum err err =
        typed_move(t->client, &x->request, &from->k->key, &to->k->key, member_name(k, member), &is_done);
    if (is_refusal(err)) return;
    if (err != ERR_OK) fail(from, member, "WRITES", err_text(err));
    if (is_done != read_member(from, member).exists) fail(from, member, "AS_REDIS", "SMOVE miscounts");
    if (!is_done) return;
    y.request = x->request;
    record(from, member, STEP_REMOVE);
    record(to, member, STEP_INSERT);
    expect_own_write(from, member, &(struct member_reading){ 0 });
    expect_own_write(to, member, &(struct member_reading){ 0 });
}

/* One write in `delete_one_in` deletes the key. */
static void write_key(struct transaction *x, uint32_t member, uint32_t delete_one_in)
{
    const struct key *k = x->k;
    if (draw(x->t, delete_one_in) == 0)
        change_key(x, &(struct change){ .kind = CHANGE_DELETE });
    else if (k->key.type == KEY_HYPERLOGLOG)
        add_elements(x);
    else if (x->t->has_stores && removal_kind(k) == STEP_REMOVE && draw(x->t, 3) == 0)
        store_members(x);
    else if (x->t->has_stores && k->key.type == KEY_SET && draw(x->t, 5) == 0)
        pop_members(x);
    else if (x->t->has_stores && k->key.type == KEY_SET && draw(x->t, 3) == 0)
        move_member(x, member);
    else
        write_member(x, member);
    if (draw(x->t, k->ttl_ms == LONG_TTL_MS ? 4 : 2) == 0)
        change_key(x, &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = k->ttl_ms });
    client_end(x->t->client, &x->request);
}

/* Scripts. They lock no stripe, since other clients go on using the same ones. So their clock is not frozen, and they
 * use only keys that do not expire. */

static bool begin_script(const struct transaction *x, uint32_t member)
{
    struct traffic *t = x->t;
    struct script *s = &t->scripts[draw(t, SCRIPTS_MAX)];
    const uint32_t node = x->request.node;
    if (s->key || x->k->ttl_ms != LONG_TTL_MS) return false;
    *s = (struct script){ .member = member, .node = node, .incarnation = x->request.incarnation, .view = x->view };
    sim_session_open(&s->session, t->client->sim, node);
    if (!sim_session_begin_section(&s->session, 0)) return false;
    s->key = x->k;
    s->due_ms = t->client->now_ms + draw(t, draw(t, 16) == 0 ? SCRIPT_MS_MAX : SCRIPT_MS_MAX / 16);
    return true;
}

/* Its write is checked against its first read: a reset that clears anything else loses an increment. */
static void write_in_script(struct traffic *t, const struct script *s)
{
    struct transaction x;
    begin(&x, t, s->key, s->node);
    if (!t->conditions->is_diverged && !typed_view_equal(&x.view, &s->view)) {
        typed_view_print("the first read", &s->view);
        fail(&x, s->member, "SCRIPT_ISOLATED", "the key has changed during a script");
    }
    t->client->sim->tally->checks[CHECK_SCRIPT_ISOLATED]++;
    write_key(&x, s->member, 2);
}

static void end_script(struct traffic *t, struct script *s, bool writes)
{
    struct sim *sim = t->client->sim;
    const bool is_running = sim_is_up(sim, s->node) && sim_machine(sim, s->node)->incarnation == s->incarnation;
    if (is_running && sim_machine(sim, s->node)->paused) return;
    if (is_running && writes && client_can_reach(t->client, s->node) && has_room(s->key)) write_in_script(t, s);
    s->key = NULL;
    /* The step after the write may have killed the node. */
    if (!is_running || !sim_is_up(sim, s->node)) return;
    sim_session_end_section(&s->session);
    sim_session_end_feed(&s->session);
}

void traffic_end_scripts(struct traffic *t)
{
    for (struct script *s = t->scripts; s < t->scripts + SCRIPTS_MAX; s++) {
        if (s->key) end_script(t, s, false);
    }
}

static void send_request(struct traffic *t, struct key *k, uint32_t member, uint32_t node)
{
    if (!client_can_reach(t->client, node) || !has_room(k) || is_locked(t, k, node)) return;
    struct transaction x;
    begin(&x, t, k, node);
    if (draw(t, 8) > 0 || !begin_script(&x, member)) write_key(&x, member, 24);
}

static struct key *draw_key(struct traffic *t)
{
    return &t->keys[(t->client->now_ms / BUSY_MS + draw(t, draw(t, 3) == 0 ? KEYS : 3)) % KEYS];
}

void traffic_send(struct traffic *t)
{
    for (struct script *s = t->scripts; s < t->scripts + SCRIPTS_MAX; s++) {
        if (s->key && s->due_ms <= t->client->now_ms) end_script(t, s, true);
    }
    if (draw(t, 6) > 0) return;
    struct key *k = draw_key(t);
    const uint32_t member = draw(t, k->members_count);
    do send_request(t, k, member, draw(t, t->client->nodes_count));
    while (draw(t, 3) == 0);
}

void traffic_send_to(struct traffic *t, uint32_t node)
{
    for (uint32_t count = 1 + draw(t, 12); count > 0; count--) {
        struct key *k = draw_key(t);
        send_request(t, k, draw(t, k->members_count), node);
    }
}

void traffic_advance(struct traffic *t)
{
    for (uint64_t rest = t->pending; rest != 0; rest &= rest - 1) {
        struct key *k = &t->keys[__builtin_ctzll(rest)];
        bool is_pending = false;
        for (struct member *m = k->members; m < k->members + k->members_count; m++)
            is_pending |= timeline_update_outcomes(&m->timeline, t->client);
        if (!is_pending) t->pending &= ~(UINT64_C(1) << (k - t->keys));
    }
}

void traffic_doubt(struct traffic *t, uint32_t node)
{
    for (struct key *k = t->keys; k < t->keys + KEYS; k++) {
        for (uint32_t i = 0; i < k->members_count; i++) timeline_doubt(&k->members[i].timeline, t->conditions, node);
    }
}

/* At quiescence */

static bool was_created_once(const struct member *m)
{
    return m->creations == 1 && timeline_select(&m->timeline, STEP_DELETE) == 0 && step_is_certain(m->timeline.steps);
}

/* A field follows those that existed where it was created. */
static void check_field_order(const struct transaction *x)
{
    for (uint32_t young = 0; young < x->k->members_count; young++) {
        const struct member *m = &x->k->members[young];
        for (uint32_t old = 0; old < x->k->members_count && was_created_once(m); old++) {
            if (!(m->earlier_fields >> old & 1) || !was_created_once(&x->k->members[old])) continue;
            x->t->client->sim->tally->checks[CHECK_FIELD_ORDER]++;
            if (typed_find(&x->view, member_name(x->k, young)) < typed_find(&x->view, member_name(x->k, old)))
                fail(x, young, "FIELD_ORDER", "it precedes a field that was created earlier");
        }
    }
}

static void check_key(struct transaction *x)
{
    const struct key *k = x->k;
    uint64_t *checks = x->t->client->sim->tally->checks;
    const bool lasts = k->ttl_ms == LONG_TTL_MS;
    if (k->key.type == KEY_HYPERLOGLOG) {
        struct hll registers;
        typed_read_sketch(x->t->client, &x->request, &k->key, &registers);
        expect_no_violation(x, 0, timeline_check_sketch(&k->members[0].timeline, &registers, lasts));
        checks[CHECK_SKETCH_UNION]++;
        if (x->t->conditions->has_diverged) return;
        expect_no_violation(x, 0, timeline_check_whole_writes(&k->members[0].timeline, &registers));
        checks[CHECK_SKETCH_WHOLE]++;
        return;
    }
    for (uint32_t member = 0; member < k->members_count; member++) {
        const struct member_reading r = read_member(x, member);
        if (r.problem) fail(x, member, "VALUE_WRITTEN", r.problem);
        if (lasts)
            expect_no_violation(x, member, timeline_check_value(&k->members[member].timeline, x->t->conditions, &r));
        checks[CHECK_CONFLICTS_RESOLVED] += lasts;
    }
    if (lasts && k->key.type == KEY_HASH) check_field_order(x);
}

static void expect_same_sketch(struct transaction *x, struct transaction *other)
{
    struct hll here, there;
    typed_read_sketch(x->t->client, &x->request, &x->k->key, &here);
    typed_read_sketch(x->t->client, &other->request, &x->k->key, &there);
    if (memcmp(&here, &there, sizeof here) != 0) fail(x, 0, "CONVERGED", "nodes disagree on the registers");
}

void traffic_check(struct traffic *t)
{
    struct sim *s = t->client->sim;
    uint32_t lowest = 0;
    while (!sim_is_up(s, lowest)) lowest++;
    for (struct key *k = t->keys; k < t->keys + KEYS; k++) {
        struct transaction first, x;
        begin(&first, t, k, lowest);
        check_key(&first);
        for (uint32_t node = lowest + 1; node < t->client->nodes_count; node++) {
            if (!sim_is_up(s, node)) continue;
            begin(&x, t, k, node);
            if (k->key.type == KEY_HYPERLOGLOG) expect_same_sketch(&x, &first);
            if (typed_view_equal(&x.view, &first.view)) continue;
            typed_view_print("the first node", &first.view);
            fail(&x, 0, "CONVERGED", "nodes disagree on the key");
        }
    }
}
