/* SPDX-License-Identifier: Apache-2.0 */
#include "config/shards_file.h"

#include "access/lines.h"
#include "base/alloc.h"
#include "config/spelling.h"
#include "node/cluster_label.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define FILE_BYTES_MAX (4u << 20)
#define WORD_SHOWN_BYTES 128

struct parse {
    const struct endpoint *node;
    struct shard_table *table; /* the lines so far, in the file's order */
    uint32_t number;           /* of the current line; 0 after the last */
    uint32_t addresses;
    char *reason;
};

__attribute__((format(printf, 2, 3))) static enum err reject(const struct parse *p, const char *format, ...)
{
    const int at = p->number > 0 ? snprintf(p->reason, SHARDS_REASON_BYTES, "line %u: ", p->number) : 0;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(p->reason + at, SHARDS_REASON_BYTES - (size_t)at, format, arguments);
    va_end(arguments);
    return ERR_INVALID;
}

static enum err reject_word(const struct parse *p, struct bytes word, const char *expected)
{
    char text[WORD_SHOWN_BYTES], shown[WORD_SHOWN_BYTES];
    (void)snprintf(text, sizeof text, "%.*s", (int)lesser(word.len, sizeof text), (const char *)word.ptr);
    spelling_show(text, shown, sizeof shown);
    return reject(p, "\"%s\" is not %s", shown, expected);
}

/* One line */

static bool is_separator(uint8_t c)
{
    return c == ' ' || c == '\t' || c == ',';
}

/* Empty at the end of the line or at a comment. */
static struct bytes next_word(struct bytes *rest)
{
    while (rest->len > 0 && is_separator(rest->ptr[0])) *rest = bytes_after(*rest, 1);
    size_t len = 0;
    while (len < rest->len && !is_separator(rest->ptr[len]) && rest->ptr[len] != '#') len++;
    const struct bytes word = bytes_of(rest->ptr, len);
    *rest = bytes_after(*rest, len);
    return word;
}

static bool take_slot(struct bytes *rest, uint32_t *ret_slot)
{
    const size_t len = rest->len;
    uint32_t slot = 0;
    while (rest->len > 0 && rest->ptr[0] >= '0' && rest->ptr[0] <= '9' && slot < ROUTING_SLOTS) {
        slot = 10 * slot + (uint32_t)(rest->ptr[0] - '0');
        *rest = bytes_after(*rest, 1);
    }
    *ret_slot = slot;
    return rest->len < len && slot < ROUTING_SLOTS;
}

static bool parse_range(struct bytes word, struct slot_range *ret_slots)
{
    return take_slot(&word, &ret_slots->first) && bytes_take_byte(&word, '-') && take_slot(&word, &ret_slots->last) &&
           word.len == 0 && ret_slots->first <= ret_slots->last;
}

/* Host names ignore case, so two spellings would be one node. */
static bool is_listed(const struct shard_table *table, const char *address)
{
    for (uint32_t i = 0; i < table->count; i++) {
        const struct shard_report *listed = table->lines[i].listed;
        for (uint32_t k = 0; k < listed->count; k++) {
            if (strcasecmp(listed->nodes[k].id, address) == 0) return true;
        }
    }
    return false;
}

static enum err parse_address(const struct parse *p, struct bytes word, struct shard_node *ret_node)
{
    struct endpoint endpoint;
    struct typed_address typed;
    if (endpoint_parse(word, &endpoint) != ERR_OK) {
        /* Without a port, a slot range would pass for a host name, and hide a missing line break. */
        struct slot_range slots;
        if (memchr(word.ptr, '/', word.len) || parse_range(word, &slots) ||
            spelling_address(word, p->node->port, &typed) != ERR_OK)
            return reject_word(p, word, "an address (" ENDPOINT_ALLOWED ")");
        endpoint = typed.endpoint;
    }
    if (endpoint_is_wildcard(&endpoint)) return reject_word(p, word, "an address that clients can reach");
    if (is_listed(p->table, endpoint.text)) return reject(p, "%s is listed twice; a node has one shard", endpoint.text);
    memcpy(ret_node->id, endpoint.text, strlen(endpoint.text));
    return ERR_OK;
}

static enum err parse_line(struct parse *p, struct bytes text)
{
    struct shard_table *table = p->table;
    struct slot_range slots;
    if (lines_start_foreign_comment(text)) return reject(p, LINES_COMMENT_ERROR);
    const struct bytes range = next_word(&text);
    if (!parse_range(range, &slots)) return reject_word(p, range, "a slot range (FIRST-LAST, within 0-16383)");
    uint32_t count = 0;
    for (struct bytes rest = text; next_word(&rest).len > 0;) count++;
    if (count == 0) return reject(p, "slots %u-%u have no address", slots.first, slots.last);
    p->addresses += count;
    if (p->addresses > SHARDS_FILE_ADDRESSES_MAX) return reject(p, "more than %u addresses", SHARDS_FILE_ADDRESSES_MAX);
    struct shard_line *grown = mem_resize(table->lines, (table->count + 1) * sizeof *grown);
    if (!grown) return ERR_NOMEM;
    table->lines = grown;
    struct shard_report *listed = shard_report_new(slots, count);
    if (!listed) return ERR_NOMEM;
    table->lines[table->count++] = (struct shard_line){ slots, listed, shard_report_hold(listed) };
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) err = parse_address(p, next_word(&text), &listed->nodes[i]);
    return err;
}

