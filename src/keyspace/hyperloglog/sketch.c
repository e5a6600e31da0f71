/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hyperloglog/sketch.h"

#include "base/alloc.h"
#include "crdt/held_value.h"
#include "keyspace/hyperloglog/redis_format.h"
#include "keyspace/keys/member_scan.h"

#define GENERATION_BYTES sizeof(generation_id)
#define MEMBER_NAME_BYTES (GENERATION_BYTES + 1)

/* The chunks that the replicas hold of one member. Large: do not initialize it. */
struct held_chunks {
    struct counter_view view;
    const struct replica_entry *latest_reset;
    uint32_t next;    /* entry */
    uint32_t replica; /* of the last chunk, like its assignment */
    const struct assignment *assigned;
    struct counter_room room;
};

static inline void held_chunks_init(struct held_chunks *c, const struct open_key *o, uint32_t cell)
{
    c->view = stripe_view(o->s, cell, &c->room);
    c->latest_reset = entries_latest_reset(o->by.replicas, c->view.entries, c->view.count);
    c->next = 0;
}

static inline bool held_chunks_next(struct held_chunks *c, struct bytes *ret_chunk)
{
    while (c->next < c->view.count) {
        const struct replica_entry *writer = &c->view.entries[c->next++];
        c->replica = writer->replica;
        c->assigned = held_value_of(writer, c->latest_reset);
        if (!c->assigned) continue;
        *ret_chunk = assignment_value(c->assigned).text;
        return true;
    }
    return false;
}

static generation_id held_chunks_generation(const struct held_chunks *c)
{
    return held_value_generation(c->view, c->assigned);
}

static const struct groups *groups_of(const struct open_key *o)
{
    static const struct groups none;
    return o->collection > 0 ? &key_collection(o)->groups : &none;
}

static bool group_is_live_sketch(const struct group *g)
{
    return g->type == KEY_HYPERLOGLOG && g->state != GROUP_ENDED;
}

/* Reading */

/* Merges the chunks of one group into *h, or with NULL those of all. */
static void read_chunks(const struct open_key *o, const struct group *only, struct hll *h)
{
    if (o->collection == 0) return;
    struct counter_room head_room;
    const struct lifetime lifetime = collection_lifetime(o->s, key_collection(o), o->by, &head_room);
    generation_id last_live = 0; /* most sketches have only one */
    struct member_scan scan;
    member_scan_init(&scan, o, KEY_HYPERLOGLOG);
    struct key_member m;
    for (uint32_t cursor = 0; member_scan_next(&scan, &cursor, &m);) {
        struct chunk_span span;
        struct held_chunks chunks;
        if (m.type != KEY_HYPERLOGLOG || m.name.len != MEMBER_NAME_BYTES) continue;
        if (only && sketch_member_generation(m.name) != only->generation) continue;
        if (!chunk_span_parse(m.name.ptr[GENERATION_BYTES], &span)) continue;
        held_chunks_init(&chunks, o, m.cell);
        for (struct bytes chunk; held_chunks_next(&chunks, &chunk);) {
            const generation_id generation = held_chunks_generation(&chunks);
            if (generation != last_live && !lifetime_is_live(&lifetime, generation)) continue;
            last_live = generation;
            chunk_read(chunk, span, h);
        }
    }
}

void sketch_read(const struct open_key *o, struct hll *h)
{
    read_chunks(o, NULL, h);
}

enum err sketch_format(const struct open_key *o, struct buffer *text)
{
    struct hll h = { 0 };
    uint8_t *room = buffer_reserve(text, HLL_STRING_BYTES_MAX);
    if (!room) return ERR_NOMEM;
    sketch_read(o, &h);
    text->len += hll_format(&h, room);
    return ERR_OK;
}

uint64_t sketch_digest(const struct open_key *o)
{
    struct hll h = { 0 };
    sketch_read(o, &h);
    return keyspace_hash_key(o->k, bytes_of(h.ranks, sizeof h.ranks));
}

/* Deleting: rules (5) and (6) */

generation_id sketch_member_generation(struct bytes name)
{
    return name.len == MEMBER_NAME_BYTES ? little_endian_load(name.ptr, GENERATION_BYTES) : 0;
}

static bool next_of_generation(const struct open_key *o, generation_id generation, uint32_t *cursor,
                               struct key_member *ret_member)
{
    while (key_member_next(o, cursor, ret_member)) {
        if (ret_member->type == KEY_HYPERLOGLOG && sketch_member_generation(ret_member->name) == generation)
            return true;
    }
    return false;
}

/* The timestamps in the members of one generation. */
struct generation_timestamps {
    uint64_t deleted; /* of the latest DEL; 0: there is none */
    uint64_t oldest;  /* of the chunks that are held; UINT64_MAX: there are none */
};

