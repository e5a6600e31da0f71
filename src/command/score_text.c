/* SPDX-License-Identifier: Apache-2.0 */
#include "command/score_text.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>

static bool parse(struct bytes text, double *ret_score, bool *ret_is_in_range)
{
    int64_t integer;
    *ret_is_in_range = true;
    if (bytes_to_int64(text, &integer) == ERR_OK) {
        *ret_score = (double)integer;
        return true;
    }
    char copy[DECIMAL_INPUT_BYTES_MAX + 1], *end;
    if (text.len >= sizeof copy) return false;
    if (text.len > 0) memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    errno = 0;
    *ret_score = strtod(copy, &end);
    *ret_is_in_range = errno != ERANGE || (!isinf(*ret_score) && *ret_score != 0);
    return end == copy + text.len && !isnan(*ret_score);
}

bool score_parse(struct bytes text, double *ret_score)
{
    bool is_in_range;
    return text.len > 0 && !isspace(text.ptr[0]) && parse(text, ret_score, &is_in_range) && is_in_range;
}

bool score_parse_bound(struct bytes text, double *ret_score)
{
    bool is_in_range;
    return parse(text, ret_score, &is_in_range);
}
