/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/collection.h"

#include "base/alloc.h"
#include "crdt/legacy/legacy_ttl.h"

/* The lifetime */

struct lifetime collection_lifetime(const struct shard *s, const struct collection *h, struct reader_view by,
                                    struct counter_room *room)
{
    const struct counter_view head = h->head > 0 ? shard_view(s, h->head, room) : (struct counter_view){ 0 };
    struct lifetime l = {
        .holders = head.shares, .holders_count = head.count, .wall_ms = view_ms(by), .now_ms = view_ms(by)
    };
    for (const struct group *group = h->groups; group; group = group->next) {
        for (uint32_t i = 0; i < group->count; i++) lifetime_note_birth(&l, group->generations[i]);
    }
    legacy_collection_ttls(by.replicas, &l);
    return l;
}

struct survey collection_survey(const struct collection *h, const struct lifetime *l)
{
    struct survey survey = { 0 };
    for (const struct group *group = h->groups; group; group = group->next) {
        for (uint32_t i = 0; i < group->count; i++) (void)survey_add(&survey, l, group->generations[i]);
    }
    return survey;
}

/* Sets of generations */

#define FEW_GENERATIONS 8u

/* The generations of a member, ascending. Do not copy it. */
struct generation_set {
    generation_id *items; /* `few`, or allocated */
    uint32_t count;
    generation_id few[FEW_GENERATIONS];
};

static void set_add(struct generation_set *set, generation_id g)
{
    uint32_t at = set->count;
    while (at > 0 && set->items[at - 1] > g) at--;
    if (at > 0 && set->items[at - 1] == g) return;
    for (uint32_t i = set->count++; i > at; i--) set->items[i] = set->items[i - 1];
    set->items[at] = g;
}

/* Without memory it has only FEW_GENERATIONS, and returns false. */
static bool set_init(struct generation_set *set, const struct replicas *replicas, struct counter_view view)
{
    set->items = set->few;
    set->count = 0;
    struct contents contents = contents_of(replicas, view);
    for (struct holding h; contents_next(&contents, &h);) {
        if (set->count == FEW_GENERATIONS && set->items == set->few) {
            size_t most = 0;
            for (uint32_t i = 0; i < view.count; i++)
                most += 2 + (view.shares[i].entry.extras ? view.shares[i].entry.extras->parts.count : 0);
            generation_id *items = mem_alloc(most * sizeof *items);
            if (!items) return false;
            set->items = memcpy(items, set->few, sizeof set->few);
        }
        set_add(set, h.generation);
    }
    return true;
}

static void set_release(struct generation_set *set)
{
    if (set->items != set->few) mem_free(set->items);
}

static bool set_is_of(const struct generation_set *set, const struct group *group)
{
    return set->count == group->count && memcmp(set->items, group->generations, set->count * sizeof *set->items) == 0;
}

/* Groups */

static enum key_type member_type(const struct cell *member)
{
    return key_type_of_member(cell_name_kind(member));
}

static struct group *group_of(const struct collection *h, const struct cell *member)
{
    const struct cell_generation mark = cell_generation(member);
    if (mark.kind == HOLDS_NOTHING) return NULL;
    for (struct group *group = h->groups; group; group = group->next) {
        const bool is_its = mark.kind == HOLDS_SEVERAL ? group->id == mark.group
                                                       : group->count == 1 && group->generations[0] == mark.only;
        if (is_its && key_types[group->type].member_kind == cell_name_kind(member)) return group;
    }
    return NULL;
}

const struct group *collection_group(const struct collection *h, const struct cell *member)
{
    return group_of(h, member);
}

static size_t group_bytes(const struct group *group)
{
    return sizeof *group + group->count * sizeof *group->generations;
}

/* A new one is empty. NULL without memory. */
static struct group *group_for(struct key_index *x, struct collection *h, enum key_type type,
                               const struct generation_set *set)
{
    uint32_t last_id = 0;
    for (struct group *group = h->groups; group; group = group->next) {
        if (group->type == type && set_is_of(set, group)) return group;
        if (group->id > last_id) last_id = group->id;
    }
    struct group *group = mem_alloc(sizeof *group + set->count * sizeof *set->items);
    if (!group) return NULL;
    *group = (struct group){ .next = h->groups, .id = last_id + 1, .count = set->count, .type = type };
    memcpy(group->generations, set->items, set->count * sizeof *set->items);
    /* A member with several generations was written just now, and needs no sweep to be found. */
    if (set->count > 1) group->ended_count = set->count;
    h->groups = group;
    x->heap_bytes += group_bytes(group);
    return group;
}

static void group_free(struct key_index *x, struct collection *h, struct group *group)
{
    struct group **link = &h->groups;
    while (*link != group) link = &(*link)->next;
    *link = group->next;
    x->heap_bytes -= group_bytes(group);
    mem_free(group);
}

