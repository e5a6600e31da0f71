/* SPDX-License-Identifier: Apache-2.0 */
/* Recovers a real node from an arbitrary data directory. Either the directory is refused and left unchanged, or it
 * opens. Then it must reopen with the same state, and new increments must survive the next restart.
 *
 * Input: files, each as a name index (one byte), length (two bytes) and content. The mutator generates directories by
 * running real nodes. It also edits headers and records and recomputes the checksums. fuzz_journal.c covers corruption
 * that checksums detect. */
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "fuzz/forge.h"
#include "fuzz/harness.h"
#include "journal/journal.h"
#include "journal/segment.h"
#include "node/context.h"
#include "sim/world/disk.h"
#include "test/unit/node/mock_peer.h"

#define FILES_MAX 12u
#define FILE_BYTES_MAX 60000u

static const char *const file_names[] = {
    "journal-0000000000000001",
    "journal-0000000000000002",
    "journal-0000000000000003",
    "journal-0000000000000004",
    "journal-0000000000000005",
    "journal-0000000000000006",
    "journal-0000000000000007",
    "snapshot-0000000000000001",
    "snapshot-0000000000000002",
    "snapshot-0000000000000003",
    "snapshot-0000000000000004",
    "snapshot-0000000000000005",
    "journal.tmp",
    "snapshot.tmp",
    "spare-a",
    "spare-b",
    "journal-3fffffffffff0000",
    "journal-0000000000000000",
    "journal-000000000000000G",
    "notes.txt",
};
#define NAMES (sizeof file_names / sizeof *file_names)

/* A process: journal and node on a disk. */
struct process {
    struct disk *disk;
    struct journal *journal;
    struct node *node;
    struct stats stats;
    uint64_t now_ms;
    bool rotate_due;
    struct snapshot *snapshot;
};

static enum err recover_fenced(void *node, uint8_t kind, struct bytes record)
{
    return node_recover(node, kind, fence_copy(0, record));
}

static enum err process_open(struct process *p, uint64_t incarnation_id)
{
    const struct node_options options = { .name = NODE_UNDER_TEST,
                                          .cluster = MOCK_CLUSTER,
                                          .heartbeat_ms = 500,
                                          .peer_timeout_ms = 3000,
                                          .backoff_ms_min = 500,
                                          .backoff_ms_max = 30000,
                                          .durability_sync = true,
                                          .stripes = 2,
                                          .snapshot_bytes = 1500,
                                          .hash_seed = 1,
                                          .random_seed = 1,
                                          .incarnation_id = incarnation_id,
                                          .replica = incarnation_id < 70
                                                         ? peer_id(1)
                                                         : (struct id128){ { 0xaa, (uint8_t)incarnation_id } },
                                          .stats = &p->stats };
    struct journal_options journal = { .storage = disk_storage(p->disk), .segment_bytes = 600 };
    struct journal_report report;
    memset(journal.id.bytes, 0x5a, sizeof journal.id.bytes);
    p->journal = NULL;
    REQUIRE(node_new(&options, &p->node) == ERR_OK);
    return journal_open(&journal, recover_fenced, p->node, &p->journal, &report);
}

static void process_close(struct process *p)
{
    snapshot_free(p->snapshot);
    journal_close(p->journal);
    node_free(p->node);
    p->snapshot = NULL;
    p->journal = NULL;
    p->node = NULL;
    disk_kill(p->disk);
}

/* Executes the journal actions. ERR_FULL ends the process. */
static enum err execute_actions(struct process *p, struct actions *actions)
{
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < actions->count && err == ERR_OK; i++) {
        const struct action *a = &actions->items[i];
        if (a->kind == ACTION_ROTATE) p->rotate_due = true;
        if (a->kind == ACTION_SNAPSHOT) {
            struct snapshot_options options = { p->journal,           p->node->keyspace, p->node->replicas,
                                                a->as.append.segment, RECORD_ENTRIES,    RECORD_RECEIPTS };
            err = snapshot_begin(&options, &p->snapshot);
        }
        if (a->kind != ACTION_APPEND && a->kind != ACTION_SNAPSHOT) continue;
        for (uint32_t k = 0; k < a->as.append.count && err == ERR_OK; k++) {
            const struct record *r = &a->as.append.records[k];
            struct bytes bytes = bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip);
            bool is_append = a->kind == ACTION_APPEND;
            err = is_append ? journal_append(p->journal, r->kind, bytes) : snapshot_append(p->snapshot, r->kind, bytes);
        }
    }
    actions_release(actions);
    return err;
}

