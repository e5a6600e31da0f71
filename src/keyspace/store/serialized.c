/* SPDX-License-Identifier: Apache-2.0 */
/* All numbers are varints. Most are stored as a difference, modulo 2^64, from a number that is usually close.
 *
 *   times    since_ms, TTL * 4 + `enum ttl_unit`, [until_ms, expires_ms]
 *   entry    replica * 8 + `enum generation_form` * 2 + whether it has extras, seq, net,
 *            [position * 4 + the actual form], [generation], [extras]. It never starts with a zero byte
 *   extras   a mask of `enum field`, and then the fields that the mask names
 *
 * The functions that every write calls are flattened, except for the rare fields. */
#include "keyspace/store/serialized.h"

#include "base/short.h"
#include "base/varint.h"

#include <string.h>

enum ttl_unit { TTL_NONE, TTL_SECONDS, TTL_MILLISECONDS, TTL_EXPLICIT };
enum generation_form { FORM_BASE, FORM_UNRECORDED, FORM_EXPLICIT, FORM_WITH_POSITION };

/* The first seven are the common ones, and share a byte. */
enum field {
    HAS_TTL = 1 << 0,
    HAS_ADD_SEQ = 1 << 1, /* otherwise it equals seq */
    HAS_SELF_BASELINE = 1 << 2,
    IS_CLEARED = 1 << 3, /* the self baseline equals seq and net */
    IS_AFTER = 1 << 4,
    HAS_TIMESTAMP = 1 << 5,
    HAS_VALUE = 1 << 6,
    HAS_CREATED = 1 << 7,
    HAS_OTHER_TTL = 1 << 8, /* otherwise it begins at the base and passes at until_ms */
    HAS_ENDED_TTL = 1 << 9,
    HAS_PARTS = 1 << 10,
    HAS_BASELINES = 1 << 11,
    HAS_OTHER_ASSIGNER = 1 << 12,   /* otherwise it is the entry's replica */
    HAS_OTHER_GENERATION = 1 << 13, /* otherwise the value's is the entry's */
    HAS_LEGACY = 1 << 14,
    IS_EXEMPT = 1 << 15,
    HAS_OBSERVED = 1 << 16,
    IS_DECIMAL = 1 << 17,
    HAS_FRACTION = 1 << 18,
    HAS_TEXT = 1 << 19,
};

/* Where the items of decoded lists go. */
struct list_room {
    struct replica_baseline *baselines;
    struct part *parts;
};

/* A time that the entry's HLC timestamps are usually close to. */
static inline uint64_t near_timestamp(const struct entry_place *p)
{
    return p->times.since_ms > 0 ? p->times.since_ms * 1000 : generation_born(p->base);
}

/* Writing */

static inline uint8_t *put_near(uint8_t *to, uint64_t value, uint64_t near)
{
    return varint_put(to, zigzag((int64_t)(value - near)));
}

static inline uint8_t *put_net(uint8_t *to, int128 net)
{
    return varint_put(to, zigzag((int64_t)net));
}

static bool list_is_narrow(const struct baseline_list *list)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (!net_is_narrow(list->items[i].baseline.net)) return false;
    }
    return true;
}

static bool expanded_fits(const struct expanded *copy)
{
    uint64_t baselines = 0, parts = 0, text = 0;
    if (copy->count > SERIALIZED_ENTRIES_MAX || !net_is_narrow(copy->value)) return false;
    for (uint32_t i = 0; i < copy->count; i++) {
        const struct entry *entry = &copy->entries[i].entry;
        const struct extras *x = entry->extras;
        if (entry->seq == 0 || !net_is_narrow(entry->net)) return false;
        if (!x) continue;
        if (x->rare || !net_is_narrow(x->self_baseline.net) || !list_is_narrow(&x->baselines) ||
            !list_is_narrow(&x->legacy.observed))
            return false;
        for (uint32_t p = 0; p < x->parts.count; p++) {
            if (!net_is_narrow(x->parts.items[p].net)) return false;
        }
        baselines += (uint64_t)x->baselines.count + x->legacy.observed.count;
        parts += x->parts.count;
        text += x->assigned.text_len;
    }
    return baselines <= SERIALIZED_BASELINES_MAX && parts <= SERIALIZED_PARTS_MAX && text <= SERIALIZED_TEXT_BYTES_MAX;
}

