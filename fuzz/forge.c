/* SPDX-License-Identifier: Apache-2.0 */
#include "fuzz/forge.h"

#include "base/alloc.h"
#include "cluster/cluster_id.h"
#include "cluster/member_status.h"
#include "cluster/message.h"
#include "cluster/relay_message.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "node/forward_gate.h"
#include "node/strict/forward_link.h"
#include "test/unit/node/mock_peer.h"

static bool one_in(struct random *r, uint64_t chances)
{
    return random_below(r, chances) == 0;
}

struct id128 forge_id(struct random *r)
{
    struct id128 id = peer_id((uint8_t)(1 + random_below(r, FORGE_IDS)));
    if (one_in(r, 32)) id.bytes[2] = (uint8_t)random_u64(r);
    return id;
}

struct bytes forge_name(struct random *r, char into[16])
{
    static const uint8_t longest[NAME_BYTES_MAX];
    /* Two fields and the head of the hash "a", a counter in database 1, and an escaped key. */
    static const char *const encoded[] = { "\220\1af\365", "\220\1a\365", "\240a\365", "\201a\365", "\1\365" };
    if (one_in(r, 8)) return bytes_of_text(encoded[random_below(r, sizeof encoded / sizeof *encoded)]);
    if (one_in(r, 64)) return bytes_of(longest, NAME_BYTES_MAX - random_below(r, 2));
    size_t len = one_in(r, 4) ? 15 : 1;
    memset(into, 'a' + (int)random_below(r, 8), len);
    return bytes_of(into, len);
}

uint64_t forge_seq(struct random *r)
{
    if (one_in(r, 24)) return UINT64_MAX - random_below(r, 3);
    return random_below(r, one_in(r, 8) ? 5000 : 24);
}

/* A small incarnation id, or one that the node or its peers use in most targets. */
static uint64_t forge_incarnation_id(struct random *r)
{
    return one_in(r, 2) ? random_below(r, 4) : (one_in(r, 2) ? 0x1000u : 0x2000u) + 1 + random_below(r, 4);
}

int128 forge_net(struct random *r)
{
    int128 net = (int128)random_below(r, 300) - 100;
    if (one_in(r, 6)) net = (int128)random_u64(r) << random_below(r, 47);
    return one_in(r, 3) ? -net : net;
}

static struct timestamp forge_timestamp(struct random *r, uint32_t replicas)
{
    return (struct timestamp){ 1 + random_below(r, 9), 1 + (uint32_t)random_below(r, replicas) };
}

/* Sorted by index, without the owner. */
static void forge_baselines(struct random *r, uint32_t owner, uint32_t replicas, struct baseline_list *ret_list)
{
    struct replica_baseline *items = mem_alloc(replicas * sizeof *items);
    REQUIRE(items);
    *ret_list = (struct baseline_list){ .items = items };
    for (uint32_t i = 1; i <= replicas; i++) {
        if (i == owner || one_in(r, 2)) continue;
        items[ret_list->count++] =
            (struct replica_baseline){ .replica = i, .baseline = { 1 + random_below(r, 24), forge_net(r) } };
    }
}

#define CLOCK_US UINT64_C(1700000000000000) /* where the clock of most targets starts */

static uint64_t forge_time_us(struct random *r)
{
    if (one_in(r, 32)) return UINT64_MAX - random_below(r, 2);
    return one_in(r, 4) ? 1 + random_below(r, 9) : CLOCK_US + 500000 * random_below(r, 8);
}

static generation_id forge_recorded_generation(struct random *r)
{
    if (one_in(r, 8)) return one_in(r, 2) ? GENERATION_LEGACY_PERSISTENT : CLOCK_US / 1000 + random_below(r, 4000);
    return generation_make(forge_time_us(r), one_in(r, 4) ? ORIGIN_AFTER_TTL : ORIGIN_WITHOUT_TTL);
}

generation_id forge_generation(struct random *r)
{
    return one_in(r, 4) ? GENERATION_UNRECORDED : forge_recorded_generation(r);
}

static struct ttl forge_ttl(struct random *r)
{
    struct ttl ttl = { forge_recorded_generation(r), forge_time_us(r), EXPIRY_NEVER };
    if (ttl.timestamp < generation_born(ttl.since)) ttl.timestamp = generation_born(ttl.since);
    if (!one_in(r, 4)) ttl.at_ms = forge_time_us(r) / 1000;
    return ttl;
}

