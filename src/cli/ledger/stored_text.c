/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/stored_text.h"

#define HEX_PREFIX "\\x"

bool stored_text_is_unchanged(struct bytes text)
{
    if (bytes_starts_with(text, HEX_PREFIX)) return false;
    while (text.len > 0) {
        uint32_t point = text.ptr[0];
        const size_t len = point < 0x80 ? 1 : utf8_decode(text, &point);
        if (len == 0 || point == 0) return false;
        text = bytes_after(text, len);
    }
    return true;
}

void stored_text_encode(struct bytes text, struct buffer *stored)
{
    if (stored_text_is_unchanged(text)) {
        buffer_bytes(stored, text);
        return;
    }
    buffer_text(stored, HEX_PREFIX);
    uint8_t *digits = buffer_reserve(stored, 2 * text.len);
    if (!digits) return;
    hex_write(text, (char *)digits);
    stored->len += 2 * text.len;
}

void stored_text_decode(struct bytes stored, struct buffer *text)
{
    struct bytes digits = stored;
    bool is_hex = bytes_take_prefix(&digits, HEX_PREFIX) && digits.len > 0 && digits.len % 2 == 0;
    for (size_t i = 0; is_hex && i < digits.len; i += 2) is_hex = hex_value(digits.ptr + i, 2) >= 0;
    if (!is_hex) buffer_bytes(text, stored);
    for (size_t i = 0; is_hex && i < digits.len; i += 2) buffer_u8(text, (uint8_t)hex_value(digits.ptr + i, 2));
}
