/* SPDX-License-Identifier: Apache-2.0 */
/* frames: faults beyond what TCP allows. Whole frames are dropped, duplicated, swapped, delayed by up to a minute, and
 * replayed from earlier connections between the same two nodes. Handshakes, heartbeats and goodbyes are exempt;
 * test/process/test_hostile.py covers peers that lie about their identity. */
#include "sim/world/world.h"

#include "cluster/frame.h"
#include "cluster/message.h"

#include <stdlib.h>

#define STASH_FRAMES 12u
#define LATE_MS_MAX 60000u

struct stashed {
    struct shared *frame;
    uint64_t due_ms; /* when a late frame is delivered; 0: may be replayed at any time */
};

struct stash {
    struct stashed stashed[STASH_FRAMES];
    struct shared *swapped; /* delivered after the next frame */
    uint32_t swapped_wire, swapped_use;
};

void frames_release(struct stash *stash)
{
    if (!stash) return;
    for (uint32_t i = 0; i < STASH_FRAMES; i++) shared_drop(stash->stashed[i].frame);
    shared_drop(stash->swapped);
    free(stash);
}

static bool occurs(struct sim *s, uint32_t per_10000)
{
    return per_10000 > 0 && random_below(&s->random, 10000) < per_10000;
}

/* Options are sent only once per link. */
static bool has_options(struct bytes body)
{
    struct reader items;
    struct range_item item;
    return range_items_read(body, &items) == ERR_OK && range_item_next(&items, &item) &&
           item.kind == RANGE_ITEM_OPTIONS;
}

static bool may_tamper_with(const struct frame *frame)
{
    switch (frame->kind) {
    case FRAME_RANGE_REQUEST:
        return !has_options(frame->body);
    case FRAME_BLOCK:
    case FRAME_LZ4:
    case FRAME_PART:
    case FRAME_DIGEST:
    case FRAME_MEMBERS:
    case FRAME_ASK:
    case FRAME_HEARD:
    case FRAME_PONG:
    case FRAME_HISTORY:
        return true;
    case FRAME_BARRIER:
    case FRAME_RECEIPTS:
    case FRAME_STATUS:
    case FRAME_OVERDUE:
    case FRAME_CHECKPOINT:
    case FRAME_RESYNC:
    case FRAME_QUERY:
    case FRAME_RELAY:
    case FRAME_VOTE:
    case FRAME_FORWARD:
    case FRAME_UNSYNCED:
    case FRAME_SCRIPTS:
    case FRAME_HELLO:
    case FRAME_CLUSTER:
    case FRAME_REFUSE:
    case FRAME_PING:
    case FRAME_GOODBYE:
    case FRAME_LEAVE:
    case FRAME_STABLE:
    case FRAME_HORIZONS:
    case FRAME_REPLICATED:
        break;
    }
    return false;
}

static struct stash *stash_of(struct sim *s, const struct wire *w, uint32_t end)
{
    struct path *path = network_path(s, w->ends[end].node, w->ends[!end].node);
    if (!path->stash) {
        path->stash = calloc(1, sizeof *path->stash);
        REQUIRE(path->stash);
    }
    return path->stash;
}

static void keep(struct sim *s, struct stash *stash, struct shared *frame, uint64_t due_ms)
{
    struct stashed *k = &stash->stashed[random_below(&s->random, STASH_FRAMES)];
    shared_drop(k->frame);
    *k = (struct stashed){ shared_hold(frame), due_ms };
}

void frames_hide_clocks(struct sim *s, uint32_t node)
{
    for (struct wire *w = s->network.wires; w < s->network.wires + s->network.wires_count; w++) {
        for (uint32_t end = 0; end < 2; end++) w->ends[end].gets_no_clocks |= w->ends[end].node == node;
    }
}

void frames_show_clocks(struct sim *s)
{
    for (struct wire *w = s->network.wires; w < s->network.wires + s->network.wires_count; w++)
        w->ends[0].gets_no_clocks = w->ends[1].gets_no_clocks = false;
}

static void put(struct sim *s, uint32_t wire, uint32_t end, const struct shared *frame)
{
    struct shared *token = NULL;
    if (s->network.wires[wire].ends[!end].gets_no_clocks && frame->ptr[4] == FRAME_PONG) {
        frame = token = frame_new(FRAME_PONG, bytes_of(frame->ptr + FRAME_HEADER_BYTES, BEAT_BYTES));
        REQUIRE(token);
    }
    network_put(s, wire, end, bytes_of(frame->ptr, frame->len));
    shared_drop(token);
}

