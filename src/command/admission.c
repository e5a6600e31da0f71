/* SPDX-License-Identifier: Apache-2.0 */
#include "command/admission.h"

#include "command/key_locks.h"
#include "command/memory.h"
#include "command/meter/leases.h"
#include "command/shard_table.h"

#define LOADING_TEXT "this node is still receiving the cluster's data; retry, or use another node"
#define SHARD_DOWN_TEXT "this node lacks its shard's data and reaches no ready member; GET /readyz gives the cause"

static bool may_wait_for_peers(const struct command_context *c)
{
    const struct wait_queue *q = c->service->waits;
    return q && !c->is_atomic && !atomic_load(&q->options.admission.reads->is_alone);
}

/* --- The initial sync (node/peers/initial_sync.h) --- */

static uint64_t wall_ms(const struct command_context *c)
{
    return c->service->ops->wall_us(c->service->server) / 1000;
}

static void cancel_loading_wait(void *context)
{
    struct command_context *c = context;
    c->service->ops->await_clear_cancel(c->waits.loading_wait);
    if (c->service->waits) wait_changes_add(&c->service->waits->times.ended, TARGET_CATCH_UP);
}

static void on_loading_wait_ended(void *context)
{
    struct command_context *c = context;
    if (c->service->waits) wait_changes_add(&c->service->waits->times.ended, TARGET_CATCH_UP);
    const bool is_down = shard_table_own_state(c->service->shard_table) == OWN_SLOTS_DOWN;
    c->waits.loading_timeout_ms =
        is_down || status_is_loading(c->service) || status_lacks_cluster(c->service) ? wall_ms(c) : 0;
    blocked_complete(&c->blocked);
}

/* A client whose wait has just timed out is refused at once, so that a pipeline waits once. */
static enum request_verdict await_data(struct command_context *c, const atomic_bool *is_missing,
                                       enum request_verdict refusal)
{
    const struct service *service = c->service;
    if (wall_ms(c) - c->waits.loading_timeout_ms < LOADING_WAIT_MS) return refusal;
    blocked_prepare(&c->blocked);
    c->waits.loading_wait =
        service->ops->await_clear(service->worker, is_missing, LOADING_WAIT_MS, on_loading_wait_ended, c);
    if (blocked_on(&c->blocked, c->waits.loading_wait ? c : NULL, cancel_loading_wait) != ERR_OK) return refusal;
    if (service->waits) wait_changes_add(&service->waits->times.begun, TARGET_CATCH_UP);
    return ADMIT_WAIT;
}

/* --- Stalls, restarts and fences (node/replication/catch_up.h) --- */

static bool may_misjudge_expiry(const struct service *service)
{
    return keyspace_ttls_refused(service->keyspace) &&
           (keyspace_has_collections(service->keyspace) || /* a meter dates its events */
            keyspace_count_keys(service->keyspace, ALL_DATABASES).with_ttl > 0);
}

/* A node gets a turn only after it has caught up. A delayed pipeline waits as a whole: if its client gave up between an
 * INCR that ran and an EXPIRE that waited, the key would be left without a TTL. So it would by an INCR at a time
 * that no peer has checked. */
static bool needs_catch_up(const struct command_context *c, const struct request_profile *r)
{
    const struct service *service = c->service;
    if (!service->may_be_behind || r->level == CONSISTENCY_STRICT || c->waits.hold == HOLD_FEED) return false;
    if (r->level == CONSISTENCY_EXACT)
        return may_wait_for_peers(c) && atomic_load(&service->waits->options.admission.catch_up->awaits_probe);
    const bool is_delayed = service->input == INPUT_DELAYED && r->is_followed;
    if (r->use == USES_NO_VALUES && !is_delayed && !may_misjudge_expiry(service)) return false;
    return may_wait_for_peers(c) && catch_up_is_needed(service->waits->options.admission.catch_up, waits_now_ms(c));
}

static enum request_verdict await_catch_up(struct command_context *c)
{
    stats_add(c->service->stats, STAT_catch_up_waits, 1);
    waits_await_round(c, WAIT_CATCH_UP);
    return ADMIT_WAIT;
}

bool command_await_unfenced(struct command_context *c)
{
    if (!c->service->waits || c->is_atomic || waits_now_ms(c) < c->waits.fence_wait_ms) return false;
    waits_await_round(c, WAIT_CATCH_UP);
    return true;
}

/* --- Bulk writers (node/bulk.h) --- */

