/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/pubsub/notify.h"

#include "node/counters.h"

#include <string.h>

#define ALL 0x3ffu
#define ALL_AND_NEW 0x7ffu /* ALL plus n, which A does not include */

static uint32_t letter_bit(char letter)
{
    const char *at = letter != 0 ? strchr(NOTIFY_LETTERS, letter) : NULL;
    return at ? 1u << (at - NOTIFY_LETTERS) : 0;
}

enum err notify_read(struct bytes text, uint32_t *ret_classes)
{
    uint32_t classes = 0;
    for (size_t i = 0; i < text.len; i++) {
        const uint32_t bits = text.ptr[i] == 'A' ? ALL : letter_bit((char)text.ptr[i]);
        if (bits == 0) return ERR_INVALID;
        classes |= bits;
    }
    *ret_classes = classes;
    return ERR_OK;
}

void notify_write(uint32_t classes, char ret_text[sizeof NOTIFY_LETTERS])
{
    const bool has_all = (classes & ALL) == ALL;
    size_t len = 0;
    if (has_all) ret_text[len++] = 'A';
    if (has_all) classes &= ~ALL_AND_NEW; /* Redis omits n next to A */
    for (uint32_t i = 0; NOTIFY_LETTERS[i]; i++) {
        if (classes & 1u << i) ret_text[len++] = NOTIFY_LETTERS[i];
    }
    ret_text[len] = '\0';
}

bool notify_is_enabled(uint32_t classes, enum notify_where where)
{
    return classes & letter_bit(where == NOTIFY_KEYSPACE ? 'K' : 'E');
}

static const char *decimal_name(enum feed_event event, const char *name)
{
    if (event == FEED_INCRBY) return "incrbyfloat";
    return event == FEED_HINCRBY ? "hincrbyfloat" : name;
}

uint32_t notify_events(uint32_t classes, uint32_t events, bool exists, const char *ret_names[NOTIFY_EVENTS_MAX])
{
    static const struct {
        enum feed_event event;
        char class;
        const char *name;
    } all[] = { { FEED_DEL, 'g', "del" },         { FEED_NEW, 'n', "new" },       { FEED_SET, '$', "set" },
                { FEED_INCRBY, '$', "incrby" },   { FEED_HSET, 'h', "hset" },     { FEED_HINCRBY, 'h', "hincrby" },
                { FEED_HDEL, 'h', "hdel" },       { FEED_ZADD, 'z', "zadd" },     { FEED_ZINCR, 'z', "zincr" },
                { FEED_ZREM, 'z', "zrem" },       { FEED_SADD, 's', "sadd" },     { FEED_SREM, 's', "srem" },
                { FEED_PFADD, '$', "pfadd" },     { FEED_RECORD, 'd', "record" }, { FEED_EXPIRE, 'g', "expire" },
                { FEED_PERSIST, 'g', "persist" }, { FEED_DEL, 'g', "del" },       { FEED_EXPIRED, 'x', "expired" } };
    const uint32_t rows = sizeof all / sizeof all[0];
    _Static_assert(sizeof all / sizeof all[0] <= NOTIFY_EVENTS_MAX, "all events can happen in one commit");
    const uint32_t skipped = exists ? rows - 2 : 0; /* a DEL came first if the key exists, otherwise last */
    uint32_t count = 0;
    for (uint32_t i = 0; i < rows; i++) {
        if (i != skipped && events & all[i].event && classes & letter_bit(all[i].class))
            ret_names[count++] = events & FEED_FRACTION ? decimal_name(all[i].event, all[i].name) : all[i].name;
    }
    return count;
}
