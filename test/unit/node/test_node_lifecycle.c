/* SPDX-License-Identifier: Apache-2.0 */
/* Node lifecycle: options, self-detection, snapshots, journal recovery, and failure detection while the disk is
 * stalled. */
#include "test/unit/node/protocol_fixture.h"

#include "journal/journal.h"
#include "keyspace/change.h"
#include "node/records.h"
#include "node/replication/gossip.h"
#include "node/snapshots.h"
#include "sim/shorthands.h"

static void test_invalid_options_are_rejected(void **state)
{
    (void)state;
    static char long_cluster[CLUSTER_BYTES_MAX + 2];
    static const char *const no_address = "nowhere";
    struct mock_env w = { .now_ms = 0 };
    struct node_options good = mock_options(&w, NODE_UNDER_TEST, NULL, 1), bad[11];
    memset(long_cluster, 'c', sizeof long_cluster - 1);
    for (size_t i = 0; i < 11; i++) bad[i] = good;
    bad[0].name = no_address;
    bad[1].cluster = "";
    bad[2].cluster = long_cluster;
    bad[3].heartbeat_ms = 0;
    bad[4].peer_timeout_ms = good.heartbeat_ms;
    bad[5].backoff_ms_min = 0;
    bad[6].backoff_ms_max = good.backoff_ms_min - 1;
    bad[7].incarnation_id = 0;
    bad[8].replica = (struct id128){ { 0 } };
    bad[9].stats = NULL;
    bad[10].seeds = &no_address;
    bad[10].seeds_count = 1;
    for (size_t i = 0; i < 11; i++) assert_err(node_new(&bad[i], &w.node), ERR_INVALID);
    assert_null(w.node);
    good.heartbeat_ms = 100; /* the probe timeout is capped at one heartbeat */
    assert_ok(node_new(&good, &w.node));
    assert_int_equal(w.node->members.ask_wait_ms, 100);
    node_free(w.node);
}

/* --- Addresses that resolve to the node itself --- */

/* Completes a dial whose other end turns out to be this node. */
static void connect_to_self(struct mock_env *w, struct mock_link *l)
{
    struct hello hello = peer_hello(NODE_UNDER_TEST, 1);
    hello.incarnation_id = w->node->incarnation_id;
    assert_ok(mock_event(w, (struct event){ .kind = EVENT_LINK_UP, .as.link.link = l->id }));
    assert_ok(mock_send_hello(w, l, &hello));
    assert_true(is_closed(l));
}

static struct mock_link *dialled_link(struct mock_env *w)
{
    for (uint32_t i = 0; i < w->links_count; i++) {
        if (w->links[i].id % 2 == 1) return &w->links[i];
    }
    return NULL;
}

static void test_an_address_of_its_own_is_not_dialled_again(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_SEED, .as.seed.address = "alias:1" }));
    assert_int_equal(s->w.dials, 1);
    connect_to_self(&s->w, dialled_link(&s->w));
    assert_ok(mock_run_ms(&s->w, 2000));
    assert_int_equal(s->w.dials, 1);
    assert_int_equal(s->w.notices[NOTICE_RETRY], 0); /* no warning for the operator */
    assert_int_equal(s->w.node->members.members_count, 1);
    peer_fixture_free(s);
}

/* The name may resolve to several nodes, so the next attempt may reach another. */
static void test_a_configured_peer_that_is_itself_is_tried_again(void **state)
{
    (void)state;
    struct mock_env w = { .now_ms = 0 };
    assert_ok(mock_start(&w, NODE_UNDER_TEST, "cluster:1", 1));
    assert_int_equal(w.dials, 1);
    connect_to_self(&w, dialled_link(&w));
    assert_ok(mock_run_ms(&w, 2000));
    assert_true(w.dials > 1);
    assert_int_equal(w.notices[NOTICE_RETRY], 0);
    mock_end(&w);
}