/* The client pays before it waits for a turn, which it could otherwise never use. A client that holds a turn goes on,
 * since the peers wait for it anyway. */
static bool await_allowance(struct command_context *c, size_t bytes)
{
    if (!c->service->waits || c->waits.has_paid) return false;
    struct bulk_gate *gate = c->service->waits->options.admission.bulk;
    c->waits.has_paid = c->waits.hold != HOLD_NONE || bulk_gate_is_open(gate);
    if (c->waits.has_paid) {
        bulk_gate_pay(gate, lesser(bytes, 2 * BULK_SLICE_BYTES)); /* a feed runs no more than that */
        return false;
    }
    stats_add(c->service->stats, STAT_bulk_waits, 1);
    waits_await_round(c, WAIT_BULK);
    return true;
}

/* --- Consistency levels --- */

bool command_needs_barrier(const struct command_context *c)
{
    return !c->waits.covers_input && c->waits.hold == HOLD_NONE && may_wait_for_peers(c);
}

bool command_await_barrier(struct command_context *c)
{
    if (!c->waits.covers_input && c->waits.hold == HOLD_NONE) c->waits.fell_back = false;
    if (!command_needs_barrier(c)) return false;
    c->waits.covers_input = true;
    stats_add(c->service->stats, STAT_barrier_waits, 1);
    waits_await_round(c, WAIT_BARRIER);
    return true;
}

/* A node without peers needs no region lock, but its strict turns still decide whether it is a majority. */
static enum request_verdict await_level(struct command_context *c, enum consistency level)
{
    if (level != CONSISTENCY_STRICT && command_holds_strict_turn(c)) waits_leave_turn(c);
    if (level == CONSISTENCY_LOCAL) return ADMIT_RUN;
    if (level == CONSISTENCY_FRESH) return command_await_barrier(c) ? ADMIT_WAIT : ADMIT_RUN;
    const enum wait_kind kind = level == CONSISTENCY_STRICT ? WAIT_STRICT : WAIT_LOCK;
    if (c->waits.hold == HOLD_FEED && c->waits.held == kind) return ADMIT_RUN;
    if (c->waits.hold != HOLD_NONE) waits_leave_turn(c);
    c->waits.fell_back = false;
    if (kind == WAIT_LOCK ? !may_wait_for_peers(c) : !c->service->waits) return ADMIT_RUN;
    if (waits_await_turn(c, kind)) return ADMIT_WAIT;
    return c->waits.hold == HOLD_NONE ? ADMIT_NO_REPLICAS : ADMIT_RUN;
}

bool command_needs_turn(const struct command_context *c, enum consistency level)
{
    const struct client_waits *w = &c->waits;
    const struct wait_queue *q = c->service->waits;
    if (level == CONSISTENCY_STRICT) return true;
    if (w->input_bytes >= BULK_INPUT_BYTES && !w->has_paid && q && atomic_load(&q->options.admission.bulk->is_paced))
        return true;
    if (level == CONSISTENCY_LOCAL || !may_wait_for_peers(c)) return false;
    return level != CONSISTENCY_EXACT || w->hold != HOLD_FEED || w->held != WAIT_LOCK;
}

static enum request_verdict await_gate(struct command_context *c)
{
    return c->service->waits && !command_holds_strict_turn(c) && waits_await_gate(c) ? ADMIT_WAIT : ADMIT_RUN;
}

/* Rule (5). A client that holds the region lock takes the strict gate, which keeps that lock for it while it waits. */
static enum request_verdict await_gate_or_pass(struct command_context *c, const struct request_profile *r)
{
    if (!r->avoids_proposal || c->waits.hold != HOLD_NONE || command_try_gate(c)) return await_gate(c);
    if (waits_await_readers_gate(c)) return ADMIT_WAIT;
    return r->avoids_proposal(c, r->request) ? ADMIT_RUN : await_gate(c);
}

/* The reply to a strict command waits for the outcome of the turn in which it runs. */
static void note_turn(struct command_context *c, enum consistency level)
{
    if (level != CONSISTENCY_STRICT || !command_holds_strict_turn(c)) return;
    c->waits.last_turn = atomic_load(&c->service->waits->options.strict->turns.begun);
    if (c->waits.first_turn == 0) c->waits.first_turn = c->waits.last_turn;
}

/* --- Requests --- */

