/* SPDX-License-Identifier: Apache-2.0 */
/* Rule (5) of membership.h: member status converges in any gossip order, and determines which addresses are dialled. */
#include "test/unit/testing.h"

#include "cluster/membership.h"

#include <stdio.h>

#define START 10000u

struct rig {
    struct random random;
    struct membership m;
};

static void rig_init(struct rig *r, uint64_t seed)
{
    random_init(&r->random, seed);
    r->m = (struct membership){ .peer_timeout_ms = 3000,
                                .ask_wait_ms = 500,
                                .backoff_ms_min = 500,
                                .backoff_ms_max = 30000,
                                .random = &r->random };
}

static void rig_release(struct rig *r)
{
    membership_release(&r->m);
}

static enum membership_change merge(struct rig *r, const char *name, uint32_t epoch, bool left)
{
    uint32_t member;
    enum membership_change outcome;
    struct membership_status received = { epoch, left };
    assert_ok(membership_merge(&r->m, bytes_of_text(name), received, START, &member, &outcome));
    return outcome;
}

static enum membership_change admit(struct rig *r, const char *name)
{
    uint32_t member;
    enum membership_change outcome;
    assert_ok(membership_admit(&r->m, bytes_of_text(name), START, &member, &outcome));
    return outcome;
}

static struct membership_status status_of(const struct rig *r, const char *name)
{
    uint32_t member = membership_find(&r->m, bytes_of_text(name));
    assert_int_not_equal(member, MEMBER_NONE);
    return membership_status_of(&r->m.members[member]);
}

static bool is_dialled(struct rig *r, const char *address, uint64_t now_ms)
{
    for (uint32_t i = 0; i < r->m.contacts_count; i++) {
        struct contact *c = &r->m.contacts[i];
        if (c->gone || strcmp(c->address, address) != 0) continue;
        return c->next_ms <= now_ms && (c->member == MEMBER_NONE || r->m.members[c->member].link == 0);
    }
    return false;
}

/* --- Merging statuses --- */

static void test_higher_epoch_wins_and_left_breaks_ties(void **state)
{
    (void)state;
    static const struct {
        struct membership_status known, received, merged;
        enum membership_change outcome;
    } rows[] = {
        { { 0, false }, { 0, false }, { 0, false }, MEMBERSHIP_UNCHANGED },
        { { 0, false }, { 0, true }, { 0, true }, MEMBERSHIP_LEFT },
        { { 0, false }, { 1, false }, { 1, false }, MEMBERSHIP_UNCHANGED },
        { { 0, false }, { 1, true }, { 1, true }, MEMBERSHIP_LEFT },
        { { 0, true }, { 0, false }, { 0, true }, MEMBERSHIP_UNCHANGED },
        { { 0, true }, { 0, true }, { 0, true }, MEMBERSHIP_UNCHANGED },
        { { 0, true }, { 1, false }, { 1, false }, MEMBERSHIP_JOINED },
        { { 0, true }, { 1, true }, { 1, true }, MEMBERSHIP_UNCHANGED },
        { { 5, false }, { 4, true }, { 5, false }, MEMBERSHIP_UNCHANGED },
        { { 5, true }, { 4, false }, { 5, true }, MEMBERSHIP_UNCHANGED },
        { { 5, true }, { 9, false }, { 9, false }, MEMBERSHIP_JOINED },
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct rig r;
        rig_init(&r, 1);
        assert_int_equal(merge(&r, "a:1", rows[i].known.epoch, rows[i].known.left),
                         rows[i].known.left ? MEMBERSHIP_UNCHANGED : MEMBERSHIP_JOINED);
        uint64_t gossip_version = r.m.gossip_seq;
        assert_int_equal(merge(&r, "a:1", rows[i].received.epoch, rows[i].received.left), rows[i].outcome);
        struct membership_status now = status_of(&r, "a:1");
        assert_int_equal(now.epoch, rows[i].merged.epoch);
        assert_int_equal(now.left, rows[i].merged.left);
        bool changed = membership_status_wins(rows[i].received, rows[i].known);
        assert_int_equal(r.m.gossip_seq > gossip_version, changed); /* only changes are gossiped on */
        rig_release(&r);
    }
}

