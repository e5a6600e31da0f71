/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/message.h"

/* Follows the hint and the cluster ID in a probe. */
#define PROBE_TAG "a probe."
#define PROBE_TAG_BYTES (sizeof PROBE_TAG - 1)

void hello_write(struct buffer *out, const struct hello *hello)
{
    buffer_u16(out, hello->version);
    buffer_u64(out, hello->features);
    buffer_string(out, hello->cluster);
    buffer_string(out, hello->node);
    buffer_id(out, &hello->replica);
    buffer_u64(out, hello->incarnation_id);
    /* Release 0.9.0 rejects any further field, so the rest shares one, which that release reads as a list of hints. */
    const bool has_id = hello->hint != 0 || hello->cluster_id != 0;
    buffer_varint(out,
                  (has_id ? 2 * sizeof(uint64_t) : 0) + (hello->is_probe ? PROBE_TAG_BYTES : 0) + hello->reads_scoped);
    if (has_id) buffer_u64(out, hello->hint);
    if (has_id) buffer_u64(out, hello->cluster_id);
    if (hello->is_probe) buffer_text(out, PROBE_TAG);
    if (hello->reads_scoped) buffer_u8(out, FEATURE_SCOPED_NAMES);
}

enum err hello_read(struct bytes body, struct hello *ret_hello)
{
    struct hello h;
    struct reader r = reader_of(body);
    h.version = reader_u16(&r);
    h.features = reader_u64(&r);
    h.cluster = reader_string(&r, CLUSTER_BYTES_MAX);
    h.node = reader_string(&r, NODE_BYTES_MAX);
    h.replica = reader_id(&r);
    h.incarnation_id = reader_u64(&r);
    struct bytes rest = reader_string(&r, 255);
    h.reads_scoped = rest.len % sizeof(uint64_t) == 1 && rest.ptr[rest.len - 1] == FEATURE_SCOPED_NAMES;
    rest.len -= h.reads_scoped;
    h.is_probe =
        rest.len >= PROBE_TAG_BYTES && bytes_starts_with(bytes_after(rest, rest.len - PROBE_TAG_BYTES), PROBE_TAG);
    if (h.is_probe) rest.len -= PROBE_TAG_BYTES;
    struct reader numbers = reader_of(rest); /* it returns 0 for those that are missing */
    h.hint = reader_u64(&numbers);
    h.cluster_id = reader_u64(&numbers);
    /* A later version may append fields, and decides itself whether it is compatible with this one. */
    if (r.failed || (h.version == PROTOCOL_VERSION && reader_left(&r) > 0)) return ERR_CORRUPT;
    if (!address_is_valid(h.node) || id128_is_zero(&h.replica) || h.incarnation_id == 0) return ERR_CORRUPT;
    *ret_hello = h;
    return ERR_OK;
}

#define BEAT_HAS_WALL (UINT64_C(1) << 63) /* always set */
#define CLOCK_MS_BITS 44u                 /* until the year 2527, which is beyond the range of Linux */
#define BEAT_US_BITS 30u
#define BEAT_US_MASK ((UINT64_C(1) << BEAT_US_BITS) - 1)

void beat_write(struct buffer *out, const struct beat *beat)
{
    uint64_t wall = beat->wall_s << BEAT_US_BITS & ~BEAT_HAS_WALL;
    buffer_u64(out, BEAT_HAS_WALL | wall | (beat->now_us & BEAT_US_MASK));
}

enum err beat_read(struct bytes body, struct beat *ret_beat)
{
    struct reader r = reader_of(body);
    uint64_t token = reader_u64(&r);
    if (reader_end(&r) != ERR_OK || !(token & BEAT_HAS_WALL)) return ERR_CORRUPT;
    *ret_beat = (struct beat){ token & BEAT_US_MASK, (token & ~BEAT_HAS_WALL) >> BEAT_US_BITS };
    return ERR_OK;
}

