/* SPDX-License-Identifier: Apache-2.0 */
/* memory_defaults: divides a machine's memory among the limits that the user has not set. The Helm chart has the same
 * formula, because it also sizes pods that have only a memory request; test_chart.py compares the two. */
#ifndef QUIPU_CONFIG_MEMORY_DEFAULTS_H
#define QUIPU_CONFIG_MEMORY_DEFAULTS_H

#include <stdint.h>

/* All results are whole MiB. machine_bytes is 0 if it is unknown; keys then get no limit. */
uint64_t memory_default_for_ids(uint64_t machine_bytes);
uint64_t memory_default_for_clients(uint64_t machine_bytes);
uint64_t memory_default_for_keys(uint64_t machine_bytes, uint64_t id_bytes, uint64_t client_bytes);

#endif