static void test_only_contact_brings_back_a_member_that_left(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r, 1);
    merge(&r, "a:1", 0, false);
    assert_int_equal(merge(&r, "a:1", 0, true), MEMBERSHIP_LEFT);
    for (int i = 0; i < 10; i++) assert_int_equal(merge(&r, "a:1", 0, false), MEMBERSHIP_UNCHANGED);
    assert_int_equal(admit(&r, "a:1"), MEMBERSHIP_JOINED);
    assert_int_equal(status_of(&r, "a:1").epoch, 1);
    assert_int_equal(admit(&r, "a:1"), MEMBERSHIP_UNCHANGED); /* a repeated hello changes nothing */
    assert_int_equal(status_of(&r, "a:1").epoch, 1);
    assert_int_equal(merge(&r, "a:1", 0, true), MEMBERSHIP_UNCHANGED); /* the old removal arrives late */
    assert_false(status_of(&r, "a:1").left);
    rig_release(&r);
}

static void test_member_at_the_maximum_epoch_cannot_rejoin(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r, 1);
    uint32_t member;
    enum membership_change outcome;
    merge(&r, "a:1", UINT32_MAX, true);
    assert_err(membership_admit(&r.m, bytes_of_text("a:1"), START, &member, &outcome), ERR_RANGE);
    assert_true(status_of(&r, "a:1").left);
    merge(&r, "b:1", UINT32_MAX, false);
    assert_int_equal(admit(&r, "b:1"), MEMBERSHIP_UNCHANGED);
    rig_release(&r);
}

#define NAMES 4u
#define NODES 5u

/* Gossips all member statuses, or a random one. */
static void gossip(struct rig *from, struct rig *to, bool all)
{
    uint32_t count = from->m.members_count;
    if (count == 0) return;
    uint32_t only = (uint32_t)random_below(&from->random, count);
    for (uint32_t i = all ? 0 : only; i < (all ? count : only + 1); i++) {
        struct membership_status received = membership_status_of(&from->m.members[i]);
        merge(to, from->m.members[i].name, received.epoch, received.left);
    }
}

static void test_statuses_converge_in_any_gossip_order(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct rig nodes[NODES];
        struct random dice;
        uint32_t admitted[NAMES] = { 0 };
        random_init(&dice, seed);
        for (uint32_t i = 0; i < NODES; i++) rig_init(&nodes[i], seed * 10 + i);
        for (int step = 0; step < 400; step++) {
            struct rig *a = &nodes[random_below(&dice, NODES)], *b = &nodes[random_below(&dice, NODES)];
            uint64_t name = random_below(&dice, NAMES);
            char text[16];
            snprintf(text, sizeof text, "m%d:1", (int)name);
            uint32_t known = membership_find(&a->m, bytes_of_text(text));
            switch (random_below(&dice, 8)) {
            case 0:
                admitted[name] += known != MEMBER_NONE && !member_is_active(&a->m.members[known]);
                admit(a, text);
                break;
            case 1:
                if (known != MEMBER_NONE) merge(a, text, a->m.members[known].epoch, true);
                break;
            default:
                gossip(a, b, random_below(&dice, 4) == 0);
            }
        }
        for (uint32_t i = 0; i < 2 * NODES; i++) gossip(&nodes[i % NODES], &nodes[(i + 1) % NODES], true);
        for (uint32_t i = 0; i < nodes[0].m.members_count; i++) {
            const char *name = nodes[0].m.members[i].name;
            struct membership_status first = status_of(&nodes[0], name);
            assert_true(first.epoch <= admitted[name[1] - '0']); /* only contact raises it */
            for (uint32_t k = 1; k < NODES; k++) {
                assert_int_equal(status_of(&nodes[k], name).epoch, first.epoch);
                assert_int_equal(status_of(&nodes[k], name).left, first.left);
            }
        }
        for (uint32_t i = 0; i < NODES; i++) rig_release(&nodes[i]);
    }
}

/* --- Effects on dialling and failure detection --- */

