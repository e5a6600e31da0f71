/* SPDX-License-Identifier: Apache-2.0 */
#include "http/router.h"

#include "http/precondition.h"
#include "http/query.h"
#include "http/routes/meters.h"

#include <stdio.h>

struct route {
    const char *path; /* {} is one segment that is not empty */
    enum style style;
    handler *get, *post, *put, *delete;
    bool needs_body;        /* a POST; a PUT always does */
    bool has_acks;          /* POST, PUT and DELETE change counters, and take ?ack= */
    const char *query;      /* the allowed parameters, separated by ", "; NULL: none */
    bool needs_data;        /* depends on existing values; increments decide by their body */
    bool parses_first;      /* the handler calls exchange_admit, once it knows its keys and conditions */
    bool runs_commands;     /* the handler calls exchange_call; the commands are admitted instead of the request */
    bool is_node_local;     /* concerns this node's part of a key */
    bool derives_keys;      /* the name in the path is not itself the key, so the handler authorizes it */
    bool is_observer;       /* its keys do not count as requests in the sample */
    bool has_own_level;     /* the default is `strict` for an admin's request, and otherwise `local` */
    bool only_counts;       /* its level is command_counting_level */
    bool get_writes;        /* for proxies that can only send GET */
    bool has_db;            /* takes ?db= */
    bool repeats;           /* query parameters may repeat */
    bool any_host;          /* for monitoring, so any Host is accepted; reveals no counters */
    handler *probe;         /* for OPTIONS without Origin, which is HAProxy's default health check */
    enum right read_right;  /* required for GET and HEAD */
    enum right write_right; /* required for the other methods */
};

/* A bare `option httpchk` asks for "/". A ready node answers as it does to any OPTIONS request. */
static void probe_root(struct exchange *x)
{
    ready_get(x);
    if (x->answer->status != 200) return;
    x->answer->status = 204;
    buffer_clear(&x->answer->body);
}

#define HEALTH_ROUTE .any_host = true, .read_right = RIGHT_OPEN
#define READ_ROUTE .has_db = true, .needs_data = true, .read_right = RIGHT_READ
#define UPDATE_ROUTE_FOR(right) .has_db = true, .parses_first = true, .has_acks = true, .write_right = RIGHT_##right
#define UPDATE_ROUTE UPDATE_ROUTE_FOR(WRITE)
#define RECORD_ROUTE .only_counts = true, UPDATE_ROUTE_FOR(SPEND)
#define KEY_ROUTE READ_ROUTE, .has_acks = true, .write_right = RIGHT_WRITE
/* Each command checks the right that it needs. */
#define REDIS_ROUTE .runs_commands = true, .has_db = true, .needs_body = true, .write_right = RIGHT_READ
#define CONDITIONAL_ROUTE_FOR(right)                                                                                   \
    READ_ROUTE, .parses_first = true, .derives_keys = true, .write_right = RIGHT_##right
#define CONDITIONAL_ROUTE CONDITIONAL_ROUTE_FOR(WRITE)
#define BUDGET_STEP .needs_body = true, CONDITIONAL_ROUTE
#define SPENDING_STEP .needs_body = true, CONDITIONAL_ROUTE_FOR(SPEND)
#define LEDGER_ROUTE .needs_data = true, .has_own_level = true, .read_right = RIGHT_READ_ALL
#define LIMIT_OPTIONS "force, sync, status, key_header, ipv6_prefix"

