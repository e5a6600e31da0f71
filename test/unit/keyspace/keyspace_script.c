/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/keyspace/keyspace_script.h"

#include "keyspace/format_gate.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/receipts/batch.h"
#include "keyspace/receipts/duplicates.h"

#include <stdio.h>

#define NONE INT64_MIN

struct script_runner {
    struct cluster cluster;
    enum key_type type;
    bool collects, has_reassigned;
    uint64_t divergence;
    const char *script, *step; /* for messages */
};

struct step {
    char words[4][16];
    const char *command, *field;
    int64_t number;
};

static bool is(const char *word, const char *text)
{
    return strcmp(word, text) == 0;
}

static struct node *node_named(struct script_runner *p, const char *name)
{
    assert_in_range(name[0], 'a', 'c');
    return &p->cluster.nodes[name[0] - 'a'];
}

static struct key_ref key_on(const struct node *n)
{
    return key_in_db(bytes_of_text("k"), keyspace_hash_key(n->keyspace, bytes_of_text("k")), 0);
}

static void expect(const struct script_runner *p, const struct node *n, int64_t actual, int64_t expected)
{
    if (actual == expected) return;
    fail_msg("%s%s, node %c: %lld at \"%.30s\" in \"%s\"", key_types[p->type].name, p->collects ? " with GC" : "",
             'a' + n->index, (long long)actual, p->step, p->script);
}

/* Writes */

static struct changed change(const struct node *n, struct change what)
{
    const struct key_ref key = key_on(n);
    struct changed changed;
    what.any_type = what.may_lack_writes = what.may_miss_version = true;
    assert_ok(keyspace_change(n->keyspace, key.hash, key.name, &what, &changed));
    return changed;
}

static void write_value(const struct script_runner *p, const struct node *n, const struct step *s,
                        struct member_write write)
{
    const struct key_ref key = key_on(n);
    struct member_value field = { .name = bytes_of_text(s->field), .value = s->number };
    struct read_result reading;
    if (write.kind == CHANGE_ADD && p->type == KEY_HASH)
        assert_ok(keyspace_field_add(n->keyspace, &key, field.name, s->number, &reading));
    else if (write.kind == CHANGE_ADD)
        assert_ok(keyspace_add(n->keyspace, key.hash, key.name, s->number, &reading));
    else if (p->type == KEY_HASH)
        assert_ok(keyspace_members_write(n->keyspace, &key, KEY_HASH, &write, &field, 1, &reading));
    else
        (void)change(
            n, (struct change){ write.kind, s->number, .ttl = TTL_CHANGE_PERSIST, .conditions = write.conditions });
}

static int64_t exchange(const struct node *n, enum change_kind kind)
{
    struct buffer text = { 0 };
    const struct changed changed = change(n, (struct change){ kind, .ttl = TTL_CHANGE_PERSIST, .text_before = &text });
    buffer_release(&text);
    return changed.before.exists ? changed.before.value : NONE;
}

static void expire(const struct node *n, const struct step *s)
{
    const uint32_t conditions = is(s->field, "nx")   ? IF_NO_TTL
                                : is(s->field, "xx") ? IF_HAS_TTL
                                : is(s->field, "gt") ? IF_EXPIRES_LATER
                                : is(s->field, "lt") ? IF_EXPIRES_SOONER
                                                     : 0;
    (void)change(n, (struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 1000 * (uint64_t)s->number,
                                     .conditions = conditions });
}

static void add_once(const struct node *n, int64_t amount)
{
    const struct change add = { .kind = CHANGE_ADD, .amount = amount, .lower = INT64_MIN, .upper = INT64_MAX };
    const struct key_ref key = key_on(n);
    struct changed changed;
    assert_ok(keyspace_add_once(n->keyspace, key.hash, key.name, &add, (struct request_id){ 1, 1 }, &changed));
    assert_false(changed.is_replay);
}

static bool is_replicated(const void *context, uint32_t replica, uint64_t seq)
{
    (void)context, (void)replica, (void)seq;
    return true;
}