static struct generation_timestamps timestamps_of(const struct open_key *o, generation_id generation)
{
    struct generation_timestamps timestamps = { .oldest = UINT64_MAX };
    struct key_member m;
    for (uint32_t cursor = 0; next_of_generation(o, generation, &cursor, &m);) {
        struct held_chunks chunks;
        held_chunks_init(&chunks, o, m.cell);
        const struct replica_entry *reset = chunks.latest_reset;
        if (reset && reset->entry.extras->assigned.timestamp.time > timestamps.deleted)
            timestamps.deleted = reset->entry.extras->assigned.timestamp.time;
        for (struct bytes chunk; held_chunks_next(&chunks, &chunk);) {
            const uint64_t created = chunks.assigned->created;
            if (created > 0 && created < timestamps.oldest) timestamps.oldest = created;
        }
    }
    return timestamps;
}

/* For a replica's first chunk of a member. */
static uint64_t shared_timestamp(struct generation_timestamps timestamps, generation_id generation)
{
    if (timestamps.oldest > timestamps.deleted && timestamps.oldest < UINT64_MAX) return timestamps.oldest;
    return generation_born(generation) > timestamps.deleted ? generation_born(generation) : timestamps.deleted + 1;
}

/* Hides the chunks up to that time. A deletion also clears the own chunk, so a later one is written again. */
static enum err delete_older_chunks(struct open_key *o, struct key_member *m, uint64_t deleted)
{
    const uint32_t own = atomic_load_explicit(&o->k->own, memory_order_relaxed);
    uint8_t copy[CHUNK_BYTES_MAX];
    struct assign_request later = { .kind = ASSIGN_IF_ABSENT, .value.form = VALUE_TEXT };
    struct held_chunks chunks;
    bool has_older = false;
    held_chunks_init(&chunks, o, m->cell);
    for (struct bytes chunk; held_chunks_next(&chunks, &chunk);) {
        const uint64_t created = chunks.assigned->created;
        has_older |= created > 0 && created <= deleted;
        if (created <= deleted || chunks.replica != own) continue;
        if (chunk.len == 0 || chunk.len > sizeof copy) continue;
        later.value.text = bytes_of(memcpy(copy, chunk.ptr, chunk.len), chunk.len);
        later.generation = held_chunks_generation(&chunks);
        later.time = created;
    }
    if (!has_older) return ERR_OK;
    const enum err err = key_member_assign(o, m, &(struct assign_request){ .kind = ASSIGN_DELETE, .time = deleted });
    return err == ERR_OK && later.time > 0 ? key_member_assign(o, m, &later) : err;
}

enum err sketch_complete_deletion(struct open_key *o, generation_id generation)
{
    const struct generation_timestamps timestamps = timestamps_of(o, generation);
    if (timestamps.oldest > timestamps.deleted) return ERR_OK;
    enum err err = ERR_OK;
    struct key_member m;
    for (uint32_t cursor = 0; err == ERR_OK && next_of_generation(o, generation, &cursor, &m);)
        err = delete_older_chunks(o, &m, timestamps.deleted);
    return err;
}

/* Finding what a write changes */

/* A member, as a write needs it. Valid until the next write to the stripe. */
struct place {
    struct chunk_span span;
    struct key_member member;
    struct bytes own;     /* this replica's chunk; may be empty */
    uint64_t own_created; /* 0 if it has none */
    bool holds_chunks;
    uint8_t name[MEMBER_NAME_BYTES];
};

/* Also removes the registers that its chunks have from *list, and stops early if that empties it. */
static void place_find(struct place *p, const struct open_key *o, generation_id generation, struct chunk_span span,
                       struct register_list *list)
{
    const uint32_t own = atomic_load_explicit(&o->k->own, memory_order_relaxed);
    *p = (struct place){ .span = span };
    little_endian_store(p->name, generation, GENERATION_BYTES);
    p->name[GENERATION_BYTES] = chunk_span_id(span);
    p->member = key_member_find(o, KEY_HYPERLOGLOG, bytes_of(p->name, sizeof p->name));
    if (p->member.cell == 0) return;
    struct held_chunks chunks;
    held_chunks_init(&chunks, o, p->member.cell);
    for (struct bytes chunk; held_chunks_next(&chunks, &chunk);) {
        p->holds_chunks = true;
        if (chunks.replica == own) {
            p->own = chunk;
            p->own_created = chunks.assigned->created;
        }
        if (list) chunk_filter(chunk, span, list);
        if (list && list->count == 0) return;
    }
}

