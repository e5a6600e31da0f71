/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/versions.h"

#include "base/alloc.h"
#include "base/short.h"
#include "keyspace/store/encoding.h"

enum err versions_save(struct stripe *s, struct pending_record *record, const struct entry *own, struct serialized data)
{
    REQUIRE(record->state == OWN_COMMITTED);
    const bool is_decoded = data.len == 0 && (own->seq > 0 || record->is_in_flight); /* see has_inline_commits */
    const size_t bytes = sizeof(struct own_version) + (is_decoded ? sizeof *own : data.len);
    struct own_version *version = mem_alloc(bytes), **link = &record->versions;
    if (!version) return ERR_NOMEM;
    *version = (struct own_version){ .seq = own->seq,
                                     .base = data.base,
                                     .bytes = (uint32_t)(bytes + (is_decoded ? extras_bytes(own->extras) : 0)),
                                     .is_tombstone = entry_is_tombstone(own),
                                     .is_timed = data.is_timed,
                                     .is_decoded = is_decoded };
    if (data.len > 0) (void)short_copy((uint8_t *)version->entry, data.bytes, data.len);
    if (is_decoded) *version->entry = *own;
    if (is_decoded && extras_copy(own->extras, &version->entry->extras) != ERR_OK) {
        mem_free(version);
        return ERR_NOMEM;
    }
    while (*link) link = &(*link)->next;
    *link = version;
    s->heap_bytes += version->bytes;
    record->state = OWN_SAVED;
    return ERR_OK;
}

struct own_version *version_free(struct stripe *s, struct own_version *version)
{
    struct own_version *next = version->next;
    s->heap_bytes -= version->bytes;
    if (version->is_decoded) extras_free(version->entry->extras);
    mem_free(version);
    return next;
}

struct entry version_entry(const struct stripe *s, const struct own_version *version, struct entry_room *room)
{
    if (version->seq == 0) return (struct entry){ 0 };
    if (version->is_decoded) return *version->entry;
    struct entry_place place;
    const struct serialized data = { (uint8_t *)(uintptr_t)version->entry, version->bytes - (uint32_t)sizeof *version,
                                     version->is_timed, version->base };
    return serialized_find(data, stripe_own(s), room, &place);
}
