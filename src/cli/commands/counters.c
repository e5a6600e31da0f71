/* SPDX-License-Identifier: Apache-2.0 */
/* The subcommands for single counters and fields: get, incr, set, del, del-hash. With --types, an amount that has a
 * fraction, or a counter that turns out to have one, they use /v1/keys, where values are strings. */
#include "cli/ask.h"
#include "cli/dispatch.h"
#include "cli/key_shown.h"
#include "config/spelling.h"
#include "http/fault.h"
#include "http/json.h"
#include "node/budgets.h"
#include "os/entropy.h"
#include "os/text.h"

#include <inttypes.h>
#include <string.h>

#define NAME_SHOWN_BYTES 256 /* in a message */
#define NOT_INTEGER (-1)     /* in place of an exit status: the value is a decimal or a string; nothing was printed */

struct ttl_option {
    bool is_given;
    int64_t ms;
};

/* The kind of object that the arguments name. */
static const char *noun_of(const struct options *o)
{
    if (o->types) return o->hash ? "member" : "key";
    if (o->hash) return "field";
    return strcmp(o->subcommand, "del-hash") == 0 ? "hash" : "counter";
}

/* A GET of the counter, hash or field, with `suffix` after its path. */
static struct question question_about(const struct options *o, const char *name, const char *suffix)
{
    const char *route = strcmp(noun_of(o), "counter") == 0 ? "/v1/counters/" : "/v1/hashes/";
    return (struct question){ .path = o->types ? "/v1/keys/" : route,
                              .parent = o->hash,
                              .infix = o->types ? "/members/" : "/fields/",
                              .name = name,
                              .suffix = suffix,
                              .key = o->hash ? o->hash : name,
                              .db = o->db,
                              .type_hint = o->types ? NULL : TYPES_HINT };
}

static void show_missing(const struct options *o, struct output *out, const char *name)
{
    char shown[NAME_SHOWN_BYTES];
    text_show(bytes_of_text(name), shown, sizeof shown);
    output_error(out, "no %s \"%s\"", noun_of(o), shown);
}

/* After NOT_INTEGER: selects /v1/keys, if the counter or field holds a decimal. False after a message. */
static bool switch_to_decimal(struct options *o, const struct output *out, struct client_link *link, const char *name)
{
    o->types = DATA_TYPES_ALL;
    struct question q = question_about(o, name, "");
    q.link = link;
    json_t *key = ask(o, out, &q);
    const char *value = ask_text(key, "value");
    const bool is_decimal = value && value_of_bytes(bytes_of_text(value)).form == VALUE_DECIMAL;
    if (key && !is_decimal) output_error(out, "the value is a string, not a number; " TYPES_HINT);
    json_decref(key);
    return is_decimal;
}

/* Shows a key or a member from /v1/keys, or else a counter. With a NULL sheet, prints only the value. */
static int show_value(const struct options *o, struct output *out, struct sheet *sheet, const json_t *object)
{
    struct key_shown key = { 0 };
    char digits[INT128_TEXT_BYTES];
    int64_t value = 0;
    const bool is_valid = o->types ? key_shown_read(object, &key)
                                   : ask_integer(object, "value", &value) &&
                                         (!sheet || ask_bytes(object, "name", key.name_room, &key.name));
    if (!o->types) key.value = bytes_of_text(int128_text(value, digits));
    if (is_valid && o->json) {
        output_json(out, object);
    } else if (is_valid && sheet) {
        key_shown_add(&key, sheet);
    } else if (is_valid) {
        output_shown(out, key.value);
        buffer_u8(&out->text, '\n');
    }
    key_shown_release(&key);
    return is_valid ? EXIT_OK : ask_report_unexpected(out, &o->node);
}

/* A collection that is the only argument is shown with all its members. */
static int show_read(const struct options *o, struct output *out, const char *name, struct sheet *sheet, json_t *object)
{
    const char *type_name = o->types ? ask_text(object, "type") : NULL;
    enum data_type type;
    if (type_name && data_type_parse(bytes_of_text(type_name), &type) && !data_types_have(o->types, type)) {
        output_error(out, "the key has the type %s, which is not among --types", type_name);
        return EXIT_FAILED;
    }
    if (!sheet && json_object_get(object, "members")) {
        struct options members = *o;
        members.hash = name;
        members.words_count = 0;
        return subcommand_list(&members, out);
    }
    (void)json_object_del(object, "members"); /* these fail only if the member is absent */
    (void)json_object_del(object, "cursor");
    return show_value(o, out, sheet, object);
}

