/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "config/settings.h"
#include "config/settings_rows.h"
#include "os/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define WORDS_MAX 16

/* A command line and an environment, each as words in one text, separated by '|'. */
struct start {
    char *argv[WORDS_MAX], *environment[WORDS_MAX];
    int argc;
    char text[2][8192];
};

static int split(char text[static 8192], const char *words, char *ret_words[WORDS_MAX])
{
    int count = 0;
    assert_true(strlen(words) < 8192);
    memcpy(text, words, strlen(words) + 1);
    for (char *rest = text, *word; words[0] != '\0' && (word = strsep(&rest, "|"));) {
        assert_true(count < WORDS_MAX - 1);
        ret_words[count++] = word;
    }
    ret_words[count] = NULL;
    return count;
}

static enum err parse(const char *flags, const char *variables, struct settings *ret_settings,
                      char ret_error[SETTINGS_ERROR_BYTES])
{
    static struct start start;
    start.argc = split(start.text[0], flags, start.argv);
    split(start.text[1], variables, start.environment);
    return settings_parse(start.argc, start.argv, start.environment, ret_settings, ret_error);
}

static struct settings parse_ok(const char *flags, const char *variables)
{
    struct settings s = { 0 };
    char error[SETTINGS_ERROR_BYTES];
    enum err err = parse(flags, variables, &s, error);
    assert_string_equal(error, "");
    assert_ok(err);
    return s;
}

static void refuse(const char *flags, const char *variables, const char *expected)
{
    struct settings s;
    char error[SETTINGS_ERROR_BYTES];
    assert_err(parse(flags, variables, &s, error), ERR_INVALID);
    assert_string_equal(error, expected);
}

/* Formats one setting as text, to keep the table of expectations readable. */
static const char *show(const struct settings *s, const char *flag)
{
    static char text[16384];
    text[0] = '\0';
    if (strcmp(flag, "--peers") == 0) {
        for (uint32_t i = 0; i < s->peers_count; i++) {
            size_t len = strlen(text);
            snprintf(text + len, sizeof text - len, "%s%s", i > 0 ? "," : "", s->peers[i]);
        }
        return text;
    }
    if (strcmp(flag, "--node-id") == 0) return s->node.text;
    if (strcmp(flag, "--listen") == 0) return s->listen.text;
    if (strcmp(flag, "--data-dir") == 0) return s->data_dir_none ? "none" : s->data_dir;
    if (strcmp(flag, "--durability") == 0) return s->durability_sync ? "sync" : "async";
    if (strcmp(flag, "--cluster") == 0) return s->cluster;
    if (strcmp(flag, "--discover") == 0) return (const char *[]){ "off", "loopback", "lan" }[s->discover];
    if (strcmp(flag, "--insecure") == 0) return s->insecure ? "1" : "0";
    if (strcmp(flag, "--allow-origin") == 0) return s->allow_origin;
    if (strcmp(flag, "--allow-host") == 0) return s->allow_host;
    if (strcmp(flag, "--users-file") == 0) return s->users_file;
    if (strcmp(flag, "--log-format") == 0) return s->log_format == LOG_TEXT ? "text" : "json";
    if (strcmp(flag, "--log-level") == 0) {
        return (const char *[]){ "error", "warn", "info", "debug" }[s->log_level];
    }
    uint64_t number = strcmp(flag, "--budget-id-retention") == 0 ? s->budget_ids_ms
                      : strcmp(flag, "--workers") == 0           ? s->workers
                      : strcmp(flag, "--max-memory") == 0        ? s->max_memory
                      : strcmp(flag, "--discover-port") == 0     ? s->discover_port
                      : strcmp(flag, "--heartbeat-ms") == 0      ? s->heartbeat_ms
                      : strcmp(flag, "--peer-timeout-ms") == 0   ? s->peer_timeout_ms
                      : strcmp(flag, "--backoff-min-ms") == 0    ? s->backoff_ms_min
                      : strcmp(flag, "--backoff-max-ms") == 0    ? s->backoff_ms_max
                                                                 : 0;
    if (strcmp(flag, "--max-memory") != 0) assert_true(number > 0);
    snprintf(text, sizeof text, "%" PRIu64, number);
    return text;
}

