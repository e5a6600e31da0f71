/* SPDX-License-Identifier: Apache-2.0 */
/* network: simulated TCP connections ("wires"). Each direction is an ordered queue of pieces, which can be delayed but
 * not lost individually. A partition holds a queue back until it heals or the connection closes. frames.c adds faults
 * that TCP excludes and that the core must still survive. */
#ifndef QUIPU_SIM_WORLD_NETWORK_H
#define QUIPU_SIM_WORLD_NETWORK_H

#include "cluster/link.h"

#include <stdbool.h>
#include <stdint.h>

struct sim;
struct sim_task;

/* Bytes in transit. len 0 marks the end of the stream. */
struct piece {
    uint64_t at_ms;
    struct piece *next;
    size_t len;
    uint8_t bytes[];
};

/* A connection between two nodes; end 0 dialled. */
struct wire_end {
    uint32_t node, incarnation;
    link_id link;
    bool up, closed;            /* the node has had LINK_UP, or LINK_DOWN, or is about to */
    bool greeted;               /* its HELLO was sent */
    bool scheduled;             /* delivery of the first piece is scheduled */
    bool sent_scheduled;        /* a LINK_SENT event is scheduled */
    struct piece *first, *last; /* in transit to this end */
    uint64_t last_ms;
    uint64_t established_ms;    /* its first PING, which ends the handshake; 0: none yet */
    uint64_t first_received_ms; /* first delivery; 0: none yet */
    uint64_t last_received_ms;  /* last delivery, on the node's clock */
    uint64_t queued;            /* bytes in transit to this end */
    uint64_t unreported;        /* bytes sent from this end and not yet reported in LINK_SENT */
    bool has_had_one_read;      /* under INTAKE_ONE_READ */
    bool is_broken, has_eof;    /* some bytes in transit were dropped; none was, and the last has been delivered */
    bool is_paused;             /* ACTION_PAUSE */
    bool gets_no_clocks;        /* frames_hide_clocks */
    bool is_read;               /* LINK_UP has been delivered: a busy node takes its tasks in any order */
};
struct wire {
    struct wire_end ends[2];
    bool used, tampered;
    uint32_t use; /* rises each time the slot is reused */
    uint32_t free_next;
};

struct stash;
struct partial_frame;

/* One direction between two nodes. */
struct path {
    bool is_partitioned;
    bool rejects; /* new connections are refused, as if the port were closed */
    uint32_t slow_ms;
    uint64_t slow_until_ms, clogged_until_ms;
    struct stash *stash; /* delayed frames and candidates for replay */
};

/* Network fault rates, per 10,000 unless the name ends in _ms. */
struct fault_rates {
    uint32_t loss, tail, tail_ms;
    uint32_t drop, twice, swap, late, replay; /* of whole frames */
};

struct network {
    struct wire *wires;
    uint32_t wires_count, wires_cap, wires_free; /* wires_free: first free index + 1 */
    struct path *paths;
    uint32_t nodes_cap;
    struct fault_rates fault_rates;
    struct partial_frame *partial_frames;
};

void network_connect(struct sim *s, uint32_t node, link_id link, const char *address);
void network_send(struct sim *s, uint32_t node, link_id link, struct shared *bytes);
void network_close(struct sim *s, uint32_t node, link_id link);
void network_set_paused(struct sim *s, uint32_t node, link_id link, bool is_paused);
void network_run_task(struct sim *s, const struct sim_task *task);
/* Closes the links of a process that has ended. If is_visible, its peers see them close. */
void network_node_gone(struct sim *s, uint32_t node, bool is_visible);
void network_fit(struct sim *s, uint32_t nodes); /* grows the path table */
void network_release(struct sim *s);
struct path *network_path(struct sim *s, uint32_t from, uint32_t to);
/* Resumes the deliveries that a partition held back. */
void network_healed(struct sim *s);
/* Closes every connection whose frames were tampered with, since TCP would not have continued it. */
void network_end_tampered(struct sim *s);
/* Queues bytes for the other end. */
void network_put(struct sim *s, uint32_t wire, uint32_t end, struct bytes bytes);

/* frames.c: forwards a frame, or tampers with it. */
void frames_pass(struct sim *s, uint32_t wire, uint32_t end, struct shared *frame);
/* Removes the clock reports from the heartbeat replies that the node gets on its current connections. */
void frames_hide_clocks(struct sim *s, uint32_t node);
void frames_show_clocks(struct sim *s); /* ends that for all nodes */
void frames_release(struct stash *stash);

/* tunnels.c: passes any tunnelled frames in `sent` to the oracles. */
void tunnels_inspect(struct sim *s, uint32_t node, struct bytes sent);
void tunnels_release(struct network *network);

#endif