static void test_renamed_node_does_not_list_itself_as_a_peer(void **state)
{
    (void)state;
    struct mock_env before = { .now_ms = 0 }, w = { .now_ms = 0 };
    struct mock_link *l;
    struct record records[IDENTITY_RECORDS_MAX];
    uint32_t count;
    assert_ok(mock_start(&before, "old:1", NULL, 1));
    assert_ok(mock_connect_peer(&before, NODE_UNDER_TEST, 2, &l));
    assert_ok(mock_connect_peer(&before, "other:1", 3, &l));
    records_identity(before.node, records, &count, true);
    struct node_options options = mock_options(&w, NODE_UNDER_TEST, NULL, 9);
    assert_ok(node_new(&options, &w.node));
    for (uint32_t i = 0; i < count; i++) {
        assert_ok(node_recover(w.node, records[i].kind, bytes_of(records[i].bytes->ptr, records[i].bytes->len)));
        shared_drop(records[i].bytes);
    }
    assert_ok(mock_begin(&w));
    assert_int_equal(w.node->members.members_count, 1);
    assert_string_equal(w.node->members.members[0].name, "other:1");
    struct id128 same = peer_id(1);
    assert_true(id128_equal(replicas_id(w.node->replicas, w.node->own), &same));
    mock_end(&before);
    mock_end(&w);
}

/* --- Snapshots --- */

/* Runs one step. Returns the number of actions of this kind, and the segment of the last one. */
static uint32_t count_actions(struct mock_env *w, struct event event, enum action_kind kind, uint64_t *ret_segment)
{
    struct actions actions = { 0 };
    uint32_t count = 0;
    event.now_ms = w->now_ms;
    event.wall_ms = 1700000000000u;
    assert_ok(node_step(w->node, &event, &actions));
    for (uint32_t i = 0; i < actions.count; i++) {
        if (actions.items[i].kind != kind) continue;
        *ret_segment = actions.items[i].as.append.segment;
        count++;
    }
    actions_release(&actions);
    return count;
}

static struct event journal_event(uint64_t bytes, uint64_t snapshot_bytes, bool full)
{
    struct event event = { .kind = EVENT_JOURNAL };
    event.as.journal.bytes = bytes;
    event.as.journal.snapshot_bytes = snapshot_bytes;
    event.as.journal.full = full;
    return event;
}

static void test_failed_snapshot_is_retried_at_the_same_segment(void **state)
{
    (void)state;
    struct mock_env w = { .now_ms = 0 };
    uint64_t segment = 0;
    const struct event large = journal_event(SNAPSHOT_BYTES_DEFAULT, 0, false);
    const struct event failed = { .kind = EVENT_SNAPSHOT, .as.snapshot.result = ERR_FULL };
    assert_ok(mock_start(&w, NODE_UNDER_TEST, NULL, 1));
    assert_int_equal(count_actions(&w, journal_event(SNAPSHOT_BYTES_DEFAULT - 1, 0, false), ACTION_ROTATE, &segment),
                     0);
    assert_int_equal(count_actions(&w, large, ACTION_ROTATE, &segment), 1);
    const struct event rotated = { .kind = EVENT_ROTATED, .as.rotated.segment = 7 };
    assert_int_equal(count_actions(&w, rotated, ACTION_SNAPSHOT, &segment), 1);
    assert_int_equal(segment, 7);
    assert_int_equal(count_actions(&w, failed, ACTION_NOTICE, &segment), 1);
    assert_int_equal(count_actions(&w, large, ACTION_SNAPSHOT, &segment), 0); /* not at once */
    w.now_ms += 10000;
    segment = 0;
    assert_int_equal(count_actions(&w, large, ACTION_SNAPSHOT, &segment), 1);
    assert_int_equal(segment, 7); /* another rotation would waste a segment */
    mock_end(&w);
}

/* After a large snapshot the journal may grow to twice its size; a full disk has no room for another segment. */
static void test_no_snapshot_starts_if_the_journal_is_small_or_the_disk_full(void **state)
{
    (void)state;
    struct mock_env w = { .now_ms = 0 };
    uint64_t segment, snapshot = SNAPSHOT_BYTES_DEFAULT;
    assert_ok(mock_start(&w, NODE_UNDER_TEST, NULL, 1));
    assert_int_equal(count_actions(&w, journal_event(2 * snapshot - 1, snapshot, false), ACTION_ROTATE, &segment), 0);
    assert_int_equal(count_actions(&w, journal_event(2 * snapshot, snapshot, true), ACTION_ROTATE, &segment), 0);
    assert_int_equal(count_actions(&w, journal_event(2 * snapshot, snapshot, false), ACTION_ROTATE, &segment), 1);
    mock_end(&w);
}

