/* SPDX-License-Identifier: Apache-2.0 */
/* Reassembles the frames that a node sends into a tunnel, so that the oracles check them like any others. */
#include "sim/world/world.h"

#include "cluster/frame.h"
#include "cluster/member_status.h"
#include "cluster/relay_message.h"

#include <stdio.h>
#include <stdlib.h>

/* The start of a frame whose rest has not been sent yet. */
struct partial_frame {
    uint32_t node;
    uint64_t tunnel;
    struct buffer bytes;
    struct partial_frame *next;
};

static struct partial_frame **find_partial(struct network *network, uint32_t node, uint64_t tunnel)
{
    struct partial_frame **at = &network->partial_frames;
    while (*at && ((*at)->node != node || (*at)->tunnel != tunnel)) at = &(*at)->next;
    if (*at) return at;
    *at = calloc(1, sizeof **at);
    REQUIRE(*at);
    **at = (struct partial_frame){ .node = node, .tunnel = tunnel };
    return at;
}

static void drop_partial(struct partial_frame **at)
{
    struct partial_frame *partial = *at;
    *at = partial->next;
    buffer_release(&partial->bytes);
    free(partial);
}

static bool has_had_name(const struct sim *s, uint32_t node, uint64_t name_hash)
{
    for (uint32_t port = 1; port <= sim_machine(s, node)->port_max; port++) {
        char name[SIM_NAME_BYTES];
        snprintf(name, sizeof name, SIM_NAME_FORMAT, node, port);
        if (member_name_hash(name) == name_hash) return true;
    }
    return false;
}

void tunnels_inspect(struct sim *s, uint32_t node, struct bytes sent)
{
    struct frame frame;
    struct relay_message message;
    size_t len;
    if (sent.ptr[4] != FRAME_RELAY) return;
    REQUIRE(frame_read(sent, &frame, &len) == ERR_OK && relay_message_read(frame.body, &message) == ERR_OK);
    if (message.type != RELAY_DATA || message.is_last_hop) return;
    uint32_t to = 0;
    while (!has_had_name(s, to, message.peer)) to++;
    struct partial_frame **at = find_partial(&s->network, node, message.id);
    struct buffer *bytes = &(*at)->bytes;
    buffer_bytes(bytes, message.data);
    REQUIRE(buffer_end(bytes) == ERR_OK);
    size_t taken = 0;
    for (; frame_read(bytes_of(bytes->ptr + taken, bytes->len - taken), &frame, &len) == ERR_OK; taken += len) {
        oracle_frame(s, node, bytes_of(bytes->ptr + taken, len));
        oracle_sends(s, node, to, bytes_of(bytes->ptr + taken, len));
    }
    buffer_drop(bytes, taken);
    if (bytes->len == 0) drop_partial(at);
}

void tunnels_release(struct network *network)
{
    while (network->partial_frames) drop_partial(&network->partial_frames);
}
