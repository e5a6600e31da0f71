/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/diagnostics/unsupported.h"

#include <stdio.h>

#define LOGGED_NAME_BYTES_MAX 24u

/* Other text may be a password that was pasted at a prompt. */
static bool looks_like_command(struct bytes name)
{
    if (name.len == 0 || name.len > LOGGED_NAME_BYTES_MAX) return false;
    for (size_t i = 0; i < name.len; i++) {
        const uint8_t byte = name.ptr[i], lower = byte | 0x20;
        if ((lower < 'a' || lower > 'z') && byte != '.' && byte != '_') return false;
    }
    return true;
}

void report_unsupported_command(const struct resp_session *s, struct bytes name)
{
    if (!s->context.user) return; /* a port scan must not raise the alert */
    if (!looks_like_command(name)) name = bytes_of_text("(redacted)");
    stats_add(s->service->stats, STAT_unsupported_commands, 1);
    command_audit(&s->context, AUDIT_UNSUPPORTED_COMMAND, &name, 1);
}

void report_unsupported_lua(const struct resp_session *s, const char *library, const char *name)
{
    char text[AUDIT_COMMAND_BYTES_MAX];
    if (strcmp(library, "_G") == 0)
        snprintf(text, sizeof text, "Lua %s", name);
    else
        snprintf(text, sizeof text, "Lua %s.%s", library, name);
    const struct bytes word = bytes_of_text(text);
    stats_add(s->service->stats, STAT_unsupported_commands, 1);
    command_audit(&s->context, AUDIT_UNSUPPORTED_COMMAND, &word, 1);
}

void report_missing_setting(const struct resp_session *s, const struct request *q, enum audit_kind kind)
{
    static _Atomic uint64_t logged_minute[AUDIT_KIND_COUNT];
    const uint64_t minute = keyspace_clock_ms(s->service->keyspace) / 60000;
    if (atomic_exchange(&logged_minute[kind], minute) == minute) return;
    const struct bytes words[] = { request_arg(q, 0), request_arg(q, 1), request_arg(q, q->argc - 1) };
    command_audit(&s->context, kind, words, q->argc > 2 ? 3 : 2);
}

void report_non_integer(const struct resp_session *s, const struct request *q, struct bytes key)
{
    const struct bytes words[] = { request_arg(q, 0), key };
    stats_add(s->service->stats, STAT_non_integer_values, 1);
    command_audit(&s->context, AUDIT_NON_INTEGER, words, 2);
}
