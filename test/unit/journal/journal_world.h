/* SPDX-License-Identifier: Apache-2.0 */
/* journal_world: a journal on a simulated disk, with records that encode their own number. Recovery must deliver
 * records 0, 1, 2 ... without gaps, except after a reported corrupt range, so a count describes the result. */
#ifndef QUIPU_TEST_UNIT_JOURNAL_JOURNAL_WORLD_H
#define QUIPU_TEST_UNIT_JOURNAL_JOURNAL_WORLD_H

#include "test/unit/testing.h"

#include "journal/journal.h"
#include "journal/segment.h"
#include "sim/world/disk.h"

#include <inttypes.h>
#include <stdio.h>

#define WORLD_SEGMENT_BYTES 2048u
#define WORLD_RECORD_BYTES_MAX 4096u

struct world {
    struct disk *disk;
    struct journal *journal;
    struct journal_report report;
    uint64_t recovered;     /* the last record's number plus one */
    uint64_t corrupt_count; /* as reported to the sink */
    uint64_t lost;          /* records skipped after a corrupt range */
    bool had_bad_record;    /* a record was wrong, or skipped without a report */
    bool may_jump;
    uint64_t appended; /* accepted by journal_append */
    uint64_t written;  /* journal_write succeeded */
    uint64_t synced;   /* journal_sync succeeded */
};

static inline uint8_t world_kind(uint64_t number)
{
    return (uint8_t)(1 + number % 127);
}

static inline struct bytes world_record(uint64_t number, uint8_t into[WORLD_RECORD_BYTES_MAX])
{
    int prefix_len = snprintf((char *)into, WORLD_RECORD_BYTES_MAX, "record %" PRIu64 " ", number);
    size_t len = (size_t)prefix_len + (size_t)(number * 37 % 301);
    if (number % 23 == 22) len += WORLD_SEGMENT_BYTES; /* needs a segment of its own size */
    memset(into + prefix_len, (int)('a' + number % 26), len - (size_t)prefix_len);
    return bytes_of(into, len);
}

static inline bool world_is_record(uint64_t number, uint8_t kind, struct bytes record)
{
    uint8_t expected[WORLD_RECORD_BYTES_MAX];
    return kind == world_kind(number) && bytes_equal(record, world_record(number, expected));
}

static inline enum err world_sink(void *context, uint8_t kind, struct bytes record)
{
    struct world *w = context;
    w->corrupt_count += kind == JOURNAL_CORRUPT_RANGE;
    w->may_jump |= kind == JOURNAL_CORRUPT_RANGE;
    if (kind == JOURNAL_CORRUPT_RANGE || kind == JOURNAL_SIZE_HINT) return ERR_OK;
    uint64_t number = w->recovered, last = w->may_jump ? number + 100 : number;
    while (number < last && !world_is_record(number, kind, record)) number++;
    if (!world_is_record(number, kind, record)) w->had_bad_record = true;
    w->lost += number - w->recovered;
    w->recovered = number + 1;
    w->may_jump = false;
    return ERR_OK;
}

static inline struct journal_options world_options(struct disk *disk)
{
    struct journal_options options = { .storage = disk_storage(disk), .segment_bytes = WORLD_SEGMENT_BYTES };
    memcpy(options.id.bytes, "a journal's name", 16);
    return options;
}

static inline enum err world_open(struct world *w)
{
    struct journal_options options = world_options(w->disk);
    w->recovered = w->corrupt_count = w->lost = 0;
    w->had_bad_record = w->may_jump = false;
    enum err err = journal_open(&options, world_sink, w, &w->journal, &w->report);
    if (err == ERR_OK) w->appended = w->written = w->synced = w->recovered;
    return err;
}

static inline void world_close(struct world *w)
{
    journal_close(w->journal);
    w->journal = NULL;
}

static inline enum err world_append(struct world *w)
{
    uint8_t record[WORLD_RECORD_BYTES_MAX];
    enum err err = journal_append(w->journal, world_kind(w->appended), world_record(w->appended, record));
    if (err == ERR_OK) w->appended++;
    return err;
}

static inline enum err world_write(struct world *w)
{
    enum err err = journal_write(w->journal);
    if (err == ERR_OK) w->written = w->appended;
    return err;
}

static inline enum err world_sync(struct world *w)
{
    enum err err = journal_sync(w->journal);
    if (err == ERR_OK) w->synced = w->written;
    return err;
}

/* Appends this many records, up to three per write, and syncs after every sync_every writes (0: never). */
static inline enum err world_run(struct world *w, uint64_t records, uint64_t sync_every)
{
    uint64_t until = w->appended + records;
    enum err err = ERR_OK;
    for (uint64_t writes = 1; err == ERR_OK && w->appended < until; writes++) {
        for (uint64_t i = 0; err == ERR_OK && i <= writes % 3 && w->appended < until; i++) err = world_append(w);
        if (err == ERR_OK) err = world_write(w);
        if (err == ERR_OK && sync_every > 0 && writes % sync_every == 0) err = world_sync(w);
    }
    return err;
}

/* A disk with this many synced records, whose process has exited. */
static inline struct disk *world_disk(uint64_t seed, uint64_t records)
{
    struct world w = { .disk = disk_new(seed, 0) };
    assert_ok(world_open(&w));
    assert_ok(world_run(&w, records, 1));
    assert_ok(world_sync(&w));
    world_close(&w);
    disk_kill(w.disk);
    return w.disk;
}

/* Opens the journal, and expects no corruption and between min and max records. */
static inline void world_expect(struct world *w, uint64_t min, uint64_t max)
{
    assert_ok(world_open(w));
    assert_false(w->had_bad_record);
    assert_int_equal(w->corrupt_count, 0);
    assert_in_range(w->recovered, min, max);
}

#endif
