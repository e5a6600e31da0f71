/* SPDX-License-Identifier: Apache-2.0 */
/* marker: an empty file whose name records the newest segment, so that recovery detects a missing end of the journal.
 * Block numbers reveal every other missing file. Private to src/journal/.
 *
 * The marker moves after a segment gets its name and before that segment takes new blocks. It may therefore lag (after
 * a crash, on a full disk, or under an older release) but never leads: a marker above every segment proves a loss. */
#ifndef QUIPU_JOURNAL_MARKER_H
#define QUIPU_JOURNAL_MARKER_H

#include "journal/state.h"

/* Points the marker at the active segment. A full disk is no error: the next call tries again. ERR_IO. */
MUST_USE enum err marker_update(struct journal *j);

#endif
