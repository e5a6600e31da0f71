/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/budget_set.h"

#include "os/text.h"
#include "resp/script/source.h"

#include <inttypes.h>

#define REQUEST_INFIX ":request:"
#define DIGEST_BYTES 8 /* of the budgets' keys, at the start of each value of a request */

/* The facts about a name. The first four are its keys; RECORD stands for all the others. */
enum { SPENT = 1, ENTRIES = 2, SUMS = 4, RECORD = 8, PROVEN = 16, CREDITED = 32, TAKEN = 64, OMITTED = 128 };

static const char *const suffixes[] = { ":spent", ":entries", ":sums", ":entries:history", ":entries:ended:" };

struct budget_key {
    struct bytes name;
    uint32_t part; /* 0: no budget has such a key */
    bool is_request;
};

static const uint8_t *find(struct bytes text, const char *part)
{
    return text.len > 0 ? memmem(text.ptr, text.len, part, strlen(part)) : NULL;
}

static uint32_t facts_of(const struct budget_set *set, uint32_t db, struct bytes name)
{
    return row_table_find(&set->table, row_table_hash(name, db))->value;
}

/* Both a name and an id may contain the infix. The longest name of a known budget wins, or else the shortest. */
static struct budget_key split_request(const struct budget_set *set, uint32_t db, struct bytes key)
{
    struct budget_key k = { 0 };
    for (const uint8_t *at = find(key, REQUEST_INFIX); at;) {
        const struct bytes name = bytes_of(key.ptr, (size_t)(at - key.ptr));
        if (!k.part || facts_of(set, db, name) & SUMS) k = (struct budget_key){ name, RECORD, true };
        at = find(bytes_after(key, name.len + 1), REQUEST_INFIX);
    }
    return k;
}

static struct budget_key split_key(const struct budget_set *set, uint32_t db, struct bytes key)
{
    if (key.len > NAME_BYTES_MAX / 2) return (struct budget_key){ 0 };
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        const size_t len = strlen(suffixes[i]) + (i == 4); /* a digit follows the last */
        if (key.len > len && bytes_starts_with(bytes_after(key, key.len - len), suffixes[i]))
            return (struct budget_key){ bytes_of(key.ptr, key.len - len), i < 3 ? 1U << i : RECORD, false };
    }
    return split_request(set, db, key);
}

/* An ordinary key of another type may have such a name. */
static struct budget_key split_row(const struct budget_set *set, const struct row *row)
{
    const struct budget_key k = split_key(set, row->db, row->name);
    const bool is_zset = k.part == ENTRIES || (k.part == RECORD && !k.is_request && row->type == DATA_ZSET);
    const bool fits = k.part == SPENT ? data_type_is_scalar(row->type) : row->type == (is_zset ? DATA_ZSET : DATA_HASH);
    return fits && !row->is_receipt ? k : (struct budget_key){ 0 };
}

/* As in holds.lua, for a request with one budget. */
static struct script_id digest_of(struct bytes name)
{
    char keys[2 * NAME_BYTES_MAX], *end = keys;
    for (size_t i = 0; i < 3; i++) end = stpcpy(stpcpy(mempcpy(end, name.ptr, name.len), suffixes[i]), "\n");
    return script_id_of(bytes_of(keys, (size_t)(end - keys) - 1));
}

static bool has_digest(const struct row *row, struct bytes name)
{
    return row->text.len >= DIGEST_BYTES && memcmp(row->text.ptr, digest_of(name).hex, DIGEST_BYTES) == 0;
}

static bool is_whole(uint32_t facts)
{
    if (!(facts & PROVEN) || facts & OMITTED) return false;
    return facts & SUMS ? facts & ENTRIES || !(facts & CREDITED) : facts & SPENT && !(facts & ENTRIES);
}

static bool has_tag(struct bytes name)
{
    const uint8_t *open = find(name, "{");
    return open && find(bytes_after(name, (size_t)(open - name.ptr)), "}") && open[1] != '}';
}

/* Collecting */

static void note(struct budget_set *set, uint32_t db, struct bytes name, uint32_t facts)
{
    set->names.failed |= !row_table_reserve(&set->table, 2); /* the second is for budget_set_load */
    if (set->names.failed) return;
    struct row_entry *entry = row_table_add(&set->table, row_table_hash(name, db));
    if (entry->value == 0) {
        buffer_u8(&set->names, (uint8_t)db);
        buffer_string(&set->names, name);
    }
    entry->value |= facts | (set->is_partial ? OMITTED : 0);
    set->has_budgets |= (facts & PROVEN) != 0;
}

