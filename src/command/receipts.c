/* SPDX-License-Identifier: Apache-2.0 */
#include "command/receipts.h"

struct receipt_filter {
    const struct command_context *caller;
    receipt_visitor *visit;
    void *context;
};

static void visit_if_readable(void *context, struct bytes key, const struct portable_receipt *receipt)
{
    const struct receipt_filter *filter = context;
    if (user_has_name(filter->caller->user, key)) filter->visit(filter->context, key, receipt);
}

enum err command_list_receipts(struct command_context *c, uint64_t *cursor, receipt_visitor *visit, void *context)
{
    struct receipt_filter filter = { c, visit, context };
    return keyspace_list_receipts(c->service->keyspace, c->db, cursor, visit_if_readable, &filter);
}

enum err command_add_receipt(struct command_context *c, struct key key, const struct portable_receipt *receipt)
{
    uint64_t commit;
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err != ERR_OK) return err;
    const struct key_ref ref = command_key_ref(c, key);
    err = keyspace_add_receipt(c->service->keyspace, &ref, receipt, &commit);
    command_depend_on(c, commit);
    if (err != ERR_OK && err != ERR_EXISTS) command_audit_refusal(c, err);
    return err;
}