static const struct route routes[] = {
    { "/increment", STYLE_BASIC, .post = basic_increment, .parses_first = true, .needs_body = true, .has_acks = true,
      .query = "counter, increment_count, node_id, ack, timeout_ms, _", .only_counts = true,
      .write_right = RIGHT_WRITE },
    { "/count", STYLE_BASIC, .get = basic_count, .parses_first = true, .needs_data = true, .only_counts = true,
      .query = "counter, _", .read_right = RIGHT_READ },
    { "/v1/counters/{}/increment", STYLE_PROBLEM, .post = route_increment, UPDATE_ROUTE },
    { "/v1/counters/{}", STYLE_PROBLEM, .get = route_get, .put = route_set, .delete = route_delete, KEY_ROUTE },
    { "/v1/increments", STYLE_PROBLEM, .post = route_increments, .needs_body = true, UPDATE_ROUTE },
    { "/v1/redis", STYLE_REDIS, .post = route_redis, REDIS_ROUTE },
    { "/v1/redis/pipeline", STYLE_REDIS, .post = route_redis_pipeline, REDIS_ROUTE },
    { "/v1/redis/multi-exec", STYLE_REDIS, .post = route_redis_transaction, REDIS_ROUTE },
    { "/v1/limits/{}", STYLE_PROBLEM, .get = route_limit, .post = route_limit, .get_writes = true, .repeats = true,
      .query = "limit, window, cost, " LIMIT_OPTIONS, CONDITIONAL_ROUTE_FOR(SPEND) },
    { "/v1/limits", STYLE_PROBLEM, .post = route_limits, .needs_body = true, .query = LIMIT_OPTIONS,
      CONDITIONAL_ROUTE_FOR(SPEND) },
    { "/v1/counters/{}/drain", STYLE_PROBLEM, .post = route_drain, .is_node_local = true, .has_db = true,
      .needs_data = true, .has_acks = true, .write_right = RIGHT_WRITE },
    { "/v1/counters/{}/explain", STYLE_PROBLEM, .get = route_explain, .is_node_local = true, .is_observer = true,
      READ_ROUTE },
    { "/v1/counters", STYLE_PROBLEM, .get = route_list, .query = "prefix, limit, cursor", READ_ROUTE },
    { "/v1/hashes/{}/fields/{}/increment", STYLE_PROBLEM, .post = route_field_increment, UPDATE_ROUTE },
    { "/v1/hashes/{}/fields/{}", STYLE_PROBLEM, .get = route_field_get, .put = route_field_set,
      .delete = route_field_delete, KEY_ROUTE },
    { "/v1/hashes/{}", STYLE_PROBLEM, .get = route_hash_get, .query = "limit, cursor", .delete = route_hash_delete,
      KEY_ROUTE },
    { "/v1/hashes", STYLE_PROBLEM, .get = route_list_hashes, .query = "prefix, limit, cursor", READ_ROUTE },
    { "/v1/keys/{}/increment", STYLE_PROBLEM, .post = route_key_increment, UPDATE_ROUTE },
    { "/v1/keys/{}/members/{}/increment", STYLE_PROBLEM, .post = route_member_increment, UPDATE_ROUTE },
    { "/v1/keys/{}/members/{}", STYLE_PROBLEM, .get = route_member_get, .put = route_member_set,
      .delete = route_member_delete, KEY_ROUTE },
    { "/v1/keys/{}/members", STYLE_PROBLEM, .post = route_members_add, .needs_body = true, UPDATE_ROUTE },
    { "/v1/keys/{}", STYLE_PROBLEM, .get = route_key_get, .query = "limit, cursor, order", .put = route_key_set,
      .delete = route_key_delete, KEY_ROUTE },
    { "/v1/keys", STYLE_PROBLEM, .get = route_list_keys, .query = "prefix, types, limit, cursor", READ_ROUTE },
    { "/v1/meters/{}/record", STYLE_PROBLEM, .post = route_record, RECORD_ROUTE },
    { "/v1/records", STYLE_PROBLEM, .post = route_records, .needs_body = true, RECORD_ROUTE },
    { "/v1/meters/{}", STYLE_PROBLEM, .get = route_meter_get, .query = "from, to, step, tz, round",
      .delete = route_meter_delete, KEY_ROUTE },
    { "/v1/meters", STYLE_PROBLEM, .get = route_list_meters,
      .query = "match, prefix, from, to, step, tz, round, limit, cursor", READ_ROUTE },
    { "/v1/budgets/{}/reserve", STYLE_PROBLEM, .post = route_budget, SPENDING_STEP },
    { "/v1/budgets/{}/settle", STYLE_PROBLEM, .post = route_budget, SPENDING_STEP },
    { "/v1/budgets/{}/renew", STYLE_PROBLEM, .post = route_budget, SPENDING_STEP },
    { "/v1/budgets/{}/release", STYLE_PROBLEM, .post = route_budget, SPENDING_STEP },
    { "/v1/budgets/{}/topup", STYLE_PROBLEM, .post = route_budget, BUDGET_STEP },
    { "/v1/budgets/{}/refund", STYLE_PROBLEM, .post = route_budget, BUDGET_STEP },
    { "/v1/budgets/{}/revoke", STYLE_PROBLEM, .post = route_budget, BUDGET_STEP },
    { "/v1/budgets/{}/charge", STYLE_PROBLEM, .post = route_budget, SPENDING_STEP },
    { "/v1/budgets/{}/import", STYLE_PROBLEM, .post = route_budget, BUDGET_STEP },
    { "/v1/budgets/{}/history", STYLE_PROBLEM, .get = route_budget, .query = "limit, cursor", CONDITIONAL_ROUTE },
    { "/v1/budgets/{}", STYLE_PROBLEM, .get = route_budget, .put = route_budget, .delete = route_budget, .query = "cap",
      CONDITIONAL_ROUTE },
    { "/v1/budgets", STYLE_PROBLEM, .get = route_budget, .query = "match, prefix, below, limit, cursor",
      CONDITIONAL_ROUTE },
    { "/v1/budget-take-over", STYLE_PROBLEM, .post = route_budget, .needs_body = true, CONDITIONAL_ROUTE_FOR(ADMIN) },
    { "/v1/ledger", STYLE_PROBLEM, .get = ledger_get, .put = ledger_put, .delete = ledger_delete, .query = "limit",
      LEDGER_ROUTE, .write_right = RIGHT_ADMIN },
    { "/v1/ledger/ack", STYLE_PROBLEM, .post = ledger_post_ack, .needs_body = true, LEDGER_ROUTE,
      .write_right = RIGHT_WRITE },
    { "/v1/ledger/due", STYLE_PROBLEM, .get = ledger_get_due, .query = "cursor, budget", .has_db = true, LEDGER_ROUTE },
    { "/v1/watch", STYLE_PROBLEM, .get = watch_get, .query = "name, prefix, types", .repeats = true,
      .is_observer = true, READ_ROUTE },
    { "/v1/top", STYLE_PROBLEM, .get = route_top, .parses_first = true, .has_db = true,
      .query = "sort, match, types, limit, prefixes_under, omit", .repeats = true, .read_right = RIGHT_READ },
    { "/ping", STYLE_BASIC, .get = basic_ping, HEALTH_ROUTE },
    { "/peers", STYLE_BASIC, .get = basic_peers, .read_right = RIGHT_READ },
    { "/join", STYLE_BASIC, .post = basic_join, .needs_body = true, .write_right = RIGHT_ADMIN },
    { "/v1/cluster", STYLE_PROBLEM, .get = cluster_get, .read_right = RIGHT_READ },
    { "/v1/cluster/members/{}", STYLE_PROBLEM, .delete = cluster_forget, .query = "override_vote",
      .write_right = RIGHT_ADMIN },
    { "/v1/cluster/leave", STYLE_PROBLEM, .post = cluster_leave, .write_right = RIGHT_ADMIN },
    { "/v1/cluster/accept-usage", STYLE_PROBLEM, .post = cluster_accept_usage, .write_right = RIGHT_ADMIN },
    { "/v1/shards", STYLE_PROBLEM, .get = shards_get, .read_right = RIGHT_READ },
    { "/v1/verify", STYLE_PROBLEM, .get = verify_get, .read_right = RIGHT_READ_ALL },
    { "/v1/backup", STYLE_PROBLEM, .get = backup_get, .needs_data = true, .read_right = RIGHT_ADMIN },
    { "/livez", STYLE_PROBLEM, .get = live_get, HEALTH_ROUTE },
    { "/readyz", STYLE_PROBLEM, .get = ready_get, .probe = ready_get, HEALTH_ROUTE },
    { "/readyz/synced", STYLE_PROBLEM, .get = synced_get, .probe = synced_get, HEALTH_ROUTE },
    { "/readyz/strict", STYLE_PROBLEM, .get = strict_get, .probe = strict_get, HEALTH_ROUTE },
    { "/readyz/primary", STYLE_PROBLEM, .get = primary_get, .probe = primary_get, HEALTH_ROUTE },
    { "/metrics", STYLE_PROBLEM, .get = metrics_get, .any_host = true, .read_right = RIGHT_READ },
    { "/", STYLE_PROBLEM, .get = dashboard_get, .probe = probe_root, .read_right = RIGHT_OPEN }, /* a static page */
    { "/openapi.json", STYLE_PROBLEM, .get = openapi_get, .read_right = RIGHT_READ },
};

