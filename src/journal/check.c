/* SPDX-License-Identifier: Apache-2.0 */
/* Checks those invariants of journal.h that are visible in memory. */
#include "journal/state.h"

static const char *check_segments(const struct journal *j)
{
    for (uint32_t i = 1; i < j->segments_count; i++) {
        if (j->segments[i - 1].number >= j->segments[i].number) return "segment numbers rise";
    }
    const struct segment_info *active = journal_active(j);
    if (active->bytes < SEGMENT_HEADER_BYTES) return "the active segment has a header";
    if (active->bytes > j->active_room) return "(5) blocks stay within the reserved space";
    if (active->first_block > j->block_synced + 1) return "(3) every earlier segment is synced";
    if (j->marker > active->number) return "(7) the marker does not lead the segments";
    if (j->snapshot > active->number) return "a segment follows the snapshot";
    return NULL;
}

const char *journal_check(const struct journal *j)
{
    if (!j->active || j->segments_count == 0) return "there is an active segment";
    if (id128_is_zero(&j->id)) return "(1) the journal has an ID";
    if (j->block_synced > j->block_written) return "(2) only written blocks count as synced";
    if (j->spare && j->spare_room < j->segment_bytes) return "(5) the spare holds a whole segment";
    if (j->syncing && j->syncing != j->active && !j->syncing_is_retired) return "a running sync keeps its file open";
    if (j->snapshot_replaced > 0 && j->snapshot_replaced >= j->snapshot) return "only older snapshots are removed";
    return check_segments(j);
}
