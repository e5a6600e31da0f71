/* SPDX-License-Identifier: Apache-2.0 */
/* slice: how much of a collection is handled at once. Between two slices, the stripe's lock and the worker are free. */
#ifndef QUIPU_KEYSPACE_SLICE_H
#define QUIPU_KEYSPACE_SLICE_H

#include <stdbool.h>
#include <stdint.h>

#define KEY_ATOMIC_MEMBERS_MAX 4096u /* including deleted ones that are still stored */
#define KEY_ATOMIC_TEXT_BYTES_MAX (4u << 20)

/* The work that a command has done since it last paused. */
struct key_slice {
    uint64_t members, text_bytes;
};

static inline bool slice_is_exceeded(const struct key_slice *slice)
{
    return slice->members > KEY_ATOMIC_MEMBERS_MAX || slice->text_bytes > KEY_ATOMIC_TEXT_BYTES_MAX;
}

static inline void slice_add(struct key_slice *slice, struct key_slice more)
{
    slice->members += more.members;
    slice->text_bytes += more.text_bytes;
}

#endif
