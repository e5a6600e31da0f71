/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/client_history.h"

#include "sim/dump.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>

#define ID_DIGIT_BITS 3u /* signed, because a correction can arrive before its duplicate */
#define FIRST_WRITE ((write_set)1)

static write_set bit(uint32_t write)
{
    return (write_set)1 << write;
}

static uint32_t first_of(write_set writes)
{
    return (uint32_t)__builtin_ctzll(writes);
}

static uint32_t digit_bits(const struct client_history *h)
{
    return h->has_ids ? ID_DIGIT_BITS : 1;
}

static uint32_t digits_count(const struct client_history *h)
{
    return h->key.type == KEY_SORTED_SET ? CLIENT_HISTORY_SCORE_WRITES_MAX : CLIENT_HISTORY_WRITES_MAX / digit_bits(h);
}

static uint32_t shift_of(const struct client_history *h, uint32_t write)
{
    return (write + digits_count(h) - h->lowest_write) % digits_count(h) * digit_bits(h);
}

bool client_history_has_room(const struct client_history *h)
{
    return h->writes_count + 2 <= digits_count(h) && h->operations_count + 2 <= CLIENT_HISTORY_OPERATIONS_MAX;
}

uint32_t client_history_new_write(struct client_history *h, uint32_t field, bool is_negative)
{
    REQUIRE(h->writes_count < digits_count(h) && !(is_negative && h->has_ids));
    h->writes[h->writes_count].field = field;
    if (is_negative) h->negative |= bit(h->writes_count);
    return h->writes_count++;
}

int64_t client_history_amount(const struct client_history *h, uint32_t write)
{
    const int64_t magnitude = INT64_C(1) << shift_of(h, write);
    return h->negative & bit(write) ? -magnitude : magnitude;
}

/* Reporting a failure */

static void print_history(const struct client_history *h, uint32_t node)
{
    static const char *const kinds[] = { "EXPIRE", "add", "SET NX", "SET", "DEL" };
    static const char *const outcomes[] = { "pending", "acknowledged", "unknown" };
    const struct client *c = h->client;
    fprintf(stderr, "history of %s, in ms from now (%" PRIu64 "); skew below %u:\n", h->key.name, c->now_ms,
            c->margin_ms);
    for (const struct client_history_operation *o = h->operations; o < h->operations + h->operations_count; o++) {
        fprintf(stderr, "%8" PRId64 " n%u %-6s write %2d, TTL %u, %s%s; promises %" PRIx64 " until %" PRId64 "\n",
                (int64_t)(o->request.sent_ms - c->now_ms), o->request.node, kinds[o->kind],
                o->wrote ? (int)first_of(o->wrote) : -1, o->ttl_ms, outcomes[o->request.outcome],
                client_has_synced(c, node, &o->request) ? ", synced" : "", o->shown | o->unseen,
                o->until_ms > 0 ? (int64_t)(o->until_ms - c->now_ms) : 0);
    }
}

struct decoded_read {
    const struct client_history *h;
    uint32_t node;
    const struct key_view *view;
    int32_t counts[CLIENT_HISTORY_WRITES_MAX];
    write_set shown; /* those whose count is not 0 */
};

static void expect(const struct decoded_read *r, bool holds, const char *check, const char *problem)
{
    if (holds) return;
    print_history(r->h, r->node);
    dump_key(r->h->client->sim, r->h->key.name);
    key_view_print("the reply", r->view);
    oracle_fail(r->h->client->sim, r->node, check, "%s: %s", r->h->key.name, problem);
}

static void expect_none(const struct decoded_read *r, write_set writes, const char *check, const char *problem)
{
    char text[120];
    if (writes == 0) return;
    snprintf(text, sizeof text, "write %u (of %d) %s", first_of(writes), __builtin_popcountll(writes), problem);
    expect(r, false, check, text);
}

/* Checking a read */

/* Takes the lowest digit off *rest, which is a multiple of the write's amount. */
static int32_t take_digit(const struct client_history *h, uint32_t write, int64_t *rest)
{
    const uint32_t base = 1u << digit_bits(h);
    int32_t count = (int32_t)((uint64_t)*rest >> shift_of(h, write) & (base - 1));
    if (h->has_ids && count > (int32_t)ID_COPIES_MAX) count -= (int32_t)base;
    *rest = (int64_t)((uint64_t)*rest - (uint64_t)(count * client_history_amount(h, write)));
    return count;
}