/* Of a SET, a DEL, a SET NX, or nothing. */
static struct assignment forge_assignment(struct random *r, uint32_t replicas)
{
    struct assignment a = { .has_value = one_in(r, 2) };
    const bool is_created = a.has_value && one_in(r, 3);
    if (!is_created || one_in(r, 2)) a.timestamp = forge_timestamp(r, replicas);
    if (!a.has_value) return a;
    a.value = (int64_t)random_u64(r) >> random_below(r, 64);
    a.generation = is_created ? forge_recorded_generation(r) : forge_generation(r);
    a.created = is_created ? forge_time_us(r) : 0;
    return a;
}

/* Their seqs do not fall, and are from 1 to seq_max. */
static struct part_list forge_parts(struct random *r, uint64_t seq_max)
{
    struct part_list parts = { .count = 1 + (uint32_t)random_below(r, one_in(r, 8) ? 12 : 3) };
    parts.items = mem_alloc(parts.count * sizeof *parts.items);
    REQUIRE(parts.items);
    for (uint32_t i = parts.count; i-- > 0;) {
        seq_max -= random_below(r, seq_max < 3 ? seq_max : 3);
        const generation_id g = one_in(r, 6) ? GENERATION_DISCARDED : forge_generation(r);
        parts.items[i] = (struct part){ g, seq_max, forge_net(r), false };
    }
    return parts;
}

static void forge_legacy_ttl(struct random *r, uint32_t owner, uint32_t replicas, struct legacy_ttl *ret_ttl)
{
    ret_ttl->set = forge_timestamp(r, replicas);
    ret_ttl->at_ms = one_in(r, 2) ? EXPIRY_NEVER : forge_time_us(r) / 1000;
    ret_ttl->is_exempt = one_in(r, 4);
    if (one_in(r, 2)) forge_baselines(r, owner, replicas, &ret_ttl->observed);
}

static void forge_rare(struct random *r, uint32_t replicas, struct extras *x)
{
    REQUIRE(extras_reserve_rare(x, 0) == ERR_OK);
    if (one_in(r, 2)) {
        const struct ttl ttl = forge_ttl(r);
        x->rare->deferred =
            (struct deferred_ttl){ ttl.timestamp, ttl.at_ms, (uint8_t)random_below(r, TTL_CONDITIONS_ALL + 1) };
    }
    for (uint64_t left = random_below(r, 3); left > 0; left--) {
        struct part_baseline item = { .replica = forge_timestamp(r, replicas).replica };
        item.generation = forge_recorded_generation(r);
        item.baseline.seq = greater(forge_seq(r), 1);
        item.baseline.net = forge_net(r);
        REQUIRE(extras_raise_part_baseline(x, item) == ERR_OK);
    }
    extras_trim_rare(x);
}

struct extras *forge_extras(struct random *r, uint64_t seq, uint32_t owner, uint32_t replicas)
{
    if (seq == 0 || one_in(r, 2)) return NULL;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    REQUIRE(x);
    x->add_seq = one_in(r, 2) ? seq : random_below(r, seq);
    if (one_in(r, 2)) x->self_baseline = (struct baseline){ 1 + random_below(r, seq), forge_net(r) };
    x->after = one_in(r, 2);
    if (one_in(r, 2)) x->assigned = forge_assignment(r, replicas);
    if (one_in(r, 2)) forge_baselines(r, owner, replicas, &x->baselines);
    if (one_in(r, 3)) x->parts = forge_parts(r, seq);
    if (one_in(r, 2)) x->ttls.current = forge_ttl(r);
    if (x->ttls.current.timestamp > 0 && one_in(r, 3)) x->ttls.ended = forge_ttl(r);
    if (one_in(r, 4)) forge_legacy_ttl(r, owner, replicas, &x->legacy);
    if (one_in(r, 4)) forge_rare(r, replicas, x);
    return x;
}

static struct block_header forge_header(struct random *r, bool is_snapshot)
{
    struct block_header header = { .kind = is_snapshot ? BLOCK_SNAPSHOT : BLOCK_DELTA, .replica = forge_id(r) };
    header.from = one_in(r, 2) ? 0 : forge_seq(r);
    if (is_snapshot) return header;
    header.incarnation_id = forge_incarnation_id(r);
    header.prev_incarnation_id = forge_incarnation_id(r);
    header.finalized = one_in(r, 3) ? forge_seq(r) : 0;
    header.voted = one_in(r, 3) ? forge_seq(r) : header.finalized;
    return header;
}

