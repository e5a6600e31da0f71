/* SPDX-License-Identifier: Apache-2.0 */
/* journal: the core's entry point for the thread that executes ACTION_APPEND, _ROTATE and _SNAPSHOT, one thread at a
 * time. Code outside the core includes this header instead of those in journal/, except storage.h. */
#ifndef QUIPU_NODE_JOURNAL_H
#define QUIPU_NODE_JOURNAL_H

#include "journal/journal.h"
#include "journal/null_storage.h"

#endif