static struct decoded_read decode(const struct client_history *h, uint32_t node, const struct key_view *view)
{
    struct decoded_read r = { .h = h, .node = node, .view = view };
    expect(&r, !view->exists || view->is_hash == h->is_hash, "EXISTS", "it has the wrong type");
    for (uint32_t field = 0; field < KEY_FIELDS; field++) {
        int64_t rest = view->values[field];
        for (uint32_t digit = 0; digit < digits_count(h); digit++) {
            const uint32_t w = (digit + h->lowest_write) % digits_count(h);
            if (w >= h->writes_count || h->writes[w].field != field) continue;
            const int32_t count = r.counts[w] = take_digit(h, w, &rest), copies = (int32_t)h->writes[w].copies;
            if (count != 0) r.shown |= bit(w);
            if (count > copies || (count < 0 && count <= -copies))
                expect_none(&r, bit(w), "COUNTED_ONCE", "counts more often than it was accepted, or negatively");
        }
        expect(&r, rest == 0, "COUNTED_ONCE", "its value is not a sum of writes");
        const bool may_cancel_out = h->duplicated & ~h->expired;
        expect(&r, view->values[field] != 0 ? view->has_field[field] : !view->has_field[field] || may_cancel_out,
               "EXISTS", "it must exist exactly while a write counts");
    }
    return r;
}

/* What the requests that a node has synced say about the present. */
struct obligations {
    write_set synced, promised, cleared;
};

static struct obligations obligations_of(const struct client_history *h, uint32_t node)
{
    const struct client *c = h->client;
    struct obligations all = { 0 };
    write_set unseen = 0;
    for (const struct client_history_operation *o = h->operations; o < h->operations + h->operations_count; o++) {
        if (o->request.outcome == OUTCOME_UNKNOWN || !client_has_synced(c, node, &o->request)) continue;
        all.synced |= o->wrote;
        all.cleared |= o->cleared;
        if (o->until_ms <= c->now_ms + c->margin_ms) continue;
        all.promised |= o->shown;
        unseen |= o->unseen;
    }
    all.promised = (all.promised | (unseen & all.synced)) & h->promised;
    return all;
}

/* Rule (3). */
static void check_assignments(const struct decoded_read *r, write_set promised)
{
    const struct client_history *h = r->h;
    const write_set shown = r->shown & (h->created | h->replacing), created = promised & h->created;
    expect_none(r, shown & (shown - 1), "COUNTED_ONCE", "counts beside another assigned value");
    if (created == 0) return;
    const uint64_t latest_ms = h->writes[first_of(created)].sent_ms + h->client->margin_ms;
    if (shown == 0 || h->writes[first_of(shown)].sent_ms > latest_ms)
        expect_none(r, created, "WRITE_KEPT", "is a SET NX that is missing, or that a later one has replaced");
}

static struct decoded_read check_read(const struct client_history *h, uint32_t node, const struct key_view *view)
{
    const struct client *c = h->client;
    const struct decoded_read r = decode(h, node, view);
    const struct obligations due = obligations_of(h, node);
    expect_none(&r, due.promised & ~(r.shown | h->created | h->duplicated), "WRITE_KEPT",
                "is missing before its expiry");
    check_assignments(&r, due.promised);
    expect_none(&r, r.shown & due.cleared, "WRITE_GONE", "was deleted or overwritten, and counts");
    expect_none(&r, r.shown & h->expired, "WRITE_GONE", "has expired, and counts");
    const bool is_plausible = view->expires_ms >= c->now_ms && view->expires_ms <= h->last_expiry_ms + c->margin_ms;
    expect(&r, view->expires_ms == 0 || is_plausible, "WRITE_GONE", "its expiry has passed, or no client set it");
    uint64_t *checks = c->sim->tally->checks;
    checks[CHECK_COUNTED_ONCE]++;
    checks[CHECK_WRITE_KEPT] += due.promised != 0;
    checks[CHECK_WRITE_KEPT_EXCUSED] += due.promised != 0 && c->excused_ms > 0;
    checks[CHECK_WRITE_GONE] += (due.cleared | h->expired) != 0;
    return r;
}

