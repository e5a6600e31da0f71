/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/identity.h"

#include "cli/ledger/driver.h"
#include "os/entropy.h"

#include <stdio.h>

#define ID_BYTES 65

struct stored {
    char id[ID_BYTES];
    /* The words of the row `identity`; empty in a new database, and in one that only 0.9.0 has written. */
    char name[DATABASE_IDENTITY_BYTES], origin[DATABASE_IDENTITY_BYTES], fingerprint[INSTANCE_TEXT_BYTES];
};

static void take_word(struct bytes *text, char *ret_word, size_t cap)
{
    const struct bytes word = bytes_take_until(text, ' ');
    snprintf(ret_word, cap, "%.*s", (int)word.len, word.len > 0 ? (const char *)word.ptr : "");
}

static bool read_stored(void *context, const char *const *columns)
{
    struct stored *stored = context;
    struct bytes value = bytes_of_text(columns[1]);
    if (strcmp(columns[0], "id") == 0) {
        take_word(&value, stored->id, sizeof stored->id);
        return true;
    }
    take_word(&value, stored->name, sizeof stored->name);
    take_word(&value, stored->origin, sizeof stored->origin);
    take_word(&value, stored->fingerprint, sizeof stored->fingerprint);
    return true;
}

/* `origin` is the location with the id, which is also the name that 0.9.0 uses. */
static void choose_name(const struct instance *instance, const char *origin, const struct stored *stored,
                        char ret_name[DATABASE_IDENTITY_BYTES])
{
    const bool is_in_place = !instance->is_ambiguous && strcmp(stored->origin, origin) == 0;
    const bool is_same_storage = instance->fingerprint[0] && strcmp(stored->fingerprint, instance->fingerprint) == 0;
    if (is_in_place || is_same_storage) {
        snprintf(ret_name, DATABASE_IDENTITY_BYTES, "%s", stored->name);
    } else if (instance->is_ambiguous && stored->name[0]) { /* a copy, whose location may equal the original's */
        const struct id128 random = entropy_id();
        char suffix[33];
        id128_hex(&random, suffix);
        snprintf(ret_name, DATABASE_IDENTITY_BYTES, "%s:%s", instance->location, suffix);
    } else {
        snprintf(ret_name, DATABASE_IDENTITY_BYTES, "%s", origin);
    }
}

static bool record(struct database *d, const char *origin, const char *fingerprint)
{
    char value[2 * DATABASE_IDENTITY_BYTES + INSTANCE_TEXT_BYTES];
    snprintf(value, sizeof value, "%s %s %s", d->identity, origin, fingerprint);
    uint64_t changes = 0;
    const struct query write = { "INSERT INTO quipu_ledger_state VALUES ('identity', '', '', $1) "
                                 "ON CONFLICT (name, shard, region) DO UPDATE SET value = excluded.value",
                                 (const char *[]){ value }, 1, .changes = &changes };
    return database_query(d, &write) && (changes == 1 || driver_fail(d, "a write to quipu_ledger_state had no effect"));
}

bool identity_confirm(struct database *d)
{
    struct instance instance = { 0 };
    struct stored stored = { 0 };
    const struct query read = { "SELECT name, value FROM quipu_ledger_state WHERE name IN ('id', 'identity')",
                                .row = read_stored, .context = &stored };
    if (!d->driver->instance(d, &instance) || !database_query(d, &read)) return false;
    char origin[DATABASE_IDENTITY_BYTES], name[DATABASE_IDENTITY_BYTES];
    snprintf(origin, sizeof origin, "%s%s%s", instance.location, stored.id[0] ? ":" : "", stored.id);
    choose_name(&instance, origin, &stored, name);
    if (d->identity[0] && strcmp(d->identity, name) != 0)
        return driver_fail(d, "the connection now leads to another database, or to a copy");
    memcpy(d->identity, name, strlen(name) + 1);
    return record(d, origin, instance.next_fingerprint);
}
