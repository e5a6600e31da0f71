/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/cost.h"

#include "base/alloc.h"
#include "command/memory.h"
#include "command/write_group.h"
#include "resp/claims.h"
#include "resp/locking.h"
#include "resp/script/growth.h"

#define SKETCH_BYTES_MAX (16u << 10)
#define FILTER_BITS_PER_ITEM 16u
#define FILTER_ITEMS_MIN 64u

struct estimate {
    struct resp_session *session;
    bool is_exact; /* look the keys up, instead of assuming that all are new */
    struct write_cost cost;
    uint64_t items;
    uint8_t *filter; /* a bit for each hash of an item, so that repeated writes count once; or NULL */
    uint64_t filter_bits;
};

/* --- Estimating --- */

static bool is_repeated(struct estimate *e, uint64_t hash)
{
    if (!e->filter) return false;
    const uint64_t bit = hash % e->filter_bits;
    const bool was_set = e->filter[bit / 8] >> bit % 8 & 1;
    e->filter[bit / 8] |= (uint8_t)(1u << bit % 8);
    return was_set;
}

/* `variant` distinguishes different writes to one key. */
static void add_item(struct estimate *e, struct bytes name, struct bytes variant, const struct planned_write *write)
{
    const struct command_context *c = &e->session->context;
    e->items++;
    if (!e->is_exact) {
        cost_add(&e->cost, cost_of_members(1, 0, name.len + write->member.len + write->text_len));
        return;
    }
    const struct key key = command_key(c, name);
    const uint64_t hash = command_key_ref(c, key).hash + 3 * command_hash(c, variant) + write->deletes;
    if (write->copies || !is_repeated(e, hash)) cost_add(&e->cost, command_write_cost(c, key, write));
}

static size_t bytes_from(const struct request *q, uint32_t first)
{
    size_t bytes = 0;
    for (uint32_t i = first; i < q->argc; i++) bytes += q->spans[i].len;
    return bytes;
}

/* The type of the members that the command's arguments name; KEY_COUNTER if they name none. */
static enum key_type member_type(const struct command *c)
{
    return command_may_replace(c) ? KEY_COUNTER : command_member_type(c);
}

static void add_members(struct estimate *e, const struct request *q, enum key_type type)
{
    const bool creates = q->command->flags & COMMAND_DENYOOM;
    const struct key_range names = request_members(q, type);
    for (uint32_t i = names.first; i < names.end; i += names.step) {
        const size_t text_len = creates && type == KEY_HASH ? request_text_len(q, i + 1) : 0;
        const struct planned_write write = { type, request_arg(q, i), text_len, .creates = creates };
        add_item(e, request_arg(q, 1), write.member, &write);
    }
}

static size_t key_text_len(const struct request *q, uint32_t index)
{
    const struct command *c = q->command;
    int64_t offset;
    if (!(c->flags & COMMAND_DENYOOM)) return 0;
    if (c->handler == text_setrange && bytes_to_int64(request_arg(q, 2), &offset) == ERR_OK)
        return (offset > 0 && offset <= TEXT_BYTES_MAX ? (size_t)offset : 0) + request_arg(q, 3).len;
    if (c->categories & CATEGORY_STRING) return request_text_len(q, c->arity > 0 ? q->argc - 1 : index + 1);
    if (!(c->categories & CATEGORY_HYPERLOGLOG) || index > 1) return 0;
    return 3 * q->argc < SKETCH_BYTES_MAX && c->key_last == 1 ? 3 * q->argc : SKETCH_BYTES_MAX;
}

static void add_keys(struct estimate *e, const struct request *q)
{
    const struct command *c = q->command;
    const struct key_range keys = request_keys(q, c);
    const bool is_record = !(c->categories & (CATEGORY_STRING | CATEGORY_KEYSPACE)); /* it may name a new bucket */
    const bool removes_range = c->categories & CATEGORY_SORTEDSET && !(c->flags & COMMAND_DENYOOM); /* of any size */
    for (uint32_t i = keys.first; i < keys.end; i = key_range_next(q, keys, i)) {
        const bool is_source = command_only_reads(c, i);
        const struct planned_write write = {
            .text_len = key_text_len(q, i),
            .creates = c->flags & COMMAND_DENYOOM && !is_source,
            .deletes = command_may_replace(c) && !removes_range,
            .copies = is_source || (c->key_last == 2 && i == 1 && c->categories & CATEGORY_KEYSPACE),
        };
        add_item(e, request_arg(q, i), request_arg(q, is_record ? q->argc - 1 : i), &write);
    }
}

