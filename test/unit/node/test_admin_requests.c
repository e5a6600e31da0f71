/* SPDX-License-Identifier: Apache-2.0 */
/* The forget and leave requests, and member gossip, with scripted peers. */
#include "node/peers/admin_requests.h"
#include "sim/shorthands.h"
#include "test/unit/node/protocol_fixture.h"

/* Answers every ping that the node has sent on the link. */
static enum err answer_pings(struct mock_env *w, struct mock_link *l)
{
    struct frame frame;
    enum err err = ERR_OK;
    while (err == ERR_OK && mock_receive(l, FRAME_PING, &frame)) {
        uint8_t token[8];
        memcpy(token, frame.body.ptr, sizeof token);
        err = mock_send(w, l, FRAME_PONG, bytes_of(token, sizeof token));
    }
    return err;
}

static void send_request(struct peer_fixture *s, enum admin_request_kind kind, const char *name, uint64_t ticket)
{
    struct event event = { .kind = EVENT_ADMIN_REQUEST };
    event.as.admin.kind = kind;
    event.as.admin.ticket = ticket;
    event.as.admin.name = bytes_of_text(name);
    assert_ok(mock_event(&s->w, event));
}

static void expect_result(struct peer_fixture *s, uint64_t ticket, enum admin_result result)
{
    assert_int_equal(s->w.request.as.admin_reply.ticket, ticket);
    assert_string_equal(admin_result_text(s->w.request.as.admin_reply.result), admin_result_text(result));
}

static const struct member *member_of(struct peer_fixture *s, const char *name)
{
    const struct membership *m = &s->w.node->members;
    uint32_t index = membership_find(m, bytes_of_text(name));
    assert_int_not_equal(index, MEMBER_NONE);
    return &m->members[index];
}

/* Advances time while the good peer keeps sending heartbeats. */
static void pass_ms(struct peer_fixture *s, uint64_t ms)
{
    for (uint64_t end = s->w.now_ms + ms; s->w.now_ms < end;) {
        uint64_t left = end - s->w.now_ms;
        assert_ok(mock_run_ms(&s->w, left < 500 ? left : 500));
        assert_ok(mock_ping(&s->w, s->good));
    }
}

/* Finds the last gossip about `name` among the link's unread frames. Returns false if there is none. */
static bool was_gossiped(struct mock_link *l, const char *name, struct member_item *ret_item)
{
    struct frame frame;
    bool found = false;
    while (mock_receive(l, FRAME_MEMBERS, &frame)) {
        struct member_item item;
        struct reader items = reader_of(frame.body);
        while (member_next(&items, &item) == ERR_OK) {
            if (!bytes_equal(item.node, bytes_of_text(name))) continue;
            *ret_item = item;
            found = true;
        }
    }
    return found;
}

static uint32_t count_lists(struct mock_link *l)
{
    struct frame frame;
    uint32_t count = 0;
    while (mock_receive(l, FRAME_MEMBERS, &frame)) count++;
    return count;
}

/* --- forget --- */

static void test_forget_replies_once_it_is_durable(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    send_member_status(s, s->good, "x:1", 0, false);
    pass_ms(s, 10000);
    struct event event = { .kind = EVENT_ADMIN_REQUEST };
    event.as.admin.name = bytes_of_text("x:1");
    for (event.as.admin.ticket = 1; event.as.admin.ticket <= 3; event.as.admin.ticket++)
        assert_ok(mock_step(&s->w, event)); /* not synced yet */
    assert_int_equal(s->w.requests_done, 0);
    assert_int_equal(s->w.appended, s->w.done + 1);
    uint64_t records = s->w.records;
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    assert_int_equal(s->w.requests_done, 3);
    expect_result(s, 3, ADMIN_RESULT_DONE);
    assert_int_equal(s->w.records, records); /* one decision, one record */
    send_request(s, ADMIN_FORGET, "x:1", 9); /* repeating it succeeds and writes nothing */
    expect_result(s, 9, ADMIN_RESULT_DONE);
    assert_int_equal(s->w.records, records);
    struct member_item item;
    pass_ms(s, 200);
    assert_true(was_gossiped(s->good, "x:1", &item) && item.left && item.epoch == 0);
    peer_fixture_free(s);
}

