/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/cell.h"

#include "crdt/replicas.h"
#include "keyspace/store/encoding.h"
#include "keyspace/store/key_index.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

cell_ref cell_of(const struct keyspace *k, struct bytes name)
{
    const uint64_t hash = keyspace_hash(k, name);
    const struct stripe *s = keyspace_stripe(k, hash);
    const uint32_t number = stripe_find(s, hash, name);
    return number > 0 ? cell_ref_of(k, s, stripe_address(s, number)) : 0;
}

uint32_t cell_entries(const struct keyspace *k, struct bytes name, const struct replica_entry **ret_entries)
{
    const uint64_t hash = keyspace_hash(k, name);
    const struct stripe *s = keyspace_stripe(k, hash);
    const uint32_t number = stripe_find(s, hash, name);
    if (number == 0 || (!number_is_packed(number) && cell_is_inline(stripe_cell(s, number)))) return 0;
    static struct counter_room room;
    const struct counter_view view = stripe_view(s, number, &room);
    *ret_entries = view.entries;
    return view.count;
}

static uint64_t baselines_sum(const struct replicas *replicas, const struct baseline_list *list)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_baseline *item = &list->items[i];
        const uint64_t baseline[] = { item->baseline.seq, (uint64_t)item->baseline.net };
        const struct id128 *id = replicas_id(replicas, item->replica);
        if (item->incarnation_id == 0)
            sum += XXH3_64bits_withSeed(baseline, sizeof baseline, XXH3_64bits(id->bytes, sizeof id->bytes));
    }
    return sum;
}

static uint64_t timestamp_sum(const struct replicas *replicas, struct timestamp timestamp)
{
    const struct id128 *id = replicas_id(replicas, timestamp.replica);
    return XXH3_64bits_withSeed(id->bytes, sizeof id->bytes, timestamp.time);
}

uint64_t entry_lifetime_sum(const struct entry *entry)
{
    static const struct extras none;
    const struct extras *x = entry->extras ? entry->extras : &none;
    const uint64_t facts[] = { entry->generation,   x->assigned.generation,
                               x->assigned.created, (uint64_t)x->assigned.fraction,
                               x->is_decimal,       entry->position };
    uint64_t sum = XXH3_64bits_withSeed(&x->ttls, sizeof x->ttls, XXH3_64bits(facts, sizeof facts));
    for (uint32_t i = 0; i < x->parts.count; i++)
        sum = XXH3_64bits_withSeed(&x->parts.items[i], offsetof(struct part, is_decimal) + sizeof(bool), sum);
    const struct deferred_ttl *deferred = extras_deferred_ttl(x);
    if (deferred) sum = XXH3_64bits_withSeed(deferred, offsetof(struct deferred_ttl, conditions) + 1, sum);
    for (uint32_t i = 0; i < extras_part_baselines_count(x); i++) {
        const struct part_baseline *item = &x->rare->baselines[i];
        const uint64_t numbers[] = { item->generation, item->baseline.seq, (uint64_t)item->baseline.net };
        sum = XXH3_64bits_withSeed(numbers, sizeof numbers, sum);
    }
    if (x->assigned.text) sum = XXH3_64bits_withSeed(x->assigned.text, x->assigned.text_len, sum);
    return sum;
}

uint64_t entry_extras_sum(const struct replicas *replicas, const struct entry *entry)
{
    const struct extras none = { .add_seq = entry->seq }, *x = entry->extras ? entry->extras : &none;
    const uint64_t facts[] = { x->add_seq,
                               x->after,
                               x->self_baseline.seq,
                               (uint64_t)x->self_baseline.net,
                               timestamp_sum(replicas, x->assigned.timestamp),
                               x->assigned.has_value,
                               (uint64_t)x->assigned.value,
                               baselines_sum(replicas, &x->baselines),
                               entry_lifetime_sum(entry) };
    return XXH3_64bits(facts, sizeof facts);
}

uint32_t cell_own(const struct keyspace *k)
{
    return atomic_load_explicit(&k->own, memory_order_relaxed);
}

bool cell_visit(struct keyspace *k, struct bytes name, keyspace_visitor *visitor, void *context)
{
    const cell_ref cell = cell_of(k, name);
    if (cell == 0) return false;
    struct walk walk = { (uint32_t)(cell >> 32), (uint32_t)cell - 1 };
    const bool more = keyspace_walk(k, &walk, 1, visitor, context);
    (void)more;
    return true;
}

bool cell_has_own_entry(const struct keyspace *k, struct bytes name)
{
    const struct replica_entry *entries;
    const uint32_t count = cell_entries(k, name, &entries);
    for (uint32_t i = 0; i < count; i++) {
        if (entries[i].replica == cell_own(k)) return true;
    }
    return false;
}
