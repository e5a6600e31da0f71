/* SPDX-License-Identifier: Apache-2.0 */
#include "http/batch_ids.h"

#include "base/alloc.h"
#include "node/view.h"

#define POSITIONAL_RELEASE "0.3.0"
#define BY_OCCURRENCE UINT64_MAX /* not a position, so the two kinds of id never coincide */

static bool has_positional_member(const struct service *service)
{
    const struct view *view = service->ops->view(service->server);
    bool is_found = false;
    for (uint32_t i = 0; i < view->ring_count; i++)
        is_found |= strcmp(view->ring[i]->status.usage.version, POSITIONAL_RELEASE) == 0;
    view_drop(view);
    return is_found;
}

enum err batch_ids_init(struct batch_ids *ids, const struct service *service, size_t items)
{
    *ids = (struct batch_ids){ .counts = json_object(),
                               .occurrences = mem_alloc_zero(items + 1, sizeof *ids->occurrences),
                               .has_positional_member = has_positional_member(service) };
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

struct request_id batch_ids_get(const struct batch_ids *ids, const struct exchange *x, size_t position,
                                struct bytes name)
{
    const struct request_id header = x->request->key.id, by_position = request_id_derive(header, position);
    const struct request_id by_occurrence =
        request_id_derive(request_id_derive(header, BY_OCCURRENCE), ids->occurrences[position]);
    const struct request_id preferred = ids->has_positional_member ? by_position : by_occurrence;
    const struct request_id other = ids->has_positional_member ? by_occurrence : by_position;
    return command_has_id(x->context, command_lock_key(x->context, name), other) ? other : preferred;
}