static void test_forget_fails_on_a_full_disk(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    send_member_status(s, s->good, "x:1", 0, false);
    pass_ms(s, 10000);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_JOURNAL, .as.journal.full = true }));
    send_request(s, ADMIN_FORGET, "x:1", 1);
    expect_result(s, 1, ADMIN_RESULT_FULL);
    assert_int_equal(member_of(s, "x:1")->state, MEMBER_DOWN);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_JOURNAL }));
    send_request(s, ADMIN_FORGET, "x:1", 2);
    expect_result(s, 2, ADMIN_RESULT_DONE);
    peer_fixture_free(s);
}

static void test_stopping_node_fails_pending_requests(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    assert_ok(mock_send(&s->w, s->good, FRAME_DIGEST, bytes_of("\1", 1)));
    assert_ok(count_one(&s->w, "ours")); /* the good peer never confirms this */
    send_request(s, ADMIN_LEAVE, "", 1);
    send_request(s, ADMIN_LEAVE, "", 2);
    assert_int_equal(s->w.requests_done, 0);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_STOP }));
    assert_int_equal(s->w.requests_done, 2);
    expect_result(s, 2, ADMIN_RESULT_STOPPING);
    struct frame frame;
    assert_true(mock_receive(s->good, FRAME_GOODBYE, &frame));
    send_request(s, ADMIN_FORGET, "good:1", 3); /* too late */
    expect_result(s, 3, ADMIN_RESULT_STOPPING);
    send_request(s, ADMIN_LEAVE, "", 4);
    expect_result(s, 4, ADMIN_RESULT_STOPPING);
    peer_fixture_free(s);
}

/* --- leave --- */

/* The peer's version of this node's replica, with the incarnation that wrote it. */
static struct buffer own_digest(const struct node *n, uint64_t known, uint64_t durable, uint64_t incarnation_id)
{
    struct buffer body = { 0 };
    struct digest_item item = { .known = known, .durable = durable, .incarnation_id = incarnation_id };
    item.replica = *replicas_id(n->replicas, n->own);
    digest_begin(&body, true);
    digest_put(&body, &item);
    return body;
}

static enum err send_own_seq(struct mock_env *w, struct mock_link *l, uint64_t known, uint64_t durable,
                             uint64_t incarnation_id)
{
    struct buffer body = own_digest(w->node, known, durable, incarnation_id);
    return mock_send_buffer(w, l, FRAME_DIGEST, &body);
}

static void send_own_version(struct peer_fixture *s, struct mock_link *l, uint64_t known, uint64_t durable,
                             uint64_t incarnation_id)
{
    assert_ok(send_own_seq(&s->w, l, known, durable, incarnation_id));
}

/* The node's last write hands its drains over, so the leave ends only when the peer has that on disk too. */
static void confirm_handover(struct peer_fixture *s)
{
    const struct node *n = s->w.node;
    pass_ms(s, 100);
    assert_int_equal(n->leave, LEAVE_HANDED_OVER);
    assert_int_equal(s->w.requests_done, 0);
    send_own_version(s, s->good, n->own_seq, n->own_seq, n->incarnation_id);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_TICK }));
}

