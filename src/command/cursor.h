/* SPDX-License-Identifier: Apache-2.0 */
/* cursor: continuing a listing on any node (docs/internals/KEYS.md#cursors).
 *
 * Each process stores its keys in an order of its own. So a cursor has a position, and the tag of the process whose
 * order that refers to: its origin. Another node asks the origin for the names at the next positions, and then reads
 * those names itself. No node keeps state between two pages.
 *
 *  (1) All cursors of one listing have the same origin.
 *  (2) Values, existence and permissions are those of the serving node, at the client's level. Only the ids that an
 *      import copies come from the origin, since they have no names.
 *  (3) A page that was fetched at any time after the listing began has each name that exists throughout. So a request
 *      can fetch its pages before it is admitted, and before its transaction runs.
 *
 *   question: subject u8 (2), kind u8, type u8, database u8, tag u32, position u64, count u32, name
 *   answer:   next position u64 (0: the end), and the entries, which cursor_answer.c describes */
#ifndef QUIPU_COMMAND_CURSOR_H
#define QUIPU_COMMAND_CURSOR_H

#include "command/context.h"

#define SUBJECT_PAGE 2u
#define CURSOR_TAG_BITS 20u
#define CURSOR_FIRST_TAGGED (UINT64_C(1) << 44) /* lower numbers are untagged */
/* The tag of a lower number, which no node returns. As in Redis, it is taken as some position on this node. */
#define CURSOR_UNTAGGED (1u << CURSOR_TAG_BITS)

/* All zeroes before the first page and after the last. Clients see one number, with the tag in its low bits. For keys
 * and members it has at most 64 bits. It stays below 2^53, for JavaScript and Lua, while positions are below 2^32. */
struct cursor {
    uint32_t tag;
    uint64_t position;
};

struct cursor_text {
    char text[INT128_TEXT_BYTES];
};

/* An empty text is 0, as in Redis. */
bool cursor_parse(struct bytes text, struct cursor *ret_cursor);
struct cursor_text cursor_format(struct cursor cursor);
/* Of this process; never 0. */
uint32_t cursor_own_tag(const struct keyspace *k);
/* Whether its origin is another process. */
bool cursor_is_foreign(const struct command_context *c, struct cursor cursor);
/* The cursor after a page that began at `from`. A position of 0 is the end. */
struct cursor cursor_next(const struct command_context *c, struct cursor from, uint64_t position);

enum page_kind { PAGE_OF_KEYS, PAGE_OF_MEMBERS, PAGE_OF_METER_IDS, PAGE_OF_RECEIPTS, PAGE_KINDS };

/* The flags of a key in an answer. */
enum { LISTED_COUNTER = 1, LISTED_EXISTS = 2 };

/* In the selected database. */
struct page_request {
    enum page_kind kind;
    enum key_type type; /* of the members */
    struct cursor from;
    uint32_t count;    /* of names that exist, after which the origin may stop */
    struct bytes name; /* the key, or the prefix of keys */
};

/* A view of the context's copy, until the next call of a function below. */
struct remote_page {
    bool is_remote; /* false: the position is this process's own */
    uint64_t next;
    struct reader entries;
};

/* Asks the origin, unless that is this process or has been asked. ERR_LOCKED: the client is blocked; dispatch the
 * request again when it wakes. In an atomic section it fails with ERR_CURSOR_FOREIGN instead. ERR_CURSOR_LOST,
 * ERR_NOMEM. */
MUST_USE enum err command_follow_cursor(struct command_context *c, const struct page_request *request,
                                        struct remote_page *ret_page);
/* Call when a request has ended, with its transaction or script. */
void command_drop_pages(struct command_context *c);

#endif
