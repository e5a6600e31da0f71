/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/budget_keys.h"

const char *const part_suffixes[PARTS] = { SPENT_SUFFIX,       ":entries",      ":sums",
                                           ":entries:history", ENDED_INFIX "0", ENDED_INFIX "1",
                                           ENDED_INFIX "2",    ENDED_INFIX "3", ENDED_INFIX "4" };

enum key_type budget_part_type(enum budget_part part)
{
    if (part == PART_SPENT) return KEY_COUNTER;
    return part == PART_ENTRIES || part == PART_HISTORY ? KEY_SORTED_SET : KEY_HASH;
}

struct bytes budget_part_key(struct bytes name, enum budget_part part, struct budget_key_room *room)
{
    REQUIRE(part < PARTS);
    const struct bytes suffix = bytes_of_text(part_suffixes[part]);
    REQUIRE(name.len > 0 && name.len + suffix.len <= sizeof room->bytes);
    memcpy(room->bytes, name.ptr, name.len);
    memcpy(room->bytes + name.len, suffix.ptr, suffix.len);
    return bytes_of(room->bytes, name.len + suffix.len);
}

/* Looks for the infix's rarest letter. */
static bool has_request_infix(struct bytes key)
{
    const size_t len = sizeof REQUEST_INFIX - 1, before = sizeof ":re" - 1;
    if (key.len <= len) return false;
    const uint8_t *const end = key.ptr + key.len - len + before + 1;
    for (const uint8_t *q = key.ptr + 1 + before; (q = memchr(q, 'q', (size_t)(end - q))) != NULL; q++) {
        if (memcmp(q - before, REQUEST_INFIX, len) == 0) return true;
    }
    return false;
}

bool budget_key_is_possible(struct bytes key)
{
    if (key.len <= sizeof ":sums" - 1) return false;
    const uint8_t *const last = key.ptr + key.len - 4;
    return memcmp(last, "pent", 4) == 0 || memcmp(last, "ries", 4) == 0 || memcmp(last, "sums", 4) == 0 ||
           memcmp(last, "tory", 4) == 0 || memcmp(last - 1, "ded:", 4) == 0 || has_request_infix(key);
}

bool budget_key_next(struct bytes key, struct budget_key *split)
{
    for (size_t len = split->name.len + 1; len < key.len && len <= BUDGET_NAME_BYTES_MAX; len++) {
        if (key.ptr[len] != ':') continue;
        const struct bytes rest = bytes_after(key, len);
        enum budget_part part = 0;
        while (part < PARTS && !bytes_equal(rest, bytes_of_text(part_suffixes[part]))) part++;
        if (part == PART_REQUEST && !bytes_starts_with(rest, REQUEST_INFIX)) continue;
        *split = (struct budget_key){ bytes_of(key.ptr, len), part };
        return true;
    }
    return false;
}

struct bytes budget_name_of_sums(struct bytes key)
{
    const struct bytes suffix = bytes_of_text(part_suffixes[PART_SUMS]);
    const size_t len = key.len - lesser(key.len, suffix.len);
    return bytes_of(key.ptr, len <= BUDGET_NAME_BYTES_MAX && bytes_equal(bytes_after(key, len), suffix) ? len : 0);
}
