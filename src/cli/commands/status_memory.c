/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/commands/status_memory.h"

static double mebibytes(const json_t *memory, const char *field)
{
    return json_number_value(json_object_get(memory, field)) / (1 << 20);
}

static void put_row(struct sheet *sheet, const char *title, double size_mib, double limit_mib, const char *setting)
{
    sheet_cell(sheet, bytes_of_text(title), COLOUR_NONE);
    sheet_printf(sheet, COLOUR_NONE, "%.1f MiB", size_mib);
    if (limit_mib > 0)
        sheet_printf(sheet, COLOUR_NONE, "%.0f %% of %s", 100 * size_mib / limit_mib, setting);
    else
        sheet_printf(sheet, COLOUR_NONE, "-");
}

void status_memory_show(struct output *out, const json_t *cluster)
{
    const json_t *memory = json_object_get(cluster, "memory");
    if (!json_is_object(memory)) return;
    const double limit = mebibytes(memory, "limit_bytes");
    const double meters = mebibytes(memory, "meter_minutes_bytes") + mebibytes(memory, "meter_hours_bytes") +
                          mebibytes(memory, "meter_days_bytes") + mebibytes(memory, "meter_ids_bytes");
    struct sheet sheet = { .titles = { "IN MEMORY", "ESTIMATED SIZE", "SHARE" } };
    put_row(&sheet, "ended requests", mebibytes(memory, "ended_requests_bytes"), limit, "--max-memory");
    put_row(&sheet, "meters", meters, limit, "--max-memory");
    put_row(&sheet, "tombstones", mebibytes(memory, "tombstones_bytes"), limit, "--max-memory");
    put_row(&sheet, "other keys", mebibytes(memory, "other_bytes"), limit, "--max-memory");
    put_row(&sheet, "ids", mebibytes(memory, "ids_bytes"), mebibytes(memory, "ids_limit_bytes"), "--id-memory");
    buffer_text(&out->text, "\n");
    sheet_end(&sheet, out);
}
