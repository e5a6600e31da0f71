/* SPDX-License-Identifier: Apache-2.0 */
#include "net/links_private.h"

#include "base/alloc.h"
#include "os/log.h"
#include "os/loop.h"

#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define LINKS_WRITTEN_MAX 32u /* at once by links_flush_now */

static struct tcp_link *find(struct links *l, link_id id)
{
    for (struct tcp_link *k = LIST_FIRST(&l->all); k; k = LIST_NEXT(k, entry))
        if (k->id == id) return k; /* there are a few hundred members at most */
    return NULL;
}

static struct tcp_link *tcp_link_new(struct links *l, link_id id)
{
    struct tcp_link *k = mem_alloc_zero(1, sizeof *k);
    if (!k) return NULL;
    k->links = l;
    k->id = id;
    LIST_INSERT_HEAD(&l->all, k, entry);
    l->count++;
    REQUIRE(uv_timer_init(l->options.loop, &k->timer) == 0);
    k->timer.data = k;
    k->tcp.data = k;
    k->handles = 1;
    return k;
}

void tcp_link_report(struct tcp_link *k, struct event *event)
{
    event->as.link.link = k->id;
    k->links->options.event(k->links->options.context, event);
}

/* Teardown */

static void tcp_link_forget(struct tcp_link *k)
{
    LIST_REMOVE(k, entry);
    tls_free(k->tls);
    buffer_release(&k->ciphertext);
    mem_free(k);
}

/* Calls `stopped` once the last link has been reported down, without waiting for DNS lookups. */
static void stop_advance(struct links *l)
{
    if (!l->stopped || l->is_stop_reported || l->count > 0) return;
    l->is_stop_reported = true;
    l->stopped(l->options.context);
}

static void report_down(struct tcp_link *k)
{
    if (k->is_down_reported) return;
    k->is_down_reported = true;
    struct event event = { .kind = EVENT_LINK_DOWN };
    event.as.link.reason = k->has_reason ? k->reason : NULL;
    event.as.link.failure = k->failure;
    if (k->is_known)
        tcp_link_report(k, &event);
    else if (k->has_reason)
        log_event(LOG_WARN, "link from {peer} refused: {detail}", log_kind("link_refused"),
                  log_text("peer", k->address), log_text("detail", k->reason));
    k->links->count--;
}

void tcp_link_advance_end(struct tcp_link *k)
{
    struct links *l = k->links;
    if (k->handles > 0) return;
    report_down(k);
    if (!k->is_looking_up) tcp_link_forget(k);
    stop_advance(l);
}

void tcp_link_handle_closed(uv_handle_t *handle)
{
    struct tcp_link *k = handle->data;
    k->handles--;
    tcp_link_advance_end(k);
}

static void set_unauthenticated(struct tcp_link *k, bool is_unauthenticated)
{
    struct links *l = k->links;
    if (k->is_unauthenticated == is_unauthenticated) return;
    k->is_unauthenticated = is_unauthenticated;
    if (is_unauthenticated) {
        REQUIRE(l->unauthenticated_count < LINK_UNAUTHENTICATED_MAX);
        l->unauthenticated[l->unauthenticated_count++] = k;
        return;
    }
    uint32_t at = 0;
    while (l->unauthenticated[at] != k) at++;
    l->unauthenticated_count--;
    memmove(&l->unauthenticated[at], &l->unauthenticated[at + 1],
            (l->unauthenticated_count - at) * sizeof *l->unauthenticated);
}

static void remove_from_unflushed(struct tcp_link *k)
{
    if (k->is_unflushed) LIST_REMOVE(k, unflushed_entry);
    k->is_unflushed = false;
}

void tcp_link_end(struct tcp_link *k, const char *reason)
{
    if (k->state == LINK_ENDED) return;
    bool has_socket = k->state != LINK_RESOLVING;
    k->state = LINK_ENDED;
    set_unauthenticated(k, false);
    k->has_reason = reason != NULL;
    if (reason) (void)snprintf(k->reason, sizeof k->reason, "%s", reason);
    remove_from_unflushed(k);
    if (k->addresses) uv_freeaddrinfo(k->addresses);
    k->addresses = NULL;
    if (k->is_looking_up) (void)uv_cancel((uv_req_t *)&k->lookup); /* a running lookup must be awaited */
    if (!k->is_writing) tcp_queue_release(&k->queue);
    uv_close((uv_handle_t *)&k->timer, tcp_link_handle_closed);
    if (has_socket && !uv_is_closing((uv_handle_t *)&k->tcp)) uv_close((uv_handle_t *)&k->tcp, tcp_link_handle_closed);
}

