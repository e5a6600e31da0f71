/* SPDX-License-Identifier: Apache-2.0 */
/* libpq: PostgreSQL's client library, loaded on first use. A node does not need it, nor the TLS, Kerberos and LDAP
 * libraries that it loads. The declarations follow the stable ABI of libpq.so.5, so the build needs no headers. */
#ifndef QUIPU_CLI_LEDGER_LIBPQ_H
#define QUIPU_CLI_LEDGER_LIBPQ_H

struct pg_conn;
struct pg_result;

/* PQconninfoOption */
struct pg_option {
    char *keyword, *variable, *compiled, *value, *label, *display;
    int display_size;
};

enum { PG_CONNECTION_OK = 0 };
enum { PG_COMMAND_OK = 1, PG_TUPLES_OK = 2, PG_SINGLE_TUPLE = 9 };
enum { PG_PING_NO_RESPONSE = 2 };
enum { PG_FIELD_SEVERITY = 'V', PG_FIELD_CODE = 'C', PG_FIELD_MESSAGE = 'M' };
enum { PG_TYPE_BOOLEAN = 16, PG_TYPE_TIMESTAMPTZ = 1184 };

typedef void pg_notice_receiver(void *context, const struct pg_result *notice);

#define LIBPQ_FUNCTIONS(X)                                                                                             \
    X(struct pg_option *, conninfoParse, (const char *, char **))                                                      \
    X(void, conninfoFree, (struct pg_option *))                                                                        \
    X(struct pg_conn *, connectdbParams, (const char *const *, const char *const *, int))                              \
    X(int, pingParams, (const char *const *, const char *const *, int))                                                \
    X(void, freemem, (void *))                                                                                         \
    X(void, finish, (struct pg_conn *))                                                                                \
    X(int, status, (const struct pg_conn *))                                                                           \
    X(char *, errorMessage, (const struct pg_conn *))                                                                  \
    X(const char *, parameterStatus, (const struct pg_conn *, const char *))                                           \
    X(pg_notice_receiver *, setNoticeReceiver, (struct pg_conn *, pg_notice_receiver *, void *))                       \
    X(char *, host, (const struct pg_conn *))                                                                          \
    X(char *, hostaddr, (const struct pg_conn *))                                                                      \
    X(char *, port, (const struct pg_conn *))                                                                          \
    X(int, socket, (const struct pg_conn *))                                                                           \
    X(int, setnonblocking, (struct pg_conn *, int))                                                                    \
    X(int, flush, (struct pg_conn *))                                                                                  \
    X(int, consumeInput, (struct pg_conn *))                                                                           \
    X(int, isBusy, (struct pg_conn *))                                                                                 \
    X(int, sendQueryParams,                                                                                            \
      (struct pg_conn *, const char *, int, const unsigned *, const char *const *, const int *, const int *, int))     \
    X(int, setSingleRowMode, (struct pg_conn *))                                                                       \
    X(struct pg_result *, getResult, (struct pg_conn *))                                                               \
    X(int, resultStatus, (const struct pg_result *))                                                                   \
    X(char *, resultErrorField, (const struct pg_result *, int))                                                       \
    X(char *, cmdStatus, (struct pg_result *))                                                                         \
    X(char *, cmdTuples, (struct pg_result *))                                                                         \
    X(int, ntuples, (const struct pg_result *))                                                                        \
    X(int, nfields, (const struct pg_result *))                                                                        \
    X(unsigned, ftype, (const struct pg_result *, int))                                                                \
    X(int, getisnull, (const struct pg_result *, int, int))                                                            \
    X(char *, getvalue, (const struct pg_result *, int, int))                                                          \
    X(void, clear, (struct pg_result *))

/* Each member is the function of that name with the prefix PQ. */
struct libpq {
#define X(result, name, parameters) result(*name) parameters; /* NOLINT(bugprone-macro-parentheses) */
    LIBPQ_FUNCTIONS(X)
#undef X
};

/* NULL on failure, with the loader's message in *ret_reason. Not thread-safe. */
const struct libpq *libpq_load(const char **ret_reason);

#endif