static void correct(struct script_runner *p, const struct node *n, int64_t expected)
{
    struct receipts *r = keyspace_receipts(n->keyspace);
    for (uint32_t i = 0; i < p->cluster.count; i++) {
        struct receipts *theirs = keyspace_receipts(p->cluster.nodes[i].keyspace);
        struct buffer batch = { 0 };
        struct batch_extent extent;
        uint64_t position = 0;
        if (theirs != r && theirs->own[LOG_ORDINARY] &&
            receipt_batch_write(theirs, theirs->own[LOG_ORDINARY], &position, &batch))
            assert_ok(receipt_batch_merge(n->keyspace, buffer_view(&batch), keyspace_clock_ms(n->keyspace), &extent));
        buffer_release(&batch);
    }
    for (uint32_t i = 0; i < r->logs_count; i++) {
        r->logs[i]->replica = replicas_find(n->replicas, &r->logs[i]->writer);
        r->logs[i]->seq_max = UINT64_MAX;
    }
    struct duplicate_pass pass = { .corrects = true, .is_replicated = is_replicated };
    assert_true(duplicate_pass_step(n->keyspace, &pass, UINT32_MAX));
    expect(p, n, (int64_t)keyspace_id_stats(n->keyspace).corrected, expected);
}

/* False if the step is not a write. */
static bool run_write(struct script_runner *p, struct node *n, const struct step *s)
{
    if (is(s->command, "add"))
        write_value(p, n, s, (struct member_write){ .kind = CHANGE_ADD });
    else if (is(s->command, "set") || is(s->command, "nx"))
        write_value(p, n, s, (struct member_write){ CHANGE_SET, .conditions = is(s->command, "nx") ? IF_ABSENT : 0 });
    else if (is(s->command, "hdel"))
        write_value(p, n, &(struct step){ .field = s->words[2] }, (struct member_write){ .kind = CHANGE_DELETE });
    else if (is(s->command, "setex"))
        (void)change(n, (struct change){ CHANGE_SET, s->number, .ttl = TTL_CHANGE_AFTER,
                                         .at_ms = 1000 * strtoull(s->field, NULL, 10) });
    else if (is(s->command, "del"))
        (void)change(n, (struct change){ .kind = CHANGE_DELETE });
    else if (is(s->command, "expire"))
        expire(n, s);
    else if (is(s->command, "expireat"))
        (void)change(n, (struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_AT,
                                         .at_ms = keyspace_clock_ms(n->keyspace) + 1000 * (uint64_t)s->number });
    else if (is(s->command, "getdel") || is(s->command, "getset"))
        expect(p, n, exchange(n, is(s->command, "getdel") ? CHANGE_DELETE : CHANGE_SET), s->number);
    else if (is(s->command, "persist"))
        (void)change(n, (struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST });
    else if (is(s->command, "drain"))
        expect(p, n, change(n, (struct change){ .kind = CHANGE_DRAIN }).applied, s->number);
    else if (is(s->command, "once"))
        add_once(n, s->number);
    else if (is(s->command, "correct"))
        correct(p, n, s->number);
    else
        return false;
    return true;
}

/* Reads */

static int64_t read_number(const struct script_runner *p, const struct node *n, const struct step *s)
{
    const struct key_ref key = key_on(n);
    struct member_value field = { .name = bytes_of_text(s->field) };
    struct read_result reading;
    keyspace_get(n->keyspace, key.hash, key.name, &reading);
    expect(p, n, (int64_t)keyspace_count_keys(n->keyspace, 0).keys, reading.exists);
    expect(p, n, (int64_t)keyspace_count_keys(n->keyspace, 0).with_ttl, reading.expires_ms > 0);
    if (is(s->command, "ttl"))
        return reading.expires_ms > 0 ? (int64_t)(reading.expires_ms - keyspace_clock_ms(n->keyspace) + 500) / 1000
                                      : NONE;
    assert_true(is(s->command, "get") || is(s->command, "len"));
    if (is(s->command, "len") || p->type == KEY_COUNTER) return reading.exists ? reading.value : NONE;
    assert_ok(keyspace_members_read(n->keyspace, &key, KEY_HASH, &field, 1, NULL, &reading));
    return field.exists ? field.value : NONE;
}

/* Replication */

static void backup(struct script_runner *p, const struct node *n)
{
    p->divergence = n->seq;
    for (uint32_t i = 0; i < p->cluster.count; i++) {
        struct incarnation_history *history = replicas_history(p->cluster.nodes[i].replicas, n->index + 1);
        assert_ok(incarnations_extend(history, 0, 4));
        assert_ok(incarnations_extend(history, p->divergence, 5));
    }
}