static void test_a_node_leaves_as_soon_as_one_peer_has_all_on_its_disk(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    send_member_status(s, s->good, NODE_UNDER_TEST, 5, true); /* its LEAVE frame must carry this epoch */
    assert_ok(count_one(&s->w, "ours"));
    send_request(s, ADMIN_LEAVE, "", 1);
    struct keyspace *k = node_keyspace(s->w.node);
    assert_err(keyspace_writes_refused(k), ERR_CLOSED);
    assert_ok(answer_pings(&s->w, s->good));
    send_own_version(s, s->good, 1, 0, s->w.node->incarnation_id); /* received, but not durable */
    pass_ms(s, 1000);
    assert_int_equal(s->w.requests_done, 0);
    send_own_version(s, s->good, 1, 1, s->w.node->incarnation_id);
    confirm_handover(s);
    expect_result(s, 1, ADMIN_RESULT_DONE);
    struct frame frame;
    uint32_t epoch = 0;
    assert_true(mock_receive(s->good, FRAME_LEAVE, &frame));
    assert_ok(leave_read(frame.body, &epoch));
    assert_int_equal(epoch, 5);
    assert_true(s->w.node->stopped);
    peer_fixture_free(s);
}

/* The transaction's writes would follow the handover and be lost with the node. */
static void test_a_node_does_not_leave_in_the_middle_of_a_transaction(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct keyspace *k = node_keyspace(s->w.node);
    keyspace_begin_work(k);
    send_request(s, ADMIN_LEAVE, "", 1);
    assert_ok(answer_pings(&s->w, s->good));
    pass_ms(s, 1000);
    assert_int_equal(s->w.requests_done, 0);
    assert_int_equal(s->w.node->leave, LEAVE_WANTED);
    keyspace_end_work(k);
    pass_ms(s, 1000);
    confirm_handover(s);
    assert_int_equal(s->w.requests_done, 1);
    expect_result(s, 1, ADMIN_RESULT_DONE);
    peer_fixture_free(s);
}

/* Sends an entry of the peer's current incarnation, with a value assigned by replica `by`. */
static void send_assignment(struct peer_fixture *s, struct mock_link *l, const struct id128 *by, uint64_t from)
{
    struct replicas *theirs;
    struct buffer body = { 0 };
    struct block_writer writer;
    struct extras x = { 0 };
    struct entry entry = { .seq = from + 1, .net = 1, .extras = &x };
    assert_ok(replicas_new(&theirs));
    assert_ok(replicas_intern(theirs, by, &x.assigned.timestamp.replica));
    x.assigned.timestamp.time = 5;
    const uint64_t incarnation_id = s->w.node->links[0]->incarnation_id;
    const struct block_header header = { .kind = BLOCK_DELTA,
                                         .replica = peer_id(2),
                                         .incarnation_id = incarnation_id,
                                         .prev_incarnation_id = from > 0 ? incarnation_id : 0,
                                         .from = from };
    block_begin(&writer, &body, &header);
    block_put(&writer, theirs, bytes_of_text("theirs"), &entry);
    block_end(&writer, from + 1);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_BLOCK, &body));
    replicas_free(theirs);
}

/* A replica that a block only mentions has no sync state until the next gossip round. */
static void test_leave_skips_replicas_without_sync_state(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const struct id128 owner = peer_id(2), unknown = peer_id(99);
    send_assignment(s, s->good, &owner, 0);
    send_request(s, ADMIN_LEAVE, "", 1);
    send_assignment(s, s->good, &unknown, 1);
    assert_true(replicas_count(s->w.node->replicas) > s->w.node->syncs_count);
    assert_ok(answer_pings(&s->w, s->good));
    confirm_handover(s);
    assert_int_equal(s->w.requests_done, 1);
    expect_result(s, 1, ADMIN_RESULT_DONE);
    peer_fixture_free(s);
}

/* The node's disk was rolled back or cloned, so its writes since then exist nowhere else. */
static void test_peer_with_a_divergent_history_cannot_take_over(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    assert_ok(count_one(&s->w, "ours"));
    send_own_version(s, s->good, 100, 100, s->w.node->incarnation_id + 1);
    send_request(s, ADMIN_LEAVE, "", 1);
    pass_ms(s, LEAVE_WITHIN_MS + 500);
    expect_result(s, 1, ADMIN_RESULT_UNSAFE);
    peer_fixture_free(s);
}

