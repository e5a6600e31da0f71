/* SPDX-License-Identifier: Apache-2.0 */
#include "http/routes/batch.h"

#include "base/alloc.h"

bool http_batch_read(struct exchange *x, bool quotes_reals, struct http_batch *ret_batch)
{
    struct http_batch *batch = ret_batch;
    *batch = (struct http_batch){ .exchange = x };
    const enum err err = json_batch_read(&batch->items, x->request->body, quotes_reals);
    if (err == ERR_NOMEM) return exchange_fail(x, FAULT_MEMORY, NULL);
    if (err != ERR_OK) {
        json_batch_release(&batch->items);
        batch->tree = exchange_read_tree(x, x->request->body, quotes_reals);
        if (!batch->tree) return false;
    }
    if (!exchange_check_key(x)) return false;
    if (batch->tree && !json_is_array(batch->tree)) return exchange_refuse(x, "the body must be a JSON array");
    batch->count = batch->tree ? json_array_size(batch->tree) : batch->items.count;
    if (x->request->key.state != KEY_VALID) return true;
    batch->counts = json_new_map();
    batch->occurrences = mem_alloc_zero(batch->count + 1, sizeof *batch->occurrences);
    return (batch->counts && batch->occurrences) || exchange_fail(x, FAULT_MEMORY, NULL);
}

enum err http_batch_get_item(const struct http_batch *batch, size_t at, struct json_object *ret_object)
{
    if (batch->tree) return json_read_object(json_array_get(batch->tree, at), ret_object);
    json_batch_get(&batch->items, at, ret_object);
    return ERR_OK;
}

void http_batch_release(struct http_batch *batch)
{
    json_batch_release(&batch->items);
    json_decref(batch->tree);
    json_decref(batch->counts);
    mem_free(batch->occurrences);
}

bool http_batch_accept_item(struct http_batch *batch, size_t at, struct bytes name, bool derives_id)
{
    if (!exchange_permits_item(batch->exchange, name)) return false;
    if (!derives_id) return true;
    const char *key = (const char *)name.ptr;
    const json_int_t earlier = json_integer_value(json_object_getn(batch->counts, key, name.len)); /* 0 for NULL */
    batch->occurrences[at] = (uint32_t)earlier;
    const bool is_stored = json_object_setn_new_nocheck(batch->counts, key, name.len, json_integer(earlier + 1)) == 0;
    return is_stored || exchange_fail(batch->exchange, FAULT_MEMORY, NULL);
}

bool http_batch_refuse_item(const struct http_batch *batch, size_t at, const char *error)
{
    return exchange_refuse(batch->exchange, "item %zu: %s; nothing was applied", at, error);
}

bool http_batch_check_keys(const struct http_batch *batch)
{
    struct exchange *x = batch->exchange;
    enum err err = ERR_OK;
    for (struct reader r = reader_of(buffer_view(x->names)); err == ERR_OK && reader_left(&r) > 0;)
        err = budget_guard_key(x->service, x->context->db, reader_string(&r, NAME_BYTES_MAX));
    return exchange_succeeded(x, err);
}

void http_batch_apply(const struct http_batch *batch, void (*apply_item)(const struct http_batch *batch, size_t at))
{
    struct buffer *body = &batch->exchange->answer->body;
    buffer_text(body, "{\"results\":[");
    for (size_t at = 0; at < batch->count; at++) {
        if (at > 0) buffer_u8(body, ',');
        apply_item(batch, at);
    }
    buffer_text(body, "]}");
}

void http_batch_write_error(const struct http_batch *batch, struct bytes name, const char *error)
{
    struct buffer *body = &batch->exchange->answer->body;
    buffer_u8(body, '{');
    json_write_name(body, name);
    buffer_text(body, ",\"error\":");
    json_write_text(body, bytes_of_text(error));
    buffer_u8(body, '}');
}
