/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/entry.h"

#include "base/alloc.h"
#include "crdt/replicas.h"

/* Assignments */

static enum err text_copy(struct bytes text, struct assignment *a)
{
    uint8_t *copy = mem_alloc(text.len);
    if (!copy) return ERR_NOMEM;
    if (text.len > 0) memcpy(copy, text.ptr, text.len);
    a->text = copy;
    a->text_len = text.len & TEXT_LEN_MASK;
    return ERR_OK;
}

enum err assignment_set_value(struct assignment *a, const struct value *value)
{
    REQUIRE(!a->text && value->text.len <= TEXT_BYTES_MAX);
    if (value->form == VALUE_TEXT && text_copy(value->text, a) != ERR_OK) return ERR_NOMEM;
    a->has_value = true;
    a->value = value->integer;
    a->fraction = value->fraction;
    return ERR_OK;
}

void assignment_replace(struct assignment *a, struct assignment replacement)
{
    if (a->text) mem_free((void *)(uintptr_t)a->text);
    *a = replacement;
}

int assignment_compare(const struct assignment *a, const struct assignment *b)
{
    if (a->value != b->value) return a->value > b->value ? 1 : -1;
    if (a->fraction != b->fraction) return a->fraction > b->fraction ? 1 : -1;
    if (!a->text || !b->text) return (a->text != NULL) - (b->text != NULL);
    if (a->text_len != b->text_len) return a->text_len > b->text_len ? 1 : -1;
    return memcmp(a->text, b->text, a->text_len);
}

/* Extras */

void extras_free(struct extras *extras)
{
    if (!extras) return;
    if (extras->baselines.items) mem_free(extras->baselines.items);
    if (extras->parts.items) mem_free(extras->parts.items);
    if (extras->legacy.observed.items) mem_free(extras->legacy.observed.items);
    if (extras->assigned.text) assignment_replace(&extras->assigned, (struct assignment){ 0 });
    if (extras->rare) mem_free(extras->rare);
    mem_free(extras);
}

static size_t rare_bytes(uint32_t count)
{
    return sizeof(struct rare_extras) + count * sizeof(struct part_baseline);
}

enum err extras_reserve_rare(struct extras *x, uint32_t more)
{
    struct rare_extras *rare = mem_resize(x->rare, rare_bytes(extras_part_baselines_count(x) + more));
    if (!rare) return ERR_NOMEM;
    if (!x->rare) *rare = (struct rare_extras){ .count = 0 };
    x->rare = rare;
    return ERR_OK;
}

void extras_trim_rare(struct extras *x)
{
    if (!x->rare || x->rare->count > 0 || x->rare->deferred.timestamp > 0) return;
    mem_free(x->rare);
    x->rare = NULL;
}

enum err extras_raise_part_baseline(struct extras *x, struct part_baseline item)
{
    for (uint32_t i = 0; i < extras_part_baselines_count(x); i++) {
        struct part_baseline *held = &x->rare->baselines[i];
        if (held->replica != item.replica || held->generation != item.generation) continue;
        if (item.baseline.seq > held->baseline.seq) held->baseline = item.baseline;
        return ERR_OK;
    }
    if (extras_reserve_rare(x, 1) != ERR_OK) return ERR_NOMEM;
    x->rare->baselines[x->rare->count++] = item;
    return ERR_OK;
}

size_t extras_bytes(const struct extras *extras)
{
    if (!extras) return 0;
    const size_t baselines = (size_t)extras->baselines.count + extras->legacy.observed.count;
    return sizeof *extras + baselines * sizeof(struct replica_baseline) + extras->parts.count * sizeof(struct part) +
           extras->assigned.text_len + (extras->rare ? rare_bytes(extras->rare->count) : 0);
}

static enum err part_list_copy(const struct part_list *list, struct part_list *ret_copy)
{
    struct part *items = mem_alloc(list->count * sizeof *items);
    if (!items) return ERR_NOMEM;
    *ret_copy = (struct part_list){ memcpy(items, list->items, list->count * sizeof *items), list->count };
    return ERR_OK;
}

enum err extras_copy(const struct extras *extras, struct extras **ret_copy)
{
    if (!extras) {
        *ret_copy = NULL;
        return ERR_OK;
    }
    struct extras *copy = mem_alloc(sizeof *copy);
    if (!copy) return ERR_NOMEM;
    *copy = *extras;
    copy->baselines.items = copy->legacy.observed.items = NULL;
    copy->parts.items = NULL;
    copy->assigned.text = NULL;
    copy->rare = NULL;
    const struct baseline_list *observed = &extras->legacy.observed;
    enum err err = extras->baselines.count > 0 ? baseline_list_copy(&extras->baselines, &copy->baselines) : ERR_OK;
    if (err == ERR_OK && observed->count > 0) err = baseline_list_copy(observed, &copy->legacy.observed);
    if (err == ERR_OK && extras->parts.count > 0) err = part_list_copy(&extras->parts, &copy->parts);
    if (err == ERR_OK && extras->assigned.text)
        err = text_copy(assignment_value(&extras->assigned).text, &copy->assigned);
    if (err == ERR_OK && extras->rare) err = extras_reserve_rare(copy, extras->rare->count);
    if (err != ERR_OK) {
        extras_free(copy);
        return err;
    }
    if (extras->rare) memcpy(copy->rare, extras->rare, rare_bytes(extras->rare->count));
    *ret_copy = copy;
    return ERR_OK;
}

