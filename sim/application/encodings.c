/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/encodings.h"

#include "sim/application/typed.h"
#include "sim/dump.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define BITS 62u

static const char *const field_names[KEY_FIELDS] = { "x", "y", "z" };

void encode_amount(const struct client_key *key, struct change *change)
{
    const decimal number = decimal_of_quanta(change->amount * key->quanta_per_unit);
    if (change->kind == CHANGE_ADD) change_set_decimal(change, number);
    if (change->kind == CHANGE_SET) change_set_value(change, value_of_decimal(number));
}

/* Each bit has an element with a register of its own. */
static uint32_t element_of_bit(uint32_t bit)
{
    static uint32_t elements[BITS], count;
    for (uint32_t candidate = count > 0 ? elements[count - 1] : 0; count <= bit; candidate++) {
        uint32_t i = 0;
        while (i < count && element_register(elements[i]).index != element_register(candidate).index) i++;
        if (i == count) elements[count++] = candidate;
    }
    return elements[bit];
}

/* A member is named by its bit. A field's value is that name; scores tie, and are not in the order of the bits. */
static enum err add_member(struct client *c, struct request *request, const struct client_key *key, uint32_t bit,
                           bool *ret_done)
{
    if (key->type == KEY_HYPERLOGLOG) {
        const enum err err = typed_add_elements(c, request, key, (struct element_range){ element_of_bit(bit), 1 });
        *ret_done = err == ERR_OK;
        return err;
    }
    char name[TYPED_NAME_BYTES];
    snprintf(name, sizeof name, "m%u", bit % BITS);
    struct typed_command command = { .verb = key->type == KEY_SET ? VERB_ADD : VERB_ASSIGN, .member = name };
    command.quanta = (int64_t)(bit % 7) * 1024 - 3072;
    if (key->type == KEY_HASH) command.text = bytes_of_text(name);
    return typed_write(c, request, key, &command, ret_done);
}

enum err encoded_write(struct client *c, struct request *request, const struct client_key *key,
                       const struct client_command *command, bool *ret_done)
{
    const struct change *change = &command->change;
    if (key->encoding == ENCODING_MEMBERS)
        return add_member(c, request, key, (uint32_t)__builtin_ctzll((uint64_t)change->amount), ret_done);
    const struct typed_command typed = { .verb = change->kind == CHANGE_ADD   ? VERB_ADD
                                                 : change->kind == CHANGE_SET ? VERB_ASSIGN
                                                                              : VERB_REMOVE,
                                         .member = field_names[command->field],
                                         .quanta = change->amount * key->quanta_per_unit,
                                         .if_absent = change->conditions & IF_ABSENT };
    return typed_write(c, request, key, &typed, ret_done);
}

/* These return whether the key holds only what clients write. */

static bool decode_sketch(struct client *c, struct request *request, const struct client_key *key,
                          struct key_view *view)
{
    static const struct hll empty;
    struct hll rest;
    typed_read_sketch(c, request, key, &rest);
    for (uint32_t bit = 0; bit < BITS; bit++) {
        const struct hll_register r = element_register(element_of_bit(bit));
        if (rest.ranks[r.index] != r.rank) continue;
        view->values[0] |= INT64_C(1) << bit;
        rest.ranks[r.index] = 0;
    }
    return memcmp(&rest, &empty, sizeof rest) == 0;
}

static bool decode_member(const struct typed_member *m, enum key_type type, struct key_view *view)
{
    const unsigned long bit = strtoul(m->name + 1, NULL, 10);
    if (bit >= BITS || view->values[0] >> bit & 1) return false;
    view->values[0] |= INT64_C(1) << bit;
    return type != KEY_HASH || m->checksum == text_checksum(bytes_of_text(m->name));
}

static bool decode_number(const struct typed_member *m, const struct client_key *key, struct key_view *view)
{
    const uint32_t field = view->is_hash ? (uint32_t)(m->name[0] - field_names[0][0]) : 0;
    if (field >= KEY_FIELDS || !m->is_number || m->quanta % key->quanta_per_unit != 0) return false;
    view->has_field[field] = true;
    view->values[field] = m->quanta / key->quanta_per_unit;
    return true;
}

struct key_view encoded_read(struct client *c, struct request *request, const struct client_key *key)
{
    struct typed_view typed;
    typed_read(c, request, key, &typed);
    struct key_view view = { .exists = typed.exists, .expires_ms = typed.expires_ms };
    if (!typed.exists) return view;
    const bool has_members = key->encoding == ENCODING_MEMBERS;
    bool is_valid = typed.type == key->type || (!has_members && typed.type == KEY_COUNTER);
    view.is_hash = !has_members && typed.type != KEY_COUNTER;
    view.has_field[0] = has_members;
    if (is_valid && typed.type == KEY_HYPERLOGLOG) is_valid = decode_sketch(c, request, key, &view);
    for (const struct typed_member *m = typed.members; is_valid && m < typed.members + typed.count; m++)
        is_valid = has_members ? decode_member(m, typed.type, &view) : decode_number(m, key, &view);
    if (is_valid) return view;
    dump_key(c->sim, key->name);
    typed_view_print("the reply", &typed);
    oracle_fail(c->sim, request->node, "VALUE_WRITTEN", "%s holds a value that no client wrote", key->name);
}
