/* SPDX-License-Identifier: Apache-2.0 */
/* checks: what the oracles verify. report.h counts how often each check was made. */
#ifndef QUIPU_SIM_CHECKS_H
#define QUIPU_SIM_CHECKS_H

/* The invariants of docs/internals/COUNTERS.md, by number, and their consequences. */
#define CHECK_LIST(X)                                                                                                  \
    X(SEQ_MONOTONIC, "1: an entry's seq never decreases")                                                              \
    X(SEQ_SURVIVES, "1: ... even across a kill, or a power cut once it is synced")                                     \
    X(VERSION_COVERED, "2: a node with version K holds everything up to K")                                            \
    X(SAME_BYTES, "3: an entry is what its owner wrote")                                                               \
    X(INCARNATION_VALID, "3: a version names an incarnation that can have written it")                                 \
    X(SENT_DURABLE, "4: sent entries are written at their owner, and keep their seq")                                  \
    X(SENT_LOST, "... also if the owner then loses them in a power cut")                                               \
    X(DIGEST_TRUE, "4: a digest reports only held entries, and only synced ones as durable")                           \
    X(VOTE_DURABLE, "4: a finalization vote is on disk before it is sent")                                             \
    X(FINALIZATION, "4: a vote needs all members' digests, and finalization all their votes")                          \
    X(REPLY_DURABLE, "4: acknowledged writes are written, or synced")                                                  \
    X(ACKED, "4: a peer that counts for WAIT has the write on disk")                                                   \
    X(BARRIER, "a read barrier ends in time, and a complete one covers all acknowledged writes")                       \
    X(LINEARIZABLE, "transactions under the region lock are linearizable")                                             \
    X(LOCK_WAIT, "... and wait for a bounded time")                                                                    \
    X(STRICT, "a history of strict commands is strictly serializable")                                                 \
    X(STRICT_UNKNOWN, "... also with a command whose outcome is unknown")                                              \
    X(STRICT_RESTART, "a node that has lost an acknowledged strict write refuses to read its key")                     \
    X(STRICT_AVAILABLE, "a strict command succeeds with a majority, or fails in time without one")                     \
    X(READ_UNDECIDED, "no read of a lower level shows a write of an undecided or undone turn")                         \
    X(READ_PASSES, "... but a read of another key does not wait for the vote or the undo")                             \
    X(READ_EXCLUDES_TURN, "... and the next turn waits for that read")                                                 \
    X(BUDGET, "a step on budgets has the reply of the reference's model, which conserves credit")                      \
    X(BUDGET_UNKNOWN, "... also a step that took effect without an acknowledgement")                                   \
    X(BUDGET_PERIOD, "... and the first step after a period's end")                                                    \
    X(BUDGET_METERED, "a step's meters record its amount once, in its minute")                                         \
    X(BUDGET_LIMITED, "a step that a limit refuses has used nothing")                                                  \
    X(BUDGET_BUSY, "... nor has one that max_holds refuses")                                                           \
    X(BUDGET_INVALID, "... nor one with an invalid limit or meter")                                                    \
    X(BUDGET_RESENT, "a full limit does not refuse a resent step")                                                     \
    X(BUDGET_CARRIED, "credit that has ended pays for the holds that were open then")                                  \
    X(BUDGET_CROWDED, "... also for more than 64 holds")                                                               \
    X(BUDGET_LOWERED, "... and after the allowance was lowered")                                                       \
    X(BUDGET_SCHEDULED, "a plan runs until the start of the next")                                                     \
    X(BUDGET_CANCELLED, "... unless that is replaced or cancelled")                                                    \
    X(BUDGET_REVOKED, "a revocation takes what is left of its top-up")                                                 \
    X(BUDGET_CAP, "a lower cap does not take back what the cap has paid")                                              \
    X(BUDGET_CAP_REPAID, "... but a top-up pays for it")                                                               \
    X(BUDGET_RESTARTED, "a restart, or a small move of the start, begins a period")                                    \
    X(BUDGET_KEPT_CYCLE, "a start on which the cycle renews anyway keeps that cycle")                                  \
    X(BUDGET_OUTDATED, "an outdated plan changes nothing")                                                             \
    X(BUDGET_LAPSED, "the refund of revoked money lapses")                                                             \
    X(BUDGET_TO_TOPUPS, "a refund to top-ups restores what they paid in an earlier period")                            \
    X(BUDGET_REPLAYED, "a resent step says so")                                                                        \
    X(BUDGET_IMPORTED, "an import creates a budget with its spending and balance")                                     \
    X(BUDGET_LATE, "a hold that spans the end of its credit is settled below strict")                                  \
    X(BUDGET_DUPLICATE, "a duplicate that is corrected in a later period counts as if it had never existed")           \
    X(BUDGET_MINORITY, "a cost that is settled several times, also below strict, counts once")                         \
    X(BUDGET_FORGETS, "the records of requests are freed without traffic")                                             \
    X(BUDGET_KEY, "a client's write to a key of a budget is refused")                                                  \
    X(BUDGET_RESTORE, "a budget that is exported and imported in its own place does not change")                       \
    X(PLAN, "a budget follows a payment provider, and each paid period gives its allowance once")                      \
    X(PLAN_LATE, "... also if the previous plan has paid until the webhook arrived")                                   \
    X(PLAN_OUTDATED, "... after a webhook that a later one has overtaken")                                             \
    X(PLAN_LAG, "... if the provider starts the period after the budget has renewed")                                  \
    X(PLAN_MERGED, "... after two regions have handled different events")                                              \
    X(PLAN_SHORT_MONTH, "... and in a month that lacks the day of the billing cycle")                                  \
    X(PURCHASED, "a chargeback takes what is left of its purchase, and no other credit")                               \
    X(PURCHASED_REFUND, "... and a refund does not restore what that purchase has paid")                               \
    X(LEDGER_STEP, "each step that took effect has one row in the ledger, and no other step has any")                  \
    X(LEDGER_AGAIN, "... which is identical when it is delivered again")                                               \
    X(LEDGER_CHAIN, "... and follows the previous row, also in a new chain")                                           \
    X(LEDGER_MERGED, "... which names the rows that another region wrote meanwhile")                                   \
    X(LEDGER_RENEWAL, "a renewal has a row with its time and allowance")                                               \
    X(LEDGER_EXPIRY, "... and so has credit that lapses")                                                              \
    X(LEDGER_PAYERS, "a row says which credit has paid")                                                               \
    X(LEDGER_TOPUPS, "... and what is left of the top-ups")                                                            \
    X(LEDGER_DUE, "... and the rows that are due lead to an idle budget's balance")                                    \
    X(LEDGER_UNLISTED, "a change is unlisted only if no strict step made it while the ledger was on")                  \
    X(LEDGER_SUMMARY, "a full ledger gives the number and sum of the costs without a row")                             \
    X(LEDGER_REFUSED, "... or refuses new charges and holds, which then have no effect")                               \
    X(LEDGER_DRAINED, "an acknowledgement on one node ends a row's wait on all")                                       \
    X(LEDGER_FREED, "... and the row leaves nothing in memory, also while a member is down")                           \
    X(FORWARDED, "a forwarded step has its runner's reply, and its origin can read its writes")                        \
    X(FORWARD_ORDER, "... and it has seen its client's earlier write of a lower level")                                \
    X(FORWARD_RETURNED, "a step that its runner returns is acknowledged by its origin")                                \
    X(FORWARD_RECALLED, "... and so is one that may have run")                                                         \
    X(FORWARD_LATE, "a recalled copy that took effect did so before its origin's answer")                              \
    X(FORWARD_REFUSED, "a step that may have run gets UNCONFIRMED if its origin cannot run it")                        \
    X(FORWARD_READ, "a forwarded read shows the latest step")                                                          \
    X(PIPELINE, "the steps of a forwarded pipeline take effect in the order sent")                                     \
    X(PIPELINE_AFRESH, "... and a read or a refused step that runs again sees no later one")                           \
    X(PIPELINE_REPLAYED, "... nor does a replay see a later step with its id")                                         \
    X(LIMIT_ADMISSION, "under exact and strict, a rate limit admits no more than its bound")                           \
    X(LIMIT_REJECTION, "at any level, it rejects only if the last window leaves no room")                              \
    X(LIMIT_RESET, "... and admits a lone client exactly from reset_ms on")                                            \
    X(LIMIT_EFFECT, "... and adds only the cost of an admission to its key")                                           \
    X(LIMIT_COUNT, "... which counts the costs that the node must have")                                               \
    X(LIMIT_HEALED, "... and after healing all acknowledged costs")                                                    \
    X(LIMIT_BOUNDED, "... and which has a TTL and few fields")                                                         \
    X(LIMIT_SEVERAL, "a call with several limits reports the tightest")                                                \
    X(LIMIT_UNSYNCED, "replies that skip the sync stop when the disk is a second behind")                              \
    X(STEPS_ASIDE, "clients leave a node whose disk hangs, and the others serve them")                                 \
    X(STAYS_READY, "... but not a node whose disk is as good as its peers'")                                           \
    X(RETURNS, "... and the node returns when its disk works")                                                         \
    X(TRUE_TIME, "budgets and rate limits go by true time on a node whose clock is wrong")                             \
    X(ROLLOUT, "... and hold through a restart with another name, region, directory or --peers")                       \
    X(GRANTED_ONCE, "while an operator follows the manual, no credit or limit is granted twice")                       \
    X(COMPLETE_SUM, "... a complete answer counts each acknowledged event once")                                       \
    X(APART, "... separate clusters and restored copies stay apart, and say so")                                       \
    X(SERVICE, "... and every node serves afterwards")                                                                 \
    X(CAUGHT_UP, "after a stall or restart, a read sees what the peers had acknowledged")                              \
    X(LEFT, "4: ... and a node leaves only when other disks hold all its data")                                        \
    X(QUERY, "a peer query ends in time, with the answers of the queried peers")                                       \
    X(QUERY_ONE, "... or with the first answer, or once no member can give one")                                       \
    X(LISTED_ONCE, "a listing whose pages go to any node has each lasting name once")                                  \
    X(CURSOR_LOST, "... and fails only if its first node has stopped or is unreachable")                               \
    X(INCARNATION_FIRST, "4: no own entry precedes the durable record of its incarnation")                             \
    X(COMMIT_WHOLE, "5: a commit holds every change since the previous one")                                           \
    X(MERGE_SLICED, "5: a merge that takes several steps advances in each, and keeps scripts out")                     \
    X(COMMIT_IN_MERGE, "... and a commit between them records only the resets merged so far")                          \
    X(READ_EXACT, "5: a read is exactly the node's own writes plus the entries it holds")                              \
    X(RECOVERED, "5: a restart recovers all acknowledged writes")                                                      \
    X(QUIESCENT_VALUE, "6: at quiescence a value includes all acknowledged writes")                                    \
    X(QUIESCENT_EQUAL, "6: at quiescence all nodes are equal, vectors included")                                       \
    X(READ_RESET, "5: after resets, a read is the unobserved writes plus the last assignment")                         \
    X(READ_TTL, "5: a key has the TTL that was just set, and a new key has none")                                      \
    X(EXISTS, "5: a counter exists while it has an uncleared increment or an assigned value")                          \
    X(CONDITION, "5: a command applies if its conditions and bounds hold, and otherwise has no effect")                \
    X(WRITE_KEPT, "an application's write counts until the expiry that replies promised")                              \
    X(WRITE_KEPT_EXCUSED, "... also while a member is excused")                                                        \
    X(WRITE_GONE, "... and not after it was deleted or overwritten, or has expired")                                   \
    X(COUNTED_ONCE, "... and at most once")                                                                            \
    X(ABANDONED, "a stalled node discards the writes of timed-out clients, and no others")                             \
    X(AS_REDIS, "sequential commands behave as on Redis")                                                              \
    X(VALUE_WRITTEN, "a value is text that was written, or an exact sum of writes")                                    \
    X(CONFLICTS_RESOLVED, "the last writer wins, an add beats a concurrent remove, and removals last")                 \
    X(FIELD_ORDER, "a hash lists its fields in the order of their creation")                                           \
    X(SCORE_ORDER, "a sorted set's ranges and ranks follow its scores")                                                \
    X(SCRIPT_ISOLATED, "no write of a peer appears during a script")                                                   \
    X(TRANSACTION_WHOLE, "a node has all of a script's writes or none")                                                \
    X(KEY_WHOLE, "a large key is seen whole while it is rebuilt or renamed")                                           \
    X(SKETCH_WHOLE, "a write to a HyperLogLog counts whole or not at all")                                             \
    X(SKETCH_UNION, "a HyperLogLog equals the union of the added elements")                                            \
    X(TIMESTAMP_LATER, "5: an assignment is later than every timestamp that its node knows")                           \
    X(READ_MONOTONIC, "7: reads of a grow-only counter are monotonic")                                                 \
    X(IDS_BOUNDED, "9: replica ids are bounded")                                                                       \
    X(STAYS_CLEARED, "11: nothing that a node has seen cleared counts again")                                          \
    X(MEMORY_BOUNDED, "10: memory for peers is bounded")                                                               \
    X(MEMORY_LEVELS_OFF, "10: short-lived keys take bounded memory while a fault persists")                            \
    X(NOTHING_LEFT, "10: deleting all keys frees all counters")                                                        \
    X(SAVED, "SAVE replaces every journal segment that preceded it")                                                   \
    X(CONTROL_CONSTANT, "10: idle control traffic is constant")                                                        \
    X(CONVERGED, "liveness: healed nodes agree in bounded time")                                                       \
    X(MEMBERS_TRUE, "... also on membership and replication lag")                                                      \
    X(CLUSTER_RESTARTS, "the cluster re-forms without seeds after a full restart or one lost disk")                    \
    X(RETURN_BY_CONTACT, "a removed member rejoins only after contact with a node")                                    \
    X(FAILURE_DETECTION, "no peer is declared down right after a stall, or without asking others")                     \
    X(BACKOFF_BOUNDED, "the dial backoff is bounded, and resets after a healthy link")                                 \
    X(NODE_AUDITED, "a whole node was audited")                                                                        \
    X(REPEATED, "a seed ran twice with equal traces")

#define X(name, text) CHECK_##name,
enum check { CHECK_LIST(X) CHECK_COUNT };
#undef X

#endif
