/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/voters_record.h"

#include "node/context.h"
#include "node/strict/electorate.h"

/* An item's replica ID is the tag, a length u8, and up to PIECE_BYTES of the record. */
#define ITEM_TAG "voters:"
#define TAG_BYTES (sizeof ITEM_TAG - 1)
#define PIECE_BYTES 8u

static bool has_items(const struct node *n)
{
    return acceptor_is_journaled(n) && !acceptor_is_used(n);
}

void voters_record_write(const struct node *n, struct buffer *out)
{
    electorate_write(n, out);
    configuration_write(&acceptor_state(n)->next, out);
    acceptor_write(n, out);
}

enum err voters_record_recover(struct node *n, struct bytes record)
{
    struct reader r = reader_of(record);
    struct configuration next;
    enum err err = electorate_recover(n, &r);
    if (err != ERR_OK) return err;
    if (!configuration_read(&r, &next)) return ERR_CORRUPT;
    err = acceptor_recover(n, &r, &next);
    if (err != ERR_OK || next.number == 0) return err;
    const bool is_valid =
        !acceptor_state(n)->writes.bytes && configuration_may_follow(&next, electorate_configuration(n, 0));
    return is_valid ? ERR_OK : ERR_CORRUPT;
}

void voters_record_put_items(const struct node *n, struct buffer *members)
{
    struct buffer record = { 0 };
    if (has_items(n)) voters_record_write(n, &record);
    members->failed |= record.failed;
    for (size_t at = 0; at < record.len && !record.failed; at += PIECE_BYTES) {
        struct member_item item = { .node = bytes_of_text(n->name), .replica = { ITEM_TAG }, .epoch = n->epoch };
        const size_t len = lesser(record.len - at, PIECE_BYTES);
        item.replica.bytes[TAG_BYTES] = (uint8_t)len;
        memcpy(item.replica.bytes + TAG_BYTES + 1, record.ptr + at, len);
        member_put(members, &item);
    }
    buffer_release(&record);
}

static bool is_piece(const struct member_item *item)
{
    return memcmp(item->replica.bytes, ITEM_TAG, TAG_BYTES) == 0 && item->replica.bytes[TAG_BYTES] <= PIECE_BYTES;
}

bool voters_record_is_item(const struct member_item *item)
{
    const struct bytes id = bytes_of(item->replica.bytes, sizeof item->replica.bytes);
    return is_piece(item) || bytes_starts_with(id, "enrolled") || bytes_starts_with(id, "learning");
}

enum err voters_record_recover_items(struct node *n, struct bytes members)
{
    struct buffer record = { 0 };
    struct member_item item;
    for (struct reader r = reader_of(members); member_next(&r, &item) == ERR_OK;) {
        if (is_piece(&item))
            buffer_bytes(&record, bytes_of(item.replica.bytes + TAG_BYTES + 1, item.replica.bytes[TAG_BYTES]));
    }
    enum err err = buffer_end(&record);
    if (err == ERR_OK && record.len > 0) {
        err = voters_record_recover(n, buffer_view(&record));
    } else if (has_items(n)) { /* rule (3) */
        electorate_discard(n);
        acceptor_discard(n);
    }
    buffer_release(&record);
    return err;
}
