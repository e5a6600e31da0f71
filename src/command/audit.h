/* SPDX-License-Identifier: Apache-2.0 */
/* audit: client actions that the operator's log records, with the user and the client's address. Each kind has its own
 * rate limit, so that a flood of failed logins cannot hide a FLUSHALL. A new kind needs a row in
 * server/ops/audit_log.c. */
#ifndef QUIPU_COMMAND_AUDIT_H
#define QUIPU_COMMAND_AUDIT_H

#include "command/context.h"

#define AUDIT_COMMAND_BYTES_MAX 256u

enum audit_kind {
    AUDIT_LOGIN_FAILED,
    AUDIT_ADMIN_COMMAND,
    AUDIT_OUT_OF_MEMORY,
    AUDIT_IDS_FULL,
    AUDIT_METER_RESERVE,
    AUDIT_SCRIPT_ABORTED,
    AUDIT_SCRIPT_DEBUG,
    AUDIT_SCRIPT_NOTICE,
    AUDIT_SCRIPT_WARNING,
    AUDIT_UNSUPPORTED_COMMAND,
    AUDIT_NON_INTEGER,
    AUDIT_CLUSTER_CLIENT,
    AUDIT_SENTINEL_CLIENT,
    AUDIT_METER_DELETED,
    AUDIT_METER_REPLACED,
    AUDIT_METER_RENAMED,
    AUDIT_METER_TTL,
    AUDIT_METERS_FLUSHED,
    AUDIT_BUDGET_ALLOWANCE,
    AUDIT_BUDGET_DELETED,
    AUDIT_BUDGET_REPLACED,
    AUDIT_BUDGETS_HANDED_OVER,
    AUDIT_BUDGETS_TAKEN,
    AUDIT_KIND_COUNT
};

struct audit_event {
    enum audit_kind kind;
    const char *user, *address;
    struct bytes command; /* may be empty; the log escapes it */
    struct bytes key, to; /* a meter or a budget, and its new name or allowance; likewise */
    uint32_t db;          /* of the key */
};

/* Logs an event of the context's user. The words, which must hold no secrets, are joined by spaces and truncated. */
void command_audit(const struct command_context *c, enum audit_kind kind, const struct bytes *words, uint32_t count);
/* Logs what the context's user has done to a meter or a budget. `to` may be empty. */
void command_audit_key(const struct command_context *c, enum audit_kind kind, uint32_t db, struct bytes key,
                       struct bytes to);
/* claimed is NULL for an unknown name. Such a name is not logged, because it may be a misplaced password. */
void command_audit_login_failure(const struct command_context *c, const struct user *claimed);
/* A write failed. Logs the reasons that the operator must act on. */
void command_audit_refusal(const struct command_context *c, enum err err) __attribute__((cold));

#endif