static uint64_t list_header(const struct baseline_list *list)
{
    return (uint64_t)list->count << 2 | (uint64_t)list->has_provenance << 1 | list->has_divergent;
}

static uint8_t *put_list(uint8_t *to, const struct baseline_list *list)
{
    to = varint_put(to, list_header(list));
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_baseline *item = &list->items[i];
        const bool is_provenance = item->incarnation_id || item->resolved;
        to = varint_put(to, (uint64_t)item->replica << 1 | is_provenance);
        to = put_net(varint_put(to, item->baseline.seq), item->baseline.net);
        if (is_provenance) to = varint_put(varint_put(to, item->incarnation_id), item->resolved);
    }
    return to;
}

static uint8_t *put_times(uint8_t *to, const struct counter_times *t, generation_id base)
{
    const uint64_t ttl_ms = t->until_ms - t->since_ms;
    to = put_near(to, t->since_ms, generation_born(base) / 1000);
    if (t->until_ms == EXPIRY_NEVER && t->expires_ms == 0) return varint_put(to, TTL_NONE);
    if (t->expires_ms != t->until_ms || ttl_ms > UINT64_MAX / 4)
        return varint_put(varint_put(varint_put(to, TTL_EXPLICIT), t->until_ms), t->expires_ms);
    return varint_put(to, ttl_ms % 1000 == 0 ? ttl_ms / 1000 * 4 + TTL_SECONDS : ttl_ms * 4 + TTL_MILLISECONDS);
}

static uint32_t assignment_fields(const struct replica_entry *writer)
{
    const struct assignment *a = &writer->entry.extras->assigned;
    uint32_t fields = 0;
    if (a->timestamp.time > 0)
        fields |= a->timestamp.replica == writer->replica ? HAS_TIMESTAMP : HAS_TIMESTAMP | HAS_OTHER_ASSIGNER;
    if (!a->has_value) return fields;
    if (a->generation != writer->entry.generation) fields |= HAS_OTHER_GENERATION;
    if (a->fraction != 0) fields |= HAS_FRACTION;
    if (a->text) fields |= HAS_TEXT;
    return fields | HAS_VALUE | (a->created > 0 ? HAS_CREATED : 0);
}

static uint32_t fields_of(const struct entry_place *p, const struct replica_entry *writer)
{
    const struct extras *x = writer->entry.extras;
    const struct ttl *ttl = &x->ttls.current;
    uint32_t fields = assignment_fields(writer) | (x->after ? IS_AFTER : 0);
    if (ttl->timestamp > 0)
        fields |= ttl->since == p->base && ttl->at_ms == p->times.until_ms ? HAS_TTL : HAS_OTHER_TTL;
    if (x->ttls.ended.timestamp > 0) fields |= HAS_ENDED_TTL;
    if (x->add_seq != writer->entry.seq) fields |= HAS_ADD_SEQ;
    const bool is_cleared = x->self_baseline.seq == writer->entry.seq && x->self_baseline.net == writer->entry.net;
    if (x->self_baseline.seq || x->self_baseline.net) fields |= is_cleared ? IS_CLEARED : HAS_SELF_BASELINE;
    if (x->parts.count > 0) fields |= HAS_PARTS;
    if (x->baselines.count > 0) fields |= HAS_BASELINES; /* the flags may outlast the items */
    if (x->is_decimal) fields |= IS_DECIMAL;
    if (x->legacy.set.time == 0) return fields;
    return fields | HAS_LEGACY | (x->legacy.is_exempt ? IS_EXEMPT : 0) | (x->legacy.observed.count ? HAS_OBSERVED : 0);
}

static uint8_t *put_ttl(uint8_t *to, const struct entry_place *p, const struct ttl *ttl)
{
    to = put_near(put_near(to, ttl->since, p->base), ttl->timestamp, generation_born(ttl->since));
    return put_near(to, ttl->at_ms, ttl->timestamp / 1000);
}

