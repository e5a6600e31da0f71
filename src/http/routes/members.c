/* SPDX-License-Identifier: Apache-2.0 */
/* Members of hashes, sorted sets, sets and HyperLogLogs: /v1/keys/{name}/members. Each write is atomic on this node. */
#include "command/members.h"
#include "base/alloc.h"
#include "command/atomic.h"
#include "command/hyperloglog.h"
#include "command/members.h"
#include "command/score_text.h"
#include "http/key_json.h"
#include "http/precondition.h"
#include "http/routes/key_body.h"

#define DETAIL_NO_MEMBER "there is no such member"
#define MEMBERS_MAX 10000u
#define TYPES_WITH_VALUES (1U << DATA_HASH | 1U << DATA_ZSET)
#define TYPES_WITH_MEMBERS (TYPES_WITH_VALUES | 1U << DATA_SET)

struct member_request {
    struct exchange *exchange;
    struct key key;
    enum data_type type;
    struct member_write write;
    struct member_value one, *items; /* the member in the path, or those in the body */
    uint32_t count;
    decimal number;             /* of an increment in a hash: the amount, and then the sum */
    struct read_result reading; /* a result: the key */
};

static enum key_type key_type_of(const struct member_request *r)
{
    return r->type == DATA_ZSET ? KEY_SORTED_SET : r->type == DATA_SET ? KEY_SET : KEY_HASH;
}

static enum err write_hyperloglog(struct member_request *r)
{
    struct bytes *elements = mem_alloc_zero(r->count, sizeof *elements);
    if (!elements) return ERR_NOMEM;
    bool has_changed;
    const struct hll_write write = {
        .elements = elements, .count = r->count, .ttl_ms = r->write.ttl_ms, .keeps_ttl = r->write.keeps_ttl
    };
    for (uint32_t i = 0; i < r->count; i++) elements[i] = r->items[i].name;
    const enum err err = command_hll_write(r->exchange->context, r->key, &write, &has_changed, &r->reading);
    mem_free(elements);
    return err;
}

static enum err write_items(struct member_request *r)
{
    if (r->type == DATA_HYPERLOGLOG) return write_hyperloglog(r);
    return command_members_write(r->exchange->context, r->key, key_type_of(r), &r->write, r->items, r->count,
                                 &r->reading);
}

/* The member in the path, in a key of r->type. Its value may be a view of *text. */
static enum err read_one(struct member_request *r, struct member_value *item, struct buffer *text)
{
    return command_members_read(r->exchange->context, r->key, key_type_of(r), item, 1, text, &r->reading);
}

/* Requests. Functions that return false have answered the exchange. */

static void member_request_init(struct member_request *r, struct exchange *x)
{
    *r = (struct member_request){ .exchange = x, .one.name = x->path_member, .items = &r->one, .count = 1 };
    r->key = command_lock_key(x->context, x->path_key);
}

/* For a request that does not name the type. */
static bool find_type(struct member_request *r)
{
    struct exchange *x = r->exchange;
    if (!exchange_succeeded(x, command_stat(x->context, r->key, &r->reading))) return false;
    /* In a missing key, a lookup of any type finds nothing. */
    r->type = r->reading.exists ? data_type_of_key(&r->reading) : DATA_HASH;
    if (data_types_have(TYPES_WITH_MEMBERS, r->type)) return true;
    return exchange_fail(x, FAULT_WRONG_TYPE, "the key is not a hash, sorted set or set");
}

static enum err preflight(void *context, struct write_limits limits)
{
    const struct member_request *r = context;
    if (limits.refuses_ttls && r->write.ttl_ms > 0) return ERR_SKEWED;
    return limits.refuses_new_keys && r->write.kind != CHANGE_DELETE ? ERR_NOMEM : ERR_OK;
}

/* Preconditions apply to the member in the path, or else to the key. */
static bool meets_preconditions(struct member_request *r)
{
    struct exchange *x = r->exchange;
    struct member_value present = { .name = r->one.name };
    const bool has_member = r->items == &r->one;
    if (!exchange_succeeded(x,
                            has_member ? read_one(r, &present, NULL) : command_stat(x->context, r->key, &r->reading)))
        return false;
    const bool exists = has_member ? present.exists : r->reading.exists;
    if (precondition_holds(x->request, exists) || (!exists && r->write.kind == CHANGE_DELETE)) return true;
    return exchange_fail(x, FAULT_PRECONDITION, NULL);
}

static bool apply(struct member_request *r)
{
    struct exchange *x = r->exchange;
    const bool is_conditional = request_is_conditional(x->request);
    if (!exchange_admit(x, r->write.keeps_ttl)) return false;
    bool ok = true;
    if (is_conditional)
        ok = exchange_succeeded(
                 x, command_atomic_begin(x->context, command_lock_of(x->context, r->key.hash), preflight, r)) &&
             meets_preconditions(r);
    ok = ok && exchange_succeeded(x, write_items(r));
    if (is_conditional) command_atomic_end(x->context);
    return ok;
}

static void answer_one(const struct member_request *r, size_t value_bytes_max)
{
    struct buffer *body = &r->exchange->answer->body;
    struct score_room room;
    struct bytes value = r->one.text.ptr ? r->one.text : bytes_of_text("");
    if (r->type == DATA_ZSET)
        value = score_bytes(r->one.score, &room);
    else if (r->one.form == VALUE_INTEGER)
        value = decimal_format(r->write.number ? r->number : decimal_make(r->one.value, 0), &room.digits);
    buffer_u8(body, '{');
    member_write(body, r->one.name, r->type == DATA_SET ? NULL : &value, value_bytes_max);
    expiry_write(body, &r->reading);
    buffer_u8(body, '}');
}