static const struct {
    const char *flag, *variable;
    const char *fallback; /* NULL: depends on the machine */
    const char *good[3];  /* in its canonical form; at least one other than the fallback, where there is one */
    const char *bad[6];
    const char *allowed;
} rows[] = {
    { "--node-id",
      "NODE_ID",
      "localhost:8000",
      { "[::1]:1", "127.0.0.9:65535", "a.localhost:8000" },
      { "http://localhost:1/x", "localhost:0", "localhost:65536", "::1:8000", "0.0.0.0:1", "a b:1" },
      "host:port, IPv6 as [::1]:8000, port 1 to 65535" },
    { "--users-file",
      "QUIPU_USERS_FILE",
      NULL,
      { "/etc/quipu/users", "none" },
      { "a\tb", "a\nb" },
      "a path of at most 3071 bytes without control characters" },
    { "--peers",
      "PEERS",
      "",
      { "a:1", "a:1,b:2", "[::1]:8000,10.0.0.1:80" },
      { "ftp://a:1", "a:1,b:", "a:1;b:2", "a:1 b:2", "a:01", "[::]:1" },
      "a comma-separated list of up to 1024 host:port, or none" },
    { "--listen",
      "QUIPU_LISTEN",
      "localhost:8000",
      { "127.0.0.1:1", "[::1]:8000" },
      { "8000", ":80000", "*:8000", "[::1", "127.1:80", "[::1%lo]:1" },
      "host:port, IPv6 as [::1]:8000, port 1 to 65535" },
    { "--data-dir",
      "QUIPU_DATA_DIR",
      "./localhost_8000.quipu",
      { "/tmp/a b", "none", "./none" },
      { "a\nb", "\x7f" },
      "none, or a path of at most 3071 bytes without control characters" },
    { "--durability",
      "QUIPU_DURABILITY",
      "sync",
      { "async", "sync" },
      { "true", "always", "sync, async", " sync" },
      "sync, async" },
    { "--workers",
      "QUIPU_WORKERS",
      NULL,
      { "1", "64" },
      { "0", "65", "-1", "1.5", "two", "18446744073709551617" },
      "1 to 64" },
    { "--max-memory",
      "QUIPU_MAX_MEMORY",
      NULL,
      { "0", "1", "9223372036854775807" },
      { "-1", "1XB", "9223372036854775808", "9999999tb", "1,5gb", "1gb1" },
      "a number of bytes or a size such as 2gb, 0 for no limit" },
    { "--cluster",
      "QUIPU_CLUSTER",
      "quipu",
      { "my cluster", "\xc3\xa9" },
      { "a\tb", "\xff", "\xe2\x80\xae", "\x1b[1m" },
      "1 to 255 bytes of printable UTF-8" },
    { "--discover", "QUIPU_DISCOVER", "loopback", { "off", "loopback" }, { "on", "loopbac" }, "off, loopback, lan" },
    { "--discover-port",
      "QUIPU_DISCOVER_PORT",
      "7745",
      { "1", "65535" },
      { "0", "65536", "07745", "+1" },
      "1 to 65535" },
    { "--heartbeat-ms",
      "QUIPU_HEARTBEAT_MS",
      "500",
      { "10", "2999" },
      { "9", "60001", "61s", "0x10", "1s5", "100.000ms" },
      "10 to 60000" },
    { "--peer-timeout-ms",
      "QUIPU_PEER_TIMEOUT_MS",
      "3000",
      { "501", "600000" },
      { "10", "600001", "-5" },
      "11 to 600000" },
    { "--backoff-min-ms", "QUIPU_BACKOFF_MIN_MS", "500", { "10", "30000" }, { "9", "600001", "1e3" }, "10 to 600000" },
    { "--backoff-max-ms",
      "QUIPU_BACKOFF_MAX_MS",
      "30000",
      { "500", "600000" },
      { "9", "600001", "1_000" },
      "10 to 600000" },
    { "--budget-id-retention",
      "QUIPU_BUDGET_ID_RETENTION",
      "86400000",
      { "1000", "63158400000" },
      { "999", "732d", "-1", "long" },
      "1s to 731d" },
    { "--insecure", "QUIPU_INSECURE", "0", { "1", "0" }, { "maybe", "01", "2" }, "0, 1" },
    { "--allow-origin",
      "QUIPU_ALLOW_ORIGIN",
      "",
      { "http://localhost:3000", "http://a,https://b:1" },
      { "*", "null", "a", "http://a/", "http://a,b" },
      "a comma-separated list of scheme://host[:port] (omit a default port), or none" },
    { "--allow-host",
      "QUIPU_ALLOW_HOST",
      "",
      { "a.example", "a.example,b" },
      { "*.example", "a:80", "http://a", "a b" },
      "a comma-separated list of host names without ports, or none" },
    { "--log-format", "QUIPU_LOG_FORMAT", "text", { "json", "text" }, { "xml" }, "text, json" },
    { "--log-level",
      "QUIPU_LOG_LEVEL",
      "info",
      { "error", "debug", "warn" },
      { "trace", "3" },
      "error, warn, info, debug" },
};
#define ROWS (sizeof rows / sizeof *rows)
#define EACH(item, list) for (size_t item = 0; item < sizeof(list) / sizeof *(list) && (list)[item]; item++)

