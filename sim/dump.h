/* SPDX-License-Identifier: Apache-2.0 */
/* dump: prints the durable entries of one key on every node, to explain a failure. No oracle depends on it. */
#ifndef QUIPU_SIM_DUMP_H
#define QUIPU_SIM_DUMP_H

struct sim;

void dump_key(struct sim *s, const char *key);
/* The same for an arbitrary key that some node still stores. */
void dump_any_key(struct sim *s);

#endif