static enum request_verdict await_keys(struct command_context *c, const struct request_profile *r)
{
    if (r->locks != 0) key_locks_take(c->service, r->locks);
    if (!r->list_keys || !key_claims_exist(c->service)) return ADMIT_RUN;
    const enum err err = command_await_keys(c, r->list_keys, r->request);
    return err == ERR_OK ? ADMIT_RUN : err == ERR_PARTIAL ? ADMIT_WAIT : ADMIT_NO_MEMORY;
}

/* A pipeline with other commands shares one turn on its own node. */
static bool is_forwarded(struct command_context *c, const struct request_profile *r)
{
    if (!r->may_forward || r->level != CONSISTENCY_STRICT || (r->is_followed && !r->precedes_only_steps)) return false;
    return forward_try(c);
}

static bool may_be_replay(const struct request_profile *r)
{
    return r->may_be_replay || (r->may_forward && r->writes && r->level != CONSISTENCY_STRICT);
}

/* The part of `decide` that needs no client, so that health checks can ask it: the refusal for a request whose data the
 * node lacks, or ADMIT_RUN. *ret_is_missing is the flag that the request may wait for. */
static enum request_verdict decide_data(const struct service *service, const struct request_profile *r,
                                        const atomic_bool **ret_is_missing)
{
    if (service->own_slots == OWN_SLOTS_DOWN) {
        *ret_is_missing = &service->shard_table->is_down;
        return ADMIT_SHARD_DOWN;
    }
    if (r->use == USES_ALL_VALUES && status_is_loading(service))
        *ret_is_missing = service->is_loading;
    else if (may_be_replay(r) && status_lacks_cluster(service))
        *ret_is_missing = service->waits->options.admission.lacks_cluster;
    else
        return ADMIT_RUN;
    return ADMIT_LOADING;
}

static enum request_verdict decide(struct command_context *c, const struct request_profile *r)
{
    if (r->use == USES_NO_DATA || c->forward.state == FORWARD_ANSWERED) return ADMIT_RUN;
    /* The client closed its connection during a stall, and may have retried elsewhere (node/stall.h). */
    if (r->writes && c->service->input == INPUT_ABANDONED) return ADMIT_ABANDONED;
    const atomic_bool *is_missing = NULL;
    const enum request_verdict refusal = decide_data(c->service, r, &is_missing);
    if (refusal != ADMIT_RUN) return await_data(c, is_missing, refusal);
    if (may_be_replay(r) && status_awaits_dial(c->service)) /* this wait repeats until the flag clears */
        return await_data(c, c->service->waits->options.admission.awaits_dial, ADMIT_LOADING);
    if (r->is_queued) return ADMIT_RUN;
    if (needs_catch_up(c, r)) return await_catch_up(c);
    const size_t bytes = greater(c->waits.input_bytes, r->body_bytes);
    if (r->writes && bytes >= BULK_INPUT_BYTES && await_allowance(c, bytes)) return ADMIT_WAIT;
    if (is_forwarded(c, r)) return ADMIT_RUN;
    enum request_verdict verdict = await_level(c, r->level); /* a read barrier, the region lock or a strict turn */
    if (verdict == ADMIT_RUN && r->reads_undecided && command_has_undecided_keys(c)) return ADMIT_UNDECIDED;
    if (verdict == ADMIT_RUN) verdict = await_gate_or_pass(c, r);
    if (verdict == ADMIT_RUN) verdict = await_keys(c, r);
    if (verdict != ADMIT_RUN) return verdict;
    if ((r->cost.stored > 0 || r->cost.working > 0) && command_reserve(c, r->cost) != ERR_OK) return ADMIT_NO_MEMORY;
    note_turn(c, r->level);
    if (r->may_forward && r->writes && command_holds_strict_turn(c))
        atomic_store(&c->service->waits->options.strict->forwarding.has_run_step, true);
    return ADMIT_RUN;
}

enum request_verdict command_admit(struct command_context *c, const struct request_profile *r)
{
    REQUIRE(!c->is_atomic);
    if (c->forward.state == FORWARD_OPEN && !forward_take_outcome(c)) return ADMIT_WAIT;
    enum request_verdict verdict = decide(c, r);
    if (verdict == ADMIT_RUN || verdict == ADMIT_WAIT) return verdict;
    if (c->forward.state == FORWARD_UNKNOWN) verdict = ADMIT_UNCONFIRMED;
    stats_add(c->service->stats, STAT_strict_unconfirmed, verdict == ADMIT_UNCONFIRMED);
    stats_add(c->service->stats, STAT_requests_discarded, verdict == ADMIT_ABANDONED);
    stats_add(c->service->stats, STAT_strict_refusals, verdict == ADMIT_NO_REPLICAS);
    command_release_keys(c); /* it may have waited for them */
    return verdict;
}