void client_history_check(struct client_history *h, uint32_t node, const struct key_view *view)
{
    (void)check_read(h, node, view);
}

void client_history_check_final(struct client_history *h, uint32_t node, const struct key_view *view)
{
    const struct decoded_read r = check_read(h, node, view);
    for (write_set rest = obligations_of(h, node).promised & h->duplicated; rest != 0; rest &= rest - 1) {
        if (r.counts[first_of(rest)] != 1)
            expect_none(&r, bit(first_of(rest)), "COUNTED_ONCE", "was retried with its id, and does not count once");
    }
}

void client_history_check_expired(const struct client_history *h, uint32_t node, const struct key_view *view)
{
    expect(&(struct decoded_read){ .h = h, .node = node, .view = view }, !view->exists, "WRITE_GONE",
           "it never expires");
}

/* Recording an operation */

static void record_write(struct client_history *h, struct client_history_operation *o, uint32_t write)
{
    struct client_history_write *w = &h->writes[write];
    o->wrote = bit(write);
    h->expired &= ~o->wrote;
    if (h->first_write_ms == 0) h->first_write_ms = o->request.sent_ms;
    if (++w->copies > 1) {
        h->duplicated |= o->wrote;
        return;
    }
    w->sent_ms = o->request.sent_ms;
    w->promised_ms = w->shown_promised_ms = o->until_ms;
    o->shown = o->wrote;
    if (h->replacing == 0) h->promised |= o->wrote;
    if (o->kind == OPERATION_CREATE) h->created |= o->wrote;
    if (o->kind == OPERATION_REPLACE) h->promised = h->replacing = o->wrote;
}

/* Rule (2). */
static void record_ttl(struct client_history *h, struct client_history_operation *o, write_set shown)
{
    const write_set synced = obligations_of(h, o->request.node).synced;
    if (o->until_ms > h->last_expiry_ms) h->last_expiry_ms = o->until_ms;
    o->shown |= shown & synced & h->promised;
    if (!(o->shown & FIRST_WRITE & ~h->duplicated)) return;
    o->shown |= shown & h->promised;
    for (uint32_t w = 0; w < h->writes_count; w++) {
        if (h->writes[w].sent_ms + h->client->margin_ms < o->request.sent_ms) o->unseen |= bit(w) & h->promised;
    }
}

/* Exception (c): until one TTL after the first write, nothing can seem expired. */
static void record_delete(struct client_history *h, write_set shown, bool spares_ended)
{
    const struct client *c = h->client;
    h->promised &= spares_ended || c->now_ms + c->margin_ms < h->first_write_ms + h->ttl_ms ? ~shown : 0;
    if (c->excused_ms == 0) return;
    /* Exception (b): the TTL goes with the key, and may be collected before it meets the writes it did not show. */
    for (uint32_t w = 0; w < h->writes_count; w++) h->writes[w].promised_ms = h->writes[w].shown_promised_ms;
}

/* Exception (d). */
static bool has_second_window(const struct client_history *h)
{
    const struct client *c = h->client;
    const uint64_t replaced_ms = h->writes[first_of(h->replacing)].sent_ms;
    for (write_set rest = h->created; rest != 0; rest &= rest - 1) {
        const uint64_t started_ms = h->writes[first_of(rest)].sent_ms;
        if (started_ms + c->margin_ms > replaced_ms && started_ms + h->ttl_ms < c->now_ms + c->margin_ms) return true;
    }
    return false;
}

/* An expiry from a fast clock does not hold: the next EXPIRE on a slower one moves it back, to one TTL from now. */
static uint64_t reported_until_ms(const struct client_history *h, const struct operation_report *report)
{
    const uint64_t reported_ms = report->after.expires_ms, full_ms = report->request.sent_ms + h->ttl_ms;
    return reported_ms > full_ms && reported_ms <= full_ms + h->client->margin_ms ? full_ms : reported_ms;
}