static void expect(const char *flags, const char *variables, const char *flag, const char *expected)
{
    struct settings s = parse_ok(flags, variables);
    assert_string_equal(show(&s, flag), expected);
    settings_release(&s);
}

static void test_each_setting_has_its_default(void **state)
{
    (void)state;
    for (size_t i = 0; i < ROWS; i++) {
        if (rows[i].fallback) expect("", "", rows[i].flag, rows[i].fallback);
    }
    struct settings s = parse_ok("", "");
    assert_in_range(s.workers, 1, 64);
    assert_int_equal(s.action, SETTINGS_SERVE);
    assert_int_equal(s.node.port, 8000);
    assert_string_equal(s.node.host, "localhost");
    settings_release(&s);
}

static void test_each_setting_is_taken_from_flag_or_variable_and_the_flag_wins(void **state)
{
    (void)state;
    char flags[512], variables[512];
    for (size_t i = 0; i < ROWS; i++) {
        EACH(good, rows[i].good)
        {
            const char *value = rows[i].good[good], *other = rows[i].bad[0];
            snprintf(flags, sizeof flags, "%s=%s", rows[i].flag, value);
            snprintf(variables, sizeof variables, "%s=%s", rows[i].variable, value);
            expect(flags, "", rows[i].flag, value);
            expect("", variables, rows[i].flag, value);
            /* An overridden variable is not even validated. */
            snprintf(variables, sizeof variables, "%s=%s", rows[i].variable, other);
            expect(flags, variables, rows[i].flag, value);
            if (strcmp(rows[i].flag, "--insecure") == 0) continue; /* a switch needs no value */
            snprintf(flags, sizeof flags, "%s|%s|%s|%s", rows[i].flag, other, rows[i].flag, value);
            expect(flags, "", rows[i].flag, value);
        }
    }
}

static void test_each_bad_value_is_named_with_what_is_allowed(void **state)
{
    (void)state;
    char words[512], expected[512], shown[128];
    for (size_t i = 0; i < ROWS; i++) {
        EACH(bad, rows[i].bad)
        {
            text_show(bytes_of_text(rows[i].bad[bad]), shown, sizeof shown);
            snprintf(words, sizeof words, "%s=%s", rows[i].flag, rows[i].bad[bad]);
            snprintf(expected, sizeof expected, "%s: \"%s\" is invalid; allowed: %s", rows[i].flag, shown,
                     rows[i].allowed);
            refuse(words, "", expected);
            snprintf(words, sizeof words, "%s=%s", rows[i].variable, rows[i].bad[bad]);
            snprintf(expected, sizeof expected, "%s: \"%s\" is invalid; allowed: %s", rows[i].variable, shown,
                     rows[i].allowed);
            refuse("", words, expected);
        }
    }
}

static void test_empty_variable_counts_as_unset_and_empty_flag_is_a_value(void **state)
{
    (void)state;
    char words[512], expected[512];
    for (size_t i = 0; i < ROWS; i++) {
        snprintf(words, sizeof words, "%s=", rows[i].variable);
        if (rows[i].fallback) expect("", words, rows[i].flag, rows[i].fallback);
        snprintf(words, sizeof words, "%s=", rows[i].flag);
        snprintf(expected, sizeof expected, "%s: \"\" is invalid; allowed: %s", rows[i].flag, rows[i].allowed);
        if (!rows[i].fallback || rows[i].fallback[0]) {
            refuse(words, "", expected);
            continue;
        }
        snprintf(expected, sizeof expected, "%s=%s", rows[i].variable,
                 rows[i].good[0]); /* a list, which may be empty */
        expect(words, expected, rows[i].flag, "");
    }
}

static void test_missing_value_and_unknown_flag_are_named(void **state)
{
    (void)state;
    refuse("--workers", "", "--workers: a value is missing; allowed: 1 to 64");
    refuse("--insecure|--log-level", "", "--log-level: a value is missing; allowed: error, warn, info, debug");
    refuse("--wrokers=3", "", "--wrokers: unknown setting; did you mean --workers?");
    refuse("--frobnicate|1", "", "--frobnicate: unknown setting; see quipu serve --help");
    refuse("--a\nb", "", "--a\\x0ab: unknown setting; see quipu serve --help");
    refuse("localhost:8000", "",
           "\"localhost:8000\": unexpected argument; serve accepts only flags, which start with --");
    refuse("--peers|a:1|b:1", "", "\"b:1\": unexpected argument; serve accepts only flags, which start with --");
    refuse("-", "", "-: unknown setting; see quipu serve --help");
}

static void test_similarly_named_variables_are_ignored(void **state)
{
    (void)state;
    expect("", "QUIPU_WORKERSX=9|QUIPU_WORKER=9|XQUIPU_WORKERS=9|QUIPU_WORKERS=3", "--workers", "3");
    expect("", "QUIPU_PORT=tcp://10.0.0.1:8000|PEERS", "--peers", "");
}

