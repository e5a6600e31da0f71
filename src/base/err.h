/* SPDX-License-Identifier: Apache-2.0 */
/* err: error codes and assertions.
 *
 * Bad input from a client, peer or disk yields an error code. A bug fails a REQUIRE, which stays enabled in release
 * builds: a node with inconsistent state must not keep counting. */
#ifndef QUIPU_BASE_ERR_H
#define QUIPU_BASE_ERR_H

#define ERR_LIST(X)                                                                                                    \
    X(OK, "ok")                                                                                                        \
    X(NOMEM, "out of memory")                                                                                          \
    X(RANGE, "value out of range")                                                                                     \
    X(PARTIAL, "incomplete input")                                                                                     \
    X(CORRUPT, "corrupt data")                                                                                         \
    X(INVALID, "invalid argument")                                                                                     \
    X(DENIED, "permission denied")                                                                                     \
    X(TOO_LONG, "too long")                                                                                            \
    X(NOT_FOUND, "not found")                                                                                          \
    X(EXISTS, "already exists")                                                                                        \
    X(FULL, "no space left on the disk")                                                                               \
    X(IO, "I/O error")                                                                                                 \
    X(LOCKED, "in use by another process")                                                                             \
    X(NEWER, "written by a newer version")                                                                             \
    X(STALE, "stale data")                                                                                             \
    X(WRONG_TYPE, "the key holds another type")                                                                        \
    X(NOT_INTEGER, "the value is not an integer")                                                                      \
    X(NOT_NUMBER, "the value is not a number")                                                                         \
    X(NOT_HLL, "the value is not a HyperLogLog")                                                                       \
    X(CORRUPT_HLL, "the HyperLogLog string is corrupt")                                                                \
    X(VALUE_TOO_LONG, "string exceeds maximum allowed size (512 KiB)")                                                 \
    X(READ_TOO_LONG, "reply exceeds the limit of 64 MiB; ask for fewer values")                                        \
    X(ID_REUSED, "this id was used with another amount")                                                               \
    X(BUDGET_KEY, "the key belongs to a budget")                                                                       \
    X(IDS_FULL, "no room for more ids")                                                                                \
    X(CURSOR_LOST, "invalid cursor: the node that began this scan has restarted or is unreachable; start again")       \
    X(CURSOR_FOREIGN, "the cursor is from another node; use it outside this transaction, or before the script writes") \
    X(WINDOWS, "a limit's key holds at most 16 window lengths; keep the window constant, and use a daily budget for "  \
               "a quota that ends at midnight")                                                                        \
    X(CLOSED, "closed")                                                                                                \
    X(FENCED, "writes are refused: this node is changing its replica ID; retry, or use another node")                  \
    X(SKEWED, "cannot set a TTL: this node's clock is skewed or has not yet been checked against its peers")

#define X(name, text) ERR_##name,
enum err { ERR_LIST(X) ERR_COUNT };
#undef X

#define MUST_USE __attribute__((warn_unused_result))

/* A static text of one line, without a full stop; never NULL. */
const char *err_text(enum err err);

/* Ends the process after one line on standard error; the simulator and the tests see it as an abort. */
_Noreturn void require_failed(const char *condition, const char *file, int line) __attribute__((cold));
#define REQUIRE(condition) ((condition) ? (void)0 : require_failed(#condition, __FILE__, __LINE__))

#endif
