/* SPDX-License-Identifier: Apache-2.0 */
/* A single history whose incarnations one node does not know (ID 0: node/replication/salvage.h, 6) or has recorded
 * wrongly. That must never be taken for a divergence. */
#include "test/unit/replication/divergence_fixture.h"

/* good:1 sends the correct history. */
static void expect_one_history(struct peer_fixture *s, uint64_t known, struct incarnations history)
{
    send_history(s, s->good, &(struct history_item){ .replica = peer_id(THEIRS), .known = known }, history);
    assert_int_equal(s->w.notices[NOTICE_HISTORIES], 0);
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 0);
}

static void test_old_block_does_not_attribute_later_seqs_to_its_incarnation(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const struct id128 id = peer_id(THEIRS);
    send_entry(s, s->good, (struct block_spec){ id, 0, 4, 0, 0, 0, 1, "theirs" });
    send_mismatched_fingerprint(s, s->good,
                                (struct digest_item){ .replica = id, .known = 4, .durable = 4, .incarnation_id = 8 });
    send_entry(s, s->good, (struct block_spec){ id, 0, 2, 0, 7, 0, 2, "missing" });
    assert_int_equal(value(s, "missing"), 2);
    expect_one_history(s, 4, (struct incarnations){ { { 0, 7 }, { 2, 8 } }, 3, 3 });
    peer_fixture_free(s);
}

static void test_seqs_of_an_unknown_incarnation_are_not_attributed_to_the_last_one(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const struct id128 id = peer_id(THEIRS);
    send_entry(s, s->good, (struct block_spec){ id, 0, 2, 0, 7, 0, 1, "theirs" });
    send_entry(s, s->good, (struct block_spec){ id, 2, 4, 0, 8, 7, 3, "theirs" });
    send_entry(s, s->good, (struct block_spec){ id, 0, 6, 0, 0, 0, 1, "theirs" });
    assert_int_equal(value(s, "theirs"), 6);
    expect_one_history(s, 6, (struct incarnations){ { { 0, 7 }, { 2, 8 }, { 4, 9 } }, 5, 5 });
    peer_fixture_free(s);
}

/* A snapshot names the incarnations of blocks that were accepted and then lost in a power cut. The blocks that arrive
 * now belong to a different history. */
static void test_incarnation_without_entries_is_replaced_by_the_incoming_one(void **state)
{
    (void)state;
    for (uint64_t incarnation_id = 7; incarnation_id <= 8;
         incarnation_id++) { /* incarnation 7 continues, or 8 starts before the lost one */
        struct peer_fixture *s = peer_fixture_new();
        const struct id128 id = peer_id(THEIRS);
        send_entry(s, s->good, (struct block_spec){ id, 0, 2, 0, 7, 0, 1, "theirs" });
        struct incarnation_history *history =
            replicas_history(s->w.node->replicas, replicas_find(s->w.node->replicas, &id));
        assert_ok(incarnations_extend(history, 4, 99));
        send_entry(s, s->good, (struct block_spec){ id, 2, 6, 0, incarnation_id, 7, 3, "theirs" });
        for (uint64_t seq = 3; seq <= 6; seq++) assert_int_equal(incarnations_writer_at(history, seq), incarnation_id);
        peer_fixture_free(s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_old_block_does_not_attribute_later_seqs_to_its_incarnation),
        cmocka_unit_test(test_seqs_of_an_unknown_incarnation_are_not_attributed_to_the_last_one),
        cmocka_unit_test(test_incarnation_without_entries_is_replaced_by_the_incoming_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