static void test_peer_list_ignores_spaces_gaps_duplicates_and_self(void **state)
{
    (void)state;
    expect("--peers|  a:1 , b:2 ,, a:1,localhost:8000, ", "", "--peers", "a:1,b:2");
    expect("--allow-host| a ,, b, ", "", "--allow-host", "a,b");
    expect("--peers|localhost:8000,localhost:8001", "NODE_ID=localhost:8001", "--peers", "localhost:8000");
    expect("--peers| ", "", "--peers", "");
}

static size_t add_peer(char *text, size_t cap, int port)
{
    int len = snprintf(text, cap, "a:%d,", port);
    assert_true(len > 0 && (size_t)len < cap);
    return (size_t)len;
}

static void test_list_of_peers_is_bounded(void **state)
{
    (void)state;
    char words[8192] = "--peers=", error[SETTINGS_ERROR_BYTES];
    size_t len = strlen(words);
    for (int i = 1; i <= PEERS_COUNT_MAX; i++) len += add_peer(words + len, sizeof words - len, i);
    struct settings s = parse_ok(words, "");
    assert_int_equal(s.peers_count, PEERS_COUNT_MAX);
    settings_release(&s);
    add_peer(words + len, sizeof words - len, PEERS_COUNT_MAX + 1);
    assert_err(parse(words, "", &s, error), ERR_INVALID);
    assert_non_null(strstr(error, "up to 1024"));
}

static void test_data_directory_is_named_after_the_node(void **state)
{
    (void)state;
    expect("--node-id|[::1]:8001", "", "--data-dir", "./::1_8001.quipu");
    expect("--node-id|127.0.0.1:9|--listen|127.0.0.1:10", "", "--data-dir", "./127.0.0.1_9.quipu");
}

static void test_no_data_directory_implies_async(void **state)
{
    (void)state;
    expect("--data-dir|none", "", "--durability", "async");
    expect("--data-dir|none|--durability|sync", "", "--durability", "async");
    expect("--data-dir|./none", "", "--durability", "sync");
}

static void test_discovery_is_on_only_where_the_bind_address_is_loopback(void **state)
{
    (void)state;
    expect("--node-id|10.0.0.1:8000|--insecure", "", "--discover", "off");
    expect("--node-id|10.0.0.1:8000|--listen|127.0.0.1:8000", "", "--discover", "loopback");
    expect("--node-id|10.0.0.1:8000|--insecure|--discover|loopback", "", "--discover", "loopback");
    expect("--node-id|10.0.0.1:8000|--insecure|--discover|lan", "", "--discover", "lan");
}

static void test_listening_beyond_loopback_must_be_asked_for(void **state)
{
    (void)state;
    refuse(
        "--node-id|10.0.0.1:8000", "",
        "--node-id: \"10.0.0.1:8000\" would accept remote connections without authentication; "
        "allowed: a loopback address, --peer-secret-file or --tls-ca with users or client certificates, or --insecure");
    refuse(
        "", "NODE_ID=db.example:1|QUIPU_LISTEN=[::]:1",
        "QUIPU_LISTEN: \"[::]:1\" would accept remote connections without authentication; "
        "allowed: a loopback address, --peer-secret-file or --tls-ca with users or client certificates, or --insecure");
    refuse(
        "--node-id|10.0.0.1:8000|--users-file|x", "",
        "--node-id: \"10.0.0.1:8000\" would accept remote peers without authentication; "
        "allowed: a loopback address, --peer-secret-file or --tls-ca with users or client certificates, or --insecure");
    expect("--listen|0.0.0.0:1", "NODE_ID=db.example:1|QUIPU_INSECURE=1", "--listen", "0.0.0.0:1");
}

static void test_full_authentication_allows_listening_beyond_loopback(void **state)
{
    (void)state;
#define FAR "--node-id|10.0.0.1:8000|--tls-cert|c|--tls-key|k"
    expect(FAR "|--tls-ca|a|--tls-client-auth|required", "", "--listen", "10.0.0.1:8000");
    expect(FAR "|--tls-ca|a|--users-file|u", "", "--listen", "10.0.0.1:8000");
    expect("--node-id|10.0.0.1:8000|--users-file|u|--peer-secret-file|s", "", "--listen", "10.0.0.1:8000");
    refuse(
        FAR "|--tls-ca|a|--tls-client-auth|optional", "",
        "--node-id: \"10.0.0.1:8000\" would accept remote connections without authentication; "
        "allowed: a loopback address, --peer-secret-file or --tls-ca with users or client certificates, or --insecure");
    refuse(
        FAR "|--users-file|u", "",
        "--node-id: \"10.0.0.1:8000\" would accept remote peers without authentication; "
        "allowed: a loopback address, --peer-secret-file or --tls-ca with users or client certificates, or --insecure");
#undef FAR
}

