/* SPDX-License-Identifier: Apache-2.0 */
/* harness: helpers shared by the fuzz targets.
 *
 * Targets get useful inputs in three ways:
 *  - Text and streams are used as they are, with a dictionary from dict/.
 *  - Formats with a checksum or a strict encoding have a custom mutator that decodes the input, changes a part and
 *    re-encodes it with the core's encoders (forge.h), so it follows format changes.
 *  - Programs (operations, events) are read one decision at a time. Past the end of the input, every read is 0. */
#ifndef QUIPU_FUZZ_HARNESS_H
#define QUIPU_FUZZ_HARNESS_H

#include "base/bytes.h"
#include "base/random.h"

/* libFuzzer's entry points. LLVMFuzzerMutate is absent when a corpus is only replayed. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed);
size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t size_max) __attribute__((weak));

/* A copy that ends at an unmapped page, so an overread crashes. Valid until the next call with the same slot. */
#define FENCE_SLOTS 4u
struct bytes fence_copy(unsigned slot, struct bytes bytes);

/* Splits a stream into pieces. how 0: single bytes; otherwise at random offsets, from few pieces to many. */
struct cuts {
    struct random random;
    size_t len, at, step_max;
};
void cuts_init(struct cuts *c, uint8_t how, size_t len);
/* The end of the next piece; finally the total length. */
size_t cuts_next(struct cuts *c);

/* Mutates b with libFuzzer. Does nothing if libFuzzer is not linked. */
void mutate_buffer(struct buffer *b);
/* Copies as much of b as fits into data, releases b, and returns the length for a custom mutator to return. */
size_t mutator_finish(struct buffer *b, uint8_t *data, size_t size_max);

/* A hash of a node's state: all entries, the version vector and the members. */
struct node;
uint64_t node_state(struct node *n);

#endif