void forge_block(struct random *r, bool is_snapshot, struct buffer *out)
{
    struct replicas *replicas = NULL;
    REQUIRE(replicas_new(&replicas) == ERR_OK);
    uint32_t owner = 0;
    struct block_header header = forge_header(r, is_snapshot);
    for (uint8_t i = 1; i <= FORGE_IDS; i++) {
        struct id128 id = peer_id(i);
        REQUIRE(replicas_intern(replicas, &id, &owner) == ERR_OK);
    }
    REQUIRE(replicas_intern(replicas, &header.replica, &owner) == ERR_OK);
    struct block_writer w;
    block_begin(&w, out, &header);
    uint64_t seq = header.from;
    for (uint64_t left = random_below(r, 8); left > 0 && seq < UINT64_MAX - 3; left--) {
        char memory[16];
        struct entry entry = { .seq = seq + 1 + (one_in(r, 4) ? random_below(r, 3) : 0), .net = forge_net(r) };
        struct entry before_images[2] = { { .seq = entry.seq - 1, .net = 7 }, { .seq = entry.seq / 2, .net = -3 } };
        uint32_t before_images_count = one_in(r, 3) ? (entry.seq > 4) + (uint32_t)(entry.seq > 1) : 0;
        entry.generation = forge_generation(r);
        before_images[0].generation = forge_generation(r);
        if (before_images_count > 0)
            entry.net %= 1000000;
        else
            entry.extras = forge_extras(r, entry.seq, owner, FORGE_IDS);
        block_put_with_images(&w, replicas, forge_name(r, memory), &entry, before_images, before_images_count);
        extras_free(entry.extras);
        seq = entry.seq;
    }
    block_end(&w, one_in(r, 16) && seq < UINT64_MAX - 9 ? seq + random_below(r, 9) : seq);
    replicas_free(replicas);
}

static struct bytes forge_address(struct random *r)
{
    static const char *const addresses[] = { "m:1",        "good:1", "bad:1",    "p2:1",
                                             "[::1]:8000", "p3:1",   "p4:65535", "127.0.0.1:80" };
    return bytes_of_text(addresses[random_below(r, sizeof addresses / sizeof *addresses)]);
}

static void forge_hello(struct random *r, struct buffer *out)
{
    uint8_t number = (uint8_t)(1 + random_below(r, FORGE_IDS));
    struct hello hello = peer_hello("bad:1", number);
    if (one_in(r, 2)) hello.node = forge_address(r);
    if (one_in(r, 8)) hello.replica = forge_id(r);
    if (one_in(r, 8)) hello.cluster = bytes_of_text("another");
    if (one_in(r, 8)) hello.version++;
    if (one_in(r, 8)) hello.features = one_in(r, 2) ? FEATURES_CLUSTER_ID : 8;
    if (one_in(r, 16)) hello.reads_scoped = false;
    if (one_in(r, 8)) hello.incarnation_id = 0x1001; /* the node's own, in most targets */
    if (one_in(r, 8)) hello.hint = hello.cluster_id = number;
    hello_write(out, &hello);
}

static void forge_claim(struct random *r, struct buffer *out)
{
    struct cluster_claim claim = { .node = forge_address(r), .flags = (uint32_t)random_u64(r) };
    claim.replica = forge_id(r);
    claim.identity.id = random_below(r, 4);
    claim.identity.created_ms = one_in(r, 2) ? CLUSTER_PROPOSAL : random_below(r, 4);
    claim.identity.is_upgraded = one_in(r, 2);
    claim.identity.former_count = (uint32_t)random_below(r, CLUSTER_FORMER_IDS_MAX + 1);
    for (uint32_t i = 0; i < claim.identity.former_count; i++) claim.identity.former[i] = 1 + random_below(r, 32);
    cluster_claim_write(out, &claim);
}

static void forge_digest(struct random *r, struct buffer *out)
{
    digest_begin(out, !one_in(r, 3));
    for (uint64_t left = random_below(r, 5); left > 0; left--) {
        struct digest_item item = { .replica = forge_id(r),
                                    .known = forge_seq(r),
                                    .incarnation_id = forge_incarnation_id(r) };
        item.durable = one_in(r, 2) ? item.known : forge_seq(r);
        item.finalized = one_in(r, 2) ? 0 : random_below(r, item.known + (item.known < UINT64_MAX));
        item.voted = one_in(r, 2) ? item.finalized : item.known;
        digest_put(out, &item);
    }
}

