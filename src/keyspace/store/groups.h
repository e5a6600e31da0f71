/* SPDX-License-Identifier: Apache-2.0 */
/* groups: counts the members of a collection by generation, so that a TTL is evaluated once per generation instead of
 * once per member. A member's cell has a mark: its only generation, or the id of its overlap if it holds several.
 *
 *  (1) There is one group for each generation and type that some member holds.
 *  (2) An overlap lists the groups of one member. Only the end or return of a generation visits all overlaps. */
#ifndef QUIPU_KEYSPACE_STORE_GROUPS_H
#define QUIPU_KEYSPACE_STORE_GROUPS_H

#include "keyspace/key_type.h"
#include "keyspace/store/counter.h"

/* Of a group, or of all groups of a member. */
enum group_state {
    GROUP_CURRENT, /* a write may add to it (survey_allows_write) */
    GROUP_LIVE,
    GROUP_MIXED, /* some of the member's groups have ended, so its cached value does not hold */
    GROUP_ENDED,
    GROUP_NONE, /* the member holds nothing */
};

/* In place of a key's type, for the members of a meter that are not buckets (collection.h). */
#define GROUP_METADATA KEY_TYPES
#define GROUP_TYPES (GROUP_METADATA + 1)

#define GROUP_COUNT_BITS 29

struct group {
    generation_id generation;
    union {
        uint64_t end_ms;       /* of a live one; 0 before its first evaluation */
        uint64_t evaluated_ms; /* of an ended one, which could live at an earlier time */
    };
    uint32_t members : GROUP_COUNT_BITS;  /* that hold only this generation */
    uint32_t type : 3;                    /* enum key_type, or GROUP_METADATA */
    uint32_t overlaps : GROUP_COUNT_BITS; /* members that also hold others */
    uint32_t state : 3;                   /* enum group_state */
};

struct group_node {
    struct group group;
    struct group_node *next;
};

/* What only a collection with several groups needs. */
struct more_groups {
    struct group_node *list;        /* never empty */
    struct overlap_table *overlaps; /* NULL while there is none */
};

/* Zero-initialized is empty. It must not move, since overlaps point to its groups. */
struct groups {
    struct group embedded; /* saves most keys an allocation; vacant with generation 0 */
    struct more_groups *more;
};

/* NULL after the last. The groups have no particular order. */
static inline struct group *groups_next(const struct groups *g, const struct group *group)
{
    if (!g->more) return NULL;
    return (struct group *)(group == &g->embedded ? g->more->list : ((const struct group_node *)group)->next);
}

/* NULL if there is none. */
static inline struct group *groups_first(const struct groups *g)
{
    return g->embedded.generation != 0 ? (struct group *)&g->embedded : groups_next(g, &g->embedded);
}

#define FOR_EACH_GROUP(g, each) for (struct group *each = groups_first(g); each; each = groups_next(g, each))

/* The last evaluation holds from since_ms until the clock reaches until_ms. */
struct groups_validity {
    uint64_t since_ms, until_ms;
};

static inline struct groups_validity groups_validity(const struct groups *g)
{
    struct groups_validity valid = { 0, EXPIRY_NEVER };
    FOR_EACH_GROUP (g, group) {
        if (group->state == GROUP_ENDED)
            valid.since_ms = group->evaluated_ms;
        else if (group->end_ms < valid.until_ms)
            valid.until_ms = group->end_ms;
    }
    return valid;
}

/* When the longest live generation of the data ends, as of the last evaluation; 0 if none lives. */
static inline uint64_t groups_end_ms(const struct groups *g)
{
    uint64_t end_ms = 0;
    FOR_EACH_GROUP (g, group) {
        if (group->type == GROUP_METADATA || group->state == GROUP_ENDED) continue;
        if (group->end_ms > end_ms) end_ms = group->end_ms;
    }
    return end_ms;
}

struct group_summary {
    enum group_state state;
    uint64_t end_ms; /* the latest, unless all have ended */
};

struct groups_change {
    size_t *heap_bytes;    /* is kept up to date */
    bool needs_evaluation; /* a group was added or removed */
    bool is_out_of_memory; /* the member is not counted */
};

/* Counts a member with these entries, and returns its mark. */
struct cell_generation groups_enter(struct groups *g, enum key_type type, const struct replicas *replicas,
                                    struct counter_view view, struct groups_change *change);
/* Undoes a successful groups_enter. */
void groups_leave(struct groups *g, enum key_type type, struct cell_generation mark, struct groups_change *change);
void groups_release(struct groups *g, size_t *heap_bytes);

/* The changes since the last evaluation. */
struct groups_events {
    bool has_ended;        /* a generation, which may be a new one */
    bool changes_liveness; /* a group that was evaluated before has ended or returned */
};
/* Sets every group's state. */
struct groups_events groups_evaluate(struct groups *g, const struct lifetime *l, const struct survey *survey);
/* These two use the last evaluation. */
struct group_summary groups_summarize(const struct groups *g, enum key_type type, struct cell_generation mark);
uint32_t groups_count_live(const struct groups *g, enum key_type type);

/* Whether the mark names exactly the generations that the entries hold. */
bool groups_match(const struct groups *g, enum key_type type, struct cell_generation mark,
                  const struct replicas *replicas, struct counter_view view);
/* NULL, or the invariant that is violated, given how many members hold anything. */
const char *groups_check(const struct groups *g, uint32_t members);

#endif