/* Takes the registers of one span off the front of *rest, which is not empty. */
static struct register_list take_span(struct register_list *rest, enum chunk_level level, struct chunk_span *ret_span)
{
    const struct chunk_span span = chunk_span_of(level, rest->items[0].index);
    struct register_list taken = { rest->items, 1 };
    while (taken.count < rest->count && rest->items[taken.count].index < span.first + span.count) taken.count++;
    *rest = (struct register_list){ rest->items + taken.count, rest->count - taken.count };
    *ret_span = span;
    return taken;
}

/* Removes the registers that the group has. */
static void filter_by_group(const struct open_key *o, const struct group *g, struct register_list *list)
{
    for (uint32_t level = CHUNK_LEVELS; level-- > 0;) {
        uint32_t kept = 0;
        for (struct register_list rest = *list; rest.count > 0;) {
            struct place place;
            struct chunk_span span;
            struct register_list part = take_span(&rest, (enum chunk_level)level, &span);
            place_find(&place, o, g->generation, span, &part);
            for (uint32_t i = 0; i < part.count; i++) list->items[kept++] = part.items[i];
        }
        list->count = kept;
    }
}

/* Writing */

/* One write to a generation, which may take many chunks. */
struct chunk_writer {
    struct open_key *o;
    generation_id generation;
    uint64_t created; /* the shared timestamp; 0 until a chunk needs it, since finding it visits every member */
};

/* ERR_TOO_LONG if the own chunk has no room. */
static enum err place_write(struct place *p, struct chunk_writer *w, struct register_list list)
{
    uint8_t chunk[CHUNK_BYTES_MAX];
    const size_t len = chunk_write(p->own, p->span, list, chunk);
    if (len == 0) return ERR_TOO_LONG;
    if (p->own_created == 0 && w->created == 0)
        w->created = shared_timestamp(timestamps_of(w->o, w->generation), w->generation);
    const uint64_t created = p->own_created > 0 ? p->own_created : w->created;
    const struct assign_request request = { .kind = ASSIGN_IF_ABSENT,
                                            .value = { .form = VALUE_TEXT, .text = bytes_of(chunk, len) },
                                            .generation = w->generation,
                                            .time = created };
    return key_member_assign(w->o, &p->member, &request);
}

static enum err write_span(struct chunk_writer *w, struct chunk_span span, struct register_list list)
{
    struct place place;
    place_find(&place, w->o, w->generation, span, NULL);
    return place_write(&place, w, list);
}

static enum err write_branch(struct chunk_writer *w, struct chunk_span span, struct register_list list)
{
    enum err err = write_span(w, span, list);
    if (err != ERR_TOO_LONG) return err;
    for (err = ERR_OK; err == ERR_OK && list.count > 0;) {
        const struct register_list leaf = take_span(&list, CHUNK_LEAF, &span);
        err = write_span(w, span, leaf);
    }
    return err;
}

static enum err write_root(struct chunk_writer *w, struct register_list list)
{
    struct chunk_span span = chunk_span_of(CHUNK_ROOT, 0);
    enum err err = write_span(w, span, list);
    if (err != ERR_TOO_LONG) return err;
    for (err = ERR_OK; err == ERR_OK && list.count > 0;) {
        const struct register_list branch = take_span(&list, CHUNK_BRANCH, &span);
        err = write_branch(w, span, branch);
    }
    return err;
}

/* The one that lasts longest, and the youngest among equals, as for any write; NULL if none lives. */
static const struct group *group_to_join(const struct open_key *o)
{
    const struct group *best = NULL;
    FOR_EACH_GROUP (groups_of(o), g) {
        if (!group_is_live_sketch(g)) continue;
        if (!best || g->end_ms > best->end_ms || (g->end_ms == best->end_ms && g->generation > best->generation))
            best = g;
    }
    return best;
}

/* The usual PFADD: one register, and a key with one group. It decodes each chunk on the path once, from the leaf up,
 * since the leaves of a large sketch have most registers. The write starts at the deepest chunk that exists.
 * ERR_TOO_LONG: it has done nothing, as the group's only member is not a root with room. */
static enum err raise_one(struct open_key *o, const struct group *g, struct register_list list, bool *ret_changed)
{
    struct place path[CHUNK_LEVELS];
    const uint32_t levels = g->members + g->overlaps > 1 ? CHUNK_LEVELS : 1;
    uint32_t deepest = CHUNK_ROOT;
    for (uint32_t level = levels; level-- > 0;) {
        place_find(&path[level], o, g->generation, chunk_span_of((enum chunk_level)level, list.items->index), &list);
        if (list.count == 0) return ERR_OK;
        if (path[level].holds_chunks && level > deepest) deepest = level;
    }
    if (levels == 1 && !path[CHUNK_ROOT].holds_chunks) return ERR_TOO_LONG;
    enum err err = ERR_TOO_LONG;
    for (uint32_t level = deepest; level < levels && err == ERR_TOO_LONG; level++)
        err = place_write(&path[level], &(struct chunk_writer){ .o = o, .generation = g->generation }, list);
    *ret_changed = err == ERR_OK;
    return err;
}

