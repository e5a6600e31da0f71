/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/checkpoint.h"

#include "base/alloc.h"
#include "cli/shard_set.h"
#include "cli/transfer/lagging_members.h"

#define USUAL_STEM "quipu"
#define STEM_BYTES_MAX (NAME_BYTES_MAX - 64)
#define SUFFIX_MAX 1000000u
#define NOTHING_APPLIED (-1) /* 0 is a counter that does not exist */
#define CHECKSUMS (INT64_C(1) << 20)

struct checkpoint_shard {
    struct buffer name; /* empty until the shard is open */
    int64_t resumed;    /* the counter's value from an earlier run; 0 once its checksum has been compared */
    int64_t stored;     /* the counter's value, if the last transaction succeeds */
    int64_t checksum;   /* of the rows so far */
    redisReply *results;
    size_t results_read;
};

static size_t shard_of(const struct checkpoint *c, struct bytes key)
{
    return c->node->shards ? shard_of_key(c->node->cluster, key) : 0;
}

static bool is_open(const struct checkpoint *c, size_t shard)
{
    return c->shards[shard].name.len > 0;
}

/* Queues a command for the counter, whose further arguments must follow. In another database, it takes three commands,
 * and queue_end must follow too. */
static void queue_on_counter(const struct checkpoint *c, size_t shard, uint32_t db, const char *command,
                             size_t arguments)
{
    if (db > 0) pipeline_shard_command(c->node, shard, "SELECT", 1);
    if (db > 0) pipeline_integer(c->node, 0);
    pipeline_key_command(c->node, command, arguments, buffer_view(&c->shards[shard].name));
}

static void queue_end(const struct checkpoint *c, size_t shard, uint32_t db)
{
    if (db > 0) pipeline_shard_command(c->node, shard, "SELECT", 1);
    if (db > 0) pipeline_integer(c->node, db);
}

/* The reply to the command itself, for freeReplyObject. */
static redisReply *read_on_counter(const struct checkpoint *c, uint32_t db)
{
    if (db > 0) (void)pipeline_expect(c->node, "SELECT", REDIS_REPLY_STATUS);
    redisReply *reply = pipeline_read_owned(c->node);
    if (db > 0) (void)pipeline_expect(c->node, "SELECT", REDIS_REPLY_STATUS);
    return reply;
}

/* Frees the reply. False if the pipeline has failed, which an error does. */
static bool accept_reply(const struct checkpoint *c, redisReply *reply)
{
    if (redis_reply_is_error(reply, "")) pipeline_reject(c->node, "the import's checkpoint", reply);
    freeReplyObject(reply);
    return !c->node->failed;
}

static bool read_counter(const struct checkpoint *c, size_t shard, uint32_t db, int64_t *ret_value)
{
    queue_on_counter(c, shard, db, "GET", 1);
    queue_end(c, shard, db);
    redisReply *reply = read_on_counter(c, db);
    *ret_value = 0;
    if (reply && reply->type == REDIS_REPLY_STRING && bytes_to_int64(redis_reply_bytes(reply), ret_value) != ERR_OK)
        pipeline_reject(c->node, "GET", reply);
    return accept_reply(c, reply);
}

/* Opening */

void checkpoint_name(const struct checkpoint *c, struct bytes stem, uint32_t suffix, struct buffer *name)
{
    buffer_bytes(name, bytes_of(stem.ptr, lesser(stem.len, STEM_BYTES_MAX)));
    buffer_printf(name, ":import:%s:%u", c->run, suffix);
}

/* Names the counter, and adds to it. */
static redisReply *touch(struct checkpoint *c, size_t shard, uint32_t db, struct bytes stem, int64_t amount)
{
    struct buffer *name = &c->shards[shard].name;
    uint32_t suffix = 0;
    do {
        buffer_clear(name);
        checkpoint_name(c, stem, suffix, name);
    } while (!name->failed && shard_of(c, buffer_view(name)) != shard && ++suffix < SUFFIX_MAX);
    if (name->failed) pipeline_fail(c->node, "%s", err_text(ERR_NOMEM));
    queue_on_counter(c, shard, db, "INCREX", 5);
    pipeline_text(c->node, "BYINT");
    pipeline_integer(c->node, amount);
    pipeline_text(c->node, "PX");
    pipeline_integer(c->node, CHECKPOINT_TTL_MS);
    queue_end(c, shard, db);
    return read_on_counter(c, db);
}

static bool raise_to_exact(struct pipeline *node, size_t shard)
{
    pipeline_shard_command(node, shard, "QUIPU.CONSISTENCY", 0);
    const redisReply *level = pipeline_read(node);
    if (!level || bytes_equal(redis_reply_bytes(level), bytes_of_text("strict"))) return level != NULL;
    pipeline_shard_command(node, shard, "QUIPU.CONSISTENCY", 1);
    pipeline_text(node, "exact");
    return pipeline_expect(node, "QUIPU.CONSISTENCY", REDIS_REPLY_STATUS) != NULL;
}

/* Rule (3). A shard that the earlier run has not reached has no counter. */
static bool resume(struct checkpoint *c, size_t shard, uint32_t db)
{
    struct checkpoint_shard *s = &c->shards[shard];
    char member[MEMBER_NAME_BYTES];
    c->is_unsure = true; /* keeps the counter */
    if (!lagging_members_await_all(c->node, shard, member))
        return pipeline_fail(c->node,
                             "the member %s does not answer, and may hold rows of the interrupted import; start it, or "
                             "if it is lost for good, forget it, and then resume again",
                             member);
    if (!raise_to_exact(c->node, shard) || !read_counter(c, shard, db, &s->stored)) return false;
    s->resumed = s->stored;
    c->is_found |= s->stored != 0;
    c->is_unsure = false;
    return true;
}

