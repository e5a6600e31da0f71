/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/import_marker.h"

struct bytes import_marker_read(struct budget_run *r, struct bytes name, struct buffer *room)
{
    struct field version = FIELD("version");
    (void)run_read_fields(r, run_key(r, name, PART_SUMS), &version, 1, room);
    return version.text;
}

void import_marker_check_version(struct budget_run *r, struct bytes name, struct bytes version)
{
    if (bytes_starts_with(version, IMPORT_MARKER_PREFIX))
        (void)run_refuse(r, REFUSAL_INCOMPLETE,
                         "the budget %.*s is being imported; retry, or repeat the import if it has stopped",
                         SHOWN(name, 245));
}

void import_marker_check(struct budget_run *r, struct bytes name)
{
    struct buffer text = { 0 };
    import_marker_check_version(r, name, import_marker_read(r, name, &text));
    buffer_release(&text);
}
