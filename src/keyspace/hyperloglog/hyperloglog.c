/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hyperloglog/hyperloglog.h"

#include "keyspace/change.h"
#include "keyspace/hyperloglog/sketch.h"
#include "keyspace/store/memory_usage.h"

#define FEW_ELEMENTS_MAX 64u /* more are sorted by way of a whole sketch */

/* Reading */

static enum err read_key(const struct open_key *o, const struct read_result *key, struct hll *h)
{
    if (!key->exists) return ERR_OK;
    if (key->type == KEY_COUNTER) return hll_parse(key_value(o, key).text, h);
    if (key->type != KEY_HYPERLOGLOG) return ERR_WRONG_TYPE;
    if (h) sketch_read(o, h);
    return ERR_OK;
}

enum err keyspace_hll_read(struct keyspace *k, const struct key_ref *key, struct hll *h, struct read_result *ret_key)
{
    const struct open_key o = key_lock(k, key);
    key_read(&o, ret_key);
    const enum err err = read_key(&o, ret_key, h);
    key_unlock(&o);
    return err;
}

static enum err estimate_key(const struct open_key *o, struct read_result *key)
{
    struct hll h = { 0 };
    const enum err err = read_key(o, key, &h);
    key->value = hll_estimate(&h);
    key->form = VALUE_INTEGER;
    if (key->type == KEY_HYPERLOGLOG && key->value <= UINT32_MAX)
        collection_cache_estimate(key_collection(o), (uint32_t)key->value);
    return err;
}

enum err keyspace_hll_count(struct keyspace *k, const struct key_ref *key, struct read_result *ret_key)
{
    const struct open_key o = key_lock(k, key);
    key_read(&o, ret_key);
    const bool is_cached = ret_key->type == KEY_HYPERLOGLOG && key_collection(&o)->has_estimate;
    ret_key->value = is_cached ? key_collection(&o)->estimate : 0;
    const enum err err = ret_key->exists && ret_key->value == 0 ? estimate_key(&o, ret_key) : ERR_OK;
    key_unlock(&o);
    return err;
}

/* Writing */

/* The registers to raise, prepared before the lock is taken. */
struct registers {
    const struct hll *all; /* NULL: use `few` */
    struct register_list few;
};

static void list_insert(struct register_list *list, struct hll_register r)
{
    uint32_t at = list->count;
    while (at > 0 && list->items[at - 1].index > r.index) at--;
    if (at > 0 && list->items[at - 1].index == r.index) {
        hll_raise(&list->items[at - 1].rank, r.rank);
        return;
    }
    for (uint32_t i = list->count++; i > at; i--) list->items[i] = list->items[i - 1];
    list->items[at] = r;
}

/* Concurrent writes can leave a collection hidden behind a string. */
static enum err delete_other_types(struct open_key *o)
{
    enum err err = ERR_OK;
    struct key_member m;
    for (uint32_t cursor = 0; err == ERR_OK && key_member_next(o, &cursor, &m);) {
        if (m.type != KEY_HYPERLOGLOG) err = key_member_delete(o, &m);
    }
    return err;
}

/* A sketch behind the string stays: a peer may be converting it too, and have added elements. */
static enum err convert_string(struct open_key *o, const struct read_result *string, bool may_grow)
{
    struct hll h = { 0 };
    bool has_changed;
    enum err err = read_key(o, string, &h);
    if (err == ERR_OK) err = sketch_merge(o, &h, may_grow, &has_changed);
    if (err == ERR_OK) err = delete_other_types(o);
    if (err == ERR_OK) err = key_assign(o, &(struct assign_request){ .kind = ASSIGN_DELETE });
    if (err != ERR_OK) return err;
    struct read_result sketch;
    key_read(o, &sketch);
    if (!sketch.exists || sketch.expires_ms == string->expires_ms) return ERR_OK;
    return key_set_ttl(o, (struct ttl_request){ TTL_AT, string->expires_ms > 0 ? string->expires_ms : EXPIRY_NEVER });
}

static enum err write_key(struct open_key *o, const struct read_result *key, const struct hll_write *write,
                          struct registers registers, bool *ret_changed)
{
    const bool sets_ttl = write->ttl_ms > 0 && !(write->keeps_ttl && key->expires_ms > 0);
    const bool is_string = key->exists && key->type == KEY_COUNTER, may_grow = !memory_usage_is_full(o->k);
    if (key->exists && !is_string && key->type != KEY_HYPERLOGLOG) return ERR_WRONG_TYPE;
    enum err err = keyspace_may_write(o->k);
    if (err != ERR_OK) return err;
    if (sets_ttl && keyspace_ttls_refused(o->k) && !keyspace_in_section()) return ERR_SKEWED;
    if (is_string) err = convert_string(o, key, may_grow);
    if (err != ERR_OK) return err;
    err = registers.all ? sketch_merge(o, registers.all, may_grow, ret_changed)
                        : sketch_raise(o, registers.few, may_grow, ret_changed);
    return err == ERR_OK && sets_ttl ? key_set_ttl(o, (struct ttl_request){ TTL_AFTER, write->ttl_ms }) : err;
}

static enum err write_registers(struct keyspace *k, const struct key_ref *key, const struct hll_write *write,
                                struct registers registers, bool *ret_changed, struct read_result *ret_key)
{
    struct open_key o = key_lock(k, key);
    key_read(&o, ret_key);
    const enum err err = write_key(&o, ret_key, write, registers, ret_changed);
    key_read(&o, ret_key);
    key_unlock(&o);
    return err;
}

static enum err write_many(struct keyspace *k, const struct key_ref *key, const struct hll_write *write,
                           bool *ret_changed, struct read_result *ret_key)
{
    struct hll all = { 0 };
    if (write->sketch) all = *write->sketch;
    for (uint32_t i = 0; i < write->count; i++) hll_add(&all, write->elements[i]);
    return write_registers(k, key, write, (struct registers){ .all = &all }, ret_changed, ret_key);
}

enum err keyspace_hll_write(struct keyspace *k, const struct key_ref *key, const struct hll_write *write,
                            bool *ret_changed, struct read_result *ret_key)
{
    if (write->sketch || write->count > FEW_ELEMENTS_MAX) return write_many(k, key, write, ret_changed, ret_key);
    struct hll_register items[FEW_ELEMENTS_MAX];
    struct register_list few = { items, 0 };
    for (uint32_t i = 0; i < write->count; i++) list_insert(&few, hll_register_of(write->elements[i]));
    return write_registers(k, key, write, (struct registers){ .few = few }, ret_changed, ret_key);
}
