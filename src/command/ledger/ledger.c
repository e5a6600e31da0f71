/* SPDX-License-Identifier: Apache-2.0 */
#include "command/ledger/ledger.h"

#include "command/admin.h"
#include "command/atomic.h"
#include "command/audit.h"

void ledger_read_status(const struct service *service, struct ledger_status *ret_status)
{
    struct command_context c = { .service = service };
    const struct queue_size size = queue_read_size(&c);
    *ret_status = (struct ledger_status){ .settings = ledger_settings_read(&c),
                                          .consumer = ledger_consumer_read(&c),
                                          .waiting = size.rows,
                                          .waiting_max = size.rows_max,
                                          .oldest_ms = queue_read_oldest_ms(&c),
                                          .now_ms = (int64_t)keyspace_clock_ms(service->keyspace) };
}

static enum err ignore_limits(void *context, struct write_limits limits)
{
    (void)context;
    (void)limits;
    return ERR_OK;
}

/* An operator must be able to change the settings at the memory limit. */
static enum err begin_section(struct command_context *c)
{
    return command_atomic_begin(c, ledger_settings_lock(c), ignore_limits, NULL);
}

enum err ledger_configure(struct command_context *c, bool is_enabled, const enum ledger_when_full *when_full)
{
    struct keyspace *k = c->service->keyspace;
    enum err err = begin_section(c);
    if (err != ERR_OK) return err;
    struct ledger_settings s = ledger_settings_read(c);
    if (is_enabled) keyspace_use_packed_steps(k); /* the ledger's keys need format version 7 too */
    if (is_enabled && !s.is_enabled) s.enabled_ms = (int64_t)keyspace_clock_ms(k);
    if (s.since_ms == 0) s.since_ms = s.enabled_ms;
    if (when_full) s.when_full = *when_full;
    s.is_enabled = is_enabled;
    if (s.since_ms > 0) err = ledger_settings_write(c, &s);
    command_atomic_end(c);
    return err;
}

enum err ledger_read(struct command_context *c, uint32_t limit, ledger_visitor *visit, void *context)
{
    REQUIRE(limit <= LEDGER_PAGE_ROWS_MAX);
    if (!command_authorize(c, RIGHT_READ_ALL)) return ERR_DENIED;
    (void)ledger_settings_read(c); /* the reply may show them, so it waits for their commit */
    return queue_visit(c, limit, visit, context);
}

static bool has_name(const struct ledger_consumer *consumer, struct bytes name)
{
    return bytes_equal(bytes_of(consumer->name, consumer->len), name);
}

/* A ledger that was never enabled stores nothing, since its keys need format version 7. */
static enum err claim(struct command_context *c, const struct ledger_ack *ack)
{
    struct ledger_consumer stored = ledger_consumer_read(c);
    if (has_name(&stored, ack->consumer) || ledger_settings_read(c).since_ms == 0) return ERR_OK;
    enum err err = begin_section(c);
    if (err != ERR_OK) return err;
    stored = ledger_consumer_read(c);
    const bool is_new = !has_name(&stored, ack->consumer);
    if (is_new) err = stored.len > 0 && !ack->replaces ? ERR_EXISTS : ledger_consumer_write(c, ack->consumer);
    command_atomic_end(c);
    const struct bytes words[] = { bytes_of_text("new ledger consumer"), ack->consumer };
    if (is_new && err == ERR_OK) command_audit(c, AUDIT_ADMIN_COMMAND, words, 2);
    return err;
}

/* Another consumer may have taken over since the claim, so the section checks the name again. */
static enum err raise_checkpoint(struct command_context *c, const struct ledger_ack *ack)
{
    if (ack->checkpoint == 0 || ledger_settings_read(c).since_ms == 0) return ERR_OK;
    enum err err = begin_section(c);
    if (err != ERR_OK) return err;
    const struct ledger_consumer consumer = ledger_consumer_read(c);
    if (!has_name(&consumer, ack->consumer)) err = ERR_EXISTS;
    if (err == ERR_OK && ack->checkpoint > ledger_checkpoint_read(c)) err = ledger_checkpoint_write(c, ack->checkpoint);
    command_atomic_end(c);
    return err;
}

/* The checkpoint is written first, so that no commit removes rows without it. */
enum err ledger_acknowledge(struct command_context *c, struct ledger_ack *ack)
{
    REQUIRE(ack->consumer.len > 0 && ack->consumer.len <= CONSUMER_BYTES_MAX);
    ack->acknowledged = 0;
    enum err err = c->is_unrestricted ? claim(c, ack) : ERR_DENIED;
    if (err == ERR_OK) err = raise_checkpoint(c, ack);
    return err == ERR_OK ? queue_remove(c, ack->keys, ack->count, &ack->acknowledged) : err;
}

enum err ledger_discard_begin(struct command_context *c, struct flush *flush)
{
    flush->takes_reserved = true;
    if (ledger_settings_read(c).is_enabled) return ERR_EXISTS;
    const struct bytes words[] = { bytes_of_text("discard the ledger") };
    command_audit(c, AUDIT_ADMIN_COMMAND, words, 1);
    return command_flush_begin(c, flush);
}
