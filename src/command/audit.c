/* SPDX-License-Identifier: Apache-2.0 */
#include "command/audit.h"

static void emit(const struct command_context *c, const struct user *user, struct audit_event event)
{
    if (!c->service->ops->audit) return;
    event.user = user ? user->name : "(unknown)";
    event.address = c->peer->address;
    c->service->ops->audit(&event);
}

void command_audit(const struct command_context *c, enum audit_kind kind, const struct bytes *words, uint32_t count)
{
    uint8_t text[AUDIT_COMMAND_BYTES_MAX] = { 0 };
    size_t len = 0;
    for (uint32_t i = 0; i < count && len < sizeof text; i++) {
        if (i > 0) text[len++] = ' ';
        for (size_t at = 0; at < words[i].len && len < sizeof text; at++) text[len++] = words[i].ptr[at];
    }
    emit(c, c->user, (struct audit_event){ .kind = kind, .command = bytes_of(text, len) });
}

void command_audit_key(const struct command_context *c, enum audit_kind kind, uint32_t db, struct bytes key,
                       struct bytes to)
{
    emit(c, c->user, (struct audit_event){ .kind = kind, .key = key, .to = to, .db = db });
}

void command_audit_login_failure(const struct command_context *c, const struct user *claimed)
{
    stats_add(c->service->stats, STAT_login_failures, 1);
    emit(c, claimed, (struct audit_event){ .kind = AUDIT_LOGIN_FAILED });
}

void command_audit_refusal(const struct command_context *c, enum err err)
{
    if (err != ERR_NOMEM && err != ERR_IDS_FULL) return;
    stats_add(c->service->stats, err == ERR_NOMEM ? STAT_memory_refusals : STAT_ids_refused, 1);
    emit(c, c->user, (struct audit_event){ .kind = err == ERR_NOMEM ? AUDIT_OUT_OF_MEMORY : AUDIT_IDS_FULL });
}
