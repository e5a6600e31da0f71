/* SPDX-License-Identifier: Apache-2.0 */
/* Input and output of every recovery stage: file images in, records and the report out. */
#include "journal/recovery.h"

#include <inttypes.h>

enum err recovery_fail_at(struct recovery *r, const char *name, uint64_t offset, enum err err)
{
    memcpy(r->report->file, name, strlen(name) + 1);
    r->report->offset = offset;
    return err;
}

enum err recovery_deliver(struct recovery *r, uint8_t kind, struct bytes record)
{
    r->report->records++;
    r->report->bytes += record.len;
    return r->sink(r->context, kind, record);
}

enum err recovery_report_corrupt(struct recovery *r, const char *name, uint64_t offset, uint64_t bytes)
{
    if (r->report->corrupt_count < JOURNAL_CORRUPT_RANGES_MAX) {
        struct journal_corrupt_range *range = &r->report->corrupt_ranges[r->report->corrupt_count];
        *range = (struct journal_corrupt_range){ .offset = offset, .bytes = bytes };
        memcpy(range->file, name, strlen(name) + 1);
    }
    r->report->corrupt_count++;
    r->is_corrupt = true;
    struct buffer where = { 0 };
    buffer_printf(&where, "%s at byte %" PRIu64, name, offset);
    enum err err = buffer_end(&where);
    if (err == ERR_OK) err = r->sink(r->context, JOURNAL_CORRUPT_RANGE, buffer_view(&where));
    buffer_release(&where);
    return err;
}

enum err recovery_read_image(struct recovery *r, const char *name, uint64_t bytes_max)
{
    const struct storage *storage = &r->j->storage;
    struct storage_file *file = NULL;
    uint64_t bytes = 0;
    buffer_clear(&r->image);
    enum err err = storage->ops->open(storage->disk, name, &file, &bytes);
    if (err != ERR_OK) return recovery_fail_at(r, name, 0, err);
    if (bytes > bytes_max) bytes = bytes_max;
    uint8_t *into = bytes <= SIZE_MAX ? buffer_reserve(&r->image, (size_t)bytes) : NULL;
    err = into ? storage->ops->read(file, 0, into, bytes) : ERR_NOMEM;
    storage->ops->close(file);
    if (err != ERR_OK) return recovery_fail_at(r, name, 0, err);
    r->image.len = (size_t)bytes;
    return ERR_OK;
}

size_t recovery_image_used(const struct recovery *r, size_t from)
{
    size_t end = r->image.len;
    while (end > from && r->image.ptr[end - 1] == 0) end--;
    return end;
}
