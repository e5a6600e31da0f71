/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/oracle_save.h"

#include "journal/state.h"
#include "sim/world/world.h"

void oracle_save_request(struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    if (!m->up || m->paused || m->is_diskless) return;
    const struct segment_info *active = journal_active(m->journal);
    const bool is_empty = active->bytes == SEGMENT_HEADER_BYTES; /* a rotation reuses such a segment */
    const uint64_t ticket = SAVE_TICKET_FIRST + active->number - is_empty;
    sim_event(s, node,
              &(struct event){ .kind = EVENT_ADMIN_REQUEST, .as.admin = { .kind = ADMIN_SNAPSHOT, .ticket = ticket } });
}

void oracle_save_ended(struct sim *s, uint32_t node, uint64_t ticket, enum admin_result result)
{
    if (result != ADMIN_RESULT_DONE) return;
    s->tally->checks[CHECK_SAVED]++;
    for (uint64_t segment = ticket - SAVE_TICKET_FIRST; segment > 0; segment--) {
        char name[STORAGE_NAME_MAX];
        name_of(NAME_SEGMENT, segment, name);
        if (disk_has(sim_disk(s, node), name)) oracle_fail(s, node, "SAVED", "%s remains after SAVE", name);
    }
}