static void forge_range_requests(struct random *r, struct buffer *out)
{
    for (uint64_t left = random_below(r, 4); left > 0; left--) {
        struct range_request request = { forge_id(r), forge_seq(r), forge_incarnation_id(r) };
        range_request_put(out, &request);
    }
}

static void forge_incarnations(struct random *r, struct buffer *out)
{
    struct incarnation_history history = { 0 };
    struct history_item item = { .replica = forge_id(r), .known = forge_seq(r), .asks = one_in(r, 2) };
    uint64_t start = 0;
    if (one_in(r, 3)) item.reassigned_id = forge_incarnation_id(r);
    for (uint64_t left = random_below(r, 5); left > 0; left--) {
        REQUIRE(incarnations_extend(&history, start, forge_incarnation_id(r)) == ERR_OK);
        start += 1 + random_below(r, 6);
    }
    if (one_in(r, 3)) incarnations_set_finalized(&history, random_below(r, 24));
    if (one_in(r, 3)) incarnations_set_voted(&history, random_below(r, 24));
    history_item_put(out, &item, &history);
    incarnations_release(&history);
}

void forge_history(struct random *r, uint8_t kind, struct buffer *out)
{
    if (kind == RECORD_HISTORIES) {
        forge_incarnations(r, out);
        return;
    }
    struct id128 id = forge_id(r);
    buffer_id(out, &id);
    buffer_u64(out, random_below(r, 8));
    buffer_u64(out, kind == RECORD_REASSIGNMENT ? forge_incarnation_id(r) : random_below(r, 8));
}

static void forge_members(struct random *r, struct buffer *out)
{
    for (uint64_t left = random_below(r, 4); left > 0; left--) {
        struct member_item item = { .node = forge_address(r) };
        if (!one_in(r, 3)) item.replica = forge_id(r);
        item.epoch = (uint32_t)random_below(r, 4);
        item.left = one_in(r, 4);
        member_put(out, &item);
    }
}

static void forge_gc_horizons(struct random *r, struct buffer *out)
{
    for (uint64_t left = random_below(r, 4); left > 0; left--) {
        struct horizon_item item = { forge_id(r), forge_seq(r) };
        horizon_item_put(out, &item);
    }
}

/* Concatenates blocks if none is long enough to be compressed. The result is then not a valid block. */
static void forge_compressed(struct random *r, struct buffer *out)
{
    struct buffer block = { 0 };
    for (uint32_t tries = 0; block.len < FRAME_LZ4_BYTES_MIN; tries++) {
        if (tries < 8) buffer_clear(&block);
        forge_block(r, false, &block);
    }
    struct shared *plain = frame_new(FRAME_BLOCK, buffer_view(&block));
    struct shared *frame = plain ? frame_compress(plain) : NULL;
    REQUIRE(frame);
    buffer_bytes(out, bytes_of(frame->ptr + FRAME_HEADER_BYTES, frame->len - FRAME_HEADER_BYTES));
    shared_drop(frame);
    shared_drop(plain);
    buffer_release(&block);
}

static void forge_part(struct random *r, struct buffer *out)
{
    const bool is_compressed = one_in(r, 4);
    buffer_u64(out, forge_seq(r));
    buffer_u8(out, is_compressed ? FRAME_LZ4 : FRAME_BLOCK);
    if (is_compressed)
        forge_compressed(r, out);
    else
        forge_block(r, false, out);
}

static void forge_overdue(struct random *r, struct buffer *out)
{
    buffer_string(out, bytes_of_text("good:1"));
    buffer_u64(out, random_u64(r));
    buffer_u8(out, (uint8_t)random_below(r, 5));
}

static void forge_unsynced(struct random *r, struct buffer *out)
{
    const uint64_t synced = random_below(r, 3);
    unsynced_header_put(out, &(struct unsynced_header){ synced, random_below(r, 4) });
    for (uint64_t items = random_below(r, 4); items > 0; items--) {
        const struct id128 replica = forge_id(r);
        unsynced_item_put(out, &(struct unsynced_item){ replica, forge_seq(r) });
    }
}

