/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/dump.h"

#include "crdt/replicas.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>

struct dump {
    const struct replicas *replicas;
    struct bytes key;
    uint64_t now_ms;
};

/* Times are in ms from now. */
static double from_now(const struct dump *d, uint64_t time_us)
{
    return (double)(int64_t)(time_us - d->now_ms * 1000) / 1000;
}

static void print_generation(const struct dump *d, generation_id g)
{
    if (generation_is_legacy(g))
        fprintf(stderr, "g#%" PRIu64, g);
    else
        fprintf(stderr, "g%.3f%s", from_now(d, generation_born(g)),
                generation_origin(g) == ORIGIN_AFTER_TTL ? "*" : "");
}

static void print_ttl(const struct dump *d, const char *label, const struct ttl *ttl)
{
    if (ttl->timestamp == 0) return;
    fprintf(stderr, "; %s ", label);
    print_generation(d, ttl->since);
    fprintf(stderr, " to %.3f", from_now(d, ttl->timestamp));
    if (ttl->at_ms < EXPIRY_NEVER) fprintf(stderr, " at %.0f", from_now(d, ttl->at_ms * 1000));
}

static void print_extras(const struct dump *d, const struct extras *x)
{
    fprintf(stderr, "; added at %" PRIu64 "%s", x->add_seq, x->after ? ", open" : "");
    if (x->is_decimal) fputs(", decimal", stderr);
    if (x->self_baseline.seq > 0)
        fprintf(stderr, "; self baseline %" PRIu64 "=%" PRIx64, x->self_baseline.seq, (uint64_t)x->self_baseline.net);
    for (const struct part *p = x->parts.items; x->parts.count > 0 && p < x->parts.items + x->parts.count; p++) {
        fprintf(stderr, "; part %" PRIu64 "=%" PRIx64 "%s ", p->seq, (uint64_t)p->net, p->is_decimal ? " decimal" : "");
        print_generation(d, p->generation);
    }
    if (x->assigned.timestamp.time > 0) fprintf(stderr, "; reset at %.3f", from_now(d, x->assigned.timestamp.time));
    if (x->assigned.has_value) {
        fprintf(stderr, "; value %" PRIx64 "%s ", (uint64_t)x->assigned.value, x->assigned.created > 0 ? " NX" : "");
        print_generation(d, x->assigned.generation);
        if (x->assigned.fraction != 0) fprintf(stderr, ", fraction %" PRId64, x->assigned.fraction);
        if (x->assigned.text) fprintf(stderr, ", text of %u bytes", x->assigned.text_len);
    }
    for (uint32_t i = 0; i < x->baselines.count; i++) {
        const struct replica_baseline *b = &x->baselines.items[i];
        if (b->incarnation_id == 0)
            fprintf(stderr, "; baseline for %02x %" PRIu64, replicas_id(d->replicas, b->replica)->bytes[0],
                    b->baseline.seq);
        else
            fprintf(stderr, ", provenance at %" PRIu64 " (part %d)", b->baseline.seq, (int)b->resolved);
    }
    print_ttl(d, "TTL", &x->ttls.current);
    print_ttl(d, "ended", &x->ttls.ended);
    const struct deferred_ttl *deferred = extras_deferred_ttl(x);
    if (deferred)
        print_ttl(d, "deferred", &(struct ttl){ GENERATION_LEGACY_FIRST, deferred->timestamp, deferred->at_ms });
    for (uint32_t i = 0; i < extras_part_baselines_count(x); i++) {
        const struct part_baseline *b = &x->rare->baselines[i];
        fprintf(stderr, "; baseline for %02x %" PRIu64 " in ", replicas_id(d->replicas, b->replica)->bytes[0],
                b->baseline.seq);
        print_generation(d, b->generation);
    }
}

static void print_counter(void *context, const struct visit *visit)
{
    const struct dump *d = context;
    const struct name_parts name = name_decode(visit->name);
    for (uint32_t i = 0; i < visit->count && bytes_equal(name.key, d->key); i++) {
        const struct entry *entry = &visit->entries[i].entry;
        fprintf(stderr, "  %s%.*s replica %02x: %" PRIu64 "=%" PRIx64 " ", name.kind == NAME_HEAD ? "head" : "",
                (int)name.field.len, name.field.len > 0 ? (const char *)name.field.ptr : "",
                replicas_id(d->replicas, visit->entries[i].replica)->bytes[0], entry->seq, (uint64_t)entry->net);
        print_generation(d, entry->generation);
        if (entry->position > 0) fprintf(stderr, "; position %u", entry->position);
        if (entry->extras) print_extras(d, entry->extras);
        fprintf(stderr, "\n");
    }
}

void dump_key(struct sim *s, const char *key)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (!sim_is_up(s, node)) continue;
        struct node *n = sim_node(s, node);
        struct dump d = { node_replicas(n), bytes_of_text(key), sim_wall_ms(s, 0) };
        struct walk walk = { 0 };
        fprintf(stderr, "n%u holds of %s (amounts in hex):\n", node, key);
        while (keyspace_walk(node_keyspace(n), &walk, 1024, print_counter, &d)) continue;
    }
}

static void note_first_key(void *context, const struct visit *visit)
{
    struct name_buffer *first = context;
    const struct bytes key = name_decode(visit->name).key;
    if (first->bytes[0] == 0 && visit->name.len > 0) memcpy(first->bytes, key.ptr, key.len);
}

void dump_any_key(struct sim *s)
{
    struct name_buffer first = { 0 };
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        struct walk walk = { 0 };
        while (sim_is_up(s, node) &&
               keyspace_walk(node_keyspace(sim_node(s, node)), &walk, 1024, note_first_key, &first))
            continue;
    }
    dump_key(s, (const char *)first.bytes);
}
