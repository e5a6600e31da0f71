/* SPDX-License-Identifier: Apache-2.0 */
/* budget_clients_state: what budget_clients.c shares with step_draws.c. */
#ifndef QUIPU_SIM_BUDGETS_BUDGET_CLIENTS_STATE_H
#define QUIPU_SIM_BUDGETS_BUDGET_CLIENTS_STATE_H

#include "sim/budgets/attempts.h"
#include "sim/budgets/budget_clients.h"
#include "sim/budgets/budget_model.h"
#include "sim/budgets/minority.h"
#include "sim/ledger/expected_rows.h"
#include "sim/world/world.h"

/* What the clients know of a request. */
struct client_request {
    struct budget_step_sent first;
    decimal cost;
    int64_t remembered_until_ms; /* at least; 0: no step has run */
    uint32_t steps_before;       /* that had run when it was drawn */
    uint32_t attempts;           /* of all its steps */
    bool was_held, may_have_ended;
};

/* A step that has run, except those of minority.h. They are numbered from 1, in that order. */
struct logged_step {
    struct budget_step_sent sent;
    char *reply;
    int64_t now_ms;
    struct attempt_run run;
    uint32_t link;
    bool is_linked; /* it has replaced the link */
    bool needs_resend, has_effect;
    struct ledger_mode mode;
};

/* A step that its client has sent, and that has no answer yet. */
struct pending_step {
    struct budget_step_sent sent;
    uint32_t attempt;
    /* Once it has been dispatched: */
    uint32_t logged; /* the step's number; 0: it has none */
    enum forward_state forwarding;
    enum strict_reply reply; /* REPLY_ACKNOWLEDGED: unless its turn fails */
    bool is_given_up;
};

struct budget_client {
    struct budget_clients *clients;
    enum client_stage stage;
    struct sim_session session;
    void (*wake_session)(void *session); /* which the client wraps */
    uint64_t due_ms;
    struct pending_step steps[PIPELINE_STEPS];
    uint32_t count, dispatched; /* the replies to the first `dispatched` steps are held */
    uint64_t wait_commit;       /* of those replies */
    uint32_t unsent;            /* further steps of the pipeline */
    uint32_t gap_ms_max;        /* between them */
    uint64_t next_send_ms;
    uint32_t pause_ms; /* that it owes for the steps so far */
    uint32_t mark;
    bool is_cut_off, is_final_read;
};

struct budget_runner {
    struct budget_clients *clients;
    uint32_t node;
};

struct budget_clients {
    struct sim *sim;
    struct strict_clients *beside;
    const struct wrong_clocks *clocks;
    void (*has_written)(struct strict_clients *beside, uint32_t node);
    struct budget_habits habits;
    uint32_t hold_ms_max, retention_ms;
    bool has_minority, has_caps, deletes, hoards; /* hoards: there are enough open holds for their sum to be cached */
    enum { DRAWING, READING_BACK, CONCLUDED } phase;
    struct budget_client clients[STRICT_CLIENTS];
    struct budget_runner runners[STRICT_NODES_MAX];
    uint32_t read_back[STRICT_NODES_MAX];
    struct attempts attempts;

    struct client_request *requests; /* from 1 */
    uint32_t requests_count, requests_cap;
    struct logged_step *steps;
    uint32_t steps_count, steps_cap;
    uint32_t deleted_by[MODEL_BUDGETS];     /* the latest step that may have */
    int64_t latest_ms, granted_ms;          /* when a step last ran, and a top-up with a TTL */
    struct model_plan plans[MODEL_BUDGETS]; /* the latest that was drawn with a start in the past */
    bool has_plan[MODEL_BUDGETS];           /* a `set` has been acknowledged */
    struct minority minority;
    uint32_t minority_checked; /* its requests */

    struct budget_model model;
    uint32_t checked, link; /* steps that the model has seen, and the last of them that may have written */

    struct consumer *consumer; /* NULL: the ledger stays off */
    struct expected_rows expected_rows;
};

static inline bool occurs(struct sim *s, uint32_t one_in)
{
    return one_in > 0 && sim_random(s, one_in - 1) == 0;
}

#endif