static void test_incomplete_tls_settings_are_refused(void **state)
{
    (void)state;
    refuse("--tls-cert|c", "", "--tls-cert: \"c\" cannot be used alone; allowed: only together with --tls-key");
    refuse("", "QUIPU_TLS_KEY=k", "QUIPU_TLS_KEY: \"k\" cannot be used alone; allowed: only together with --tls-cert");
    refuse("--tls-ca|a", "", "--tls-ca: \"a\" needs a certificate; allowed: only together with --tls-cert");
    refuse("--tls-cert|c|--tls-key|k|--tls-client-auth|optional", "",
           "--tls-client-auth: \"optional\" needs CA certificates; allowed: no, or together with --tls-ca");
}

static void test_loopback_node_id_cannot_listen_publicly(void **state)
{
    (void)state;
    refuse("--listen|0.0.0.0:8000|--insecure", "",
           "--listen: \"0.0.0.0:8000\" is not a loopback address, but the node ID is; "
           "allowed: a loopback address, or a node ID (--node-id) that other nodes can reach");
}

static void test_related_durations_must_be_ordered(void **state)
{
    (void)state;
    refuse("--peer-timeout-ms|500", "",
           "--peer-timeout-ms: \"500\" conflicts with another setting; allowed: more than 500ms (--heartbeat-ms)");
    refuse("--heartbeat-ms|3000", "",
           "--heartbeat-ms: \"3000\" conflicts with another setting; allowed: less than 3s (--peer-timeout-ms)");
    refuse(
        "", "QUIPU_HEARTBEAT_MS=900|QUIPU_PEER_TIMEOUT_MS=800",
        "QUIPU_PEER_TIMEOUT_MS: \"800\" conflicts with another setting; allowed: more than 900 (QUIPU_HEARTBEAT_MS)");
    refuse("--backoff-max-ms|499", "",
           "--backoff-max-ms: \"499\" conflicts with another setting; allowed: at least 500ms (--backoff-min-ms)");
    refuse("--backoff-min-ms|30001", "",
           "--backoff-min-ms: \"30001\" conflicts with another setting; allowed: at most 30s (--backoff-max-ms)");
    expect("--backoff-min-ms|700|--backoff-max-ms|700", "", "--backoff-max-ms", "700");
}

static void test_lan_discovery_needs_a_reachable_address(void **state)
{
    (void)state;
    refuse("--discover|lan", "",
           "--discover: \"lan\" would announce a node that others cannot reach; allowed: loopback, off, or a "
           "non-loopback node ID and bind address");
}

static void test_long_values_are_refused_and_truncated_in_the_message(void **state)
{
    (void)state;
    char words[4096] = "--data-dir=", error[SETTINGS_ERROR_BYTES];
    size_t len = strlen(words);
    struct settings s;
    memset(words + len, 'd', DATA_DIR_BYTES_MAX);
    assert_err(parse(words, "", &s, error), ERR_INVALID);
    assert_non_null(strstr(error, "dddd...\" is invalid; allowed: none, or a path of at most 3071 bytes"));
    words[len + DATA_DIR_BYTES_MAX - 1] = '\0';
    s = parse_ok(words, "");
    assert_int_equal(strlen(s.data_dir), DATA_DIR_BYTES_MAX - 1);
    settings_release(&s);
    memcpy(words, "--cluster=", strlen("--cluster=") + 1);
    memset(words + strlen(words), 'c', CLUSTER_BYTES_MAX);
    assert_err(parse(words, "", &s, error), ERR_INVALID);
}

static void test_help_and_version_end_the_parsing(void **state)
{
    (void)state;
    struct settings s = parse_ok("--help|--frobnicate", "QUIPU_WORKERS=x");
    assert_int_equal(s.action, SETTINGS_HELP);
    settings_release(&s);
    s = parse_ok("--workers|x|--version", "");
    assert_int_equal(s.action, SETTINGS_VERSION);
    settings_release(&s);
    s = parse_ok("-h", "");
    assert_int_equal(s.action, SETTINGS_HELP);
    settings_release(&s);
}

