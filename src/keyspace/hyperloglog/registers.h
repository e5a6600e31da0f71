/* SPDX-License-Identifier: Apache-2.0 */
/* registers: the HyperLogLog sketch itself. It has the parameters of Redis, so the same elements give the same
 * registers and the same estimate: MurmurHash64A, 2^14 registers of 6 bits, and the improved estimator of Otmar Ertl,
 * "New cardinality estimation algorithms for HyperLogLog sketches" (2017). The standard error is 0.81 %. */
#ifndef QUIPU_KEYSPACE_HYPERLOGLOG_REGISTERS_H
#define QUIPU_KEYSPACE_HYPERLOGLOG_REGISTERS_H

#include "base/bytes.h"

#define HLL_INDEX_BITS 14
#define HLL_REGISTERS (1u << HLL_INDEX_BITS)
#define HLL_RANK_BITS 6
#define HLL_RANK_MAX ((1u << HLL_RANK_BITS) - 1)
#define HLL_PACKED_BYTES(registers) ((registers) / 8 * HLL_RANK_BITS)

/* Zero-initialized is empty. The union of two is the maximum of each register. */
struct hll {
    uint8_t ranks[HLL_REGISTERS]; /* each at most HLL_RANK_MAX */
};

struct hll_register {
    uint16_t index;
    uint8_t rank; /* at least 1 */
};

struct hll_register hll_register_of(struct bytes element);

/* It always stores, because a branch on random ranks is mispredicted. */
static inline void hll_raise(uint8_t *rank, uint32_t to)
{
    *rank = (uint8_t)(to > *rank ? to : *rank);
}

static inline void hll_add(struct hll *h, struct bytes element)
{
    const struct hll_register r = hll_register_of(element);
    hll_raise(&h->ranks[r.index], r.rank);
}

int64_t hll_estimate(const struct hll *h);

/* Packed registers take 6 bits each, from the lowest bit of the first byte on. `count` is a multiple of 8. */
void hll_pack(const uint8_t *ranks, uint32_t count, uint8_t *ret_packed);
void hll_merge_packed(uint8_t *ranks, uint32_t count, const uint8_t *packed);

/* The same for registers of 4 bits. `count` is a multiple of 32. */
void hll_merge_narrow(uint8_t *ranks, uint32_t count, const uint8_t *narrow);

static inline uint8_t hll_packed_rank(const uint8_t *packed, uint32_t index)
{
    return little_endian_load(packed + (size_t)index / 4 * 3, 3) >> index % 4 * HLL_RANK_BITS & HLL_RANK_MAX;
}

/* Stores a register that is higher than the packed one. */
static inline void hll_raise_packed(uint8_t *packed, uint32_t index, uint8_t rank)
{
    uint8_t *const four = packed + (size_t)index / 4 * 3;
    const uint8_t old = hll_packed_rank(packed, index);
    const uint64_t increase = rank > old ? (uint64_t)(rank - old) << index % 4 * HLL_RANK_BITS : 0;
    little_endian_store(four, little_endian_load(four, 3) + increase, 3);
}

#endif
