/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/file_meters.h"

#include "base/alloc.h"
#include "cli/transfer/meter_commands.h"
#include "command/meter/meters.h"

#include <inttypes.h>
#include <stdio.h>

#define EVENT_ID_BYTES 96

bool file_ids_parse(struct bytes field, struct bytes text, struct buffer *ids)
{
    struct id_import import;
    if (!ids_field_parse(field, &import) || !ids_text_parse(text, &import)) return false;
    for (size_t i = 0; i < import.count; i++)
        buffer_bytes(ids, bytes_of(&(struct stored_id){ import.hashes[i], import.period, import.is_untimed },
                                   sizeof(struct stored_id)));
    return true;
}

static struct file_meter *find_or_add(struct file_meters *all, const struct row *row)
{
    if (mem_reserve(&all->items, &all->capacity, all->count + 1, sizeof *all->items) != ERR_OK) return NULL;
    struct seen_entry entry = seen_add(&all->by_name, row_key_hash(row), 1, all->count);
    if (entry.line == 0) {
        entry.value = all->count;
        all->items[all->count] = (struct file_meter){ .first = *row };
        buffer_bytes(&all->items[all->count++].name, row->name);
    }
    return &all->items[entry.value];
}

bool file_meters_add(struct file_meters *all, const struct row *row)
{
    struct file_meter *m = find_or_add(all, row);
    struct bucket_amount b = { .amount = decimal_make(row->value, 0) };
    struct sum_text room;
    if (!m) return false;
    if (file_ids_parse(row->field, row->text, &m->ids)) {
        const struct stored_id *end = (const void *)(m->ids.ptr + m->ids.len);
        for (size_t i = 1; !m->ids.failed && i <= row->text.len / 16; i++) m->digest += (end - i)->hash;
    } else {
        REQUIRE(bucket_text_parse(row->field, &b.bucket));
        REQUIRE(!row->has_text || decimal_parse(row->text, &b.amount) == ERR_OK);
        m->digest += seen_hash(sum_format(b.amount, &room), bucket_start_ms(b.bucket) + b.bucket.resolution);
        if (!row->is_omitted) buffer_bytes(&m->buckets, bytes_of(&b, sizeof b));
    }
    return !m->name.failed && !m->ids.failed && !m->buckets.failed;
}

static struct bytes event_id(const struct file_meter *m, struct bucket bucket, char room[EVENT_ID_BYTES])
{
    snprintf(room, EVENT_ID_BYTES, "merge:%016" PRIx64 ":%s", m->digest, bucket_text_of(bucket).text);
    return bytes_of_text(room);
}

struct stored_id file_meter_marker(const struct file_meter *m, struct bucket bucket)
{
    char room[EVENT_ID_BYTES];
    return (struct stored_id){ meter_id_hash(event_id(m, bucket, room), bucket_start_ms(bucket)), bucket, false };
}

bool file_meter_merge(const struct file_meter *m, row_consumer *consume, void *context)
{
    const struct bucket_amount *buckets = (const void *)m->buckets.ptr;
    const struct stored_id *ids = (const void *)m->ids.ptr;
    struct row row = { .type = DATA_METER,
                       .name = buffer_view(&m->name),
                       .db = m->first.db,
                       .expires_at_ms = m->first.expires_at_ms,
                       .ttl_ms = m->first.ttl_ms,
                       .has_text = true };
    char field[EVENT_ID_BYTES], text[IDS_TEXT_BYTES_MAX];
    for (size_t i = 0; i < m->buckets.len / sizeof *buckets; i++) {
        struct sum_text room;
        snprintf(field, sizeof field, "%s", bucket_text_of(buckets[i].bucket).text);
        row.field = bytes_of_text(field);
        row.text = sum_format(buckets[i].amount, &room);
        row.event_id = event_id(m, buckets[i].bucket, text);
        if (!consume(context, &row)) return false;
    }
    row.event_id = bytes_of(NULL, 0);
    for (size_t at = 0, count = m->ids.len / sizeof *ids, length; at < count; at += length) {
        length = ids_in_field(ids + at, count - at);
        snprintf(field, sizeof field, "%s", ids_field_of(ids[at]).text);
        row.field = bytes_of_text(field);
        row.text = ids_text_of(ids + at, length, text);
        if (!consume(context, &row)) return false;
    }
    return true;
}

void file_meters_release(struct file_meters *all)
{
    for (uint32_t i = 0; i < all->count; i++) {
        buffer_release(&all->items[i].name);
        buffer_release(&all->items[i].buckets);
        buffer_release(&all->items[i].ids);
    }
    mem_free(all->items);
    seen_release(&all->by_name);
    *all = (struct file_meters){ 0 };
}
