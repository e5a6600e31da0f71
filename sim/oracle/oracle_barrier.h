/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_barrier: a read barrier ends in time, and after a complete one the node holds the writes that its members had
 * acknowledged when it was requested. */
#ifndef QUIPU_SIM_ORACLE_ORACLE_BARRIER_H
#define QUIPU_SIM_ORACLE_ORACLE_BARRIER_H

#include <stdint.h>

#define BARRIER_NODES_MAX 16u /* writes of further nodes are not checked */

/* A node's latest barrier. */
struct barrier_check {
    uint64_t round; /* 0: it has ended */
    uint64_t deadline_ms;
    uint64_t script_ms; /* the node's latest step, if a script was running then; else 0 */
    uint32_t incarnation;
    struct {
        uint32_t origin, incarnation;
        uint64_t seq;
    } acknowledged[BARRIER_NODES_MAX];
};

struct sim;
/* A client requests a barrier; returns its round. */
uint64_t oracle_barrier_request(struct sim *s, uint32_t node);
void oracle_barrier_stepped(struct sim *s, uint32_t node);

#endif