bool entry_is_tombstone(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    return x && entry->net == 0 && x->self_baseline.seq == entry->seq && x->self_baseline.net == 0 && !x->after &&
           !extras_have_assignment(x) && !extras_have_ttl(x) && x->baselines.count == 0 && x->parts.count == 0 &&
           !x->rare;
}

/* All entries of a counter */

bool timestamp_is_later(const struct replicas *replicas, struct timestamp a, struct timestamp b)
{
    if (a.time != b.time) return a.time > b.time;
    if (a.replica == b.replica) return false;
    return memcmp(replicas_id(replicas, a.replica), replicas_id(replicas, b.replica), sizeof(struct id128)) > 0;
}

bool assignment_hides(const struct replicas *replicas, const struct assignment *reset, const struct assignment *value)
{
    if (!value->has_value || reset->timestamp.time == 0) return false;
    if (value->created > 0) return reset->timestamp.time >= value->created;
    if (timestamp_equal(reset->timestamp, value->timestamp)) return !reset->has_value || reset->created > 0;
    return timestamp_is_later(replicas, reset->timestamp, value->timestamp);
}

static struct baseline baseline_raised(struct baseline baseline, const struct baseline_list *list,
                                       const struct replica_entry *writer)
{
    if (list->count == 0) return baseline;
    const struct baseline observed = baseline_list_effective(list, writer->replica, writer->entry.seq);
    return observed.seq > baseline.seq ? observed : baseline;
}

struct baseline entries_foreign_baseline(const struct replica_entry *entries, uint32_t count,
                                         const struct replica_entry *writer)
{
    struct baseline best = { 0 };
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *extras = entries[i].entry.extras;
        if (extras && entries[i].replica != writer->replica) best = baseline_raised(best, &extras->baselines, writer);
    }
    return best;
}

struct baseline entries_baseline(const struct replica_entry *entries, uint32_t count, uint32_t which,
                                 bool *ret_is_foreign)
{
    const struct extras *extras = entries[which].entry.extras;
    const struct baseline self = extras ? extras->self_baseline : (struct baseline){ 0 };
    *ret_is_foreign = false;
    if (count == 1) return self;
    const struct baseline foreign = entries_foreign_baseline(entries, count, &entries[which]);
    *ret_is_foreign = foreign.seq > 0 && foreign.seq >= self.seq;
    return *ret_is_foreign ? foreign : self;
}

/* At equal timestamps "none" wins, so an expired SET stays deleted. Divergent histories of one replica can assign two
 * values at one timestamp; the larger wins. */
static bool reset_is_later(const struct replicas *replicas, const struct assignment *a, const struct assignment *b)
{
    if (!timestamp_equal(a->timestamp, b->timestamp)) return timestamp_is_later(replicas, a->timestamp, b->timestamp);
    if (!a->has_value || a->created > 0) return true;
    if (!b->has_value || b->created > 0) return false;
    const int order = assignment_compare(a, b);
    return order != 0 ? order > 0 : a->generation > b->generation;
}

const struct replica_entry *entries_latest_reset(const struct replicas *replicas, const struct replica_entry *entries,
                                                 uint32_t count)
{
    const struct replica_entry *latest = NULL;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = entries[i].entry.extras;
        if (!x || x->assigned.timestamp.time == 0) continue;
        if (!latest || reset_is_later(replicas, &x->assigned, &latest->entry.extras->assigned)) latest = &entries[i];
    }
    return latest;
}

struct timestamp entries_observed_timestamp(const struct replicas *replicas, const struct replica_entry *entries,
                                            uint32_t count)
{
    const struct replica_entry *reset = entries_latest_reset(replicas, entries, count);
    struct timestamp timestamp = reset ? reset->entry.extras->assigned.timestamp : (struct timestamp){ 0 };
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = entries[i].entry.extras;
        if (x && x->assigned.created > timestamp.time)
            timestamp = (struct timestamp){ x->assigned.created, entries[i].replica };
    }
    return timestamp;
}

uint64_t entries_latest_timestamp(const struct replica_entry *entries, uint32_t count)
{
    uint64_t latest = 0;
    generation_id youngest = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = entries[i].entry.extras;
        youngest = greater(youngest, entries[i].entry.generation);
        if (!x) continue;
        youngest = greater(youngest, x->assigned.generation);
        for (uint32_t p = 0; p < x->parts.count; p++) youngest = greater(youngest, x->parts.items[p].generation);
        latest = greater(latest, greater(x->assigned.timestamp.time, x->assigned.created));
        latest = greater(latest, greater(x->ttls.current.timestamp, x->legacy.set.time));
        if (x->rare) latest = greater(latest, x->rare->deferred.timestamp);
    }
    return greater(latest, generation_born(youngest));
}

int64_t value_clamped(int128 value)
{
    if (value > INT64_MAX) return INT64_MAX;
    if (value < INT64_MIN) return INT64_MIN;
    return (int64_t)value;
}