/* The whole table */

static int compare_lines(const void *a, const void *b)
{
    const struct slot_range x = ((const struct shard_line *)a)->slots, y = ((const struct shard_line *)b)->slots;
    return x.first != y.first ? (int)x.first - (int)y.first : (int)x.last - (int)y.last;
}

static enum err reject_gap(const struct parse *p, uint32_t first, uint32_t last)
{
    return reject(p, "gap: no line has slots %u-%u; the ranges must cover 0-16383", first, last);
}

static enum err check_coverage(const struct parse *p)
{
    const struct shard_line *lines = p->table->lines;
    uint32_t next = 0;
    for (uint32_t i = 0; i < p->table->count; i++) {
        const struct slot_range slots = lines[i].slots;
        if (slots.first > next) return reject_gap(p, next, slots.first - 1);
        if (slots.first < next) {
            return reject(p, "slots %u-%u and %u-%u overlap; a slot has one line", lines[i - 1].slots.first,
                          lines[i - 1].slots.last, slots.first, slots.last);
        }
        next = slots.last + 1;
    }
    return next == ROUTING_SLOTS ? ERR_OK : reject_gap(p, next, ROUTING_SLOTS - 1);
}

static enum err find_own_line(const struct parse *p)
{
    struct shard_table *table = p->table;
    for (table->own = 0; table->own < table->count; table->own++) {
        const struct shard_report *listed = table->lines[table->own].listed;
        table->own_slots = listed->slots;
        for (uint32_t i = 0; i < listed->count; i++) {
            if (strcmp(listed->nodes[i].id, p->node->text) == 0) return ERR_OK;
        }
    }
    return reject(p, "this node (%s) is on no line; list it exactly as in --node-id", p->node->text);
}

static enum err parse_table(struct parse *p, struct bytes text)
{
    if (lines_are_utf16(text)) return reject(p, LINES_UTF16_ERROR);
    if (lines_are_cr_only(text)) return reject(p, LINES_CR_ERROR);
    struct line line;
    while (lines_next(&text, &line)) {
        p->number++;
        const enum err err = line.kind == LINE_VALUE ? parse_line(p, line.text) : ERR_OK;
        if (err != ERR_OK) return err;
    }
    p->number = 0;
    if (p->table->count == 0)
        return reject(p, "it has no shards; write one per line, as FIRST-LAST address address ...");
    qsort(p->table->lines, p->table->count, sizeof *p->table->lines, compare_lines);
    const enum err err = check_coverage(p);
    return err == ERR_OK ? find_own_line(p) : err;
}

enum err shards_file_parse(struct bytes text, const struct endpoint *node, struct shard_table **ret_table,
                           char ret_reason[SHARDS_REASON_BYTES])
{
    struct parse p = { .node = node, .table = mem_alloc_zero(1, sizeof *p.table), .reason = ret_reason };
    ret_reason[0] = '\0';
    const enum err err = p.table ? parse_table(&p, text) : ERR_NOMEM;
    if (err == ERR_OK)
        *ret_table = p.table;
    else
        shard_table_free(p.table);
    return err;
}

/* Settings */

static enum err apply_table(struct settings *s, char ret_reason[SHARDS_REASON_BYTES])
{
    const struct parse p = { .reason = ret_reason };
    const struct shard_report *listed = s->shard_table->lines[s->shard_table->own].listed;
    for (uint32_t i = 0; i < listed->count; i++) {
        const enum err err = settings_add_peer(s, listed->nodes[i].id);
        if (err == ERR_INVALID) return reject(&p, "this node has more than %u peers", PEERS_COUNT_MAX);
        if (err != ERR_OK) return err;
    }
    if (s->shard_table->count == 1) return ERR_OK;
    const size_t name_len = strlen(s->cluster), suffix_bytes_max = sizeof "\t16383-16383";
    if (name_len + suffix_bytes_max > sizeof s->cluster_label)
        return reject(&p, "with several shards, --cluster has at most %zu bytes",
                      sizeof s->cluster_label - suffix_bytes_max);
    (void)snprintf(s->cluster_label + name_len, sizeof s->cluster_label - name_len, "%c%u-%u", CLUSTER_LABEL_SEPARATOR,
                   listed->slots.first, listed->slots.last);
    return ERR_OK;
}

enum err shards_file_read(struct settings *settings, char ret_error[USERS_FILE_ERROR_BYTES])
{
    if (settings->shards_file[0] == '\0') return ERR_OK;
    char reason[SHARDS_REASON_BYTES] = "";
    struct buffer text = { 0 };
    enum err err = file_read_whole(settings->shards_file, FILE_BYTES_MAX, &text);
    if (err == ERR_IO) (void)snprintf(reason, sizeof reason, "%s", strerror(errno));
    if (err == ERR_OK) err = shards_file_parse(buffer_view(&text), &settings->node, &settings->shard_table, reason);
    buffer_release(&text);
    if (err == ERR_OK) err = apply_table(settings, reason);
    if (err != ERR_OK)
        (void)snprintf(ret_error, USERS_FILE_ERROR_BYTES, "shards file %s: %s", settings->shards_file,
                       reason[0] ? reason : err_text(err));
    return err;
}
