/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/import_redis.h"

#include "access/lines.h"
#include "access/password.h"
#include "cli/login.h"
#include "cli/transfer/loader.h"
#include "cli/transfer/redis_url.h"
#include "cli/transfer/scanner.h"
#include "cli/verbs.h"
#include "config/users_file.h"
#include "http/json.h"
#include "os/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define PASSWORD_FILE_BYTES_MAX (64u << 10)
#define SMALL_KEY_BYTES 1024
#define FLUSH_PERIOD_MS 250

struct migration {
    const struct transfer_arguments *arguments;
    struct output *out;
    struct redis_url url;
    struct caller caller;
    uint32_t target_db;
    uint64_t flushed_ms;
    struct scanner scanner;
    struct loader loader;
};

static bool read_password(struct migration *m)
{
    const char *path = m->arguments->password_file, *variable = getenv("REDISCLI_AUTH");
    struct buffer text = { 0 };
    struct line line;
    if (!path && variable && m->url.password.len == 0) buffer_text(&m->url.password, variable);
    if (!path) return true;
    const enum err err = file_read_whole(path, PASSWORD_FILE_BYTES_MAX, &text);
    if (err != ERR_OK) {
        output_complain(m->out, "password file %s: %s", path, err == ERR_IO ? strerror(errno) : err_text(err));
        return false;
    }
    const bool is_utf16 = lines_are_utf16(buffer_view(&text));
    if (is_utf16) output_complain(m->out, "password file %s: %s", path, LINES_UTF16_ERROR);
    (void)login_find_password(buffer_view(&text), &line); /* a lone comment is taken as the password */
    secret_release(&m->url.password);
    buffer_bytes(&m->url.password, line.text);
    secret_release(&text);
    return !is_utf16;
}

static bool connect_source(struct migration *m)
{
    char error[TLS_KEYS_ERROR_BYTES];
    const char *ca = m->arguments->tls_ca;
    const struct tls_files files = { .cert = "", .key = "", .ca = ca ? ca : "", .believes_system = true };
    if ((m->url.uses_tls || ca) && tls_keys_read(&files, &m->caller.tls, error) != ERR_OK) {
        output_complain(m->out, "%s", error);
        return false;
    }
    if (!read_password(m)) return false;
    const char *hint = m->arguments->password_file ? "the file in --source-password-file is empty"
                                                   : "pass --source-password-file FILE or set REDISCLI_AUTH";
    const struct pipeline_target target = { .server = &m->url.server,
                                            .caller = &m->caller,
                                            .user = buffer_view(&m->url.user),
                                            .password = buffer_view(&m->url.password),
                                            .login_hint = hint };
    if (scanner_open(&m->scanner, &target)) return true;
    if (m->scanner.pages.needs_http && !m->caller.tls) {
        struct failure *failure = &m->scanner.pages.failure;
        const size_t len = strlen(failure->text);
        snprintf(failure->text + len, sizeof failure->text - len, "; if the server requires TLS, write rediss://");
    }
    return false;
}

static void warn_of_other_databases(const struct migration *m, const char *info)
{
    for (const char *at = info; (at = strstr(at, "\ndb")); at++) {
        char *end;
        const unsigned long db = strtoul(at + strlen("\ndb"), &end, 10);
        if (db > 0 && *end == ':')
            output_complain(m->out, "warning: database %lu also has keys; to copy them, end the URL with /%lu", db, db);
    }
}

/* MGET is faster, but fails across cluster slots and would make Redis buffer a whole page of large cached values.
 * Restricted users may not run INFO; they get the cautious method. */
static bool inspect_source(struct migration *m)
{
    static const char used_memory[] = "\nused_memory:";
    int64_t keys = 0;
    if (!scanner_count(&m->scanner, m->url.db, &keys)) return false;
    pipeline_command(&m->scanner.pages, "INFO", 0);
    redisReply *reply = pipeline_read(&m->scanner.pages);
    if (!reply) return false;
    const char *info = reply->type == REDIS_REPLY_STRING ? reply->str : "", *memory = strstr(info, used_memory);
    const bool is_cluster = strstr(info, "\ncluster_enabled:1"), is_quipu = strstr(info, "\nquipu_version:");
    const bool is_small = memory && strtoll(memory + strlen(used_memory), NULL, 10) / SMALL_KEY_BYTES < keys;
    m->scanner.reads_singly = !is_quipu && (is_cluster || !is_small);
    if (is_cluster && !is_quipu)
        output_complain(m->out, "warning: this is one shard of a Redis Cluster; import from each primary");
    if (!m->url.has_db) warn_of_other_databases(m, info);
    freeReplyObject(reply);
    return true;
}

