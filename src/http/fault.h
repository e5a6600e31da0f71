/* SPDX-License-Identifier: Apache-2.0 */
/* fault: all errors that a request can cause, and how each is reported to the client. */
#ifndef QUIPU_HTTP_FAULT_H
#define QUIPU_HTTP_FAULT_H

#include "base/err.h"

/* name, status, the code in the problem's type URN, title */
#define FAULT_LIST(X)                                                                                                  \
    X(MOVED, 307, "moved", "The key belongs to another shard")                                                         \
    X(CROSS_SHARD, 400, "cross-shard", "The keys belong to several shards")                                            \
    X(MALFORMED, 400, "malformed-request", "The request is not well-formed HTTP")                                      \
    X(INVALID, 400, "invalid-argument", "Invalid argument")                                                            \
    X(UNAUTHENTICATED, 401, "unauthenticated", "A user name and password are required")                                \
    X(NO_CREDIT, 402, "budget-exceeded", "A budget has too little available")                                          \
    X(FORBIDDEN, 403, "forbidden", "Permission denied")                                                                \
    X(LIMITED_403, 403, "rate-limited", "The rate limit is reached")                                                   \
    X(HOST, 403, "unknown-host", "The Host header is not allowed")                                                     \
    X(ORIGIN, 403, "unknown-origin", "The Origin header is not allowed")                                               \
    X(NOT_FOUND, 404, "not-found", "Not found")                                                                        \
    X(METHOD, 405, "method-not-allowed", "Method not allowed")                                                         \
    X(RANGE, 409, "out-of-range", "The value would overflow")                                                          \
    X(WRONG_TYPE, 409, "wrong-type", "The key holds another type; /v1/keys shows which")                               \
    X(NOT_INTEGER, 409, "wrong-type", "The value is a decimal or a string, not an integer; use /v1/keys")              \
    X(NOT_NUMBER, 409, "wrong-type", "The value is not a number, or the result would not be")                          \
    X(VALUE_LARGE, 413, "body-too-large", "A value has at most 512 KiB")                                               \
    X(CONFLICT, 409, "conflict", "The request conflicts with the state of the cluster")                                \
    X(BUDGET_KEY, 409, "budget-key", "Only budget calls can write the keys of a budget")                               \
    X(NOT_HELD, 409, "not-held", "The hold has ended")                                                                 \
    X(NO_DATA, 409, "no-data-directory", "The node has no data directory")                                             \
    X(LENGTH, 411, "length-required", "A body is required")                                                            \
    X(PRECONDITION, 412, "precondition-failed", "The condition in If-Match or If-None-Match is false")                 \
    X(BODY_LARGE, 413, "body-too-large", "The body is too large")                                                      \
    X(TARGET_LONG, 414, "target-too-long", "The request target is too long")                                           \
    X(MEDIA, 415, "unsupported-media-type", "Unsupported media type")                                                  \
    X(EXPECTATION, 417, "expectation-failed", "The expectation cannot be met")                                         \
    X(WRONG_REGION, 421, "wrong-region", "The home of the budget is another region")                                   \
    X(ID_REUSED, 422, "id-reused", "This id was used with another amount")                                             \
    X(UNCONFIRMED, 424, "unconfirmed", "No majority of the region confirmed the request in time")                      \
    X(LIMITED, 429, "rate-limited", "The rate limit is reached")                                                       \
    X(HOLDS, 429, "too-many-holds", "The budget has too many open holds")                                              \
    X(LOGINS, 429, "too-many-logins", "Too many concurrent logins; try again")                                         \
    X(HEAD_LARGE, 431, "head-too-large", "The header fields are too large")                                            \
    X(UNKNOWN_METHOD, 501, "unknown-method", "Unknown method")                                                         \
    X(CODING, 501, "unknown-transfer-coding", "Unsupported transfer coding")                                           \
    X(CLOSING, 503, "shutting-down", "The node is shutting down")                                                      \
    X(LOADING, 503, "loading", "The node is loading its data")                                                         \
    X(NO_REPLICAS, 503, "no-replicas", "The request needs a majority of the region, and has not run")                  \
    X(UNAVAILABLE, 503, "unavailable", "The node cannot count the request; use another node")                          \
    X(LEDGER_FULL, 503, "ledger-full", "Too many of the ledger's rows wait for their export")                          \
    X(BACKUP, 503, "no-backup-now", "Backup is temporarily unavailable")                                               \
    X(FENCED, 503, "fenced", "The node is changing its replica ID; retry, or use another node")                        \
    X(SKEWED, 503, "clock-skewed",                                                                                     \
      "Cannot set a TTL: the node's clock is skewed or has not yet been checked against its peers")                    \
    X(VERSION, 505, "version-not-supported", "Unsupported HTTP version")                                               \
    X(DISK_FULL, 507, "disk-full", "No space is left on the disk")                                                     \
    X(IDS_FULL, 507, "out-of-memory", "No room for more ids: --id-memory or, in an outage, --max-memory is reached")   \
    X(MEMORY, 507, "out-of-memory", "Out of memory: --max-memory is reached, or an allocation failed (ulimit -v)")

#define X(name, status, code, title) FAULT_##name,
enum fault { FAULT_NONE, FAULT_LIST(X) FAULT_COUNT };
#undef X

/* The fault for a command's error, which must not be ERR_OK. */
enum fault fault_of_err(enum err err);
const char *fault_title(enum fault fault);
/* The default message for a fault that this thread has just met: its title, unless there is more to say. */
const char *fault_detail(enum fault fault);

#endif
