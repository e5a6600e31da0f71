/* SPDX-License-Identifier: Apache-2.0 */
/* histogram: durations in logarithmic buckets, four per power of two. One thread adds, any thread reads. */
#ifndef QUIPU_OS_HISTOGRAM_H
#define QUIPU_OS_HISTOGRAM_H

#include <stdatomic.h>
#include <stdint.h>

#define HISTOGRAM_BUCKETS 160 /* to 2^40 microseconds */

struct histogram {
    atomic_uint_fast64_t counts[HISTOGRAM_BUCKETS];
};

void histogram_add(struct histogram *h, uint64_t us);
/* The upper bound of the bucket that contains the percentile; 0 if the histogram is empty. */
uint64_t histogram_percentile(const struct histogram *h, double percent);

#endif