static uint8_t *put_parts(uint8_t *to, const struct entry_place *p, const struct entry *entry)
{
    const struct part_list *parts = &entry->extras->parts;
    to = varint_put(to, parts->count);
    for (uint32_t i = 0; i < parts->count; i++) {
        to = put_near(put_near(to, parts->items[i].generation, p->base), parts->items[i].seq, entry->seq);
        to = put_net(to, parts->items[i].net);
        *to++ = parts->items[i].is_decimal;
    }
    return to;
}

static uint8_t *put_text(uint8_t *to, const struct assignment *a)
{
    to = varint_put(to, a->text_len);
    memcpy(to, a->text, a->text_len);
    return to + a->text_len;
}

__attribute__((noinline)) static uint8_t *put_rare_fields(uint8_t *to, const struct entry_place *p,
                                                          const struct entry *entry, uint32_t fields)
{
    const struct extras *x = entry->extras;
    if (fields & HAS_OTHER_TTL) to = put_ttl(to, p, &x->ttls.current);
    if (fields & HAS_ENDED_TTL) to = put_ttl(to, p, &x->ttls.ended);
    if (fields & HAS_PARTS) to = put_parts(to, p, entry);
    if (fields & HAS_BASELINES) to = put_list(to, &x->baselines);
    if (fields & HAS_OTHER_ASSIGNER) to = varint_put(to, x->assigned.timestamp.replica);
    if (fields & HAS_OTHER_GENERATION) to = put_near(to, x->assigned.generation, p->base);
    if (fields & HAS_FRACTION) to = put_net(to, x->assigned.fraction);
    if (fields & HAS_TEXT) to = put_text(to, &x->assigned);
    if (!(fields & HAS_LEGACY)) return to;
    to = varint_put(put_near(to, x->legacy.set.time, near_timestamp(p)), x->legacy.set.replica);
    to = put_near(to, x->legacy.at_ms, x->legacy.set.time / 1000);
    return fields & HAS_OBSERVED ? put_list(to, &x->legacy.observed) : to;
}

static uint8_t *put_extras(uint8_t *to, const struct entry_place *p, const struct replica_entry *writer)
{
    const struct extras *x = writer->entry.extras;
    const uint32_t fields = fields_of(p, writer);
    to = varint_put(to, fields);
    if (fields & HAS_TTL) to = put_near(to, x->ttls.current.timestamp, near_timestamp(p));
    if (fields & HAS_ADD_SEQ) to = varint_put(to, seq_mirror(x->add_seq, writer->entry.seq));
    if (fields & HAS_SELF_BASELINE) to = put_net(varint_put(to, x->self_baseline.seq), x->self_baseline.net);
    if (fields & HAS_TIMESTAMP) to = put_near(to, x->assigned.timestamp.time, near_timestamp(p));
    if (fields & HAS_VALUE) to = put_net(to, x->assigned.value);
    if (fields & HAS_CREATED) to = put_near(to, x->assigned.created, near_timestamp(p));
    return fields >= HAS_OTHER_TTL ? put_rare_fields(to, p, &writer->entry, fields) : to;
}

static inline uint8_t *put_entry(uint8_t *to, const struct entry_place *p, const struct replica_entry *writer)
{
    const generation_id g = writer->entry.generation;
    const uint64_t form = g == p->base ? FORM_BASE : g == GENERATION_UNRECORDED ? FORM_UNRECORDED : FORM_EXPLICIT;
    const uint64_t position = writer->entry.position, tag_form = position > 0 ? FORM_WITH_POSITION : form;
    to = varint_put(to, (uint64_t)writer->replica << 3 | tag_form << 1 | (writer->entry.extras != NULL));
    to = put_net(varint_put(to, writer->entry.seq), writer->entry.net);
    if (position > 0) to = varint_put(to, position << 2 | form);
    if (form == FORM_EXPLICIT) to = put_near(to, g, p->base);
    return writer->entry.extras ? put_extras(to, p, writer) : to;
}

static bool extras_have_lists(const struct extras *x)
{
    return x && (extras_have_baselines(x) || x->parts.count > 0 || x->assigned.text || x->rare);
}

bool entry_fits_in_place(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    return net_is_narrow(entry->net) &&
           (!x || (!extras_have_lists(x) && !extras_have_non_integer(x) && net_is_narrow(x->self_baseline.net)));
}

