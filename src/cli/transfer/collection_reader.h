/* SPDX-License-Identifier: Apache-2.0 */
/* collection_reader: reads hashes, sorted sets, sets and meters, without making the server send large values.
 *
 * Redis counts unread replies toward maxmemory and evicts keys to make room for them. So collections of every type
 * are measured first, and read in groups of at most 1,000 members and 1 MiB. A larger one, or one that the user may not
 * measure, is read alone: the first page has one member, and no later page asks for more members than have been found
 * to be valid, or for more than about 1 MiB. Where the sizes show a value or member that cannot be copied, the
 * collection is skipped unread. A collection is held in memory until all of it is valid. */
#ifndef QUIPU_CLI_TRANSFER_COLLECTION_READER_H
#define QUIPU_CLI_TRANSFER_COLLECTION_READER_H

#include "cli/transfer/pipeline.h"
#include "command/data_type.h"

#define SKIP_GONE "expired or changed type during the scan"
#define REPLY_BYTES_WANTED (1u << 20) /* of values that are requested at once */

enum collection_state { COLLECTION_READING, COLLECTION_COMPLETE, COLLECTION_SKIPPED };

/* Whether the server reports the TTLs of single fields, which Redis has since 7.4. */
enum field_ttls { FIELD_TTLS_ASKED, FIELD_TTLS_UNSUPPORTED, FIELD_TTLS_REFUSED };

struct scanned_collection {
    struct bytes name; /* the caller sets these three, and zeroes the rest */
    enum data_type type;
    int64_t expiry; /* only passed on */

    enum collection_state state;
    const char *skip_reason;
    struct buffer fields; /* two buffer_strings for each: its name and its value */
    uint64_t count, expiring;
    int64_t longest_ttl_ms; /* of the fields that expire */

    int64_t length;    /* in members; -1: not known */
    int64_t bytes;     /* in the server's memory; -1: not known */
    redisReply *reply; /* the field names, then the current page */
};

struct collection_reader {
    struct pipeline *server;
    /* Receives each complete or skipped collection. False stops the reader. */
    bool (*consume)(void *context, const struct scanned_collection *key);
    void *context;
    enum data_type type; /* of all the collections */
    bool is_quipu;       /* it evicts nothing, and no field has a TTL */
    bool may_evict;
    enum field_ttls field_ttls;
};

/* Passes each collection to the consumer once. No reply may be outstanding. */
MUST_USE bool collection_reader_run(struct collection_reader *r, struct scanned_collection *keys, size_t count);

#endif
