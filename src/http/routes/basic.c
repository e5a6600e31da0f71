/* SPDX-License-Identifier: Apache-2.0 */
/* The basic API, which defaults to the counter named `default`. Its responses are kept compatible byte for byte. */
#include "command/admin.h"
#include "http/precondition.h"
#include "http/query.h"
#include "http/routes/change.h"

static const char name_default[] = "default";

void basic_ping(struct exchange *x)
{
    x->answer->media = NULL;
}

void basic_peers(struct exchange *x)
{
    struct buffer *body = &x->answer->body;
    const struct view *view = x->service->ops->view(x->service->server);
    bool first = true;
    buffer_u8(body, '[');
    for (uint32_t i = 0; i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        if (!view_member_is_peer(member)) continue;
        if (!first) buffer_u8(body, ',');
        json_write_text(body, bytes_of_text(member->node));
        first = false;
    }
    buffer_u8(body, ']');
    view_drop(view);
}

static bool key_is(const struct json_field *field, const char *key)
{
    return bytes_equal(field->key, bytes_of_text(key));
}

/* Passes the body to a function that returns a validation error, or NULL. */
static void handle_object(struct exchange *x, const char *(*handle)(struct exchange *, const struct json_object *))
{
    struct json_object object;
    json_t *root;
    if (!exchange_read_object(x, &object, &root)) return;
    const char *error = handle(x, &object);
    json_decref(root);
    if (error) answer_fail(x->answer, FAULT_INVALID, error);
}

/* Asks the node to connect to the address in the object. */
static const char *join(struct exchange *x, const struct json_object *object)
{
    if (object->count != 1 || !key_is(&object->fields[0], "id")) return "the body must have exactly one field, id";
    if (object->fields[0].kind != JSON_KIND_TEXT) return "id must be a string";
    enum err err = command_join(x->context, object->fields[0].text);
    if (err == ERR_INVALID) return "id must be host:port";
    if (exchange_succeeded(x, err)) basic_peers(x);
    return NULL;
}

void basic_join(struct exchange *x)
{
    handle_object(x, join);
}

/* Reads ?counter=; the name is empty if there is none. False: the exchange was answered. */
static bool query_read_counter(struct exchange *x, struct name *ret_name)
{
    ret_name->len = 0;
    if (x->request->query.len == 0) return true;
    const struct query_value counter = exchange_parameter(x, "counter");
    return counter.times == 0 || exchange_decode(x, counter.text, true, ret_name);
}

/* Zero and empty mean not given. */
struct basic_increment {
    int64_t count;
    struct bytes counter;
};

/* Fills in the values missing from the body. `room` holds the name. False: the exchange was answered. */
static bool increment_complete(struct exchange *x, struct basic_increment *i, struct name *room)
{
    if (i->counter.len == 0) {
        if (!query_read_counter(x, room)) return false;
        i->counter = name_view(room);
    }
    if (i->count == 0 && x->request->query.len > 0) {
        const struct query_value count = exchange_parameter(x, "increment_count");
        if (count.times > 0 && (!query_integer(count, INT64_MIN, INT64_MAX, &i->count) || i->count == 0))
            return exchange_refuse(x, "increment_count in the query must be one integer other than 0");
    }
    if (i->counter.len == 0) i->counter = bytes_of_text(name_default);
    if (i->count == 0) i->count = 1;
    return true;
}

static const char *increment_set(struct basic_increment *i, const struct json_field *field)
{
    if (key_is(field, "increment_count")) {
        i->count = field->integer;
        bool is_count = field->kind == JSON_KIND_INTEGER && field->integer != 0;
        return is_count ? NULL : "increment_count must be an integer other than 0";
    }
    if (key_is(field, "node_id")) return field->kind == JSON_KIND_TEXT ? NULL : "node_id must be a string";
    if (key_is(field, "counter")) {
        i->counter = field->text;
        bool is_name = field->kind == JSON_KIND_TEXT && key_name_is_valid(field->text);
        return is_name ? NULL : "counter must be a string of 1 to 1,024 bytes";
    }
    return "unknown field; allowed: counter, increment_count, node_id";
}

static const char *increment(struct exchange *x, const struct json_object *object)
{
    struct basic_increment i = { 0 };
    for (uint32_t k = 0; k < object->count; k++) {
        const char *error = increment_set(&i, &object->fields[k]);
        if (error) return error;
    }
    struct name name;
    if (!increment_complete(x, &i, &name)) return NULL;
    struct read_result reading;
    if (!exchange_permits(x, i.counter) || !exchange_check_key(x) || !exchange_admit(x, false)) return NULL;
    const enum fault fault = precondition_add(x, i.counter, i.count, &reading);
    if (fault == FAULT_NONE) {
        buffer_text(&x->answer->body, "{\"success\":true,\"count\":");
        buffer_decimal(&x->answer->body, reading.value);
        buffer_u8(&x->answer->body, '}');
    } else {
        answer_fail(x->answer, fault, NULL);
    }
    return NULL;
}

void basic_increment(struct exchange *x)
{
    handle_object(x, increment);
}

void basic_count(struct exchange *x)
{
    struct name name;
    if (!query_read_counter(x, &name)) return;
    const struct bytes counter = name.len > 0 ? name_view(&name) : bytes_of_text(name_default);
    struct read_result reading;
    if (!exchange_permits(x, counter) || !exchange_admit(x, true) || !exchange_read_counter(x, counter, &reading))
        return;
    buffer_text(&x->answer->body, "{\"count\":");
    buffer_decimal(&x->answer->body, reading.exists ? reading.value : 0);
    buffer_u8(&x->answer->body, '}');
}
