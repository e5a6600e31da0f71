/* SPDX-License-Identifier: Apache-2.0 */
#include "journal/segment.h"

#include "journal/journal.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define SUM_BYTES 8u
#define POSITION_BYTES (16u + 8u + 8u)

/* File header */

void segment_put_header(uint8_t *into, const struct segment_header *header)
{
    little_endian_store(into, header->file_id.magic, 8);
    little_endian_store(into + 8, JOURNAL_VERSION, 4);
    little_endian_store(into + 12, 0, 4);
    memcpy(into + SEGMENT_ID_AT, header->file_id.id.bytes, sizeof header->file_id.id.bytes);
    little_endian_store(into + 32, header->file_id.number, 8);
    little_endian_store(into + 40, header->first_block, 8);
    little_endian_store(into + 48, header->replaces, 8);
    little_endian_store(into + 56, header->synced, 8);
    little_endian_store(into + 64, XXH3_64bits_withSeed(into, 64, header->file_id.magic), 8);
}

static bool header_is_sane(const struct segment_header *header)
{
    uint64_t number = header->file_id.number;
    if (number == 0 || number > SEGMENT_FOUND_MAX) return false;
    if (header->first_block == 0 || header->first_block > SEGMENT_FOUND_MAX) return false;
    if (id128_is_zero(&header->file_id.id)) return false;
    return header->replaces < number && header->synced < SEGMENT_NUMBER_MAX;
}

enum err segment_get_header(struct bytes file, uint64_t magic, struct segment_header *ret_header)
{
    if (file.len < SEGMENT_HEADER_BYTES) return ERR_CORRUPT;
    struct reader r = reader_of(bytes_of(file.ptr, SEGMENT_HEADER_BYTES));
    struct segment_header header = { .file_id.magic = reader_u64(&r) };
    uint32_t version = reader_u32(&r);
    uint32_t zero = reader_u32(&r);
    header.file_id.id = reader_id(&r);
    header.file_id.number = reader_u64(&r);
    header.first_block = reader_u64(&r);
    header.replaces = reader_u64(&r);
    header.synced = reader_u64(&r);
    uint64_t sum = reader_u64(&r);
    if (header.file_id.magic != magic || sum != XXH3_64bits_withSeed(file.ptr, 64, magic)) return ERR_CORRUPT;
    if (version > JOURNAL_VERSION) return ERR_NEWER;
    if (version != JOURNAL_VERSION || zero != 0 || !header_is_sane(&header)) return ERR_CORRUPT;
    *ret_header = header;
    return ERR_OK;
}

/* Blocks */

static uint64_t block_sum(const uint8_t *block, const struct file_id *file_id, uint64_t offset)
{
    uint8_t covered[POSITION_BYTES + SEGMENT_BLOCK_BYTES - SUM_BYTES];
    memcpy(covered, file_id->id.bytes, sizeof file_id->id.bytes);
    little_endian_store(covered + 16, file_id->number, 8);
    little_endian_store(covered + 24, offset, 8);
    memcpy(covered + POSITION_BYTES, block + SUM_BYTES, SEGMENT_BLOCK_BYTES - SUM_BYTES);
    return XXH3_64bits_withSeed(covered, sizeof covered, file_id->magic);
}

enum err segment_append(struct buffer *out, uint8_t kind, struct bytes record)
{
    REQUIRE(record.len <= JOURNAL_RECORD_BYTES_MAX);
    uint8_t *block = buffer_reserve(out, SEGMENT_BLOCK_BYTES + record.len);
    if (!block) {
        out->failed = false; /* the earlier contents are intact */
        return ERR_NOMEM;
    }
    memset(block, 0, SEGMENT_BLOCK_BYTES);
    little_endian_store(block + 24, XXH3_64bits(record.len > 0 ? record.ptr : block, record.len), 8);
    little_endian_store(block + 32, (uint32_t)record.len, 4);
    block[36] = kind;
    if (record.len > 0) memcpy(block + SEGMENT_BLOCK_BYTES, record.ptr, record.len);
    out->len += SEGMENT_BLOCK_BYTES + record.len;
    return ERR_OK;
}