/* Calls from the node loop */

enum err links_new(const struct links_options *options, struct links **ret_links)
{
    struct links *l = mem_alloc_zero(1, sizeof *l);
    if (!l) return ERR_NOMEM;
    l->options = *options;
    random_init(&l->random, options->random_seed);
    *ret_links = l;
    return ERR_OK;
}

void links_free(struct links *l)
{
    if (!l) return;
    REQUIRE(LIST_EMPTY(&l->all));
    buffer_release(&l->plain);
    mem_free(l);
}

enum err links_connect(struct links *l, link_id id, const char *address)
{
    if (l->stopped) return ERR_OK;
    struct tcp_link *k = tcp_link_new(l, id);
    if (!k) return ERR_NOMEM;
    k->state = LINK_RESOLVING;
    k->is_known = true;
    enum err err = tcp_link_dial(k, address);
    if (err == ERR_INVALID) tcp_link_end(k, "invalid address");
    return err == ERR_INVALID ? ERR_OK : err;
}

void tcp_link_up(struct tcp_link *k)
{
    k->state = LINK_UP;
    k->is_known = true;
    if (k->links->options.secrets) set_unauthenticated(k, false);
    (void)uv_tcp_nodelay(&k->tcp, 1); /* fails only on a broken socket, which the next read reports */
    struct event event = { .kind = EVENT_LINK_UP };
    event.as.link.address = k->address[0] ? k->address : NULL;
    tcp_link_report(k, &event);
    if (k->state != LINK_UP) return;
    if (k->links->intake != INTAKE_NONE)
        tcp_link_read_start(k);
    else
        tcp_link_read_stop(k);
}

/* 0 if the peer's address is unavailable. */
static uint64_t network_of(int fd)
{
    struct sockaddr_storage address = { 0 };
    socklen_t address_bytes = sizeof address;
    uint64_t network = 0;
    if (getpeername(fd, (struct sockaddr *)&address, &address_bytes) != 0) return 0;
    if (address.ss_family == AF_INET) return ((const struct sockaddr_in *)&address)->sin_addr.s_addr;
    memcpy(&network, &((const struct sockaddr_in6 *)&address)->sin6_addr, sizeof network);
    return network;
}

/* The oldest unauthenticated link of the network that has the most, so that a flood only evicts its own connections. */
static struct tcp_link *eviction_victim(const struct links *l)
{
    struct tcp_link *found = NULL;
    uint32_t most = 0;
    for (uint32_t i = 0; i < l->unauthenticated_count; i++) {
        uint32_t alike = 0;
        for (uint32_t j = i; j < l->unauthenticated_count; j++)
            alike += l->unauthenticated[j]->network == l->unauthenticated[i]->network;
        if (alike > most) found = l->unauthenticated[i];
        if (alike > most) most = alike;
    }
    return found;
}

/* An incoming handshake is answered once its first frame is read, usually in links_accept; with a secret,
 * authentication first takes two round trips. Incomplete handshakes must not lock out other peers, so one is evicted.
 * The core is notified at once, because it also counts them and many may arrive in one loop iteration. */
static void evict_unauthenticated(struct links *l)
{
    if (l->stopped || l->unauthenticated_count < LINK_UNAUTHENTICATED_MAX) return;
    struct tcp_link *k = eviction_victim(l);
    log_event(LOG_WARN, "too many pending peer handshakes: closing one from {peer}", log_kind("link_refused"),
              log_text("peer", k->address));
    tcp_link_end(k, "handshake not completed");
    report_down(k);
}

void links_accept(struct links *l, int fd, struct tls *tls, struct bytes first, const char *address)
{
    evict_unauthenticated(l);
    bool has_room = !l->stopped && l->count < LINKS_MAX;
    struct tcp_link *k = has_room ? tcp_link_new(l, l->id_last + 2) : NULL;
    if (!k) {
        log_event(LOG_WARN, "link from {peer} refused: {detail}", log_kind("link_refused"), log_text("peer", address),
                  log_text("detail", l->stopped ? "stopping" : "too many links"));
        (void)close(fd);
        tls_free(tls);
        return;
    }
    k->tls = tls;
    l->id_last += 2;
    REQUIRE(uv_tcp_init(l->options.loop, &k->tcp) == 0);
    k->handles++;
    (void)snprintf(k->address, sizeof k->address, "%s", address);
    k->state = LINK_UP;
    k->network = network_of(fd);
    set_unauthenticated(k, true);
    int status = uv_tcp_open(&k->tcp, fd);
    if (status != 0) (void)close(fd);
    if (status != 0)
        tcp_link_end(k, loop_strerror(status));
    else
        tcp_link_begin_auth(k);
    tcp_link_receive(k, first);
}