static void test_help_lists_every_flag_variable_and_default(void **state)
{
    (void)state;
    struct buffer help = { 0 };
    settings_help(&help);
    buffer_u8(&help, '\0');
    assert_ok(buffer_end(&help));
    size_t len = 0; /* joins the wrapped lines */
    for (size_t i = 0; i < help.len; i++) {
        const uint8_t c = help.ptr[i] == '\n' ? ' ' : help.ptr[i];
        if (c != ' ' || len == 0 || help.ptr[len - 1] != ' ') help.ptr[len++] = c;
    }
    for (size_t i = 0; i < ROWS; i++) {
        assert_non_null(strstr((const char *)help.ptr, rows[i].flag));
        assert_non_null(strstr((const char *)help.ptr, rows[i].variable));
        assert_non_null(strstr((const char *)help.ptr, rows[i].allowed));
    }
    assert_non_null(strstr((const char *)help.ptr, "(default: 7745)"));
    buffer_release(&help);
}

static enum err parse_and_release(void *context)
{
    struct settings s;
    enum err err = parse("--peers|a:1,b:2,c:3", "", &s, context);
    if (err == ERR_OK) settings_release(&s);
    return err;
}

static void test_allocation_failure_is_reported_without_leaks(void **state)
{
    (void)state;
    char error[SETTINGS_ERROR_BYTES];
    assert_true(each_allocation_fails(parse_and_release, error) >= 4);
}

static void test_usual_spellings_are_accepted(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        { "--max-memory", "2gb", "2147483648" },
        { "--max-memory", "2G", "2000000000" },
        { "--max-memory", "512MiB", "536870912" },
        { "--max-memory", "1.5 Ki", "1536" },
        { "--peer-timeout-ms", "60s", "60000" },
        { "--peer-timeout-ms", "1m30S", "90000" },
        { "--heartbeat-ms", "0.25 seconds", "250" },
        { "--insecure", "TRUE", "1" },
        { "--insecure", "no", "0" },
        { "--discover", "false", "off" },
        { "--log-level", "Warning", "warn" },
        { "--durability", "ASYNC", "async" },
        { "--node-id", "HTTP://[::1]:9/", "[::1]:9" },
        { "--peers", "none", "" },
        { "--data-dir", "None", "None" },
        { "--peers", "http://a:1, redis://b/0, c, a:1, http://localhost:8000", "a:1,b:6379,c:8000" },
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char flags[128];
        snprintf(flags, sizeof flags, "%s|%s", cases[i][0], cases[i][1]);
        expect(flags, "", cases[i][0], cases[i][2]);
    }
    expect("--maxmemory|1k", "", "--max-memory", "1000");
    expect("--listen|:9|--node-id|a|--insecure", "", "--listen", "0.0.0.0:9");
    refuse("--peers|https://a", "", "--peers: \"https://a\" asks for TLS; allowed: only together with --tls-cert");
    refuse("--node-id|redis://:secret@a", "", "--node-id: \"(credentials)@a\" is invalid; allowed: " ENDPOINT_ALLOWED);
}

static void test_port_follows_the_precedence_of_its_source(void **state)
{
    (void)state;
    expect("--port|9", "", "--data-dir", "./localhost_9.quipu");
    expect("--port|9", "NODE_ID=[::1]:8", "--node-id", "[::1]:9");
    expect("--port|9", "QUIPU_LISTEN=127.0.0.2:8", "--listen", "127.0.0.2:9");
    expect("--node-id|[::1]:8", "QUIPU_LISTEN_PORT=9", "--listen", "[::1]:8");
    expect("--port|9|--node-id|127.0.0.1|--peers|b", "", "--peers", "b:9");
    refuse("--port|9|--node-id|[::1]:8", "",
           "--node-id: \"[::1]:8\" conflicts with --port; allowed: the same port, or none");
}

/* Makes the text the standard input, and returns the flag that reads it. */
static const char *config(const char *text)
{
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    assert_int_equal(write(ends[1], text, strlen(text)), strlen(text));
    assert_int_equal(dup2(ends[0], STDIN_FILENO), STDIN_FILENO);
    assert_int_equal(close(ends[0]) | close(ends[1]), 0);
    return "--config=/dev/stdin";
}

static void test_config_file_is_read_in_each_style_and_has_the_lowest_precedence(void **state)
{
    (void)state;
    static const char *const files[] = { "cluster a#b c", "Cluster = a#b c  # note\n", "QUIPU_CLUSTER=\"a#b c\"\n",
                                         "\xef\xbb\xbf# note\r\n\r\n\tcluster: 'a#b c' # note\r\nworkers 3\r\n",
                                         "cluster x\n--cluster : a#b c\n" };
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) expect(config(files[i]), "", "--cluster", "a#b c");
    expect(config("insecure\nnode_id a\nlisten :9\npeers =\n"), "", "--listen", "0.0.0.0:9");
    expect(config("cluster 'prod ; live'"), "", "--cluster", "prod ; live");
    expect(config("cluster a;b # c ; d"), "", "--cluster", "a;b");
    expect(config("data-dir //a//b"), "", "--data-dir", "//a//b");
    expect(config("workers 3"), "QUIPU_WORKERS=4", "--workers", "4");
    config("workers 3");
    expect("--workers|5", "QUIPU_CONFIG=/dev/stdin", "--workers", "5");
}

