/* SPDX-License-Identifier: Apache-2.0 */
/* scanner: reads the keys in a database of Redis or a node, with read-only commands.
 *
 * One connection requests each page of keys, values and TTLs while the previous page is processed. A second connection
 * asks the follow-up questions about keys that are not strings. Redis is asked only for the start of each string, so
 * that it never has to buffer a large value that is not copied.
 *
 * The keys of budgets are not passed on as rows. After each database, its selected budgets are read whole. */
#ifndef QUIPU_CLI_TRANSFER_SCANNER_H
#define QUIPU_CLI_TRANSFER_SCANNER_H

#include "cli/commands/saving.h"
#include "cli/transfer/collection_reader.h"
#include "cli/transfer/whole_budget.h"

#define SKIP_REASONS_MAX 24
#define BUDGETS_BY_KEY_WARNING                                                                                         \
    "the source cannot read a budget at one moment, so a budget that had a step during the scan may be wrong; pause "  \
    "its clients, or upgrade the source"

struct skipped {
    char reason[64], example[72];
    uint64_t keys;
    bool is_unselected; /* only --types has excluded them */
    const char *advice; /* may be NULL */
};

struct scanner {
    row_consumer *consume;
    bool (*after_page)(void *context); /* may be NULL; false stops the scan */
    budget_consumer *consume_budget;
    void *context;
    const char *match;   /* a glob pattern, or NULL */
    bool reads_absolute; /* rows get expires_at_ms instead of ttl_ms */
    data_types types;
    bool rounds_floats;  /* the results of INCRBYFLOAT in Redis become decimals, not strings */
    bool reads_receipts; /* of a node; they precede the keys, whose values must replace what loading them writes */
    bool is_quipu, may_evict, has_shards;
    struct progress progress;

    struct pipeline pages, details;
    uint32_t db;
    uint64_t keys[DATA_TYPES_COUNT], fields, with_ttl; /* that were passed on; the fields are those of hashes */
    uint64_t receipts, budgets;
    bool has_read_budgets_by_key; /* from a server without QUIPU.BUDGET DUMP, so a step may have come in between */
    enum { DUMPS_UNKNOWN, DUMPS_SUPPORTED, DUMPS_UNSUPPORTED } dumps; /* by the open server */
    struct buffer deferred; /* strings: the names of this database's budgets, or without dumps, their keys */
    struct skipped skipped[SKIP_REASONS_MAX];
    size_t skipped_count;
    struct skipped field_ttls; /* the hashes that were copied without the TTLs of their fields; no reason */
    struct skipped rounded;    /* by rounds_floats; no reason */
    enum field_ttls server_field_ttls;
    bool may_lack_field_ttls; /* a server refused HPTTL */
};

/* After scanner_close, another server can be opened; the counts add up. */
MUST_USE bool scanner_open(struct scanner *s, const struct pipeline_target *target);
/* Adds the keys of a database to the total of the progress display. */
MUST_USE bool scanner_count(struct scanner *s, uint32_t db);
MUST_USE bool scanner_run(struct scanner *s, uint32_t db);
/* Whether a key that the options select was skipped, although it still existed. */
bool scanner_has_left_out(const struct scanner *s);
/* Reports why a call failed, unless the consumer stopped the scan. */
void scanner_close(struct scanner *s, const struct output *out);

#endif
