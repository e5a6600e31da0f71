/* SPDX-License-Identifier: Apache-2.0 */
/* copy_cutoff: tells the writes that precede a sliced RENAME or COPY from later ones, so that finishing it after a
 * crash overwrites none of those. Private to the keyspace; call under the stripes' locks. The model is
 * test/model/rename.py.
 *
 *  (1) The job first reads both keys, and notes their latest timestamp and the highest seq of each replica.
 *  (2) It dates its writes to the target back to the cutoff, so a later assignment wins even if the job cannot see it.
 *      The timestamp of a copy also identifies it as one.
 *  (3) An entry holds one total, so a later increment makes its replica's earlier ones of that member look later too.
 *  (4) The node that began the job has no seq in the cutoff, because its pending writes have none yet. Its increments
 *      count as earlier, except in a target that has been cleared. */
#ifndef QUIPU_KEYSPACE_KEYS_COPY_CUTOFF_H
#define QUIPU_KEYSPACE_KEYS_COPY_CUTOFF_H

#include "keyspace/keys/open_key.h"

/* The copies of a later attempt win, since they can include more writes. */
enum copy_attempt {
    ATTEMPT_FIRST,
    ATTEMPT_RECOVERY, /* by a node: later writes to the source stay there */
    ATTEMPT_RETRY,    /* by a client that has sent the command again: it takes those along */
    COPY_ATTEMPTS
};

struct copy_cutoff {
    struct id128 writer; /* rule (4) */
    uint64_t time;       /* HLC; earlier assignments have a lower one */
    struct buffer seqs;  /* of struct cutoff_seq */
};

struct cutoff_seq {
    struct id128 replica;
    uint64_t seq;
};

/* Rule (1): call it for each stored member, and then cutoff_seal. A failed allocation shows in `seqs`. */
void cutoff_include(struct copy_cutoff *cutoff, const struct open_key *o, const struct key_member *m);
void cutoff_seal(struct copy_cutoff *cutoff, const struct open_key *o);

enum assignment_age {
    ASSIGNED_EARLIER, /* or never */
    ASSIGNED_BY_COPY,
    ASSIGNED_LATER,
    DELETED_LATER,
};

struct member_age {
    enum assignment_age assigned;
    uint64_t time;    /* of the latest assignment or deletion */
    bool has_earlier; /* an earlier value or increment counts */
    bool has_later;   /* a later increment counts, even one of 0 */
    decimal later;    /* the sum of those */
};

struct member_age cutoff_age(const struct copy_cutoff *cutoff, const struct open_key *o, const struct key_member *m,
                             bool is_cleared_target);

/* Rule (2), for assign_request.time. `age` is that of the member to be written. */
uint64_t cutoff_copy_time(const struct copy_cutoff *cutoff, enum copy_attempt attempt, const struct member_age *age);
/* Deletes a member of a key that is being replaced, unless it has a later write that this attempt keeps. */
MUST_USE enum err cutoff_clear_member(const struct copy_cutoff *cutoff, enum copy_attempt attempt, struct open_key *o,
                                      struct key_member *m);

static inline bool age_is_later(const struct member_age *age)
{
    return age->assigned == ASSIGNED_LATER || !age->has_earlier;
}

enum copy_verdict {
    COPY_REPLACES,   /* the target's member gets the source's value, plus its own later increments */
    COPY_ADDS,       /* it gets the later increments of the source's member */
    COPY_SUPERSEDED, /* it stays as it is */
    COPY_SKIPS,      /* both members stay as they are */
};

/* For a member that exists in the source. */
enum copy_verdict cutoff_verdict(const struct member_age *from, const struct member_age *to, enum copy_attempt attempt);

#endif
