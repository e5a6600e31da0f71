/* SPDX-License-Identifier: Apache-2.0 */
/* A journal on null storage that a test can make full. */
#ifndef QUIPU_TEST_UNIT_DISK_FLUSH_FIXTURE_H
#define QUIPU_TEST_UNIT_DISK_FLUSH_FIXTURE_H

#include "test/unit/testing.h"

#include "base/alloc.h"
#include "node/flush.h"

#define SEGMENT_BYTES 4096u

static struct storage_ops disk_ops;
static atomic_bool is_disk_full;

/* As on a file system that reserves no room, such as ZFS. */
static inline enum err write_unless_full(struct storage_file *file, uint64_t offset, struct bytes bytes)
{
    return atomic_load(&is_disk_full) ? ERR_FULL : null_storage().ops->write(file, offset, bytes);
}

static inline enum err no_records(void *context, uint8_t kind, struct bytes record)
{
    (void)context, (void)kind, (void)record;
    return ERR_CORRUPT;
}

static inline struct flush_options open_journal(bool durability_sync)
{
    static struct stats stats;
    struct flush_options o = { .storage = null_storage(), .stats = &stats, .durability_sync = durability_sync };
    disk_ops = *o.storage.ops;
    disk_ops.write = write_unless_full;
    o.storage.ops = &disk_ops;
    atomic_store(&is_disk_full, false);
    const struct journal_options journal = { .storage = o.storage, .id = { { 1 } }, .segment_bytes = SEGMENT_BYTES };
    struct journal_report report;
    assert_ok(journal_open(&journal, no_records, NULL, &o.journal, &report));
    return o;
}

static inline void submit_as(struct flusher *f, uint64_t number, size_t bytes, bool may_defer_sync)
{
    static const uint8_t zeros[SEGMENT_BYTES];
    struct record *record = mem_alloc(sizeof *record);
    assert_non_null(record);
    *record = (struct record){ .kind = RECORD_OWN, .bytes = shared_copy(bytes_of(zeros, bytes)) };
    struct action a = { .kind = ACTION_APPEND, .as.append = { .number = number, .records = record, .count = 1 } };
    a.as.append.may_defer_sync = may_defer_sync;
    flush_submit(f, &a);
}

static inline void submit(struct flusher *f, uint64_t number, size_t bytes)
{
    submit_as(f, number, bytes, false);
}

#endif
