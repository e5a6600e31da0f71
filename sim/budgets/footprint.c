/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/footprint.h"

#include "node/counters.h"
#include "node/meters.h"
#include "sim/world/world.h"

#include <inttypes.h>

#define BUCKET_BYTES_MAX 200u

static const struct {
    const char *name;
    const char *key_part; /* a counter belongs to the first gauge whose text is in its key */
    uint64_t noise;       /* the growth that the timing of GC and of allocations can explain */
} gauges[GAUGES] = {
    [GAUGE_MINUTES] = { "minute buckets", NULL, 8 },
    [GAUGE_HOURS] = { "hour buckets", NULL, 8 },
    [GAUGE_DAYS] = { "day buckets", NULL, 8 },
    [GAUGE_OPEN_REQUESTS] = { "counters of open requests", ":request:", 16 },
    [GAUGE_ENDED_REQUESTS] = { "counters of ended requests", ":ended:", 16 },
    [GAUGE_HOLDS] = { "holds", ":entries", 12 },
    [GAUGE_SUMS] = { "sums and marks", ":sums", 8 },
    [GAUGE_LIMITS] = { "buckets of limits", "limit", 16 },
    [GAUGE_OTHER_COUNTERS] = { "other counters", "", 4 },
    [GAUGE_KEY_BYTES] = { "bytes of keys", NULL, 32768 },
    [GAUGE_IDS] = { "ids", NULL, 16 },
    [GAUGE_ID_BYTES] = { "bytes of ids", NULL, 65536 },
};

static void count_counter(void *context, const struct visit *visit)
{
    uint64_t *values = context;
    struct bucket bucket;
    if (visit->name.len == 0) return;
    if (meter_bucket_of_name(visit->name, &bucket)) {
        values[bucket.resolution]++;
        return;
    }
    const struct bytes key = name_decode(visit->name).key;
    enum gauge g = GAUGE_OPEN_REQUESTS;
    while (g < GAUGE_OTHER_COUNTERS && bytes_find(key, gauges[g].key_part) >= key.len) g++;
    values[g]++;
}

void footprint_sample(struct footprint *f, struct sim *s)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (!sim_is_up(s, node)) continue;
        struct keyspace *k = node_keyspace(sim_node(s, node));
        const struct id_stats ids = keyspace_id_stats(k);
        uint64_t values[GAUGES] = {
            [GAUGE_KEY_BYTES] = keyspace_bytes(k), [GAUGE_IDS] = ids.count, [GAUGE_ID_BYTES] = ids.bytes
        };
        struct walk walk = { 0 };
        while (keyspace_walk(k, &walk, 64, count_counter, values)) continue;
        for (enum gauge g = 0; g < GAUGES; g++) f->peaks[g] = greater(f->peaks[g], values[g]);
    }
}

static uint64_t growth(const struct footprint *earlier, const struct footprint *later, enum gauge g)
{
    return greater(later->peaks[g], earlier->peaks[g]) - earlier->peaks[g];
}

void footprint_expect_level(struct sim *s, const struct footprint *earlier, const struct footprint *later,
                            uint32_t may_grow)
{
    uint64_t new_buckets = 0;
    for (enum gauge g = 0; g < GAUGES; g++) {
        if (g <= GAUGE_DAYS) new_buckets += growth(earlier, later, g);
        const uint64_t allowed = gauges[g].noise + (g == GAUGE_KEY_BYTES ? new_buckets * BUCKET_BYTES_MAX : 0);
        if (!(may_grow >> g & 1) && growth(earlier, later, g) > allowed)
            oracle_fail(s, 0, "MEMORY_LEVELS_OFF", "under steady traffic, the %s grow from %" PRIu64 " to %" PRIu64,
                        gauges[g].name, earlier->peaks[g], later->peaks[g]);
    }
    s->tally->checks[CHECK_MEMORY_LEVELS_OFF]++;
}
