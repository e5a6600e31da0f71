/* SPDX-License-Identifier: Apache-2.0 */
#include "server/wait_ledger.h"

#include "base/alloc.h"
#include "command/wait_times.h"
#include "os/log.h"

#include <inttypes.h>
#include <stdio.h>

#define SECOND_US 1000000u
#define WINDOW_US ((uint64_t)WAIT_WINDOW_S * SECOND_US)
#define SLOW_DISK_PERCENT 50u
#define RECOVERED_PERCENT 10u /* well below WAIT_SLOW_PERCENT, so that a warning does not flap */

/* One second of the window, or the whole of it. */
struct period {
    uint64_t waited_us;           /* by all clients together */
    uint64_t slow_us, longest_us; /* of the long episodes */
};

struct account {
    struct account *next;
    enum wait_cause cause;
    char member[ADDRESS_BYTES_MAX];
    uint64_t episodes_us[WAIT_TARGETS]; /* since the workers' time was last charged */
    uint64_t waited_us;
    uint64_t slow_until_us; /* long episodes count up to here, so that those of two targets do not count twice */
    struct period seconds[WAIT_WINDOW_S];
    bool is_slow;
};

struct episode {
    struct bottleneck bottleneck;
    struct account *account;
    uint64_t began_us, counted_us;
};

struct wait_ledger {
    struct account own[WAIT_CAUSES]; /* the start of the list of accounts; those of peers follow */
    uint32_t pending;                /* a bit for each target that has an episode */
    struct episode episodes[WAIT_TARGETS];
    struct wait_readings charged;
    bool has_stalled; /* since then */
    uint64_t seen_us; /* of the latest call */
    uint64_t second;  /* the window's latest */
};

enum err wait_ledger_new(const char *self, uint64_t now_us, struct wait_ledger **ret_ledger)
{
    struct wait_ledger *l = mem_alloc_zero(1, sizeof *l);
    if (!l) return ERR_NOMEM;
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES; cause++) {
        l->own[cause].cause = cause;
        l->own[cause].next = cause + 1 < WAIT_CAUSES ? &l->own[cause + 1] : NULL;
        (void)snprintf(l->own[cause].member, ADDRESS_BYTES_MAX, "%s", self);
    }
    l->seen_us = now_us;
    l->second = now_us / SECOND_US;
    *ret_ledger = l;
    return ERR_OK;
}

static struct account **peer_accounts(struct wait_ledger *l)
{
    return &l->own[WAIT_CAUSES - 1].next;
}

void wait_ledger_free(struct wait_ledger *l)
{
    for (struct account *a = l ? *peer_accounts(l) : NULL, *next; a; a = next) {
        next = a->next;
        mem_free(a);
    }
    mem_free(l);
}

/* --- Episodes --- */

/* NULL: no memory for a new account. */
static struct account *account_of(struct wait_ledger *l, const struct bottleneck *b)
{
    if (!b->peer) return &l->own[b->cause];
    struct account **at = peer_accounts(l);
    while (*at && ((*at)->cause != b->cause || strcmp((*at)->member, b->peer) != 0)) at = &(*at)->next;
    if (*at || !(*at = mem_alloc_zero(1, sizeof **at))) return *at;
    (*at)->cause = b->cause;
    (void)snprintf((*at)->member, ADDRESS_BYTES_MAX, "%s", b->peer);
    return *at;
}

static void count_episode(struct wait_ledger *l, enum wait_target target, uint64_t now_us)
{
    struct episode *e = &l->episodes[target];
    struct account *a = e->account;
    a->episodes_us[target] += now_us - e->counted_us;
    e->counted_us = now_us;
    if (now_us - e->began_us < WAIT_SLOW_MS * 1000 || a->cause == CAUSE_DISK) return;
    struct period *second = &a->seconds[l->second % WAIT_WINDOW_S];
    second->slow_us += now_us - greater(e->began_us, a->slow_until_us);
    second->longest_us = greater(second->longest_us, now_us - e->began_us);
    a->slow_until_us = now_us;
}

/* Rule (4). */
static void skip_stall(struct wait_ledger *l, uint64_t now_us)
{
    REQUIRE(now_us >= l->seen_us);
    const uint64_t gap_us = now_us - l->seen_us;
    l->seen_us = now_us;
    if (gap_us <= WAIT_STALL_MS * 1000) return;
    l->has_stalled = true;
    for (enum wait_target target = 0; target < WAIT_TARGETS; target++) {
        l->own[CAUSE_CATCH_UP].episodes_us[target] += gap_us;
        l->episodes[target].began_us = l->episodes[target].counted_us = now_us;
    }
}