static bool copy_row(void *context, const struct row *row)
{
    struct migration *m = context;
    struct row moved = *row;
    moved.db = m->target_db;
    return m->arguments->is_dry_run || loader_add(&m->loader, &moved);
}

/* TTLs are relative, so rows must not wait long for a full batch when few keys match. */
static bool flush_if_due(void *context)
{
    struct migration *m = context;
    if (clock_ms() - m->flushed_ms < FLUSH_PERIOD_MS) return true;
    m->flushed_ms = clock_ms();
    return loader_flush(&m->loader);
}

static void report_json(const struct scanner *s, bool is_dry_run, struct buffer *text)
{
    buffer_printf(text,
                  "{\"counters\":%" PRIu64 ",\"hashes\":%" PRIu64 ",\"fields\":%" PRIu64 ",\"with_ttl\":%" PRIu64
                  ",\"skipped\":[",
                  s->counters, s->hashes, s->fields, s->with_ttl);
    for (size_t i = 0; i < s->skipped_count; i++) {
        buffer_printf(text, "%s{\"keys\":%" PRIu64 ",\"reason\":", i > 0 ? "," : "", s->skipped[i].keys);
        json_write_text(text, bytes_of_text(s->skipped[i].reason));
        buffer_text(text, ",\"example\":");
        json_write_text(text, bytes_of_text(s->skipped[i].example));
        buffer_u8(text, '}');
    }
    buffer_text(text, is_dry_run ? "],\"dry_run\":true}\n" : "]}\n");
}

static void report_text(const struct scanner *s, bool is_dry_run, struct buffer *text)
{
    buffer_printf(text, "%s %" PRIu64 " (counters: %" PRIu64 ", hashes: %" PRIu64 ", with a TTL: %" PRIu64 ")\n",
                  is_dry_run ? "would copy" : "copied", s->counters + s->hashes, s->counters, s->hashes, s->with_ttl);
    for (size_t i = 0; i < s->skipped_count; i++)
        buffer_printf(text, "%s %" PRIu64 ": %s, such as \"%s\"\n", is_dry_run ? "would skip" : "skipped",
                      s->skipped[i].keys, s->skipped[i].reason, s->skipped[i].example);
}

static bool migrate(struct migration *m)
{
    const bool is_dry_run = m->arguments->is_dry_run;
    const bool starts = connect_source(m) && inspect_source(m) &&
                        (is_dry_run || (loader_open(&m->loader) && loader_require_resp(&m->loader)));
    interruptions_note();
    bool ok = starts && scanner_run(&m->scanner, m->url.db);
    scanner_close(&m->scanner, m->out);
    ok = loader_close(&m->loader, ok);
    tls_keys_drop(m->caller.tls);
    if (ok) (m->out->json ? report_json : report_text)(&m->scanner, is_dry_run, &m->out->text);
    if (!ok && starts && !is_dry_run) output_complain(m->out, "the copy is incomplete; it is safe to run it again");
    if (!ok) interruptions_obey();
    return ok;
}

int import_redis(const struct options *o, const struct transfer_arguments *arguments, struct output *out)
{
    struct migration m = {
        .arguments = arguments,
        .out = out,
        .scanner = { .consume = copy_row,
                     .after_page = flush_if_due,
                     .context = &m,
                     .match = arguments->match,
                     .progress = { .what = "scanned", .unit = "keys", .began_ms = clock_ms() } },
        .loader = { .options = o, .out = out, .sets = true },
    };
    int status = EXIT_USAGE;
    const char *reason = redis_url_parse(arguments->source, &m.url);
    m.target_db = o->has_db ? o->db : m.url.db;
    if (reason)
        output_complain(out, "invalid URL: %s; allowed: redis[s]://[[user]:password@]host[:port][/db]", reason);
    else if (m.target_db >= DATABASES)
        output_complain(out, "Quipu has no database %" PRIu32 "; choose one from 0 to 15 with --db", m.target_db);
    else
        status = migrate(&m) ? EXIT_OK : EXIT_FAILED;
    redis_url_release(&m.url);
    return status;
}
