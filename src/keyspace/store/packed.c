/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/packed.h"

#include "keyspace/store/serialized.h"

/* Most columns are 0 for an entry that only has increments, and then take no space. Decimals are split into a whole
 * part and a fraction, so that they fit, and so that the fractions have a common divisor. */
enum column {
    COLUMN_SLOT,
    COLUMN_GENERATION, /* of the cell */
    COLUMN_REPLICA,
    COLUMN_SEQ,
    COLUMN_FLAGS,
    COLUMN_OPEN_WHOLE, /* the amount of the open part */
    COLUMN_OPEN_FRACTION,
    COLUMN_OPEN_GENERATION, /* its difference from the cell's */
    COLUMN_ADD_SEQ,         /* this and the other seqs are distances from the entry's */
    COLUMN_BASELINE_SEQ,    /* of the self baseline */
    COLUMN_BASELINE_NET,
    COLUMN_PART_SEQ, /* of the integer increments that preceded the first decimal one */
    COLUMN_PART_WHOLE,
    COLUMN_ASSIGNED_TIME, /* an import or a copy assigns its buckets */
    COLUMN_ASSIGNED_WHOLE,
    COLUMN_ASSIGNED_FRACTION,
    COLUMNS,
};
_Static_assert(COLUMNS == BIT_TABLE_COLUMNS, "a row has a value for each column");

enum row_flag {
    ROW_HAS_EXTRAS = 1 << 0,
    ROW_IS_AFTER = 1 << 1,
    ROW_IS_DECIMAL = 1 << 2,
    ROW_HAS_PART = 1 << 3,
    ROW_HAS_VALUE = 1 << 4,
};

/* The columns that add up to a row's amount. */
static const struct {
    enum column column;
    int64_t unit;
} summands[] = {
    { COLUMN_OPEN_WHOLE, DECIMAL_ONE },     { COLUMN_OPEN_FRACTION, 1 },     { COLUMN_PART_WHOLE, DECIMAL_ONE },
    { COLUMN_ASSIGNED_WHOLE, DECIMAL_ONE }, { COLUMN_ASSIGNED_FRACTION, 1 },
};
#define SUMMANDS (sizeof summands / sizeof *summands)

/* Writing */

static bool extras_fit_row(const struct replica_entry *writer, generation_id generation)
{
    const struct extras *x = writer->entry.extras;
    const struct assignment *a = &x->assigned;
    const struct part *part = x->parts.count > 0 ? x->parts.items : NULL;
    if (extras_have_baselines(x) || extras_have_ttl(x) || x->ttls.ended.timestamp > 0 || x->rare) return false;
    if (a->text || a->created > 0 || (a->has_value && a->generation != generation)) return false;
    if (a->timestamp.time > 0 && a->timestamp.replica != writer->replica) return false;
    if (x->parts.count > 1 || !net_is_narrow(x->self_baseline.net)) return false;
    return !part ||
           (!part->is_decimal && part->generation == generation && net_is_narrow(part->net - x->self_baseline.net));
}

static int64_t row_flags(const struct extras *x)
{
    return ROW_HAS_EXTRAS | (x->after ? ROW_IS_AFTER : 0) | (x->is_decimal ? ROW_IS_DECIMAL : 0) |
           (x->parts.count > 0 ? ROW_HAS_PART : 0) | (x->assigned.has_value ? ROW_HAS_VALUE : 0);
}

/* Returns the net before the open part. */
static int128 row_write_extras(const struct entry *entry, int64_t *values)
{
    const struct extras *x = entry->extras;
    values[COLUMN_FLAGS] = row_flags(x);
    values[COLUMN_ADD_SEQ] = x->add_seq == entry->seq ? 0 : (int64_t)seq_mirror(x->add_seq, entry->seq) + 1;
    values[COLUMN_BASELINE_SEQ] = (int64_t)seq_mirror(x->self_baseline.seq, entry->seq);
    values[COLUMN_BASELINE_NET] = (int64_t)x->self_baseline.net;
    values[COLUMN_ASSIGNED_TIME] = (int64_t)x->assigned.timestamp.time;
    values[COLUMN_ASSIGNED_WHOLE] = x->assigned.value;
    values[COLUMN_ASSIGNED_FRACTION] = x->assigned.fraction;
    if (x->parts.count == 0) return x->self_baseline.net;
    values[COLUMN_PART_SEQ] = (int64_t)seq_mirror(x->parts.items->seq, entry->seq);
    values[COLUMN_PART_WHOLE] = (int64_t)(x->parts.items->net - x->self_baseline.net);
    return x->parts.items->net;
}