static void forge_barrier(struct random *r, struct buffer *out)
{
    const uint8_t message = (uint8_t)random_below(r, 3);
    buffer_u8(out, message);
    buffer_u8(out, (uint8_t)random_below(r, 4));
    for (uint64_t words = 1 + random_below(r, 2); words > 0; words--) buffer_u64(out, random_below(r, 3));
}

/* A request has two frontiers, an acceptance none, and a refusal one. */
static void forge_frontier(struct random *r, struct buffer *out)
{
    const uint32_t count = (uint32_t)random_below(r, 3);
    buffer_u32(out, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct id128 id = forge_id(r);
        const uint64_t known = forge_seq(r);
        buffer_id(out, &id);
        buffer_u64(out, known);
        buffer_u64(out, one_in(r, 4) ? forge_seq(r) : known);
        buffer_u64(out, forge_incarnation_id(r));
    }
}

static uint64_t forge_proposal_number(struct random *r)
{
    return random_below(r, 3) * TURNS_PER_BALLOT + forge_seq(r);
}

static void forge_writes(struct random *r, struct buffer *out)
{
    for (uint64_t left = one_in(r, 8) ? 2 : 1; left > 0; left--) {
        struct buffer block = { 0 };
        forge_block(r, false, &block);
        buffer_u32(out, (uint32_t)block.len);
        buffer_bytes(out, buffer_view(&block));
        buffer_release(&block);
    }
}

void forge_acceptor(struct random *r, struct buffer *out)
{
    const uint64_t accepted = forge_proposal_number(r);
    buffer_u64(out, one_in(r, 2) ? accepted : forge_proposal_number(r));
    buffer_u64(out, accepted);
    if (!one_in(r, 4)) forge_writes(r, out);
}

/* Mostly of the node's own region, which has no name. */
static void forge_configuration(struct random *r, struct buffer *out)
{
    struct configuration c = { .region = member_name_hash(one_in(r, 4) ? "far" : "") };
    c.number = one_in(r, 16) ? CONFIGURATION_NUMBER_MAX : random_below(r, 4);
    if (c.number > 0 && !one_in(r, 4)) c.seats[c.count++] = (struct seat){ member_name_hash(NODE_UNDER_TEST), 1 };
    for (uint64_t left = c.number > 0 ? random_below(r, 3) : 0; left > 0; left--) {
        const char name[] = { (char)('a' + random_below(r, 4)), ':', '1', '\0' };
        c.seats[c.count++] = (struct seat){ member_name_hash(name), random_below(r, 4) };
    }
    c.forced_out = one_in(r, 4) ? (uint32_t)random_below(r, 1u << c.count) : 0;
    configuration_write(&c, out);
}

void forge_voters(struct random *r, struct buffer *out)
{
    const uint8_t foreign = (uint8_t)random_below(r, 2);
    buffer_u64(out, member_name_hash(one_in(r, 8) ? "other:1" : NODE_UNDER_TEST));
    buffer_u64(out, random_below(r, 3));
    buffer_u8(out, one_in(r, 2));
    forge_configuration(r, out);
    buffer_u8(out, foreign);
    for (uint32_t i = 0; i <= foreign; i++) forge_configuration(r, out); /* the last is the accepted stop */
    forge_acceptor(r, out);
}

static void forge_announcement(struct random *r, struct buffer *out)
{
    buffer_u8(out, VOTE_ANNOUNCE);
    buffer_u32(out, (uint32_t)random_below(r, 2 * REPORT_DISK_FULL));
    buffer_u64(out, random_below(r, 4));
    for (uint64_t left = 1 + random_below(r, 2); left > 0; left--) forge_configuration(r, out);
}

static void forge_vote(struct random *r, struct buffer *out)
{
    if (one_in(r, 3)) {
        forge_announcement(r, out);
        return;
    }
    const enum vote_message kind = (enum vote_message)(1 + random_below(r, VOTE_PART));
    const bool has_state = kind >= VOTE_REFUSE && kind <= VOTE_PROMISE, has_stop = kind != VOTE_PART && one_in(r, 4);
    buffer_u8(out, (uint8_t)(kind | (has_stop ? VOTE_HAS_STOP : 0)));
    if (kind != VOTE_PART) {
        buffer_u64(out, forge_seq(r));
        for (uint32_t i = 0; i < 2; i++) buffer_u64(out, forge_proposal_number(r));
    }
    if (has_stop) forge_configuration(r, out);
    if (kind == VOTE_PROPOSE || has_state) forge_frontier(r, out);
    if (has_state) buffer_u64(out, forge_proposal_number(r));
    if (kind != VOTE_PART && (!(has_state || kind == VOTE_PROPOSE) || one_in(r, 2))) return;
    buffer_u32(out, one_in(r, 8) ? (uint32_t)random_below(r, 200) : 0);
    forge_writes(r, out);
}

