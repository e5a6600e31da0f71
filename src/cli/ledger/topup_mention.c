/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/topup_mention.h"

#include <stdio.h>

struct member_name {
    char text[32];
};

static struct member_name name_member(size_t number, const char *suffix)
{
    struct member_name name;
    snprintf(name.text, sizeof name.text, "topup_%zu%s", number, suffix);
    return name;
}

bool topup_mentions_collect(const json_t *detail, json_t *left)
{
    json_t *amount;
    for (size_t number = 1; (amount = json_object_get(detail, name_member(number, "_left").text)); number++) {
        const char *id = json_string_value(json_object_get(detail, name_member(number, "").text));
        if (id && json_is_string(amount) && !json_object_get(left, id) && json_object_set(left, id, amount) != 0)
            return false;
    }
    return true;
}

bool topup_mentions_are_complete(const json_t *detail)
{
    return json_object_get(detail, "topups_listed") != NULL;
}

bool topup_mentions_write(json_t *detail, json_t *left, bool is_complete)
{
    size_t number = 0;
    for (void *at = json_object_iter(left); at; at = json_object_iter_next(left, at)) {
        json_t *amount = json_object_iter_value(at);
        if (is_complete && strcmp(json_string_value(amount), "0") == 0) continue;
        number++;
        if (json_object_set_new(detail, name_member(number, "").text, json_string(json_object_iter_key(at))) != 0 ||
            json_object_set(detail, name_member(number, "_left").text, amount) != 0)
            return false;
    }
    return !is_complete || json_object_set_new(detail, "topups_listed", json_string("all")) == 0;
}