void budget_set_omit(struct budget_set *set, uint32_t db, struct bytes key)
{
    const struct budget_key k = split_key(set, db, key);
    if (k.part) note(set, db, k.name, k.part | OMITTED);
}

static uint32_t evidence_of(struct budget_key k, const struct row *row)
{
    const bool has_id = find(row->field, REQUEST_INFIX) && find(row->field, " ");
    if (k.is_request) return has_digest(row, k.name) || find(row->text, ":entries\",\"") ? PROVEN : 0;
    if (k.part == SUMS && has_id) return PROVEN | (find(row->text, "TTL") ? 0 : CREDITED); /* those have no entry */
    if (k.part == SUMS)
        return bytes_equal_folded(row->field, "version") || bytes_equal_folded(row->field, "cap") ? PROVEN : 0;
    return k.part == RECORD || (k.part == ENTRIES && has_id) ? PROVEN : 0;
}

void budget_set_add(struct budget_set *set, const struct row *row, bool is_taken)
{
    const struct budget_key k = split_row(set, row);
    if (k.part) note(set, row->db, k.name, k.part | evidence_of(k, row) | (is_taken ? TAKEN : OMITTED));
}

void budget_set_load(struct budget_set *set, struct row *row, const struct pipeline *node, bool writes,
                     const struct output *out)
{
    const struct budget_key k = split_row(set, row);
    budget_set_add(set, row, true);
    if (set->undecided && !bytes_equal(set->undecided->name, row->name)) set->undecided = NULL;
    if (!k.part || set->names.failed) return;
    const uint32_t facts = facts_of(set, row->db, k.name);
    if (facts & PROVEN && node->shards && !has_tag(k.name) && !set->lacks_tag) {
        char shown[INPUT_SHOWN_BYTES];
        text_show(k.name, shown, sizeof shown);
        output_error(out,
                     "warning: with shards, a budget's name needs a {hash tag}, so every step on \"%s\" will fail with "
                     "CROSSSLOT; to rename such budgets, import a file with --tag-budgets",
                     shown);
        set->lacks_tag = true;
    }
    struct row_entry *key = row_table_add(&set->table, row_table_hash(row->name, DATABASES + row->db));
    const bool replaces = set->is_complete ? is_whole(facts) : (facts & (PROVEN | OMITTED)) == PROVEN;
    if (k.part != SPENT && key->value == 0) set->undecided = row;
    if (replaces && set->undecided) set->undecided->starts_key = true;
    if (replaces || set->is_complete) set->undecided = NULL;
    key->value = writes;
}

bool budget_set_complete(struct budget_set *set, const struct output *out)
{
    char shown[INPUT_SHOWN_BYTES];
    uint64_t partial = 0;
    if (set->names.failed) output_error(out, "%s", err_text(ERR_NOMEM));
    if (set->names.failed || set->is_complete) return !set->names.failed;
    for (struct reader r = reader_of(buffer_view(&set->names)); reader_left(&r) > 0;) {
        const uint32_t db = reader_u8(&r);
        const struct bytes name = reader_string(&r, NAME_BYTES_MAX);
        const uint32_t facts = facts_of(set, db, name);
        const bool is_likely = facts & PROVEN || (facts & ENTRIES && facts & SUMS && facts & OMITTED);
        const bool is_deleted = !(facts & (SPENT | ENTRIES | SUMS)); /* its records have outlived it */
        if (is_whole(facts))
            set->databases |= 1U << db;
        else if (is_likely && !is_deleted && facts & TAKEN && partial++ == 0)
            text_show(name, shown, sizeof shown);
    }
    if (partial > 0)
        output_error(out,
                     "warning: only a part of %" PRIu64 " budget%s is included, such as \"%s\", which restores a wrong "
                     "balance; export and import with counter,decimal,hash,zset among --types, with a --match that "
                     "covers NAME:*, and without --skip",
                     partial, output_plural(partial), shown);
    set->is_complete = true;
    return true;
}

/* Deleting */