static void forge_forward(struct random *r, struct buffer *out)
{
    const enum forward_message kind = (enum forward_message)(1 + random_below(r, FORWARD_VOTED));
    buffer_u8(out, (uint8_t)kind);
    if (kind == FORWARD_OFFER) return;
    if (kind == FORWARD_RESULTS || kind == FORWARD_DECLINED) {
        forge_frontier(r, out);
    } else {
        buffer_u64(out, forge_seq(r));
        buffer_u64(out, forge_proposal_number(r));
    }
    if (kind == FORWARD_VOTED) return;
    if (kind == FORWARD_PERMIT) buffer_u64(out, random_below(r, 3));
    for (uint64_t left = random_below(r, 3); left > 0; left--) {
        buffer_u64(out, random_below(r, 3));
        if (kind == FORWARD_PERMIT)
            buffer_u64(out, forge_seq(r));
        else
            buffer_u8(out, (uint8_t)random_below(r, FORWARD_OPEN));
        buffer_string(out, bytes_of_text("opaque"));
    }
}

static void forge_status(struct random *r, struct buffer *out)
{
    struct member_status status = { one_in(r, 2),
                                    one_in(r, 2),
                                    (uint32_t)random_below(r, 4) - 1,
                                    { "1.0", 1, 2, 3, { random_below(r, 3) } },
                                    random_below(r, 2),
                                    true,
                                    (enum consistency)random_below(r, 4),
                                    "",
                                    { 0, false } };
    if (one_in(r, 4)) status.region[0] = (char)random_u64(r);
    struct buffer replacements = { 0 };
    while (one_in(r, 2)) {
        buffer_string(&replacements, forge_address(r));
        buffer_u64(&replacements, random_below(r, 4));
    }
    member_status_write(out, &status, buffer_view(&replacements));
    buffer_release(&replacements);
}

static void forge_checkpoint(struct random *r, struct buffer *out)
{
    const struct id128 id = forge_id(r);
    const uint64_t known = forge_seq(r);
    buffer_id(out, &id);
    buffer_u64(out, known);
    buffer_u64(out, forge_incarnation_id(r));
    buffer_u64(out, random_below(r, 2));
    buffer_u64(out, one_in(r, 4) ? forge_seq(r) : known);
    buffer_u64(out, forge_seq(r));
}

static void forge_resync(struct random *r, struct buffer *out)
{
    char name[16];
    const uint8_t count = (uint8_t)random_below(r, 4);
    buffer_u8(out, (uint8_t)random_below(r, 4));
    buffer_string(out, forge_name(r, name));
    buffer_u8(out, count);
    for (uint8_t i = 0; i < count; i++) {
        const struct id128 id = forge_id(r);
        buffer_id(out, &id);
        buffer_varint(out, forge_seq(r));
        buffer_u64(out, forge_incarnation_id(r));
    }
}

static void forge_beat(struct random *r, enum frame_kind kind, struct buffer *out)
{
    const uint64_t wall_s = one_in(r, 2) ? CLOCK_US / 1000000 : random_below(r, 6000);
    beat_write(out, &(struct beat){ random_below(r, 6000000), wall_s });
    const struct clock_report report = { wall_s * 1000, one_in(r, 2) ? wall_s * 1000 : CLOCK_US / 1000, one_in(r, 2),
                                         wall_s % 2 == 0 };
    if (kind == FRAME_PONG && !one_in(r, 4)) clock_report_write(out, &report);
}

static void forge_scripts(struct random *r, struct buffer *out)
{
    buffer_u8(out, (uint8_t)random_below(r, 5));
    for (int words = one_in(r, 2) ? 1 : 6; words > 0; words--) buffer_u64(out, random_below(r, 3));
}