void client_history_report(struct client_history *h, const struct operation_report *report)
{
    const uint32_t node = report->request.node;
    const write_set before = decode(h, node, &report->before).shown;
    struct client_history_operation o = { .request = report->request, .kind = report->kind, .ttl_ms = report->ttl_ms };
    o.is_first_ttl = o.ttl_ms > 0 && report->after.exists && report->before.expires_ms == 0;
    o.until_ms = h->ttl_ms == 0 ? UINT64_MAX
                 : o.ttl_ms > 0 ? o.request.sent_ms + o.ttl_ms
                                : reported_until_ms(h, report);
    if (o.kind == OPERATION_REPLACE || o.kind == OPERATION_DELETE) o.cleared = before;
    if (o.kind == OPERATION_DELETE) record_delete(h, before, report->spares_ended);
    if (o.kind == OPERATION_CREATE && h->replacing != 0 && has_second_window(h)) h->promised = 0;
    if (o.kind != OPERATION_REFRESH && o.kind != OPERATION_DELETE) record_write(h, &o, report->write);
    const struct decoded_read after = decode(h, node, &report->after);
    if (o.ttl_ms > 0) record_ttl(h, &o, after.shown);
    REQUIRE(h->operations_count < CLIENT_HISTORY_OPERATIONS_MAX);
    h->operations[h->operations_count++] = o;
    expect_none(&after, o.wrote & ~after.shown & ~h->duplicated, "WRITE_KEPT", "is missing from its own reply");
    expect(&after, o.ttl_ms == 0 || o.wrote == 0 || report->after.expires_ms >= o.until_ms, "WRITE_KEPT",
           "it reports an earlier expiry than was just set, or none");
    client_history_check(h, node, &report->after);
}

/* Passing time */

static void apply_outcome(struct client_history *h, const struct client_history_operation *o)
{
    if (o->request.outcome == OUTCOME_UNKNOWN) {
        h->promised &= ~o->wrote;
        h->may_lack_ttl |= o->is_first_ttl;
        return;
    }
    for (write_set rest = o->shown | o->unseen; rest != 0; rest &= rest - 1) {
        struct client_history_write *w = &h->writes[first_of(rest)];
        if (o->until_ms > w->promised_ms) w->promised_ms = o->until_ms;
        if (o->until_ms > w->shown_promised_ms && o->shown & bit(first_of(rest))) w->shown_promised_ms = o->until_ms;
    }
}

static void update_outcomes(struct client_history *h)
{
    for (uint32_t i = h->first_pending; i < h->operations_count; i++) {
        struct client_history_operation *o = &h->operations[i];
        if (o->request.outcome == OUTCOME_PENDING) {
            client_update_outcome(h->client, &o->request);
            if (o->request.outcome != OUTCOME_PENDING) apply_outcome(h, o);
        }
        h->first_pending += i == h->first_pending && o->request.outcome != OUTCOME_PENDING;
    }
}

static bool all_have_synced_ttls(const struct client_history *h)
{
    for (uint32_t i = h->operations_count; i-- > 0;) {
        const struct client_history_operation *o = &h->operations[i];
        for (uint32_t node = 0; node < h->client->nodes_count && o->ttl_ms > 0; node++) {
            if (!client_has_synced(h->client, node, &o->request)) return false;
        }
    }
    return true;
}

void client_history_advance(struct client_history *h)
{
    const struct client *c = h->client;
    for (write_set rest = h->promised; rest != 0; rest &= rest - 1) { /* exceptions (a) and (b) */
        const struct client_history_write *w = &h->writes[first_of(rest)];
        if ((c->excused_ms > 0 ? w->shown_promised_ms : w->promised_ms) <= c->now_ms + c->margin_ms)
            h->promised &= ~bit(first_of(rest));
    }
    update_outcomes(h);
    if (h->first_write_ms == 0 || h->ttl_ms == 0 || h->may_lack_ttl) return;
    if (c->now_ms <= h->last_expiry_ms + c->margin_ms || !all_have_synced_ttls(h)) return;
    h->expired = bit(h->writes_count) - 1; /* rule (5) */
    h->first_write_ms = 0;
}