/* Assumes that the script stores its arguments, which mostly come in pairs, except as members of a set. */
static struct write_cost cost_of_script(const struct request *q, const struct request *first_write)
{
    const uint32_t arguments_per_item = member_type(first_write->command) == KEY_SET ? 1 : 2;
    const struct key_range keys = request_keys(q, q->command);
    const size_t key_len = keys.end > keys.first ? q->spans[keys.first].len : 0;
    return cost_of_members((q->argc - keys.first) / arguments_per_item, key_len, bytes_from(q, keys.first));
}

void estimate_add(struct estimate *e, const struct request *q)
{
    const struct command *c = q->command;
    if (!(c->flags & COMMAND_WRITE)) return;
    if (member_type(c) == KEY_COUNTER)
        add_keys(e, q);
    else
        add_members(e, q, member_type(c));
}

/* The second pass is skipped if the first shows that the memory limit cannot matter. */
static struct write_cost estimate_cost(struct resp_session *s, request_lister *list, const void *requests)
{
    struct estimate e = { .session = s };
    if (!command_has_memory_limit(&s->context)) return e.cost;
    list(s, requests, &e);
    if (!command_is_capped(&s->context) && command_can_store(&s->context, e.cost.stored)) return e.cost;
    e = (struct estimate){ .session = s, .is_exact = true, .filter_bits = e.items * FILTER_BITS_PER_ITEM };
    if (e.filter_bits >= FILTER_ITEMS_MIN * FILTER_BITS_PER_ITEM) {
        e.filter = mem_alloc_zero(e.filter_bits / 8, 1);
        if (!e.filter) mem_tolerate_failure(); /* the estimate is then too high */
    }
    list(s, requests, &e);
    mem_free(e.filter);
    return e.cost;
}

/* --- Admitting --- */

bool requests_are_admitted(struct resp_session *s, request_lister *list, const void *requests)
{
    return command_reserve(&s->context, estimate_cost(s, list, requests)) == ERR_OK;
}

static void list_one(struct resp_session *s, const void *request, struct estimate *e)
{
    (void)s;
    estimate_add(e, request);
}

struct write_cost request_cost(struct resp_session *s, const struct request *q)
{
    return estimate_cost(s, list_one, q);
}

bool script_is_admitted(struct resp_session *s, const struct request *script, enum script_growth growth,
                        const struct request *first_write, bool ignores_limit, struct script_budget *ret_budget)
{
    *ret_budget = (struct script_budget){ 0 };
    if (!command_has_memory_limit(&s->context)) return true;
    const struct write_cost first = estimate_cost(s, list_one, first_write);
    struct write_cost cost = cost_of_script(script, first_write);
    const bool stores_arguments = !command_can_store(&s->context, cost.stored) &&
                                  !(first_write->command->categories & CATEGORY_HYPERLOGLOG) &&
                                  script_would_create(s, script, growth, first_write);
    if (!stores_arguments) cost.stored = first.stored;
    if (ignores_limit) cost.stored = 0;
    if (first.working > cost.working) cost.working = first.working;
    ret_budget->bytes = (int64_t)cost.working;
    return command_reserve(&s->context, cost) == ERR_OK;
}

/* Under a cap, a script whose writes exceed its estimate by this much no longer waits for one commit to take them all.
 * Otherwise it might be refused halfway for lack of memory that a commit would free. */
#define UNCOMMITTED_BYTES_MAX (16u << 20)

bool script_write_is_admitted(struct resp_session *s, const struct request *q, struct script_budget *budget)
{
    const struct service *service = s->service;
    if (!command_is_capped(&s->context)) return true;
    const struct write_cost cost =
        command_scope(q->command) == SCOPE_ALL ? command_flush_cost(&s->context) : estimate_cost(s, list_one, q);
    const int64_t left = budget->bytes - (int64_t)cost.working;
    if (-left < SMALL_WRITE_WORKING_BYTES) {
        budget->bytes = left;
        return true;
    }
    budget->excess_bytes += (uint64_t)-left;
    if (budget->excess_bytes > UNCOMMITTED_BYTES_MAX) write_group_suspend(&s->context);
    if (service->ops->commit) service->ops->commit(service->server); /* that frees the earlier writes' memory */
    if (command_reserve(&s->context, (struct write_cost){ .working = (uint64_t)-left }) != ERR_OK) return false;
    budget->bytes = 0;
    return true;
}