static bool row_write(struct packed_place place, const struct replica_entry *writer, struct bit_row *ret_row)
{
    const struct entry *entry = &writer->entry;
    if (entry->seq == 0 || entry->position > 0 || (entry->extras && !extras_fit_row(writer, place.generation)))
        return false;
    *ret_row = (struct bit_row){ { [COLUMN_SLOT] = place.slot,
                                   [COLUMN_GENERATION] = (int64_t)place.generation,
                                   [COLUMN_REPLICA] = writer->replica,
                                   [COLUMN_SEQ] = (int64_t)entry->seq,
                                   [COLUMN_OPEN_GENERATION] = (int64_t)(entry->generation - place.generation) } };
    const int128 open = entry->net - (entry->extras ? row_write_extras(entry, ret_row->values) : 0);
    const bool is_decimal = entry->extras && entry->extras->is_decimal;
    if (is_decimal ? open < DECIMAL_MIN || open > DECIMAL_MAX : !net_is_narrow(open)) return false;
    ret_row->values[COLUMN_OPEN_WHOLE] = is_decimal ? decimal_whole(open) : (int64_t)open;
    ret_row->values[COLUMN_OPEN_FRACTION] = is_decimal ? decimal_fraction(open) : 0;
    return true;
}

bool packed_rows_write(const struct replicas *replicas, struct packed_place place, struct counter_view view,
                       struct bit_row *ret_rows)
{
    if (view.count > PACKED_ENTRIES_MAX) return false;
    decimal sum = 0;
    for (uint32_t i = 0; i < view.count; i++) {
        if (!row_write(place, &view.entries[i], &ret_rows[i])) return false;
        for (size_t at = 0; at < SUMMANDS; at++)
            sum += (decimal)ret_rows[i].values[summands[at].column] * summands[at].unit;
    }
    /* Rule (2). The limits of 64 bits stand for a clamped value, which only a cell has in full. */
    const struct evaluation e = counter_evaluate(replicas, view, &(struct lifetime){ 0 });
    return e.value > INT64_MIN && e.value < INT64_MAX && sum == decimal_make((int64_t)e.value, e.fraction);
}

/* Reading */

const struct bit_table *packed_table(struct run_index *runs, uint32_t run)
{
    if (runs->opened == run) return &runs->table;
    bit_table_open(run_at(runs, run)->table, &runs->table);
    runs->opened = run;
    runs->first_row = runs->end_row = 0;
    return &runs->table;
}

uint32_t packed_table_slot(const struct bit_table *t, uint32_t row)
{
    return (uint32_t)bit_table_get(t, row, COLUMN_SLOT);
}

uint32_t packed_row_slot(const struct bit_row *row)
{
    return (uint32_t)row->values[COLUMN_SLOT];
}

