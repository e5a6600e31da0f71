/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/replication/corruption_fixture.h"

#include "journal/segment.h"

#include <stdio.h>

#define FILES_MAX 40u

static bool file_name(bool is_snapshot, uint32_t number, const struct disk *disk, char ret_name[STORAGE_NAME_MAX])
{
    snprintf(ret_name, STORAGE_NAME_MAX, "%s-%016x", is_snapshot ? "snapshot" : "journal", number);
    return disk_has(disk, ret_name);
}

static void list_file_blocks(const struct disk *disk, const char *file, struct disk_blocks *blocks)
{
    struct bytes content = disk_content(disk, file);
    struct segment_header header;
    const bool is_snapshot = file[0] == 's';
    if (segment_get_header(content, is_snapshot ? SEGMENT_SNAPSHOT_MAGIC : SEGMENT_MAGIC, &header) != ERR_OK) return;
    for (size_t at = SEGMENT_HEADER_BYTES;;) {
        struct segment_block block;
        if (!segment_get_block(bytes_of(content.ptr + at, content.len - at), &header.file_id, at, &block)) return;
        assert_true(blocks->count < DISK_BLOCKS_MAX);
        struct disk_block *p = &blocks->items[blocks->count++];
        snprintf(p->file, sizeof p->file, "%.40s", file);
        p->from = at;
        p->to = at += SEGMENT_BLOCK_BYTES + block.record_bytes;
        p->is_in_snapshot = is_snapshot;
    }
}

void list_disk_blocks(const struct disk *disk, struct disk_blocks *ret_blocks)
{
    char name[STORAGE_NAME_MAX];
    ret_blocks->count = 0;
    for (uint32_t number = 1; number < FILES_MAX; number++) {
        if (file_name(true, number, disk, name)) list_file_blocks(disk, name, ret_blocks);
        if (file_name(false, number, disk, name)) list_file_blocks(disk, name, ret_blocks);
    }
}

uint8_t kind_at(const struct disk *disk, const struct disk_block *at)
{
    return disk_content(disk, at->file).ptr[at->from + 36];
}

struct id128 id_of(struct pair *p, uint32_t which)
{
    const struct view *view;
    assert_ok(node_view(p->nodes[which].node, p->now_ms, &view));
    struct id128 id = view->replica;
    view_drop(view);
    return id;
}

void prepare_pair(uint64_t seed, uint64_t snapshot_bytes, struct prepared_pair *l)
{
    struct pair *p = &l->pair;
    pair_new(seed, p);
    p->snapshot_bytes = snapshot_bytes;
    assert_ok(pair_start(p, 0));
    assert_ok(pair_start(p, 1));
    pair_settle(p);
    for (uint32_t i = 0; i < 40; i++) assert_ok(pair_add(p, i % 2, i % 20, i + 1));
    pair_settle(p);
    pair_kill(p, 0);
    assert_ok(pair_start(p, 0));
    pair_settle(p);
    for (uint32_t i = 0; i < 20; i++) assert_ok(pair_add(p, i % 2, 10 + i, i + 1));
    pair_settle(p);
    for (uint32_t i = 0; i < 2; i++) l->owners[i] = id_of(p, i);
    pair_kill(p, 1);
    for (uint32_t i = 0; i < 20; i++) assert_ok(pair_add(p, 0, 25 + i, 100 + i));
    for (uint32_t i = 0; i < 10; i++) assert_ok(pair_add(p, 0, 3 * i, 1000));
    pair_kill(p, 0);
    disk_restart(p->nodes[0].disk);
    disk_restart(p->nodes[1].disk);
}

void clone_pair(const struct prepared_pair *l, uint64_t seed, struct pair *ret_pair)
{
    *ret_pair = l->pair;
    ret_pair->wires = NULL;
    ret_pair->wires_count = 0;
    random_init(&ret_pair->random, seed * 31 + 5);
    for (uint32_t i = 0; i < 2; i++) ret_pair->nodes[i].disk = disk_clone(l->pair.nodes[i].disk, seed + i);
}

void begin_both(struct pair *p, uint64_t seed)
{
    pair_new(seed, p);
    p->snapshot_bytes = 1u << 20;
    for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(p, i));
    pair_settle(p);
}

void snapshot_now(struct pair *p, uint32_t which)
{
    pair_kill(p, which);
    p->snapshot_bytes = 1;
    assert_ok(pair_start(p, which));
    assert_ok(pair_add(p, which, 63, 1));
    assert_ok(pair_advance(p, 100));
    pair_kill(p, which);
    p->snapshot_bytes = 1u << 20;
}

void flip_footer(struct pair *p, uint32_t which)
{
    static struct disk_blocks blocks;
    list_disk_blocks(p->nodes[which].disk, &blocks);
    uint32_t footer = blocks.count;
    while (!blocks.items[--footer].is_in_snapshot) continue;
    disk_flip_bit(p->nodes[which].disk, blocks.items[footer].file, blocks.items[footer].from + 30,
                  1); /* the footer holds no entries */
}

void flip_kind(struct pair *p, uint32_t which, uint8_t kind, uint32_t nth)
{
    static struct disk_blocks blocks;
    list_disk_blocks(p->nodes[which].disk, &blocks);
    for (uint32_t i = 0; i < blocks.count; i++) {
        const struct disk_block *at = &blocks.items[i];
        if (kind_at(p->nodes[which].disk, at) != kind || nth-- > 0) continue;
        disk_flip_bit(p->nodes[which].disk, at->file, at->from + 30, 1);
        return;
    }
    fail();
}
