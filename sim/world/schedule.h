/* SPDX-License-Identifier: Apache-2.0 */
/* schedule: what will happen, in order of time and, at the same time, of being asked for. Nearly all of it is near:
 * each millisecond of the span that is under way has a row of its own, and what comes later waits aside until its span
 * begins. */
#ifndef QUIPU_SIM_SCHEDULE_H
#define QUIPU_SIM_SCHEDULE_H

#include <stdbool.h>
#include <stdint.h>

enum happening_kind {
    HAPPEN_WAKE,  /* node */
    HAPPEN_WRITE, /* node's journal */
    HAPPEN_SYNC,
    HAPPEN_RETRY, /* a task that flush_policy put off is due */
    HAPPEN_SNAPSHOT,
    HAPPEN_CONNECT, /* wire */
    HAPPEN_REFUSE,
    HAPPEN_UP,      /* wire, end that hears of it */
    HAPPEN_DELIVER, /* wire, end that receives */
    HAPPEN_SENT,    /* wire, end whose bytes have left */
    HAPPEN_DOWN,    /* wire, end that hears of it */
    HAPPEN_AUDIT,   /* one node is looked through as a whole */
    HAPPEN_PLAN,    /* the planner's: `wire` says what, `node` to whom */
};

struct happening {
    enum happening_kind kind;
    uint32_t node, life;     /* of a life that is over: nothing happens */
    uint32_t wire, use, end; /* use: of a wire that serves others by now, nothing happens */
};

#define SCHEDULE_SPAN_MS 1024u

/* One above the numbers of places; 0: there is none. */
struct schedule_row {
    uint32_t first, last;
};

struct schedule_place {
    struct happening happening;
    uint32_t next;
    uint64_t at_ms;
};

struct schedule {
    uint64_t now_ms;
    struct schedule_row rows[SCHEDULE_SPAN_MS], later;
    struct schedule_place *places;
    uint32_t cap, free; /* free: the first of a chain */
};

/* What happens then, for the caller to fill in at once. No earlier than what was taken last. */
struct happening *schedule_add(struct schedule *q, uint64_t at_ms);
/* The next one that is due by then; now_ms is its time. False if there is none: until_ms has come. */
bool schedule_take(struct schedule *q, uint64_t until_ms, struct happening *ret_happening);
void schedule_release(struct schedule *q);

#endif
