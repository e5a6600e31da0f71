/* SPDX-License-Identifier: Apache-2.0 */
/* sample: choosing different members of a collection at random, one slice at a time. Any thread. */
#ifndef QUIPU_KEYSPACE_KEYS_SAMPLE_H
#define QUIPU_KEYSPACE_KEYS_SAMPLE_H

#include "base/random.h"
#include "keyspace/keys/members.h"

#define DRAWN_MEMBERS_MAX 256u

enum sample_stage { SAMPLE_NOT_BEGUN, SAMPLE_BY_RANK, SAMPLE_IN_ONE_PASS };

/* The caller sets the first three fields, and zeroes the rest. */
struct member_sample {
    enum key_type type;
    uint64_t count_max;
    struct random *random;
    enum sample_stage stage;
    uint32_t wanted;
    uint32_t left;                     /* draws, or members that the pass has yet to meet */
    uint32_t drawn[DRAWN_MEMBERS_MAX]; /* cells */
};

/* Collects up to count_max members in one page; those that are deleted meanwhile can leave it short. ERR_PARTIAL: call
 * again with the same sample and page. Fails like keyspace_scan_members, and with ERR_READ_TOO_LONG. */
MUST_USE enum err keyspace_sample_members(struct keyspace *k, const struct key_ref *key, struct member_sample *sample,
                                          struct member_page *page, struct read_result *ret_key);

#endif
