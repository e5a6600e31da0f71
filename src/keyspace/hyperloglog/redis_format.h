/* SPDX-License-Identifier: Apache-2.0 */
/* redis_format: a HyperLogLog as the string that Redis stores, which GET returns and the PF commands accept.
 *
 *   header   "HYLL", 0 for dense or 1 for sparse, 3 unused bytes, the cached estimate as 8 little-endian bytes
 *   dense    all registers, packed
 *   sparse   runs that cover all registers:  00nnnnnn           n + 1 zeroes
 *                                            01nnnnnn nnnnnnnn  n + 1 zeroes
 *                                            1rrrrrnn           n + 1 registers of rank r + 1 */
#ifndef QUIPU_KEYSPACE_HYPERLOGLOG_REDIS_FORMAT_H
#define QUIPU_KEYSPACE_HYPERLOGLOG_REDIS_FORMAT_H

#include "keyspace/hyperloglog/registers.h"

#define HLL_HEADER_BYTES 16u
#define HLL_STRING_BYTES_MAX (HLL_HEADER_BYTES + HLL_PACKED_BYTES(HLL_REGISTERS))

/* Merges the string into *h, and ignores its cached estimate. ERR_NOT_HLL if the header or a dense length is wrong, and
 * ERR_CORRUPT_HLL if the runs are; *h is then unchanged. With h NULL it only checks. */
MUST_USE enum err hll_parse(struct bytes string, struct hll *h);
/* Sparse where Redis would keep it so by default. Returns the length. */
size_t hll_format(const struct hll *h, uint8_t ret_string[HLL_STRING_BYTES_MAX]);

#endif
