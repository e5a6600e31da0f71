/* SPDX-License-Identifier: Apache-2.0 */
/* contents: what the entries of one counter hold, and what a read shows of that. A member of a collection is a counter
 * here. Everything is a pure function of the entries, which are in any order with each replica at most once.
 *
 *  (1) A part is held unless a baseline, of all parts or of its generation, clears it, or its owner discarded it.
 *  (2) The value of the latest SET is held, and hides all earlier ones even after it has expired. So is the value of
 *      every SET NX since the latest SET or DEL.
 *  (3) A held part or value counts while its generation lives. Of several such values, the SET or the earliest SET NX
 *      counts.
 *  (4) The counter exists if anything counts.
 *  (5) Text reads unchanged unless increments count too. They are added to text that is a number; other text hides
 *      them, as if they had preceded its SET. */
#ifndef QUIPU_CRDT_CONTENTS_H
#define QUIPU_CRDT_CONTENTS_H

#include "crdt/lifetime.h"

struct counter_view {
    struct replica_entry *entries;
    uint32_t count;
};

/* The replica's entry, or NULL. */
struct replica_entry *view_find(struct counter_view view, uint32_t replica);

bool view_has_baselines(struct counter_view view);
/* Whether baseline_list_ignore_divergent may have disabled a baseline since the counter was last evaluated. */
bool view_has_ignored_baseline(struct counter_view view);
/* The highest one that other replicas hold for the generation of that replica; seq 0 if there is none. */
struct baseline view_part_baseline(struct counter_view view, uint32_t replica, generation_id g);

enum holding_kind { HOLDING_CLOSED_PART, HOLDING_OPEN_PART, HOLDING_VALUE };

struct holding {
    enum holding_kind kind;
    uint32_t entry_index;
    uint32_t part;            /* the index of a closed part */
    generation_id generation; /* neither unrecorded nor discarded */
    int128 amount;            /* of a part, in its unit; of a value, its whole part */
    bool is_decimal;          /* the unit of a part */
    uint64_t seq;             /* of a part's last increment */
};

/* An iterator over the holdings: entry by entry, with parts from the oldest and then the value. */
struct contents {
    struct counter_view view;
    const struct replica_entry *latest_reset;
    uint32_t entry_index, step;
    struct baseline baseline; /* of the current entry */
    bool is_foreign;
    bool has_part_baselines; /* some entry may have one */
};

struct contents contents_of(const struct replicas *replicas, struct counter_view view);
bool contents_next(struct contents *c, struct holding *ret_holding);
/* The same for the parts of one entry. */
struct contents contents_of_parts(struct counter_view view, uint32_t which);
bool contents_next_part(struct contents *c, struct holding *ret_holding);

/* The lifetime of a counter that is a key, and so has the TTL records in its own entries. */
struct lifetime counter_lifetime(const struct replicas *replicas, struct counter_view view, uint64_t wall_ms);

struct evaluation {
    int128 value;                      /* the whole part; 0 for text */
    int64_t fraction;                  /* as decimal_fraction */
    enum value_form form;              /* VALUE_TEXT: it reads as `assigned` */
    struct survey survey;              /* the counter exists if survey_has_live */
    const struct assignment *assigned; /* the one that counts, or NULL; points into the entries */
    uint64_t open_end_ms;              /* when the open part of entries[which] ends; 0: it does not count */
};

struct evaluation counter_evaluate_for(const struct replicas *replicas, struct counter_view view,
                                       const struct lifetime *l, uint32_t which);

static inline struct evaluation counter_evaluate(const struct replicas *replicas, struct counter_view view,
                                                 const struct lifetime *l)
{
    return counter_evaluate_for(replicas, view, l, view.count);
}

/* A value beyond 64 bits is shown as the nearest bound. */
static inline struct value evaluation_value(const struct evaluation *e)
{
    if (e->form == VALUE_TEXT) return assignment_value(e->assigned);
    return (struct value){ .form = e->form, .integer = value_clamped(e->value), .fraction = e->fraction };
}

/* Adds to a whole part and a fraction, which keep the same sign. The fraction that is added may have any size. */
void amount_add(int128 *whole, int64_t *fraction, int128 more_whole, int128 more_fraction);

struct contribution {
    int128 amount; /* the whole part */
    int64_t fraction;
    bool exists;
};
/* The increments of view.entries[which] that count. */
struct contribution entry_contribution(struct counter_view view, uint32_t which, const struct lifetime *l);
/* The effective generation of one of its parts, given the recorded one. */
generation_id entry_part_generation(struct counter_view view, uint32_t which, generation_id recorded);

static inline generation_id entry_open_generation(struct counter_view view, uint32_t which)
{
    return entry_part_generation(view, which, view.entries[which].entry.generation);
}

#endif
