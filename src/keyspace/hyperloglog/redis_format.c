/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hyperloglog/redis_format.h"

#define MAGIC "HYLL"
#define MAGIC_BYTES 4
#define ENCODING_AT 4
#define ESTIMATE_AT 8
#define SPARSE_BYTES_MAX 3000u /* the default of hll-sparse-max-bytes */

#define LONG_ZEROES_BIT 0x40u
#define RANK_BIT 0x80u
#define SHORT_ZEROES_MAX 64u
#define RUN_RANK_MAX 32u
#define RUN_LENGTH_MAX 4u

enum encoding { ENCODING_DENSE, ENCODING_SPARSE };

struct run {
    uint32_t rank, length;
};

/* Reading */

static struct run run_read(struct reader *r)
{
    const uint32_t first = reader_u8(r);
    if (first & RANK_BIT) return (struct run){ first / RUN_LENGTH_MAX % RUN_RANK_MAX + 1, first % RUN_LENGTH_MAX + 1 };
    if (first & LONG_ZEROES_BIT) return (struct run){ 0, (first % SHORT_ZEROES_MAX << 8 | reader_u8(r)) + 1 };
    return (struct run){ 0, first + 1 };
}

/* False unless the runs cover exactly all registers. `h` may be NULL. */
static bool merge_runs(struct reader r, struct hll *h)
{
    uint32_t index = 0;
    while (reader_left(&r) > 0) {
        const struct run run = run_read(&r);
        if (r.failed || run.length > HLL_REGISTERS - index) return false;
        for (uint32_t i = 0; h && run.rank > 0 && i < run.length; i++) hll_raise(&h->ranks[index + i], run.rank);
        index += run.length;
    }
    return index == HLL_REGISTERS;
}

enum err hll_parse(struct bytes string, struct hll *h)
{
    struct reader r = reader_of(string);
    const uint8_t *header = reader_take(&r, HLL_HEADER_BYTES);
    if (!header || memcmp(header, MAGIC, MAGIC_BYTES) != 0) return ERR_NOT_HLL;
    if (header[ENCODING_AT] == ENCODING_SPARSE)
        return merge_runs(r, NULL) && merge_runs(r, h) ? ERR_OK : ERR_CORRUPT_HLL;
    if (header[ENCODING_AT] != ENCODING_DENSE || string.len != HLL_STRING_BYTES_MAX) return ERR_NOT_HLL;
    if (h) hll_merge_packed(h->ranks, HLL_REGISTERS, r.ptr);
    return ERR_OK;
}

/* Writing */

static struct run run_at(const struct hll *h, uint32_t index)
{
    struct run run = { h->ranks[index], 1 };
    const uint32_t length_max = run.rank > 0 ? RUN_LENGTH_MAX : HLL_REGISTERS;
    while (run.length < length_max && index + run.length < HLL_REGISTERS && h->ranks[index + run.length] == run.rank)
        run.length++;
    return run;
}

/* Returns the string's length, or 0 if it has to be dense. */
static size_t write_runs(const struct hll *h, uint8_t *string)
{
    size_t len = HLL_HEADER_BYTES;
    for (uint32_t index = 0; index < HLL_REGISTERS;) {
        const struct run run = run_at(h, index);
        const uint32_t n = run.length - 1;
        if (run.rank == 0 && run.length > SHORT_ZEROES_MAX) string[len++] = (uint8_t)(LONG_ZEROES_BIT | n >> 8);
        string[len++] = (uint8_t)(run.rank > 0 ? RANK_BIT | (run.rank - 1) * RUN_LENGTH_MAX | n : n);
        if (run.rank > RUN_RANK_MAX || len > SPARSE_BYTES_MAX) return 0;
        index += run.length;
    }
    return len;
}

size_t hll_format(const struct hll *h, uint8_t ret_string[HLL_STRING_BYTES_MAX])
{
    const size_t sparse_len = write_runs(h, ret_string);
    static const uint8_t empty_header[HLL_HEADER_BYTES] = MAGIC;
    memcpy(ret_string, empty_header, sizeof empty_header);
    ret_string[ENCODING_AT] = sparse_len > 0 ? ENCODING_SPARSE : ENCODING_DENSE;
    little_endian_store(ret_string + ESTIMATE_AT, (uint64_t)hll_estimate(h), 8);
    if (sparse_len > 0) return sparse_len;
    hll_pack(h->ranks, HLL_REGISTERS, ret_string + HLL_HEADER_BYTES);
    return HLL_STRING_BYTES_MAX;
}
