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
    struct group *next;
    generation_id generation;
    uint64_t end_ms;                      /* 0 before its first evaluation */
    uint32_t members : GROUP_COUNT_BITS;  /* that hold only this generation */
    uint32_t type : 3;                    /* enum key_type, or GROUP_METADATA */
    uint32_t overlaps : GROUP_COUNT_BITS; /* members that also hold others */
    uint32_t state : 3;                   /* enum group_state */
};

/* Zero-initialized is empty. It must not move, since overlaps point to its groups. */
struct groups {
    struct group embedded;          /* starts the list, and saves most keys an allocation; vacant with generation 0 */
    struct overlap_table *overlaps; /* NULL while there is none */
};

/* NULL if there is none. The list has no particular order. */
static inline const struct group *groups_first(const struct groups *g)
{
    return g->embedded.generation != 0 ? &g->embedded : g->embedded.next;
}

/* When the longest live generation of the data ends, as of the last evaluation; 0 if none lives. */
static inline uint64_t groups_end_ms(const struct groups *g)
{
    uint64_t end_ms = 0;
    for (const struct group *group = groups_first(g); group; group = group->next) {
        if (group->type == GROUP_METADATA || group->state == GROUP_ENDED) continue;
        if (group->end_ms > end_ms) end_ms = group->end_ms;
    }
    return end_ms;
}

struct group_summary {
    enum group_state state;
    uint64_t end_ms; /* the latest */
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

/* The changes since the last evaluation, and the times at which this one holds. */
struct groups_events {
    uint64_t until_ms;     /* the first end of a live generation, or EXPIRY_NEVER */
    bool depends_on_time;  /* some generation does not live, and would at an earlier time */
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