_Static_assert(sizeof routes / sizeof routes[0] < ROUTES_MAX, "raise ROUTES_MAX");

const char *router_path(uint32_t route)
{
    return route > 0 ? routes[route - 1].path : "other";
}

/* Removes the first segment, with its leading slash, from the path. */
static struct bytes segment_take(struct bytes *path)
{
    size_t len = 1;
    while (len < path->len && path->ptr[len] != '/') len++;
    struct bytes segment = bytes_of(path->ptr + 1, len - 1);
    *path = bytes_of(path->ptr + len, path->len - len);
    return segment;
}

static bool path_matches(struct bytes path, const char *pattern, struct exchange *x)
{
    struct bytes *name = &x->segment;
    struct bytes wanted = bytes_of_text(pattern);
    if (bytes_equal(path, wanted) && !memchr(path.ptr, '{', path.len)) return true; /* most paths have no {} */
    while (path.len > 0 && wanted.len > 0) {
        struct bytes segment = segment_take(&path), expected = segment_take(&wanted);
        bool is_name = bytes_equal(expected, bytes_of_text("{}"));
        if (is_name) {
            *name = segment;
            name = &x->field_segment;
        }
        if (is_name ? segment.len == 0 : !bytes_equal(segment, expected)) return false;
    }
    return path.len == 0 && wanted.len == 0;
}