uint64_t beat_age_us(const struct beat *beat, uint64_t now_us)
{
    return (now_us - beat->now_us) & BEAT_US_MASK;
}

#define CLOCK_IS_WITNESS 2u

void clock_report_write(struct buffer *out, const struct clock_report *report)
{
    buffer_u64(out, report->steady_ms);
    buffer_u64(out, report->time_ms);
    buffer_u8(out, report->is_witness ? CLOCK_IS_WITNESS : report->is_confirmed);
}

enum err clock_report_read(struct bytes body, struct clock_report *ret_report)
{
    struct reader r = reader_of(body);
    ret_report->steady_ms = reader_u64(&r);
    ret_report->time_ms = reader_u64(&r);
    const uint8_t standing = reader_u8(&r);
    ret_report->is_confirmed = standing != 0;
    ret_report->is_witness = standing == CLOCK_IS_WITNESS;
    return (ret_report->steady_ms | ret_report->time_ms) >> CLOCK_MS_BITS != 0 ? ERR_CORRUPT : reader_end(&r);
}

void digest_begin(struct buffer *out, bool is_full)
{
    buffer_u8(out, is_full);
}

void digest_put(struct buffer *out, const struct digest_item *item)
{
    buffer_id(out, &item->replica);
    buffer_u64(out, item->known);
    buffer_u64(out, item->durable);
    buffer_u64(out, item->incarnation_id);
    buffer_u64(out, item->finalized);
    buffer_u64(out, item->voted);
    buffer_u64(out, item->fingerprint);
}

enum err digest_read(struct bytes body, bool *ret_is_full, struct reader *ret_items)
{
    *ret_items = reader_of(body);
    uint8_t is_full = reader_u8(ret_items);
    if (ret_items->failed || is_full > 1 || reader_left(ret_items) % DIGEST_ITEM_BYTES != 0) return ERR_CORRUPT;
    *ret_is_full = is_full == 1;
    return ERR_OK;
}

bool digest_next(struct reader *items, struct digest_item *ret_item)
{
    if (reader_left(items) < DIGEST_ITEM_BYTES) return false;
    ret_item->replica = reader_id(items);
    ret_item->known = reader_u64(items);
    ret_item->durable = reader_u64(items);
    ret_item->incarnation_id = reader_u64(items);
    ret_item->finalized = reader_u64(items);
    ret_item->voted = reader_u64(items);
    ret_item->fingerprint = reader_u64(items);
    return true;
}

/* Each kind of item is encoded as a replica ID and two numbers:
 *
 *   request   the replica   from         incarnation_id
 *   cancel    the replica   CANCEL_MARK  0
 *   options   zero          the bits     0 */
#define CANCEL_MARK UINT64_MAX

static void range_item_put(struct buffer *out, const struct id128 *id, uint64_t first, uint64_t second)
{
    buffer_id(out, id);
    buffer_u64(out, first);
    buffer_u64(out, second);
}

void range_request_put(struct buffer *out, const struct range_request *request)
{
    range_item_put(out, &request->replica, request->from, request->incarnation_id);
}

void range_cancel_put(struct buffer *out, const struct id128 *replica)
{
    range_item_put(out, replica, CANCEL_MARK, 0);
}

void options_put(struct buffer *out, uint64_t options)
{
    range_item_put(out, &(struct id128){ 0 }, options, 0);
}

enum err range_items_read(struct bytes body, struct reader *ret_items)
{
    *ret_items = reader_of(body);
    return body.len % RANGE_ITEM_BYTES == 0 ? ERR_OK : ERR_CORRUPT;
}

bool range_item_next(struct reader *items, struct range_item *ret_item)
{
    if (reader_left(items) < RANGE_ITEM_BYTES) return false;
    const struct id128 id = reader_id(items);
    const uint64_t first = reader_u64(items);
    const uint64_t second = reader_u64(items);
    if (id128_is_zero(&id))
        *ret_item = (struct range_item){ RANGE_ITEM_OPTIONS, .options = first };
    else if (first == CANCEL_MARK)
        *ret_item = (struct range_item){ RANGE_ITEM_CANCEL, .cancelled = id };
    else
        *ret_item = (struct range_item){ RANGE_ITEM_REQUEST, .request = { id, first, second } };
    return true;
}

