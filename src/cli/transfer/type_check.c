/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/type_check.h"

#include "base/alloc.h"

#include <stdio.h>

#define HLL_MAGIC "HYLL"
#define HLL_ENCODING_MAX 1 /* the byte after the magic, which is not text */

/* The key of consecutive rows. */
struct target_key {
    struct row *begin, *end;
    bool exists;
    enum data_type type;
    decimal value; /* of a counter or a decimal */
};

struct type_check {
    struct pipeline *node;
    struct row_rejecter rejecter;
    struct target_key *keys, *end;
    bool sets;
    const struct seen *own_keys;
};

static void refuse_key(const struct type_check *c, const struct target_key *key, const char *reason)
{
    for (struct row *row = key->begin; row < key->end; row++) c->rejecter.refuse(c->rejecter.context, row, reason);
}

static bool read_types(const struct type_check *c)
{
    for (const struct target_key *key = c->keys; key < c->end; key++) {
        pipeline_key_command(c->node, "TYPE", 1, key->begin->name);
    }
    for (struct target_key *key = c->keys; key < c->end && !c->node->failed; key++) {
        const redisReply *reply = pipeline_read(c->node);
        if (redis_reply_is_error(reply, ""))
            refuse_key(c, key, reply->str);
        else if (!reply || reply->type != REDIS_REPLY_STATUS)
            pipeline_reject(c->node, "TYPE", reply);
        else if ((key->exists = strcmp(reply->str, "none") != 0) &&
                 !data_type_parse(redis_reply_bytes(reply), &key->type))
            refuse_key(c, key, "the key has a type that this version of quipu does not know");
    }
    return !c->node->failed;
}

static bool is_string(const struct target_key *key)
{
    return key->exists && key->type == DATA_STRING;
}

/* TYPE calls four types a string. Their first bytes tell them apart. */
static bool read_forms(const struct type_check *c)
{
    for (const struct target_key *key = c->keys; key < c->end; key++) {
        if (!is_string(key)) continue;
        pipeline_key_command(c->node, "GETRANGE", 3, key->begin->name);
        pipeline_integer(c->node, 0);
        pipeline_integer(c->node, DECIMAL_TEXT_BYTES_MAX);
    }
    for (struct target_key *key = c->keys; key < c->end; key++) {
        if (!is_string(key)) continue;
        const redisReply *reply = pipeline_read(c->node);
        if (reply && reply->type == REDIS_REPLY_STRING) {
            const struct value value = value_of_bytes(redis_reply_bytes(reply));
            const bool is_hll = reply->len > strlen(HLL_MAGIC) &&
                                memcmp(reply->str, HLL_MAGIC, strlen(HLL_MAGIC)) == 0 &&
                                (uint8_t)reply->str[strlen(HLL_MAGIC)] <= HLL_ENCODING_MAX;
            key->type = is_hll ? DATA_HYPERLOGLOG : data_type_of_form(value.form);
            if (decimal_parse(redis_reply_bytes(reply), &key->value) != ERR_OK) key->value = 0;
        }
    }
    return !c->node->failed;
}

static bool is_new_text(const struct type_check *c, const struct target_key *key, const struct row *row)
{
    return !c->sets && !row->is_omitted && key->exists && key->type == DATA_HASH && row->type == DATA_HASH &&
           !row_is_number(row);
}

/* A hash may also have numbers, which an earlier batch has added. So its text needs only a field that does not exist.
 */
static bool check_fields(const struct type_check *c)
{
    for (const struct target_key *key = c->keys; key < c->end; key++) {
        for (const struct row *row = key->begin; row < key->end; row++) {
            if (!is_new_text(c, key, row)) continue;
            pipeline_key_command(c->node, "HEXISTS", 2, row->name);
            pipeline_bytes(c->node, row->field);
        }
    }
    for (const struct target_key *key = c->keys; key < c->end; key++) {
        for (struct row *row = key->begin; row < key->end; row++) {
            int64_t exists = 0;
            if (is_new_text(c, key, row) && !pipeline_expect_integer(c->node, "HEXISTS", &exists)) return false;
            if (exists) c->rejecter.refuse(c->rejecter.context, row, "the field exists; " ROW_SET_ADVICE);
        }
    }
    return true;
}

static void check_increment(const struct type_check *c, struct target_key *key, struct row *row)
{
    decimal amount = decimal_make(row->value, 0);
    if (row->has_text) REQUIRE(decimal_parse(row->text, &amount) == ERR_OK);
    if (!sum_is_in_range(key->value + amount))
        c->rejecter.refuse(c->rejecter.context, row, "the value would overflow");
    else
        key->value += amount;
}

static void check_row(const struct type_check *c, struct target_key *key, struct row *row)
{
    char reason[256];
    const bool adds = !c->sets && row_is_number(row);
    if (key->exists && (!data_types_agree(key->type, row->type) || (adds && key->type == DATA_STRING))) {
        snprintf(reason, sizeof reason, "the key is a %s, not a %s; %sto replace the key, delete it first",
                 data_type_name(key->type), data_type_name(row->type),
                 key->type == DATA_METER ? "to add events, use quipu record --file; " : "");
        c->rejecter.refuse(c->rejecter.context, row, reason);
    } else if (adds && row->type != DATA_HASH) {
        check_increment(c, key, row);
    } else if (!c->sets && key->exists && row->type != DATA_HASH &&
               seen_get(c->own_keys, row_key_hash(row)).line == 0) {
        c->rejecter.refuse(c->rejecter.context, row, "the key exists; " ROW_SET_ADVICE);
    }
}

bool type_check_rows(struct pipeline *node, struct row *rows, size_t count, bool sets, const struct seen *own_keys,
                     struct row_rejecter rejecter)
{
    struct type_check c = { node, rejecter, mem_alloc_zero(count, sizeof *c.keys), .sets = sets, .own_keys = own_keys };
    if (!c.keys) return pipeline_fail(node, "%s", err_text(ERR_NOMEM));
    c.end = c.keys;
    for (struct row *row = rows; row < rows + count; row++) {
        if (row == rows || !bytes_equal(row->name, row[-1].name)) (c.end++)->begin = row;
        c.end[-1].end = row + 1;
    }
    const bool ok = read_types(&c) && read_forms(&c) && check_fields(&c);
    for (struct target_key *key = c.keys; ok && key < c.end; key++) {
        for (struct row *row = key->begin; row < key->end; row++)
            if (!row->is_omitted && !row->is_receipt) check_row(&c, key, row);
    }
    mem_free(c.keys);
    return ok;
}
