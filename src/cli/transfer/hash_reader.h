/* SPDX-License-Identifier: Apache-2.0 */
/* hash_reader: reads hashes of integers, without making the server send large values.
 *
 * Redis counts unread replies toward maxmemory and evicts keys to make room for them. So hashes are read in groups of
 * at most 1,000 fields, and only after HSTRLEN has shown that every value is short. A hash with more fields, or one
 * that the user may not measure, is read alone: the first page has one field, and no later page asks for more fields
 * than have been found to be integers. A hash is held in memory until all of it is valid. */
#ifndef QUIPU_CLI_TRANSFER_HASH_READER_H
#define QUIPU_CLI_TRANSFER_HASH_READER_H

#include "cli/transfer/pipeline.h"

#define SKIP_GONE "expired or changed type during the scan"

enum hash_state { HASH_READING, HASH_COMPLETE, HASH_SKIPPED };

/* Whether the server tells the TTLs of single fields, which Redis has since 7.4. */
enum field_ttls { FIELD_TTLS_ASKED, FIELD_TTLS_UNSUPPORTED, FIELD_TTLS_REFUSED };

struct scanned_hash {
    struct bytes name; /* the caller sets this and `expiry`, and zeroes the rest */
    int64_t expiry;    /* only passed on */

    enum hash_state state;
    const char *skip_reason;
    struct buffer fields; /* a buffer_string and a buffer_u64 for each */
    uint64_t count, expiring;
    int64_t longest_ttl_ms; /* of the fields that expire */

    int64_t length;    /* by HLEN; -1: not known */
    redisReply *reply; /* the field names, then the current page */
};

struct hash_reader {
    struct pipeline *server;
    bool (*consume)(void *context, const struct scanned_hash *hash); /* complete or skipped; false stops the reader */
    void *context;
    bool is_quipu; /* all values are integers, and no field has a TTL */
    enum field_ttls field_ttls;
};

/* Passes each hash to the consumer once. No reply may be outstanding. */
MUST_USE bool hash_reader_run(struct hash_reader *r, struct scanned_hash *hashes, size_t count);

#endif
