/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/position.h"

#include "keyspace/slice.h"

struct live_entries {
    bool has_any, has_last; /* among the view's entries */
    uint32_t position;
};

static struct live_entries live_entries(const struct stripe *s, struct counter_view view, const struct lifetime *l)
{
    struct live_entries live = { 0 };
    struct contents contents = contents_of(s->keyspace->replicas, view);
    for (struct holding holding; contents_next(&contents, &holding);) {
        if (!lifetime_is_live(l, holding.generation)) continue;
        const uint32_t position = view.entries[holding.entry_index].entry.position;
        if (position > live.position) live.position = position;
        live.has_any = true;
        live.has_last |= holding.entry_index == view.count - 1;
    }
    return live;
}

uint32_t position_of_new_field(struct collection *coll)
{
    collection_drop_estimate(coll);
    if (coll->length == 0) coll->position_max = 0;
    if (coll->length == 0 || coll->length >= ORDERED_FIELDS_MAX) return 0;
    return coll->position_max < UINT32_MAX ? coll->position_max + 1 : UINT32_MAX;
}

void positions_recount(const struct stripe *s, struct collection *coll)
{
    if (cell_set_count(&coll->members) > KEY_ATOMIC_MEMBERS_MAX) return;
    collection_drop_estimate(coll);
    for (uint32_t number = 0; (number = cell_set_next(&coll->members, number)) > 0;) {
        struct counter_room room;
        const struct counter_view view = stripe_view(s, number, &room);
        for (uint32_t i = 0; i < view.count; i++) {
            if (view.entries[i].entry.position > coll->position_max)
                coll->position_max = view.entries[i].entry.position;
        }
    }
}

uint32_t position_of_field(const struct stripe *s, const struct cell *field, struct reader_view by)
{
    struct counter_room room, head_room;
    const struct counter_view view = cell_view(s, field, &room);
    if (view.count == 1) return view.entries[0].entry.position;
    const struct lifetime l = collection_lifetime(s, collection_of(s, field), by, &head_room);
    return live_entries(s, view, &l).position;
}

uint32_t position_after_write(const struct stripe *s, const struct cell *field, struct counter_view view,
                              const struct lifetime *l, enum field_write_kind kind)
{
    const struct live_entries live = live_entries(s, view, l);
    if (!live.has_any) return position_of_new_field(collection_of(s, field));
    if (kind == FIELD_IS_INCREMENTED && live.has_last) return view.entries[view.count - 1].entry.position;
    return live.position;
}
