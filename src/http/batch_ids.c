/* SPDX-License-Identifier: Apache-2.0 */
#include "http/batch_ids.h"

#include "base/alloc.h"

#define BY_OCCURRENCE UINT64_MAX /* part of the ids that peers and data directories hold */

enum err batch_ids_init(struct batch_ids *ids, size_t items)
{
    *ids = (struct batch_ids){ .counts = json_object(),
                               .occurrences = mem_alloc_zero(items + 1, sizeof *ids->occurrences) };
    return ids->counts && ids->occurrences ? ERR_OK : ERR_NOMEM;
}

void batch_ids_release(struct batch_ids *ids)
{
    json_decref(ids->counts);
    mem_free(ids->occurrences);
}

enum err batch_ids_add(struct batch_ids *ids, size_t position, struct bytes name)
{
    const char *key = (const char *)name.ptr;
    const json_int_t earlier = json_integer_value(json_object_getn(ids->counts, key, name.len)); /* 0 for NULL */
    ids->occurrences[position] = (uint32_t)earlier;
    const bool is_stored = json_object_setn_new_nocheck(ids->counts, key, name.len, json_integer(earlier + 1)) == 0;
    return is_stored ? ERR_OK : ERR_NOMEM;
}

struct request_id batch_ids_get(const struct batch_ids *ids, struct request_id header, size_t position)
{
    return request_id_derive(request_id_derive(header, BY_OCCURRENCE), ids->occurrences[position]);
}
