/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_divergence: a disk was rolled back, cloned or corrupted, so a replica may have divergent histories or gaps.
 * The registry models neither, so from then on only the other oracles check the run (docs/internals/TESTING.md). */
#ifndef QUIPU_SIM_ORACLE_ORACLE_DIVERGENCE_H
#define QUIPU_SIM_ORACLE_ORACLE_DIVERGENCE_H

#include <stdint.h>

struct sim;

void oracle_diverged(struct sim *s, uint32_t node);
void oracle_may_diverge(struct sim *s, uint32_t node);  /* each later incarnation may get its own replica id */
void oracle_corrupted(struct sim *s, uint32_t node);    /* its disk differs from what was written */
void oracle_flipped(struct sim *s, uint32_t node);      /* ... in a single bit */
void oracle_note_durable(struct sim *s, uint32_t node); /* after a sync */
void oracle_check_corruption(struct sim *s, uint32_t node, uint64_t corrupt_ranges); /* after recovery */
void oracle_unresolvable(struct sim *s, uint32_t node); /* it has logged NOTICE_HISTORIES */

#endif
