/* SPDX-License-Identifier: Apache-2.0 */
/* journal: the write-ahead log. It stores records in segments of checksummed blocks and replays them at startup.
 *
 * Records carry absolute state, so replaying them in any order and any number of times gives the same state. To the
 * journal, a record is a kind and opaque bytes.
 *  (1) Blocks are numbered without gaps across segments. A checksum covers journal ID, segment, position, number, kind,
 *      length and content, so a block is valid only where it was written.
 *  (2) Each block records the last block known to be synced when it was written. An invalid block is a torn tail unless
 *      a valid later block says that it was synced; it and all later blocks are truncated. Otherwise it is corrupt:
 *      durable data is lost. (Under `async` several blocks may be in flight, and a power loss can keep a later one and
 *      lose an earlier one. Without this field that would look like corruption.)
 *  (3) A segment is synced before the next one gets its first block.
 *  (4) Recovered data may be in the page cache only, so the last segment is copied to a new one and synced before any
 *      of it counts as durable.
 *  (5) The next segment is preallocated. If that fails the journal is full, but still accepts writes that fit.
 *  (6) Valid data on both sides of a corrupt range is kept. A corrupt file is left unchanged and reread at each
 *      startup, with the same result, until a snapshot replaces it. It is then renamed and kept for inspection.
 *  (7) A marker file names the newest segment, so a missing last segment is detected as corruption too.
 *  (8) A record that the caller calls continued is never the last of its write. If a torn tail follows it, it is part
 *      of that tail, so a run of such records is recovered whole or not at all.
 *
 * One thread at a time, usually for the writer, except where noted. It uses no clock, and files only via
 * storage.h. */
#ifndef QUIPU_JOURNAL_JOURNAL_H
#define QUIPU_JOURNAL_JOURNAL_H

#include "base/bytes.h"
#include "base/err.h"
#include "journal/storage.h"

#include <stdbool.h>
#include <stdint.h>

#define JOURNAL_VERSION 1u
#define JOURNAL_SEGMENT_BYTES (8u << 20)
#define JOURNAL_RECORD_BYTES_MAX (256u << 20)

struct journal;

struct journal_options {
    struct storage storage;
    struct id128 id;        /* random; used only if the directory holds no journal yet */
    uint32_t segment_bytes; /* 0: JOURNAL_SEGMENT_BYTES */
    /* (8). It gets the sink's context. NULL: no record is continued. */
    bool (*is_continued)(void *context, uint8_t kind, size_t record_bytes);
};

/* Called for each record during recovery: the snapshot first, then the segments in order. An error aborts recovery. Two
 * kinds are notices instead of records:
 *  - JOURNAL_CORRUPT_RANGE: a corrupt range precedes the next record, and `record` is a text with its location. One
 *    with an empty text precedes a corrupt snapshot, whose first records overstate what the rest contains.
 *  - JOURNAL_SIZE_HINT: a valid snapshot follows, and `record` is its approximate size in bytes, as a 64-bit number. */
#define JOURNAL_CORRUPT_RANGE 0u
#define JOURNAL_SIZE_HINT 255u
typedef enum err journal_sink(void *context, uint8_t kind, struct bytes record);

/* A range of durable data that could not be read. */
struct journal_corrupt_range {
    char file[STORAGE_NAME_MAX];
    uint64_t offset;
    uint64_t bytes; /* to the next valid block or the end; 0: the data is missing, e.g. a deleted file */
};

#define JOURNAL_CORRUPT_RANGES_MAX 16u

/* The result of recovery, for the log and the startup error message. */
struct journal_report {
    bool is_new;             /* there was no journal, so an empty one was created */
    uint64_t records, bytes; /* passed to the sink */
    uint64_t snapshot;       /* the segment that follows the snapshot; 0: no snapshot */
    uint64_t torn_bytes;     /* truncated from the tail */
    uint64_t corrupt_count;  /* the total; only the first ones are listed */
    struct journal_corrupt_range corrupt_ranges[JOURNAL_CORRUPT_RANGES_MAX];
    char file[STORAGE_NAME_MAX]; /* on error: the file */
    uint64_t offset;             /* on error: the position */
};

/* Recovers the journal and opens it for appending. A failure leaves the directory unchanged. Corruption is reported and
 * is not an error. ERR_CORRUPT: a file belongs to another journal, or the sink rejected a record. ERR_NEWER: written by
 * a later version. ERR_FULL, ERR_IO, ERR_NOMEM. */
MUST_USE enum err journal_open(const struct journal_options *options, journal_sink *sink, void *context,
                               struct journal **ret_journal, struct journal_report *ret_report);
