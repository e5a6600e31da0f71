/* SPDX-License-Identifier: Apache-2.0 */
#include "http/limit_json.h"

#include "http/json.h"

#include <inttypes.h>

void limit_write(struct buffer *out, const struct limit_item *item)
{
    const struct limit_unit *unit = limit_unit_of(item->request.window_ms);
    json_write_name(out, item->key.name);
    buffer_printf(out, ",\"window\":\"%" PRId64 "%s\",\"used\":%" PRId64, item->request.window_ms / unit->ms,
                  unit->symbol, item->result.used);
    if (item->request.limit == 0) return; /* a legacy bucket does not record it */
    buffer_printf(out, ",\"limit\":%" PRId64 ",\"remaining\":%" PRId64 ",\"reset_ms\":%" PRId64, item->request.limit,
                  item->result.remaining, item->result.reset_ms);
}

static void write_grouped(struct buffer *out, int64_t number)
{
    if (number >= 1000) write_grouped(out, number / 1000);
    buffer_printf(out, number >= 1000 ? ",%03d" : "%d", (int)(number % 1000));
}

/* Rounded up to at most two units, as in " 3 h" or " 2 min 5 s". */
static void write_wait(struct buffer *out, int64_t ms)
{
    static const int64_t units_ms[] = { 86400000, 3600000, 60000, 1000 };
    static const char *const symbols[] = { "d", "h", "min", "s" };
    size_t last = 1;
    while (last < 3 && ms < units_ms[last - 1]) last++;
    ms += units_ms[last] - 1;
    for (size_t i = 0; i <= last; ms %= units_ms[i++]) {
        if (ms >= units_ms[i]) buffer_printf(out, " %" PRId64 " %s", ms / units_ms[i], symbols[i]);
    }
}

/* As in "1,000 of 1,000 a day, free again in 3 h" or "2 of 5 in 15 minutes". */
static void write_summary(struct buffer *out, const struct limit_item *item)
{
    const struct limit_request *r = &item->request;
    const struct limit_unit *unit = limit_unit_of(r->window_ms);
    write_grouped(out, item->result.used);
    buffer_text(out, r->limit > 0 ? " of " : " of an unknown limit");
    if (r->limit > 0) write_grouped(out, r->limit);
    if (r->window_ms == unit->ms)
        buffer_printf(out, " %s %s", strcmp(unit->word, "hour") == 0 ? "an" : "a", unit->word);
    else
        buffer_printf(out, " in %" PRId64 " %ss", r->window_ms / unit->ms, unit->word);
    if (r->limit == 0 || item->result.remaining > 0) return;
    buffer_text(out, ", free again in");
    write_wait(out, item->result.reset_ms);
}

enum err limits_write_usage(struct command_context *c, struct buffer *out, struct key key)
{
    struct limit_batch batch;
    const enum err err = command_limit_describe(c, key, &batch);
    if (err != ERR_OK) return err == ERR_WRONG_TYPE || err == ERR_WINDOWS ? ERR_OK : err;
    buffer_text(out, ",\"limits\":[");
    for (uint32_t i = 0; i < batch.count; i++) {
        buffer_text(out, i > 0 ? ",{" : "{");
        limit_write(out, &batch.items[i]);
        buffer_text(out, ",\"summary\":\"");
        write_summary(out, &batch.items[i]);
        buffer_text(out, "\"}");
    }
    buffer_u8(out, ']');
    return ERR_OK;
}