static enum err process_step(struct process *p, struct event event)
{
    struct actions actions = { 0 };
    event.now_ms = p->now_ms;
    event.wall_ms = UINT64_C(1700000000000);
    REQUIRE(node_step(p->node, &event, &actions) == ERR_OK);
    return execute_actions(p, &actions);
}

static enum err snapshot_whole(struct process *p)
{
    bool done = false;
    enum err err = ERR_OK;
    while (err == ERR_OK && !done) err = snapshot_step(p->snapshot, 8, &done);
    if (err == ERR_OK) err = journal_sync(p->journal);
    if (err == ERR_OK) err = snapshot_finish(p->snapshot);
    snapshot_free(p->snapshot);
    p->snapshot = NULL;
    return err;
}

/* Syncs all appends and reports that to the node. */
static enum err process_sync(struct process *p)
{
    enum err err = ERR_OK;
    while (err == ERR_OK && p->node->commits.synced < p->node->commits.appended) {
        err = journal_write(p->journal);
        if (err == ERR_OK) err = journal_sync(p->journal);
        if (err != ERR_OK) return err;
        err = process_step(p, (struct event){ .kind = EVENT_SYNCED, .as.done.append = p->node->commits.appended });
    }
    struct event size = { .kind = EVENT_JOURNAL };
    size.as.journal.bytes = journal_bytes(p->journal);
    size.as.journal.snapshot_bytes = journal_snapshot_bytes(p->journal);
    if (err == ERR_OK) err = process_step(p, size);
    if (err == ERR_OK && p->rotate_due) {
        struct event rotated = { .kind = EVENT_ROTATED };
        p->rotate_due = false;
        err = journal_rotate(p->journal, &rotated.as.rotated.segment);
        if (err == ERR_OK) err = process_step(p, rotated);
    }
    if (err == ERR_OK && p->snapshot) err = snapshot_whole(p);
    return err;
}

static enum err process_start(struct process *p)
{
    struct actions actions = { 0 };
    p->now_ms = 5000;
    enum err err = node_start(p->node, p->now_ms, UINT64_C(1700000000000), &actions);
    if (err != ERR_OK) {
        actions_release(&actions);
        return err;
    }
    err = execute_actions(p, &actions);
    return err == ERR_OK ? process_sync(p) : err;
}

static struct read_result read_ours(struct process *p)
{
    struct bytes name = bytes_of_text("ours");
    struct read_result reading;
    keyspace_get(p->node->keyspace, keyspace_hash(p->node->keyspace, name), name, &reading);
    return reading;
}

static enum err count_ours(struct process *p, int64_t delta)
{
    struct bytes name = bytes_of_text("ours");
    struct read_result reading;
    enum err err = keyspace_add(p->node->keyspace, keyspace_hash(p->node->keyspace, name), name, delta, &reading);
    if (err == ERR_OK) err = process_step(p, (struct event){ .kind = EVENT_DIRTY });
    return err == ERR_OK ? process_sync(p) : err;
}

/* The oracle */

/* Runs the file parsers on bytes that end at an unmapped page, since recovery's buffers have slack that hides
 * overreads. */
