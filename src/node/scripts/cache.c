/* SPDX-License-Identifier: Apache-2.0 */
#include "node/scripts/cache.h"

#include "base/alloc.h"

#include <xxhash.h>

struct cached_script {
    struct cached_script *newer, *next_in_bucket;
    struct script_id id;
    uint64_t serial;
    uint32_t len;
    bool is_loaded;
    uint8_t source[];
};

/* The link to the script, or the NULL link at the end of its bucket. */
static struct cached_script **find(struct script_cache *c, const struct script_id *id)
{
    struct cached_script **link = &c->buckets[(uint8_t)XXH3_64bits(id, sizeof *id)];
    while (*link && memcmp(&(*link)->id, id, sizeof *id) != 0) link = &(*link)->next_in_bucket;
    return link;
}

static void drop(struct script_cache *c, struct cached_script **link)
{
    struct cached_script *script = *link;
    *link = script->newer;
    *find(c, &script->id) = script->next_in_bucket;
    c->count--;
    c->bytes -= script->len;
    mem_free(script);
}

static void evict(struct script_cache *c, bool is_loaded)
{
    struct cached_script **link = &c->oldest;
    while (*link && (c->count > SCRIPT_CACHE_COUNT_MAX || c->bytes > SCRIPT_CACHE_BYTES_MAX)) {
        if ((*link)->is_loaded == is_loaded)
            drop(c, link);
        else
            link = &(*link)->newer;
    }
}

static enum err put_locked(struct script_cache *c, const struct script_id *id, struct bytes source, bool is_loaded)
{
    const struct cached_script *old = *find(c, id);
    if (old && (old->is_loaded || !is_loaded)) return ERR_EXISTS;
    struct cached_script *script = mem_alloc(sizeof *script + source.len);
    if (!script) return ERR_NOMEM;
    *script = (struct cached_script){ NULL, NULL, *id, ++c->last_serial, (uint32_t)source.len, is_loaded };
    if (source.len > 0) memcpy(script->source, source.ptr, source.len);
    struct cached_script **link = &c->oldest;
    while (*link && *link != old) link = &(*link)->newer;
    if (*link) drop(c, link);
    while (*link) link = &(*link)->newer;
    *link = script;
    *find(c, id) = script;
    c->count++;
    c->bytes += script->len;
    evict(c, false);
    evict(c, true);
    return ERR_OK;
}

enum err script_cache_put(struct script_cache *c, const struct script_id *id, struct bytes source, bool is_loaded)
{
    REQUIRE(source.len <= SCRIPT_BYTES_MAX);
    spinlock_take(&c->lock);
    const enum err err = put_locked(c, id, source, is_loaded);
    spinlock_give(&c->lock);
    return err;
}

bool script_cache_get(struct script_cache *c, const struct script_id *id, struct buffer *out)
{
    spinlock_take(&c->lock);
    const struct cached_script *script = *find(c, id);
    if (script && out) buffer_bytes(out, bytes_of(script->source, script->len));
    spinlock_give(&c->lock);
    return script != NULL;
}

bool script_cache_next(struct script_cache *c, uint64_t *cursor, struct buffer *out)
{
    spinlock_take(&c->lock);
    const struct cached_script *script = c->oldest;
    while (script && (script->serial <= *cursor || !script->is_loaded)) script = script->newer;
    if (script) {
        *cursor = script->serial;
        buffer_bytes(out, bytes_of(&script->id, sizeof script->id));
        buffer_bytes(out, bytes_of(script->source, script->len));
    }
    spinlock_give(&c->lock);
    return script != NULL;
}

void script_cache_flush(struct script_cache *c)
{
    spinlock_take(&c->lock);
    while (c->oldest) drop(c, &c->oldest);
    c->flushes++;
    spinlock_give(&c->lock);
}
