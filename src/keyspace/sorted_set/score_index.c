/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/sorted_set/score_index.h"

#include "base/alloc.h"
#include "keyspace/sorted_set/range_snapshot.h"
#include "keyspace/sorted_set/sorted_set.h"

#define SCANNED_MEMBERS_MAX (ORDER_NODE_ITEMS - 1)

/* A change reports only the cell, so the old score is looked up: in by_cell, or in a small set by a scan. */
struct score_index {
    struct order_tree by_score, by_cell;
    uint32_t repaired; /* the member after which a repair continues */
    void *memo;        /* SET_MEMO_BYTES, or NULL */
};

static struct score_index *score_index_of(const struct key_index *x, const struct collection *coll)
{
    const uint32_t at = coll->number - 1;
    return at < x->score_indexes_cap ? x->score_indexes[at] : NULL;
}

static size_t bytes_of_index(const struct score_index *index)
{
    return sizeof *index + index->by_score.bytes + index->by_cell.bytes + (index->memo ? SET_MEMO_BYTES : 0);
}

/* NULL without memory. */
static struct score_index *score_index_create(struct key_index *x, const struct collection *coll)
{
    if (coll->number > x->score_indexes_cap &&
        mem_extend(&x->score_indexes, &x->score_indexes_cap, x->cap, sizeof(struct score_index *)) != ERR_OK)
        return NULL;
    struct score_index *index = mem_alloc_zero(1, sizeof *index);
    if (index) x->heap_bytes += bytes_of_index(index);
    return x->score_indexes[coll->number - 1] = index;
}

static void score_index_release(struct key_index *x, const struct collection *coll)
{
    struct score_index *index = score_index_of(x, coll);
    if (!index) return;
    x->heap_bytes -= bytes_of_index(index);
    order_tree_release(&index->by_score);
    order_tree_release(&index->by_cell);
    mem_free(index->memo);
    mem_free(index);
    x->score_indexes[coll->number - 1] = NULL;
}

const struct order_tree *score_index_tree(const struct stripe *s, const struct collection *coll)
{
    static const struct order_tree empty;
    const struct score_index *index = score_index_of(stripe_index(s->keyspace, s), coll);
    return index ? &index->by_score : &empty;
}

static size_t score_index_bytes(const struct stripe *s, const struct collection *coll)
{
    const struct score_index *index = score_index_of(stripe_index(s->keyspace, s), coll);
    return index ? bytes_of_index(index) : 0;
}

void *score_index_memo(struct stripe *s, const struct collection *coll, bool creates)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    struct score_index *index = score_index_of(x, coll);
    if (!index || coll->is_unranked) return NULL;
    if (index->memo || !creates) return index->memo;
    index->memo = mem_alloc_zero(1, SET_MEMO_BYTES);
    if (index->memo)
        x->heap_bytes += SET_MEMO_BYTES;
    else
        mem_tolerate_failure();
    return index->memo;
}

/* Items */

static bool cell_is_ranked(const struct cell *c)
{
    return cell_name_kind(c) == NAME_SCORED;
}

static struct bytes name_of_cell(const void *stripe, uint32_t number)
{
    return cell_stored_bytes(stripe_cell(stripe, number));
}

struct order_key score_index_key(const struct stripe *s, enum order_by by, double score, struct bytes name)
{
    return (struct order_key){ by, { score, 0 }, name, name_of_cell, s };
}

static struct order_key key_by_score(const struct stripe *s, struct order_item item)
{
    return (struct order_key){ ORDER_BY_SCORE_AND_NAME, item, name_of_cell(s, item.id), name_of_cell, s };
}

static struct order_key key_by_cell(struct order_item item)
{
    return (struct order_key){ .by = ORDER_BY_ID, .item = item };
}

static const struct order_item *scan_for(const struct score_index *index, uint32_t number)
{
    for (uint32_t rank = 0, count; rank < index->by_score.count; rank += count) {
        const struct order_item *items = order_tree_at(&index->by_score, rank, &count);
        for (const struct order_item *item = items; item < items + count; item++) {
            if (item->id == number) return item;
        }
    }
    return NULL;
}