static const struct route *route_find(struct exchange *x)
{
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        if (path_matches(x->request->path, routes[i].path, x)) return &routes[i];
    }
    return NULL;
}

enum style router_refusal_style(const struct request *r)
{
    struct bytes target = r->path.len > 0 ? r->path : r->target; /* a refused head leaves the target unsplit */
    const struct bytes path = bytes_take_until(&target, '?');
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        if (routes[i].style == STYLE_REDIS && bytes_equal(path, bytes_of_text(routes[i].path))) return STYLE_REDIS;
    }
    return STYLE_PROBLEM;
}

static handler *refuse(struct exchange *x, enum fault fault, const char *detail)
{
    answer_fail(x->answer, fault, detail);
    return NULL;
}

static handler *refuse_method(struct exchange *x, const char *allow)
{
    x->answer->allow = allow;
    return refuse(x, FAULT_METHOD, NULL);
}

/* A POST or PUT body must be JSON or unlabelled. The basic API and the Redis routes also accept the form type that
 * `curl -d` sends. */
static handler *check_body(struct exchange *x, const struct route *route, handler *handle)
{
    const struct request *r = x->request;
    const bool has_body = r->length > 0 || r->body.len > 0; /* many libraries label an empty POST as a form */
    if (has_body && (r->media == MEDIA_OTHER || (r->media == MEDIA_FORM && route->style == STYLE_PROBLEM))) {
        return refuse(x, FAULT_MEDIA,
                      "the body must be application/json in UTF-8 (curl --json), without a Content-Encoding");
    }
    const bool needs_body = route->needs_body || r->method == METHOD_PUT;
    if (needs_body && !r->has_length && !r->is_chunked) return refuse(x, FAULT_LENGTH, NULL);
    return handle;
}

static bool takes_acks(const struct exchange *x, const struct route *route)
{
    return route->has_acks && x->request->method != METHOD_GET && x->request->method != METHOD_HEAD;
}

static bool uses_counters(const struct route *route)
{
    return route->needs_data || route->has_acks || route->runs_commands;
}