/* The first row of this slot or a higher one. */
static uint32_t table_seek(const struct bit_table *t, uint32_t slot)
{
    uint32_t low = 0, high = t->rows;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (packed_table_slot(t, middle) < slot)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct bucket_rows {
    const struct bit_table *table;
    uint32_t first, end;
};

static struct bucket_rows rows_of(const struct stripe *s, uint32_t address)
{
    struct run_index *runs = stripe_runs(s);
    REQUIRE(run_at(runs, address_run(address))->packed & address_bit(address));
    const struct bit_table *t = packed_table(runs, address_run(address));
    const uint32_t slot = address % RUN_SLOTS;
    /* A pass reads each bucket several times, and then the next one. */
    if (runs->end_row == 0 || packed_table_slot(t, runs->first_row) != slot) {
        const bool is_next = runs->end_row < t->rows && packed_table_slot(t, runs->end_row) == slot;
        runs->first_row = is_next ? runs->end_row : table_seek(t, slot);
        runs->end_row = runs->first_row + 1;
        while (runs->end_row < t->rows && packed_table_slot(t, runs->end_row) == slot) runs->end_row++;
    }
    return (struct bucket_rows){ t, runs->first_row, runs->end_row };
}

static inline decimal row_amount(const struct bit_table *t, uint32_t row)
{
    decimal amount = 0;
#pragma GCC unroll 8
    for (size_t at = 0; at < SUMMANDS; at++) {
        if (t->used >> summands[at].column & 1)
            amount += (decimal)bit_table_get(t, row, summands[at].column) * summands[at].unit;
    }
    return amount;
}

struct packed_value packed_value(const struct stripe *s, uint32_t address)
{
    const struct bucket_rows rows = rows_of(s, address);
    struct packed_value value = { 0, (generation_id)bit_table_get(rows.table, rows.first, COLUMN_GENERATION) };
    for (uint32_t row = rows.first; row < rows.end; row++) value.amount += row_amount(rows.table, row);
    return value;
}

void packed_values(struct run_index *runs, uint32_t run, uint64_t slots, decimal ret_amounts[RUN_SLOTS],
                   generation_id ret_generations[RUN_SLOTS])
{
    REQUIRE(slots != 0 && (slots & ~run_at(runs, run)->packed) == 0);
    const struct bit_table *t = packed_table(runs, run);
    uint32_t previous = RUN_SLOTS;
    for (uint32_t row = table_seek(t, (uint32_t)__builtin_ctzll(slots)); row < t->rows; row++) {
        const uint32_t slot = (uint32_t)bit_table_get(t, row, COLUMN_SLOT);
        if (slots >> slot == 0) break;
        if (!(slots >> slot & 1)) continue;
        ret_amounts[slot] = row_amount(t, row) + (slot == previous ? ret_amounts[slot] : 0);
        ret_generations[slot] = (generation_id)bit_table_get(t, row, COLUMN_GENERATION);
        previous = slot;
    }
}

/* Returns the net before the open part. */
static int128 row_read_extras(const int64_t *values, struct extras *ret_extras, struct part *room)
{
    static const struct extras none;
    const uint64_t seq = (uint64_t)values[COLUMN_SEQ], add_seq = (uint64_t)values[COLUMN_ADD_SEQ];
    const generation_id generation = (generation_id)values[COLUMN_GENERATION];
    const int64_t flags = values[COLUMN_FLAGS];
    struct extras *x = ret_extras;
    *x = none;
    x->add_seq = add_seq == 0 ? seq : seq_mirror(add_seq - 1, seq);
    x->after = flags & ROW_IS_AFTER;
    x->is_decimal = flags & ROW_IS_DECIMAL;
    x->self_baseline =
        (struct baseline){ seq_mirror((uint64_t)values[COLUMN_BASELINE_SEQ], seq), values[COLUMN_BASELINE_NET] };
    if (values[COLUMN_ASSIGNED_TIME] != 0)
        x->assigned.timestamp =
            (struct timestamp){ (uint64_t)values[COLUMN_ASSIGNED_TIME], (uint32_t)values[COLUMN_REPLICA] };
    x->assigned.has_value = flags & ROW_HAS_VALUE;
    x->assigned.generation = flags & ROW_HAS_VALUE ? generation : 0;
    x->assigned.value = values[COLUMN_ASSIGNED_WHOLE];
    x->assigned.fraction = values[COLUMN_ASSIGNED_FRACTION];
    if (!(flags & ROW_HAS_PART)) return x->self_baseline.net;
    *room = (struct part){ generation, seq_mirror((uint64_t)values[COLUMN_PART_SEQ], seq),
                           x->self_baseline.net + values[COLUMN_PART_WHOLE], false };
    x->parts = (struct part_list){ room, 1 };
    return room->net;
}

struct counter_view packed_view(const struct stripe *s, uint32_t address, struct counter_room *room)
{
    const struct bucket_rows rows = rows_of(s, address);
    struct decoded_entries *decoded = &room->decoded;
    for (uint32_t i = 0; i < rows.end - rows.first; i++) {
        struct bit_row row;
        bit_table_read(rows.table, rows.first + i, &row);
        const int64_t *values = row.values, whole = values[COLUMN_OPEN_WHOLE];
        struct entry entry = {
            .seq = (uint64_t)values[COLUMN_SEQ],
            .extras = values[COLUMN_FLAGS] & ROW_HAS_EXTRAS ? &decoded->extras[i] : NULL,
            .net = values[COLUMN_FLAGS] & ROW_IS_DECIMAL ? decimal_make(whole, values[COLUMN_OPEN_FRACTION]) : whole,
            .generation = (generation_id)values[COLUMN_GENERATION] + (generation_id)values[COLUMN_OPEN_GENERATION],
        };
        if (entry.extras) entry.net += row_read_extras(values, entry.extras, &decoded->parts[i]);
        decoded->entries[i] = (struct replica_entry){ (uint32_t)values[COLUMN_REPLICA], entry };
    }
    return (struct counter_view){ decoded->entries, rows.end - rows.first };
}

size_t packed_bytes(const struct stripe *s, uint32_t address)
{
    const struct bucket_run *run = run_at(stripe_runs(s), address_run(address));
    const size_t count = (size_t)__builtin_popcountll(run->packed);
    return (RUN_BYTES + run->table_len + count - 1) / count;
}

/* Invariants */

/* The serialized encoding is lossless too, and independent of this one. */
static bool entries_are_equal(const struct replica_entry *a, const struct replica_entry *b)
{
    uint8_t bytes[2][SERIALIZED_ENTRY_BYTES_MAX + SERIALIZED_LISTS_BYTES_MAX];
    const struct entry_place place = entry_place_untimed(GENERATION_FIRST);
    return a->entry.net == b->entry.net && bytes_equal(bytes_of(bytes[0], serialized_write_entry(&place, a, bytes[0])),
                                                       bytes_of(bytes[1], serialized_write_entry(&place, b, bytes[1])));
}

const char *packed_check(const struct stripe *s, uint32_t address, generation_id generation, struct counter_view view)
{
    struct counter_room room;
    const struct counter_view packed = packed_view(s, address, &room);
    if (packed.count != view.count) return "packing has changed the number of a bucket's entries";
    for (uint32_t i = 0; i < view.count; i++) {
        if (!entries_are_equal(&packed.entries[i], &view.entries[i])) return "packing has changed an entry";
    }
    const struct evaluation e = counter_evaluate(s->keyspace->replicas, view, &(struct lifetime){ 0 });
    const struct packed_value value = packed_value(s, address);
    const bool is_same = value.amount == e.value * DECIMAL_ONE + e.fraction && value.generation == generation;
    return is_same ? NULL : "packing has changed the value of a bucket";
}