/* With a NULL sheet, prints only the value. */
static int get_one(const struct options *o, struct output *out, struct client_link *link, const char *name,
                   struct sheet *sheet)
{
    bool missing = false, not_integer = false;
    struct question q = question_about(o, name, o->types && !o->hash ? "?limit=1" : "");
    q.not_integer = o->types ? NULL : &not_integer;
    q.missing = &missing;
    q.link = link;
    json_t *counter = ask(o, out, &q);
    if (missing) show_missing(o, out, name);
    const int status = counter ? show_read(o, out, name, sheet, counter) : EXIT_FAILED;
    json_decref(counter);
    return not_integer ? NOT_INTEGER : status;
}

int subcommand_get(const struct options *o, struct output *out)
{
    for (int i = 0; i < o->words_count; i++) {
        if (!name_is_valid(out, o->words[i])) return EXIT_USAGE;
    }
    bool is_single = o->words_count == 1;
    int status = EXIT_OK;
    struct sheet sheet = { .titles = { "NAME", "VALUE", o->types && !o->hash ? "TYPE" : NULL } };
    struct client_link link = { 0 };
    for (int i = 0; i < o->words_count; i++) {
        struct options own = *o;
        const char *name = o->words[i];
        struct sheet *rows = is_single ? NULL : &sheet;
        int one = get_one(&own, out, &link, name, rows);
        if (one == NOT_INTEGER)
            one = switch_to_decimal(&own, out, &link, name) ? get_one(&own, out, &link, name, rows) : EXIT_FAILED;
        if (one != EXIT_OK) status = one;
    }
    client_link_close(&link);
    if (!is_single) sheet_end(&sheet, out);
    return status;
}

/* Without --types, N is an integer, or a decimal, which turns it on. False after a message. */
static bool read_amount(struct options *o, const struct output *out, const char *word, const char *advice,
                        struct decimal_text *room, struct bytes *ret_amount)
{
    int64_t integer;
    decimal number;
    *ret_amount = bytes_of_text(word);
    if (o->types || bytes_to_int64(*ret_amount, &integer) == ERR_OK) return true;
    if (strchr(word, '.') && decimal_parse(*ret_amount, &number) == ERR_OK) {
        *ret_amount = decimal_format(number, room);
        o->types = DATA_TYPES_ALL;
        return true;
    }
    return output_error(out, "N: \"%s\" is invalid; allowed: a signed 64-bit integer, or a decimal such as 0.25%s",
                        text_brief(word).text, advice);
}

/* The request body for an amount that read_amount has accepted. NULL after a message. */
static json_t *body_of(const struct options *o, const struct output *out, const char *member, struct bytes amount,
                       struct ttl_option ttl)
{
    struct buffer text = { 0 };
    buffer_u8(&text, '{');
    if (o->types)
        json_write_member(&text, member, amount);
    else
        buffer_printf(&text, "\"%s\":%.*s", member, (int)amount.len, (const char *)amount.ptr);
    if (o->types && o->hash)
        buffer_printf(&text, ",\"type\":\"%s\"", data_type_name(o->types == 1U << DATA_ZSET ? DATA_ZSET : DATA_HASH));
    if (ttl.is_given) buffer_printf(&text, ",\"ttl_ms\":%" PRId64, ttl.ms);
    buffer_u8(&text, '}');
    json_t *body = text.failed ? NULL : json_loadb((const char *)text.ptr, text.len, 0, NULL);
    if (!body) output_error(out, "%s", err_text(ERR_NOMEM));
    buffer_release(&text);
    return body;
}

/* Reads --ttl, or else `word`; either may be NULL. The option needs a unit, because Redis's TTLs are in seconds and the
 * argument's in milliseconds. False after a message. */
static bool read_ttl(const struct options *o, const struct output *out, const char *word, struct ttl_option *ret_ttl)
{
    const char *text = o->ttl ? o->ttl : word;
    *ret_ttl = (struct ttl_option){ .is_given = text != NULL };
    if (!text) return true;
    if (o->ttl && word) return output_error(out, "give either --ttl or the TTL argument, not both");
    if (o->ttl && bytes_to_int64(bytes_of_text(text), &ret_ttl->ms) == ERR_OK)
        return output_error(out, "--ttl: \"%s\" needs a unit, as in 60s or 500ms", text_brief(text).text);
    if (spelling_duration(bytes_of_text(text), &ret_ttl->ms) != ERR_OK)
        return output_refuse(out, o->ttl ? "--ttl" : "TTL", text, "a duration such as 500ms, 60s or 7d");
    return true;
}

