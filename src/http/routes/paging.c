/* SPDX-License-Identifier: Apache-2.0 */
#include "http/routes/paging.h"

#include "http/query.h"

#include <inttypes.h>

#define CURSOR_DIGITS 20u

void paging_write_cursor(struct exchange *x, struct walk cursor)
{
    buffer_printf(&x->answer->body, ",\"cursor\":\"%08" PRIx32 "%04" PRIx16 "%08" PRIx32 "\"", process_tag(x->service),
                  (uint16_t)cursor.stripe, cursor.cell);
}

/* Accepts only this process's cursors. Any cell number in one is safe to use. */
static bool cursor_read(const struct service *service, struct bytes text, struct walk *ret_walk)
{
    uint64_t parts[2] = { 0 }; /* the process tag; stripe and cell */
    if (text.len != CURSOR_DIGITS) return false;
    for (size_t i = 0; i < text.len; i++) {
        const char *digits = "0123456789abcdef", *at = text.ptr[i] ? strchr(digits, text.ptr[i]) : NULL;
        if (!at) return false;
        parts[i >= 8] = parts[i >= 8] << 4 | (uint64_t)(at - digits);
    }
    *ret_walk = (struct walk){ .stripe = (uint32_t)(parts[1] >> 32), .cell = (uint32_t)parts[1] };
    return parts[0] == process_tag(service);
}

bool paging_read(struct exchange *x, int64_t *limit, struct walk *cursor)
{
    uint32_t times;
    const struct bytes limit_text = query_find(x->request->query, bytes_of_text("limit"), &times);
    const bool is_number = limit_text.len == 0 || bytes_to_int64(limit_text, limit) == ERR_OK;
    if (!is_number || *limit < 1 || *limit > PAGE_LIMIT_MAX) {
        answer_fail(x->answer, FAULT_INVALID, "limit must be an integer from 1 to 1,000");
        return false;
    }
    const struct bytes cursor_text = query_find(x->request->query, bytes_of_text("cursor"), &times);
    if (cursor_text.len == 0 || cursor_read(x->service, cursor_text, cursor)) return true;
    answer_fail(x->answer, FAULT_INVALID,
                "cursor is invalid, from another node or from before a restart; start again without it");
    return false;
}