static void check_file(bool is_snapshot, struct bytes content)
{
    struct bytes file = fence_copy(1, content), record;
    struct segment_header header;
    struct segment_block block;
    if (segment_get_header(file, is_snapshot ? SEGMENT_SNAPSHOT_MAGIC : SEGMENT_MAGIC, &header) != ERR_OK) return;
    size_t at = SEGMENT_HEADER_BYTES;
    while (segment_get_block(bytes_of(file.ptr + at, file.len - at), &header.file_id, at, &block)) {
        if (!segment_get_record(bytes_of(file.ptr + at, file.len - at), &block, &record)) break;
        at += SEGMENT_BLOCK_BYTES + record.len;
        REQUIRE(at <= file.len);
    }
    uint64_t promised = segment_synced(file, SEGMENT_HEADER_BYTES, &header.file_id);
    REQUIRE(promised == 0 || file.len >= SEGMENT_HEADER_BYTES + SEGMENT_BLOCK_BYTES);
}

static struct disk *disk_from(struct bytes input)
{
    struct disk *disk = disk_new(1, 0);
    struct reader r = reader_of(input);
    for (uint32_t i = 0; i < FILES_MAX && reader_left(&r) >= 3; i++) {
        const char *name = file_names[reader_u8(&r) % NAMES];
        size_t len = reader_u16(&r);
        struct bytes content = reader_bytes(&r, len < reader_left(&r) ? len : reader_left(&r));
        check_file(name[0] == 's', content);
        disk_put(disk, name, content);
    }
    return disk;
}

struct own_scan {
    const struct node *node;
    bool is_made_up;
};

static void visit_own(void *context, const struct visit *visit)
{
    struct own_scan *scan = context;
    const uint64_t known = replicas_version(scan->node->replicas, scan->node->own)->known;
    for (uint32_t i = 0; i < visit->count; i++)
        scan->is_made_up |= visit->entries[i].replica == scan->node->own && visit->entries[i].entry.seq > known;
}

/* A forged reassignment can fall in the middle of an incarnation, which leaves own entries above the replica's version.
 * No node writes such a record, so later increments are not checked. */
static bool is_made_up(const struct process *p)
{
    struct own_scan scan = { .node = p->node };
    struct walk walk = { 0 };
    while (keyspace_walk(p->node->keyspace, &walk, 1024, visit_own, &scan)) continue;
    return scan.is_made_up;
}

/* Provenance is encoded under an id derived from its baseline's (crdt/baselines.h). A forged replica can have that very
 * id, and a list with both does not round-trip. Real ids are random and do not collide. */
static bool has_provenance_id(const struct replicas *replicas)
{
    const uint32_t count = replicas_count(replicas);
    for (uint32_t i = 1; i < count; i++) {
        for (uint32_t k = 1; k < count; k++) {
            if (provenance_item_incarnation(replicas_id(replicas, i), replicas_id(replicas, k)) != 0) return true;
        }
    }
    return false;
}

/* A directory that opened once must reopen with the same state, accept an increment and keep it. */
static void check_opened(struct process *p)
{
    uint64_t state = node_state(p->node);
    process_close(p);
    REQUIRE(process_open(p, 77) == ERR_OK);
    REQUIRE(node_state(p->node) == state);
    const bool is_checked = !is_made_up(p);
    enum err err = process_start(p);
    if (err == ERR_OK) {
        struct read_result before = read_ours(p);
        err = count_ours(p, 1);
        REQUIRE(err == ERR_OK || (err == ERR_RANGE && before.value == INT64_MAX));
        int64_t counted = read_ours(p).value;
        const bool is_clear = !has_provenance_id(p->node->replicas);
        process_close(p);
        err = process_open(p, 78);
        REQUIRE(err == ERR_OK || (err == ERR_CORRUPT && !is_clear));
        REQUIRE(read_ours(p).value == counted || !is_checked || !is_clear);
    } else {
        REQUIRE(err == ERR_CORRUPT); /* records that this program does not write */
    }
    process_close(p);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct process p = { .disk = disk_from(bytes_of(data, size)) };
    uint64_t digest = disk_digest(p.disk);
    enum err err = process_open(&p, 76);
    if (err == ERR_OK) {
        check_opened(&p);
    } else {
        REQUIRE(err == ERR_CORRUPT || err == ERR_NEWER || err == ERR_INVALID);
        REQUIRE(disk_digest(p.disk) == digest);
        process_close(&p);
    }
    disk_free(p.disk);
    return 0;
}

