/* SPDX-License-Identifier: Apache-2.0 */
/* record: one event for a meter, or a file of them. With several nodes the event has an id, and is retried on the
 * others. */
#include "cli/dispatch.h"

#include "cli/ask.h"
#include "cli/meters/record_file.h"
#include "cli/subcommand.h"
#include "command/meter/calendar.h"
#include "command/meter/meters.h"
#include "os/entropy.h"

#include <inttypes.h>

static int send_event(const struct options *o, struct output *out, const char *name, const json_t *body)
{
    const struct question q = { .method = "POST",
                                .path = "/v1/meters/",
                                .name = name,
                                .suffix = "/record",
                                .key = name,
                                .body = body,
                                .db = o->db,
                                .indeterminate_hint = "the event may or may not have been recorded" };
    struct endpoint node;
    json_t *result = ask(o, out, &q);
    if (!result) result = ask_other_nodes(o, out, q, ask_text(body, "id"), &node);
    if (!result) return EXIT_FAILED;
    const json_t *replayed = json_object_get(result, "replayed");
    const int status = json_is_boolean(replayed) ? EXIT_OK : ask_report_unexpected(out, &o->node);
    if (json_is_true(replayed)) output_error(out, "already counted");
    if (status == EXIT_OK && o->json) output_json(out, result);
    json_decref(result);
    return status;
}

static bool are_valid(const struct options *o, const struct output *out, const char *name, const char *amount,
                      const char *at)
{
    decimal number;
    struct parsed_time time;
    if (!name)
        return output_error(out, "missing argument; usage: quipu record NAME [AMOUNT], or quipu record --file FILE");
    if (!key_name_is_valid(bytes_of_text(name))) return output_refuse(out, "NAME", name, "1 to 1024 bytes");
    if (decimal_parse(bytes_of_text(amount), &number) != ERR_OK)
        return output_refuse(out, "AMOUNT", amount, AMOUNT_ALLOWED);
    if (at && !calendar_parse(bytes_of_text(at), &time)) return output_refuse(out, "--at", at, TIME_ALLOWED);
    return !o->id || id_is_valid(bytes_of_text(o->id)) || output_refuse(out, "--id", o->id, "1 to 255 bytes");
}

static int record_one(const struct options *o, struct output *out, const char *const words[2], const char *at)
{
    if (!are_valid(o, out, words[0], words[1], at)) return EXIT_USAGE;
    char generated[33];
    snprintf(generated, sizeof generated, "%016" PRIx64 "%016" PRIx64, entropy_u64(), entropy_u64());
    const char *id = o->id ? o->id : o->nodes_count > 1 ? generated : NULL;
    json_error_t error;
    json_t *body = json_pack_ex(&error, 0, "{s:s,s:s*,s:s*}", "amount", words[1], "at", at, "id", id);
    /* jansson may leave out an optional string that is not UTF-8. */
    const bool is_encoded = body && (!id || json_object_get(body, "id"));
    if (!is_encoded) output_error(out, "cannot encode the event; --id must be UTF-8");
    const int status = is_encoded ? send_event(o, out, words[0], body) : EXIT_FAILED;
    json_decref(body);
    return status;
}

int subcommand_record(const struct options *o, struct output *out)
{
    if (o->flags.file && (o->words_count > 0 || o->id))
        return output_usage_error(out, "--file takes no NAME, AMOUNT or --id; they come from the file's columns");
    if (o->flags.replace && o->flags.growing)
        return output_usage_error(out, "--replace needs a finished file, so it takes no --growing");
    const char *misplaced = options_find_given(o, !o->flags.file ? NEEDS_FILE : !o->flags.replace ? NEEDS_REPLACE : 0);
    if (misplaced) return output_usage_error(out, "%s needs %s", misplaced, o->flags.file ? "--replace" : "--file");
    if (o->flags.file) return record_file(o, out);
    const char *const words[] = { o->words[0], o->words_count > 1 ? o->words[1] : "1" };
    return record_one(o, out, words, o->flags.at);
}