static uint32_t count_after_save(struct mock_env *w, enum action_kind kind)
{
    const struct event save = { .kind = EVENT_ADMIN_REQUEST, .as.admin.kind = ADMIN_SNAPSHOT };
    return count_actions(w, save, kind, &(uint64_t){ 0 });
}

/* Ends the running snapshot, and expects a single reply. */
static void expect_saved(struct mock_env *w, enum err outcome, enum admin_result result)
{
    struct actions actions = { 0 };
    uint32_t replies = 0;
    const struct event ended = {
        .now_ms = w->now_ms, .wall_ms = 1700000000000u, .kind = EVENT_SNAPSHOT, .as.snapshot.result = outcome
    };
    assert_ok(node_step(w->node, &ended, &actions));
    for (const struct action *a = actions.items; a < actions.items + actions.count; a++) {
        if (a->kind != ACTION_ADMIN_REPLY) continue;
        assert_int_equal(a->as.admin_reply.result, result);
        replies++;
    }
    actions_release(&actions);
    assert_int_equal(replies, 1);
}

static void begin_snapshot(struct mock_env *w, uint64_t segment)
{
    const struct event rotated = { .kind = EVENT_ROTATED, .as.rotated.segment = segment };
    assert_int_equal(count_actions(w, rotated, ACTION_SNAPSHOT, &segment), 1);
}

static void test_save_during_a_snapshot_waits_for_the_next(void **state)
{
    (void)state;
    struct mock_env w = { .now_ms = 0 };
    assert_ok(mock_start(&w, NODE_UNDER_TEST, NULL, 1));
    assert_int_equal(count_after_save(&w, ACTION_ROTATE), 1);
    assert_int_equal(count_after_save(&w, ACTION_ROTATE), 0);
    assert_true(node_awaits_snapshot(w.node));
    begin_snapshot(&w, 7);
    expect_saved(&w, ERR_OK, ADMIN_RESULT_DONE);
    assert_true(node_awaits_snapshot(w.node));
    assert_int_equal(count_actions(&w, (struct event){ .kind = EVENT_STOP }, ACTION_ADMIN_REPLY, &(uint64_t){ 0 }), 1);
    mock_end(&w);
}

static void test_save_reports_a_full_disk_and_files_that_remain(void **state)
{
    (void)state;
    struct mock_env w = { .now_ms = 0 };
    uint64_t segment = 0;
    assert_ok(mock_start(&w, NODE_UNDER_TEST, NULL, 1));
    assert_int_equal(count_actions(&w, journal_event(0, 0, true), ACTION_ROTATE, &segment), 0);
    assert_int_equal(count_after_save(&w, ACTION_ADMIN_REPLY), 1);
    assert_int_equal(count_actions(&w, journal_event(0, 0, false), ACTION_ROTATE, &segment), 0);
    assert_int_equal(count_after_save(&w, ACTION_ROTATE), 1);
    begin_snapshot(&w, 7);
    expect_saved(&w, ERR_PARTIAL, ADMIN_RESULT_SNAPSHOT_FAILED);
    assert_int_equal(count_after_save(&w, ACTION_ROTATE), 1); /* at once, and at a new boundary */
    mock_end(&w);
}

/* --- Peers --- */

/* Runs one step with a stalled disk: appends and notices are recorded, and nothing completes. */
static void step_stalled(struct mock_env *w, struct event event)
{
    struct actions actions = { 0 };
    event.now_ms = w->now_ms;
    event.now_us = w->now_ms * 1000;
    assert_ok(node_step(w->node, &event, &actions));
    for (uint32_t i = 0; i < actions.count; i++) {
        if (actions.items[i].kind == ACTION_APPEND || actions.items[i].kind == ACTION_NOTICE)
            mock_execute(w, &actions.items[i]);
    }
    actions_release(&actions);
}