static bool is_same(const struct bottleneck *a, const struct bottleneck *b)
{
    return a->progress == b->progress && a->cause == b->cause && a->peer == b->peer;
}

void wait_ledger_observe(struct wait_ledger *l, uint32_t pending, const struct bottleneck bottlenecks[WAIT_TARGETS],
                         uint64_t now_us)
{
    skip_stall(l, now_us);
    for (uint32_t rest = l->pending | pending; rest != 0; rest &= rest - 1) {
        const enum wait_target target = (enum wait_target)__builtin_ctz(rest);
        const struct bottleneck *b = &bottlenecks[target];
        const uint32_t bit = 1u << target;
        if ((l->pending & pending & bit) && is_same(&l->episodes[target].bottleneck, b)) continue;
        if (l->pending & bit) count_episode(l, target, now_us);
        struct account *account = pending & bit ? account_of(l, b) : NULL;
        if (account) l->episodes[target] = (struct episode){ *b, account, now_us, now_us };
        l->pending = account ? l->pending | bit : l->pending & ~bit;
    }
}

/* --- Accounts --- */

static void advance_window(struct wait_ledger *l, uint64_t second)
{
    for (uint64_t i = l->second + 1; i <= lesser(second, l->second + WAIT_WINDOW_S); i++) {
        for (struct account *a = l->own; a; a = a->next) a->seconds[i % WAIT_WINDOW_S] = (struct period){ 0 };
    }
    l->second = second;
}

/* Rules (3) and (4). */
static void count_disk(struct wait_ledger *l, struct io_times times)
{
    const struct io_times before = l->charged.disk;
    l->charged.disk.total_us = greater(times.total_us, before.total_us);
    l->charged.disk.slow_us = greater(times.slow_us, before.slow_us);
    if (!l->has_stalled) {
        struct account *a = &l->own[CAUSE_DISK];
        struct period *second = &a->seconds[l->second % WAIT_WINDOW_S];
        a->episodes_us[TARGET_COMMIT] += l->charged.disk.total_us - before.total_us;
        second->slow_us += l->charged.disk.slow_us - before.slow_us;
        second->longest_us = greater(second->longest_us, times.longest_us);
    }
    l->has_stalled = false;
}

/* Rule (1). Without any episode, the clients have only waited for their worker to resume them. */
static void charge(struct wait_ledger *l, enum wait_target target, uint64_t reading)
{
    static const enum wait_cause usual[WAIT_TARGETS] = {
        [TARGET_COMMIT] = CAUSE_DISK,     [TARGET_LOCK] = CAUSE_LOCK,         [TARGET_STRICT] = CAUSE_VOTES,
        [TARGET_BARRIER] = CAUSE_BARRIER, [TARGET_CATCH_UP] = CAUSE_CATCH_UP,
    };
    const int64_t waited_us = wait_times_between(l->charged.clients[target], reading);
    if (waited_us > 0) l->charged.clients[target] = reading;
    uint64_t all_us = 0;
    for (const struct account *a = l->own; a; a = a->next) all_us += a->episodes_us[target];
    if (all_us == 0) all_us = l->own[usual[target]].episodes_us[target] = 1;
    for (struct account *a = l->own; a; a = a->next) {
        const double share = (double)a->episodes_us[target] / (double)all_us;
        const uint64_t share_us = waited_us > 0 ? (uint64_t)(share * (double)waited_us) : 0;
        a->waited_us += share_us;
        a->seconds[l->second % WAIT_WINDOW_S].waited_us += share_us;
        a->episodes_us[target] = 0;
    }
}

static bool is_in_use(const struct wait_ledger *l, const struct account *a, const struct view *view)
{
    bool is_used = a->is_slow;
    for (enum wait_target target = 0; target < WAIT_TARGETS; target++)
        is_used |= (l->pending >> target & 1) && l->episodes[target].account == a;
    for (uint32_t i = 0; !is_used && i < view->ring_count; i++) is_used = strcmp(view->ring[i]->node, a->member) == 0;
    return is_used;
}

