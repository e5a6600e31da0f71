/* SPDX-License-Identifier: Apache-2.0 */
#include "command/ledger/heads.h"

#include "command/reserved.h"

#define HEAD_KEY_PREFIX RESERVED_PREFIX "head "
#define HEAD_KEY_BYTES (sizeof HEAD_KEY_PREFIX - 1 + 13u) /* with the hash and the database */
#define DELETED_HEAD_TTL_MS (UINT64_C(90) * 86400000)
#define REGION_FIELD_BYTES sizeof(uint64_t)
#define PAYERS_MARK UINT64_C(0x706179657273) /* in a stored electorate, for rule (2) */

/* The first byte of a stored head. */
enum { MARK_LIVE = 'l', MARK_DELETED = 'd' };

struct stored_head {
    struct chain_head head;
    uint64_t electorate, foreign_digest; /* when it was written */
    bool is_own;
};

static struct bytes name_key(const struct command_context *c, struct bytes budget, uint8_t room[HEAD_KEY_BYTES])
{
    const struct request_id hash = request_id_of(budget);
    uint8_t *end = room + sizeof HEAD_KEY_PREFIX - 1;
    memcpy(room, HEAD_KEY_PREFIX, sizeof HEAD_KEY_PREFIX - 1);
    little_endian_store(end, hash.low, 8);
    little_endian_store(end + 8, hash.high, 4);
    end[12] = (uint8_t)c->db;
    return bytes_of(room, HEAD_KEY_BYTES);
}

static void encode(const struct stored_head *stored, struct buffer *out)
{
    const struct chain_head *h = &stored->head;
    buffer_u8(out, h->is_deleted ? MARK_DELETED : MARK_LIVE);
    buffer_u64(out, stored->electorate ^ PAYERS_MARK);
    buffer_varint(out, stored->foreign_digest);
    buffer_u64(out, h->position.chain);
    buffer_varint(out, (uint64_t)h->position.seq);
    buffer_varint(out, (uint64_t)h->at_ms);
    buffer_signed(out, h->balance);
    /* Release 0.9.0 accepts no further field, but ignores the summary of 0 costs. */
    buffer_varint(out, (uint64_t)h->costs.count);
    buffer_varint(out, (uint64_t)h->costs.latest_ms);
    buffer_signed(out, h->costs.sum);
    buffer_signed(out, h->costs.count > 0 ? h->costs.purchased : h->purchased);
}

/* False after the last. */
static bool next_head(struct member_page *page, uint64_t own_region, struct stored_head *ret_stored)
{
    for (struct member_value field; member_page_next(page, &field);) {
        if (field.name.len != REGION_FIELD_BYTES || field.text.len == 0) continue;
        struct reader r = reader_of(field.text);
        struct chain_head *h = &ret_stored->head;
        *h = (struct chain_head){ .is_deleted = reader_u8(&r) == MARK_DELETED };
        ret_stored->is_own = little_endian_load(field.name.ptr, REGION_FIELD_BYTES) == own_region;
        ret_stored->electorate = reader_u64(&r) ^ PAYERS_MARK;
        ret_stored->foreign_digest = reader_varint(&r);
        h->position.chain = reader_u64(&r);
        h->position.seq = (int64_t)reader_varint(&r);
        h->at_ms = (int64_t)reader_varint(&r);
        h->balance = reader_signed(&r);
        if (reader_left(&r) > 0) {
            h->costs.count = (int64_t)reader_varint(&r);
            h->costs.latest_ms = (int64_t)reader_varint(&r);
            h->costs.sum = reader_signed(&r);
            h->purchased = h->costs.purchased = reader_signed(&r);
            h->has_purchased = true;
        }
        if (reader_end(&r) == ERR_OK) return true;
    }
    return false;
}

/* A row is never older than its parent, so a tie goes to the higher seq. */
static bool is_later(const struct chain_head *a, const struct chain_head *b)
{
    if (a->position.chain == CHAIN_NONE || b->position.chain == CHAIN_NONE) return b->position.chain == CHAIN_NONE;
    return a->at_ms != b->at_ms ? a->at_ms > b->at_ms : a->position.seq > b->position.seq;
}

