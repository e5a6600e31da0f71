/* SPDX-License-Identifier: Apache-2.0 */
/* node_check accepts a healthy node and names the invariant that a corrupt field violates. */
#include "test/unit/node/protocol_fixture.h"

/* For their private state. */
#include "node/commit.c"                  /* NOLINT(bugprone-suspicious-include) */
#include "node/replication/frame_cache.c" /* NOLINT(bugprone-suspicious-include) */
#include "node/snapshots.c"               /* NOLINT(bugprone-suspicious-include) */
#include "node/staging.c"                 /* NOLINT(bugprone-suspicious-include) */

static void expect_violation(const struct node *n, const char *expected)
{
    const char *violation = node_check(n);
    if (!violation || !strstr(violation, expected))
        fail_msg("expected \"%s\", got \"%s\"", expected, violation ? violation : "no violation");
}

#define EXPECT_CAUGHT(n, field, corrupt, expected)                                                                     \
    do {                                                                                                               \
        const __typeof__(field) saved = (field);                                                                       \
        (field) = (corrupt);                                                                                           \
        expect_violation(n, expected);                                                                                 \
        (field) = saved;                                                                                               \
        assert_null(node_check(n));                                                                                    \
    } while (0)

/* A node with synced entries of its own and of a peer, and an unwritten commit that holds a peer block. */
static int setup(void **state)
{
    struct peer_fixture *s = peer_fixture_new();
    check_serves(s);
    assert_ok(send_block(s, s->good, 2, 0, 1));
    struct node *n = s->w.node;
    struct buffer block = { 0 };
    struct block_writer writer;
    block_begin(&writer, &block,
                &(struct block_header){ .kind = BLOCK_DELTA, .replica = peer_id(2), .incarnation_id = 7, .from = 1 });
    block_end(&writer, 2);
    assert_ok(buffer_end(&block));
    struct shared *frame = frame_new(FRAME_BLOCK, buffer_view(&block));
    assert_non_null(frame);
    const struct event event = { .kind = EVENT_LINK_BYTES,
                                 .as.link = { .link = s->good->id, .bytes = bytes_of(frame->ptr, frame->len) } };
    assert_ok(mock_step(&s->w, event));
    shared_drop(frame);
    buffer_release(&block);
    assert_int_equal(n->commit_queue->count, 1);
    assert_null(node_check(n));
    *state = s;
    return 0;
}

static int teardown(void **state)
{
    peer_fixture_free(*state);
    return 0;
}

static struct node *node_of(void **state)
{
    return ((struct peer_fixture *)*state)->w.node;
}

static void test_corrupt_commits_are_caught(void **state)
{
    struct node *n = node_of(state);
    struct commit_progress *c = &n->commits;
    struct commit *pending = commit_at(n->commit_queue, 0);
    EXPECT_CAUGHT(n, c->synced, c->appended, "published <= written");
    EXPECT_CAUGHT(n, c->written, c->appended + 1, "written <= appended");
    EXPECT_CAUGHT(n, n->commit_queue->count, 0, "has a commit");
    EXPECT_CAUGHT(n, pending->number, c->appended + 1, "without a gap");
    EXPECT_CAUGHT(n, pending->seq_from, 0, "follow the durable ones");
    EXPECT_CAUGHT(n, n->own_seq, 9, "durable or in a commit");
    EXPECT_CAUGHT(n, pending->incoming.items[0].raised_known, true, "merged after it is written");
    EXPECT_CAUGHT(n, pending->incoming.items[0].replica, n->own, "never hold this node's");
    EXPECT_CAUGHT(n, n->staging->blocks.bytes, 1, "right size");
    n->snapshots->after = c->appended;
    EXPECT_CAUGHT(n, n->snapshots->stage, SNAPSHOT_RUNNING, "snapshot");
}

static void test_corrupt_replicas_are_caught(void **state)
{
    struct node *n = node_of(state);
    struct replica_sync *peer = &n->syncs[link_replica(n, n->links[0])];
    EXPECT_CAUGHT(n, n->own, REPLICA_NONE, "has a replica id");
    EXPECT_CAUGHT(n, peer->accepted, 0, "only accepted blocks");
    EXPECT_CAUGHT(n, peer->backlog.top, 2, "backlog");
    EXPECT_CAUGHT(n, peer->reassignment_due, true, "pending reassignment");
    EXPECT_CAUGHT(n, peer->vote.append, 1, "vote");
    replicas_raise_known(n->replicas, n->own, n->own_seq + 1, n->incarnation_id);
    expect_violation(n, "only published entries of this node");
    replicas_set_unclaimed(n->replicas, n->own, 9);
    expect_violation(n, "no hole");
}

static void test_corrupt_frame_cache_is_caught(void **state)
{
    struct node *n = node_of(state);
    struct shared *frame = frame_new(FRAME_BLOCK, bytes_of_text("entries"));
    assert_non_null(frame);
    struct cached_frame *cached = frame_cache_add(n->frame_cache, frame, 0, n->own_seq, false);
    EXPECT_CAUGHT(n, cached->to, n->own_seq + 1, "cached frames");
    EXPECT_CAUGHT(n, n->frame_cache->count, FRAME_CACHE_FRAMES_MAX + 1, "bounded");
    EXPECT_CAUGHT(n, n->frame_cache->bytes, 0, "right size");
}

static void test_corrupt_links_are_caught(void **state)
{
    struct node *n = node_of(state);
    struct peer_link *l = n->links[0];
    EXPECT_CAUGHT(n, l->dialled, true, "odd ids");
    EXPECT_CAUGHT(n, l->member, MEMBER_NONE, "has a member");
    EXPECT_CAUGHT(n, n->members.members[l->member].link, 0, "one established link");
    EXPECT_CAUGHT(n, l->scheduler.scan_own_to, n->own_seq + 1, "full sync");
    l->stage = LINK_CLOSING;
    EXPECT_CAUGHT(n, l->scheduler.serving.count, 1, "only established links");
}

static void test_stale_client_state_is_caught(void **state)
{
    struct node *n = node_of(state);
    EXPECT_CAUGHT(n, n->journal_full, true, "refuses writes");
    EXPECT_CAUGHT(n, n->fenced, true, "refuses writes");
    EXPECT_CAUGHT(n, n->stopping, true, "refuses writes");
    atomic_store((atomic_bool *)node_loading_flag(n), !initial_sync_blocks(n));
    expect_violation(n, "initial sync");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_corrupt_commits_are_caught, setup, teardown),
        cmocka_unit_test_setup_teardown(test_corrupt_replicas_are_caught, setup, teardown),
        cmocka_unit_test_setup_teardown(test_corrupt_frame_cache_is_caught, setup, teardown),
        cmocka_unit_test_setup_teardown(test_corrupt_links_are_caught, setup, teardown),
        cmocka_unit_test_setup_teardown(test_stale_client_state_is_caught, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