/* The node has already sent its hello on that link, which would readmit it. */
static void test_leave_is_sent_on_links_still_in_handshake(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    send_member_status(s, s->good, "slow:1", 0, false);
    pass_ms(s, 200);
    assert_string_equal(s->w.dialled, "slow:1");
    struct mock_link *slow = mock_link(&s->w, s->w.node->links[s->w.node->links_count - 1]->id);
    assert_non_null(slow);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_LINK_UP, .as.link = { .link = slow->id } }));
    struct frame frame;
    assert_true(mock_receive(slow, FRAME_HELLO, &frame));
    send_request(s, ADMIN_LEAVE, "", 1);
    assert_ok(answer_pings(&s->w, s->good));
    confirm_handover(s);
    expect_result(s, 1, ADMIN_RESULT_DONE);
    assert_true(mock_receive(slow, FRAME_LEAVE, &frame));
    peer_fixture_free(s);
}

static void test_leave_frame_is_effective_at_any_epoch(void **state)
{
    (void)state;
    static const struct {
        uint32_t known, sent, expected;
    } rows[] = { { 0, 0, 0 }, { 2, 0, 2 }, { 0, 3, 3 } };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct peer_fixture *s = peer_fixture_new();
        struct mock_link *l = connect_bad_peer(s);
        struct buffer body = { 0 };
        send_member_status(s, s->good, "bad:1", rows[i].known, false);
        leave_write(&body, rows[i].sent);
        assert_ok(mock_send_buffer(&s->w, l, FRAME_LEAVE, &body));
        assert_true(is_closed(l));
        assert_int_equal(member_of(s, "bad:1")->state, MEMBER_LEFT);
        assert_int_equal(member_of(s, "bad:1")->epoch, rows[i].expected);
        assert_int_equal(s->w.notices[NOTICE_PEER_LEFT], 1);
        struct member_item item;
        pass_ms(s, 200);
        assert_true(was_gossiped(s->good, "bad:1", &item) && item.left && item.epoch == rows[i].expected);
        uint32_t dials = s->w.dials;
        pass_ms(s, 40000);
        assert_int_equal(s->w.dials, dials);
        check_serves(s);
        peer_fixture_free(s);
    }
}

/* --- Member gossip --- */

static void test_only_a_hello_readmits_a_member_and_it_learns_its_epoch(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    send_member_status(s, s->good, "bad:1", 3, true);
    send_member_status(s, s->good, "bad:1", 2, false);
    assert_int_equal(member_of(s, "bad:1")->state, MEMBER_LEFT);
    struct mock_link *l = connect_bad_peer(s);
    assert_int_equal(member_of(s, "bad:1")->state, MEMBER_ALIVE);
    assert_int_equal(member_of(s, "bad:1")->epoch, 4);
    struct member_item item;
    assert_true(was_gossiped(l, "bad:1", &item) && !item.left && item.epoch == 4);
    pass_ms(s, 200);
    assert_true(was_gossiped(s->good, "bad:1", &item) && !item.left && item.epoch == 4);
    peer_fixture_free(s);
}

static void test_permanently_removed_member_is_refused_with_a_reason(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l;
    struct frame frame;
    send_member_status(s, s->good, "bad:1", UINT32_MAX, true);
    assert_ok(mock_connect_peer(&s->w, "bad:1", 3, &l));
    assert_true(mock_receive(l, FRAME_REFUSE, &frame));
    assert_true(bytes_equal(
        frame.body, bytes_of_text("this node ID was permanently removed from the cluster; use another --node-id")));
    check_serves(s);
    peer_fixture_free(s);
}

static void test_gossip_about_the_node_itself_only_updates_its_epoch(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    uint64_t records = s->w.records;
    send_member_status(s, s->good, NODE_UNDER_TEST, 7, true);
    assert_int_equal(s->w.node->members.members_count, 1);
    assert_int_equal(s->w.records, records + 1); /* it remembers the epoch */
    assert_false(is_closed(s->good));
    check_serves(s);
    peer_fixture_free(s);
}