/* 3.9 MB of valid entries. */
static struct shared *huge_block(struct peer_fixture *s, uint64_t from)
{
    static const uint8_t name[NAME_BYTES_MAX];
    struct buffer body = { 0 };
    struct block_writer writer;
    struct block_header header = { .kind = BLOCK_DELTA, .replica = peer_id(2), .incarnation_id = 7, .from = from };
    block_begin(&writer, &body, &header);
    for (uint64_t seq = from + 1; body.len < FRAME_BODY_BYTES_MAX - 200000; seq++) {
        struct entry entry = { .seq = seq, .net = 1 };
        block_put(&writer, s->w.node->replicas, bytes_of(name, sizeof name), &entry);
    }
    block_end(&writer, writer.seq_max);
    struct shared *frame = frame_new(FRAME_BLOCK, buffer_view(&body));
    assert_non_null(frame);
    buffer_release(&body);
    return frame;
}

static void receive_huge_block(struct peer_fixture *s, uint64_t from)
{
    struct shared *frame = huge_block(s, from);
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link.link = s->good->id };
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    step_stalled(&s->w, event);
    shared_drop(frame);
}

/* With the disk stalled, backpressure stops reads from links, so the peer's silence is this node's own fault. */
static void test_failure_detection_pauses_under_backpressure(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_env *w = &s->w;
    for (uint64_t from = 0; node_takes_bytes(w->node);) {
        receive_huge_block(s, from);
        from = w->node->syncs[replicas_count(w->node->replicas) - 1].accepted;
    }
    assert_int_equal(node_intake(w->node), INTAKE_NONE);
    for (int i = 0; i < 100; i++) {
        w->now_ms += 100;
        step_stalled(w, (struct event){ .kind = EVENT_TICK });
    }
    assert_int_equal(w->node->members.members[0].state, MEMBER_ALIVE);
    assert_int_equal(w->notices[NOTICE_PEER_DOWN], 0);
    while (w->done < w->appended) {
        w->done++;
        step_stalled(w, (struct event){ .kind = EVENT_SYNCED, .as.done.append = w->done });
    }
    assert_true(node_takes_bytes(w->node)); /* failure detection resumes */
    for (int i = 0; i < 100; i++) {
        w->now_ms += 100;
        step_stalled(w, (struct event){ .kind = EVENT_TICK });
    }
    assert_int_equal(w->node->members.members[0].state, MEMBER_DOWN);
    peer_fixture_free(s);
}

static void test_links_pause_for_a_full_commit_but_not_for_a_stalled_disk(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_env *w = &s->w;
    receive_huge_block(s, 0);
    assert_int_equal(node_intake(w->node), INTAKE_ALL); /* a commit has taken it */
    receive_huge_block(s, w->node->syncs[replicas_count(w->node->replicas) - 1].accepted);
    assert_int_equal(node_intake(w->node), INTAKE_ONE_READ);
    w->now_ms += w->node->members.peer_timeout_ms / 4;
    step_stalled(w, (struct event){ .kind = EVENT_TICK });
    assert_int_equal(node_intake(w->node), INTAKE_ALL);
    peer_fixture_free(s);
}

/* Delivers `step` bytes of the frame per second. Returns false once the peer is marked down. */
static bool stays_alive(struct peer_fixture *s, const struct shared *frame, size_t *at, size_t step, uint32_t seconds)
{
    for (uint32_t i = 0; i < seconds; i++) {
        assert_true(*at + step < frame->len);
        if (s->good->id == 0 || s->good->closing) return false;
        assert_ok(mock_bytes(&s->w, s->good, bytes_of(frame->ptr + *at, step)));
        *at += step;
        assert_ok(mock_run_ms(&s->w, 1000));
    }
    return s->w.node->members.members[0].state == MEMBER_ALIVE;
}

/* On a slow link one frame takes half a minute, and the peer's heartbeats queue behind it. A trickle of bytes must not
 * count as liveness, though: it could last for years before the frame completes and proves invalid. */