void collection_release(struct key_index *x, struct collection *h)
{
    while (h->groups) group_free(x, h, h->groups);
}

/* Counts the member in the group for its shares, and returns that; NULL if it holds nothing or memory ran out. */
static struct group *group_enter(struct shard *s, struct collection *h, const struct cell *member,
                                 struct counter_view view, struct cell_generation *ret_mark)
{
    struct generation_set set;
    struct group *group = NULL;
    const bool is_complete = set_init(&set, s->keyspace->replicas, view);
    if (is_complete && set.count > 0) group = group_for(shard_index(s->keyspace, s), h, member_type(member), &set);
    if (group) group->members++;
    if (set.count > 0 && !group) {
        mem_forgive();
        h->is_ungrouped = true;
    }
    *ret_mark = (struct cell_generation){ HOLDS_SEVERAL, .group = group ? group->id : 0 };
    if (set.count == 0) *ret_mark = (struct cell_generation){ .kind = HOLDS_NOTHING };
    if (set.count == 1) *ret_mark = (struct cell_generation){ HOLDS_ONE, .only = set.items[0] };
    set_release(&set);
    return group;
}

/* Only the ids of groups change in the cells, whose serialized entries are relative to any other mark. */
static void regroup_all(struct shard *s, struct collection *h)
{
    collection_release(shard_index(s->keyspace, s), h);
    h->is_ungrouped = false;
    for (uint32_t number = 0; (number = cell_set_next(&h->members, number)) > 0;) {
        struct cell *member = shard_cell(s, number);
        struct counter_room room;
        struct cell_generation mark = cell_generation(member);
        struct share only = { .entry = { .seq = 1, .generation = mark.only } };
        if (mark.kind == HOLDS_ONE) (void)group_enter(s, h, member, (struct counter_view){ &only, 1 }, &mark);
        if (mark.kind != HOLDS_SEVERAL) continue;
        const struct group *group = group_enter(s, h, member, cell_view(s, member, &room), &mark);
        cell_set_generation(member, (struct cell_generation){ HOLDS_SEVERAL, .group = group ? group->id : 0 });
    }
}

/* Evaluating */

/* Adds the collection to its shard's totals, or with a sign of -1 takes it out. */
static void tally(struct shard *s, struct collection *h, int sign)
{
    struct key_index *x = shard_index(s->keyspace, s);
    s->existing += (uint64_t)(sign * (int64_t)h->length);
    if (sign > 0) h->has_live_head = h->head > 0 && h->length > 0;
    if (h->has_live_head) x->live_heads += (uint32_t)sign;
    if (collection_is_visible(h)) x->keys[h->db] += (uint32_t)sign;
    if (collection_is_visible(h) && h->end_ms < EXPIRY_NEVER) x->volatile_keys[h->db] += (uint32_t)sign;
}

/* True if more of its generations have ended than before. */
static bool group_evaluate(struct group *group, const struct lifetime *l, uint64_t key_end_ms)
{
    struct survey survey = { 0 };
    uint32_t ended = 0;
    for (uint32_t i = 0; i < group->count; i++) ended += survey_add(&survey, l, group->generations[i]) <= l->now_ms;
    group->end_ms = survey.last_end_ms;
    if (!survey_has_live(&survey))
        group->state = GROUP_ENDED;
    else if (survey.has_ended)
        group->state = GROUP_MIXED;
    else
        group->state = survey.first_end_ms == key_end_ms ? GROUP_CURRENT : GROUP_LIVE;
    const bool has_more = ended > group->ended_count;
    group->ended_count = ended;
    return has_more;
}

static void evaluate(struct shard *s, struct collection *h, struct reader_view by)
{
    struct key_index *x = shard_index(s->keyspace, s);
    struct counter_room room;
    const struct lifetime l = collection_lifetime(s, h, by, &room);
    const struct survey survey = collection_survey(h, &l);
    uint32_t lengths[KEY_TYPES] = { 0 };
    for (struct group *group = h->groups; group; group = group->next) {
        if (group_evaluate(group, &l, survey.last_end_ms)) {
            h->is_sweeping = true;
            h->sweep = 0;
        }
        if (group->state != GROUP_ENDED) lengths[group->type] += group->members;
    }
    tally(s, h, -1);
    h->length = 0;
    for (uint8_t type = 0; type < KEY_TYPES && h->length == 0; type++) {
        h->length = lengths[type];
        if (h->length > 0) h->type = type;
    }
    h->end_ms = survey.last_end_ms;
    h->since_ms = survey.has_ended ? view_ms(by) : 0;
    h->until_ms = h->is_ungrouped ? 0 : survey_until_ms(&survey);
    tally(s, h, 1);
    ends_schedule(&x->timers, collection_number(x, h), collection_due_ms(h));
}

