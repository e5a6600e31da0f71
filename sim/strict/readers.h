/* SPDX-License-Identifier: Apache-2.0 */
/* readers: clients of the levels `local` and `fresh` that read the keys of strict clients (strict_clients.h). They send
 * short pipelines, and take a few milliseconds for each read. An application expects:
 *
 *  (1) No read shows a write of a turn that is undecided, or that its node is undoing.
 *  (2) Once a turn's commands have run, it does not delay a read that names its key, unless it has written that key.
 *  (3) No turn's commands run during a read. */
#ifndef QUIPU_SIM_STRICT_READERS_H
#define QUIPU_SIM_STRICT_READERS_H

#include "sim/strict/strict_workload.h"
#include "sim/world/session.h"

struct strict_readers;

/* The workload must outlive the readers. */
struct strict_readers *strict_readers_new(struct sim *s, const struct strict_workload *w);
void strict_readers_free(struct strict_readers *r);
/* Call every few milliseconds for each node that is up and not paused. If is_active is false, they disconnect. */
void strict_readers_step(struct strict_readers *r, uint32_t node, bool is_active);
/* Call when a strict client has executed the operation, before it leaves its turn. */
void strict_readers_note(struct strict_readers *r, const struct sim_session *writer, uint32_t history,
                         const struct strict_op *op);

#endif