static struct order_item *look_up(const struct score_index *index, uint32_t number)
{
    const struct order_key key = key_by_cell((struct order_item){ .id = number });
    return order_tree_find(&index->by_cell, &key);
}

static enum err index_all_cells(struct score_index *index)
{
    enum err err = ERR_OK;
    for (uint32_t rank = 0, run; rank < index->by_score.count && err == ERR_OK; rank++) {
        const struct order_key key = key_by_cell(*order_tree_at(&index->by_score, rank, &run));
        err = order_tree_insert(&index->by_cell, &key);
    }
    return err;
}

/* After ERR_NOMEM the two trees may disagree. */
static enum err place(const struct stripe *s, struct score_index *index, struct order_item item, bool exists)
{
    const bool is_indexed = index->by_cell.count > 0;
    struct order_item *indexed = is_indexed ? look_up(index, item.id) : NULL;
    const struct order_item *old = is_indexed ? indexed : scan_for(index, item.id);
    if (old ? exists && old->score == item.score : !exists) return ERR_OK;
    if (old) {
        const struct order_key key = key_by_score(s, *old);
        order_tree_remove(&index->by_score, &key);
    }
    const struct order_key by_cell = key_by_cell(item), by_score = key_by_score(s, item);
    if (!exists) {
        if (indexed) order_tree_remove(&index->by_cell, &by_cell);
        if (index->by_cell.count < SCANNED_MEMBERS_MAX / 2) order_tree_release(&index->by_cell);
        return ERR_OK;
    }
    if (order_tree_insert(&index->by_score, &by_score) != ERR_OK) return ERR_NOMEM;
    if (!is_indexed) return index->by_score.count > SCANNED_MEMBERS_MAX ? index_all_cells(index) : ERR_OK;
    if (!indexed) return order_tree_insert(&index->by_cell, &by_cell);
    indexed->score = item.score;
    return ERR_OK;
}

/* Following changes */

bool member_score(struct stripe *s, uint32_t number, struct reader_view by, double *ret_score, uint64_t *commit)
{
    struct read_result reading;
    stripe_read(s->keyspace, s, number, by, &reading);
    if (reading.commit > *commit) *commit = reading.commit;
    *ret_score = (double)reading.value;
    if (!reading.exists) return false;
    const struct bytes assigned =
        reading.form == VALUE_TEXT ? (struct bytes){ 0 } : stripe_assigned_text(s, number, by);
    if (reading.form != VALUE_INTEGER || assigned.ptr) {
        const struct value value = stripe_value(s, number, by, &reading);
        *ret_score = score_of_member(&value, assigned);
    }
    return true;
}

void member_refine_value(const struct open_key *o, const struct key_member *m, struct value *value,
                         struct decimal_text *room)
{
    const struct bytes assigned = stripe_assigned_text(o->s, m->cell, o->by);
    if (!assigned.ptr) return;
    struct score_text text;
    _Static_assert(sizeof text <= sizeof *room, "the room holds any score");
    *value = value_of_score(score_of_member(value, assigned), &text);
    if (value->form == VALUE_TEXT) value->text.ptr = memcpy(room->bytes, value->text.ptr, value->text.len);
}

static enum err follow(struct stripe *s, struct collection *coll, uint32_t number, struct reader_view by)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    uint64_t commit = 0;
    double score;
    const bool exists = member_score(s, number, by, &score, &commit);
    struct score_index *index = score_index_of(x, coll);
    if (commit > coll->commit) coll->commit = commit; /* every range depends on every score */
    if (!index && !exists) return ERR_OK;
    if (!index) index = score_index_create(x, coll);
    enum err err = ERR_NOMEM;
    if (index) {
        x->heap_bytes -= bytes_of_index(index);
        mem_free(index->memo);
        index->memo = NULL;
        err = place(s, index, (struct order_item){ score, number }, exists);
        x->heap_bytes += bytes_of_index(index);
    }
    if (err != ERR_OK || (index->by_score.count == 0 && !coll->is_unranked)) score_index_release(x, coll);
    if (err != ERR_OK) coll->is_unranked = true;
    return err;
}