static void count_fault(struct sim *s, uint32_t wire, uint32_t end, enum fault fault)
{
    struct wire *w = &s->network.wires[wire];
    w->tampered = true;
    s->tally->faults[fault]++;
    sim_trace(s, w->ends[end].node, fault_name(fault), w->ends[!end].node, 0);
}

static void note_stale_digest(struct sim *s, uint32_t wire, uint32_t end, const struct shared *stale)
{
    const struct wire *w = &s->network.wires[wire];
    struct frame frame;
    size_t len;
    REQUIRE(frame_read(bytes_of(stale->ptr, stale->len), &frame, &len) == ERR_OK);
    if (frame.kind == FRAME_DIGEST) votes_replayed_digest(s, w->ends[end].node, w->ends[!end].node, frame.body);
}

/* Delivers the stashed frames that are due or are drawn for a replay. */
static void deliver_stashed(struct sim *s, uint32_t wire, uint32_t end, struct stash *stash)
{
    const struct fault_rates *w = &s->network.fault_rates;
    for (uint32_t i = 0; i < STASH_FRAMES; i++) {
        struct stashed *k = &stash->stashed[i];
        if (!k->frame) continue;
        bool is_due = k->due_ms > 0 && k->due_ms <= s->now_ms;
        bool again = !is_due && k->due_ms == 0 && occurs(s, w->replay / 4);
        if (!is_due && !again) continue;
        count_fault(s, wire, end, is_due ? FAULT_FRAME_LATE : FAULT_FRAME_REPLAY);
        note_stale_digest(s, wire, end, k->frame);
        put(s, wire, end, k->frame);
        s->has_stale_frames = true;
        k->due_ms = 0; /* it may be replayed later */
    }
}

static void deliver_swapped(struct sim *s, uint32_t wire, uint32_t end, struct stash *stash)
{
    if (!stash->swapped) return;
    bool here = stash->swapped_wire == wire && stash->swapped_use == s->network.wires[wire].use;
    if (here) put(s, wire, end, stash->swapped);
    shared_drop(stash->swapped);
    stash->swapped = NULL;
}

static void pass_tampered(struct sim *s, uint32_t wire, uint32_t end, struct shared *frame, struct stash *stash)
{
    const struct fault_rates *w = &s->network.fault_rates;
    if (w->replay > 0 && occurs(s, 1000)) keep(s, stash, frame, 0);
    if (occurs(s, w->drop)) {
        count_fault(s, wire, end, FAULT_FRAME_DROP);
        return;
    }
    if (occurs(s, w->late)) {
        s->network.wires[wire].tampered = true;
        keep(s, stash, frame, s->now_ms + random_below(&s->random, LATE_MS_MAX));
        return;
    }
    if (!stash->swapped && occurs(s, w->swap)) {
        count_fault(s, wire, end, FAULT_FRAME_SWAP);
        stash->swapped = shared_hold(frame);
        stash->swapped_wire = wire;
        stash->swapped_use = s->network.wires[wire].use;
        return;
    }
    put(s, wire, end, frame);
    if (occurs(s, w->twice)) {
        count_fault(s, wire, end, FAULT_FRAME_TWICE);
        put(s, wire, end, frame);
    }
    deliver_swapped(s, wire, end, stash);
}

void frames_pass(struct sim *s, uint32_t wire, uint32_t end, struct shared *frame)
{
    const struct fault_rates *rates = &s->network.fault_rates;
    struct wire *w = &s->network.wires[wire];
    bool calm = !rates->drop && !rates->twice && !rates->swap && !rates->late && !rates->replay;
    struct frame parsed = { 0 };
    size_t len = 0;
    if (calm || !w->ends[end].greeted) {
        w->ends[end].greeted = true;
        put(s, wire, end, frame);
        return;
    }
    REQUIRE(frame_read(bytes_of(frame->ptr, frame->len), &parsed, &len) == ERR_OK && len == frame->len);
    struct stash *stash = stash_of(s, w, end);
    deliver_stashed(s, wire, end, stash);
    if (may_tamper_with(&parsed)) {
        pass_tampered(s, wire, end, frame, stash);
    } else {
        put(s, wire, end, frame);
        deliver_swapped(s, wire, end, stash);
    }
}