bool entry_is_summand(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!entry_fits_in_place(entry) || extras_have_ttl(x) || generation_has_expiry(entry->generation)) return false;
    if (!x) return true;
    return extras_have_assignment(x) ? x->assigned.has_value && !generation_has_expiry(x->assigned.generation)
                                     : x->self_baseline.seq > 0;
}

__attribute__((flatten)) enum err serialized_write(const struct expanded *copy, generation_id base,
                                                   struct serialized_draft *ret_draft)
{
    if (!expanded_fits(copy)) return ERR_TOO_LONG;
    struct serialized_draft *d = ret_draft;
    const struct entry_place place = { .times = { copy->since_ms, copy->until_ms, copy->expires_ms }, .base = base };
    d->is_timed = copy->since_ms > 0 || copy->until_ms < EXPIRY_NEVER || copy->expires_ms > 0;
    d->is_sum = !d->is_timed;
    d->has_baselines = false;
    uint8_t *to = d->is_timed ? put_times(d->bytes, &place.times, base) : d->bytes;
    for (uint32_t i = 0, assigned = 0; i < copy->count; i++) {
        const struct entry *entry = &copy->entries[i].entry;
        assigned += extras_have_assignment(entry->extras);
        d->is_sum = d->is_sum && assigned <= 1 && entry_is_summand(entry);
        d->has_baselines |= extras_have_baselines(entry->extras);
        to = put_entry(to, &place, &copy->entries[i]);
        if (to > d->bytes + SERIALIZED_BYTES_MAX) return ERR_TOO_LONG;
    }
    if (to == d->bytes) *to++ = 0; /* padding, since a length of 0 means that a cell has no room */
    d->len = (uint32_t)(to - d->bytes);
    return ERR_OK;
}

/* Reading */

static inline uint64_t get_near(const uint8_t **at, uint64_t near)
{
    return near + (uint64_t)unzigzag(varint_get_trusted(at));
}

static inline const uint8_t *get_times(struct serialized data, struct counter_times *t)
{
    const uint8_t *at = data.bytes;
    *t = (struct counter_times){ .until_ms = EXPIRY_NEVER };
    if (!data.is_timed) return at;
    t->since_ms = get_near(&at, generation_born(data.base) / 1000);
    const uint64_t ttl = varint_get_trusted(&at);
    if (ttl == TTL_EXPLICIT) {
        t->until_ms = varint_get_trusted(&at);
        t->expires_ms = varint_get_trusted(&at);
    } else if (ttl != TTL_NONE) {
        t->until_ms = t->expires_ms = t->since_ms + ttl / 4 * (ttl % 4 == TTL_SECONDS ? 1000 : 1);
    }
    return at;
}

/* Takes the items from *room, which it advances. */
static const uint8_t *get_list(const uint8_t *at, struct baseline_list *list, struct list_room *room)
{
    REQUIRE(room && room->baselines);
    const uint64_t header = varint_get_trusted(&at);
    *list = (struct baseline_list){ room->baselines, (uint32_t)(header >> 2), header & 2, header & 1 };
    for (uint32_t i = 0; i < list->count; i++) {
        struct replica_baseline *item = room->baselines++;
        const uint64_t replica = varint_get_trusted(&at);
        item->replica = (uint32_t)(replica >> 1);
        item->baseline.seq = varint_get_trusted(&at);
        item->baseline.net = unzigzag(varint_get_trusted(&at));
        item->incarnation_id = replica & 1 ? varint_get_trusted(&at) : 0;
        item->resolved = replica & 1 ? (uint32_t)varint_get_trusted(&at) : 0;
    }
    return at;
}

static const uint8_t *get_parts(const uint8_t *at, const struct entry_place *p, const struct entry *entry,
                                struct list_room *room)
{
    REQUIRE(room);
    struct part_list *parts = &entry->extras->parts;
    *parts = (struct part_list){ room->parts, (uint32_t)varint_get_trusted(&at) };
    for (uint32_t i = 0; i < parts->count; i++) {
        struct part *part = room->parts++;
        part->generation = get_near(&at, p->base);
        part->seq = get_near(&at, entry->seq);
        part->net = unzigzag(varint_get_trusted(&at));
        part->is_decimal = *at++;
    }
    return at;
}