/* The mutator */

static void put_file(struct buffer *out, uint8_t which, struct bytes content)
{
    if (content.len > FILE_BYTES_MAX) content.len = FILE_BYTES_MAX;
    buffer_u8(out, which);
    buffer_u16(out, (uint16_t)content.len);
    buffer_bytes(out, content);
}

static void put_directory(struct buffer *out, const struct disk *disk)
{
    for (size_t i = 0; i < NAMES; i++) {
        if (disk_has(disk, file_names[i])) put_file(out, (uint8_t)i, disk_content(disk, file_names[i]));
    }
}

/* Delivers a peer's frame on the only link. */
static enum err deliver(struct process *p, enum frame_kind kind, const struct buffer *body)
{
    struct shared *frame = frame_new(kind, buffer_view(body));
    REQUIRE(frame);
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link.link = 2 };
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    enum err err = process_step(p, event);
    shared_drop(frame);
    return err;
}

/* One incarnation, from start to kill: some increments and some blocks from a peer. */
static enum err run_incarnation(struct random *random, struct process *p, uint64_t incarnation_id)
{
    struct buffer body = { 0 };
    const struct hello hello = peer_hello("p2:1", 2);
    REQUIRE(process_open(p, incarnation_id) == ERR_OK);
    enum err err = process_start(p);
    struct event up = { .kind = EVENT_LINK_UP, .as.link = { .link = 2, .address = "x" } };
    if (err == ERR_OK) err = process_step(p, up);
    hello_write(&body, &hello);
    if (err == ERR_OK) err = deliver(p, FRAME_HELLO, &body);
    for (uint64_t left = random_below(random, 24); left > 0 && err == ERR_OK; left--) {
        buffer_clear(&body);
        forge_block(random, false, &body);
        if (random_below(random, 3) == 0) err = deliver(p, FRAME_BLOCK, &body);
        if (err == ERR_OK) err = count_ours(p, 1);
    }
    buffer_release(&body);
    process_close(p);
    return err;
}

/* Generates the directory that a node leaves after a few incarnations. */
static void generate_directory(struct random *random, struct buffer *out)
{
    struct process p = { .disk = disk_new(random_u64(random), 0) };
    enum err err = ERR_OK;
    for (uint64_t incarnations = 1 + random_below(random, 3); incarnations > 0 && err == ERR_OK; incarnations--)
        err = run_incarnation(random, &p, incarnations);
    put_directory(out, p.disk);
    disk_free(p.disk);
}

static void vary_header(struct random *random, struct segment_header *header)
{
    uint64_t small = random_below(random, 12);
    /* Just above the limit, or far enough below it that it is never reached. */
    if (random_below(random, 32) == 0) small = SEGMENT_FOUND_MAX + 1 - 4096 * random_below(random, 2);
    switch (random_below(random, 12)) {
    case 0:
        header->first_block = small;
        break;
    case 1:
        header->replaces = small;
        break;
    case 2:
        header->synced = small;
        break;
    case 3:
        header->file_id.number = small;
        break;
    case 4:
        if (small < 2) memset(header->file_id.id.bytes, small == 0 ? 0 : 0x77, sizeof header->file_id.id.bytes);
        break;
    default:
        break;
    }
}

/* Copies one record, or mutates, replaces or drops it. */
static void vary_record(struct random *random, uint8_t kind, struct bytes record, struct buffer *blocks)
{
    struct buffer content = { 0 };
    uint64_t dice = random_below(random, 24);
    buffer_bytes(&content, record);
    if (dice == 0) kind = (uint8_t)random_below(random, 9);
    if (dice == 1) kind = (uint8_t)random_u64(random);
    if (dice == 2 || dice == 3) mutate_buffer(&content);
    if (dice == 7) {
        static const uint8_t kinds[] = { RECORD_HISTORIES, RECORD_VOTES, RECORD_REASSIGNMENT, RECORD_ACCEPTOR,
                                         RECORD_VOTERS };
        REQUIRE(segment_append(blocks, kind, buffer_view(&content)) == ERR_OK);
        kind = kinds[random_below(random, sizeof kinds)];
        buffer_clear(&content);
        if (kind == RECORD_ACCEPTOR)
            forge_acceptor(random, &content);
        else if (kind == RECORD_VOTERS)
            forge_voters(random, &content);
        else
            forge_history(random, kind, &content);
    }
    if (dice == 4) buffer_clear(&content);
    if (dice == 4) forge_block(random, kind == RECORD_ENTRIES, &content);
    if (dice != 5) REQUIRE(segment_append(blocks, kind, buffer_view(&content)) == ERR_OK);
    if (dice == 6) REQUIRE(segment_append(blocks, kind, buffer_view(&content)) == ERR_OK);
    buffer_release(&content);
}

