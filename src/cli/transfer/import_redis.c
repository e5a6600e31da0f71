/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/import_redis.h"

#include "access/lines.h"
#include "access/password.h"
#include "cli/ask.h"
#include "cli/login.h"
#include "cli/shard_set.h"
#include "cli/transfer/loader.h"
#include "cli/transfer/redis_cluster.h"
#include "cli/transfer/redis_status.h"
#include "cli/transfer/redis_url.h"
#include "cli/transfer/scanner.h"
#include "config/users_file.h"
#include "http/json.h"
#include "os/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define PASSWORD_FILE_BYTES_MAX (64u << 10)
#define FLUSH_PERIOD_MS 250
#define SINGLE_SHARD_ADVICE "to copy one primary at a time, pass --single-shard"

struct migration {
    const struct option_flags *flags;
    struct output *out;
    struct redis_url url;
    struct caller caller;
    uint32_t target_db;
    uint64_t flushed_ms;
    uint64_t drainable; /* counters that have a value and no TTL */
    struct scanner scanner;
    struct loader loader;
    struct redis_cluster cluster; /* no primaries: only the URL's server is read */
    struct options source, shard; /* for a sharded Quipu cluster: all of it, and the shard that is open */
    struct shard_set shards;
    struct buffer authorization;
    struct buffer warnings; /* JSON strings, separated by commas */
};

