/* SPDX-License-Identifier: Apache-2.0 */
/* Checks every frame that a node passes to the network. */
#include "sim/world/world.h"

#include "cluster/frame.h"
#include "cluster/message.h"
#include "crdt/block.h"

static void check_block(struct sim *s, uint32_t node, struct bytes body)
{
    struct block_reader reader;
    struct origin_entry entry;
    uint32_t origin;
    uint64_t seq;
    if (!oracle_block_begin(s, node, &reader, body, &origin))
        oracle_fail(s, node, "SENT_DURABLE", "it sent a block that is not a delta");
    struct ledger *l = &sim_machine(s, node)->ledger;
    ledger_fit_origin(l, origin);
    if (reader.header.to > l->versions[origin])
        oracle_fail(s, node, "DIGEST_TRUE", "a block of origin %u goes to %llu, known is %llu", origin,
                    (unsigned long long)reader.header.to, (unsigned long long)l->versions[origin]);
    sim_trace(s, node, "sends block from, to", reader.header.from, reader.header.to);
    oracle_check_incarnation_id(s, node, origin, reader.header.incarnation_id, reader.header.to);
    while (oracle_block_next(s, node, &reader, &seq, &entry)) oracle_check_entry(s, node, origin, seq, &entry);
}

static void check_digest(struct sim *s, uint32_t node, struct bytes body)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    struct reader items;
    struct digest_item item;
    bool whole;
    if (digest_read(body, &whole, &items) != ERR_OK) oracle_fail(s, node, "DIGEST_TRUE", "a corrupt digest was sent");
    while (digest_next(&items, &item)) {
        uint32_t origin = registry_origin(&s->registry, &item.replica);
        ledger_fit_origin(l, origin);
        s->tally->checks[CHECK_DIGEST_TRUE]++;
        if (item.known > l->versions[origin] || item.durable > l->durable[origin] || item.durable > item.known)
            oracle_fail(s, node, "DIGEST_TRUE",
                        "origin %u is reported as known to %llu, durable to %llu; it is %llu and %llu", origin,
                        (unsigned long long)item.known, (unsigned long long)item.durable,
                        (unsigned long long)l->versions[origin], (unsigned long long)l->durable[origin]);
        oracle_check_incarnation_id(s, node, origin, item.incarnation_id, item.known);
    }
}

static const char *frame_name(enum frame_kind kind)
{
#define X(name, number) [FRAME_##name] = "sends " #name,
    static const char *const names[] = { FRAME_KIND_LIST(X) };
#undef X
    return names[kind];
}

struct frame oracle_frame_expanded(struct sim *s, struct frame frame)
{
    if (frame.kind == FRAME_PART) REQUIRE(frame_part_read(frame.body, &(uint64_t){ 0 }, &frame) == ERR_OK);
    if (frame.kind != FRAME_LZ4) return frame;
    buffer_clear(&s->expanded);
    REQUIRE(frame_expand(frame.body, &s->expanded) == ERR_OK);
    return (struct frame){ FRAME_BLOCK, buffer_view(&s->expanded) };
}

void oracle_frame(struct sim *s, uint32_t node, struct bytes bytes)
{
    struct frame frame;
    size_t len;
    if (!s->has_op_log && s->options.unchecked) return;
    if (frame_read(bytes, &frame, &len) != ERR_OK || len != bytes.len)
        oracle_fail(s, node, "SENT_DURABLE", "what was sent is not a frame");
    frame = oracle_frame_expanded(s, frame);
    if (frame.kind == FRAME_BLOCK) op_log_check_block(s, node, frame.body);
    if (s->options.unchecked) return;
    if (frame.kind != FRAME_BLOCK) sim_trace(s, node, frame_name(frame.kind), frame.body.len, 0);
    if (frame.kind == FRAME_BLOCK) check_block(s, node, frame.body);
    if (frame.kind == FRAME_DIGEST) check_digest(s, node, frame.body);
}