/* Probes, pages and the routes for peers ignore their query. Libraries add `_` to bypass caches. False: answered. */
static bool check_query(struct exchange *x, const struct route *route)
{
    const struct bytes query = x->request->query;
    const bool is_basic = route->style == STYLE_BASIC && uses_counters(route);
    const char *allowed = takes_acks(x, route) && !is_basic ? "ack, timeout_ms" : route->query;
    const char *common = route->has_db ? "db, consistency" : uses_counters(route) ? "consistency" : NULL;
    struct bytes rest = query;
    struct parameter parameter;
    while ((is_basic || strncmp(route->path, "/v1/", 4) == 0) && query_next(&rest, &parameter)) {
        const struct bytes name = parameter.name;
        const int shown = name.len < 40 ? (int)name.len : 40;
        if (!name_is_listed(name, allowed) && !name_is_listed(name, common))
            return exchange_refuse(x, "unknown query parameter \"%.*s\"; allowed: %s%s%s", shown,
                                   (const char *)name.ptr, allowed ? allowed : "", allowed && common ? ", " : "",
                                   common    ? common
                                   : allowed ? ""
                                             : "none");
        if (!route->repeats && query_find(query, name).times > 1) /* skipped for long repeated lists */
            return exchange_refuse(x, "duplicate query parameter %.*s", shown, (const char *)name.ptr);
    }
    return true;
}

/* False: answered. */
static bool select_db(struct exchange *x)
{
    int64_t db = 0;
    if (!query_integer(exchange_parameter(x, "db"), 0, DATABASES - 1, &db))
        return exchange_refuse(x, "db must be one integer from 0 to 15");
    x->context->db = (uint32_t)db;
    return true;
}

/* False: answered. */
static bool select_consistency(struct exchange *x)
{
    const struct query_value level = exchange_parameter(x, "consistency");
    x->context->has_chosen_level = level.times > 0;
    if (level.times == 0 || (level.times == 1 && consistency_parse(level.text, &x->level))) return true;
    return exchange_refuse(x, "consistency must be given once, as strict, exact, fresh or local");
}

/* NULL: the route does not take this method. */
static handler *handler_for(const struct route *route, enum method method)
{
    switch (method) {
    case METHOD_GET:
    case METHOD_HEAD:
        return route->get;
    case METHOD_POST:
        return route->post;
    case METHOD_PUT:
        return route->put;
    case METHOD_DELETE:
        return route->delete;
    case METHOD_OPTIONS:
    case METHOD_OTHER:
    case METHOD_UNKNOWN:
        break;
    }
    return NULL;
}

static const char *methods_of(const struct route *route)
{
    if (route->put) return "GET, HEAD, PUT, DELETE";
    if (route->get && route->post) return "GET, HEAD, POST";
    if (route->get && route->delete) return "GET, HEAD, DELETE";
    return route->get ? "GET, HEAD" : route->post ? "POST" : "DELETE";
}

/* False: answered. */
static bool check_caller(struct exchange *x, const struct route *route)
{
    const struct caller *caller = x->caller;
    const bool is_host_allowed = caller->host_is_known || (route && route->any_host);
    x->answer->origin = caller->origin;
    x->answer->has_users = x->service->site->access != NULL;
    if (!is_host_allowed)
        answer_fail(x->answer, FAULT_HOST,
                    "this host name is not allowed; use an IP address or add it to --allow-host");
    else if (!caller->origin_is_known)
        answer_fail(x->answer, FAULT_ORIGIN, "this origin is not allowed; add it to --allow-origin");
    return is_host_allowed && caller->origin_is_known;
}

/* Returns false. */
static bool refuse_user(struct exchange *x, const struct route *route, enum right right)
{
    const char *needed = right == RIGHT_READ_ALL ? "access to all keys"
                         : right == RIGHT_SPEND  ? "a spender or a writer"
                         : right == RIGHT_WRITE  ? "a writer"
                                                 : "an admin";
    char detail[256];
    snprintf(detail, sizeof detail, "this %s may not use this method on %s, which needs %s",
             role_name(x->context->user->role), route->path, needed);
    return exchange_fail(x, FAULT_FORBIDDEN, detail);
}