/* Rule (5), for the shards whose applied rows all precede this position. */
static bool compare_checksums(struct checkpoint *c, int64_t position)
{
    for (size_t shard = 0; c->is_resumed && shard < c->shards_count; shard++) {
        struct checkpoint_shard *s = &c->shards[shard];
        if (s->resumed <= 0 || position <= s->resumed / CHECKSUMS) continue;
        if (s->checksum != s->resumed % CHECKSUMS)
            return pipeline_fail(c->node, "the rows differ from those that the interrupted import has applied; resume "
                                          "it with the same input and options");
        s->resumed = 0;
    }
    return true;
}

bool checkpoint_check_end(struct checkpoint *c)
{
    return compare_checksums(c, INT64_MAX);
}

bool checkpoint_take(struct checkpoint *c, uint32_t db, struct checkpoint_row row, bool *ret_is_applied)
{
    if (!c->shards) {
        c->shards = mem_alloc_zero(pipeline_shard_count(c->node), sizeof *c->shards);
        if (!c->shards) return pipeline_fail(c->node, "%s", err_text(ERR_NOMEM));
        c->shards_count = pipeline_shard_count(c->node);
    }
    const size_t shard = shard_of(c, row.key);
    struct checkpoint_shard *s = &c->shards[shard];
    if (!is_open(c, shard)) {
        s->stored = c->is_resumed ? 0 : NOTHING_APPLIED;
        redisReply *reply = touch(c, shard, db, bytes_of_text(USUAL_STEM), s->stored);
        if (redis_reply_is_error(reply, "NOPERM")) {
            freeReplyObject(reply);
            reply = touch(c, shard, db, row.key, s->stored);
        }
        if (!accept_reply(c, reply) || (c->is_resumed && !resume(c, shard, db))) return false;
    }
    if (!compare_checksums(c, row.position)) return false;
    s->checksum = (s->checksum + (int64_t)(row.hash % CHECKSUMS)) % CHECKSUMS;
    *ret_is_applied = row.position <= s->resumed / CHECKSUMS;
    return true;
}

/* Transactions */

/* An idle pipe may outlast the counter. */
bool checkpoint_begin(struct checkpoint *c, uint32_t db)
{
    for (size_t shard = 0; shard < c->shards_count; shard++) {
        int64_t value;
        if (!is_open(c, shard)) continue;
        queue_on_counter(c, shard, db, "WATCH", 1);
        queue_end(c, shard, db);
        if (!accept_reply(c, read_on_counter(c, db)) || !read_counter(c, shard, db, &value)) return false;
        if (value != c->shards[shard].stored && value != 0)
            return pipeline_fail(c->node, "another process continues the same import; let that finish");
        pipeline_shard_command(c->node, shard, "MULTI", 0);
        if (!pipeline_expect(c->node, "MULTI", REDIS_REPLY_STATUS)) return false;
    }
    return true;
}

void checkpoint_commit(struct checkpoint *c, uint32_t db, int64_t position)
{
    c->is_unsure = true;
    for (size_t shard = 0; shard < c->shards_count; shard++) {
        struct checkpoint_shard *s = &c->shards[shard];
        if (!is_open(c, shard)) continue;
        if (position > s->stored / CHECKSUMS) s->stored = position * CHECKSUMS + s->checksum;
        queue_on_counter(c, shard, db, "SET", 4);
        pipeline_integer(c->node, s->stored);
        pipeline_text(c->node, "PX");
        pipeline_integer(c->node, CHECKPOINT_TTL_MS);
        queue_end(c, shard, db);
        pipeline_shard_command(c->node, shard, "EXEC", 0);
    }
}

bool checkpoint_read_commit(struct checkpoint *c, uint32_t db)
{
    size_t applied = 0, discarded = 0;
    for (size_t shard = 0; shard < c->shards_count; shard++) {
        struct checkpoint_shard *s = &c->shards[shard];
        if (!is_open(c, shard)) continue;
        if (!accept_reply(c, read_on_counter(c, db))) return false;
        freeReplyObject(s->results);
        s->results = pipeline_read_owned(c->node);
        s->results_read = 0;
        if (redis_reply_is_error(s->results, "EXECABORT Transaction discarded because of previous"))
            discarded++;
        else if (s->results && s->results->type == REDIS_REPLY_NIL)
            return pipeline_fail(c->node, "another process continues the same import; let that finish");
        else if (!s->results || s->results->type != REDIS_REPLY_ARRAY)
            return pipeline_reject(c->node, "a batch of rows", s->results);
        else
            applied++;
    }
    c->is_unsure = applied > 0 && discarded > 0;
    return discarded == 0;
}

const redisReply *checkpoint_next_result(struct checkpoint *c, struct bytes key)
{
    struct checkpoint_shard *s = &c->shards[shard_of(c, key)];
    if (s->results_read < s->results->elements) return s->results->element[s->results_read++];
    pipeline_reject(c->node, "EXEC", NULL);
    return NULL;
}

bool checkpoint_delete(struct checkpoint *c, uint32_t db)
{
    for (size_t shard = 0; shard < c->shards_count && !c->node->failed; shard++) {
        if (!is_open(c, shard)) continue;
        queue_on_counter(c, shard, db, "DEL", 1);
        queue_end(c, shard, db);
        (void)accept_reply(c, read_on_counter(c, db));
    }
    return !c->node->failed;
}

void checkpoint_release(struct checkpoint *c)
{
    for (size_t shard = 0; shard < c->shards_count; shard++) {
        buffer_release(&c->shards[shard].name);
        freeReplyObject(c->shards[shard].results);
    }
    mem_free(c->shards);
    c->shards = NULL;
    c->shards_count = 0;
}
