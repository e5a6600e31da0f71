/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/json_tree.h"

#include "http/json.h"

struct tree_reader {
    struct reader rest;
    struct buffer key_store, text_store;
    json_t *open[JSON_DEPTH_MAX]; /* from the root to the innermost container */
    uint32_t depth;
};

static const char *characters(struct bytes text)
{
    return text.len > 0 ? (const char *)text.ptr : "";
}

/* A container is returned empty. */
static json_t *take_value(struct tree_reader *t)
{
    if (json_take(&t->rest, '{')) return json_object();
    if (json_take(&t->rest, '[')) return json_array();
    const bool is_string = json_peek(&t->rest) == '"';
    struct bytes text;
    int64_t integer;
    const enum json_value kind = json_take_value(&t->rest, &t->text_store, &text);
    if (kind != JSON_VALUE_TEXT || t->text_store.failed) return kind == JSON_VALUE_NULL ? json_null() : NULL;
    if (is_string) return json_stringn_nocheck(characters(text), text.len);
    if (bytes_to_int64(text, &integer) == ERR_OK) return json_integer(integer);
    return json_loadb(characters(text), text.len, JSON_DECODE_ANY, NULL);
}

/* Adds a member to the innermost container, and opens that member if it is one itself. */
static bool take_member(struct tree_reader *t)
{
    json_t *container = t->open[t->depth - 1];
    struct bytes key = { 0 };
    if (json_is_object(container) && (json_take_key(&t->rest, &t->key_store, &key) != JSON_VALUE_TEXT ||
                                      t->key_store.failed || memchr(characters(key), '\0', key.len)))
        return false;
    json_t *value = take_value(t);
    if ((json_is_object(container) ? json_object_setn_new_nocheck(container, characters(key), key.len, value)
                                   : json_array_append_new(container, value)) != 0)
        return false;
    if (!json_is_object(value) && !json_is_array(value)) return true;
    if (t->depth == JSON_DEPTH_MAX) return false;
    t->open[t->depth++] = value;
    return true;
}

json_t *json_tree_read(struct bytes text)
{
    struct tree_reader t = { reader_of(text), .depth = 1 };
    json_t *root = t.open[0] = take_value(&t);
    bool is_valid = json_is_object(root) || json_is_array(root);
    while (is_valid && t.depth > 0) {
        const json_t *container = t.open[t.depth - 1];
        const bool is_empty = json_object_size(container) + json_array_size(container) == 0;
        if (json_take(&t.rest, json_is_object(container) ? '}' : ']'))
            t.depth--;
        else
            is_valid = (is_empty || json_take(&t.rest, ',')) && take_member(&t);
    }
    buffer_release(&t.key_store);
    buffer_release(&t.text_store);
    if (is_valid && json_is_at_end(&t.rest)) return root;
    json_decref(root);
    return NULL;
}