/* False: answered. */
static bool check_user(struct exchange *x, const struct route *route)
{
    const bool is_read = x->request->method == METHOD_GET || x->request->method == METHOD_HEAD;
    const enum right right = is_read ? route->read_right : route->write_right;
    const bool is_allowed = command_authorize(x->context, right);
    x->is_admin = right == RIGHT_ADMIN;
    if (is_allowed) return true;
    if (route->style == STYLE_BASIC) x->answer->style = STYLE_PROBLEM; /* it has no such error */
    if (x->context->user) return refuse_user(x, route, right);
    return exchange_fail(x, x->is_unchecked ? FAULT_LOGINS : FAULT_UNAUTHENTICATED, x->login_error);
}

/* Answers OPTIONS, including CORS preflights. */
static handler *answer_options(struct exchange *x, const char *allow)
{
    x->answer->status = 204;
    x->answer->allow = allow;
    return NULL;
}

bool router_needs_user(struct exchange *x)
{
    const struct route *route = route_find(x);
    return route && route->read_right != RIGHT_OPEN && x->caller->origin_is_known;
}

handler *router_find(struct exchange *x)
{
    const struct request *r = x->request;
    const struct route *route = route_find(x);
    answer_begin(x->answer, route ? route->style : STYLE_PROBLEM);
    x->answer->route = route ? (uint32_t)(route - routes) + 1 : 0;
    if (r->method == METHOD_UNKNOWN) return refuse(x, FAULT_UNKNOWN_METHOD, NULL);
    if (!check_caller(x, route)) return NULL;
    if (bytes_equal(r->path, bytes_of_text("*"))) {
        return r->method == METHOD_OPTIONS ? answer_options(x, "GET, HEAD, POST, PUT, DELETE")
                                           : refuse(x, FAULT_MALFORMED, NULL);
    }
    if (!route || (route->runs_commands && !x->service->site->executor))
        return refuse(x, FAULT_NOT_FOUND, "no such route");
    const bool uses_values = route->needs_data || (route->has_acks && request_is_conditional(r));
    x->use = uses_values ? USES_ALL_VALUES : route->has_acks ? USES_NO_VALUES : USES_NO_DATA;
    x->parses_first = route->parses_first;
    x->is_node_local = route->is_node_local;
    x->names_key = route->has_db && x->segment.len > 0;
    x->derives_keys = route->derives_keys;
    x->is_observer = route->is_observer;
    x->ack->is_given = false;
    if (r->method == METHOD_OPTIONS && route->probe && r->origin.len == 0) {
        x->answer->allow = methods_of(route);
        return route->probe;
    }
    if (r->method == METHOD_OPTIONS) return answer_options(x, methods_of(route));
    handler *handle = handler_for(route, r->method);
    if (!handle) return refuse_method(x, methods_of(route));
    if (!check_user(x, route)) return NULL;
    x->context->db = 0;
    x->context->has_chosen_level = false;
    x->writes = route->get_writes || (r->method != METHOD_GET && r->method != METHOD_HEAD);
    x->level = uses_counters(route) ? x->service->consistency : CONSISTENCY_LOCAL;
    if (route->has_own_level) x->level = x->is_admin ? CONSISTENCY_STRICT : CONSISTENCY_LOCAL;
    if (r->query.len > 0 && uses_counters(route) && !select_consistency(x)) return NULL;
    if (route->only_counts) x->level = command_counting_level(x->context, x->level);
    /* A stream has no single reply to confirm, and a backup has to be possible without a majority. */
    if (x->level == CONSISTENCY_STRICT && (handle == watch_get || handle == backup_get)) x->level = CONSISTENCY_EXACT;
    if (r->query.len > 0 && route->has_db && !select_db(x)) return NULL;
    if (r->query.len > 0 && (!check_query(x, route) || (takes_acks(x, route) && !ack_read(x)))) return NULL;
    if (r->method == METHOD_GET || r->method == METHOD_HEAD) return handle;
    if (r->method != METHOD_DELETE && !check_body(x, route, handle)) return NULL;
    /* Keys and budgets test preconditions as they write. The others have no representation that could match. */
    const bool tests_preconditions = route->has_acks || (route->put && route->has_db);
    return tests_preconditions || precondition_holds(r, false) ? handle : refuse(x, FAULT_PRECONDITION, NULL);
}