static const uint8_t *get_ttl(const uint8_t *at, const struct entry_place *p, struct ttl *ttl)
{
    ttl->since = get_near(&at, p->base);
    ttl->timestamp = get_near(&at, generation_born(ttl->since));
    ttl->at_ms = get_near(&at, ttl->timestamp / 1000);
    return at;
}

__attribute__((noinline)) static const uint8_t *get_rare_fields(const uint8_t *at, const struct entry_place *p,
                                                                const struct entry *entry, uint64_t fields,
                                                                struct list_room *room)
{
    struct extras *x = entry->extras;
    if (fields & HAS_OTHER_TTL) at = get_ttl(at, p, &x->ttls.current);
    if (fields & HAS_ENDED_TTL) at = get_ttl(at, p, &x->ttls.ended);
    if (fields & HAS_PARTS) at = get_parts(at, p, entry, room);
    if (fields & HAS_BASELINES) at = get_list(at, &x->baselines, room);
    if (fields & HAS_OTHER_ASSIGNER) x->assigned.timestamp.replica = (uint32_t)varint_get_trusted(&at);
    if (fields & HAS_OTHER_GENERATION) x->assigned.generation = get_near(&at, p->base);
    x->is_decimal = fields & IS_DECIMAL;
    if (fields & HAS_FRACTION) x->assigned.fraction = unzigzag(varint_get_trusted(&at));
    if (fields & HAS_TEXT) {
        x->assigned.text_len = varint_get_trusted(&at) & TEXT_LEN_MASK;
        x->assigned.text = at;
        at += x->assigned.text_len;
    }
    if (!(fields & HAS_LEGACY)) return at;
    x->legacy.set.time = get_near(&at, near_timestamp(p));
    x->legacy.set.replica = (uint32_t)varint_get_trusted(&at);
    x->legacy.at_ms = get_near(&at, x->legacy.set.time / 1000);
    x->legacy.is_exempt = fields & IS_EXEMPT;
    return fields & HAS_OBSERVED ? get_list(at, &x->legacy.observed, room) : at;
}

static const uint8_t *get_extras(const uint8_t *at, const struct entry_place *p, const struct replica_entry *writer,
                                 struct list_room *room)
{
    static const struct extras none;
    const struct entry *entry = &writer->entry;
    struct extras *x = entry->extras;
    const uint64_t fields = varint_get_trusted(&at);
    *x = none;
    x->after = fields & IS_AFTER;
    if (fields & HAS_TTL)
        x->ttls.current = (struct ttl){ p->base, get_near(&at, near_timestamp(p)), p->times.until_ms };
    x->add_seq = fields & HAS_ADD_SEQ ? seq_mirror(varint_get_trusted(&at), entry->seq) : entry->seq;
    if (fields & IS_CLEARED) x->self_baseline = (struct baseline){ entry->seq, entry->net };
    if (fields & HAS_SELF_BASELINE) {
        x->self_baseline.seq = varint_get_trusted(&at);
        x->self_baseline.net = unzigzag(varint_get_trusted(&at));
    }
    if (fields & HAS_TIMESTAMP)
        x->assigned.timestamp = (struct timestamp){ get_near(&at, near_timestamp(p)), writer->replica };
    if (fields & HAS_VALUE) {
        x->assigned.has_value = true;
        x->assigned.value = unzigzag(varint_get_trusted(&at));
        x->assigned.generation = entry->generation;
    }
    if (fields & HAS_CREATED) x->assigned.created = get_near(&at, near_timestamp(p));
    return fields >= HAS_OTHER_TTL ? get_rare_fields(at, p, entry, fields, room) : at;
}

static inline const uint8_t *get_entry(const uint8_t *at, const struct entry_place *p, struct replica_entry *writer,
                                       struct extras *x, struct list_room *room)
{
    const uint64_t tag = varint_get_trusted(&at);
    uint64_t form = tag >> 1 & 3;
    writer->replica = (uint32_t)(tag >> 3);
    writer->entry.seq = varint_get_trusted(&at);
    writer->entry.net = unzigzag(varint_get_trusted(&at));
    writer->entry.position = 0;
    if (form == FORM_WITH_POSITION) {
        const uint64_t both = varint_get_trusted(&at);
        writer->entry.position = (uint32_t)(both >> 2);
        form = both & 3;
    }
    writer->entry.generation = form == FORM_BASE ? p->base : GENERATION_UNRECORDED;
    if (form == FORM_EXPLICIT) writer->entry.generation = get_near(&at, p->base);
    writer->entry.extras = tag & 1 ? x : NULL;
    return tag & 1 ? get_extras(at, p, writer, room) : at;
}

