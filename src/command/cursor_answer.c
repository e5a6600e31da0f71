/* SPDX-License-Identifier: Apache-2.0 */
/* The entries of an answer:
 *   keys       position varint, from which a scan starts with this key; flags u8; name string
 *   members    as keyspace_list_members writes them
 *   meter ids  hash u64, bucket name
 *   receipts   as receipt_write writes them
 *
 * Names that do not exist are included, because a transaction or an undecided strict write may have deleted them for
 * only a moment. */
#include "command/cursor_answer.h"

#include "command/receipts.h"

#define KEY_POSITIONS_MAX 4096u

struct answer_page {
    uint64_t next;
    struct buffer *out;
};

static void list_keys(struct keyspace *k, uint32_t db, const struct page_request *r, struct answer_page *page)
{
    struct walk walk = keyspace_walk_at(k, r->from.position);
    struct key_list batch;
    batch.db = db;
    batch.prefix = r->name;
    bool has_more = true;
    uint32_t existing = 0;
    for (uint32_t visited = 0; has_more && visited < KEY_POSITIONS_MAX; visited += LIST_KEYS_MAX) {
        has_more = keyspace_list(k, &walk, LIST_KEYS_MAX, &batch);
        for (const struct listed *key = batch.keys; key < batch.keys + batch.count; key++) {
            buffer_varint(page->out, keyspace_walk_position(k, key->at));
            buffer_u8(page->out,
                      (key->type == KEY_COUNTER ? LISTED_COUNTER : 0) | (key->reading.exists ? LISTED_EXISTS : 0));
            buffer_string(page->out, bytes_of(key->name, key->name_len));
            existing += key->reading.exists;
        }
        if (existing >= r->count || page->out->len >= NAME_LIST_BYTES_MAX) break;
    }
    page->next = has_more ? keyspace_walk_position(k, walk) : 0;
}

/* A key that is no meter any more has no further ids. */
static enum err list_ids(struct keyspace *k, const struct key_ref *key, struct answer_page *page)
{
    struct id_page ids = { .cursor = page->next };
    const enum err err = keyspace_meter_ids(k, key, &ids, &(uint64_t){ 0 });
    const struct stored_id *id = (const void *)ids.ids.ptr;
    for (size_t i = 0; err == ERR_OK && i < ids.ids.len / sizeof *id; i++) {
        buffer_u64(page->out, id[i].hash);
        buffer_bytes(page->out, stored_id_encode_period(id[i], &(struct bucket_name){ 0 }));
    }
    buffer_release(&ids.ids);
    page->next = err == ERR_OK ? ids.cursor : 0;
    return err == ERR_WRONG_TYPE ? ERR_OK : err;
}

static enum err fill_page(struct keyspace *k, uint32_t db, const struct page_request *r, struct answer_page *page)
{
    if (r->kind == PAGE_OF_RECEIPTS) return keyspace_list_receipts(k, db, &page->next, receipt_write, page->out);
    if (r->kind == PAGE_OF_KEYS) {
        list_keys(k, db, r, page);
        return ERR_OK;
    }
    if (!key_name_is_valid(r->name)) return ERR_INVALID;
    const struct key_ref key = key_in_db(r->name, keyspace_hash_key(k, r->name), db);
    if (r->kind == PAGE_OF_METER_IDS) return list_ids(k, &key, page);
    uint32_t cell = (uint32_t)page->next;
    keyspace_list_members(k, &key, r->type, r->count, &cell, page->out);
    page->next = cell;
    return ERR_OK;
}

bool cursor_answer(struct keyspace *k, struct bytes question, struct buffer *out)
{
    struct reader in = reader_of(question);
    const uint8_t subject = reader_u8(&in), kind = reader_u8(&in), type = reader_u8(&in), db = reader_u8(&in);
    struct page_request r = { (enum page_kind)kind, (enum key_type)type, .from.tag = reader_u32(&in) };
    r.from.position = reader_u64(&in);
    r.count = reader_u32(&in);
    r.name = reader_bytes(&in, reader_left(&in));
    if (in.failed || subject != SUBJECT_PAGE || kind >= PAGE_KINDS || type >= KEY_TYPES || db >= DATABASES ||
        r.name.len > NAME_BYTES_MAX || r.from.tag != cursor_own_tag(k))
        return false;
    struct answer_page page = { .next = r.from.position, .out = out };
    buffer_u64(out, 0);
    if (fill_page(k, db, &r, &page) != ERR_OK || buffer_end(out) != ERR_OK || out->len > QUERY_ANSWER_BYTES_MAX)
        return false;
    little_endian_store(out->ptr, page.next, sizeof page.next);
    return true;
}