static void test_gossip_is_batched_and_not_echoed(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct member_item item;
    char name[16];
    pass_ms(s, 500);
    (void)count_lists(s->good);
    (void)count_lists(l);
    for (int i = 0; i < 50; i++) { /* in half a second */
        snprintf(name, sizeof name, "n%d:1", i);
        send_member_status(s, l, name, 0, false);
        assert_ok(mock_run_ms(&s->w, 10));
    }
    assert_ok(mock_run_ms(&s->w, 200));
    assert_in_range(count_lists(s->good), 4, 7);
    assert_int_equal(count_lists(l), 0);
    for (int i = 0; i < 50; i++) send_member_status(s, l, "n0:1", 0, false); /* nothing new */
    assert_ok(mock_run_ms(&s->w, 500));
    assert_int_equal(count_lists(s->good), 0);
    send_member_status(s, s->good, "n0:1", 0, true);
    assert_ok(mock_run_ms(&s->w, 200));
    assert_true(was_gossiped(l, "n0:1", &item) && item.left);
    peer_fixture_free(s);
}

/* The peer supplies a replica id that this node lacked, but does not know that the member has left. */
static void test_sender_of_partly_stale_gossip_gets_the_update(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct member_item item;
    send_member_status(s, l, "x:1", 0, false);
    for (int i = 0; i < 20; i++) {
        pass_ms(s, 500);
        assert_ok(mock_ping(&s->w, l));
    }
    send_member_status(s, l, "y:1", 0, false); /* gossiped at once, so the next change has to wait */
    (void)count_lists(s->good);
    send_request(s, ADMIN_FORGET, "x:1", 1);
    expect_result(s, 1, ADMIN_RESULT_DONE);
    send_member(s, s->good, &(struct member_item){ .node = bytes_of_text("x:1"), .replica = peer_id(77) });
    assert_false(was_gossiped(s->good, "x:1", &item));
    pass_ms(s, 300);
    assert_true(was_gossiped(s->good, "x:1", &item) && item.left);
    peer_fixture_free(s);
}

static void test_a_list_longer_than_any_cluster_ends_its_link(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct buffer body = { 0 };
    for (uint32_t i = 0; i <= MEMBERS_MAX; i++)
        member_put(&body, &(struct member_item){ .node = bytes_of_text("good:1") });
    assert_ok(mock_send_buffer(&s->w, l, FRAME_MEMBERS, &body));
    assert_true(is_closed(l));
    check_serves(s);
    peer_fixture_free(s);
}

static void test_removal_of_a_connected_member_is_refuted(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    send_member_status(s, connect_bad_peer(s), "good:1", 0, true);
    assert_ok(mock_run_ms(&s->w, 100));
    assert_ok(mock_ping(&s->w, s->good));
    assert_ok(mock_run_ms(&s->w, 1500));
    assert_false(is_closed(s->good));
    assert_int_equal(member_of(s, "good:1")->state, MEMBER_ALIVE);
    assert_int_equal(member_of(s, "good:1")->epoch, 1);
    check_serves(s);
    peer_fixture_free(s);
}

/* If a peer falsely reports that a silent member has left, its link closes, and its next hello readmits it. */
static void test_falsely_removed_member_is_readmitted(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    send_member_status(s, l, "good:1", 0, true);
    assert_ok(mock_run_ms(&s->w, 2000));
    assert_true(is_closed(s->good));
    assert_int_equal(member_of(s, "good:1")->state, MEMBER_LEFT);
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good));
    assert_int_equal(member_of(s, "good:1")->state, MEMBER_ALIVE);
    assert_int_equal(member_of(s, "good:1")->epoch, 1);
    check_serves(s);
    peer_fixture_free(s);
}