/* Parses a file, mutates it and recomputes its checksums. Returns false if its header is invalid. */
static bool vary_file(struct random *random, bool is_snapshot, struct bytes file, struct buffer *out)
{
    struct segment_header header;
    if (segment_get_header(file, is_snapshot ? SEGMENT_SNAPSHOT_MAGIC : SEGMENT_MAGIC, &header) != ERR_OK) return false;
    const struct file_id place = header.file_id;
    struct buffer blocks = { 0 };
    struct segment_block block;
    struct bytes record;
    uint64_t first = 0, synced = 0;
    size_t at = SEGMENT_HEADER_BYTES;
    while (segment_get_block(bytes_of(file.ptr + at, file.len - at), &place, at, &block)) {
        if (!segment_get_record(bytes_of(file.ptr + at, file.len - at), &block, &record)) break;
        if (first == 0) first = block.number;
        synced = block.synced;
        vary_record(random, block.kind, record, &blocks);
        at += SEGMENT_BLOCK_BYTES + record.len;
    }
    vary_header(random, &header);
    if (random_below(random, 16) == 0) first = random_below(random, 12);
    if (random_below(random, 16) == 0) synced = random_below(random, 12);
    uint8_t *into = buffer_reserve(out, SEGMENT_HEADER_BYTES);
    REQUIRE(into);
    segment_put_header(into, &header);
    out->len += SEGMENT_HEADER_BYTES;
    segment_seal(blocks.ptr, blocks.len, &header.file_id, SEGMENT_HEADER_BYTES, first, synced);
    buffer_bytes(out, buffer_view(&blocks));
    for (uint64_t zeros = is_snapshot ? 0 : random_below(random, 80); zeros > 0; zeros--) buffer_u8(out, 0);
    buffer_release(&blocks);
    return true;
}

static void vary_directory(struct random *random, struct bytes input, struct buffer *out)
{
    struct reader r = reader_of(input);
    for (uint32_t i = 0; i < FILES_MAX && reader_left(&r) >= 3; i++) {
        uint8_t which = reader_u8(&r) % NAMES;
        size_t len = reader_u16(&r);
        struct bytes content = reader_bytes(&r, len < reader_left(&r) ? len : reader_left(&r));
        struct buffer changed = { 0 };
        uint64_t dice = random_below(random, 12);
        if (dice > 5 || !vary_file(random, file_names[which][0] == 's', content, &changed))
            buffer_bytes(&changed, content);
        if (dice == 6) mutate_buffer(&changed);
        if (dice == 7) which = (uint8_t)random_below(random, NAMES);
        if (dice == 8) changed.len = (size_t)random_below(random, changed.len + 1);
        if (dice != 9) put_file(out, which, buffer_view(&changed));
        if (dice == 10) put_file(out, (uint8_t)((which + 1u) % NAMES), buffer_view(&changed));
        buffer_release(&changed);
    }
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed)
{
    struct random random;
    struct buffer out = { 0 };
    random_init(&random, seed);
    uint64_t dice = random_below(&random, 16);
    if (dice == 0) return LLVMFuzzerMutate(data, size, size_max);
    if (dice == 1 || size < 8)
        generate_directory(&random, &out);
    else
        vary_directory(&random, bytes_of(data, size), &out);
    return mutator_finish(&out, data, size_max);
}
