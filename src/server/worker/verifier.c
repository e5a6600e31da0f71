/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/verifier.h"

#include "base/alloc.h"
#include "server/service.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define CELLS_PER_SLICE 4096

/* In one of its verifier's two lists. */
struct verify_request {
    struct verify_request *next, **pointer_to_this;
    verify_done *done;
    void *context;
};

static void visit_counter(void *context, const struct visit *visit)
{
    struct verifier *v = context;
    if (!visit->exists) return;
    uint8_t text[2 + STORED_NAME_BYTES_MAX + 3 * 8];
    const struct bytes name = name_in_block(visit->name); /* the same digest as in releases without scoped names */
    uint8_t *end = little_endian_store(text, name.len | (name_is_scoped(visit->name) ? 0x8000u : 0), 2);
    memcpy(end, name.ptr, name.len);
    end = little_endian_store(end + name.len, (uint64_t)visit->value, 8);
    if (visit->expires_ms > 0) end = little_endian_store(end, visit->expires_ms, 8);
    if (visit->whole) {
        struct decimal_text room;
        const struct bytes value = value_bytes(visit->whole, &room);
        end = little_endian_store(end, XXH3_64bits(value.ptr, value.len), 8);
    }
    XXH128_hash_t hash = XXH3_128bits(text, (size_t)(end - text));
    v->result.digest[0] += hash.low64;
    v->result.digest[1] += hash.high64;
    v->result.counters++;
}

/* In libuv's pool. */
static void walk_slice(uv_work_t *work)
{
    struct verifier *v = work->data;
    v->is_complete = !keyspace_walk(v->server->keyspace, &v->walk, CELLS_PER_SLICE, visit_counter, v);
    if (v->is_complete) node_loop_refresh_view(v->server->node_loop);
}

/* Requests */

static void request_unlink(struct verify_request *r)
{
    *r->pointer_to_this = r->next;
    if (r->next) r->next->pointer_to_this = r->pointer_to_this;
}

static void promote_waiting(struct verifier *v)
{
    REQUIRE(!v->served);
    v->served = v->waiting;
    v->waiting = NULL;
    if (v->served) v->served->pointer_to_this = &v->served;
}

/* A callback may add a request or cancel another. */
static void answer_all(struct verifier *v)
{
    while (v->served) {
        struct verify_request *r = v->served;
        request_unlink(r);
        r->done(r->context, &v->result);
        mem_free(r);
    }
}

/* The walk */

static void after_slice(uv_work_t *work, int status);

static void queue_slice(struct verifier *v)
{
    REQUIRE(uv_queue_work(v->loop, &v->work, walk_slice, after_slice) == 0); /* fails only without a callback */
}

/* Starts a scan for the waiting requests, if any. */
static void begin_walk(struct verifier *v)
{
    promote_waiting(v);
    v->is_walking = v->served != NULL;
    v->walk = (struct walk){ 0 };
    v->result = (struct verify_result){ 0 };
    v->is_complete = false;
    if (v->is_walking) queue_slice(v);
}

static void after_slice(uv_work_t *work, int status)
{
    struct verifier *v = work->data;
    REQUIRE(status == 0); /* never cancelled */
    if (v->served && !v->is_complete) {
        queue_slice(v);
    } else {
        answer_all(v);
        begin_walk(v);
    }
}

/* From the worker */

void verifier_init(struct verifier *v, uv_loop_t *loop, struct server *server)
{
    *v = (struct verifier){ .loop = loop, .server = server };
    v->work.data = v;
}

void verifier_release(struct verifier *v)
{
    REQUIRE(!v->is_walking && !v->waiting && !v->served);
}

struct verify_request *verifier_request(struct verifier *v, verify_done *done, void *context)
{
    struct verify_request *r = mem_alloc_zero(1, sizeof *r);
    if (!r) return NULL;
    *r = (struct verify_request){ v->waiting, &v->waiting, done, context };
    if (r->next) r->next->pointer_to_this = &r->next;
    v->waiting = r;
    if (!v->is_walking) begin_walk(v);
    return r;
}

void verifier_cancel(void *request)
{
    request_unlink(request);
    mem_free(request);
}
