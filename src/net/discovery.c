/* SPDX-License-Identifier: Apache-2.0 */
/* All nodes on a machine bind the same port of 127.255.255.255 (SO_REUSEADDR lets them share it, and a broadcast
 * reaches them all). The socket receives only datagrams for its bound address: loopback broadcasts, or the group's
 * multicasts. Interfaces come and go, so each announcement lists them and joins the group on each.
 *
 * A node announces itself three times in its first half second, since others may start at the same moment, then every
 * two seconds. It also announces itself when it sees a new node, so that the newcomer need not wait. It never replies
 * to a sender directly.
 *
 * Against abuse, ANNOUNCE_GAP_MS bounds the send rate, the table bounds memory, and REPORTS_PER_S bounds the addresses
 * that the node contacts. */
#include "net/discovery.h"

#include "base/alloc.h"
#include "base/random.h"
#include "net/beacon.h"
#include "os/endpoint.h"
#include "os/log.h"
#include "os/loop.h"

#include <arpa/inet.h>
#include <inttypes.h>

#define BROADCAST_ADDRESS "127.255.255.255"
#define GROUP_ADDRESS "239.77.45.1"
#define PERIOD_MS 2000
#define PERIOD_JITTER_PERCENT 20
#define ANSWER_MS_MIN 5 /* jitter, since several nodes answer the same newcomer */
#define ANSWER_JITTER_MS 45
#define ANNOUNCE_GAP_MS 100
#define REPORT_AGAIN_MS 5000
#define REPORTS_PER_S 100
#define FORGET_MS 30000
#define SENDERS_MAX 256

/* After the first announcement; then PERIOD_MS. */
static const uint64_t first_gaps_ms[] = { 200, 300 };

struct sender {
    char node[ADDRESS_BYTES_MAX];
    uint64_t incarnation_id, received_at_ms, reported_at_ms;
};

struct discovery {
    uv_loop_t *loop;
    uv_udp_t socket;
    uv_timer_t timer;
    uint32_t handles;               /* on the loop */
    struct sockaddr_in destination; /* of announcements */
    bool is_lan;
    struct in_addr only; /* use only this address's network; 0.0.0.0: all */
    struct random random;
    char node[ADDRESS_BYTES_MAX];
    char *cluster;
    const struct secrets *secrets; /* NULL: none */
    uint64_t incarnation_id, announced_at_ms, announced_count;
    uint64_t reports_second; /* the second that reports_count covers */
    uint32_t reports_count;
    struct buffer announcement; /* ours; with secrets it ends in a signature */
    discovery_found *found;
    void *context;
    uint32_t senders_count;
    struct sender senders[SENDERS_MAX];
    char input[BEACON_BYTES_MAX];
};

static void announce(uv_timer_t *timer);

/* Sets the timer unless it fires before that anyway. */
static void announce_within(struct discovery *d, uint64_t delay_ms)
{
    if (uv_is_active((uv_handle_t *)&d->timer) && uv_timer_get_due_in(&d->timer) <= delay_ms) return;
    int set = uv_timer_start(&d->timer, announce, delay_ms, 0);
    REQUIRE(set == 0); /* fails only for a closing timer, and nothing is received by then */
}

static uint64_t gap_after_ms(struct discovery *d)
{
    uint64_t sent = d->announced_count - 1;
    if (sent < sizeof first_gaps_ms / sizeof *first_gaps_ms) return first_gaps_ms[sent];
    return random_jitter(&d->random, PERIOD_MS, PERIOD_JITTER_PERCENT);
}

/* A lost datagram is not retried; the next announcement replaces it. */
static void send_once(struct discovery *d)
{
    if (d->secrets) { /* signed each time, because the secrets can be reloaded */
        const size_t len = d->announcement.len - SIGNATURE_BYTES;
        secrets_sign(d->secrets, bytes_of(d->announcement.ptr, len), d->announcement.ptr + len);
    }
    uv_buf_t datagram = uv_buf_init((char *)d->announcement.ptr, (unsigned)d->announcement.len);
    int sent = uv_udp_try_send(&d->socket, &datagram, 1, (const struct sockaddr *)&d->destination);
    if (sent < 0) log_line(LOG_DEBUG, "discovery: sending failed: %s", loop_strerror(sent));
}

static bool is_wanted(const struct discovery *d, const uv_interface_address_t *network)
{
    const struct in_addr *address = &network->address.address4.sin_addr;
    if (network->is_internal || network->address.address4.sin_family != AF_INET) return false;
    return d->only.s_addr == 0 || d->only.s_addr == address->s_addr;
}

