/* SPDX-License-Identifier: Apache-2.0 */
/* extras_equal: compares the content of two entries' extras. */
#ifndef QUIPU_TEST_UNIT_CRDT_EXTRAS_EQUAL_H
#define QUIPU_TEST_UNIT_CRDT_EXTRAS_EQUAL_H

#include "crdt/entry.h"

#include <string.h>

static inline bool assignment_equal(const struct assignment *a, const struct assignment *b)
{
    if (a->has_value != b->has_value) return false;
    if ((a->timestamp.time > 0 || b->timestamp.time > 0) && !timestamp_equal(a->timestamp, b->timestamp)) return false;
    return !a->has_value ||
           (assignment_compare(a, b) == 0 && a->generation == b->generation && a->created == b->created);
}

static inline bool parts_equal(const struct part_list *a, const struct part_list *b)
{
    if (a->count != b->count) return false;
    for (uint32_t i = 0; i < a->count; i++) {
        const struct part *p = &a->items[i], *q = &b->items[i];
        if (p->generation != q->generation || p->seq != q->seq || p->net != q->net || p->is_decimal != q->is_decimal)
            return false;
    }
    return true;
}

static inline bool legacy_ttl_equal(const struct legacy_ttl *a, const struct legacy_ttl *b)
{
    if (a->set.time == 0 && b->set.time == 0) return true;
    return timestamp_equal(a->set, b->set) && a->at_ms == b->at_ms && a->is_exempt == b->is_exempt &&
           baseline_list_equal(&a->observed, &b->observed);
}

/* NULL equals only NULL, since its meaning depends on the entry's seq. */
static inline bool rare_extras_equal(const struct rare_extras *a, const struct rare_extras *b)
{
    if (!a || !b) return a == b;
    if (a->deferred.timestamp != b->deferred.timestamp || a->deferred.at_ms != b->deferred.at_ms ||
        a->deferred.conditions != b->deferred.conditions || a->count != b->count)
        return false;
    for (uint32_t i = 0; i < a->count; i++) {
        const struct part_baseline *p = &a->baselines[i], *q = &b->baselines[i];
        if (p->replica != q->replica || p->generation != q->generation || p->baseline.seq != q->baseline.seq ||
            p->baseline.net != q->baseline.net)
            return false;
    }
    return true;
}

static inline bool extras_equal(const struct extras *a, const struct extras *b)
{
    if (!a || !b) return a == b;
    if (a->add_seq != b->add_seq || a->self_baseline.seq != b->self_baseline.seq) return false;
    if (a->self_baseline.seq > 0 && a->self_baseline.net != b->self_baseline.net) return false;
    if (extras_have_boundary(a) && a->after != b->after) return false;
    if (a->is_decimal != b->is_decimal) return false;
    return assignment_equal(&a->assigned, &b->assigned) && parts_equal(&a->parts, &b->parts) &&
           memcmp(&a->ttls, &b->ttls, sizeof a->ttls) == 0 && legacy_ttl_equal(&a->legacy, &b->legacy) &&
           baseline_list_equal(&a->baselines, &b->baselines) && rare_extras_equal(a->rare, b->rare);
}

#endif
