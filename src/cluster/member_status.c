/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/member_status.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define FLAG_READY 1u
#define FLAG_OUTRANKED 2u
#define FLAG_DISK_STUCK 8u

void member_status_write(struct buffer *out, const struct member_status *status, struct bytes replacements)
{
    buffer_u8(out, (status->is_ready ? FLAG_READY : 0) | (status->is_outranked ? FLAG_OUTRANKED : 0) |
                       (status->disk.is_stuck ? FLAG_DISK_STUCK : 0));
    buffer_u32(out, status->rank);
    buffer_string(out, bytes_of_text(status->usage.version));
    buffer_varint(out, status->usage.memory_bytes);
    buffer_varint(out, status->usage.disk_bytes);
    buffer_varint(out, status->usage.disk_free_bytes);
    buffer_u64(out, status->primary);
    buffer_u8(out, SHARED_SETTING_COUNT);
    for (uint32_t i = 0; i < SHARED_SETTING_COUNT; i++) buffer_varint(out, status->usage.settings[i]);
    buffer_string(out, replacements);
    buffer_u8(out, (uint8_t)status->consistency);
    buffer_string(out, bytes_of_text(status->region));
    buffer_u8(out, status->disk.delay_s);
}

static void read_consistency(struct reader *r, struct member_status *status)
{
    const uint8_t level = reader_u8(r);
    const struct bytes region = reader_string(r, REGION_BYTES - 1);
    r->failed |= !region_is_valid(region);
    if (r->failed) return;
    status->has_consistency = level < CONSISTENCY_COUNT;
    if (status->has_consistency) status->consistency = (enum consistency)level;
    if (region.len > 0) memcpy(status->region, region.ptr, region.len);
}

static void read_settings(struct reader *r, struct member_status *status)
{
    const uint32_t count = reader_u8(r);
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t fingerprint = reader_varint(r);
        if (i < SHARED_SETTING_COUNT) status->usage.settings[i] = fingerprint;
    }
}

enum err member_status_read(struct bytes body, struct member_status *ret_status, struct bytes *ret_replacements)
{
    struct member_status status = { 0 };
    struct reader r = reader_of(body);
    const uint8_t flags = reader_u8(&r);
    status.is_ready = flags & FLAG_READY;
    status.is_outranked = flags & FLAG_OUTRANKED;
    status.rank = reader_u32(&r);
    const struct bytes version = reader_string(&r, MEMBER_VERSION_BYTES - 1);
    status.usage.memory_bytes = reader_varint(&r);
    status.usage.disk_bytes = reader_varint(&r);
    status.usage.disk_free_bytes = reader_varint(&r);
    status.primary = reader_u64(&r);
    read_settings(&r, &status);
    const struct bytes replacements = reader_string(&r, reader_left(&r));
    read_consistency(&r, &status);
    status.disk.is_stuck = flags & FLAG_DISK_STUCK;
    status.disk.delay_s = reader_u8(&r);
    if (r.failed) return ERR_CORRUPT;
    for (size_t i = 0; i < version.len; i++) {
        if (version.ptr[i] < ' ' || version.ptr[i] > '~') return ERR_CORRUPT;
        status.usage.version[i] = (char)version.ptr[i];
    }
    *ret_status = status;
    *ret_replacements = replacements;
    return ERR_OK;
}

uint64_t member_name_hash(const char *name)
{
    return XXH3_64bits(name, strlen(name)) | 1;
}

uint32_t shared_settings_differing(const struct member_usage *a, const struct member_usage *b)
{
    uint32_t differing = 0;
    for (uint32_t i = 0; i < SHARED_SETTING_COUNT; i++) {
        if (a->settings[i] != 0 && b->settings[i] != 0 && a->settings[i] != b->settings[i]) differing |= 1u << i;
    }
    return differing;
}

const char *shared_setting_name(enum shared_setting setting)
{
#define X(name, text) [SHARED_##name] = text,
    static const char *const names[] = { SHARED_SETTING_LIST(X) };
#undef X
    return names[setting];
}
