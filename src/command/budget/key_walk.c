/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/key_walk.h"

#include "command/listing.h"

#define PAGE_MEMBERS 512u
#define PAGE_REQUESTS 512u

struct slice {
    struct key_walk *walk;
    struct budget_run *run;
    struct bytes name;
    walked_key_visitor *visit;
    void *context;
    uint64_t work, work_max;
    struct walked_key current;
};

static bool continues(const struct slice *s)
{
    return s->run->err == ERR_OK && s->work < s->work_max;
}

/* Visits the next page of the key, and returns whether that was the last. */
static bool visit_page(struct slice *s, struct bytes name)
{
    struct budget_run *r = s->run;
    struct walked_key *k = &s->current;
    const enum key_type type = budget_part_type(s->walk->part);
    k->key = command_key(r->context, name);
    k->part = s->walk->part;
    k->page.cursor = s->walk->member;
    s->walk->member = 0;
    s->work++;
    if (!run_note(r, command_stat(r->context, k->key, &k->reading))) return false;
    if (!k->reading.exists || k->reading.type != type || k->reading.form == VALUE_TEXT) return true;
    if (type != KEY_COUNTER) {
        const uint64_t scanned = k->page.work.members;
        if (!run_note(r, command_scan_members(r->context, k->key, type, PAGE_MEMBERS, &k->page, &k->reading)))
            return false;
        s->work += greater(k->page.count, (k->page.work.members - scanned) / 8); /* deleted members cost less */
        s->walk->member = k->page.cursor;
    }
    if (!s->visit(s->context, k)) s->work_max = 0;
    return s->walk->member == 0;
}

/* A longer name can have REQUEST_INFIX, and the key is then that budget's. */
static bool is_own_request(const struct slice *s, struct bytes key)
{
    const struct command_context *c = s->run->context;
    for (struct budget_key split = { .name = s->name }; budget_key_next(key, &split);) {
        if (budget_is_marked(c->service, c->db, split.name, NULL)) return false;
    }
    return budget_key_is_request(c->service, c->db, key);
}

static void visit_requests(struct slice *s)
{
    struct key_walk *walk = s->walk;
    struct command_context *c = s->run->context;
    struct key_room room;
    struct name_list list = { 0 };
    const struct budget_range range = { NAMES_OF_REQUESTS, c->db, name_join(s->name, REQUEST_INFIX, &room),
                                        buffer_view(&walk->request) };
    uint32_t next = 0;
    (void)run_note(s->run, keyspace_budget_names(c->service->keyspace, &range, PAGE_REQUESTS, &list));
    for (; next < list.count && walk->member == 0 && continues(s); next++) {
        s->work++;
        if (is_own_request(s, list.names[next])) (void)visit_page(s, list.names[next]);
    }
    walk->has_ended = next == list.count && !list.has_more && walk->member == 0;
    buffer_clear(&walk->request);
    if (next > 0) buffer_bytes(&walk->request, list.names[next - 1]);
    (void)run_note(s->run, buffer_end(&walk->request));
    name_list_release(&list);
}

uint64_t key_walk_slice(struct key_walk *walk, struct budget_run *r, uint64_t work_max, walked_key_visitor *visit,
                        void *context)
{
    struct slice s = { walk, r, r->call->budgets[0].name, visit, context, .work_max = work_max };
    struct key_room room;
    REQUIRE(r->context->is_atomic && r->context->section == LOCKS_ALL);
    while (!walk->has_ended && continues(&s)) {
        if (walk->part < PARTS)
            walk->part += visit_page(&s, name_join(s.name, part_suffixes[walk->part], &room));
        else if (walk->member > 0)
            (void)visit_page(&s, buffer_view(&walk->request));
        else
            visit_requests(&s);
    }
    buffer_release(&s.current.page.bytes);
    return s.work;
}