/* Each text is reported once. */
static void warn(struct migration *m, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void warn(struct migration *m, const char *format, ...)
{
    char text[512];
    struct buffer quoted = { 0 };
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    json_write_text(&quoted, bytes_of_text(text));
    m->warnings.failed |= quoted.failed;
    if (m->warnings.failed || m->warnings.len == 0 ||
        !memmem(m->warnings.ptr, m->warnings.len, quoted.ptr, quoted.len)) {
        output_error(m->out, "warning: %s", text);
        if (m->warnings.len > 0) buffer_u8(&m->warnings, ',');
        buffer_bytes(&m->warnings, buffer_view(&quoted));
    }
    buffer_release(&quoted);
}

/* Connecting */

static bool read_password(struct migration *m)
{
    const char *path = m->flags->source_password_file, *variable = getenv("REDISCLI_AUTH");
    struct buffer text = { 0 };
    if (!path && variable && m->url.password.len == 0) buffer_text(&m->url.password, variable);
    if (!path) return true;
    const enum err err = file_read_whole(path, PASSWORD_FILE_BYTES_MAX, &text);
    if (err != ERR_OK)
        return output_error(m->out, "password file %s: %s", path, err == ERR_IO ? strerror(errno) : err_text(err));
    const bool is_utf16 = lines_are_utf16(buffer_view(&text));
    if (is_utf16) output_error(m->out, "password file %s: %s", path, LINES_UTF16_ERROR);
    secret_release(&m->url.password);
    buffer_bytes(&m->url.password, login_find_password(buffer_view(&text)).text);
    secret_release(&text);
    return !is_utf16;
}

static bool read_credentials(struct migration *m)
{
    char error[TLS_KEYS_ERROR_BYTES];
    const char *ca = m->flags->source_tls_ca;
    const struct tls_files files = {
        .cert = "", .key = "", .ca = ca ? ca : "", .trusts_system = true, .ca_option = "--source-tls-ca"
    };
    if ((m->url.uses_tls || ca) && tls_keys_read(&files, &m->caller.tls, error) != ERR_OK)
        return output_error(m->out, "%s", error);
    if (!read_password(m)) return false;
    m->caller.user = buffer_view(&m->url.user);
    m->caller.password = buffer_view(&m->url.password);
    return true;
}

static struct pipeline_target target_of(const struct migration *m, const struct endpoint *server)
{
    const char *hint = m->flags->source_password_file
                           ? "the file in --source-password-file is empty, or has only comments"
                           : "pass --source-password-file FILE or set REDISCLI_AUTH";
    return (struct pipeline_target){ .server = server, .caller = &m->caller, .login_hint = hint };
}

static void add_advice(struct pipeline *p, const char *advice)
{
    const size_t len = strlen(p->failure.text);
    snprintf(p->failure.text + len, sizeof p->failure.text - len, "; %s", advice);
}

static bool open_server(struct migration *m, const struct endpoint *server)
{
    const struct pipeline_target target = target_of(m, server);
    struct pipeline *p = &m->scanner.pages;
    scanner_close(&m->scanner, m->out);
    if (scanner_open(&m->scanner, &target)) return true;
    if (server == &m->shard.node)
        add_advice(p, "it is a node of the source cluster");
    else if (server != &m->url.server)
        add_advice(p, "it is a primary of the Redis Cluster; " SINGLE_SHARD_ADVICE);
    else if (p->needs_http && !m->caller.tls)
        add_advice(p, "if the server requires TLS, write rediss://");
    else if (strstr(p->failure.text, "TLS handshake") && strstr(p->failure.text, "issuer") && !m->flags->source_tls_ca)
        add_advice(p, "for a private CA, use --source-tls-ca");
    return false;
}

/* Unlike CLUSTER SLOTS, the map lists the nodes that can stand in for a primary that has just failed. */
static bool find_shards(struct migration *m)
{
    const struct bytes user = m->url.user.len > 0 ? buffer_view(&m->url.user) : bytes_of_text("default");
    m->source.node = m->url.server;
    m->source.caller = m->caller;
    if (m->url.password.len > 0 &&
        login_set_password(&m->source, user, buffer_view(&m->url.password), &m->authorization) != ERR_OK)
        return pipeline_fail(&m->scanner.pages, "%s", err_text(ERR_NOMEM));
    return ask_shards(&m->source, m->out, 0);
}

/* Finds the servers to read. */
static bool find_servers(struct migration *m)
{
    const struct pipeline_target seed = target_of(m, &m->url.server);
    struct pipeline *p = &m->scanner.pages;
    struct redis_status status = { 0 };
    const bool ok = open_server(m, seed.server) && redis_status_read(&status, p);
    m->scanner.is_quipu = m->scanner.reads_receipts = status.is_quipu;
    m->scanner.has_shards = status.is_sharded || status.is_cluster;
    if (ok && status.is_sharded && !m->flags->single_shard) return find_shards(m);
    if (!ok || !status.is_cluster || m->flags->single_shard) return ok;
    redis_cluster_init(&m->cluster, m->flags->match);
    if (!redis_cluster_discover(&m->cluster, p, &seed)) {
        add_advice(p, SINGLE_SHARD_ADVICE);
        return false;
    }
    /* The announced address may be unreachable from here, as with a container's published port. */
    if (m->cluster.map.count == 1 && status.role == ROLE_PRIMARY) m->cluster.map.primaries[0] = m->url.server;
    return true;
}

static size_t server_count(const struct migration *m)
{
    return m->cluster.map.count > 0 ? m->cluster.map.count : shard_count(&m->source);
}

static bool open_server_at(struct migration *m, size_t at)
{
    if (spans_shards(&m->source))
        return ask_select_shard(&m->source, m->out, at, &m->shard) && open_server(m, &m->shard.node);
    return open_server(m, m->cluster.map.count > 0 ? &m->cluster.map.primaries[at] : &m->url.server);
}

/* Checking */

static void warn_of_other_databases(struct migration *m, const struct redis_status *status)
{
    if (m->url.has_db) return;
    if (!status->info && !status->is_cluster)
        warn(m, "the user may not run INFO, so other databases may also have keys; to copy one, end the URL with /N");
    for (const char *at = status->info ? status->info : ""; (at = strstr(at, "\ndb")); at++) {
        char *end;
        const unsigned long db = strtoul(at + strlen("\ndb"), &end, 10);
        if (db > 0 && *end == ':') warn(m, "database %lu also has keys; to copy them, end the URL with /%lu", db, db);
    }
}

static bool check_role(struct migration *m, struct pipeline *p, enum redis_role role)
{
    if (role == ROLE_REPLICA_LINK_DOWN)
        return pipeline_fail(p,
                             "%s is a replica whose link to its primary is down, so its data may be old or missing; "
                             "import from the primary, or promote the replica with REPLICAOF NO ONE",
                             p->server);
    if (role == ROLE_REPLICA_LINK_UP) warn(m, "%s is a replica and may lag behind its primary", p->server);
    if (role == ROLE_REPLICA_LINK_UNKNOWN)
        warn(m,
             "%s is a replica, and its link to its primary cannot be checked, so its data may be old or missing; "
             "import from the primary, or allow the user INFO",
             p->server);
    if (role == ROLE_UNKNOWN)
        warn(m, "%s refuses INFO and HELLO, so it may be a replica or one shard of a Redis Cluster", p->server);
    return true;
}

/* Whether the open server has all of its data. This runs before anything is written, and around its scan. */
static bool check_server(struct migration *m, size_t at)
{
    struct pipeline *p = &m->scanner.details; /* the connection that was used last */
    struct redis_status status;
    const bool ok = redis_status_read(&status, p) && check_role(m, p, status.role);
    m->scanner.may_evict = status.may_evict;
    if (ok) warn_of_other_databases(m, &status);
    if (ok && status.has_duplicates)
        warn(m,
             "%s has duplicate increments that are not corrected yet, and the copy would keep them; import again when "
             "all members are up and quipu_duplicates_waiting is 0",
             p->server);
    if (!ok || m->cluster.map.count == 0) return ok;
    const enum slots_check slots = redis_cluster_check(&m->cluster, p, at);
    if (slots == SLOTS_NOT_CHECKED)
        warn(m, "the user may not read every key, so a resharding during the import would go unnoticed; "
                "pass --match 'PREFIX*' with a prefix that it may read");
    return slots != SLOTS_FAILED;
}

static bool inspect_source(struct migration *m)
{
    bool ok = read_credentials(m) && find_servers(m);
    for (size_t at = 0; ok && at < server_count(m); at++)
        ok = open_server_at(m, at) && check_server(m, at) && scanner_count(&m->scanner, m->url.db);
    return ok;
}

/* Copying */

static bool copy_row(void *context, const struct row *row)
{
    struct migration *m = context;
    struct row moved = *row;
    moved.db = m->target_db;
    m->drainable += row->type == DATA_COUNTER && !row->is_receipt && row->ttl_ms == 0 && row->expires_at_ms == 0 &&
                    (row->value != 0 || row->has_text);
    return loader_add(&m->loader, &moved);
}

static bool copy_budget(void *context, const struct whole_budget *budget)
{
    struct migration *m = context;
    struct whole_budget moved = *budget;
    moved.db = m->target_db;
    return loader_add_budget(&m->loader, &moved);
}

/* TTLs are relative, so rows must not wait long for a full batch when few keys match. */
static bool flush_if_due(void *context)
{
    struct migration *m = context;
    if (clock_ms() - m->flushed_ms < FLUSH_PERIOD_MS) return true;
    m->flushed_ms = clock_ms();
    return loader_flush(&m->loader);
}

static bool copy_servers(struct migration *m)
{
    bool ok = true;
    for (size_t at = 0; ok && at < server_count(m); at++)
        ok = open_server_at(m, at) && check_server(m, at) && scanner_run(&m->scanner, m->url.db) &&
             check_server(m, at) && loader_flush(&m->loader);
    if (ok && m->drainable > 0 && m->scanner.is_quipu && (m->shards.count > 0 || m->loader.node.shards))
        warn(m,
             "%" PRIu64 " counter%s without a TTL may hold undrained counts, which no drain of the copy returns or "
             "reports as a remainder; if you bill with drains, drain every node of the source, and then import into "
             "an empty cluster",
             m->drainable, output_plural(m->drainable));
    if (m->scanner.has_read_budgets_by_key) warn(m, BUDGETS_BY_KEY_WARNING);
    if (m->scanner.may_lack_field_ttls)
        warn(m, "the source refused HPTTL, so hash fields with their own TTL may have been copied without it");
    return ok;
}

/* Reporting */

static bool is_other_type(enum data_type type)
{
    return type != DATA_COUNTER && type != DATA_HASH;
}

static void write_changed_keys(struct buffer *text, const char *name, const struct skipped *changed)
{
    if (changed->keys == 0) return;
    buffer_printf(text, ",\"%s\":{\"keys\":%" PRIu64 ",\"example\":", name, changed->keys);
    json_write_text(text, bytes_of_text(changed->example));
    buffer_u8(text, '}');
}

static void report_json(const struct migration *m, struct buffer *text)
{
    const struct scanner *s = &m->scanner;
    buffer_printf(text,
                  "{\"counters\":%" PRIu64 ",\"hashes\":%" PRIu64 ",\"fields\":%" PRIu64 ",\"with_ttl\":%" PRIu64
                  ",\"skipped\":[",
                  s->keys[DATA_COUNTER], s->keys[DATA_HASH], s->fields, s->with_ttl);
    for (size_t i = 0; i < s->skipped_count; i++) {
        buffer_printf(text, "%s{\"keys\":%" PRIu64 ",\"reason\":", i > 0 ? "," : "", s->skipped[i].keys);
        json_write_text(text, bytes_of_text(s->skipped[i].reason));
        buffer_text(text, ",\"example\":");
        json_write_text(text, bytes_of_text(s->skipped[i].example));
        if (s->skipped[i].advice) buffer_printf(text, ",\"hint\":\"%s\"", s->skipped[i].advice);
        buffer_u8(text, '}');
    }
    buffer_u8(text, ']');
    for (enum data_type type = 0; type < DATA_TYPES_COUNT; type++)
        if (is_other_type(type)) buffer_printf(text, ",\"%ss\":%" PRIu64, data_type_name(type), s->keys[type]);
    if (m->cluster.map.count > 0) buffer_printf(text, ",\"primaries\":%zu", m->cluster.map.count);
    if (m->shards.count > 0) buffer_printf(text, ",\"shards\":%zu", m->shards.count);
    if (s->budgets > 0) buffer_printf(text, ",\"budgets\":%" PRIu64, s->budgets);
    if (s->receipts > 0) buffer_printf(text, ",\"recent_ids\":%" PRIu64, s->receipts);
    write_changed_keys(text, "field_ttls_dropped", &s->field_ttls);
    write_changed_keys(text, "rounded", &s->rounded);
    text->failed |= m->warnings.failed;
    if (m->warnings.len > 0) buffer_printf(text, ",\"warnings\":[%.*s]", (int)m->warnings.len, m->warnings.ptr);
    buffer_text(text, m->flags->dry_run ? ",\"dry_run\":true}\n" : "}\n");
}

static void report_text(const struct migration *m, struct buffer *text)
{
    const struct scanner *s = &m->scanner;
    const bool is_dry_run = m->flags->dry_run;
    uint64_t total = 0;
    for (enum data_type type = 0; type < DATA_TYPES_COUNT; type++) total += s->keys[type];
    buffer_printf(text, "%s %" PRIu64 " (counters: %" PRIu64 ", hashes: %" PRIu64, is_dry_run ? "would copy" : "copied",
                  total, s->keys[DATA_COUNTER], s->keys[DATA_HASH]);
    for (enum data_type type = 0; type < DATA_TYPES_COUNT; type++)
        if (is_other_type(type) && s->keys[type] > 0)
            buffer_printf(text, ", %ss: %" PRIu64, data_type_name(type), s->keys[type]);
    buffer_printf(text, ", with a TTL: %" PRIu64 ")\n", s->with_ttl);
    if (s->budgets > 0)
        buffer_printf(text, "%s %" PRIu64 " budget%s\n", is_dry_run ? "would copy" : "copied", s->budgets,
                      output_plural(s->budgets));
    for (size_t i = 0; i < s->skipped_count; i++)
        buffer_printf(text, "%s %" PRIu64 ": %s, such as \"%s\"%s%s\n", is_dry_run ? "would skip" : "skipped",
                      s->skipped[i].keys, s->skipped[i].reason, s->skipped[i].example, s->skipped[i].advice ? "; " : "",
                      s->skipped[i].advice ? s->skipped[i].advice : "");
    if (s->field_ttls.keys > 0)
        buffer_printf(text, "%s the TTLs of single fields in %" PRIu64 " %s, such as \"%s\"\n",
                      is_dry_run ? "would drop" : "dropped", s->field_ttls.keys,
                      s->field_ttls.keys == 1 ? "hash" : "hashes", s->field_ttls.example);
    if (s->rounded.keys > 0)
        buffer_printf(text, "%s %" PRIu64 " to %d decimal places, such as \"%s\"\n",
                      is_dry_run ? "would round" : "rounded", s->rounded.keys, DECIMAL_PLACES, s->rounded.example);
    if (s->receipts > 0)
        buffer_printf(text, "%s %" PRIu64 " recent id%s\n", is_dry_run ? "would copy" : "copied", s->receipts,
                      output_plural(s->receipts));
    if (m->shards.count > 0) buffer_printf(text, "read all %zu shards\n", m->shards.count);
    if (m->cluster.map.count > 1)
        buffer_printf(text, "read all %zu primaries of the Redis Cluster\n", m->cluster.map.count);
}

static bool migrate(struct migration *m)
{
    const bool is_dry_run = m->flags->dry_run;
    const bool starts = inspect_source(m) && loader_open(&m->loader) && loader_require_resp(&m->loader);
    if (m->loader.is_offline) warn(m, LOADER_OFFLINE_WARNING ": %.400s", m->loader.node.failure.text);
    interruptions_defer();
    bool ok = starts && copy_servers(m);
    scanner_close(&m->scanner, m->out);
    ok = loader_close(&m->loader, ok);
    tls_keys_drop(m->caller.tls);
    if (ok) (m->out->json ? report_json : report_text)(m, &m->out->text);
    redis_cluster_release(&m->cluster);
    shard_set_release(&m->shards);
    secret_release(&m->authorization);
    buffer_release(&m->warnings);
    if (!ok && starts && !is_dry_run) output_error(m->out, "the copy is incomplete; it is safe to run it again");
    const bool is_whole = !scanner_has_left_out(&m->scanner);
    if (ok && !is_whole)
        output_error(m->out,
                     "the rest %s copied, but the skipped keys are missing; to leave them out on purpose, narrow "
                     "the copy with --types or --match",
                     is_dry_run ? "would be" : "was");
    if (!ok) interruptions_raise();
    return ok && is_whole;
}

int import_redis(const struct options *o, struct output *out)
{
    struct migration m = {
        .flags = &o->flags,
        .out = out,
        .source.shards = &m.shards,
        .scanner = { .consume = copy_row,
                     .after_page = flush_if_due,
                     .consume_budget = copy_budget,
                     .context = &m,
                     .match = o->flags.match,
                     .types = o->types ? o->types : DATA_TYPES_ALL,
                     .rounds_floats = o->types && !data_types_have(o->types, DATA_STRING),
                     .progress = { .action = "scanned", .unit = "keys", .began_ms = clock_ms() } },
        .loader = { .options = o, .out = out, .mode = o->flags.dry_run ? LOADER_DRY_RUN : LOADER_WRITE, .sets = true },
    };
    int status = EXIT_USAGE;
    const char *reason = redis_url_parse(o->words[0], &m.url);
    m.target_db = o->has_db ? o->db : m.url.db;
    if (reason)
        output_error(out, "invalid URL: %s; allowed: redis[s]://[[user]:password@]host[:port][/db]", reason);
    else if (m.target_db >= DATABASES)
        output_error(out, "Quipu has no database %" PRIu32 "; choose one from 0 to 15 with --db", m.target_db);
    else
        status = migrate(&m) ? EXIT_OK : EXIT_FAILED;
    redis_url_release(&m.url);
    return status;
}
