/* SPDX-License-Identifier: Apache-2.0 */
/* One history, of which one node does not know who wrote it (nonce 0: node/replication/salvage.h, 6), or knows it
 * wrong. That never becomes two. */
#include "test/unit/replication/fork_stage.h"

/* good:1 knows who wrote what. */
static void expect_one_history(struct stage *s, uint64_t known, struct boots boots)
{
    say_trail(s, s->good, &(struct history_item){ .replica = peer_id(THEIRS), .known = known }, boots);
    assert_int_equal(s->w.notices[NOTICE_HISTORIES], 0);
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 0);
}

static void test_who_wrote_an_old_block_has_not_written_all_the_rest(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    const struct id128 id = peer_id(THEIRS);
    say_entry(s, s->good, (struct said_block){ id, 0, 4, 0, 0, 0, 1, "theirs" });
    say_other_entries(s, s->good, (struct digest_item){ .replica = id, .known = 4, .durable = 4, .incarnation_id = 8 });
    say_entry(s, s->good, (struct said_block){ id, 0, 2, 0, 7, 0, 2, "missing" });
    assert_int_equal(value(s, "missing"), 2);
    expect_one_history(s, 4, (struct boots){ { { 0, 7 }, { 2, 8 } }, 3, 3 });
    stage_free(s);
}

static void test_who_wrote_last_has_not_written_what_an_unknown_boot_adds(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    const struct id128 id = peer_id(THEIRS);
    say_entry(s, s->good, (struct said_block){ id, 0, 2, 0, 7, 0, 1, "theirs" });
    say_entry(s, s->good, (struct said_block){ id, 2, 4, 0, 8, 7, 3, "theirs" });
    say_entry(s, s->good, (struct said_block){ id, 0, 6, 0, 0, 0, 1, "theirs" });
    assert_int_equal(value(s, "theirs"), 6);
    expect_one_history(s, 6, (struct boots){ { { 0, 7 }, { 2, 8 }, { 4, 9 } }, 5, 5 });
    stage_free(s);
}

/* A snapshot names the boots of blocks that were accepted, and then lost with the power. Those were another
 * history's than what comes now. */
static void test_a_boot_of_which_nothing_is_here_gives_way_to_who_wrote_what_comes(void **state)
{
    (void)state;
    for (uint64_t nonce = 7; nonce <= 8; nonce++) { /* the boot goes on, or another begins before the lost one */
        struct stage *s = stage_new();
        const struct id128 id = peer_id(THEIRS);
        say_entry(s, s->good, (struct said_block){ id, 0, 2, 0, 7, 0, 1, "theirs" });
        struct incarnation_history *trail =
            replicas_history(s->w.node->replicas, replicas_find(s->w.node->replicas, &id));
        assert_ok(incarnations_extend(trail, 4, 99));
        say_entry(s, s->good, (struct said_block){ id, 2, 6, 0, nonce, 7, 3, "theirs" });
        for (uint64_t seq = 3; seq <= 6; seq++) assert_int_equal(incarnations_writer_at(trail, seq), nonce);
        stage_free(s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_who_wrote_an_old_block_has_not_written_all_the_rest),
        cmocka_unit_test(test_who_wrote_last_has_not_written_what_an_unknown_boot_adds),
        cmocka_unit_test(test_a_boot_of_which_nothing_is_here_gives_way_to_who_wrote_what_comes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
