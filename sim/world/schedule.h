/* SPDX-License-Identifier: Apache-2.0 */
/* schedule: a timer wheel. Tasks run in time order, and in FIFO order within a millisecond. Most are due soon, so each
 * millisecond of the current span has its own list. Later tasks wait in an overflow list until their span begins. */
#ifndef QUIPU_SIM_WORLD_SCHEDULE_H
#define QUIPU_SIM_WORLD_SCHEDULE_H

#include <stdbool.h>
#include <stdint.h>

enum sim_task_kind {
    SIM_TASK_WAKE,  /* node */
    SIM_TASK_DIRTY, /* a worker has found the node busy */
    SIM_TASK_WRITE, /* node's journal */
    SIM_TASK_SYNC,
    SIM_TASK_RETRY, /* a task that flush_policy put off is due */
    SIM_TASK_SNAPSHOT,
    SIM_TASK_CONNECT, /* wire */
    SIM_TASK_REFUSE,
    SIM_TASK_UP,      /* wire, end that is notified */
    SIM_TASK_DELIVER, /* wire, end that receives */
    SIM_TASK_SENT,    /* wire, end that has sent */
    SIM_TASK_DOWN,    /* wire, end that is notified */
    SIM_TASK_AUDIT,   /* a full audit of one node */
    SIM_TASK_JOIN,    /* node: see joins.h */
    SIM_TASK_PLAN,    /* calls the planner with `wire` as `what`, and `node` */
};

struct sim_task {
    enum sim_task_kind kind;
    uint32_t node, incarnation; /* ignored if that incarnation has ended */
    uint32_t wire, use, end;    /* ignored if the wire's slot has been reused */
};

#define SCHEDULE_SPAN_MS 1024u

/* Slot indexes + 1; 0: empty. */
struct schedule_list {
    uint32_t first, last;
};

struct schedule_slot {
    struct sim_task sim_task;
    uint32_t next;
    uint64_t at_ms;
};

struct schedule {
    uint64_t now_ms;
    struct schedule_list lists[SCHEDULE_SPAN_MS], later;
    struct schedule_slot *slots;
    uint32_t cap, free; /* free: head of the free list */
};

/* Adds a task, which the caller fills in immediately. at_ms must not precede now_ms. */
struct sim_task *schedule_add(struct schedule *q, uint64_t at_ms);
/* Takes the next task due by until_ms and advances now_ms to it. If there is none, advances to until_ms and returns
 * false. */
bool schedule_take(struct schedule *q, uint64_t until_ms, struct sim_task *ret_task);
void schedule_release(struct schedule *q);

#endif
