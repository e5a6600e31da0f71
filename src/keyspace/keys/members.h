/* SPDX-License-Identifier: Apache-2.0 */
/* members: scanning and digesting a key of any type. Any thread. Both are atomic on this node, except for a collection
 * that exceeds a slice (slice.h); each member is then read at a moment of its own. */
#ifndef QUIPU_KEYSPACE_KEYS_MEMBERS_H
#define QUIPU_KEYSPACE_KEYS_MEMBERS_H

#include "keyspace/keyspace.h"
#include "keyspace/slice.h"

struct member_value {
    struct bytes name;
    int64_t value;      /* 0 unless it is an integer */
    double score;       /* in place of the value in a sorted set, except on a member_page */
    bool exists;        /* a result: after a read, or before a write */
    bool is_written;    /* a result of a write: its conditions held */
    bool has_new_score; /* a result of a write to a sorted set: the member is new, or has moved */
    enum value_form form;
    struct bytes text; /* the bytes of a decimal or of text */
};

/* For a write. The member borrows the bytes. */
static inline void member_value_set(struct member_value *member, struct bytes bytes)
{
    const struct value value = value_of_bytes(bytes);
    member->form = value.form;
    member->value = value.form == VALUE_INTEGER ? value.integer : 0;
    member->text = bytes;
}

/* Of the text in one read that can repeat a value. */
#define READ_BYTES_MAX (64u << 20)

/* What keyspace_list_members has written on another node. A scan then follows that node's order and cursors. */
struct listed_members {
    bool is_given;
    struct reader names;
    uint32_t cursor; /* after them */
};

/* A copy of some members. One that exists from the first page to the last is on exactly one of them. A page of a large
 * collection takes bounded work, so it may be short or empty although more follow. */
struct member_page {
    uint32_t cursor; /* 0 before the first page and after the last; any value is safe */
    uint32_t count;
    struct buffer bytes; /* the caller releases it, also after an error */
    size_t read;
    struct key_slice work; /* that scans have taken for this page and the earlier ones */
    /* The caller may set these. */
    bool omits_values;    /* of a sample */
    struct buffer *order; /* keeps the order of a small hash from one page to the next; the caller releases it */
    struct listed_members listed;
};
/* A small hash is in the order of its fields' creation if count_max covers it, and it fits in a slice or
 * page->order is set.
 * ERR_WRONG_TYPE if the key has another type. *ret_key describes the key; its commit covers the whole result. */
MUST_USE enum err keyspace_scan_members(struct keyspace *k, const struct key_ref *key, enum key_type type,
                                        uint32_t count_max, struct member_page *page, struct read_result *ret_key);
#define NAME_LIST_BYTES_MAX (64u << 10) /* approximately */
/* Appends a cell varint, whether it exists u8, and a name string for the stored members after *cursor, which it
 * advances as in a page. It stops after a slice, NAME_LIST_BYTES_MAX, or count_max members that exist. */
void keyspace_list_members(struct keyspace *k, const struct key_ref *key, enum key_type type, uint32_t count_max,
                           uint32_t *cursor, struct buffer *out);
/* Whether a member exists in another node's list, but not here. */
bool keyspace_lacks_members(struct keyspace *k, const struct key_ref *key, enum key_type type, struct reader names);
/* False after the last. The name and the text are views of the page. */
bool member_page_next(struct member_page *page, struct member_value *ret_member);

/* Private to the keyspace: filling a page under the stripe's lock. The last is for a hash of field_order.h,
 * and returns false, with nothing added, if its text exceeds a slice. */
struct key_member;
struct open_key;
void member_page_clear(struct member_page *page);
void member_page_add(struct member_page *page, const struct open_key *o, const struct key_member *m,
                     const struct read_result *reading);
bool member_page_add_ordered(struct member_page *page, const struct open_key *o, uint64_t *commit);

/* As keyspace_get, but the value is a checksum unless the key holds an integer. */
void keyspace_fingerprint(struct keyspace *k, const struct key_ref *key, struct read_result *ret_reading);
/* The same, one slice at a time. *state starts as zeroes. Adds its work to *slice, and returns true when it is done. */
struct fingerprint {
    struct read_result reading;
    uint32_t cursor;
};
bool keyspace_fingerprint_step(struct keyspace *k, const struct key_ref *key, struct fingerprint *state,
                               struct key_slice *slice);

#endif