/* Rule (3). */
static void list_merged(struct member_page *page, struct heads *heads)
{
    char room[CHAIN_TEXT_BYTES];
    page->read = 0;
    for (struct stored_head stored; next_head(page, 0, &stored);) {
        const struct ledger_position at = stored.head.position;
        if (at.chain == CHAIN_NONE || at.chain == heads->latest.position.chain) continue;
        buffer_printf(&heads->merged, "%s%s:%lld", heads->merged.len > 0 ? " " : "", ledger_chain_text(at.chain, room),
                      (long long)at.seq);
    }
}

static uint64_t digest_of(const struct chain_head *head)
{
    return head->position.chain + (uint64_t)head->position.seq;
}

static void choose_head(struct member_page *page, struct strict_writer writer, struct heads *heads)
{
    struct stored_head own = { 0 }, latest = { 0 };
    uint64_t all_digest = 0;
    for (struct stored_head stored; next_head(page, writer.region, &stored);) {
        if (stored.is_own) own = stored;
        if (!stored.is_own) heads->foreign_digest += digest_of(&stored.head);
        all_digest += digest_of(&stored.head);
        if (is_later(&stored.head, &latest.head)) latest = stored;
    }
    const bool has_foreign_news = !own.is_own || own.foreign_digest != heads->foreign_digest;
    if (!has_foreign_news) latest = own;
    heads->latest = latest.head;
    /* A head that was written in view of all the others has merged them already. */
    const bool has_seen_all = latest.foreign_digest == all_digest - digest_of(&latest.head);
    if (has_foreign_news && !has_seen_all) list_merged(page, heads);
    if (latest.head.position.chain == CHAIN_NONE)
        heads->succession = SUCCESSION_NEW_CHAIN;
    else if (!has_foreign_news && own.electorate == writer.electorate)
        heads->succession = SUCCESSION_SAME_CHAIN;
    else
        heads->succession = latest.is_own ? SUCCESSION_RESET : SUCCESSION_NEW_CHAIN;
}

enum err heads_read(struct command_context *c, struct bytes budget, struct heads *ret_heads)
{
    struct keyspace *k = c->service->keyspace;
    uint8_t room[HEAD_KEY_BYTES];
    const struct key_ref key = ledger_key(c, name_key(c, budget, room));
    struct member_page page = { 0 };
    struct read_result hash = { 0 };
    const enum err err = keyspace_scan_members(k, &key, KEY_HASH, UINT16_MAX, &page, &hash);
    command_depend_on(c, hash.commit);
    *ret_heads = (struct heads){ .exist = hash.exists, .has_ttl = hash.exists && hash.expires_ms > 0 };
    if (err == ERR_OK) choose_head(&page, keyspace_strict_writer(k), ret_heads);
    buffer_release(&page.bytes);
    return err == ERR_OK ? buffer_end(&ret_heads->merged) : err;
}

static enum err remove_ttl(struct command_context *c, struct bytes name)
{
    static const struct change persist = { CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST, .any_type = true };
    struct changed changed = { 0 };
    const enum err err = keyspace_change(c->service->keyspace, ledger_key(c, name).hash, name, &persist, &changed);
    command_depend_on(c, changed.after.commit);
    return err;
}

enum err heads_write(struct command_context *c, struct bytes budget, const struct heads *heads)
{
    const struct strict_writer writer = keyspace_strict_writer(c->service->keyspace);
    const bool is_deleted = heads->latest.is_deleted;
    uint8_t room[HEAD_KEY_BYTES], region[REGION_FIELD_BYTES];
    const struct bytes name = name_key(c, budget, room);
    struct buffer value = { 0 };
    little_endian_store(region, writer.region, sizeof region);
    encode(&(struct stored_head){ heads->latest, writer.electorate, heads->foreign_digest, .is_own = true }, &value);
    enum err err = buffer_end(&value);
    if (err == ERR_OK && heads->has_ttl && !is_deleted) err = remove_ttl(c, name);
    if (err == ERR_OK)
        err = reserved_write_field(c, ledger_key(c, name), bytes_of(region, sizeof region), buffer_view(&value),
                                   is_deleted ? DELETED_HEAD_TTL_MS : 0);
    buffer_release(&value);
    return err;
}
