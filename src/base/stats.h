/* SPDX-License-Identifier: Apache-2.0 */
/* stats: event counters. Each thread writes only its own set, which avoids shared cache lines; readers sum the sets. */
#ifndef QUIPU_BASE_STATS_H
#define QUIPU_BASE_STATS_H

#include <stdatomic.h>
#include <stdint.h>

/* name, and the help text of the metric quipu_<name>_total */
#define STATS_LIST(X)                                                                                                  \
    X(connections, "Connections accepted.")                                                                            \
    X(connections_moved, "Connections that moved to another worker thread.")                                           \
    X(connections_refused, "Connections rejected at the client limit.")                                                \
    X(clients_evicted, "Connections closed because of --max-client-memory.")                                           \
    X(resp_commands, "Redis protocol commands executed.")                                                              \
    X(resp_errors, "Redis protocol commands that returned an error.")                                                  \
    X(unsupported_commands, "Redis protocol commands refused as unsupported.")                                         \
    X(non_integer_values, "Redis protocol increments refused because the amount is not an integer.")                   \
    X(http_requests, "HTTP requests served.")                                                                          \
    X(http_errors, "HTTP responses with a status of 400 or above.")                                                    \
    X(protocol_errors, "Connections closed because of a protocol error.")                                              \
    X(login_failures, "Logins refused for a wrong user name or password.")                                             \
    X(memory_refusals, "Writes refused because of --max-memory or a failed allocation.")                               \
    X(increments, "Increments accepted from clients.")                                                                 \
    X(bound_rejections, "Requests refused by a bound, by a rate limit or by a budget.")                                \
    X(drain_remainders, "Drains that left an amount that no member can collect.")                                      \
    X(replays, "Increments not applied again because their id was known.")                                             \
    X(ids_ignored, "Rate-limit checks that ignored a visitor's Idempotency-Key header.")                               \
    X(ids_refused, "Ids refused because of --id-memory.")                                                              \
    X(times_without_offset, "Events whose time had no offset and was read as UTC.")                                    \
    X(reads, "Counter values read by clients.")                                                                        \
    X(keyspace_hits, "Reads of a key that exists.")                                                                    \
    X(keyspace_misses, "Reads of a key that does not exist.")                                                          \
    X(bytes_in, "Bytes received from clients.")                                                                        \
    X(bytes_out, "Bytes sent to clients.")                                                                             \
    X(commits, "Commits written to the journal.")                                                                      \
    X(commit_entries, "Local entries committed to the journal.")                                                       \
    X(journal_bytes, "Bytes written to the journal.")                                                                  \
    X(journal_syncs, "Journal syncs to disk.")                                                                         \
    X(journal_holes, "Corrupt ranges found in the journal at startup.")                                                \
    X(snapshots, "Snapshots finished.")                                                                                \
    X(snapshot_failures, "Snapshots that could not be written.")                                                       \
    X(backups, "Backups sent in full.")                                                                                \
    X(barrier_waits, "Read barriers that clients waited for.")                                                         \
    X(barrier_fallbacks, "Read barriers after which a client used the local view, because a member did not answer.")   \
    X(barrier_rounds, "Read barrier rounds started; each serves all waiting clients.")                                 \
    X(barrier_timeouts, "Times a peer missed --barrier-timeout-ms.")                                                   \
    X(bulk_waits, "Times a client that writes in bulk waited for the peers to merge its writes.")                      \
    X(lock_waits, "Times a client waited for the region lock.")                                                        \
    X(lock_fallbacks, "Requests or pipelines of the level exact that ran without some member of the region.")          \
    X(steps_forwarded, "Budget steps of this node's clients that a peer has run.")                                     \
    X(steps_recalled, "Budget steps that were to be forwarded, but that the peer returned or did not answer in time.") \
    X(steps_served, "Budget steps that this node has run for its peers.")                                              \
    X(ledger_unlisted_costs, "Costs that got no row of their own, because the ledger was full.")                       \
    X(strict_turns, "Turns of the level strict that a majority confirmed; each serves all waiting clients.")           \
    X(strict_abandoned, "Turns of the level strict whose writes the node undid; each costs a new replica ID.")         \
    X(strict_refusals, "Requests of the level strict that were refused with NOREPLICAS, and did not run.")             \
    X(strict_unconfirmed, "Requests of the level strict that ran, and were answered with UNCONFIRMED.")                \
    X(stalls, "Times this node stalled.")                                                                              \
    X(catch_up_waits, "Times a client waited for this node to catch up after a stall or restart.")                     \
    X(catch_up_timeouts, "Times clients went on before this node had caught up.")                                      \
    X(requests_discarded, "Writes discarded because their client closed the connection during a stall.")               \
    X(peer_bytes_in, "Bytes received from peers.")                                                                     \
    X(peer_bytes_out, "Bytes sent to peers.")                                                                          \
    X(peer_entries_in, "Entries merged from peers.")                                                                   \
    X(relayed_bytes, "Bytes forwarded between two other members whose own link is bad.")                               \
    X(peer_connects, "Connection attempts to peers.")                                                                  \
    X(peer_frames_bad, "Frames from peers that were refused.")

enum stats_item {
#define X(name, help) STAT_##name,
    STATS_LIST(X)
#undef X
        STAT_COUNT
};

struct stats {
    _Alignas(64) atomic_uint_fast64_t values[STAT_COUNT];
};

/* For a count with a single writer, which needs no locked instruction. */
static inline void count_add(atomic_uint_fast64_t *count, uint64_t more)
{
    atomic_store_explicit(count, atomic_load_explicit(count, memory_order_relaxed) + more, memory_order_relaxed);
}

static inline void stats_add(struct stats *s, enum stats_item stat, uint64_t count)
{
    count_add(&s->values[stat], count);
}

static inline uint64_t stats_get(const struct stats *s, enum stats_item stat)
{
    return atomic_load_explicit(&s->values[stat], memory_order_relaxed);
}

#endif