static void test_progress_on_a_long_frame_counts_as_liveness(void **state)
{
    (void)state;
    static uint8_t body[40000];
    struct peer_fixture *s = peer_fixture_new();
    struct shared *frame = frame_new(FRAME_BLOCK, bytes_of(body, sizeof body));
    assert_non_null(frame);
    size_t at = 0;
    assert_true(stays_alive(s, frame, &at, 1000, 30));
    assert_int_equal(s->w.notices[NOTICE_PEER_DOWN], 0);
    assert_false(stays_alive(s, frame, &at, 10, 10));
    assert_int_equal(s->w.notices[NOTICE_PEER_DOWN], 1);
    shared_drop(frame);
    peer_fixture_free(s);
}

/* Found by fuzz_events. No peer can hold more of the current incarnation than this node's disk. If one reports that
 * during a commit, the node reassigns the whole incarnation and continues. */
static void test_peer_ahead_of_the_own_disk_causes_a_safe_reassignment(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_env *w = &s->w;
    struct buffer body = { 0 };
    struct incarnation_history history = { 0 };
    struct history_item item = { .replica = *replicas_id(w->node->replicas, w->node->own), .known = 99 };
    assert_ok(count_one(w, "ours"));
    struct keyspace *k = node_keyspace(w->node);
    struct bytes name = bytes_of_text("ours");
    struct read_result reading;
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading));
    step_stalled(w, (struct event){ .kind = EVENT_DIRTY });
    assert_ok(incarnations_extend(&history, 0, w->node->incarnation_id));
    history_item_put(&body, &item, &history);
    struct shared *frame = frame_new(FRAME_HISTORY, buffer_view(&body));
    assert_non_null(frame);
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link.link = s->good->id };
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    step_stalled(w, event);
    shared_drop(frame);
    incarnations_release(&history);
    buffer_release(&body);
    assert_ok(mock_run_ms(w, 100));
    assert_int_equal(w->notices[NOTICE_ROLLBACK], 1);
    assert_int_equal(value(s, "ours"), 2);
    assert_ok(mock_connect_peer(w, "good:1", 2, &s->good));
    s->counted = 2;
    check_serves(s); /* under the new id, with unused seqs */
    peer_fixture_free(s);
}

/* With two lists of 50,500 baselines and 117,600 parts, the entry fits an incoming frame but could not be forwarded in
 * one. */
static void test_an_entry_that_fills_a_frame_ends_its_link(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    const uint32_t count = 50500;
    struct replicas *many;
    struct replica_baseline *baselines = calloc(count, sizeof *baselines);
    assert_non_null(baselines);
    assert_ok(replicas_new(&many));
    for (uint32_t i = 0; i < count; i++) {
        struct id128 id = { { 0xbb } };
        memcpy(id.bytes + 1, &i, sizeof i);
        assert_ok(replicas_intern(many, &id, &baselines[i].replica));
        baselines[i].baseline = (struct baseline){ UINT64_MAX / 2, NET_MAX };
    }
    struct buffer body = { 0 };
    struct block_writer writer;
    struct block_header header = { .kind = BLOCK_DELTA, .replica = peer_id(3), .incarnation_id = 7 };
    struct extras extras = { .add_seq = 1, .baselines = { .items = baselines, .count = count } };
    extras.legacy = (struct legacy_ttl){ .set = { 1, baselines[0].replica }, .at_ms = 1, .observed = extras.baselines };
    extras.parts = (struct part_list){ calloc(117600, sizeof(struct part)), 117600 };
    assert_non_null(extras.parts.items);
    for (uint32_t i = 0; i < extras.parts.count; i++) extras.parts.items[i] = (struct part){ .seq = 1, .net = NET_MAX };
    struct entry entry = { .seq = 1, .net = 5, .extras = &extras };
    block_begin(&writer, &body, &header);
    block_put(&writer, many, bytes_of_text("theirs"), &entry);
    block_end(&writer, 1);
    assert_in_range(body.len, PEER_ENTRY_BYTES_MAX + 1, FRAME_BODY_BYTES_MAX);
    free(extras.parts.items);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_BLOCK, &body));
    assert_true(is_closed(l));
    assert_int_equal(value(s, "theirs"), 0);
    free(baselines);
    replicas_free(many);
    check_serves(s);
    peer_fixture_free(s);
}

