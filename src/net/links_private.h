/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by links.c (link table, calls from the core), links_dial.c (connecting) and links_io.c (I/O).
 *
 *     RESOLVING -> CONNECTING -> [SECURING ->] [AUTHENTICATING ->] UP -> CLOSING -> ENDED
 *
 * SECURING is the TLS handshake, if this node has a certificate; the greeting is the first data in the session.
 * AUTHENTICATING is the challenge-response exchange (access/peer_auth.h). The core sees an incoming link only once it
 * is UP.
 * Any state can move to ENDED, in which the handles close. The link is then reported down, and freed once no DNS lookup
 * is running (a running lookup cannot be cancelled; the report does not wait for it). */
#ifndef QUIPU_NET_LINKS_PRIVATE_H
#define QUIPU_NET_LINKS_PRIVATE_H

#include "base/random.h"
#include "net/links.h"

#include <sys/queue.h>

#define LINK_WRITE_BUFS_MAX 64
#define LINK_WRITE_BYTES_MAX (256u << 10) /* so that progress is reported in steps */
#define LINKS_MAX 2048                    /* more incoming links are refused */
/* Limits the incoming links that have not authenticated or, without a secret, that the core has not yet answered. It is
 * below the core's limit (HANDSHAKES_MAX). */
#define LINK_UNAUTHENTICATED_MAX 64
#define LINK_READ_BYTES (64u << 10)
#define LINK_LITTLE_READ_BYTES (8u << 10)
#define LINK_CONNECT_MS 5000 /* per address */
#define LINK_CLOSE_MS 1000
#define LINK_REASON_BYTES 128
#define SECRET_MISMATCH "peer secret mismatch; check --peer-secret-file on both nodes"

enum tcp_link_state {
    LINK_RESOLVING,
    LINK_CONNECTING,
    LINK_SECURING,
    LINK_AUTHENTICATING,
    LINK_UP,
    LINK_CLOSING,
    LINK_ENDED
};

/* The send queue, a growable ring. `sent`: the bytes of the first item that are already written. */
struct tcp_queue {
    struct shared **items;
    uint32_t first, count, cap; /* cap is a power of two, or 0 */
    size_t sent;
};

struct tcp_link {
    struct links *links;
    link_id id;
    enum tcp_link_state state;
    LIST_ENTRY(tcp_link) entry;
    LIST_ENTRY(tcp_link) unflushed_entry;
    bool is_unflushed, is_writing, is_reading, is_down_reported, is_looking_up, has_shut_down, has_received;
    bool is_unauthenticated;
    bool is_peer_loading; /* all that has arrived is LINK_LOADING */
    bool is_paused;       /* by the core */
    bool reads_little;    /* since it was paused, each read has filled its buffer */
    uint64_t network;     /* the remote IPv4 address or IPv6 /64 prefix of an incoming link */
    bool is_known;        /* the core knows this link */
    uint32_t handles;     /* open handles: socket and timer */

    uv_tcp_t tcp;
    uv_timer_t timer; /* connect, authentication and close timeouts */
    uv_connect_t connect;
    uv_getaddrinfo_t lookup;
    struct addrinfo *addresses;
    uint32_t addresses_count, address_first, addresses_tried;
    int last_error; /* of the address tried last */

    struct tls *tls; /* NULL: plaintext */
    struct peer_auth auth;
    char address[64]; /* the remote address; empty: an outgoing link */
    struct tcp_queue queue;
    struct buffer ciphertext; /* the write in flight */
    uv_write_t write;
    size_t writing_bytes;
    uv_shutdown_t shutdown;
    enum link_failure failure;
    bool has_reason;
    char reason[LINK_REASON_BYTES];
};

struct links {
    struct links_options options;
    LIST_HEAD(, tcp_link) all;
    LIST_HEAD(, tcp_link) unflushed;
    uint32_t count;                                             /* not reported down yet */
    struct tcp_link *unauthenticated[LINK_UNAUTHENTICATED_MAX]; /* oldest first */
    uint32_t unauthenticated_count;
    bool is_stop_reported;
    link_id id_last; /* the last incoming link's ID, which is even */
    enum intake intake;
    uint64_t intake_ms; /* when it was last applied to all links */
    struct random random;
    void (*stopped)(void *context);
    uint8_t read_buffer[LINK_READ_BYTES];
    struct buffer plain; /* decrypted input; empty between reads */
};

void tcp_link_report(struct tcp_link *k, struct event *event);
/* Ends the link, which is reported later. reason is NULL if the core asked for it. Idempotent. */
void tcp_link_end(struct tcp_link *k, const char *reason);
void tcp_link_up(struct tcp_link *k);
/* links_dial.c */
MUST_USE enum err tcp_link_dial(struct tcp_link *k, const char *address);
void tcp_link_continue_tls(struct tcp_link *k);                             /* after more handshake data arrived */
void tcp_link_begin_auth(struct tcp_link *k);                               /* without a secret, decides at once */
struct bytes tcp_link_receive_auth(struct tcp_link *k, struct bytes input); /* returns the unconsumed input */
/* Tells the other side why the link ends; a closed socket alone would look like an outage. */
void tcp_link_send_refusal(struct tcp_link *k, const char *reason);
/* links_io.c */
void tcp_link_read_start(struct tcp_link *k);
void tcp_link_receive(struct tcp_link *k, struct bytes input); /* plaintext */
void tcp_link_read_stop(struct tcp_link *k);
void tcp_link_write_start(struct tcp_link *k);
/* Likewise. True: the socket has taken the whole write at once, so the caller has to end it. */
MUST_USE bool tcp_link_write_now(struct tcp_link *k);
void tcp_link_end_write(struct tcp_link *k, int status);
void tcp_link_shutdown_if_drained(struct tcp_link *k); /* CLOSING: sends FIN once the queue is empty */
MUST_USE enum err tcp_queue_add(struct tcp_queue *q, struct shared *bytes);
void tcp_queue_release(struct tcp_queue *q);
/* links.c */
void tcp_link_handle_closed(uv_handle_t *handle);
void tcp_link_advance_end(struct tcp_link *k); /* after a handle or the lookup of an ended link finishes */

#endif
