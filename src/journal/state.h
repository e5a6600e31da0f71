/* SPDX-License-Identifier: Apache-2.0 */
/* state: what journal.c, recovery.c and snapshot.c share. Private to src/journal/. */
#ifndef QUIPU_JOURNAL_STATE_H
#define QUIPU_JOURNAL_STATE_H

#include "journal/journal.h"
#include "journal/segment.h"

/* File names. "journal-" or "snapshot-" with 16 hex digits is part of the journal. Temporary files and spares hold no
 * records, and recovery removes them. */
#define NAME_SEGMENT "journal-"
#define NAME_SNAPSHOT "snapshot-"
#define NAME_ASIDE_SEGMENT "damaged-journal-" /* corrupt files, once a snapshot has replaced them */
#define NAME_ASIDE_SNAPSHOT "damaged-snapshot-"
#define NAME_MARKER "last-segment-" /* (7) in journal.h */
#define NAME_SEGMENT_NEW "journal.tmp"
#define NAME_SNAPSHOT_NEW "snapshot.tmp"
#define NAME_SPARE_A "spare-a"
#define NAME_SPARE_B "spare-b"

void name_of(const char *prefix, uint64_t number, char ret_name[STORAGE_NAME_MAX]);
/* False if the name is not exactly prefix and 16 lower-case hex digits. */
bool name_number(const char *name, const char *prefix, uint64_t *ret_number);

/* Creates a temporary file, first removing any leftover from an earlier attempt. */
MUST_USE enum err storage_recreate(const struct storage *storage, const char *name, uint64_t reserve,
                                   struct storage_file **ret_file);
MUST_USE enum err storage_remove_if_present(const struct storage *storage, const char *name);
/* Gives the file a numbered name. */
MUST_USE enum err storage_rename_to(const struct storage *storage, const char *from, const char *prefix,
                                    uint64_t number);
/* Removes a temporary file after a failure. If that fails too, storage_recreate or the next startup removes it. */
void storage_discard(const struct storage *storage, const char *name);

struct segment_info {
    uint64_t number, first_block, bytes;
    bool is_corrupt; /* and to be kept for the operator */
};

struct journal {
    struct storage storage;
    struct id128 id;
    uint64_t segment_bytes;
    struct segment_info *segments; /* ascending; the last is active, those before `snapshot` are obsolete */
    uint32_t segments_count, segments_cap;
    struct storage_file *active;
    uint64_t active_room;
    struct storage_file *spare; /* NULL: the journal is full */
    uint64_t spare_room;
    bool spare_is_b;
    uint64_t room_wanted;         /* by a journal_write that ended with ERR_FULL */
    struct storage_file *syncing; /* handed out by journal_sync_begin */
    bool syncing_is_retired;      /* and no longer active: journal_sync_end closes it */
    struct buffer pending;        /* appended, not written */
    uint64_t block_written, block_synced;
    uint64_t marker; /* the number in the name of the marker file; 0: there is none */
    uint64_t snapshot, snapshot_bytes;
    uint64_t snapshot_replaced; /* still to be removed; 0: none */
    bool snapshot_under_way, snapshot_is_corrupt;
};

static inline struct segment_info *journal_active(const struct journal *j)
{
    return &j->segments[j->segments_count - 1];
}

const char *journal_check(const struct journal *j); /* see base/invariant.h */

/* Grows j->segments to hold this many more. */
MUST_USE enum err journal_reserve_info(struct journal *j, uint32_t more);

#endif
