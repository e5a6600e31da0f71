/* SPDX-License-Identifier: Apache-2.0 */
/* glob_filter: matches many names against a client's pattern. A pattern can be slow, and names are stored under locks
 * that all workers need. So names are copied in batches, and matched after the lock is released. The caller yields to
 * other clients when glob_filter_must_yield returns true. Private to resp. */
#ifndef QUIPU_RESP_GLOB_FILTER_H
#define QUIPU_RESP_GLOB_FILTER_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

#define PATTERN_BYTES_MAX 4096u

struct resp_session;

/* Zero-initialise it and set the pattern. */
struct glob_filter {
    struct bytes pattern;       /* owned by the caller */
    struct buffer names, found; /* queued for matching; the matches, encoded as RESP */
    uint64_t count;             /* elements in `found` */
    uint64_t steps;             /* work in this slice; the caller resets it */
};

/* False after an error reply if the pattern is too long. */
bool check_pattern_length(struct resp_session *s, size_t len);

/* Matches one name; no lock may be held. */
void glob_filter_match(struct glob_filter *f, struct bytes name);
/* As glob_filter_match, for a field, whose value follows it in the reply. */
void glob_filter_match_field(struct glob_filter *f, struct bytes name, struct bytes value);
/* Copies a name. Cheap enough to call under a lock. */
void glob_filter_enqueue(struct glob_filter *f, struct bytes name);
/* Matches the queued names; no lock may be held. */
void glob_filter_match_queued(struct glob_filter *f);
/* Whether the slice has used up its budget of a few milliseconds. */
bool glob_filter_must_yield(const struct glob_filter *f);
bool glob_filter_has_failed(const struct glob_filter *f); /* out of memory */
/* Replies with an array of the matches, or with an out-of-memory error. */
void glob_filter_reply(struct glob_filter *f, struct resp_session *s);
void glob_filter_release(struct glob_filter *f);

#endif
