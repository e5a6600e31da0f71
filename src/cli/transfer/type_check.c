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
    int64_t value; /* of a counter */
};

struct type_check {
    struct pipeline *node;
    struct row_rejecter rejecter;
    struct target_key *keys, *end;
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
        key->type = DATA_COUNTER; /* a release without GETRANGE has only those */
        if (reply && reply->type == REDIS_REPLY_STRING) {
            const struct value value = value_of_bytes(redis_reply_bytes(reply));
            const bool is_hll = reply->len > strlen(HLL_MAGIC) &&
                                memcmp(reply->str, HLL_MAGIC, strlen(HLL_MAGIC)) == 0 &&
                                (uint8_t)reply->str[strlen(HLL_MAGIC)] <= HLL_ENCODING_MAX;
            key->type = is_hll ? DATA_HYPERLOGLOG : data_type_of_form(value.form);
            key->value = value.integer;
        }
    }
    return !c->node->failed;
}

static void check_row(const struct type_check *c, struct target_key *key, struct row *row, bool sets)
{
    char reason[256];
    int64_t sum;
    if (key->exists && (sets ? !data_types_agree(key->type, row->type) : key->type != row->type)) {
        snprintf(reason, sizeof reason, "the key is a %s, not a %s; %sto replace the key, delete it first",
                 data_type_name(key->type), data_type_name(row->type),
                 key->type == DATA_METER ? "to add events, use quipu record --file; " : "");
        c->rejecter.refuse(c->rejecter.context, row, reason);
    } else if (!sets && row->type == DATA_COUNTER) {
        if (__builtin_add_overflow(key->value, row->value, &sum))
            c->rejecter.refuse(c->rejecter.context, row, "the value would overflow");
        else
            key->value = sum;
    }
}

bool type_check_rows(struct pipeline *node, struct row *rows, size_t count, bool sets, struct row_rejecter rejecter)
{
    struct type_check c = { .node = node, .rejecter = rejecter, .keys = mem_alloc_zero(count, sizeof *c.keys) };
    if (!c.keys) return pipeline_fail(node, "%s", err_text(ERR_NOMEM));
    c.end = c.keys;
    for (struct row *row = rows; row < rows + count; row++) {
        if (row == rows || !bytes_equal(row->name, row[-1].name)) (c.end++)->begin = row;
        c.end[-1].end = row + 1;
    }
    const bool ok = read_types(&c) && read_forms(&c);
    for (struct target_key *key = c.keys; ok && key < c.end; key++) {
        for (struct row *row = key->begin; row < key->end; row++)
            if (!row->is_omitted && !row->is_receipt) check_row(&c, key, row, sets);
    }
    mem_free(c.keys);
    return ok;
}