static void test_config_file_errors_name_the_line(void **state)
{
    (void)state;
    refuse(config("#\nworkers 0"), "", "/dev/stdin, line 2: workers: \"0\" is invalid; allowed: 1 to 64");
    refuse(config("wrokers 1"), "", "/dev/stdin, line 1: wrokers: unknown setting; did you mean workers?");
    refuse(config("workers # 1"), "", "/dev/stdin, line 1: workers: a value is missing; allowed: 1 to 64");
    refuse(config("cluster \"a"), "", "/dev/stdin, line 1: the closing quote is missing");
    refuse(config("cluster 'a' b"), "", "/dev/stdin, line 1: text follows the closing quote");
    static const char *const comments[] = { "cluster prod ; live", "cluster prod ;live", "cluster prod; live",
                                            "cluster=prod;", "cluster prod // live" };
    for (size_t i = 0; i < sizeof comments / sizeof *comments; i++)
        refuse(config(comments[i]), "",
               "/dev/stdin, line 1: comments start with #, not with ; or //; remove that part, or quote the value to "
               "keep it");
    refuse(config("; cluster prod"), "", "/dev/stdin, line 1: comments start with #, not with ; or //");
    refuse(config("config x"), "", "/dev/stdin, line 1: a config file cannot name another one");
    refuse("--config|/nonexistent/x", "", "config file /nonexistent/x: No such file or directory");
}

/* A digest of all parsed values, or 0 if they are refused. The config file lets each TLS setting stand alone. */
static uint64_t parsed_digest(const char *flag, const char *variable)
{
    struct settings s;
    char flags[256], error[SETTINGS_ERROR_BYTES];
    snprintf(flags, sizeof flags, "%s%s%s", config("tls-cert c\ntls-key k\ntls-ca a\n"), flag[0] ? "|" : "", flag);
    if (parse(flags, variable, &s, error) != ERR_OK) return 0;
    uint64_t digest = 1;
    for (const char *at = show(&s, "--peers"); *at; at++) digest = digest * 31 + (uint8_t)*at;
    settings_release(&s);
    memset(&s.origin, 0, sizeof s.origin);
    for (size_t i = 0; i < sizeof s; i++) digest = digest * 31 + ((const uint8_t *)&s)[i];
    return digest;
}

/* Fails if the two differ. Returns whether the value changes a setting. */
static bool compare_flag_and_variable(const struct row *row, const char *value)
{
    char flag[128], variable[128];
    snprintf(flag, sizeof flag, "%s=%s", row->flag, value);
    snprintf(variable, sizeof variable, "%s=%s", row->variable, value);
    const uint64_t digest = parsed_digest(flag, "");
    if (parsed_digest("", variable) != digest) fail_msg("%s differs from %s", variable, flag);
    return digest != 0 && digest != parsed_digest("", "");
}

/* Covers every row of the table, including future ones. */
static void test_every_variable_acts_like_its_flag(void **state)
{
    (void)state;
    for (size_t i = 0; i < ROW_COUNT; i++) {
        const struct row *row = &settings_rows[i];
        if (i == ROW_CONFIG) continue; /* tested with the config file */
        char values[256];
        bool has_effect = false;
        snprintf(values, sizeof values, "3, 4, 2000, 9000, 1gb, 2gb, 127.0.0.2:9, http://a, %s", row->allowed);
        for (char *rest = values, *value; (value = strsep(&rest, ", "));)
            has_effect |= value[0] != '\0' && compare_flag_and_variable(row, value);
        if (!has_effect && i != ROW_IDEMPOTENCY_KEY) /* it has only one value */
            fail_msg("no sample value changes %s", row->flag);
    }
}

/* Addresses */