enum err links_send(struct links *l, link_id id, struct shared *bytes)
{
    struct tcp_link *k = find(l, id);
    if (!k || k->state != LINK_UP) {
        shared_drop(bytes);
        return ERR_OK;
    }
    set_unauthenticated(k, false);
    enum err err = tcp_queue_add(&k->queue, bytes);
    if (err != ERR_OK) {
        shared_drop(bytes);
        return err;
    }
    if (k->is_unflushed) return ERR_OK;
    k->is_unflushed = true;
    LIST_INSERT_HEAD(&l->unflushed, k, unflushed_entry);
    return ERR_OK;
}

static void on_close_time(uv_timer_t *timer)
{
    tcp_link_end(timer->data, NULL);
}

void links_close(struct links *l, link_id id)
{
    struct tcp_link *k = find(l, id);
    if (!k || k->state == LINK_CLOSING || k->state == LINK_ENDED) return;
    if (k->state != LINK_UP) {
        tcp_link_end(k, NULL);
        return;
    }
    k->state = LINK_CLOSING;
    set_unauthenticated(k, false);
    uv_update_time(l->options.loop);
    REQUIRE(uv_timer_start(&k->timer, on_close_time, LINK_CLOSE_MS, 0) == 0);
    tcp_link_read_start(k); /* discards input until the peer's EOF */
    if (!k->is_unflushed && k->state == LINK_CLOSING) tcp_link_shutdown_if_drained(k);
}

void links_flush(struct links *l)
{
    while (!LIST_EMPTY(&l->unflushed)) {
        struct tcp_link *k = LIST_FIRST(&l->unflushed);
        remove_from_unflushed(k);
        tcp_link_write_start(k);
        if (k->state == LINK_CLOSING) tcp_link_shutdown_if_drained(k);
    }
}

/* All links are written before any is reported, so that no peer waits for those steps. What they queue is left to the
 * loop, or a bulk transfer to a fast peer would keep this thread from reading. */
void links_flush_now(struct links *l)
{
    struct tcp_link *written[LINKS_WRITTEN_MAX];
    uint32_t count = 0;
    for (struct tcp_link *k = LIST_FIRST(&l->unflushed); k; k = LIST_FIRST(&l->unflushed)) {
        if (count == LINKS_WRITTEN_MAX) break;
        remove_from_unflushed(k);
        if (tcp_link_write_now(k))
            written[count++] = k;
        else if (k->state == LINK_CLOSING)
            tcp_link_shutdown_if_drained(k);
    }
    for (uint32_t i = 0; i < count; i++) tcp_link_end_write(written[i], 0); /* links are freed from the loop only */
    links_flush(l);
}

void links_set_intake(struct links *l, enum intake intake)
{
    const uint64_t now_ms = uv_now(l->options.loop);
    const bool needs_renewal = intake == INTAKE_ONE_READ && now_ms - l->intake_ms >= LINKS_ONE_READ_RENEWAL_MS;
    if (l->intake == intake && !needs_renewal) return;
    l->intake = intake;
    l->intake_ms = now_ms;
    for (struct tcp_link *k = LIST_FIRST(&l->all); k; k = LIST_NEXT(k, entry)) {
        if (k->state != LINK_UP) continue;
        if (intake != INTAKE_NONE) {
            tcp_link_read_start(k);
        } else {
            tcp_link_read_stop(k);
        }
    }
}

void links_set_paused(struct links *l, link_id id, bool is_paused)
{
    struct tcp_link *k = find(l, id);
    if (!k || k->state != LINK_UP) return;
    k->is_paused = is_paused;
    k->reads_little = true;
    if (is_paused)
        tcp_link_read_stop(k);
    else if (l->intake != INTAKE_NONE)
        tcp_link_read_start(k);
}

void links_stop(struct links *l, void (*stopped)(void *context))
{
    l->stopped = stopped;
    struct tcp_link *next;
    for (struct tcp_link *k = LIST_FIRST(&l->all); k; k = next) {
        next = LIST_NEXT(k, entry); /* links are freed from the loop only */
        links_close(l, k->id);
    }
    stop_advance(l);
}