static bool is_stale(const struct budget_set *set, uint32_t db, const redisReply *key)
{
    const struct budget_key k = split_key(set, db, redis_reply_bytes(key));
    return k.part && is_whole(facts_of(set, db, k.name)) &&
           !row_table_find(&set->table, row_table_hash(redis_reply_bytes(key), DATABASES + db))->hash;
}

static void prune_page(const struct budget_set *set, struct pipeline *node, uint32_t db, const redisReply *keys,
                       const char *command, uint64_t *count)
{
    size_t commands = 0;
    for (size_t i = 0; i < keys->elements; i++)
        if (is_stale(set, db, keys->element[i]))
            pipeline_key_command(node, "TYPE", 1, redis_reply_bytes(keys->element[i]));
    for (size_t i = 0; i < keys->elements; i++) {
        const struct bytes key = redis_reply_bytes(keys->element[i]);
        const redisReply *type =
            is_stale(set, db, keys->element[i]) ? pipeline_expect(node, "TYPE", REDIS_REPLY_STATUS) : NULL;
        if (type && (!split_key(set, db, key).is_request || strcmp(type->str, "hash") == 0)) {
            pipeline_key_command(node, command, 1, key);
            commands++;
        }
    }
    for (int64_t found; commands-- > 0 && pipeline_expect_integer(node, command, &found);) *count += (uint64_t)found;
}

bool budget_set_prune(const struct budget_set *set, struct pipeline *node, uint32_t db, bool writes, uint64_t *count)
{
    struct pipeline_scan scan = { node, "SCAN", .options = { bytes_of_text("COUNT"), bytes_of_text("1000") } };
    for (const redisReply *keys; (keys = pipeline_scan_next(&scan));)
        prune_page(set, node, db, keys, writes ? "DEL" : "EXISTS", count);
    return pipeline_scan_end(&scan);
}

/* Renaming */

/* Returns `text` with braces in `name`, which is a part of it. */
static struct bytes add_tag(struct bytes text, struct bytes name, uint64_t parts, struct buffer *room)
{
    const size_t start = (size_t)(name.ptr - text.ptr);
    size_t len = 0;
    while (len < name.len && (name.ptr[len] != ':' || --parts > 0)) len++;
    buffer_clear(room);
    buffer_bytes(room, bytes_of(text.ptr, start));
    buffer_u8(room, '{');
    buffer_bytes(room, bytes_of(name.ptr, len));
    buffer_u8(room, '}');
    buffer_bytes(room, bytes_after(text, start + len));
    return room->failed ? text : buffer_view(room);
}

bool budget_set_tag(const struct budget_set *set, uint64_t parts, struct input *in, struct row *row,
                    struct buffer room[2])
{
    const struct budget_key k = split_row(set, row);
    if (set->names.failed) return input_fail(in, "%s", err_text(ERR_NOMEM));
    if (!k.part || !(facts_of(set, row->db, k.name) & PROVEN) || has_tag(k.name)) return true;
    row->name = add_tag(row->name, k.name, parts, &room[0]);
    const struct bytes name = bytes_of(row->name.ptr, k.name.len + 2);
    if (facts_of(set, row->db, name)) return input_reject(in, "the budget", k.name, "is also in the file with a tag");
    const uint8_t *space = k.part & (ENTRIES | SUMS) ? find(row->field, " ") : NULL;
    const struct budget_key owner = split_request(
        set, row->db, bytes_after(row->field, space ? (size_t)(space + 1 - row->field.ptr) : row->field.len));
    if (owner.part && !has_tag(owner.name) && row->field.len <= NAME_BYTES_MAX - 2) {
        row->field = add_tag(row->field, owner.name, parts, &room[1]);
    } else if (k.is_request && has_digest(row, k.name)) {
        buffer_clear(&room[1]);
        buffer_bytes(&room[1], bytes_of(digest_of(name).hex, DIGEST_BYTES));
        buffer_bytes(&room[1], bytes_after(row->text, DIGEST_BYTES));
        row->text = buffer_view(&room[1]);
    } else if (k.is_request) {
        input_warn(in, WARN_SHARED_REQUEST, "the budget", k.name,
                   "shares requests with others; after the rename, their steps fail with IDREUSED, so settle open "
                   "ones before the export");
    }
    return !(room[0].failed || room[1].failed) || input_fail(in, "%s", err_text(ERR_NOMEM));
}

void budget_set_release(struct budget_set *set)
{
    row_table_release(&set->table);
    buffer_release(&set->names);
}
