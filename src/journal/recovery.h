/* SPDX-License-Identifier: Apache-2.0 */
/* recovery: turns the files of a directory into an open journal. Private to src/journal/.
 *  (1) All files are read and verified, and the sink has received every record, before the directory changes.
 *  (2) Then one rename adds the new last segment; until then the existing files are unchanged. If the disk is full, the
 *      last segment is rewritten in place instead.
 *  (3) Then obsolete files are removed. After a crash or an error, the next recovery removes the rest.
 *  (4) If anything is corrupt, the new segment is empty and skips a block number if nothing else would reveal the
 *      corruption, and (3) keeps every file that holds a block. Each later recovery thus finds the same corrupt ranges,
 *      until a snapshot replaces them.
 *
 *     recovery.c            lists the files and runs the stages
 *     recovery_snapshot.c   reads a snapshot
 *     recovery_segment.c    reads a segment, and distinguishes a torn tail from corruption
 *     recovery_io.c         reads files, feeds the sink and fills the report
 *     recovery_begin.c      prepares the active segment */
#ifndef QUIPU_JOURNAL_RECOVERY_H
#define QUIPU_JOURNAL_RECOVERY_H

#include "journal/state.h"

/* Needs j's storage, id (for a new journal) and segment_bytes. On success, j lacks only the spare. */
MUST_USE enum err recovery_run(struct journal *j, const struct journal_options *options, journal_sink *sink,
                               void *context, struct journal_report *report);

enum found_kind { FOUND_SEGMENT, FOUND_SNAPSHOT, FOUND_TEMPORARY };

struct found {
    char name[STORAGE_NAME_MAX];
    enum found_kind kind;
    uint64_t number; /* 0 for a temporary file */
    bool is_stale;   /* not part of the journal; to be removed */
    bool is_aside;   /* renamed as corrupt; never removed */
    bool is_corrupt;
    bool has_header;
    struct segment_header header;
};

struct recovery {
    struct journal *j;
    const struct journal_options *options;
    journal_sink *sink;
    void *context;
    struct journal_report *report;
    enum err list_err;   /* of the visitor, which cannot return one */
    struct found *found; /* sorted by number */
    uint32_t count, cap;
    uint64_t number_max;
    bool has_id;
    bool is_corrupt;
    uint64_t expected;          /* number of the next block; 0: unknown because of corruption */
    uint64_t last_synced;       /* the last synced block, according to the snapshot */
    const struct found *before; /* the previous file, and where its valid data ends */
    uint64_t before_end;
    bool tail_is_corrupt;  /* the previous segment ends in a corrupt range */
    bool last_is_rotation; /* the last segment is empty and its header never reached the disk */
    struct found *last;    /* the last segment; NULL: a new journal, or it is missing */
    struct buffer image;   /* the segment read last, and its valid length (0: no header) */
    size_t image_valid;
    uint64_t first_block, replaces; /* for the segment that replaces it */
};

/* Records the error's location in the report. Returns err. */
MUST_USE enum err recovery_fail_at(struct recovery *r, const char *name, uint64_t offset, enum err err);
MUST_USE enum err recovery_deliver(struct recovery *r, uint8_t kind, struct bytes record);
/* Reports a corrupt range to the sink and adds it to the report. */
MUST_USE enum err recovery_report_corrupt(struct recovery *r, const char *name, uint64_t offset, uint64_t bytes);
/* Reads up to bytes_max bytes of the file from its start into image. */
MUST_USE enum err recovery_read_image(struct recovery *r, const char *name, uint64_t bytes_max);

/* Passes a snapshot's records to the sink, and reads the first block number of the following segment. */
MUST_USE enum err recovery_read_snapshot(struct recovery *r, struct found *snapshot);
MUST_USE enum err recovery_read_segment(struct recovery *r, struct found *f, bool is_last);
/* The offset of the image's trailing zeros, at least `from`. */
size_t recovery_image_used(const struct recovery *r, size_t from);
/* Prepares the active segment: (2) or (4). */
MUST_USE enum err recovery_begin(struct recovery *r);

#endif
