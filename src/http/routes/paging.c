/* SPDX-License-Identifier: Apache-2.0 */
#include "http/routes/paging.h"

void paging_write_cursor(struct exchange *x, struct cursor cursor)
{
    if (cursor.tag != 0) buffer_printf(&x->answer->body, ",\"cursor\":\"%s\"", cursor_format(cursor).text);
}

bool paging_read(struct exchange *x, int64_t *limit, struct cursor *ret_cursor)
{
    const struct bytes limit_text = exchange_parameter(x, "limit").text;
    const bool is_number = limit_text.len == 0 || bytes_to_int64(limit_text, limit) == ERR_OK;
    if (!is_number || *limit < 1 || *limit > PAGE_LIMIT_MAX)
        return exchange_refuse(x, "limit must be an integer from 1 to 1,000");
    const struct bytes text = exchange_parameter(x, "cursor").text;
    if (cursor_parse(text, ret_cursor) && (text.len == 0 || ret_cursor->tag % CURSOR_UNTAGGED != 0)) return true;
    return exchange_refuse(x, "invalid cursor: pass that of the previous page, or none");
}

bool paging_has_resumed(struct exchange *x, enum err err)
{
    x->is_deferred = err == ERR_LOCKED;
    if (err == ERR_CURSOR_LOST) answer_fail(x->answer, FAULT_INVALID, err_text(err));
    return err != ERR_LOCKED && err != ERR_CURSOR_LOST && exchange_succeeded(x, err);
}