static void test_departed_member_is_not_dialled_probed_or_awaited(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r, 1);
    merge(&r, "a:1", 0, false);
    assert_true(is_dialled(&r, "a:1", START));
    assert_false(membership_is_alone(&r.m));
    assert_int_equal(membership_evaluate(&r.m, 0, START + 3001), VERDICT_ASK); /* a probe is pending */
    merge(&r, "a:1", 0, true);
    assert_false(is_dialled(&r, "a:1", START + 1000000));
    assert_null(membership_due(&r.m, START + 1000000));
    assert_int_equal(membership_evaluate(&r.m, 0, START + 1000000), VERDICT_NONE);
    assert_true(membership_wake_at_ms(&r.m, START) == UINT64_MAX);
    assert_true(membership_is_alone(&r.m));
    membership_restart_timeouts(&r.m, START + 1000000);
    assert_int_equal(r.m.members[0].state, MEMBER_LEFT);
    rig_release(&r);
}

static void test_member_first_seen_as_left_is_recorded_but_not_dialled(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r, 1);
    assert_int_equal(merge(&r, "a:1", 3, true), MEMBERSHIP_UNCHANGED);
    assert_int_equal(r.m.contacts_count, 0);
    assert_int_equal(merge(&r, "a:1", 2, false), MEMBERSHIP_UNCHANGED);
    assert_null(membership_due(&r.m, START));
    rig_release(&r);
}

static void test_a_seed_is_dialled_also_when_its_member_left(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r, 1);
    assert_ok(membership_contact(&r.m, bytes_of_text("a:1"), CONTACT_SEED, START));
    assert_int_equal(admit(&r, "a:1"), MEMBERSHIP_JOINED); /* one contact serves both */
    assert_int_equal(r.m.contacts_count, 1);
    merge(&r, "a:1", 0, true);
    for (int i = 0; i < 20; i++) { /* a seed is never given up */
        struct contact *c = membership_due(&r.m, START + 40000u * (unsigned)i);
        assert_non_null(c);
        membership_dialled(&r.m, c, 1, START + 40000u * (unsigned)i);
        assert_true(membership_dial_ended(&r.m, c, 0, START + 40000u * (unsigned)i) > 0);
    }
    assert_int_equal(admit(&r, "a:1"), MEMBERSHIP_JOINED);
    assert_int_equal(r.m.contacts_count, 1);
    rig_release(&r);
}

static void test_discovered_address_of_a_departed_member_is_tried_and_dropped(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r, 1);
    merge(&r, "a:1", 0, true);
    assert_ok(membership_contact(&r.m, bytes_of_text("a:1"), CONTACT_CANDIDATE, START));
    uint64_t now = START;
    for (uint32_t i = 0; i < CANDIDATE_ATTEMPTS_MAX; i++, now += 40000) {
        struct contact *c = membership_due(&r.m, now);
        assert_non_null(c);
        membership_dialled(&r.m, c, 1, now);
        membership_dial_ended(&r.m, c, 0, now);
    }
    assert_null(membership_due(&r.m, now));
    assert_true(status_of(&r, "a:1").left); /* only its hello readmits it */
    rig_release(&r);
}

static void test_aliases_of_a_departed_member_are_dropped(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r, 1);
    assert_ok(membership_contact(&r.m, bytes_of_text("alias:1"), CONTACT_CANDIDATE, START));
    struct contact *alias = membership_due(&r.m, START);
    admit(&r, "a:1");
    alias = &r.m.contacts[0];
    alias->member = 0; /* as the node does after a hello on an outbound link */
    merge(&r, "a:1", 0, true);
    assert_null(membership_due(&r.m, START + 1000000));
    rig_release(&r);
}

static enum err remove_and_readmit(void *context)
{
    (void)context;
    struct rig r;
    rig_init(&r, 1);
    enum err err = ERR_OK;
    for (uint32_t i = 0; err == ERR_OK && i < 24; i++) {
        char name[16];
        uint32_t member, counted = 0, counts = 0, contacts = 0;
        enum membership_change outcome;
        snprintf(name, sizeof name, "m%u:1", i % 12);
        for (uint32_t k = 0; k < r.m.members_count; k++) counted += member_is_active(&r.m.members[k]);
        if (i < 12)
            err = membership_merge(&r.m, bytes_of_text(name), (struct membership_status){ 0, true }, START, &member,
                                   &outcome);
        else
            err = membership_admit(&r.m, bytes_of_text(name), START, &member, &outcome);
        for (uint32_t k = 0; k < r.m.members_count; k++) counts += member_is_active(&r.m.members[k]);
        for (uint32_t k = 0; k < r.m.contacts_count; k++) contacts += !r.m.contacts[k].gone;
        assert_int_equal(counts, counted + (err == ERR_OK && i >= 12));
        assert_int_equal(contacts, counts); /* exactly the current members have a contact */
    }
    rig_release(&r);
    return err;
}