static inline bool is_entry_at(struct serialized data, const uint8_t *at)
{
    return at < data.bytes + data.len && *at != 0;
}

struct counter_times serialized_times(struct serialized data)
{
    struct counter_times times;
    (void)get_times(data, &times);
    return times;
}

bool serialized_is_shared_plain(struct serialized data)
{
    if (data.is_timed || data.bytes[0] & 1 || !is_entry_at(data, data.bytes)) return false;
    const struct entry_place place = entry_place_untimed(data.base);
    struct replica_entry first;
    struct extras room;
    return is_entry_at(data, get_entry(data.bytes, &place, &first, &room, NULL));
}

__attribute__((flatten)) void serialized_read(struct serialized data, struct decoded_entries *ret_decoded)
{
    struct entry_place place = { .base = data.base };
    struct list_room room = { ret_decoded->baselines, ret_decoded->parts };
    uint32_t count = 0;
    for (const uint8_t *at = get_times(data, &place.times); is_entry_at(data, at); count++)
        at = get_entry(at, &place, &ret_decoded->entries[count], &ret_decoded->extras[count], &room);
    ret_decoded->count = count;
}

/* Single entries */

static inline const uint8_t *skip_varint(const uint8_t *at)
{
    while (*at++ >= 0x80) continue;
    return at;
}

__attribute__((flatten)) struct entry serialized_find(struct serialized data, uint32_t replica, struct entry_room *room,
                                                      struct entry_place *ret_place)
{
    struct replica_entry writer;
    const uint8_t *at = get_times(data, &ret_place->times);
    uint32_t index = 0;
    ret_place->base = data.base;
    for (; is_entry_at(data, at); index++) {
        const uint8_t *seq = at;
        const uint64_t tag = varint_get_trusted(&seq);
        if (tag >> 3 == replica) break;
        at = tag & 7 ? get_entry(at, ret_place, &writer, &room->extras, &(struct list_room){ .parts = room->parts })
                     : skip_varint(skip_varint(seq));
    }
    ret_place->index = index;
    ret_place->from = ret_place->to = (uint32_t)(at - data.bytes);
    if (!is_entry_at(data, at)) return (struct entry){ 0 };
    ret_place->to =
        (uint32_t)(get_entry(at, ret_place, &writer, &room->extras, &(struct list_room){ .parts = room->parts }) -
                   data.bytes);
    return writer.entry;
}

struct entry serialized_read_entry(struct serialized data, struct extras *room)
{
    const struct entry_place place = entry_place_untimed(data.base);
    struct replica_entry writer;
    (void)get_entry(data.bytes, &place, &writer, room, NULL);
    return writer.entry;
}

__attribute__((flatten)) uint32_t serialized_write_entry(const struct entry_place *place,
                                                         const struct replica_entry *writer, uint8_t *ret_bytes)
{
    REQUIRE(!extras_have_baselines(writer->entry.extras));
    return (uint32_t)(put_entry(ret_bytes, place, writer) - ret_bytes);
}

uint32_t serialized_used(struct serialized data, const struct entry_place *place)
{
    if (!is_entry_at(data, data.bytes + place->to)) return place->to;
    struct entry_room room;
    struct entry_place end;
    (void)serialized_find(data, 0, &room, &end); /* no replica has that index */
    return end.to;
}

void serialized_splice(struct serialized data, const struct entry_place *place, struct bytes encoded)
{
    const size_t to = place->from + encoded.len;
    if (to != place->to) {
        const size_t rest = serialized_used(data, place) - place->to;
        REQUIRE(to + rest <= data.len);
        memmove(data.bytes + to, data.bytes + place->to, rest);
        memset(data.bytes + to + rest, 0, data.len - to - rest);
    }
    (void)short_copy(data.bytes + place->from, encoded.ptr, encoded.len);
}
