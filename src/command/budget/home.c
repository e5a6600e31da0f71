/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/home.h"

#include "command/reserved.h"

#include <stdio.h>

static struct region_table *regions_of(const struct budget_run *r)
{
    return r->context->service->regions;
}

/* --- Checkpoints. The field is the region's ID, and the value is the number, a space and the vector. --- */

static struct key_ref checkpoints_key(const struct budget_run *r)
{
    return unflushed_key(r->context, RESERVED_KEY("checkpoints"));
}

/* *ret_vector is a view of *room. */
static int64_t read_checkpoint(struct budget_run *r, uint64_t region, struct buffer *room, struct bytes *ret_vector)
{
    uint8_t field[sizeof region];
    int64_t number = 0;
    little_endian_store(field, region, sizeof field);
    *ret_vector = bytes_of(NULL, 0);
    if (r->err == ERR_OK)
        (void)run_note(
            r, reserved_read_field(r->context, checkpoints_key(r), bytes_of(field, sizeof field), room, ret_vector));
    return word_take_integer(ret_vector, &number) ? number : 0;
}

struct checkpoint_ref checkpoint_latest(struct budget_run *r, uint64_t region)
{
    struct bytes vector;
    return (struct checkpoint_ref){ region, read_checkpoint(r, region, &r->text, &vector) };
}

void checkpoint_advance(struct budget_run *r)
{
    const uint64_t region = region_table_own_id(regions_of(r));
    uint8_t field[sizeof region];
    struct buffer value = { 0 };
    struct bytes earlier;
    REQUIRE(r->call->level == CONSISTENCY_STRICT && r->has_all_locks);
    little_endian_store(field, region, sizeof field);
    word_add_integer(&value, read_checkpoint(r, region, &r->text, &earlier) + 1);
    buffer_u8(&value, ' ');
    region_table_write_vector(regions_of(r), earlier, &value);
    if (run_note(r, buffer_end(&value)))
        (void)run_note(r, reserved_write_field(r->context, checkpoints_key(r), bytes_of(field, sizeof field),
                                               buffer_view(&value), 0));
    buffer_release(&value);
}

bool checkpoint_is_held(struct budget_run *r, struct checkpoint_ref checkpoint)
{
    struct bytes vector;
    return checkpoint.number == 0 || (read_checkpoint(r, checkpoint.region, &r->text, &vector) >= checkpoint.number &&
                                      region_table_holds_vector(regions_of(r), vector));
}

/* --- Homes. The value is "REGION NUMBER [SOURCE] NAME". The name is only for messages. --- */

struct home home_read(struct budget_run *r, struct bytes budget)
{
    struct field field = FIELD("home");
    struct home home = { 0 };
    int64_t id, source = 0;
    (void)run_read_fields(r, run_key(r, budget, PART_SUMS), &field, 1, &r->text);
    if (!word_take_integer(&field.text, &id) || !word_take_integer(&field.text, &home.checkpoint.number) ||
        (home.checkpoint.number != 0 && !word_take_integer(&field.text, &source)))
        return (struct home){ 0 };
    home.checkpoint.region = (uint64_t)source;
    home.region = region_table_find(regions_of(r), (uint64_t)id);
    if (home.region.name[0] == '\0' && field.text.len > 0)
        memcpy(home.region.name, field.text.ptr, lesser(field.text.len, REGION_BYTES - 1));
    return home;
}

void home_write(struct budget_run *r, struct bytes budget, const struct home *home)
{
    struct buffer *text = run_text(r);
    word_add_integer(text, (int64_t)home->region.id);
    word_add_integer(text, home->checkpoint.number);
    if (home->checkpoint.number != 0) word_add_integer(text, (int64_t)home->checkpoint.region);
    if (home->region.name[0] != '\0') word_add(text, bytes_of_text(home->region.name));
    run_write_field(r, run_key(r, budget, PART_SUMS), bytes_of_text("home"), 0);
}

static void refuse_foreign(struct budget_run *r, struct bytes budget, const struct region *home)
{
    if (r->err != ERR_OK) return;
    snprintf(r->call->home, sizeof r->call->home, "%s", home->name);
    (void)run_refuse(r, REFUSAL_WRONG_REGION,
                     "the home of the budget %.*s is the region %s; send its steps there, or move it here with quipu "
                     "budget take-over",
                     SHOWN(budget, 245), home->name[0] != '\0' ? home->name : "without a name");
}

bool home_require(struct budget_run *r, struct bytes budget)
{
    const struct home home = home_read(r, budget);
    if (home.region.state == REGION_OTHER) refuse_foreign(r, budget, &home.region);
    if (home.region.state == REGION_OWN && r->call->level == CONSISTENCY_STRICT &&
        !checkpoint_is_held(r, home.checkpoint))
        (void)run_refuse(
            r, REFUSAL_INCOMPLETE,
            "the budget %.*s is moving to this region, and this node has not received all of it; retry, or "
            "if its former home is lost, run quipu budget take-over --force",
            SHOWN(budget, 245));
    return home.region.state < REGION_OTHER;
}

void home_claim(struct budget_run *r, struct bytes budget)
{
    if (r->err != ERR_OK || !r->has_written) return;
    struct region_table *regions = regions_of(r);
    home_write(r, budget, &(struct home){ .region = region_table_find(regions, region_table_own_id(regions)) });
}