/* Joins the multicast group and announces on each network. */
static void send_to_networks(struct discovery *d)
{
    uv_interface_address_t *networks;
    int count, err = uv_interface_addresses(&networks, &count);
    if (err) {
        log_line(LOG_WARN, "discovery: cannot list network interfaces: %s", loop_strerror(err));
        return;
    }
    for (int i = 0; i < count; i++) {
        char address[INET_ADDRSTRLEN];
        if (!is_wanted(d, &networks[i])) continue;
        err = uv_ip4_name(&networks[i].address.address4, address, sizeof address);
        if (!err) err = uv_udp_set_membership(&d->socket, GROUP_ADDRESS, address, UV_JOIN_GROUP);
        if (err == UV_EADDRINUSE) err = 0; /* already joined */
        if (!err) err = uv_udp_set_multicast_interface(&d->socket, address);
        if (err)
            log_line(LOG_DEBUG, "discovery: cannot use multicast on %s: %s", networks[i].name, loop_strerror(err));
        else
            send_once(d);
    }
    uv_free_interface_addresses(networks, count);
}

static void announce(uv_timer_t *timer)
{
    struct discovery *d = timer->data;
    if (d->is_lan)
        send_to_networks(d);
    else
        send_once(d);
    d->announced_at_ms = uv_now(d->loop);
    d->announced_count++;
    announce_within(d, gap_after_ms(d));
}

static void announce_to_newcomer(struct discovery *d)
{
    uint64_t delay_ms = ANSWER_MS_MIN + random_below(&d->random, ANSWER_JITTER_MS);
    uint64_t since_ms = uv_now(d->loop) - d->announced_at_ms;
    if (since_ms + delay_ms < ANNOUNCE_GAP_MS) delay_ms = ANNOUNCE_GAP_MS - since_ms;
    announce_within(d, delay_ms);
}

static struct sender *sender_find(struct discovery *d, struct bytes node)
{
    for (uint32_t i = 0; i < d->senders_count; i++) {
        if (bytes_equal(bytes_of_text(d->senders[i].node), node)) return &d->senders[i];
    }
    return NULL;
}

/* Adds a sender. If the table is full, evicts the one silent for longest, or returns NULL if none has timed out. */
static struct sender *sender_add(struct discovery *d, struct bytes node, uint64_t now_ms)
{
    struct sender *sender = &d->senders[0];
    if (d->senders_count < SENDERS_MAX) {
        sender = &d->senders[d->senders_count++];
    } else {
        for (uint32_t i = 1; i < SENDERS_MAX; i++) {
            if (d->senders[i].received_at_ms < sender->received_at_ms) sender = &d->senders[i];
        }
        if (now_ms - sender->received_at_ms < FORGET_MS) return NULL;
    }
    REQUIRE(node.len < sizeof sender->node);
    *sender = (struct sender){ 0 };
    memcpy(sender->node, node.ptr, node.len);
    return sender;
}

static bool report_is_allowed(struct discovery *d, uint64_t now_ms)
{
    if (now_ms / 1000 != d->reports_second) {
        d->reports_second = now_ms / 1000;
        d->reports_count = 0;
    }
    return d->reports_count++ < REPORTS_PER_S;
}

static void handle_beacon(struct discovery *d, const struct beacon *beacon)
{
    if (!bytes_equal(beacon->cluster, bytes_of_text(d->cluster)) || beacon->incarnation_id == d->incarnation_id) return;
    if (bytes_equal(beacon->node, bytes_of_text(d->node))) {
        log_line(LOG_WARN, "discovery: another process also announces the node ID %s; give each node its own --node-id",
                 d->node);
        return;
    }
    uint64_t now_ms = uv_now(d->loop);
    struct sender *sender = sender_find(d, beacon->node);
    if (!sender) sender = sender_add(d, beacon->node, now_ms);
    if (!sender) {
        log_line(LOG_WARN, "discovery: more than %d nodes announce themselves; ignoring %.*s", SENDERS_MAX,
                 (int)beacon->node.len, (const char *)beacon->node.ptr);
        return;
    }
    if (sender->incarnation_id != beacon->incarnation_id) announce_to_newcomer(d);
    sender->incarnation_id = beacon->incarnation_id;
    sender->received_at_ms = now_ms;
    if (sender->reported_at_ms > 0 && now_ms - sender->reported_at_ms < REPORT_AGAIN_MS) return;
    if (!report_is_allowed(d, now_ms)) return;
    sender->reported_at_ms = now_ms > 0 ? now_ms : 1;
    d->found(d->context, sender->node);
}

/* ERR_INVALID: well-formed, but not signed with a known secret. */
static enum err read_datagram(const struct discovery *d, struct bytes datagram, struct beacon *ret_beacon)
{
    if (!d->secrets) return beacon_decode(datagram, ret_beacon);
    const size_t len = datagram.len > SIGNATURE_BYTES ? datagram.len - SIGNATURE_BYTES : 0;
    const struct bytes payload = bytes_of(datagram.ptr, len);
    if (beacon_decode(payload, ret_beacon) != ERR_OK)
        return beacon_decode(datagram, ret_beacon) == ERR_OK ? ERR_INVALID : ERR_CORRUPT;
    return secrets_have_signed(d->secrets, payload, datagram.ptr + len) ? ERR_OK : ERR_INVALID;
}