/* Not inlined: GCC resolves the hook, and would copy the whole index into the flattened stripe_merge_plain. */
__attribute__((noinline)) static void score_index_follow(struct stripe *s, uint32_t number, struct reader_view by)
{
    if (follow(s, collection_of(s, stripe_cell(s, number)), number, by) != ERR_OK) mem_tolerate_failure();
}

static void score_index_invalidate(struct stripe *s, struct collection *coll)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    struct score_index *index = score_index_of(x, coll);
    coll->is_unranked = coll->is_ungrouped || groups_count_live(&coll->groups, KEY_SORTED_SET) > 0;
    if (!coll->is_unranked)
        score_index_release(x, coll);
    else if (index)
        index->repaired = 0;
}

enum err score_index_repair(struct stripe *s, struct collection *coll, struct reader_view by, uint32_t members_max)
{
    struct key_index *x = stripe_index(s->keyspace, s);
    collection_update(s, coll, by);
    if (!coll->is_unranked) return ERR_OK;
    struct score_index *index = score_index_of(x, coll);
    if (coll->is_ungrouped || (!index && !(index = score_index_create(x, coll)))) return ERR_NOMEM;
    for (uint32_t number; (number = cell_set_next(&coll->members, index->repaired)) > 0; index->repaired = number) {
        if (members_max-- == 0) return ERR_PARTIAL;
        if (cell_is_ranked(stripe_cell(s, number)) && follow(s, coll, number, by) != ERR_OK) return ERR_NOMEM;
    }
    coll->is_unranked = false;
    index->repaired = 0;
    return ERR_OK;
}

/* Invariants */

static const char *check_member(const struct stripe *s, const struct collection *coll, const struct score_index *index,
                                uint32_t number)
{
    const struct cell *member = stripe_cell(s, number);
    const struct order_item *item = index->by_cell.count > 0 ? look_up(index, number) : scan_for(index, number);
    if ((item != NULL) != (collection_group(coll, member).state < GROUP_ENDED))
        return "a sorted set ranks other members than those that exist";
    if (!item) return NULL;
    const struct order_key key = key_by_score(s, *item);
    if (!order_tree_find(&index->by_score, &key)) return "the two trees of a sorted set disagree";
    struct counter_room room, head_room;
    const struct counter_view view = cell_view(s, member, &room);
    const uint64_t since_ms = groups_validity(&coll->groups).since_ms;
    const struct reader_view by = { s->keyspace->replicas, since_ms * 1000 };
    const struct lifetime l = since_ms > 0 ? collection_lifetime(s, coll, by, &head_room) : (struct lifetime){ 0 };
    const struct evaluation e = counter_evaluate(by.replicas, view, &l);
    const struct value value = evaluation_value(&e);
    const struct bytes assigned = e.assigned ? assignment_value(e.assigned).text : (struct bytes){ 0 };
    const bool is_right = score_of_member(&value, assigned) == item->score || view_has_ignored_baseline(view);
    return is_right ? NULL : "a member of a sorted set is ranked by another score than its own";
}

static const char *score_index_check(const struct stripe *s, const struct collection *coll)
{
    static const struct score_index empty;
    const struct score_index *found = score_index_of(stripe_index(s->keyspace, s), coll),
                             *index = found ? found : &empty;
    const struct order_key by_score = score_index_key(s, ORDER_BY_SCORE_AND_NAME, 0, (struct bytes){ 0 });
    const char *violation = order_tree_check(&index->by_score, &by_score);
    if (!violation) violation = order_tree_check(&index->by_cell, &(struct order_key){ .by = ORDER_BY_ID });
    if (violation || coll->is_unranked) return violation;
    if (index->by_score.count != groups_count_live(&coll->groups, KEY_SORTED_SET) ||
        (index->by_cell.count > 0 && index->by_cell.count != index->by_score.count))
        return "the score index of a sorted set has the wrong length";
    for (uint32_t number = 0; !violation && (number = cell_set_next(&coll->members, number)) > 0;) {
        if (cell_is_ranked(stripe_cell(s, number))) violation = check_member(s, coll, index, number);
    }
    return violation;
}

const struct derived_index score_index_hooks = {
    .follow = score_index_follow,
    .invalidate = score_index_invalidate,
    .forget = range_snapshots_forget,
    .release = score_index_release,
    .bytes = score_index_bytes,
    .check = score_index_check,
};