/* Drops the accounts of members that have left, and returns the number of the others. */
static uint32_t prune(struct wait_ledger *l, const struct view *view)
{
    uint32_t count = WAIT_CAUSES;
    for (struct account **at = peer_accounts(l), *a; (a = *at) != NULL;) {
        if (is_in_use(l, a, view)) {
            at = &a->next;
            count++;
        } else {
            *at = a->next;
            mem_free(a);
        }
    }
    return count;
}

/* --- Warnings --- */

static struct period window_of(const struct account *a)
{
    struct period sum = { 0 };
    for (const struct period *p = a->seconds; p < a->seconds + WAIT_WINDOW_S; p++) {
        sum.waited_us += p->waited_us;
        sum.slow_us += p->slow_us;
        sum.longest_us = greater(sum.longest_us, p->longest_us);
    }
    return sum;
}

/* The member's name stands between the two parts of a subject. */
static const struct {
    const char *before, *after, *advice;
} texts[WAIT_CAUSES] = {
    [CAUSE_DISK] = { "the disk of ", "", "check that disk and what else uses it" },
    [CAUSE_SCRIPT] = { "a script or transaction on ", "", "check SLOWLOG on that member" },
    [CAUSE_LOCK] = { "the region lock, held by ", "", "check SLOWLOG, the CPU and the network on that member" },
    [CAUSE_VOTES] = { "the votes of ", "", "check the disk, the CPU and the network on that member" },
    [CAUSE_BARRIER] = { "the latest writes of ", "", "check the disk, the CPU and the network on that member" },
    [CAUSE_CATCH_UP] = { "", " to catch up", "check that member's log for stalls, restarts and the initial sync" },
};

static void log_change(const struct account *a, const char *warning)
{
    const struct log_field member = log_json_only(log_text("member", a->member));
    const struct log_field cause = log_json_only(log_text("cause", wait_cause_name(a->cause)));
    char subject[VIEW_WARNING_BYTES];
    (void)snprintf(subject, sizeof subject, "%s%s%s", texts[a->cause].before, a->member, texts[a->cause].after);
    if (a->is_slow)
        log_event(LOG_WARN, "{detail}", log_kind("waits_slow"), log_text("detail", warning), member, cause);
    else
        log_event(LOG_INFO, "requests no longer wait long for {detail}", log_kind("waits_normal"),
                  log_text("detail", subject), member, cause);
}

/* Rules (2) and (3). */
static bool is_slow(const struct account *a, struct period window)
{
    const bool is_disk = a->cause == CAUSE_DISK;
    const uint64_t percent = a->is_slow ? RECOVERED_PERCENT : is_disk ? SLOW_DISK_PERCENT : WAIT_SLOW_PERCENT;
    return 100 * window.slow_us >= percent * WINDOW_US && (is_disk || window.waited_us > 0);
}

static void review(struct account *a, const char *self, struct view_wait *shown)
{
    const struct period window = window_of(a);
    const uint64_t percent = lesser(100, 100 * window.slow_us / WINDOW_US);
    const bool was_slow = a->is_slow;
    a->is_slow = is_slow(a, window);
    memcpy(shown->member, a->member, sizeof shown->member);
    shown->cause = a->cause;
    shown->warning[0] = '\0';
    shown->waited_us = a->waited_us;
    shown->recent_us = window.waited_us;
    if (a->is_slow)
        (void)snprintf(shown->warning, sizeof shown->warning,
                       "requests on %s wait for %s%s%s (%" PRIu64 " %% of the last %u s, up to %" PRIu64
                       " ms at a time); %s",
                       self, texts[a->cause].before, a->member, texts[a->cause].after, percent, WAIT_WINDOW_S,
                       window.longest_us / 1000, texts[a->cause].advice);
    if (a->is_slow != was_slow) log_change(a, shown->warning);
}

enum err wait_ledger_report(struct wait_ledger *l, const struct wait_readings *readings, uint64_t now_us,
                            struct view *view)
{
    skip_stall(l, now_us);
    advance_window(l, now_us / SECOND_US);
    count_disk(l, readings->disk);
    for (enum wait_target target = 0; target < WAIT_TARGETS; target++) {
        if (l->pending >> target & 1) count_episode(l, target, now_us);
        charge(l, target, readings->clients[target]);
    }
    view->waits = mem_alloc(prune(l, view) * sizeof *view->waits);
    if (!view->waits) return ERR_NOMEM;
    for (struct account *a = l->own; a; a = a->next) review(a, view->node, &view->waits[view->waits_count++]);
    return ERR_OK;
}
