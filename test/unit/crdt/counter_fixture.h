/* SPDX-License-Identifier: Apache-2.0 */
/* One counter with the entries of replicas A, B and C. Each write is a commit of its own. Times are in milliseconds. */
#ifndef QUIPU_TEST_UNIT_CRDT_COUNTER_FIXTURE_H
#define QUIPU_TEST_UNIT_CRDT_COUNTER_FIXTURE_H

#include "test/unit/testing.h"

#include "crdt/replicas.h"
#include "crdt/reset.h"

enum { A = 1, B, C, ENTRY_COUNT = C };

struct counter {
    struct replicas *replicas;
    struct replica_entry entries[ENTRY_COUNT];
};

static inline generation_id born_at(uint64_t ms)
{
    return generation_make(ms * 1000, ORIGIN_WITHOUT_TTL);
}

static inline struct ttl ttl_of(generation_id since, uint64_t set_ms, uint64_t at_ms)
{
    return (struct ttl){ since, set_ms * 1000, at_ms };
}

static inline int counter_setup(void **state)
{
    struct counter *c = calloc(1, sizeof *c);
    assert_non_null(c);
    assert_ok(replicas_new(&c->replicas));
    for (uint32_t i = 0; i < ENTRY_COUNT; i++)
        assert_ok(replicas_intern(c->replicas, &(struct id128){ { (uint8_t)(1 + i) } }, &c->entries[i].replica));
    *state = c;
    return 0;
}

static inline int counter_teardown(void **state)
{
    struct counter *c = *state;
    for (uint32_t i = 0; i < ENTRY_COUNT; i++) extras_free(c->entries[i].entry.extras);
    replicas_free(c->replicas);
    free(c);
    return 0;
}

#define counter_test(name) cmocka_unit_test_setup_teardown(name, counter_setup, counter_teardown)

static inline struct counter_view view_of(struct counter *c)
{
    return (struct counter_view){ c->entries, ENTRY_COUNT };
}

/* Moves the replica's entry to the end, where the write functions expect the local one. */
static inline struct entry *entry_of(struct counter *c, uint32_t replica)
{
    struct replica_entry *found = view_find(view_of(c), replica), *last = &c->entries[ENTRY_COUNT - 1];
    const struct replica_entry own = *found;
    *found = *last;
    *last = own;
    return &last->entry;
}

/* Commits the entry with nothing changed. The caller may edit its extras. */
static inline struct extras *edit(struct counter *c, uint32_t replica)
{
    struct entry *own = entry_of(c, replica);
    assert_ok(entry_renew(own, replica, own->seq + 1));
    return own->extras;
}

static inline struct lifetime lifetime_at(struct counter *c, uint64_t now_ms)
{
    return counter_lifetime(c->replicas, view_of(c), now_ms);
}

static inline struct evaluation read_at(struct counter *c, uint64_t now_ms)
{
    const struct lifetime l = lifetime_at(c, now_ms);
    return counter_evaluate(c->replicas, view_of(c), &l);
}

#define assert_value(c, now_ms, expected)                                                                              \
    do {                                                                                                               \
        const struct evaluation e_ = read_at(c, now_ms);                                                               \
        assert_true(survey_has_live(&e_.survey));                                                                      \
        assert_int_equal(value_clamped(e_.value), expected);                                                           \
    } while (0)

#define assert_absent(c, now_ms)                                                                                       \
    do {                                                                                                               \
        const struct evaluation e_ = read_at(c, now_ms);                                                               \
        assert_false(survey_has_live(&e_.survey));                                                                     \
        assert_true(e_.value == 0);                                                                                    \
    } while (0)

static inline uint64_t expiry_at(struct counter *c, uint64_t now_ms)
{
    const struct evaluation e = read_at(c, now_ms);
    return survey_expires_ms(&e.survey);
}

static inline void add(struct counter *c, uint32_t replica, generation_id g, int64_t delta)
{
    struct entry *own = entry_of(c, replica);
    const struct lifetime l = lifetime_at(c, generation_born(g) / 1000);
    const uint64_t seq = own->seq + 1;
    assert_ok(entry_enter(view_of(c), seq, g, &l));
    assert_ok(entry_add(own, seq, delta));
    entry_seal(own, seq, seq);
}

static inline void expire(struct counter *c, uint32_t replica, generation_id since, uint64_t now_ms, uint64_t at_ms)
{
    struct extras *x = edit(c, replica);
    const struct lifetime l = lifetime_at(c, now_ms);
    x->ttls = lifetime_record(&l, &x->ttls, ttl_of(since, now_ms, at_ms));
}

enum sight { SEES_ALL, SEES_OWN };

static inline void reset(struct counter *c, uint32_t replica, enum sight sight, struct assignment assigned)
{
    struct entry *own = entry_of(c, replica);
    assert_ok(entry_observe_reset(own, replica, own->seq + 1, c->entries, sight == SEES_ALL ? ENTRY_COUNT - 1 : 0,
                                  &assigned));
}

static inline void del(struct counter *c, uint32_t replica, enum sight sight, uint64_t now_ms)
{
    reset(c, replica, sight, (struct assignment){ .timestamp = { now_ms * 1000, replica } });
}

/* Starts the generation born_at(now_ms). */
static inline void set(struct counter *c, uint32_t replica, enum sight sight, uint64_t now_ms, int64_t value)
{
    reset(c, replica, sight,
          (struct assignment){ { now_ms * 1000, replica }, true, .value = value, born_at(now_ms), 0 });
}

static inline void set_nx(struct counter *c, uint32_t replica, uint64_t now_ms, int64_t value)
{
    struct extras *x = edit(c, replica);
    x->assigned = (struct assignment){ x->assigned.timestamp, true, .value = value, born_at(now_ms), now_ms * 1000 };
}

#endif
