/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/oracle_query.h"

#include "command/cursor_answer.h"
#include "node/context.h"
#include "node/peers/query.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define LATE_MS_MAX 100u /* a node checks its timeouts this often */
#define BURST_ONE_IN 64u

struct connected_peer {
    link_id link;
    uint32_t node;
    uint64_t name_hash; /* a link to its former name may still be open */
    bool is_asked, has_answered;
};

struct open_query {
    struct open_query *next;
    uint64_t ticket, deadline_ms;
    query_done *done; /* NULL for an ADMIN_QUERY, which does not use the next fields either */
    void *context;
    struct buffer question;
    uint64_t answered, declined; /* one bit for each node */
    uint32_t peers_count;
    struct connected_peer peers[];
};

/* Differs for each question and node, and may be empty. False if the node declines. */
static bool write_answer(uint64_t ticket, uint32_t node, struct buffer *out)
{
    const uint64_t kind = (ticket + node) % 8;
    for (uint64_t i = 1; i < kind; i++) {
        buffer_u64(out, ticket);
        buffer_u32(out, node);
    }
    REQUIRE(buffer_end(out) == ERR_OK);
    return kind > 0;
}

static bool respond(void *context, struct bytes question, struct buffer *out)
{
    const struct query_check *check = context;
    if (question.len == sizeof(uint64_t))
        return write_answer(little_endian_load(question.ptr, question.len), check->node, out);
    const bool answers = cursor_answer(node_keyspace(sim_node(check->sim, check->node)), question, out);
    for (uint32_t node = 0; node < check->sim->options.nodes; node++) {
        for (struct open_query *q = sim_machine(check->sim, node)->queries.first; q; q = q->next) {
            if (bytes_equal(question, buffer_view(&q->question)))
                *(answers ? &q->answered : &q->declined) |= UINT64_C(1) << check->node;
        }
    }
    return answers;
}

void oracle_query_start(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    m->queries.sim = s;
    m->queries.node = node;
    node_answer_queries(m->node, respond, &m->queries);
}

void oracle_query_release(struct query_check *check)
{
    while (check->first) {
        struct open_query *q = check->first;
        check->first = q->next;
        buffer_release(&q->question);
        free(q);
    }
}

/* Returns the number of nodes if none has that name. A rename changes only the port. */
static uint32_t node_named(const struct sim *s, struct bytes name)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        const char *current = sim_machine(s, node)->name;
        const size_t host_len = strcspn(current, ":") + 1;
        if (name.len > host_len && memcmp(name.ptr, current, host_len) == 0) return node;
    }
    return s->options.nodes;
}

static void request(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    const struct node *n = m->node;
    uint32_t open = 0;
    for (const struct open_query *q = m->queries.first; q; q = q->next) open += !q->done;
    struct open_query *q = calloc(1, sizeof *q + n->links_count * sizeof *q->peers);
    REQUIRE(q);
    q->next = m->queries.first;
    q->ticket = QUERY_TICKET_FIRST + s->queries++;
    q->deadline_ms = sim_node_ms(s, node) + QUERY_TIMEOUT_MS;
    for (uint32_t i = 0; i < n->links_count; i++) {
        const struct peer_link *l = n->links[i];
        if (l->stage != LINK_ESTABLISHED) continue;
        const bool is_asked = open < QUERIES_MAX && l->is_greeted && node_may_answer(l);
        q->peers[q->peers_count++] = (struct connected_peer){ l->id, node_named(s, bytes_of_text(link_name(n, l))),
                                                              member_name_hash(link_name(n, l)), .is_asked = is_asked };
    }
    m->queries.first = q;
    uint8_t question[sizeof q->ticket];
    little_endian_store(question, q->ticket, sizeof question);
    sim_event(
        s, node,
        &(struct event){
            .kind = EVENT_ADMIN_REQUEST,
            .as.admin = { .kind = ADMIN_QUERY, .ticket = q->ticket, .name = bytes_of(question, sizeof question) } });
}

void oracle_query_request(struct sim *s, uint32_t node)
{
    const uint32_t count = sim_random(s, BURST_ONE_IN - 1) == 0 ? QUERIES_MAX + 2 : 1;
    for (uint32_t i = 0; i < count && sim_is_up(s, node); i++) request(s, node);
}

void oracle_query_request_one(struct sim *s, uint32_t node, struct bytes question, query_done *done, void *context)
{
    struct query_check *check = &sim_machine(s, node)->queries;
    struct open_query *q = malloc(sizeof *q);
    REQUIRE(q);
    *q = (struct open_query){ check->first, QUERY_TICKET_FIRST + s->queries++,
                              sim_node_ms(s, node) + QUERY_ONE_TIMEOUT_MS, done, .context = context };
    buffer_bytes(&q->question, question);
    check->first = q;
    sim_event(s, node,
              &(struct event){ .kind = EVENT_ADMIN_REQUEST, .as.admin = { ADMIN_QUERY_ONE, q->ticket, question } });
}

