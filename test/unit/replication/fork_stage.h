/* SPDX-License-Identifier: Apache-2.0 */
/* What peers say that have another history of a replica, and what they hear. */
#ifndef QUIPU_TEST_FORK_STAGE_H
#define QUIPU_TEST_FORK_STAGE_H

#include "node/records.h"
#include "test/unit/node/protocol_stage.h"

#define MINE 0x1001u  /* the node's nonce */
#define OTHER 0x9999u /* of a process that wrote on from a state of the same disk */
#define THEIRS 3u     /* the replica of bad:1 */

struct boots {
    uint64_t boots[4][2]; /* start, nonce; nonce 0: no more */
    uint64_t firm, pledged;
};

static inline void say_trail(struct stage *s, struct lone_link *l, const struct history_item *item, struct boots boots)
{
    struct incarnation_history trail = { 0 };
    struct buffer body = { 0 };
    for (int i = 0; i < 4 && boots.boots[i][1] != 0; i++)
        assert_ok(incarnations_extend(&trail, boots.boots[i][0], boots.boots[i][1]));
    incarnations_set_finalized(&trail, boots.firm);
    incarnations_set_voted(&trail, boots.pledged);
    history_item_put(&body, item, &trail);
    incarnations_release(&trail);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_HISTORY, &body));
}

static inline void say_claim(struct stage *s, struct lone_link *l, struct digest_item item)
{
    struct buffer body = { 0 };
    digest_begin(&body, true);
    digest_put(&body, &item);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_DIGEST, &body));
}

/* The claim, with a fingerprint that is not the node's, until it asks for all of that replica. */
static inline void say_other_entries(struct stage *s, struct lone_link *l, struct digest_item claim)
{
    struct range_request want = { .from = 1 };
    struct frame frame;
    struct reader wants;
    claim.fingerprint = 0x1234;
    say_claim(s, l, claim);
    for (int i = 0; i < 10 && want.from != 0; i++) {
        assert_ok(lone_run_ms(&s->w, 1000));
        say_claim(s, l, claim);
        if (!lone_hears(l, FRAME_RANGE_REQUEST, &frame)) continue;
        assert_ok(range_requests_read(frame.body, &wants));
        assert_true(range_request_next(&wants, &want) &&
                    (range_request_is_options(&want) || id128_equal(&want.replica, &claim.replica)));
    }
    assert_int_equal(want.from, 0);
}

/* One boot's block of one entry, which superseded another when `older` is not 0. The nets are the seqs. */
struct said_block {
    struct id128 replica;
    uint64_t from, to, older, nonce, base, firm;
    const char *name;
};

static inline struct buffer block_of(struct stage *s, struct said_block b)
{
    struct buffer body = { 0 };
    struct block_writer w;
    struct block_header head = {
        .kind = BLOCK_DELTA, .replica = b.replica, .incarnation_id = b.nonce, .prev_incarnation_id = b.base
    };
    struct entry entry = { .seq = b.to, .net = (int128)b.to }, older = { .seq = b.older, .net = (int128)b.older };
    head.from = b.from;
    head.finalized = head.voted = b.firm;
    block_begin(&w, &body, &head);
    block_put_with_images(&w, s->w.node->replicas, bytes_of_text(b.name), &entry, &older, b.older > 0);
    block_end(&w, b.to);
    return body;
}

static inline void say_entry(struct stage *s, struct lone_link *l, struct said_block b)
{
    struct buffer body = block_of(s, b);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_BLOCK, &body));
}

/* The next trail that the node sent; false if there is none. */
static inline bool hears_trail(struct lone_link *l, struct history_item *ret_item, uint64_t *ret_first_nonce)
{
    struct frame frame;
    struct reader items;
    struct incarnation_history trail;
    if (!lone_hears(l, FRAME_HISTORY, &frame)) return false;
    reader_init(&items, frame.body);
    assert_ok(history_item_next(&items, ret_item, &trail));
    *ret_first_nonce = trail.count > 0 ? trail.incarnations[0].id : 0;
    incarnations_release(&trail);
    return true;
}

static inline void expect_trail(struct lone_link *l, struct id128 replica, uint64_t known, uint64_t gone, bool asks)
{
    struct history_item item;
    uint64_t nonce;
    assert_true(hears_trail(l, &item, &nonce));
    assert_true(id128_equal(&item.replica, &replica));
    assert_true(item.known == known && item.reassigned_id == gone && item.asks == asks);
}

static inline uint64_t known_of(struct stage *s, struct id128 id)
{
    uint32_t index = replicas_find(s->w.node->replicas, &id);
    return index == REPLICA_NONE ? 0 : replicas_version(s->w.node->replicas, index)->known;
}

static inline const struct incarnation_history *own_trail(struct stage *s)
{
    return replicas_history(s->w.node->replicas, s->w.node->own);
}

static inline struct id128 own_id(struct stage *s)
{
    return *replicas_id(s->w.node->replicas, s->w.node->own);
}

static inline void expect_own(struct stage *s, struct id128 id)
{
    struct id128 own = own_id(s);
    assert_true(id128_equal(&own, &id));
}

static inline struct id128 part_of(uint8_t number, uint64_t nonce)
{
    struct id128 id = peer_id(number);
    return incarnations_reassigned_id(&id, nonce);
}

/* A node that recovers what this one is, and what it knows, but no entries: not begun. */
static inline struct node *heir_new(struct stage *s, struct lone *w, bool with_vector)
{
    struct record records[IDENTITY_RECORDS_MAX];
    uint32_t count;
    const struct node_options options = lone_options(w, LONE_NAME, NULL, 9);
    assert_ok(node_new(&options, &w->node));
    records_identity(s->w.node, records, &count, with_vector);
    for (uint32_t i = 0; i < count; i++) {
        assert_ok(node_recover(w->node, records[i].kind, bytes_of(records[i].bytes->ptr, records[i].bytes->len)));
        shared_drop(records[i].bytes);
    }
    return w->node;
}

#endif