/* Otherwise rule (4) would leave out registers for chunks that a peer is about to delete. */
static enum err make_up_repair(struct open_key *o)
{
    const struct group *g = o->collection > 0 && key_collection(o)->may_be_half_deleted ? group_to_join(o) : NULL;
    if (!g) return ERR_OK;
    const bool has_other_groups = g != groups_first(groups_of(o)) || groups_next(groups_of(o), g);
    const enum err err = sketch_complete_deletion(o, g->generation);
    if (err == ERR_OK) key_collection(o)->may_be_half_deleted = has_other_groups;
    return err;
}

/* Where a write goes. */
struct destination {
    const struct group *joined; /* NULL if the generation has no chunks yet */
    generation_id generation;   /* unless it creates the sketch */
    bool creates;
};

static enum err find_destination(struct open_key *o, struct destination *ret_destination)
{
    const enum err err = make_up_repair(o);
    if (err != ERR_OK) return err;
    const struct group *joined = group_to_join(o);
    const bool creates = !joined;
    generation_id generation = joined ? joined->generation : 0;
    if (joined && joined->state != GROUP_CURRENT) {
        generation = stripe_joined_generation(o->s, key_collection(o), generation, o->by);
        if (generation != joined->generation) joined = NULL;
    }
    *ret_destination = (struct destination){ joined, generation, creates };
    return ERR_OK;
}

/* The list has only registers that the joined group lacks. */
static enum err write_missing(struct open_key *o, struct destination to, struct register_list list, bool may_grow,
                              bool *ret_changed)
{
    if (to.joined && list.count == 0) return ERR_OK;
    if (!may_grow || (o->collection > 0 && key_collection(o)->is_ungrouped)) return ERR_NOMEM;
    if (to.creates) to.generation = stripe_next_generation(o->s, key_collection(o), o->by);
    const enum err err = write_root(&(struct chunk_writer){ .o = o, .generation = to.generation }, list);
    FOR_EACH_GROUP (groups_of(o), g) {
        if (group_is_live_sketch(g) && g->generation != to.generation) filter_by_group(o, g, &list);
    }
    *ret_changed = to.creates || list.count > 0;
    return err;
}

enum err sketch_raise(struct open_key *o, struct register_list list, bool may_grow, bool *ret_changed)
{
    struct destination to;
    *ret_changed = false;
    enum err err = find_destination(o, &to);
    if (err != ERR_OK) return err;
    if (to.joined && to.joined == groups_first(groups_of(o)) && !groups_next(groups_of(o), to.joined) &&
        list.count == 1 && may_grow && !key_collection(o)->is_ungrouped) {
        err = raise_one(o, to.joined, list, ret_changed);
        if (err != ERR_TOO_LONG) return err;
    }
    if (to.joined) filter_by_group(o, to.joined, &list);
    return write_missing(o, to, list, may_grow, ret_changed);
}

/* Appends the registers that are higher in *h than in *known. */
static void list_higher(const struct hll *h, const struct hll *known, struct register_list *list)
{
    const uint64_t high_bits = UINT64_C(0x8080808080808080); /* no rank has them, so they take each byte's borrow */
    for (uint32_t from = 0; from < HLL_REGISTERS; from += 8) {
        const uint64_t ranks = little_endian_load(h->ranks + from, 8), old = little_endian_load(known->ranks + from, 8);
        for (uint64_t higher = ~((old | high_bits) - ranks) & high_bits; higher != 0; higher &= higher - 1) {
            const uint32_t index = from + (uint32_t)__builtin_ctzll(higher) / 8;
            list->items[list->count++] = (struct hll_register){ (uint16_t)index, h->ranks[index] };
        }
    }
}

enum err sketch_merge(struct open_key *o, const struct hll *h, bool may_grow, bool *ret_changed)
{
    struct destination to;
    *ret_changed = false;
    enum err err = find_destination(o, &to);
    if (err != ERR_OK) return err;
    struct register_list list = { mem_alloc(HLL_REGISTERS * sizeof *list.items), 0 };
    if (!list.items) return ERR_NOMEM;
    struct hll known = { 0 };
    if (to.joined) read_chunks(o, to.joined, &known);
    list_higher(h, &known, &list);
    err = write_missing(o, to, list, may_grow, ret_changed);
    mem_free(list.items);
    return err;
}

enum err sketch_copy(const struct open_key *from, struct open_key *to)
{
    struct hll h = { 0 };
    bool has_changed;
    sketch_read(from, &h);
    return sketch_merge(to, &h, true, &has_changed);
}