static struct segment_block block_fields(const uint8_t *block)
{
    struct reader r = reader_of(bytes_of(block + SUM_BYTES, SEGMENT_BLOCK_BYTES - SUM_BYTES));
    struct segment_block fields = { .number = reader_u64(&r) };
    fields.synced = reader_u64(&r);
    fields.record_sum = reader_u64(&r);
    fields.record_bytes = reader_u32(&r);
    fields.kind = reader_u8(&r);
    return fields;
}

uint64_t segment_seal(uint8_t *blocks, size_t len, const struct file_id *file_id, uint64_t offset,
                      uint64_t number_first, uint64_t synced)
{
    uint64_t number = number_first;
    for (size_t at = 0; at < len; number++) {
        uint8_t *block = blocks + at;
        little_endian_store(block + 8, number, 8);
        little_endian_store(block + 16, synced, 8);
        little_endian_store(block, block_sum(block, file_id, offset + at), 8);
        at += SEGMENT_BLOCK_BYTES + block_fields(block).record_bytes;
        REQUIRE(at <= len);
    }
    return number;
}

bool segment_get_block(struct bytes here, const struct file_id *file_id, uint64_t offset,
                       struct segment_block *ret_block)
{
    if (here.len < SEGMENT_BLOCK_BYTES) return false;
    if (little_endian_load(here.ptr, 8) != block_sum(here.ptr, file_id, offset)) return false;
    struct segment_block block = block_fields(here.ptr);
    bool padded = here.ptr[37] == 0 && here.ptr[38] == 0 && here.ptr[39] == 0;
    if (!padded || block.kind == 0 || block.kind > SEGMENT_KIND_FOOTER) return false;
    if (block.record_bytes > JOURNAL_RECORD_BYTES_MAX || block.number >= SEGMENT_NUMBER_MAX) return false;
    *ret_block = block;
    return true;
}

bool segment_get_record(struct bytes here, const struct segment_block *block, struct bytes *ret_record)
{
    if (here.len < SEGMENT_BLOCK_BYTES || here.len - SEGMENT_BLOCK_BYTES < block->record_bytes) return false;
    const uint8_t *record = here.ptr + SEGMENT_BLOCK_BYTES;
    if (XXH3_64bits(record, block->record_bytes) != block->record_sum) return false;
    *ret_record = bytes_of(record, block->record_bytes);
    return true;
}

/* A cheap filter that little but a header passes, so that a search rarely computes a checksum. */
static bool may_be_header(const uint8_t *at, uint64_t number_min)
{
    if (at[36] == 0 || at[36] > SEGMENT_KIND_FOOTER || at[37] != 0 || at[38] != 0 || at[39] != 0) return false;
    uint64_t number = little_endian_load(at + 8, 8);
    return number >= number_min && number < SEGMENT_NUMBER_MAX;
}

bool segment_find_header(struct bytes here, uint64_t offset, const struct file_id *file_id, uint64_t number_min,
                         size_t *ret_skip, struct segment_block *ret_block)
{
    for (size_t at = 0; at + SEGMENT_BLOCK_BYTES <= here.len; at++) {
        if (!may_be_header(here.ptr + at, number_min)) continue;
        if (!segment_get_block(bytes_of(here.ptr + at, here.len - at), file_id, offset + at, ret_block)) continue;
        *ret_skip = at;
        return true;
    }
    return false;
}

uint64_t segment_synced(struct bytes file, size_t from, const struct file_id *file_id)
{
    uint64_t synced = 0;
    size_t skip;
    struct segment_block block;
    while (from < file.len &&
           segment_find_header(bytes_of(file.ptr + from, file.len - from), from, file_id, 1, &skip, &block)) {
        if (block.synced > synced && block.synced < SEGMENT_NUMBER_MAX) synced = block.synced;
        from += skip + SEGMENT_BLOCK_BYTES;
    }
    return synced;
}
