/* SPDX-License-Identifier: Apache-2.0 */
/* scan: iterating over the counters that a client may see, a bounded number of cells at a time. The server keeps no
 * state for a cursor. A counter that exists from the first call to the last is returned exactly once. */
#ifndef QUIPU_COMMAND_SCAN_H
#define QUIPU_COMMAND_SCAN_H

#include "command/context.h"

struct key_scan {
    struct walk cursor; /* zeroes to start; any value from a client is safe */
    struct bytes prefix;
    uint32_t cells_left; /* the work budget, which the call reduces */
};

/* Runs with no lock held. Returning false declines the counter and stops the scan; the next call starts with it. */
typedef bool key_visitor(void *context, struct bytes name, const struct read_result *reading);

/* False when the scan has reached the end. */
bool command_scan(struct command_context *c, struct key_scan *scan, key_visitor *visitor, void *context);

/* Finds the next counter from a cursor that starts at random. ERR_PARTIAL: none in this slice, call again.
 * ERR_NOT_FOUND: there are no counters. ERR_DENIED: the user may not see all keys. */
MUST_USE enum err command_random_key(struct command_context *c, struct walk *cursor, struct listed *ret_counter);

#endif