static void test_readmission_is_atomic_under_allocation_failure(void **state)
{
    (void)state;
    assert_in_range(each_allocation_fails(remove_and_readmit, NULL), 4, 20);
}

/* --- dials --- */

static void test_dial_rate_limit_holds_in_every_sliding_second(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct rig r;
        rig_init(&r, seed);
        char name[16];
        for (int i = 0; i < 300; i++) {
            snprintf(name, sizeof name, "m%d:1", i);
            merge(&r, name, 0, false);
        }
        uint64_t dialled[300];
        uint32_t count = 0;
        for (uint64_t now = START; count < 200; now += 1 + random_below(&r.random, 400)) {
            for (struct contact *c; count < 300 && (c = membership_due(&r.m, now)) != NULL;) {
                membership_dialled(&r.m, c, 1 + 2 * count, now);
                dialled[count++] = now;
                if (random_below(&r.random, 3) == 0) break;
            }
        }
        for (uint32_t i = DIALS_PER_SECOND_MAX; i < count; i++)
            assert_true(dialled[i] - dialled[i - DIALS_PER_SECOND_MAX] >= 1000);
        rig_release(&r);
    }
}

static const char *unanswered(const struct rig *r, uint64_t now_ms)
{
    const struct contact *c = membership_find_unanswered(&r->m, now_ms);
    return c ? c->address : "";
}

static void test_seed_is_unanswered_until_it_is_a_member_or_forgotten(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r, 1);
    assert_ok(membership_contact(&r.m, bytes_of_text("a:1"), CONTACT_SEED, START));
    assert_ok(membership_contact(&r.m, bytes_of_text("b:1"), CONTACT_SEED, START));
    assert_ok(membership_invite(&r.m, bytes_of_text("discovered:1"), true, START));
    assert_string_equal(unanswered(&r, START), "a:1");
    admit(&r, "a:1");
    assert_string_equal(unanswered(&r, START), "b:1");
    merge(&r, "b:1", 0, true);
    assert_string_equal(unanswered(&r, START), "");
    rig_release(&r);
}

static void test_addresses_of_a_name_are_awaited_in_the_ip_version_that_answers(void **state)
{
    (void)state;
    static const char *const addresses[] = { "[fd00::1]:1", "10.0.0.1:1", "10.0.0.2:1" };
    struct rig r;
    rig_init(&r, 1);
    for (size_t i = 0; i < 3; i++) assert_ok(membership_resolved(&r.m, bytes_of_text(addresses[i]), START));
    assert_string_equal(unanswered(&r, START), "10.0.0.1:1");
    admit(&r, "10.0.0.1:1");
    assert_string_equal(unanswered(&r, START), "10.0.0.2:1");
    assert_string_equal(unanswered(&r, START + RESOLVED_KEPT_MS), ""); /* DNS no longer has it */
    admit(&r, "10.0.0.2:1");
    assert_string_equal(unanswered(&r, START), "");
    rig_release(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_higher_epoch_wins_and_left_breaks_ties),
        cmocka_unit_test(test_only_contact_brings_back_a_member_that_left),
        cmocka_unit_test(test_member_at_the_maximum_epoch_cannot_rejoin),
        cmocka_unit_test(test_statuses_converge_in_any_gossip_order),
        cmocka_unit_test(test_departed_member_is_not_dialled_probed_or_awaited),
        cmocka_unit_test(test_member_first_seen_as_left_is_recorded_but_not_dialled),
        cmocka_unit_test(test_a_seed_is_dialled_also_when_its_member_left),
        cmocka_unit_test(test_discovered_address_of_a_departed_member_is_tried_and_dropped),
        cmocka_unit_test(test_aliases_of_a_departed_member_are_dropped),
        cmocka_unit_test(test_seed_is_unanswered_until_it_is_a_member_or_forgotten),
        cmocka_unit_test(test_addresses_of_a_name_are_awaited_in_the_ip_version_that_answers),
        cmocka_unit_test(test_readmission_is_atomic_under_allocation_failure),
        cmocka_unit_test(test_dial_rate_limit_holds_in_every_sliding_second),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