/* A slice builds on the earlier ones, which a failed turn has undone. */
static enum request_verdict await_strict_slice(struct command_context *c)
{
    struct client_waits *w = &c->waits;
    const enum request_verdict verdict = w->hold != HOLD_NONE ? ADMIT_RUN : await_level(c, CONSISTENCY_STRICT);
    if (verdict == ADMIT_WAIT) return verdict;
    w->was_stopped =
        verdict != ADMIT_RUN || !strict_gate_is_confirmed(c->service->waits->options.strict, w->first_turn);
    while (w->was_stopped && c->jobs) key_job_pop(&c->jobs);
    note_turn(c, CONSISTENCY_STRICT);
    return w->was_stopped ? ADMIT_NO_REPLICAS : ADMIT_RUN;
}

enum request_verdict command_admit_slice(struct command_context *c, enum consistency level, bool writes)
{
    const struct client_waits *w = &c->waits;
    if (w->request.number > 0 || (writes && await_allowance(c, BULK_SLICE_BYTES))) return ADMIT_WAIT;
    if (level == CONSISTENCY_STRICT && w->first_turn > 0) return await_strict_slice(c);
    if (level == CONSISTENCY_EXACT && w->hold == HOLD_NONE && await_level(c, level) == ADMIT_WAIT) return ADMIT_WAIT;
    return await_gate(c);
}

/* An operation that is still in flight, such as a backup, does not use the keyspace. */
bool command_may_resume(struct command_context *c)
{
    return c->blocked.handle || await_gate(c) == ADMIT_RUN;
}

const char *command_refusal_text(const struct command_context *c, enum request_verdict verdict)
{
#define X(name, text) [STRICT_##name] = "NOREPLICAS " text "; the command has not run",
    static const char *const no_replicas[] = { STRICT_REFUSAL_LIST(X) };
#undef X
    if (verdict == ADMIT_ABANDONED) return "request discarded: the connection was closed while this node was stalled";
    if (verdict == ADMIT_UNCONFIRMED) return UNCONFIRMED_TEXT;
    if (verdict == ADMIT_LOADING)
        return status_lacks_cluster(c->service) && !status_is_loading(c->service) ? NO_CLUSTER_TEXT : LOADING_TEXT;
    if (verdict == ADMIT_UNDECIDED) return UNDECIDED_DETAIL;
    if (verdict == ADMIT_SHARD_DOWN) return "CLUSTERDOWN " SHARD_DOWN_TEXT;
    REQUIRE(verdict == ADMIT_NO_REPLICAS && c->waits.refusal != STRICT_ADMITTED);
    return no_replicas[c->waits.refusal];
}

/* A step would then meet the turn's refusal, and last the check in command_atomic_begin_writes. */
const char *command_strict_obstacle(const struct service *service, const struct view *view)
{
    const struct request_profile step = { .level = CONSISTENCY_STRICT, .use = USES_ALL_VALUES, .writes = true };
    const atomic_bool *is_missing = NULL;
    const enum request_verdict verdict = decide_data(service, &step, &is_missing);
    if (verdict != ADMIT_RUN) return verdict == ADMIT_SHARD_DOWN ? SHARD_DOWN_TEXT : LOADING_TEXT;
    if (view->strict.refusal != STRICT_ADMITTED) return strict_refusal_text(view->strict.refusal);
    const enum err refused = keyspace_writes_refused(service->keyspace);
    return refused != ERR_OK ? err_text(refused) : NULL;
}

/* --- Replies --- */

enum reply_verdict command_release_replies(struct command_context *c, uint64_t commit, bool may_block)
{
    struct client_waits *w = &c->waits;
    if (c->has_replaced_meter && may_block) {
        c->has_replaced_meter = false;
        w->awaits_peers = command_await_lease_holders(c, commit);
    }
    if (w->awaits_peers && !c->blocked.is_ready) return REPLIES_WAIT;
    w->awaits_peers = false;
    if (w->first_turn == 0) return REPLIES_LEAVE;
    if (waits_await_outcome(c)) return REPLIES_WAIT;
    const bool is_confirmed =
        !w->was_stopped && strict_gate_is_confirmed(c->service->waits->options.strict, w->first_turn);
    waits_drop_outcome(c);
    return is_confirmed ? REPLIES_LEAVE : REPLIES_UNCONFIRMED;
}