/* Sends a write, and shows the new value. */
static int change_one(const struct options *o, struct output *out, struct question q)
{
    bool not_integer = false;
    q.not_integer = o->types || strcmp(q.method, "PUT") == 0 ? NULL : &not_integer; /* PUT replaces any value */
    json_t *counter = ask(o, out, &q);
    const int status = counter ? show_value(o, out, NULL, counter) : EXIT_FAILED;
    json_decref(counter);
    return not_integer ? NOT_INTEGER : status;
}

/* After a retry the increment must not be resent as a decimal: an earlier attempt may have counted under this id. */
static int show_result(const struct options *o, struct output *out, json_t *response, bool is_retry)
{
    const json_t *result = o->types ? response : json_array_get(json_object_get(response, "results"), 0);
    if (!o->types && !is_retry && ask_text_is(result, "error", fault_title(FAULT_NOT_INTEGER))) return NOT_INTEGER;
    if (ask_text(result, "error")) {
        output_error(out, "%s", ask_text(result, "error"));
        return EXIT_FAILED;
    }
    if (json_is_true(json_object_get(result, "replayed"))) output_error(out, "already counted");
    return show_value(o, out, NULL, result);
}

/* An integer goes in a batch of one: 0.2.0 refuses its "id", but would ignore an Idempotency-Key header and count each
 * retry. NULL sets *ret_error. */
static json_t *with_id(const struct options *o, json_t *plain, const char *id, json_error_t *ret_error)
{
    json_t *item = o->types ? json_pack_ex(ret_error, 0, "{s:s}", "id", id)
                            : json_pack_ex(ret_error, 0, "{s:s,s:s}", "name", o->words[0], "id", id);
    if (!item) return NULL;
    if (json_object_update(item, plain) == 0) return o->types ? item : json_pack_ex(ret_error, 0, "[o]", item);
    json_decref(item);
    snprintf(ret_error->text, sizeof ret_error->text, "%s", err_text(ERR_NOMEM));
    return NULL;
}

/* A generated id is dropped only if the first attempt is refused, since nothing can have been applied then. */
static int incr_with_id(const struct options *o, struct output *out, struct question request, json_t *plain)
{
    char generated[33];
    snprintf(generated, sizeof generated, "%016" PRIx64 "%016" PRIx64, entropy_u64(), entropy_u64());
    const char *id = o->id ? o->id : generated;
    json_error_t error;
    json_t *body = with_id(o, plain, id, &error);
    if (!body && !o->id) return change_one(o, out, request);
    if (!body) {
        output_error(out, "--id: cannot encode the name and the id: %s", error.text);
        return EXIT_FAILED;
    }
    char id_shown[NAME_SHOWN_BYTES];
    text_show(bytes_of_text(id), id_shown, sizeof id_shown);
    bool refused = false;
    struct options asked = *o;
    struct question q = request;
    if (!o->types) {
        q.path = "/v1/increments";
        q.name = q.suffix = q.type_hint = NULL;
    }
    q.body = body;
    q.refused = o->id ? NULL : &refused;
    json_t *response = ask(o, out, &q);
    const bool is_retry = !response;
    q.refused = NULL;
    if (is_retry && !refused) response = ask_other_nodes(o, out, q, id_shown, &asked.node);
    json_decref(body);
    if (!response) return refused ? change_one(o, out, request) : EXIT_FAILED;
    const int status = show_result(&asked, out, response, is_retry);
    json_decref(response);
    return status;
}

static int incr_by(const struct options *o, struct output *out, struct bytes delta, struct ttl_option ttl)
{
    json_t *body = body_of(o, out, "delta", delta, ttl);
    if (!body) return EXIT_FAILED;
    struct question q = question_about(o, o->words[0], "/increment");
    q.method = "POST";
    q.body = body;
    q.indeterminate_hint = "the increment may or may not have been applied";
    /* The first id rules out a downgrade, so none is generated unless there is another node to try. */
    const bool has_id = o->id || (o->nodes_count > 1 && !o->hash);
    const int status = has_id ? incr_with_id(o, out, q, body) : change_one(o, out, q);
    json_decref(body);
    return status;
}