void stable_mark_write(struct buffer *out, const struct stable_mark *mark)
{
    buffer_u64(out, mark->seen);
    buffer_u64(out, mark->to);
    buffer_u64(out, mark->at_ms);
    buffer_u64(out, mark->until_ms);
}

enum err stable_mark_read(struct bytes body, struct stable_mark *ret_mark)
{
    struct reader r = reader_of(body);
    struct stable_mark mark = { .seen = reader_u64(&r) };
    mark.to = reader_u64(&r);
    mark.at_ms = reader_u64(&r);
    mark.until_ms = reader_u64(&r);
    if (reader_end(&r) != ERR_OK) return ERR_CORRUPT;
    *ret_mark = mark;
    return ERR_OK;
}

void replicated_mark_write(struct buffer *out, const struct replicated_mark *mark)
{
    buffer_u64(out, mark->seen);
    buffer_u64(out, mark->to);
    buffer_u64(out, mark->members);
}

enum err replicated_mark_read(struct bytes body, struct replicated_mark *ret_mark)
{
    struct reader r = reader_of(body);
    struct replicated_mark mark = { .seen = reader_u64(&r) };
    mark.to = reader_u64(&r);
    mark.members = reader_u64(&r);
    if (reader_end(&r) != ERR_OK) return ERR_CORRUPT;
    *ret_mark = mark;
    return ERR_OK;
}

void horizon_item_put(struct buffer *out, const struct horizon_item *item)
{
    buffer_id(out, &item->replica);
    buffer_u64(out, item->gc_horizon);
}

bool horizon_item_next(struct reader *items, struct horizon_item *ret_item)
{
    if (reader_left(items) < HORIZON_ITEM_BYTES) return false;
    ret_item->replica = reader_id(items);
    ret_item->gc_horizon = reader_u64(items);
    return true;
}

void history_item_put(struct buffer *out, const struct history_item *item, const struct incarnation_history *history)
{
    buffer_id(out, &item->replica);
    buffer_u64(out, item->known);
    buffer_u64(out, item->reassigned_id);
    buffer_u8(out, item->asks);
    buffer_u64(out, history->finalized);
    buffer_u64(out, history->voted);
    buffer_u8(out, (uint8_t)history->count);
    for (uint32_t i = 0; i < history->count; i++) {
        buffer_u64(out, history->incarnations[i].start);
        buffer_u64(out, history->incarnations[i].id);
    }
}

enum err history_item_next(struct reader *items, struct history_item *ret_item, struct incarnation_history *ret_history)
{
    struct incarnation_history history = { 0 };
    struct history_item item = { .replica = reader_id(items) };
    item.known = reader_u64(items);
    item.reassigned_id = reader_u64(items);
    uint8_t asks = reader_u8(items);
    item.asks = asks == 1;
    uint64_t finalized = reader_u64(items), voted = reader_u64(items);
    uint8_t count = reader_u8(items);
    if (items->failed || id128_is_zero(&item.replica) || asks > 1 || count > INCARNATIONS_MAX) return ERR_CORRUPT;
    for (uint8_t i = 0; i < count; i++) {
        struct incarnation incarnation = { .start = reader_u64(items) };
        incarnation.id = reader_u64(items);
        bool rises = i == 0 || incarnation.start > history.incarnations[i - 1].start;
        enum err err =
            items->failed || !rises ? ERR_CORRUPT : incarnations_extend(&history, incarnation.start, incarnation.id);
        if (err != ERR_OK) {
            incarnations_release(&history);
            return err;
        }
    }
    incarnations_set_finalized(&history, finalized);
    incarnations_set_voted(&history, voted);
    *ret_item = item;
    *ret_history = history;
    return ERR_OK;
}