void journal_close(struct journal *j); /* syncs nothing; NULL is fine */

/* Copies a record into the batch for the next journal_write. kind is 1 to 127. ERR_NOMEM, ERR_TOO_LONG. */
MUST_USE enum err journal_append(struct journal *j, uint8_t kind, struct bytes record);
/* Writes all appended records, in one write if they fit. ERR_FULL: nothing was written and the records are kept; retry
 * when there is space. ERR_IO is fatal. */
MUST_USE enum err journal_write(struct journal *j);
/* Whether the appended records fit in the active segment, so that journal_write is one write and needs no sync. */
bool journal_fits(const struct journal *j);
/* Whether the active segment has less than 1/32 of its space left, and the next one is ready. */
bool journal_is_nearly_used(const struct journal *j);
/* Makes all earlier writes durable. To sync on another thread, call journal_sync_begin as the journal's owner, sync the
 * returned file elsewhere, then call journal_sync_end as its owner. At most one such sync runs at a time.
 * Meanwhile journal_write continues, and a rotation does not wait for it. */
MUST_USE enum err journal_sync(struct journal *j);
struct journal_sync {
    struct storage_file *file;
    uint64_t block; /* the last block written when it began */
};
bool journal_sync_begin(struct journal *j, struct journal_sync *ret_sync); /* false: nothing to sync */
void journal_sync_end(struct journal *j, const struct journal_sync *sync);

/* Whether preallocating the next segment failed. journal_reserve retries, and returns ERR_FULL if it fails again. */
bool journal_is_full(const struct journal *j);
MUST_USE enum err journal_reserve(struct journal *j);

/* The size of the segments since the last snapshot, and of that snapshot. */
uint64_t journal_bytes(const struct journal *j);
uint64_t journal_snapshot_bytes(const struct journal *j);

/* Visits the files that recovery would read now, in order. A corrupt one may already have its second name. written: the
 * bytes in use; JOURNAL_WHOLE except for the last file, which may grow at any time. */
#define JOURNAL_WHOLE UINT64_MAX
typedef void journal_file_visitor(void *context, const char *name, const char *name_corrupt, uint64_t written);
void journal_files(const struct journal *j, journal_file_visitor *visitor, void *context);
bool journal_reads(const char *name); /* whether recovery reads files with this name */

/* Snapshots are fuzzy: they are written in slices while writes continue.
 * journal_rotate directs later appends to a new segment and returns its number. Once all earlier records are in the
 * keyspace, snapshot_begin starts the scan for a snapshot that precedes that segment. snapshot_finish syncs and renames
 * it; snapshot_free removes the files that it replaces. The snapshot may include writes made during the scan, so call
 * journal_sync before finishing (its failure is a journal failure). Otherwise a power loss could keep a block's entries
 * but lose the block that advances the version vector over them. */
MUST_USE enum err journal_rotate(struct journal *j, uint64_t *ret_segment);

struct keyspace;
struct replicas;
struct snapshot;

struct snapshot_options {
    struct journal *journal;
    struct keyspace *keyspace;
    const struct replicas *replicas;
    uint64_t segment;
    uint8_t entries_kind;  /* the record kind under which blocks of entries are written */
    uint8_t receipts_kind; /* ... and batches of receipts */
};

MUST_USE enum err snapshot_begin(const struct snapshot_options *options, struct snapshot **ret_snapshot);
/* Adds a caller's record, before the first step. It is stored at both ends, to survive any single corrupt range. */
MUST_USE enum err snapshot_append(struct snapshot *s, uint8_t kind, struct bytes record);
MUST_USE enum err snapshot_finish(struct snapshot *s);
void snapshot_free(struct snapshot *s); /* removes it if unfinished, else the replaced files; NULL is fine */
/* The slow parts may run on another thread, while the journal's thread continues and does not touch the snapshot. A
 * step scans cells_max more cells. If a step or sync fails, the snapshot is abandoned and the journal stays valid.
 * Syncing and removing here are optional, and shorten snapshot_finish and snapshot_free. */
MUST_USE enum err snapshot_step(struct snapshot *s, uint32_t cells_max, bool *ret_done);
uint64_t snapshot_unsynced_bytes(const struct snapshot *s);
MUST_USE enum err snapshot_sync(struct snapshot *s);
bool snapshot_remove_next(struct snapshot *s); /* removes one replaced file; false: do not call again */
bool snapshot_next_replaced(const struct snapshot *s, char ret_name[STORAGE_NAME_MAX]); /* false: none is left */
bool journal_has_replaced_files(const struct journal *j); /* after snapshot_free: a removal has failed */

#endif