/* --- under load --- */

/* Delivers a block without completing the resulting writes. */
static void deliver_block(struct peer_fixture *s, uint64_t from)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    struct block_header header = { .kind = BLOCK_DELTA,
                                   .replica = peer_id(2),
                                   .incarnation_id = 0x2002,
                                   .prev_incarnation_id = 0x2002,
                                   .from = from };
    struct entry entry = { .seq = from + 1, .net = (int128)from + 1 };
    if (from == 0) header.prev_incarnation_id = 0;
    block_begin(&writer, &body, &header);
    block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &entry);
    block_end(&writer, from + 1);
    assert_ok(buffer_end(&body));
    struct shared *frame = frame_new(FRAME_BLOCK, buffer_view(&body));
    assert_non_null(frame);
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link = { .link = s->good->id } };
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    assert_ok(mock_step(&s->w, event));
    shared_drop(frame);
    buffer_release(&body);
}

/* The good peer writes continuously: whenever a sync completes, its next block has already arrived. */
static void pass_busy_ms(struct peer_fixture *s, uint64_t ms, uint64_t *seq)
{
    struct mock_env *w = &s->w;
    for (uint64_t end = w->now_ms + ms; w->now_ms < end && !w->node->stopped; w->now_ms += 10) {
        deliver_block(s, (*seq)++);
        if (w->done < w->appended) {
            w->done++;
            assert_ok(mock_step(w, (struct event){ .kind = EVENT_WRITTEN, .as.done.append = w->done }));
            assert_ok(mock_step(w, (struct event){ .kind = EVENT_SYNCED, .as.done.append = w->done }));
        }
        for (uint32_t i = 0; i < w->links_count; i++) {
            struct event event;
            if (mock_link_event(&w->links[i], &event)) assert_ok(mock_step(w, event));
        }
    }
}

/* Takes the frame. The node's pending syncs stay pending. */
static void deliver_unsynced(struct peer_fixture *s, struct shared *frame)
{
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link = { .link = s->good->id } };
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    assert_ok(mock_step(&s->w, event));
    shared_drop(frame);
}

static void confirm_unsynced(struct peer_fixture *s, uint64_t seq)
{
    struct buffer body = own_digest(s->w.node, seq, seq, s->w.node->incarnation_id);
    assert_ok(buffer_end(&body));
    deliver_unsynced(s, frame_new(FRAME_DIGEST, buffer_view(&body)));
    buffer_release(&body);
}

static void test_a_node_leaves_while_its_peers_count(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    uint64_t seq = 0;
    assert_ok(count_one(&s->w, "ours"));
    deliver_block(s, seq++);
    pass_busy_ms(s, 1000, &seq);
    struct event leave = { .kind = EVENT_ADMIN_REQUEST };
    leave.as.admin.kind = ADMIN_LEAVE;
    leave.as.admin.ticket = 1;
    assert_ok(mock_step(&s->w, leave));
    struct frame frame, ping = { 0 };
    while (mock_receive(s->good, FRAME_PING, &frame)) ping = frame;
    deliver_unsynced(s, frame_new(FRAME_PONG, ping.body));
    confirm_unsynced(s, 1);
    pass_busy_ms(s, 500, &seq);
    assert_int_equal(s->w.node->leave, LEAVE_HANDED_OVER);
    confirm_unsynced(s, s->w.node->own_seq);
    pass_busy_ms(s, LEAVE_WITHIN_MS + 1000, &seq);
    assert_int_equal(s->w.requests_done, 1);
    expect_result(s, 1, ADMIN_RESULT_DONE);
    assert_true(s->w.node->stopped);
    peer_fixture_free(s);
}