/* A digest can name more replicas than the table holds. The link closes, and the entries that fitted are harmless. */
static void test_a_digest_of_too_many_replicas_ends_its_link(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct buffer body = { 0 };
    digest_begin(&body, false);
    for (uint32_t i = 0; i <= REPLICAS_MAX; i++) {
        struct id128 id = { { 0xdd } };
        memcpy(id.bytes + 1, &i, sizeof i);
        digest_item(&body, id, 0, 0);
        if (i != REPLICAS_MAX / 2) continue; /* they do not fit in one frame */
        assert_ok(mock_send_buffer(&s->w, l, FRAME_DIGEST, &body));
        assert_false(is_closed(l));
        digest_begin(&body, false);
    }
    assert_ok(mock_send_buffer(&s->w, l, FRAME_DIGEST, &body));
    assert_true(is_closed(l));
    assert_string_equal(s->w.last[NOTICE_LINK_BROKEN].detail, "too many replicas");
    check_serves(s);
    peer_fixture_free(s);
}

/* --- The view for workers --- */

static enum err build_view(void *context)
{
    struct peer_fixture *s = context;
    const struct view *view = NULL;
    enum err err = node_view(s->w.node, s->w.now_ms, &view);
    if (err == ERR_OK) assert_int_equal(view->members_count, 2);
    view_drop(view); /* accepts NULL */
    return err;
}

static void test_view_reports_allocation_failure(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    assert_int_equal(each_allocation_fails(build_view, s), 5);
    peer_fixture_free(s);
}

/* --- Journal recovery --- */

static enum err recover_own(struct node *n, uint64_t from, uint64_t to)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    struct block_header header = { .kind = BLOCK_DELTA, .replica = peer_id(1), .incarnation_id = 7, .from = from };
    struct entry entry = { .seq = to, .net = 1 };
    block_begin(&writer, &body, &header);
    block_put(&writer, n->replicas, bytes_of_text("ours"), &entry);
    block_end(&writer, to);
    enum err err = node_recover(n, RECORD_OWN, buffer_view(&body));
    buffer_release(&body);
    return err;
}

/* Starts `before`, and creates `w` to recover its records. */
static void successor_new(struct mock_env *before, struct mock_env *w)
{
    assert_ok(mock_start(before, NODE_UNDER_TEST, NULL, 1));
    const struct node_options options = mock_options(w, NODE_UNDER_TEST, NULL, 9);
    assert_ok(node_new(&options, &w->node));
}

static void successor_identify(const struct mock_env *before, struct mock_env *w)
{
    struct record records[IDENTITY_RECORDS_MAX];
    uint32_t count;
    records_identity(before->node, records, &count, false);
    for (uint32_t i = 0; i < count; i++) {
        assert_ok(node_recover(w->node, records[i].kind, bytes_of(records[i].bytes->ptr, records[i].bytes->len)));
        shared_drop(records[i].bytes);
    }
}

/* Found by fuzz_recovery: the node would have reused a seq. */
static void test_gap_in_own_entries_is_corruption(void **state)
{
    (void)state;
    static const struct {
        uint64_t from, to;
        enum err expected;
    } second[] = { { 1, 2, ERR_OK }, { 5, 6, ERR_CORRUPT }, { 1, UINT64_MAX, ERR_CORRUPT } };
    for (size_t i = 0; i < sizeof second / sizeof *second; i++) {
        struct mock_env before = { .now_ms = 0 }, w = { .now_ms = 0 };
        successor_new(&before, &w);
        assert_err(recover_own(w.node, 0, 1), ERR_CORRUPT); /* the identity must come first */
        successor_identify(&before, &w);
        assert_ok(recover_own(w.node, 0, 1));
        assert_ok(recover_own(w.node, second[i].from, second[i].to));
        assert_err(mock_begin(&w), second[i].expected);
        mock_end(&before);
        mock_end(&w);
    }
}

