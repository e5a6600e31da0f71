/* SPDX-License-Identifier: Apache-2.0 */
/* row: one key, or one member of a key, the unit of import and export.
 *
 *   file --> key_reader --+          +--> loader --> node
 *                         +-- rows --+
 *   server --> scanner ---+          +--> row_writer --> file */
#ifndef QUIPU_CLI_TRANSFER_ROW_H
#define QUIPU_CLI_TRANSFER_ROW_H

#include "cli/table/table.h"
#include "command/bucket_text.h"
#include "command/data_type.h"

/* As a row's encoding in CSV: also a number or a date may start with a guard (table/csv_text.h). In other rows, only a
 * formula does, since exports of release 0.9.0 have a key such as '007 as it is. */
#define ROW_GUARDED "apostrophe"
#define ROW_SET_ADVICE "to replace it, pass --set"

struct row {
    enum data_type type;
    struct bytes name, field; /* the field is that of a hash, the member of a set, or a meter's bucket or ids */
    int64_t value;
    struct bytes text;             /* the value if it is not an integer; of a HyperLogLog, its string in Redis */
    struct bytes event_id;         /* unless empty, a meter's bucket is added, as an event with this id */
    int64_t expires_at_ms, ttl_ms; /* 0: not given; at most one is */
    uint64_t line;                 /* the line where the row ends, or its item number; 0 for a row from a server */
    uint32_t db;
    bool has_db, has_text;
    bool is_item;    /* from a file that is counted in JSON objects, not lines */
    bool starts_key; /* the first row of a complete collection */
    bool is_receipt; /* no value, but a recent id of the key: `field` and `text` are as in QUIPU.ADDRECEIPT */
    bool is_held;    /* it is sent after the rows of later lines */
    bool is_omitted; /* by the loader: it is refused, or would change nothing */
    bool sends_ttl;  /* likewise: a command for its collection's TTL follows it */
};

static inline void row_set_value(struct row *row, struct bytes value)
{
    row->has_text = bytes_to_int64(value, &row->value) != ERR_OK;
    row->text = row->has_text ? value : bytes_of(NULL, 0);
    if (row->has_text) row->value = 0;
}

/* It holds ids that a meter remembers, and no bucket. */
static inline bool row_has_ids(const struct row *row)
{
    struct id_import import;
    return row->type == DATA_METER && ids_field_parse(row->field, &import);
}

/* The result may be a view of `digits`. */
static inline struct bytes row_value(const struct row *row, char digits[INT128_TEXT_BYTES])
{
    return row->has_text ? row->text : bytes_of_text(int128_text(row->value, digits));
}

static inline uint64_t row_key_hash(const struct row *row)
{
    return seen_hash(row->name, row->db);
}

/* The range of a sum. A decimal that was set can be up to 1 beyond it. */
static inline bool sum_is_in_range(decimal sum)
{
    return sum >= decimal_make(INT64_MIN, 0) && sum <= decimal_make(INT64_MAX, 0);
}

/* Whether its value can be added to that of a counter or a hash field. */
static inline bool row_is_number(const struct row *row)
{
    decimal amount;
    if (row->type != DATA_COUNTER && row->type != DATA_DECIMAL && row->type != DATA_HASH) return false;
    return !row->has_text || (value_of_bytes(row->text).form != VALUE_TEXT &&
                              decimal_parse(row->text, &amount) == ERR_OK && sum_is_in_range(amount));
}

/* Copies a row's text to the buffer of a batch. That must have room, because earlier rows point into it. */
static inline struct bytes row_keep_text(struct buffer *batch, struct bytes text)
{
    REQUIRE(text.len <= batch->cap - batch->len);
    buffer_bytes(batch, text);
    return bytes_after(buffer_view(batch), batch->len - text.len);
}

/* Receives the rows that fail a check. The callback sets is_omitted. */
struct row_rejecter {
    void (*refuse)(void *context, struct row *row, const char *reason);
    void *context;
};

/* The row is valid during the call. False stops the producer; the consumer reports the reason. */
typedef bool row_consumer(void *context, const struct row *row);

#endif