/* Between the names of fuzz_frame.c. A tunnel carries a handshake, and then any frames. */
static void forge_relay(struct random *r, struct buffer *out)
{
    static const char *const names[] = { "friend:1", "bad:1", "m:1", "p2:1" };
    struct buffer body = { 0 };
    const enum frame_kind kind = one_in(r, 2) ? FRAME_HELLO : FRAME_DIGEST;
    const struct hello hello = peer_hello("p2:1", 4);
    if (kind == FRAME_HELLO && one_in(r, 2))
        hello_write(&body, &hello);
    else
        (kind == FRAME_HELLO ? forge_hello : forge_digest)(r, &body);
    struct shared *inner = frame_new(kind, buffer_view(&body));
    REQUIRE(inner);
    struct relay_message message = { .type = (enum relay_type)random_below(r, RELAY_TYPES) };
    message.is_last_hop = !one_in(r, 4);
    message.peer = member_name_hash(names[one_in(r, 2) ? 3 : random_below(r, 3)]);
    message.id = random_below(r, 2);
    message.count = one_in(r, 4) ? forge_seq(r) : 0;
    if (message.type == RELAY_DATA) message.data = bytes_of(inner->ptr, inner->len);
    relay_message_write(out, &message);
    shared_drop(inner);
    buffer_release(&body);
}

static void forge_membership(struct random *r, enum frame_kind kind, struct buffer *out)
{
    if (kind == FRAME_HEARD)
        heard_write(out, forge_address(r), one_in(r, 2));
    else if (kind == FRAME_LEAVE)
        leave_write(out, (uint32_t)random_below(r, 4));
    else
        buffer_bytes(out, forge_address(r)); /* REFUSE takes any text */
}

static void forge_gc(struct random *r, enum frame_kind kind, struct buffer *out)
{
    if (kind == FRAME_STABLE)
        stable_mark_write(out, &(struct stable_mark){ forge_seq(r), forge_seq(r), forge_seq(r), forge_seq(r) });
    else if (kind == FRAME_REPLICATED)
        replicated_mark_write(out, &(struct replicated_mark){ forge_seq(r), forge_seq(r), forge_seq(r) });
    else
        forge_gc_horizons(r, out);
}

static void forge_entries(struct random *r, enum frame_kind kind, struct buffer *out)
{
    if (kind == FRAME_BLOCK) forge_block(r, one_in(r, 16), out);
    if (kind == FRAME_LZ4) forge_compressed(r, out);
    if (kind == FRAME_PART) forge_part(r, out);
    if (kind == FRAME_UNSYNCED) forge_unsynced(r, out);
}

void forge_body(struct random *r, enum frame_kind kind, struct buffer *out)
{
    switch (kind) {
    case FRAME_HELLO:
    case FRAME_CLUSTER:
        (kind == FRAME_HELLO ? forge_hello : forge_claim)(r, out);
        break;
    case FRAME_DIGEST:
        forge_digest(r, out);
        break;
    case FRAME_BLOCK:
    case FRAME_LZ4:
    case FRAME_PART:
    case FRAME_UNSYNCED:
        forge_entries(r, kind, out);
        break;
    case FRAME_BARRIER:
        forge_barrier(r, out);
        break;
    case FRAME_RECEIPTS: /* malformed; fuzz_receipts.c has valid ones */
    case FRAME_STATUS:
        forge_status(r, out);
        break;
    case FRAME_CHECKPOINT:
        forge_checkpoint(r, out);
        break;
    case FRAME_RESYNC:
        forge_resync(r, out);
        break;
    case FRAME_OVERDUE:
        forge_overdue(r, out);
        break;
    case FRAME_SCRIPTS:
    case FRAME_QUERY: /* also a type and a number */
        forge_scripts(r, out);
        break;
    case FRAME_VOTE:
    case FRAME_FORWARD:
        (kind == FRAME_VOTE ? forge_vote : forge_forward)(r, out);
        break;
    case FRAME_RELAY:
        forge_relay(r, out);
        break;
    case FRAME_HISTORY:
        forge_incarnations(r, out);
        break;
    case FRAME_RANGE_REQUEST:
        forge_range_requests(r, out);
        break;
    case FRAME_MEMBERS:
        forge_members(r, out);
        break;
    case FRAME_REFUSE:
    case FRAME_ASK:
    case FRAME_HEARD:
    case FRAME_LEAVE:
        forge_membership(r, kind, out);
        break;
    case FRAME_PING:
    case FRAME_PONG:
        forge_beat(r, kind, out);
        break;
    case FRAME_STABLE:
    case FRAME_REPLICATED:
    case FRAME_HORIZONS:
        forge_gc(r, kind, out);
        break;
    case FRAME_GOODBYE:;
    }
}
