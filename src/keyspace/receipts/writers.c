/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/writers.h"

#include "keyspace/receipts/receipt_data.h"

#define STATE_MASK 3u
#define FLAG_METERS 4u
#define RUN_SHIFT 32u

enum { AT_WRITER, AT_NAME, AT_CONTACT, AT_SINCE, AT_VERSION };

struct writer_record *writers_find(struct writers *writers, uint64_t writer)
{
    for (uint32_t i = 0; i < writers->count; i++) {
        if (writers->items[i].writer == writer) return &writers->items[i];
    }
    return NULL;
}

struct writer_record writers_get(struct writers *writers, uint64_t writer, uint64_t name_hash)
{
    const struct writer_record *found = writers_find(writers, writer);
    return found ? *found : (struct writer_record){ .writer = writer, .name_hash = name_hash };
}

/* Rule (2). */
static uint64_t version_of(const struct writer_record *record)
{
    return (uint64_t)record->run << RUN_SHIFT | record->state;
}

/* Rule (4). A record of version 0 has only a contact time. */
static bool is_worth_less(const struct writer_record *a, const struct writer_record *b)
{
    const uint64_t a_ms = greater(a->contact_ms, a->since_ms), b_ms = greater(b->contact_ms, b->since_ms);
    if ((a->state == WRITER_LOST) != (b->state == WRITER_LOST)) return b->state == WRITER_LOST;
    if ((version_of(a) == 0) != (version_of(b) == 0)) return version_of(a) == 0;
    return a_ms != b_ms ? a_ms < b_ms : a->writer < b->writer;
}

static void insert(struct writers *writers, struct writer_record record)
{
    struct writer_record *slot = writers->items;
    if (writers->count < WRITERS_MAX) {
        slot += writers->count++;
    } else {
        for (uint32_t i = 1; i < WRITERS_MAX; i++) {
            if (is_worth_less(&writers->items[i], slot)) slot = &writers->items[i];
        }
        if (!is_worth_less(slot, &record)) return;
    }
    *slot = record;
    slot->is_unsent = version_of(&record) > 0;
    slot->stop_by_ms = 0;
    writers->is_unjournaled |= slot->is_unsent;
}

static bool are_equal(const struct writer_record *a, const struct writer_record *b)
{
    return version_of(a) == version_of(b) && a->name_hash == b->name_hash && a->contact_ms == b->contact_ms &&
           a->since_ms == b->since_ms && a->concerns_meters == b->concerns_meters;
}

void writers_merge(struct writers *writers, struct writer_record record)
{
    struct writer_record *own = writers_find(writers, record.writer);
    if (!own) {
        insert(writers, record);
        return;
    }
    const bool is_same_version = version_of(&record) == version_of(own);
    struct writer_record merged = version_of(&record) > version_of(own) ? record : *own;
    merged.contact_ms = greater(own->contact_ms, record.contact_ms);
    if (is_same_version) {
        merged.name_hash = greater(own->name_hash, record.name_hash);
        merged.since_ms = lesser(own->since_ms, record.since_ms);
        merged.concerns_meters |= record.concerns_meters;
    }
    /* Only a loss is shown with its times, so any other change within a version can wait for the next one. */
    const bool is_urgent =
        version_of(&merged) != version_of(own) || (merged.state == WRITER_LOST && !are_equal(&merged, own));
    merged.is_unsent = own->is_unsent || is_urgent || version_of(&record) < version_of(own);
    merged.stop_by_ms = own->stop_by_ms;
    writers->is_unjournaled |= is_urgent;
    *own = merged;
}

void writer_record_encode(const struct writer_record *record, uint64_t ret_numbers[WRITER_NUMBERS])
{
    ret_numbers[AT_WRITER] = record->writer;
    ret_numbers[AT_NAME] = record->name_hash;
    ret_numbers[AT_CONTACT] = record->contact_ms;
    ret_numbers[AT_SINCE] = record->since_ms;
    ret_numbers[AT_VERSION] = version_of(record) | (record->concerns_meters ? FLAG_METERS : 0);
}

bool writer_record_decode(const uint64_t numbers[WRITER_NUMBERS], struct writer_record *ret_record)
{
    const uint32_t flags = (uint32_t)numbers[AT_VERSION];
    if ((flags & ~FLAG_METERS) >= WRITER_STATES) return false;
    if (numbers[AT_CONTACT] > RECEIPT_TIME_MAX || numbers[AT_SINCE] > RECEIPT_TIME_MAX) return false;
    *ret_record = (struct writer_record){ .writer = numbers[AT_WRITER],
                                          .name_hash = numbers[AT_NAME],
                                          .contact_ms = numbers[AT_CONTACT],
                                          .since_ms = numbers[AT_SINCE],
                                          .run = (uint32_t)(numbers[AT_VERSION] >> RUN_SHIFT),
                                          .state = (enum writer_state)(flags & STATE_MASK),
                                          .concerns_meters = flags & FLAG_METERS };
    return true;
}
