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
