/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hyperloglog/registers.h"

#include <math.h>

#define HASH_SEED 0xadc83b19u
#define RANK_HASH_BITS (64 - HLL_INDEX_BITS)   /* q in the paper */
#define ALPHA_INFINITY 0.721347520444481703680 /* 1 / (2 ln 2) */
#define BLOCK_REGISTERS 256u

/* Sixteen registers. Every x86-64 and arm64 processor has vectors of this size. */
typedef uint8_t rank_vector __attribute__((vector_size(16)));

static inline rank_vector vector_load(const uint8_t *from)
{
    rank_vector v;
    memcpy(&v, from, sizeof v);
    return v;
}

static uint64_t murmur64a(struct bytes data, uint64_t seed)
{
    const uint64_t multiplier = UINT64_C(0xc6a4a7935bd1e995);
    const unsigned shift = 47;
    uint64_t hash = seed ^ data.len * multiplier;
    size_t at = 0;
    for (; data.len - at >= 8; at += 8) {
        const uint64_t word = little_endian_load(data.ptr + at, 8) * multiplier;
        hash = (hash ^ (word ^ word >> shift) * multiplier) * multiplier;
    }
    if (at < data.len) {
        uint64_t tail = 0;
        for (size_t i = data.len; i > at; i--) tail = tail << 8 | data.ptr[i - 1];
        hash = (hash ^ tail) * multiplier;
    }
    hash = (hash ^ hash >> shift) * multiplier;
    return hash ^ hash >> shift;
}

struct hll_register hll_register_of(struct bytes element)
{
    const uint64_t hash = murmur64a(element, HASH_SEED);
    const int zeroes = __builtin_ctzll(hash >> HLL_INDEX_BITS | UINT64_C(1) << RANK_HASH_BITS);
    return (struct hll_register){ (uint16_t)(hash % HLL_REGISTERS), (uint8_t)(zeroes + 1) };
}

/* Estimating. Both series are summed until a term no longer changes the sum. */

/* Corrects for the fraction x < 1 of registers that are 0. */
static double sigma(double x)
{
    double sum = x, previous = -1;
    for (double weight = 1; sum > previous; weight += weight) {
        previous = sum;
        x *= x;
        sum += x * weight;
    }
    return sum;
}

/* Corrects for the fraction 1 - x of registers that are saturated. */
static double tau(double x)
{
    if (x <= 0 || x >= 1) return 0;
    double sum = 1 - x, previous = 2, weight = 1;
    while (sum < previous) {
        previous = sum;
        x = sqrt(x);
        weight *= 0.5;
        sum -= (1 - x) * (1 - x) * weight;
    }
    return sum / 3;
}

static uint32_t count_in_block(const uint8_t *block, uint8_t rank)
{
    rank_vector lanes = { 0 };
#pragma GCC unroll 16
    for (size_t at = 0; at < BLOCK_REGISTERS; at += sizeof lanes)
        lanes -= (rank_vector)(vector_load(block + at) == rank); /* a match is -1 */
    uint64_t halves[2];
    memcpy(halves, &lanes, sizeof halves);
    const uint64_t each_byte = UINT64_C(0x0101010101010101); /* the product's top byte is the sum, at most 128 */
    return (uint32_t)((halves[0] * each_byte >> 56) + (halves[1] * each_byte >> 56));
}

/* One pass for each rank, up to a block's highest. That is about a dozen, and faster than counting single registers. */
static void count_ranks(const struct hll *h, uint32_t counts[HLL_RANK_MAX + 1])
{
    for (const uint8_t *block = h->ranks; block < h->ranks + HLL_REGISTERS; block += BLOCK_REGISTERS) {
        for (uint32_t rank = 0, left = BLOCK_REGISTERS; left > 0 && rank <= HLL_RANK_MAX; rank++) {
            const uint32_t count = count_in_block(block, (uint8_t)rank);
            counts[rank] += count;
            left -= count;
        }
    }
}

int64_t hll_estimate(const struct hll *h)
{
    const double m = HLL_REGISTERS;
    uint32_t counts[HLL_RANK_MAX + 1] = { 0 };
    count_ranks(h, counts);
    if (counts[0] == HLL_REGISTERS) return 0;
    double z = m * tau((m - counts[RANK_HASH_BITS + 1]) / m);
    for (uint32_t rank = RANK_HASH_BITS; rank > 0; rank--) z = (z + counts[rank]) * 0.5;
    z += m * sigma(counts[0] / m);
    const double estimate = z > 0 ? ALPHA_INFINITY * m * m / z : INFINITY;
    return estimate < 0x1p63 ? llround(estimate) : INT64_MAX;
}

/* Packing, eight registers at a time */

void hll_pack(const uint8_t *ranks, uint32_t count, uint8_t *ret_packed)
{
    for (uint32_t i = 0; i < count; i += 8, ret_packed += HLL_RANK_BITS) {
        uint64_t x = little_endian_load(ranks + i, 8);
        x = (x & 0x003f003f003f003f) | (x >> 2 & 0x0fc00fc00fc00fc0);
        x = (x & 0x00000fff00000fff) | (x >> 4 & 0x00fff00000fff000);
        x = (x & 0x0000000000ffffff) | (x >> 8 & 0x0000ffffff000000);
        little_endian_store(ret_packed, x, HLL_RANK_BITS);
    }
}

/* The maximum of each byte, where all are below 128. */
static uint64_t bytewise_max(uint64_t a, uint64_t b)
{
    const uint64_t high_bits = UINT64_C(0x8080808080808080);
    const uint64_t a_wins = ((a | high_bits) - b) & high_bits;
    return b ^ ((a ^ b) & (a_wins - (a_wins >> 7)));
}

void hll_merge_packed(uint8_t *ranks, uint32_t count, const uint8_t *packed)
{
    for (uint32_t i = 0; i < count; i += 8, packed += HLL_RANK_BITS) {
        uint64_t x = little_endian_load(packed, 4) | little_endian_load(packed + 4, 2) << 32;
        x = (x & 0x0000000000ffffff) | (x & 0x0000ffffff000000) << 8;
        x = (x & 0x00000fff00000fff) | (x & 0x00fff00000fff000) << 4;
        x = (x & 0x003f003f003f003f) | (x & 0x0fc00fc00fc00fc0) << 2;
        little_endian_store(ranks + i, bytewise_max(x, little_endian_load(ranks + i, 8)), 8);
    }
}

static inline void vector_raise(uint8_t *ranks, rank_vector to)
{
    const rank_vector old = vector_load(ranks), is_higher = (rank_vector)(to > old);
    const rank_vector raised = (to & is_higher) | (old & ~is_higher);
    memcpy(ranks, &raised, sizeof raised);
}

void hll_merge_narrow(uint8_t *ranks, uint32_t count, const uint8_t *narrow)
{
    for (uint32_t i = 0; i < count; i += 32) {
        const rank_vector pairs = vector_load(narrow + i / 2), even = pairs & 15, odd = pairs >> 4;
        vector_raise(ranks + i,
                     __builtin_shufflevector(even, odd, 0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23));
        vector_raise(ranks + i + 16,
                     __builtin_shufflevector(even, odd, 8, 24, 9, 25, 10, 26, 11, 27, 12, 28, 13, 29, 14, 30, 15, 31));
    }
}
