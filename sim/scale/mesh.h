/* SPDX-License-Identifier: Apache-2.0 */
/* mesh: many production cores in one thread, for measurements. It has no oracle, and its only fault is a partition into
 * halves. Links take 1 ms each way, disks write instantly and sync in 1 ms, and time advances in whole milliseconds.
 * Only the CPU time of node_step is counted. Some nodes may be stubs (stub.h), which speak the protocol without a
 * core. */
#ifndef QUIPU_SIM_SCALE_MESH_H
#define QUIPU_SIM_SCALE_MESH_H

#include "base/random.h"
#include "cluster/frame.h"
#include "node/node.h"

#include <stdbool.h>
#include <stdint.h>

#define MESH_LATENCY_MS 1u
#define MESH_SYNC_MS 1u
#define MESH_COUNTERS 1000u
#define MESH_SLOTS 8u                   /* more than any delay, in ms */
#define MESH_KINDS (FRAME_CLUSTER + 1u) /* the highest frame kind, plus one */

struct stub_peer;

struct wire {
    uint32_t node[2]; /* [0] dialled */
    link_id link[2];
    uint64_t unreported[2]; /* bytes delivered but not yet reported as sent */
    bool closed[2], lost[2];
};

enum post_kind { POST_CONNECT, POST_UP, POST_BYTES, POST_SENT, POST_DOWN, POST_WRITTEN, POST_SYNCED };

struct post {
    enum post_kind kind;
    uint32_t node, end;
    struct wire *wire;
    struct shared *bytes;
    uint64_t append;
};

struct slot {
    struct post *posts;
    uint32_t count, cap;
};

struct wires {
    struct wire **items; /* by link id / 2 */
    uint32_t count, cap;
};

struct mesh_node {
    struct node *node;
    struct stub_peer *stub_peer; /* instead of node */
    struct stats stats;
    struct id128 replica;
    struct wires out, in;
    uint64_t wake_ms, cpu_ns, steps;
    uint64_t sent[MESH_KINDS], received[MESH_KINDS]; /* bytes by kind of frame */
    uint32_t load_due;                               /* thousandths of an increment */
    uint32_t nets[MESH_COUNTERS];                    /* of its own increments */
    uint64_t touched_ms[MESH_COUNTERS];
};

struct mesh {
    uint32_t nodes, per_second; /* increments per node; 0: none */
    bool is_partitioned;        /* between the lower and the upper half */
    uint64_t now_ms, increments, step_cost_ns;
    double deadline_s; /* in real time */
    struct random random;
    struct mesh_node *members;
    struct slot slots[MESH_SLOTS];
    struct wire **wires; /* all, including closed ones */
    uint32_t wires_count, wires_cap;
    struct actions actions;
};

/* The first `real` nodes are cores, and the others stubs. Starts nothing. */
struct mesh *mesh_new(uint32_t nodes, uint32_t real);
void mesh_free(struct mesh *m);
void mesh_start(struct mesh *m);
/* Returns false if the real-time deadline passed first. */
bool mesh_run_ms(struct mesh *m, uint64_t ms);
/* A client's increment of counter number `counter`, or of `name`. */
void mesh_add(struct mesh *m, uint32_t node, uint32_t counter);
void mesh_add_name(struct mesh *m, uint32_t node, const char *name);
int64_t mesh_value(const struct mesh *m, uint32_t node, const char *name);
uint64_t mesh_known(const struct mesh *m, uint32_t node, uint32_t of); /* its version of node `of`'s replica */
void mesh_counter_name(uint32_t counter, char ret_name[8]);
bool mesh_is_partitioned(const struct mesh *m, uint32_t a, uint32_t b);
/* For stubs. Takes over the reference to `bytes`. */
void mesh_send(struct mesh *m, struct wire *w, uint32_t end, struct shared *bytes);

/* Makes room for one more item. Aborts if memory runs out. */
void *mesh_grow(void *items, uint32_t count, uint32_t *cap, size_t item_bytes);
double mesh_real_s(void);         /* the host's monotonic clock */
uint64_t mesh_memory_bytes(void); /* allocated by all cores */

#endif