void member_put(struct buffer *out, const struct member_item *item)
{
    buffer_string(out, item->node);
    buffer_id(out, &item->replica);
    buffer_u32(out, item->epoch);
    buffer_u8(out, item->left);
}

enum err member_next(struct reader *items, struct member_item *ret_item)
{
    if (!items->failed && reader_left(items) == 0) return ERR_STALE;
    ret_item->node = reader_string(items, NODE_BYTES_MAX);
    ret_item->replica = reader_id(items);
    ret_item->epoch = reader_u32(items);
    uint8_t left = reader_u8(items);
    ret_item->left = left == 1;
    return items->failed || left > 1 || !address_is_valid(ret_item->node) ? ERR_CORRUPT : ERR_OK;
}

void leave_write(struct buffer *out, uint32_t epoch)
{
    buffer_u32(out, epoch);
}

enum err leave_read(struct bytes body, uint32_t *ret_epoch)
{
    struct reader r = reader_of(body);
    uint32_t epoch = reader_u32(&r);
    if (reader_end(&r) != ERR_OK) return ERR_CORRUPT;
    *ret_epoch = epoch;
    return ERR_OK;
}

void heard_write(struct buffer *out, struct bytes node, bool heard)
{
    buffer_u8(out, heard);
    buffer_bytes(out, node);
}

enum err heard_read(struct bytes body, struct bytes *ret_node, bool *ret_heard)
{
    struct reader r = reader_of(body);
    uint8_t heard = reader_u8(&r);
    struct bytes node = reader_bytes(&r, reader_left(&r));
    if (heard > 1 || !address_is_valid(node)) return ERR_CORRUPT;
    *ret_node = node;
    *ret_heard = heard == 1;
    return ERR_OK;
}

static bool port_is_valid(struct bytes text)
{
    int64_t port;
    return bytes_to_int64(text, &port) == ERR_OK && port >= 1 && port <= 65535;
}

bool address_is_valid(struct bytes address)
{
    if (address.len < 3 || address.len > NODE_BYTES_MAX) return false;
    size_t colon = address.len;
    for (size_t i = 0; i < address.len; i++) {
        if (address.ptr[i] <= ' ' || address.ptr[i] > '~' || address.ptr[i] == ',' || address.ptr[i] == '/')
            return false;
        if (address.ptr[i] == ':') colon = i;
    }
    if (colon == 0 || colon >= address.len - 1) return false;
    bool brackets = address.ptr[0] == '[';
    if (brackets && (colon < 3 || address.ptr[colon - 1] != ']')) return false;
    if (!brackets && memchr(address.ptr, ':', colon)) return false;
    return port_is_valid(bytes_of(address.ptr + colon + 1, address.len - colon - 1));
}

void unsynced_header_put(struct buffer *out, const struct unsynced_header *header)
{
    buffer_u64(out, header->synced);
    buffer_u64(out, header->append);
}

void unsynced_item_put(struct buffer *out, const struct unsynced_item *item)
{
    buffer_id(out, &item->replica);
    buffer_u64(out, item->seq);
}

enum err unsynced_read(struct bytes body, struct unsynced_header *ret_header, struct reader *ret_items)
{
    struct reader r = reader_of(body);
    const uint64_t synced = reader_u64(&r), append = reader_u64(&r);
    if (r.failed || reader_left(&r) % (sizeof(struct id128) + sizeof(uint64_t)) != 0) return ERR_CORRUPT;
    *ret_header = (struct unsynced_header){ synced, append };
    *ret_items = r;
    return ERR_OK;
}

bool unsynced_item_next(struct reader *items, struct unsynced_item *ret_item)
{
    if (reader_left(items) == 0) return false;
    ret_item->replica = reader_id(items);
    ret_item->seq = reader_u64(items);
    return true;
}