static void test_a_node_stops_while_its_peers_count(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    uint64_t seq = 0;
    assert_ok(count_one(&s->w, "ours"));
    send_own_version(s, s->good, 1, 1, s->w.node->incarnation_id);
    deliver_block(s, seq++);
    pass_busy_ms(s, 1000, &seq);
    assert_ok(mock_step(&s->w, (struct event){ .kind = EVENT_STOP }));
    pass_busy_ms(s, 10000, &seq);
    assert_true(s->w.node->stopped);
    peer_fixture_free(s);
}

/* --- Allocation failures --- */

static enum err forget_and_leave(void *context)
{
    struct mock_env *w = context;
    struct mock_link *peer, *other;
    memset(w, 0, sizeof *w);
    enum err err = mock_start(w, NODE_UNDER_TEST, NULL, 1);
    if (err == ERR_OK) err = mock_connect_peer(w, "a:1", 2, &peer);
    if (err == ERR_OK) err = mock_connect_peer(w, "b:1", 3, &other);
    if (err == ERR_OK) err = mock_send(w, other, FRAME_LEAVE, bytes_of("\0\0\0\0", 4));
    if (err == ERR_OK) err = mock_send(w, peer, FRAME_GOODBYE, bytes_of(NULL, 0));
    struct event event = { .kind = EVENT_ADMIN_REQUEST };
    event.as.admin.name = bytes_of_text("a:1");
    for (int i = 0; err == ERR_OK && i < 6; i++) err = mock_step(w, event);
    if (err == ERR_OK) err = mock_event(w, (struct event){ .kind = EVENT_TICK });
    if (err == ERR_OK) err = mock_connect_peer(w, "a:1", 2, &peer);
    event.as.admin.kind = ADMIN_LEAVE;
    if (err == ERR_OK) err = mock_event(w, event);
    if (err == ERR_OK) err = answer_pings(w, peer);
    if (err == ERR_OK) err = mock_run_ms(w, 100);
    if (err == ERR_OK) err = send_own_seq(w, peer, w->node->own_seq, w->node->own_seq, w->node->incarnation_id);
    if (err == ERR_OK && w->requests_done != 7) err = ERR_INVALID;
    mock_end(w);
    return err;
}

static void test_admin_requests_report_allocation_failure(void **state)
{
    (void)state;
    struct mock_env *w = calloc(1, sizeof *w);
    assert_non_null(w);
    assert_true(each_allocation_fails(forget_and_leave, w) > 50);
    free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_node_leaves_while_its_peers_count),
        cmocka_unit_test(test_a_node_stops_while_its_peers_count),
        cmocka_unit_test(test_forget_replies_once_it_is_durable),
        cmocka_unit_test(test_forget_fails_on_a_full_disk),
        cmocka_unit_test(test_stopping_node_fails_pending_requests),
        cmocka_unit_test(test_a_node_leaves_as_soon_as_one_peer_has_all_on_its_disk),
        cmocka_unit_test(test_a_node_does_not_leave_in_the_middle_of_a_transaction),
        cmocka_unit_test(test_leave_skips_replicas_without_sync_state),
        cmocka_unit_test(test_peer_with_a_divergent_history_cannot_take_over),
        cmocka_unit_test(test_leave_is_sent_on_links_still_in_handshake),
        cmocka_unit_test(test_leave_frame_is_effective_at_any_epoch),
        cmocka_unit_test(test_only_a_hello_readmits_a_member_and_it_learns_its_epoch),
        cmocka_unit_test(test_permanently_removed_member_is_refused_with_a_reason),
        cmocka_unit_test(test_gossip_about_the_node_itself_only_updates_its_epoch),
        cmocka_unit_test(test_gossip_is_batched_and_not_echoed),
        cmocka_unit_test(test_sender_of_partly_stale_gossip_gets_the_update),
        cmocka_unit_test(test_a_list_longer_than_any_cluster_ends_its_link),
        cmocka_unit_test(test_removal_of_a_connected_member_is_refuted),
        cmocka_unit_test(test_falsely_removed_member_is_readmitted),
        cmocka_unit_test(test_admin_requests_report_allocation_failure),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