static void reassign(struct script_runner *p, const struct node *n)
{
    cluster_sync(&p->cluster);
    for (uint32_t i = 0; i < p->cluster.count; i++)
        assert_ok(keyspace_reassign(p->cluster.nodes[i].keyspace, n->index + 1, p->divergence, NODES_MAX));
    keyspace_set_own(n->keyspace, NODES_MAX);
    p->has_reassigned = true;
}

static void collect_without_last(struct cluster *c)
{
    c->count--;
    for (uint32_t round = 0; round < 16; round++) {
        struct node *n = &c->nodes[round % c->count];
        cluster_sync(c);
        (void)cluster_advance_clock(c, n);
        cluster_collect(c, n);
    }
    cluster_sync(c);
    c->count++;
}

static void run_on_node(struct script_runner *p, struct node *n, const struct step *s)
{
    if (is(s->command, "skew")) n->skew_us = s->number * 1000000;
    (void)cluster_advance_clock(&p->cluster, n);
    if (is(s->command, "pulls")) {
        const struct node *from = node_named(p, s->words[2]);
        cluster_receive(n, from, from->published[n->received[from->index]]->step);
        keyspace_set_catching_up(n->keyspace, true);
    } else if (is(s->command, "takes")) {
        cluster_receive(n, node_named(p, s->words[2]), UINT32_MAX);
    } else if (is(s->command, "backup")) {
        backup(p, n);
    } else if (is(s->command, "reassign")) {
        reassign(p, n);
    } else if (run_write(p, n, s)) {
        cluster_commit(&p->cluster, n);
    } else if (!is(s->command, "skew")) {
        expect(p, n, read_number(p, n, s), s->number);
    }
}

static void run_step(struct script_runner *p, const struct step *s)
{
    struct cluster *c = &p->cluster;
    c->now_us += 10;
    if (is(s->words[0], "wait")) {
        c->now_us += 1000000 * strtoull(s->words[1], NULL, 10);
    } else if (is(s->words[0], "sync") && s->words[1][0]) {
        cluster_sync_pair(c, node_named(p, s->words[1]), node_named(p, s->words[2]));
    } else if (is(s->words[0], "sync")) {
        cluster_sync(c);
    } else if (is(s->words[0], "remove")) {
        collect_without_last(c);
    } else if (is(s->words[0], "all")) {
        for (uint32_t i = 0; i < c->count; i++) run_on_node(p, &c->nodes[i], s);
    } else {
        run_on_node(p, node_named(p, s->words[0]), s);
    }
    for (uint32_t i = 0; i < c->count && p->collects && !p->has_reassigned; i++) {
        (void)cluster_advance_clock(c, &c->nodes[i]);
        cluster_collect(c, &c->nodes[i]);
    }
    cluster_check(c);
}

static void run_script(struct script_runner *p)
{
    cluster_start_all(&p->cluster, 3);
    for (uint32_t i = 0; i < p->cluster.count; i++) {
        keyspace_end_recovery(p->cluster.nodes[i].keyspace);
        keyspace_support_format_8(p->cluster.nodes[i].keyspace, true);
    }
    for (p->step = p->script; *p->step;) {
        struct step s = { 0 };
        const size_t len = strcspn(p->step, ";");
        assert_true(sscanf(p->step, " %15[^; ] %15[^; ] %15[^; ] %15[^; ]", s.words[0], s.words[1], s.words[2],
                           s.words[3]) > 0);
        s.command = s.words[1];
        s.number = is(s.words[2], "-") ? NONE : strtoll(s.words[2], NULL, 10);
        s.field = s.words[3][0] ? s.words[3] : "f";
        run_step(p, &s);
        p->step += len + (p->step[len] == ';');
    }
    if (!p->has_reassigned && !cluster_flush_frees_everything(&p->cluster))
        fail_msg("%s: memory remains after \"%s\"", key_types[p->type].name, p->script);
    cluster_release(&p->cluster);
}

void script_check(enum key_type type, const char *script)
{
    run_script(&(struct script_runner){ .type = type, .script = script });
    run_script(&(struct script_runner){ .type = type, .script = script, .collects = true });
}
