/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/ops/explain.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/store/counter.h"

struct amount amount_sum(struct amount a, struct amount b)
{
    amount_add(&a.whole, &a.fraction, b.whole, b.fraction);
    return a;
}

const char *amount_text(struct amount a, char room[AMOUNT_TEXT_BYTES])
{
    char digits[INT128_TEXT_BYTES];
    struct decimal_text fraction_room;
    const struct bytes whole = bytes_of_text(a.whole == 0 && a.fraction < 0 ? "-0" : int128_text(a.whole, digits));
    const struct bytes fraction = decimal_format(a.fraction < 0 ? -a.fraction : a.fraction, &fraction_room);
    memcpy(room, whole.ptr, whole.len);
    memcpy(room + whole.len, fraction.ptr + 1, fraction.len - 1); /* without its leading 0 */
    room[whole.len + fraction.len - 1] = '\0';
    return room;
}

static struct explained_part explain_entry(const struct open_key *o, struct counter_view view, uint32_t which,
                                           const struct lifetime *lifetime)
{
    struct counter_room room;
    const struct replica_entry *writer = &view.entries[which];
    const struct contribution counts = entry_contribution(view, which, lifetime);
    const int128 cleared = extras_have_decimal_part(writer->entry.extras) ? 0 : writer->entry.net - counts.amount;
    return (struct explained_part){
        .replica = *replicas_id(o->by.replicas, writer->replica),
        .is_local = writer->replica == atomic_load(&o->k->own) || entry_is_former(o->by.replicas, writer),
        .seq = cell_entry(o->s, stripe_cell(o->s, o->counter), writer->replica, &room).seq,
        .cleared = cleared,
        .counts = { counts.amount, counts.fraction },
        .net = { cleared + counts.amount, counts.fraction },
    };
}

static enum err explain_counter(const struct open_key *o, struct explanation *e)
{
    struct counter_room room;
    const struct counter_view view = stripe_view(o->s, o->counter, &room);
    const struct lifetime lifetime = counter_lifetime(o->by.replicas, view, view_ms(o->by));
    e->bytes = stripe_counter_bytes(o->s, o->counter);
    if (!explanation_is_of_number(e)) return ERR_OK;
    e->parts = mem_alloc(view.count * sizeof *e->parts);
    if (!e->parts) return ERR_NOMEM;
    const struct evaluation evaluation = counter_evaluate(o->by.replicas, view, &lifetime);
    const struct value shown = evaluation_value(&evaluation);
    e->value = (struct amount){ shown.integer, shown.fraction };
    e->is_assigned = evaluation.assigned != NULL;
    e->assigned = (struct amount){ evaluation.value, evaluation.fraction }; /* by difference, as it may be text */
    for (; e->count < view.count; e->count++) {
        const struct explained_part part = e->parts[e->count] = explain_entry(o, view, e->count, &lifetime);
        e->assigned = amount_sum(e->assigned, (struct amount){ -part.counts.whole, -part.counts.fraction });
    }
    return ERR_OK;
}

/* Of the `count` members after that cursor. It is estimated from the first ones if there are many. */
static uint64_t members_bytes(const struct open_key *o, uint32_t cursor, uint32_t count)
{
    const uint64_t sampled = lesser(count, KEY_ATOMIC_MEMBERS_MAX);
    uint64_t bytes = 0;
    struct key_member m;
    for (uint32_t i = 0; i < sampled && key_member_next(o, &cursor, &m); i++)
        bytes += (number_is_packed(m.cell) ? 0 : sizeof m.cell) + stripe_counter_bytes(o->s, m.cell);
    return sampled > 0 ? bytes * count / sampled : 0;
}

/* A collection has a size, but no parts. Buckets are much smaller than a meter's other members. */
static uint64_t collection_bytes(const struct open_key *o)
{
    const struct collection *coll = key_collection(o);
    const uint32_t others = cell_set_count(&coll->members), buckets = collection_count_stored(o->s, coll) - others;
    uint64_t bytes = members_bytes(o, 0, others) + members_bytes(o, BUCKET_ADDRESS_FIRST, buckets);
    bytes += derived_index_bytes(o->s, coll);
    return bytes + sizeof *coll + coll->key_len + (coll->head > 0 ? stripe_counter_bytes(o->s, coll->head) : 0);
}

enum err keyspace_explain(struct keyspace *k, const struct key_ref *key, struct explanation *ret_explanation)
{
    struct explanation e = { 0 };
    const struct open_key o = key_lock(k, key);
    enum err err = ERR_OK;
    key_read(&o, &e.reading);
    if (e.reading.exists && e.reading.type == KEY_COUNTER) err = explain_counter(&o, &e);
    if (e.reading.exists && e.reading.type != KEY_COUNTER) e.bytes = collection_bytes(&o);
    key_unlock(&o);
    if (err == ERR_OK) *ret_explanation = e;
    return err;
}

void explanation_release(struct explanation *e)
{
    mem_free(e->parts);
    *e = (struct explanation){ 0 };
}
