/* SPDX-License-Identifier: Apache-2.0 */
/* CLUSTER, SENTINEL and redirects. Of the fixture's members, 8000 (this node) owns "b" and 8001 owns "c". */
#include "test/unit/resp/resp_client.h"

#include "command/glob.h"
#include "resp/handler.h"
#include "resp/topology/redirect.h"

#define MOVED "-MOVED 7365 localhost:8001\r\n"

static void *time_out_at_once(void *worker, const atomic_bool *flag, uint32_t timeout_ms, void (*done)(void *context),
                              void *context)
{
    (void)worker, (void)flag, (void)timeout_ms;
    done(context);
    return context;
}

static void set_ranks(struct test_client *t, uint32_t own, uint32_t peer)
{
    static struct service_ops ops;
    ops = *t->f.service.ops;
    ops.await_clear = time_out_at_once;
    t->f.service.ops = &ops;
    t->f.members[1].has_report = true;
    t->f.view.ready = own > 0;
    t->f.members[0].status = (struct member_status){ .is_ready = own > 0, .rank = own };
    t->f.members[1].status = (struct member_status){ .is_ready = peer > 0, .rank = peer };
    routing_prepare(&t->f.view);
    failover_observe(&t->f.service.resp->failover, &t->f.view, 0);
}

static void test_only_cluster_mode_redirects(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    set_ranks(t, 1, 2);
    assert_answer(t, "INCR c\r\nCLUSTER SLOTS\r\n", ":1\r\n-ERR This instance has cluster support disabled\r\n");
    t->f.service.resp->is_cluster_mode = true;
    assert_answer(t, "INCR b\r\nINCR c\r\nEVAL x 1 c\r\nDEL c {c}2\r\n", ":1\r\n" MOVED MOVED MOVED);
    assert_answer(t, "EXISTS c b\r\n", ":2\r\n");
    assert_int_equal(ask(t, bytes_of_text("QUIPU.DRAIN {c}2\r\n")).ptr[0], '*');
    assert_answer(t, "READONLY\r\nGET c\r\nINCR c\r\nREADWRITE\r\nGET c\r\n",
                  "+OK\r\n$1\r\n1\r\n" MOVED "+OK\r\n" MOVED);
    assert_answer(t, "MULTI\r\nINCR c\r\nEXEC\r\n",
                  "+OK\r\n" MOVED "-EXECABORT Transaction discarded because of previous errors.\r\n");
    assert_answer(t, "MULTI\r\nINCR b\r\nINCR c\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:2\r\n:2\r\n");
    set_ranks(t, 0, 2);
    assert_answer(t, "INCR b\r\n", "-MOVED 3300 localhost:8001\r\n");
    set_ranks(t, 0, 0);
    assert_answer(t, "INCR b\r\nCLUSTER SLOTS\r\n",
                  "-CLUSTERDOWN " NO_CANDIDATE_TEXT "\r\n-LOADING " NO_CANDIDATE_TEXT "\r\n");
    test_client_free(t);
}

static void test_sentinel_follows_the_primary(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    assert_int_equal(ask(t, bytes_of_text("SENTINEL MASTERS\r\n")).ptr[0], '-');
    t->f.service.resp->failover.name = "m";
    memcpy(t->f.members[1].node, "[::1]:81", sizeof "[::1]:81");
    set_ranks(t, 0, 0);
    assert_answer(t, "SENTINEL get-master-addr-by-name m\r\n", "*-1\r\n");
    set_ranks(t, 1, 2);
    assert_answer(t, "SENTINEL get-master-addr-by-name other\r\nSENTINEL REPLICAS m\r\n", "*-1\r\n*0\r\n");
    assert_answer(t, "INCR c\r\nROLE\r\n", ":1\r\n*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n");
    set_ranks(t, 3, 2);
    assert_answer(t, "SENTINEL GET-MASTER-ADDR-BY-NAME m\r\nINCR c\r\nPING\r\n", "*2\r\n$3\r\n::1\r\n$2\r\n81\r\n");
    assert_true(t->o.close);
    test_client_free(t);
}

static void test_sentinel_does_not_name_an_outranked_member(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct failover *f = &t->f.service.resp->failover;
    f->name = "m";
    set_ranks(t, 1, 2);
    t->f.members[0].status.rank = 0;
    t->f.members[1].status.is_outranked = true;
    routing_prepare(&t->f.view);
    failover_observe(f, &t->f.view, 0);
    assert_string_equal(f->primary, t->f.view.node); /* no switch is published */
    const struct bytes master = ask(t, bytes_of_text("SENTINEL MASTER m\r\n"));
    assert_true(glob_match_exactly(bytes_of_text("*o_down*"), master));
    assert_answer(t, "SENTINEL GET-MASTER-ADDR-BY-NAME m\r\nINCR c\r\n", "*-1\r\n");
    assert_true(t->o.close);
    test_client_free(t);
}

static void test_client_that_connects_just_after_a_demotion_is_closed_too(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct failover *f = &t->f.service.resp->failover;
    f->name = "m";
    set_ranks(t, 1, 2);
    set_ranks(t, 3, 2);
    t->s->redirect.demotions = atomic_load(&f->demotions); /* it connects now */
    failover_observe(f, &t->f.view, FAILOVER_REPEAT_MS - 1);
    assert_answer(t, "INCR c\r\n", ":1\r\n");
    failover_observe(f, &t->f.view, FAILOVER_REPEAT_MS);
    assert_answer(t, "PING\r\nINCR c\r\n", "+PONG\r\n");
    assert_true(t->o.close);
    failover_observe(f, &t->f.view, 9 * FAILOVER_REPEAT_MS);
    assert_int_equal(atomic_load(&f->demotions), 2); /* later connections stay */
    test_client_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_cluster_mode_redirects),
        cmocka_unit_test(test_sentinel_follows_the_primary),
        cmocka_unit_test(test_sentinel_does_not_name_an_outranked_member),
        cmocka_unit_test(test_client_that_connects_just_after_a_demotion_is_closed_too),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
