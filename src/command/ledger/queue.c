/* SPDX-License-Identifier: Apache-2.0 */
#include "command/ledger/queue.h"

#include "command/reserved.h"
#include "command/write_group.h"

#include <stdlib.h>

#define ROWS_KEY RESERVED_KEY("rows")
#define LONG_ROWS_KEY RESERVED_KEY("long rows")
#define SHORT_ROW_BYTES_MAX 400u
#define LONG_ROW_WEIGHT 4u                                      /* a long row counts as this many more */
#define REFERENCE_BYTES (ROW_POSITION_BYTES + sizeof(uint64_t)) /* less than any row has */

static uint64_t hash_of(struct bytes bytes)
{
    return request_id_of(bytes).low;
}

static uint64_t count_members(struct command_context *c, struct bytes name)
{
    struct read_result reading;
    keyspace_get(c->service->keyspace, ledger_key(c, name).hash, name, &reading);
    command_depend_on(c, reading.commit);
    return reading.exists ? (uint64_t)reading.value : 0;
}

/* The rows must not take the last tenth of --max-memory, since steps are refused at that limit. They keep a small share
 * even then, which a running consumer does not exceed. */
static uint64_t share_bytes(const struct service *service, uint64_t queue_bytes)
{
    const uint64_t limit = keyspace_bytes_limit(service->keyspace);
    if (limit == 0) return service->machine_bytes > 0 ? service->machine_bytes / 8 : INT64_MAX;
    const uint64_t usable = limit - limit / 10 + queue_bytes, used = keyspace_bytes_cached(service->keyspace);
    return lesser(limit / 4, greater(usable - lesser(used, usable), limit / 64));
}

struct queue_size queue_read_size(struct command_context *c)
{
    const uint64_t rows = count_members(c, ROWS_KEY), excess = count_members(c, LONG_ROWS_KEY) * LONG_ROW_WEIGHT;
    const uint64_t rows_max = share_bytes(c->service, (rows + excess) * QUEUE_ROW_BYTES) / QUEUE_ROW_BYTES;
    return (struct queue_size){ rows, rows_max - lesser(excess, rows_max) };
}

static enum err read_range(struct command_context *c, const struct sorted_range *range, struct scored_page *page)
{
    const struct key_ref key = ledger_key(c, ROWS_KEY);
    struct read_result set = { 0 };
    const enum err err = keyspace_range_read(c->service->keyspace, &key, range, page, &set);
    command_depend_on(c, set.commit);
    return err;
}

/* False after the last member, or with *err set. */
static bool next_member(struct scored_page *page, enum err *err, struct member_value *ret_member)
{
    while (*err == ERR_OK) {
        if (scored_page_next(page, ret_member)) return true;
        if (!page->rest) break;
        *err = scored_page_advance(page);
    }
    return false;
}

int64_t queue_read_oldest_ms(struct command_context *c)
{
    struct scored_page page = { 0 };
    struct member_value first;
    enum err err = read_range(c, &(struct sorted_range){ .kind = RANGE_BY_RANK }, &page);
    const int64_t oldest_ms = next_member(&page, &err, &first) ? (int64_t)first.score : 0;
    scored_page_release(&page);
    return oldest_ms;
}

enum err queue_add(struct command_context *c, struct bytes encoded_row, int64_t now_ms)
{
    REQUIRE(c->has_atomic_writes && encoded_row.len > REFERENCE_BYTES);
    struct member_value member = { .name = encoded_row, .score = (double)now_ms };
    uint8_t reference[REFERENCE_BYTES];
    if (encoded_row.len > SHORT_ROW_BYTES_MAX) {
        memcpy(reference, encoded_row.ptr, ROW_POSITION_BYTES);
        little_endian_store(reference + ROW_POSITION_BYTES, hash_of(encoded_row), sizeof(uint64_t));
        member.name = bytes_of(reference, sizeof reference);
        const enum err err = reserved_write_field(c, ledger_key(c, LONG_ROWS_KEY), member.name, encoded_row, 0);
        if (err != ERR_OK) return err;
    }
    return reserved_write(c, ledger_key(c, ROWS_KEY), KEY_SORTED_SET, (struct member_write){ .kind = CHANGE_SET },
                          &member, 1);
}

/* A node that is catching up may have a reference without its row, which it then leaves out. */
enum err queue_visit(struct command_context *c, uint32_t limit, ledger_visitor *visit, void *context)
{
    const struct sorted_range range = { RANGE_BY_RANK, .high.rank = -1, .is_limited = true, .limit = limit };
    struct scored_page page = { 0 };
    struct buffer room = { 0 };
    enum err err = read_range(c, &range, &page);
    for (struct member_value member; next_member(&page, &err, &member);) {
        const struct row_key key = { (int64_t)member.score, hash_of(member.name) };
        struct bytes encoded = member.name;
        struct ledger_row row;
        if (encoded.len == REFERENCE_BYTES)
            err = reserved_read_field(c, ledger_key(c, LONG_ROWS_KEY), member.name, &room, &encoded);
        if (encoded.len > 0 && ledger_row_decode(encoded, &row) && !visit(context, key, &row)) break;
    }
    buffer_release(&room);
    scored_page_release(&page);
    return err;
}

static int compare_keys(const void *a, const void *b)
{
    const struct row_key *first = a, *second = b;
    if (first->written_ms != second->written_ms) return first->written_ms > second->written_ms ? 1 : -1;
    return (first->hash > second->hash) - (first->hash < second->hash);
}

static enum err remove_row(struct command_context *c, struct bytes name)
{
    const struct member_write deletion = { .kind = CHANGE_DELETE };
    write_group_begin(c);
    enum err err =
        reserved_write(c, ledger_key(c, ROWS_KEY), KEY_SORTED_SET, deletion, &(struct member_value){ .name = name }, 1);
    if (err == ERR_OK && name.len == REFERENCE_BYTES)
        err = reserved_write(c, ledger_key(c, LONG_ROWS_KEY), KEY_HASH, deletion,
                             &(struct member_value){ .name = name }, 1);
    write_group_end(c);
    return err;
}

/* The keys are sorted, and have one time. */
static enum err remove_rows_of_ms(struct command_context *c, const struct row_key *keys, uint32_t count,
                                  uint32_t *removed)
{
    const double score = (double)keys->written_ms;
    struct scored_page page = { 0 };
    enum err err =
        read_range(c, &(struct sorted_range){ RANGE_BY_SCORE, { .score = score }, .high.score = score }, &page);
    for (struct member_value member; next_member(&page, &err, &member);) {
        const struct row_key key = { keys->written_ms, hash_of(member.name) };
        if (!bsearch(&key, keys, count, sizeof *keys, compare_keys)) continue;
        err = remove_row(c, member.name);
        *removed += err == ERR_OK;
    }
    scored_page_release(&page);
    return err;
}

enum err queue_remove(struct command_context *c, struct row_key *keys, uint32_t count, uint32_t *removed)
{
    enum err err = ERR_OK;
    if (count > 0) qsort(keys, count, sizeof *keys, compare_keys);
    for (uint32_t first = 0, end = 0; first < count && err == ERR_OK; first = end) {
        while (end < count && keys[end].written_ms == keys[first].written_ms) end++;
        err = remove_rows_of_ms(c, keys + first, end - first, removed);
    }
    return err;
}
