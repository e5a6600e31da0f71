/* SPDX-License-Identifier: Apache-2.0 */
/* settings: the ledger's replicated settings, and the name and checkpoint of its consumer. */
#ifndef QUIPU_COMMAND_LEDGER_SETTINGS_H
#define QUIPU_COMMAND_LEDGER_SETTINGS_H

#include "command/context.h"

#define CONSUMER_BYTES_MAX 200u

/* The values are stored. */
enum ledger_when_full { WHEN_FULL_SUMMARIZE, WHEN_FULL_REFUSE, WHEN_FULL_COUNT };
extern const char *const ledger_when_full_names[WHEN_FULL_COUNT];

/* If the ledger was never enabled, when_full is WHEN_FULL_REFUSE and the rest is zero. */
struct ledger_settings {
    bool is_enabled;
    enum ledger_when_full when_full;
    int64_t since_ms, enabled_ms; /* the first and the latest time at which it was enabled */
};

struct ledger_consumer {
    size_t len; /* 0: there is none */
    uint8_t name[CONSUMER_BYTES_MAX];
};

/* They are integers, so reading them cannot fail. */
struct ledger_settings ledger_settings_read(struct command_context *c);
/* Without memory for the name, it reports a consumer that no client can be. */
struct ledger_consumer ledger_consumer_read(struct command_context *c);
/* 0 if there is none. */
int64_t ledger_checkpoint_read(struct command_context *c);

/* The writes need a section with this lock. */
lock_set ledger_settings_lock(const struct command_context *c);
MUST_USE enum err ledger_settings_write(struct command_context *c, const struct ledger_settings *settings);
MUST_USE enum err ledger_consumer_write(struct command_context *c, struct bytes name);
MUST_USE enum err ledger_checkpoint_write(struct command_context *c, int64_t checkpoint);

#endif