/* If the own history is ahead of the own entries, the next incarnation would start before the previous one. */
static void test_own_history_ahead_of_the_entries_is_corruption(void **state)
{
    (void)state;
    for (uint64_t start = 0; start < 2; start++) {
        struct mock_env before = { .now_ms = 0 }, w = { .now_ms = 0 };
        struct buffer body = { 0 };
        struct incarnation_history history = { 0 };
        const struct history_item item = { .replica = peer_id(1) };
        successor_new(&before, &w);
        successor_identify(&before, &w);
        assert_ok(incarnations_extend(&history, start, 5));
        history_item_put(&body, &item, &history);
        assert_ok(node_recover(w.node, RECORD_HISTORIES, buffer_view(&body)));
        assert_err(mock_begin(&w), start > 0 ? ERR_CORRUPT : ERR_OK);
        incarnations_release(&history);
        buffer_release(&body);
        mock_end(&before);
        mock_end(&w);
    }
}

/* A small snapshot that is mostly metadata is a poor predictor of the number of keys. */
static void test_snapshot_size_hint_ends_with_recovery(void **state)
{
    (void)state;
    uint64_t bytes[2];
    for (uint32_t has_hint = 0; has_hint < 2; has_hint++) {
        struct mock_env before = { .now_ms = 0 }, w = { .now_ms = 0 };
        successor_new(&before, &w);
        const uint8_t ahead[8] = { 0, 32 }; /* 8 KiB */
        if (has_hint) assert_ok(node_recover(w.node, JOURNAL_SIZE_HINT, bytes_of(ahead, sizeof ahead)));
        successor_identify(&before, &w);
        assert_ok(recover_own(w.node, 0, 1));
        assert_ok(mock_begin(&w));
        struct keyspace *k = node_keyspace(w.node);
        for (uint32_t i = 0; i < 20000; i++) {
            char text[16];
            const struct bytes name = bytes_of(text, (size_t)snprintf(text, sizeof text, "%u", i));
            struct read_result reading;
            assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading));
        }
        bytes[has_hint] = keyspace_bytes(k);
        mock_end(&before);
        mock_end(&w);
    }
    assert_int_equal(bytes[1], bytes[0]);
}

/* --- Expiry --- */

static void recover_entry(struct node *n, uint8_t kind, uint8_t replica, const struct entry *entry)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    struct block_header header = { .kind = BLOCK_DELTA, .replica = peer_id(replica), .incarnation_id = 7 };
    block_begin(&writer, &body, &header);
    block_put(&writer, n->replicas, bytes_of_text("a"), entry);
    block_end(&writer, entry->seq);
    assert_ok(node_recover(n, kind, buffer_view(&body)));
    buffer_release(&body);
}

/* The key expired while the node was down, so garbage collection rewrites the own entry right after the start. */
static void test_no_seq_is_assigned_before_the_incarnation_is_durable(void **state)
{
    (void)state;
    struct mock_env before = { .now_ms = 0 }, w = { .now_ms = 0 };
    struct record records[IDENTITY_RECORDS_MAX];
    uint32_t count;
    assert_ok(mock_start(&before, NODE_UNDER_TEST, NULL, 1));
    records_identity(before.node, records, &count, false);
    struct node_options options = mock_options(&w, NODE_UNDER_TEST, NULL, 9);
    options.gc_enabled = true;
    assert_ok(node_new(&options, &w.node));
    for (uint32_t k = 0; k < count; k++) {
        assert_ok(node_recover(w.node, records[k].kind, bytes_of(records[k].bytes->ptr, records[k].bytes->len)));
        shared_drop(records[k].bytes);
    }
    const generation_id g = generation_make(1000, ORIGIN_WITHOUT_TTL);
    struct extras expired = { .add_seq = 1, .ttls.current = { g, 1001, 2 } };
    recover_entry(w.node, RECORD_OWN, 1, &(struct entry){ .seq = 1, .extras = &expired, .net = 1, .generation = g });
    assert_ok(mock_begin(&w));
    assert_ok(mock_run_ms(&w, 1000));
    assert_int_equal(w.append_of[RECORD_INCARNATION], 1);
    assert_int_equal(w.append_of[RECORD_OWN], 2);
    assert_int_equal(w.node->own_seq, 2);
    mock_end(&before);
    mock_end(&w);
}