static void refuse(const struct discovery *d, enum err err, struct bytes datagram, const struct beacon *beacon)
{
    if (err != ERR_INVALID)
        log_line(LOG_DEBUG, "discovery: dropped a datagram of %zu bytes that is not an announcement", datagram.len);
    else if (bytes_equal(beacon->cluster, bytes_of_text(d->cluster)))
        log_line(LOG_WARN, "discovery: ignoring %.*s: its peer secret does not match", (int)beacon->node.len,
                 (const char *)beacon->node.ptr);
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    (void)suggested;
    struct discovery *d = handle->data;
    *ret_buf = uv_buf_init(d->input, sizeof d->input);
}

static void on_receive(uv_udp_t *socket, ssize_t len, const uv_buf_t *buf, const struct sockaddr *from, unsigned flags)
{
    struct discovery *d = socket->data;
    struct beacon beacon;
    if (len < 0) {
        log_line(LOG_WARN, "discovery: receiving failed: %s", loop_strerror((int)len));
        return;
    }
    if (!from) return; /* nothing more to read */
    const struct bytes datagram = bytes_of(buf->base, (size_t)len);
    const enum err err = flags & UV_UDP_PARTIAL ? ERR_CORRUPT : read_datagram(d, datagram, &beacon);
    if (err == ERR_OK)
        handle_beacon(d, &beacon);
    else
        refuse(d, err, datagram, &beacon);
}

/* Starting and stopping */

static void discovery_free(struct discovery *d)
{
    buffer_release(&d->announcement);
    mem_free(d->cluster);
    mem_free(d);
}

static void handle_closed(uv_handle_t *handle)
{
    struct discovery *d = handle->data;
    if (--d->handles == 0) discovery_free(d);
}

void discovery_stop(struct discovery *d)
{
    if (!d) return;
    uv_close((uv_handle_t *)&d->socket, handle_closed);
    uv_close((uv_handle_t *)&d->timer, handle_closed);
}

static enum err make_announcement(struct discovery *d, const struct beacon *self)
{
    const uint8_t signature[SIGNATURE_BYTES] = { 0 }; /* send_once fills it in */
    const enum err err = beacon_encode(self, &d->announcement);
    if (err != ERR_OK || !d->secrets) return err;
    buffer_bytes(&d->announcement, bytes_of(signature, sizeof signature));
    return buffer_end(&d->announcement);
}

static struct discovery *discovery_new(uv_loop_t *loop, const struct discovery_options *options, discovery_found *found,
                                       void *context)
{
    size_t node_len = strlen(options->node), cluster_len = strlen(options->cluster);
    struct discovery *d = mem_alloc_zero(1, sizeof *d);
    if (!d) return NULL;
    REQUIRE(node_len < sizeof d->node && options->incarnation_id != 0);
    d->loop = loop;
    d->incarnation_id = options->incarnation_id;
    d->secrets = options->secrets;
    d->found = found;
    d->context = context;
    memcpy(d->node, options->node, node_len);
    random_init(&d->random, options->random_seed);
    struct beacon self = { options->incarnation_id, bytes_of_text(options->cluster), bytes_of_text(options->node) };
    d->cluster = mem_alloc_zero(cluster_len + 1, 1);
    if (!d->cluster || make_announcement(d, &self) != ERR_OK) {
        discovery_free(d);
        return NULL;
    }
    memcpy(d->cluster, options->cluster, cluster_len);
    return d;
}

/* lan: as in the options. A host name or IPv6 address selects all networks. */
static int socket_open(struct discovery *d, const char *lan, uint16_t port)
{
    d->is_lan = lan != NULL;
    if (!lan || uv_inet_pton(AF_INET, lan, &d->only) != 0) d->only.s_addr = 0;
    int err = uv_ip4_addr(lan ? GROUP_ADDRESS : BROADCAST_ADDRESS, port, &d->destination);
    if (!err) err = uv_udp_bind(&d->socket, (const struct sockaddr *)&d->destination, UV_UDP_REUSEADDR);
    if (!err && !lan) err = uv_udp_set_broadcast(&d->socket, 1);
    if (!err) err = uv_udp_recv_start(&d->socket, on_alloc, on_receive);
    return err;
}

enum err discovery_start(uv_loop_t *loop, const struct discovery_options *options, discovery_found *found,
                         void *context, struct discovery **ret_discovery)
{
    *ret_discovery = NULL;
    struct discovery *d = discovery_new(loop, options, found, context);
    if (!d) return ERR_NOMEM;
    REQUIRE(uv_udp_init(loop, &d->socket) == 0); /* no socket is made yet */
    REQUIRE(uv_timer_init(loop, &d->timer) == 0);
    d->socket.data = d->timer.data = d;
    d->handles = 2;
    const int err = socket_open(d, options->lan, options->port);
    if (err) {
        log_line(LOG_WARN, "discovery: cannot use UDP port %" PRIu16 " on %s: %s; continuing without discovery",
                 options->port, options->lan ? GROUP_ADDRESS : BROADCAST_ADDRESS, loop_strerror(err));
        discovery_stop(d);
        return ERR_IO;
    }
    announce(&d->timer);
    *ret_discovery = d;
    return ERR_OK;
}