static void test_address_is_read_strictly(void **state)
{
    (void)state;
    static const char *const good[] = { "a:1",         "a-b_c.D9:65535", "1.2.3.4:5",   "[::1]:8000",
                                        "[fe80::1]:1", "a.b.:1",         "9a.example:1" };
    static const char *const bad[] = { "",
                                       ":",
                                       "a",
                                       "a:",
                                       ":1",
                                       "a:0",
                                       "a:65536",
                                       "a:01",
                                       "a:+1",
                                       "a:1 ",
                                       " a:1",
                                       "a:-1",
                                       "-a:1",
                                       "a..b:1",
                                       ".:1",
                                       ".a:1",
                                       "::1:1",
                                       "[::1]",
                                       "[::1]1",
                                       "[]:1",
                                       "[a]:1",
                                       "[1.2.3]:1",
                                       "[1.2.3.4]",
                                       "[1.2.3.4]1:1",
                                       "[1.2.3.4:1",
                                       "[[1.2.3.4]]:1",
                                       "[1.2.3.4]:1:2",
                                       "1.2.3:1",
                                       "1.2.3.256:1",
                                       "0x7f.1:1",
                                       "0:1",
                                       "1:1",
                                       "a/b:1",
                                       "a@b:1",
                                       "a,b:1",
                                       "[::1]]:1",
                                       "\xc3\xa9:1",
                                       "a\n:1",
                                       "a:1:2" };
    struct endpoint e;
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        struct fenced copy = fenced_copy(bytes_of_text(good[i]));
        assert_ok(endpoint_parse(copy.bytes, &e));
        assert_string_equal(e.text, good[i]);
        fenced_release(&copy);
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        struct fenced copy = fenced_copy(bytes_of_text(bad[i]));
        if (endpoint_parse(copy.bytes, &e) != ERR_INVALID) fail_msg("\"%s\" was taken for an address", bad[i]);
        fenced_release(&copy);
    }
    assert_ok(endpoint_parse(bytes_of_text("[1.2.3.4]:5"), &e));
    assert_string_equal(e.text, "1.2.3.4:5");
    assert_string_equal(e.host, "1.2.3.4");
    assert_err(endpoint_parse(bytes_of("[1.2.3.4]:5\0", 12), &e), ERR_INVALID);
    assert_err(endpoint_parse(bytes_of("a\0b:1", 5), &e), ERR_INVALID);
    assert_err(endpoint_parse(bytes_of("[::1\0]:1", 8), &e), ERR_INVALID);
}

static void test_only_certain_loopback_hosts_count_as_loopback(void **state)
{
    (void)state;
    static const char *const inside[] = { "localhost:1", "LocalHost:1", "x.localhost:1", "127.9.9.9:1", "[::1]:1" };
    static const char *const beyond[] = { "localhost.example:1", "xlocalhost:1", "128.0.0.1:1",
                                          "0.0.0.0:1",           "[::]:1",       "[::2]:1",
                                          "10.0.0.1:1",          "a:1" };
    struct endpoint e;
    for (size_t i = 0; i < sizeof inside / sizeof *inside; i++) {
        assert_ok(endpoint_parse(bytes_of_text(inside[i]), &e));
        assert_true(endpoint_is_loopback(&e));
    }
    for (size_t i = 0; i < sizeof beyond / sizeof *beyond; i++) {
        assert_ok(endpoint_parse(bytes_of_text(beyond[i]), &e));
        assert_false(endpoint_is_loopback(&e));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_setting_has_its_default),
        cmocka_unit_test(test_each_setting_is_taken_from_flag_or_variable_and_the_flag_wins),
        cmocka_unit_test(test_each_bad_value_is_named_with_what_is_allowed),
        cmocka_unit_test(test_empty_variable_counts_as_unset_and_empty_flag_is_a_value),
        cmocka_unit_test(test_missing_value_and_unknown_flag_are_named),
        cmocka_unit_test(test_similarly_named_variables_are_ignored),
        cmocka_unit_test(test_peer_list_ignores_spaces_gaps_duplicates_and_self),
        cmocka_unit_test(test_list_of_peers_is_bounded),
        cmocka_unit_test(test_data_directory_is_named_after_the_node),
        cmocka_unit_test(test_no_data_directory_implies_async),
        cmocka_unit_test(test_discovery_is_on_only_where_the_bind_address_is_loopback),
        cmocka_unit_test(test_listening_beyond_loopback_must_be_asked_for),
        cmocka_unit_test(test_full_authentication_allows_listening_beyond_loopback),
        cmocka_unit_test(test_incomplete_tls_settings_are_refused),
        cmocka_unit_test(test_loopback_node_id_cannot_listen_publicly),
        cmocka_unit_test(test_related_durations_must_be_ordered),
        cmocka_unit_test(test_lan_discovery_needs_a_reachable_address),
        cmocka_unit_test(test_long_values_are_refused_and_truncated_in_the_message),
        cmocka_unit_test(test_help_and_version_end_the_parsing),
        cmocka_unit_test(test_help_lists_every_flag_variable_and_default),
        cmocka_unit_test(test_allocation_failure_is_reported_without_leaks),
        cmocka_unit_test(test_usual_spellings_are_accepted),
        cmocka_unit_test(test_port_follows_the_precedence_of_its_source),
        cmocka_unit_test(test_config_file_is_read_in_each_style_and_has_the_lowest_precedence),
        cmocka_unit_test(test_config_file_errors_name_the_line),
        cmocka_unit_test(test_every_variable_acts_like_its_flag),
        cmocka_unit_test(test_address_is_read_strictly),
        cmocka_unit_test(test_only_certain_loopback_hosts_count_as_loopback),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