void collection_refresh(struct shard *s, struct collection *h, struct reader_view by)
{
    const struct keyspace *k = s->keyspace;
    struct key_index *x = shard_index(k, s);
    const uint32_t length = h->length;
    if (h->is_ungrouped) regroup_all(s, h);
    evaluate(s, h, by);
    if (h->length == length || h->is_shadowed) return;
    x->timers.passed += h->length == 0;
    const uint32_t events = h->length == 0 ? FEED_EXPIRED : length == 0 ? FEED_NEW : 0;
    const cell_ref ref = cell_ref_of(k, s, CELL_IS_COLLECTION | collection_number(x, h));
    if (feed_is_on(k->feed)) feed_note(k->feed, &(struct feed_record){ ref, (uint32_t)h->hash, events });
}

static bool is_counted(const struct collection *h, const struct group *group)
{
    return group && group->state != GROUP_ENDED && group->type == h->type;
}

void collection_regroup(struct shard *s, struct cell *member, struct counter_view view, struct reader_view by)
{
    struct collection *h = collection_of(s, member);
    collection_update(s, h, by);
    const uint32_t length = h->length;
    struct cell_generation mark;
    struct group *from = group_of(h, member), *to = group_enter(s, h, member, view, &mark);
    cell_set_generation(member, mark);
    const bool has_new_group = to && to->members == 1;
    if (from) from->members--;
    if (from && from->members == 0) {
        group_free(shard_index(s->keyspace, s), h, from);
        evaluate(s, h, by);
    } else if (has_new_group || h->is_ungrouped) {
        evaluate(s, h, by);
    } else if (is_counted(h, from) != is_counted(h, to)) {
        tally(s, h, -1);
        h->length = is_counted(h, to) ? length + 1 : length - 1;
        tally(s, h, 1);
    }
    if (length == 0 && h->length > 0) h->is_new = feed_is_on(s->keyspace->feed);
    if (length != h->length) h->was_emptied = h->length == 0;
}

void collection_shadow(struct shard *s, struct collection *h, bool is_shadowed)
{
    tally(s, h, -1);
    h->is_shadowed = is_shadowed;
    tally(s, h, 1);
}

/* Reading */

static void evaluate_member(const struct shard *s, const struct cell *member, struct reader_view by, struct seen *seen)
{
    struct counter_room room, head_room;
    const struct lifetime l = collection_lifetime(s, collection_of(s, member), by, &head_room);
    const struct evaluation e = counter_evaluate(by.replicas, cell_view(s, member, &room), &l);
    seen->value = value_shown(e.value);
    seen->exists = survey_has_live(&e.survey);
    seen->expires_ms = survey_expires_ms(&e.survey);
}

void collection_see_member(struct shard *s, const struct cell *member, struct reader_view by, int64_t cached,
                           struct seen *seen)
{
    struct collection *h = collection_of(s, member);
    collection_update(s, h, by);
    const struct group *group = group_of(h, member);
    if (h->is_ungrouped || (group && group->state == GROUP_MIXED)) {
        evaluate_member(s, member, by, seen);
        return;
    }
    seen->exists = group && group->state != GROUP_ENDED;
    seen->value = seen->exists ? cached : 0;
    seen->expires_ms = seen->exists && group->end_ms < EXPIRY_NEVER ? group->end_ms : 0;
}

/* Invariants */

static bool member_is_grouped(const struct shard *s, const struct cell *member, const struct group *group)
{
    struct counter_room room;
    struct generation_set set;
    const struct counter_view view = cell_view(s, member, &room);
    const bool is_complete = set_init(&set, s->keyspace->replicas, view);
    const bool matches = group ? set_is_of(&set, group) : set.count == 0;
    set_release(&set);
    if (!is_complete) mem_forgive();
    return matches || !is_complete || view_has_doubtful_base(view);
}

const char *collection_check(const struct shard *s, const struct collection *h)
{
    const struct key_index *x = shard_index(s->keyspace, s);
    if (collection_due_ms(h) < EXPIRY_NEVER && !ends_covers(&x->timers, collection_number(x, h), collection_due_ms(h)))
        return "the expiry timer would miss a collection";
    uint32_t length = 0, grouped = 0;
    for (uint32_t number = 0; (number = cell_set_next(&h->members, number)) > 0;) {
        const struct cell *member = shard_cell(s, number);
        if (!cell_is_member(member) || collection_of(s, member) != h) return "a collection lists a foreign cell";
        const struct group *group = group_of(h, member);
        if (!h->is_ungrouped && !member_is_grouped(s, member, group)) return "a member is in the wrong group";
        grouped += group != NULL;
        length += is_counted(h, group);
    }
    if (h->is_ungrouped) return NULL;
    for (const struct group *group = h->groups; group; group = group->next) {
        if (group->members == 0) return "a group is empty";
        grouped -= group->members;
    }
    if (grouped != 0) return "a group has the wrong number of members";
    return length == h->length ? NULL : "the length of a collection is not the number of its members";
}