/* Bodies */

static bool read_options(struct member_request *r, struct key_body *b, enum change_kind kind, data_types allowed)
{
    r->write = (struct member_write){ .kind = kind,
                                      .ttl_ms = request_body_to_change(&b->options).at_ms,
                                      .keeps_ttl = b->options.only_new };
    return key_body_type(b, allowed, &r->type);
}

static bool read_score(struct key_body *b, struct bytes text, const char *field, struct member_value *item)
{
    return score_parse(text, &item->score) ||
           key_body_fail(b, "%s must be a number, \"inf\" or \"-inf\" in a sorted set", field);
}

static bool read_value(const struct member_request *r, struct key_body *b, const json_t *object,
                       struct member_value *item)
{
    struct bytes value = { 0 };
    if (!key_body_bytes(b, object, "value", &value)) return false;
    if (!data_types_have(TYPES_WITH_VALUES, r->type))
        return !value.ptr || key_body_fail(b, "a member of a %s has no value", data_type_name(r->type));
    if (!value.ptr) return key_body_fail(b, "value is missing; each member of a %s has one", data_type_name(r->type));
    if (r->type == DATA_HASH) member_value_set(item, value);
    return r->type != DATA_ZSET || read_score(b, value, "value", item);
}

static bool read_delta(struct member_request *r, struct key_body *b)
{
    const json_t *delta = json_object_get(b->root, "delta");
    struct bytes text = bytes_of_text("1");
    r->number = DECIMAL_ONE;
    r->write.number = &r->number;
    if (r->type == DATA_HASH) return key_body_decimal(b, "delta", &r->number);
    return (!delta || key_body_scalar(b, delta, "delta", &text)) && read_score(b, text, "delta", &r->one);
}

static bool read_item(const struct member_request *r, struct key_body *b, json_t *json, struct member_value *item)
{
    const bool has_name = json_is_object(json)
                              ? key_body_check_fields(b, json, "name, name_base64, value, value_base64") &&
                                    key_body_bytes(b, json, "name", &item->name)
                              : key_body_scalar(b, json, "a member that is not an object", &item->name);
    if (!has_name) return false;
    if (!item->name.ptr) return key_body_fail(b, "a member's name is missing");
    if (item->name.len > NAME_BYTES_MAX && r->type != DATA_HYPERLOGLOG)
        return key_body_fail(b, "a member's name is longer than 1,024 bytes");
    return read_value(r, b, json, item);
}

static bool read_items(struct member_request *r, struct key_body *b)
{
    const json_t *members = json_object_get(b->root, "members");
    const size_t count = json_array_size(members);
    if (count == 0 || count > MEMBERS_MAX) return key_body_fail(b, "members must be an array of 1 to 10,000 items");
    r->count = (uint32_t)count;
    r->items = mem_alloc_zero(count, sizeof *r->items);
    bool ok = exchange_succeeded(r->exchange, r->items ? ERR_OK : ERR_NOMEM);
    for (size_t i = 0; ok && i < count; i++) ok = read_item(r, b, json_array_get(members, i), &r->items[i]);
    return ok;
}

/* Routes */

void route_member_get(struct exchange *x)
{
    struct member_request r;
    struct buffer text = { 0 };
    member_request_init(&r, x);
    if (find_type(&r) && exchange_succeeded(x, read_one(&r, &r.one, &text))) {
        if (r.one.exists)
            answer_one(&r, TEXT_BYTES_MAX);
        else
            answer_fail(x->answer, FAULT_NOT_FOUND, DETAIL_NO_MEMBER);
    }
    buffer_release(&text);
}

void route_member_delete(struct exchange *x)
{
    struct member_request r;
    member_request_init(&r, x);
    if (!find_type(&r)) return;
    r.write.kind = CHANGE_DELETE;
    if (!apply(&r)) return;
    if (r.one.exists)
        x->answer->status = 204;
    else
        answer_fail(x->answer, FAULT_NOT_FOUND, DETAIL_NO_MEMBER);
}

void route_member_set(struct exchange *x)
{
    struct member_request r;
    struct key_body body;
    member_request_init(&r, x);
    if (key_body_read(x, "type, value, value_base64, ttl_ms, only_new", &body) &&
        read_options(&r, &body, CHANGE_SET, TYPES_WITH_MEMBERS) && read_value(&r, &body, body.root, &r.one) &&
        apply(&r))
        answer_one(&r, LISTED_VALUE_BYTES_MAX);
    key_body_release(&body);
}

void route_member_increment(struct exchange *x)
{
    struct member_request r;
    struct key_body body;
    member_request_init(&r, x);
    if (key_body_read(x, "type, delta, ttl_ms, only_new", &body) &&
        read_options(&r, &body, CHANGE_ADD, TYPES_WITH_VALUES) && read_delta(&r, &body) &&
        exchange_forbid_key(x, "an increment of a field or score") && apply(&r))
        answer_one(&r, LISTED_VALUE_BYTES_MAX);
    key_body_release(&body);
}

void route_members_add(struct exchange *x)
{
    struct member_request r;
    struct key_body body;
    member_request_init(&r, x);
    r.items = NULL;
    if (key_body_read(x, "type, members, ttl_ms, only_new", &body) &&
        read_options(&r, &body, CHANGE_SET, TYPES_WITH_MEMBERS | 1U << DATA_HYPERLOGLOG) && read_items(&r, &body) &&
        apply(&r)) {
        buffer_u8(&x->answer->body, '{');
        (void)key_write_summary(x->context, &x->answer->body, r.key.name, &r.reading);
        buffer_u8(&x->answer->body, '}');
    }
    mem_free(r.items);
    key_body_release(&body);
}
