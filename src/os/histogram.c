/* SPDX-License-Identifier: Apache-2.0 */
#include "os/histogram.h"

/* Buckets 0 to 3 are 0 to 3 us. Above that, the two bits below the highest one select among four per power of two. */
static uint32_t bucket_of(uint64_t us)
{
    if (us < 4) return (uint32_t)us;
    uint32_t octave = 63 - (uint32_t)__builtin_clzll(us);
    uint32_t bucket = 4 * (octave - 1) + ((uint32_t)(us >> (octave - 2)) & 3);
    return bucket < HISTOGRAM_BUCKETS ? bucket : HISTOGRAM_BUCKETS - 1;
}

static uint64_t bucket_end(uint32_t bucket)
{
    if (bucket < 4) return bucket;
    uint32_t octave = bucket / 4 + 1;
    return ((UINT64_C(4) + bucket % 4 + 1) << (octave - 2)) - 1;
}

void histogram_add(struct histogram *h, uint64_t us)
{
    atomic_fetch_add_explicit(&h->counts[bucket_of(us)], 1, memory_order_relaxed);
}

uint64_t histogram_percentile(const struct histogram *h, double percent)
{
    uint64_t total = 0, below = 0;
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++) total += atomic_load_explicit(&h->counts[i], memory_order_relaxed);
    if (total == 0) return 0;
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        below += atomic_load_explicit(&h->counts[i], memory_order_relaxed);
        if ((double)below * 100 >= (double)total * percent) return bucket_end(i);
    }
    return bucket_end(HISTOGRAM_BUCKETS - 1);
}
