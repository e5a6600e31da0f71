/* SPDX-License-Identifier: Apache-2.0 */
/* retrying_client: sends one budget call at a time to any of three nodes, until one acknowledges it. Meanwhile a node
 * may crash, lose power or be partitioned, also between a call and its reply. The client can skip time. */
#ifndef QUIPU_SIM_BUDGETS_RETRYING_CLIENT_H
#define QUIPU_SIM_BUDGETS_RETRYING_CLIENT_H

#include "command/budget/call.h"
#include "sim/report.h"
#include "sim/sim.h"

#define CALL_TEXT_BYTES 32u
#define REGION_NODES 3u

struct statement;

struct retrying_client {
    struct sim *sim;
    int64_t skipped_ms;
    uint32_t first_node, nodes_count; /* that get its calls */
    bool has_fault, adds_no_faults;
    struct statement *statement; /* gets each call; may be NULL */
};

struct text_call {
    enum budget_action action;
    uint32_t budget;
    char arguments[ARGUMENT_COUNT][CALL_TEXT_BYTES]; /* empty if missing */
    char cap[CALL_TEXT_BYTES];                       /* likewise */

    /* The results. */
    enum budget_state state;
    int64_t available;
    bool is_replayed, is_misdirected;
};

/* Some fields of a read. A missing number is -1. */
struct budget_reading {
    int64_t sent_ms, ran_ms; /* the latter by its node's clock */
    int64_t available, spent, purchased, expiring, allowance, next_allowance, period_end_ms;
    char period[CALL_TEXT_BYTES], next_period[CALL_TEXT_BYTES];
};

/* Creates and starts the cluster. Free it with sim_free. */
struct retrying_client retrying_client_start(uint64_t seed, struct tally *tally);
/* The same with one or two regions. Calls go to the first. */
struct retrying_client retrying_client_start_regions(uint64_t seed, uint32_t regions, struct tally *tally);
int64_t retrying_client_now_ms(const struct retrying_client *c);
/* Ends the current fault, if any. */
void retrying_client_repair(struct retrying_client *c);
void retrying_client_wait_until(struct retrying_client *c, int64_t ms);
/* The calls share a pipeline. An error reply fails the run. */
void retrying_client_send(struct retrying_client *c, struct text_call *calls, uint32_t count);
struct budget_reading retrying_client_read(struct retrying_client *c, uint32_t budget);

enum call_outcome {
    CALL_ACCEPTED,
    CALL_MISDIRECTED, /* the budget's home is another region */
    CALL_FAILED,      /* it is safe to resend */
};
/* One attempt on a node of any cluster. `reading` is NULL unless the
 * call reads a budget. */
enum call_outcome retrying_client_try(struct retrying_client *c, uint32_t node, struct text_call *call,
                                      struct budget_reading *reading);

#endif