int subcommand_incr(const struct options *given, struct output *out)
{
    struct options o = *given;
    struct decimal_text room;
    struct bytes delta;
    struct ttl_option ttl;
    if (!name_is_valid(out, o.words[0]) || !read_ttl(&o, out, NULL, &ttl)) return EXIT_USAGE;
    if (!read_amount(&o, out, o.words_count > 1 ? o.words[1] : "1", "", &room, &delta)) return EXIT_USAGE;
    if (o.id && o.hash) return output_usage_error(out, "--id cannot be combined with --hash");
    if (o.id && !id_is_valid(bytes_of_text(o.id))) {
        output_error(out, "--id is %zu bytes long; allowed: 1 to %d", strlen(o.id), ID_BYTES_MAX);
        return EXIT_FAILED;
    }
    const int status = incr_by(&o, out, delta, ttl);
    if (status != NOT_INTEGER) return status;
    return switch_to_decimal(&o, out, NULL, o.words[0]) ? incr_by(&o, out, delta, ttl) : EXIT_FAILED;
}

int subcommand_set(const struct options *given, struct output *out)
{
    struct options o = *given;
    struct decimal_text room;
    struct bytes value;
    struct ttl_option ttl;
    if (!name_is_valid(out, o.words[0])) return EXIT_USAGE;
    if (!read_amount(&o, out, o.words[1], "; for text, pass --types string", &room, &value)) return EXIT_USAGE;
    if (!read_ttl(&o, out, o.words[2], &ttl)) return EXIT_USAGE;
    json_t *body = body_of(&o, out, "value", value, ttl);
    if (!body) return EXIT_FAILED;
    struct question q = question_about(&o, o.words[0], "");
    q.method = "PUT";
    q.body = body;
    q.indeterminate_hint = "the value may or may not have been set";
    const int status = change_one(&o, out, q);
    json_decref(body);
    return status;
}

/* Sends the deletion with a precondition that never holds. The node first checks whether a budget owns the key. */
static bool is_unguarded(const struct options *o, const struct output *out, const char *name)
{
    bool passes = false;
    struct question q = question_about(o, name, "");
    q.method = "DELETE";
    q.if_match = "\"never\"";
    q.missing = q.unmet = &passes;
    return !budget_key_is_possible(bytes_of_text(name)) || ask_done(o, out, &q) || passes;
}

/* Reads the key by the route that would delete it, which checks its type, the permission and its shard. */
static bool can_delete(const struct options *o, const struct output *out, struct client_link *link, const char *name)
{
    bool passes = false;
    struct question q = question_about(o, name, strcmp(noun_of(o), "counter") == 0 ? "" : "?limit=1");
    q.missing = q.not_integer = &passes;
    q.link = link;
    json_t *key = ask(o, out, &q);
    passes = (passes || key) && is_unguarded(o, out, name);
    char shown[NAME_SHOWN_BYTES];
    text_show(bytes_of_text(name), shown, sizeof shown);
    if (!passes) output_error(out, "cannot delete \"%s\", so nothing was deleted", shown);
    json_decref(key);
    return passes;
}

static bool can_delete_all(const struct options *o, const struct output *out)
{
    struct client_link link = { 0 };
    bool passes = true;
    for (int i = 0; passes && i < o->words_count; i++) passes = can_delete(o, out, &link, o->words[i]);
    client_link_close(&link);
    return passes;
}

int subcommand_del(const struct options *o, struct output *out)
{
    int status = EXIT_OK;
    if (o->types && o->types != DATA_TYPES_ALL) return output_usage_error(out, "--types: del takes only all");
    for (int i = 0; i < o->words_count; i++) {
        if (!name_is_valid(out, o->words[i])) return EXIT_USAGE;
    }
    if (o->words_count > 1 && !o->hash && !can_delete_all(o, out)) return EXIT_FAILED;
    for (int i = 0; i < o->words_count; i++) {
        bool missing = false;
        struct question q = question_about(o, o->words[i], "");
        q.method = "DELETE";
        q.missing = &missing;
        q.indeterminate_hint = "the deletion may or may not have been applied";
        if (!ask_done(o, out, &q)) status = EXIT_FAILED;
        if (missing) show_missing(o, out, o->words[i]);
    }
    return status;
}
