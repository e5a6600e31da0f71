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

#define WINDOW_BYTES 11u /* that has_infix_end reads; also the length of the shortest key of a request */

typedef uint8_t eight_bytes __attribute__((vector_size(8)));

static inline eight_bytes load_eight(const uint8_t *at)
{
    eight_bytes bytes;
    memcpy(&bytes, at, sizeof bytes);
    return bytes;
}

/* Whether "es?:", the end of REQUEST_INFIX, starts in one of the next eight bytes. */
static inline bool has_infix_end(const uint8_t *at)
{
    return (uint64_t)((load_eight(at) == 'e') & (load_eight(at + 1) == 's') & (load_eight(at + 3) == ':')) != 0;
}

/* Out of line, so that its caller needs no stack frame. */
__attribute__((noinline)) static bool has_infix(struct bytes key)
{
    return bytes_find(key, REQUEST_INFIX) < key.len;
}

bool budget_key_is_possible(struct bytes key)
{
    if (key.len < sizeof "n:sums" - 1) return false;
    const uint8_t *const end = key.ptr + key.len;
    if (memcmp(end - 4, "pent", 4) == 0 || memcmp(end - 4, "ries", 4) == 0 || memcmp(end - 4, "sums", 4) == 0 ||
        memcmp(end - 4, "tory", 4) == 0 || memcmp(end - 5, "ded:", 4) == 0)
        return true;
    if (key.len < WINDOW_BYTES) return false;
    for (size_t at = key.len - WINDOW_BYTES;; at -= lesser(at, 8)) {
        if (has_infix_end(key.ptr + at)) return has_infix(key);
        if (at <= sizeof "n:requ" - 1) return false;
    }
}

bool budget_key_next(struct bytes key, struct budget_key *split)
{
    for (size_t len = split->name.len + 1; len < key.len && len <= BUDGET_NAME_BYTES_MAX; len++) {
        if (key.ptr[len] != ':') continue;
        const struct bytes rest = bytes_after(key, len);
        enum budget_part part = 0;
        while (part < PARTS && !bytes_equal(rest, bytes_of_text(part_suffixes[part]))) part++;
        const bool is_request = rest.len >= sizeof REQUEST_INFIX && bytes_starts_with(rest, REQUEST_INFIX);
        if (part == PART_REQUEST && !is_request) continue;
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
