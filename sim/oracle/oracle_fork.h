/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_fork: a disk went back in time, was copied or damaged, so that a replica has two histories or holes. The
 * registry knows one of each: from now on others judge the run (docs/internals/TESTING.md). */
#ifndef QUIPU_SIM_ORACLE_FORK_H
#define QUIPU_SIM_ORACLE_FORK_H

#include <stdint.h>

struct sim;

void oracle_forked(struct sim *s, uint32_t node);
void oracle_forks(struct sim *s, uint32_t node);   /* from now on its lives may leave replica ids of their own */
void oracle_damaged(struct sim *s, uint32_t node); /* something on its disk is not what was written */
void oracle_flipped(struct sim *s, uint32_t node); /* ... but for a single bit */
void oracle_kept(struct sim *s, uint32_t node);    /* after a sync */
void oracle_found(struct sim *s, uint32_t node, uint64_t holes); /* in its journal, at the next start */
void oracle_alarm(struct sim *s, uint32_t node); /* it says that it has met two histories it cannot tell apart */

#endif