/* Rule (4). */
static void check_one(struct sim *s, uint32_t node, const struct open_query *q, struct reader in)
{
    struct node *n = sim_node(s, node);
    s->tally->checks[CHECK_QUERY_ONE]++;
    if (reader_left(&in) > 0) {
        const uint32_t from = node_named(s, reader_string(&in, QUERY_BYTES_MAX));
        (void)reader_string(&in, QUERY_ANSWER_BYTES_MAX);
        if (reader_end(&in) != ERR_OK || !(q->answered >> from & 1))
            oracle_fail(s, node, "QUERY_ONE", "query %" PRIu64 " has a surplus answer of n%u", q->ticket, from);
        return;
    }
    if (n->stopping || sim_node_ms(s, node) >= q->deadline_ms) return;
    FOR_EACH_MEMBER (n, m) {
        const uint32_t peer = node_named(s, bytes_of_text(m->name));
        if (member_is_active(m) && !(q->declined >> peer & 1) && !m->has_shut_down && !m->has_no_listener)
            oracle_fail(s, node, "QUERY_ONE", "query %" PRIu64 " does not wait for n%u", q->ticket, peer);
    }
}

/* Rule (2). */
static void check_answer(struct sim *s, uint32_t node, struct open_query *q, struct bytes name, struct bytes answer)
{
    const uint32_t from = node_named(s, name);
    char text[SIM_NAME_BYTES];
    snprintf(text, sizeof text, "%.*s", (int)name.len, (const char *)name.ptr);
    struct connected_peer *peer = q->peers;
    while (peer < q->peers + q->peers_count && peer->name_hash != member_name_hash(text)) peer++;
    if (peer == q->peers + q->peers_count || peer->has_answered)
        oracle_fail(s, node, "QUERY", "query %" PRIu64 " has a surplus answer of n%u", q->ticket, from);
    struct buffer expected = { 0 };
    if (!write_answer(q->ticket, from, &expected) || !bytes_equal(answer, buffer_view(&expected)))
        oracle_fail(s, node, "QUERY", "query %" PRIu64 " has an answer that n%u did not give", q->ticket, from);
    buffer_release(&expected);
    peer->has_answered = true;
    s->tally->checks[CHECK_QUERY]++;
}

/* Rule (3). */
static void check_none_is_missing(struct sim *s, uint32_t node, const struct open_query *q)
{
    struct node *n = sim_node(s, node);
    if (n->stopping || sim_node_ms(s, node) >= q->deadline_ms) return;
    for (const struct connected_peer *peer = q->peers; peer < q->peers + q->peers_count; peer++) {
        const struct peer_link *l = link_find(n, peer->link);
        struct buffer answer = { 0 };
        const bool answers = write_answer(q->ticket, peer->node, &answer);
        buffer_release(&answer);
        if (answers && peer->is_asked && !peer->has_answered && l && l->stage == LINK_ESTABLISHED)
            oracle_fail(s, node, "QUERY", "query %" PRIu64 " does not wait for n%u", q->ticket, peer->node);
    }
}

static void check_all(struct sim *s, uint32_t node, struct open_query *q, struct reader in)
{
    while (reader_left(&in) > 0) {
        const struct bytes name = reader_string(&in, QUERY_BYTES_MAX);
        check_answer(s, node, q, name, reader_string(&in, QUERY_BYTES_MAX));
    }
    REQUIRE(reader_end(&in) == ERR_OK);
    check_none_is_missing(s, node, q);
}

void oracle_query_ended(struct sim *s, uint32_t node, const struct action *action)
{
    const struct shared *answers = action->as.admin_reply.answers;
    struct open_query **at = &sim_machine(s, node)->queries.first;
    while (*at && (*at)->ticket != action->as.admin_reply.ticket) at = &(*at)->next;
    if (!*at) oracle_fail(s, node, "QUERY", "query %" PRIu64 " ends, but is not open", action->as.admin_reply.ticket);
    struct open_query *q = *at;
    const struct bytes all = answers ? bytes_of(answers->ptr, answers->len) : bytes_of("", 0);
    if (q->done) {
        check_one(s, node, q, reader_of(all));
        q->done(q->context, all);
    } else {
        check_all(s, node, q, reader_of(all));
    }
    buffer_release(&q->question);
    *at = q->next;
    free(q);
}

/* Rule (1). */
void oracle_query_stepped(struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    if (!m->queries.first && queries_are_open(m->node)) oracle_fail(s, node, "QUERY", "an ended query is kept");
    for (const struct open_query *q = m->queries.first; q; q = q->next) {
        if (sim_node_ms(s, node) >= q->deadline_ms || node_wake_at_ms(m->node) > q->deadline_ms + LATE_MS_MAX)
            oracle_fail(s, node, "QUERY", "query %" PRIu64 " outlasts its timeout", q->ticket);
    }
}
