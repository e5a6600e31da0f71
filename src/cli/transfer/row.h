/* SPDX-License-Identifier: Apache-2.0 */
/* row: one counter or hash field, the unit of import and export.
 *
 *   file --> row_reader --+          +--> loader --> node
 *                         +-- rows --+
 *   server --> scanner ---+          +--> row_writer --> file */
#ifndef QUIPU_CLI_TRANSFER_ROW_H
#define QUIPU_CLI_TRANSFER_ROW_H

#include "base/bytes.h"
#include "node/counters.h"

enum file_format { FILE_DETECT, FILE_JSONL, FILE_CSV, FILE_TSV };

struct row {
    struct bytes name, field;
    int64_t value;
    int64_t expires_at_ms, ttl_ms; /* 0: not given; at most one is */
    uint64_t line;                 /* the line where the row ends, or its item number; 0 for a row from a server */
    uint32_t db;
    bool has_db, is_field;
    bool is_item;     /* from a file that is counted in JSON objects, not lines */
    bool starts_hash; /* the first field of a complete hash */
};

static inline const char *row_unit(bool is_item)
{
    return is_item ? "item" : "line";
}

/* The row is valid during the call. False stops the producer; the consumer reports the reason. */
typedef bool row_consumer(void *context, const struct row *row);

#endif
