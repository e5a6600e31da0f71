/* SPDX-License-Identifier: Apache-2.0 */
/* memory_limit: whether the default of --max-memory applies to a data directory.
 *
 * Releases up to 0.9.0 had no default limit, so their data may exceed it. Such a node runs without a limit. Any other
 * start leaves a marker file, and the limit applies from then on, so a node that fills up keeps it after a restart. */
#ifndef QUIPU_SERVER_MEMORY_LIMIT_H
#define QUIPU_SERVER_MEMORY_LIMIT_H

#include "server/boot.h"

/* Call after recovery. It logs the outcome. */
void memory_limit_settle(const struct settings *s, const struct boot *b);

#endif