static void test_mass_expiry_is_spread_over_several_steps(void **state)
{
    (void)state;
    struct mock_env w = { .now_ms = 0 };
    assert_ok(mock_start(&w, NODE_UNDER_TEST, NULL, 1));
    struct keyspace *k = node_keyspace(w.node);
    const struct change set = { .kind = CHANGE_SET, .ttl = TTL_CHANGE_AT, .at_ms = keyspace_clock_ms(k) + 2000 };
    for (uint32_t i = 0; i < 20000; i++) {
        char text[16];
        const struct bytes name = bytes_of(text, (size_t)snprintf(text, sizeof text, "%u", i));
        struct changed changed;
        assert_ok(keyspace_change(k, keyspace_hash(k, name), name, &set, &changed));
    }
    assert_ok(mock_run_ms(&w, 1900));
    w.now_ms += 200;
    uint32_t steps = 0;
    do {
        assert_ok(mock_step(&w, (struct event){ .kind = EVENT_TICK }));
        steps++;
        uint64_t before, after;
        before = keyspace_count_keys(k, ALL_DATABASES).expired;
        assert_ok(mock_step(&w, (struct event){ .kind = EVENT_DIRTY }));
        after = keyspace_count_keys(k, ALL_DATABASES).expired;
        assert_true(after - before < BULK_SLICE_CELLS_DEFAULT); /* counting expires a few, but a message no slice */
    } while (node_wake_at_ms(w.node) == w.now_ms);
    assert_in_range(steps, 4, 20000 / BULK_SLICE_CELLS_DEFAULT + 1);
    assert_int_equal(keyspace_count(k), 0);
    mock_end(&w);
}

/* --- Two links with one peer --- */

/* The peer has moved to a new replica id. Its earlier hello arrives late, on a link that it has since closed. */
static void test_hello_on_a_superseded_link_does_not_change_the_replica_id(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *late;
    struct hello now = peer_hello("z:1", 7), before = now;
    before.replica = peer_id(6);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_SEED, .as.seed.address = "z:1" }));
    struct mock_link *l = dialled_link(&s->w);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_LINK_UP, .as.link.link = l->id }));
    assert_ok(mock_send_hello(&s->w, l, &now));
    assert_ok(mock_accept(&s->w, &late));
    assert_ok(mock_send_hello(&s->w, late, &before));
    assert_true(is_closed(late) && !is_closed(l));
    const struct membership *m = &s->w.node->members;
    assert_true(id128_equal(&m->members[membership_find(m, now.node)].replica, &now.replica));
    peer_fixture_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_invalid_options_are_rejected),
        cmocka_unit_test(test_an_address_of_its_own_is_not_dialled_again),
        cmocka_unit_test(test_hello_on_a_superseded_link_does_not_change_the_replica_id),
        cmocka_unit_test(test_a_configured_peer_that_is_itself_is_tried_again),
        cmocka_unit_test(test_renamed_node_does_not_list_itself_as_a_peer),
        cmocka_unit_test(test_failed_snapshot_is_retried_at_the_same_segment),
        cmocka_unit_test(test_no_snapshot_starts_if_the_journal_is_small_or_the_disk_full),
        cmocka_unit_test(test_save_during_a_snapshot_waits_for_the_next),
        cmocka_unit_test(test_save_reports_a_full_disk_and_files_that_remain),
        cmocka_unit_test(test_failure_detection_pauses_under_backpressure),
        cmocka_unit_test(test_links_pause_for_a_full_commit_but_not_for_a_stalled_disk),
        cmocka_unit_test(test_progress_on_a_long_frame_counts_as_liveness),
        cmocka_unit_test(test_peer_ahead_of_the_own_disk_causes_a_safe_reassignment),
        cmocka_unit_test(test_an_entry_that_fills_a_frame_ends_its_link),
        cmocka_unit_test(test_a_digest_of_too_many_replicas_ends_its_link),
        cmocka_unit_test(test_view_reports_allocation_failure),
        cmocka_unit_test(test_gap_in_own_entries_is_corruption),
        cmocka_unit_test(test_own_history_ahead_of_the_entries_is_corruption),
        cmocka_unit_test(test_snapshot_size_hint_ends_with_recovery),
        cmocka_unit_test(test_no_seq_is_assigned_before_the_incarnation_is_durable),
        cmocka_unit_test(test_mass_expiry_is_spread_over_several_steps),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
