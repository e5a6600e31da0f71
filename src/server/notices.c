/* SPDX-License-Identifier: Apache-2.0 */
#include "server/notices.h"

#include "os/log.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

/* %n is the notice's node, %d its detail, %u its number. */
static const char *const templates[NOTICE_COUNT] = {
    [NOTICE_STARTED] = "node %n started with %u counters as replica %d",
    [NOTICE_PEER_UP] = "peer %n is up",
    [NOTICE_PEER_DOWN] = "peer %n is down: %d",
    [NOTICE_PEER_INDIRECT] = "peer %n is reachable only through other members: %d",
    [NOTICE_PEER_LEFT] = "%n is no longer a member (source: %d)",
    [NOTICE_MEMBER_NEW] = "member %n joined (source: %d)",
    [NOTICE_LINK_RELAYED] = "the link to %n is relayed by %d",
    [NOTICE_LINK_DIRECT] = "the link to %n is direct again",
    [NOTICE_LOCK_SKIPS_PEER] = "exact commands go on without %n: %d",
    [NOTICE_LOCK_INCLUDES_PEER] = "exact commands include %n again",
    [NOTICE_LOCK_BYPASSED] = "exact commands go on without the other members: %d",
    [NOTICE_RETRY] = "connect to %n failed: %d; next attempt in %u ms",
    [NOTICE_LINK_REFUSED] = "link with %n refused: %d",
    [NOTICE_LINK_BROKEN] = "link with %n broken: %d",
    [NOTICE_ROLLBACK] = ("data directory was rolled back or cloned: history diverges after sequence %u; later local "
                         "writes are kept under a new replica ID: %d"),
    [NOTICE_RESTORED] = "data directory was restored from a backup; writes after sequence %u use a new replica ID: %d",
    [NOTICE_SPLIT] =
        "a peer's data directory was rolled back or cloned; its writes after sequence %u are reassigned: %d",
    [NOTICE_HISTORIES] =
        "%n has a divergent history of replica %d up to sequence %u: counts may differ; run quipu verify",
    [NOTICE_CLONE] = "another process uses this node's identity, seen at %n: %d",
    [NOTICE_PAUSED] = "this process stalled for %u ms",
    [NOTICE_WRITES_REFUSED] = "writes are refused: %d",
    [NOTICE_WRITES_TAKEN] = "writes are accepted again",
    [NOTICE_DISK_STUCK] = ("the disk is stuck: a write has not been synced for %u ms; this node is not ready until the "
                           "disk recovers, so that clients use the other members"),
    [NOTICE_DISK_RECOVERED] = "the disk is no longer stuck",
    [NOTICE_LEAVING] = "leaving the cluster: writes are refused while this node hands its data to its peers",
    [NOTICE_LEAVE_FAILED] = "cannot leave the cluster: %d",
    [NOTICE_DAMAGED] = "the journal has %u corrupt ranges, first in %d; valid records are kept",
    [NOTICE_GUESSED] = ("corruption removed the incarnation history of some counts; they are kept, but check them if "
                        "this data directory was also cloned or restored"),
    [NOTICE_RECONCILED] = "resynced with %n: removed counts that were deleted or had expired in the meantime",
    [NOTICE_FORMAT_UPGRADED] = "moved to format version %u: older releases can no longer read this data directory",
    [NOTICE_EXCUSED] = "member %n is excused: expired and deleted counters are freed without it until it returns",
    [NOTICE_PROBATION] = "member %n keeps restarting: it gets this node's writes once it has stayed up for %u ms",
    [NOTICE_STALLED] = "member %n does not store this node's writes, and gets none until it recovers; check its disk",
    [NOTICE_AWAITED] = "member %n is no longer excused",
    [NOTICE_STRICT_WARNING] = "this node %d",
    [NOTICE_VOTERS_CHANGED] = "the region has new voters for strict commands, %u in all",
    [NOTICE_REGION_RENAMED] = "the voters have renamed the region to this node's --region",
    [NOTICE_VOTE_OVERRIDDEN] = ("forgetting %n overrides the vote: strict writes that only the forgotten nodes hold "
                                "are lost, and if they still run, they can grant the same credit again"),
    [NOTICE_ROTATED] = "continuing under the new replica ID %d",
    [NOTICE_SNAPSHOT_FAILED] = "snapshot failed: %d",
    [NOTICE_CLOCK_OFF] = "this node's clock is %u s %d; check NTP",
    [NOTICE_CLOCK_RIGHT] = "this node goes by its own clock again",
    [NOTICE_CLOCK_SKEWED] = "this node's clock is about %u s %d; check NTP",
    [NOTICE_CLOCK_ALIGNED] = "this node goes by its own clock again",
    [NOTICE_CLUSTER_ID] = "the cluster ID is %d",
    [NOTICE_MERGE_REFUSED] = "link with %n refused: %d",
    [NOTICE_PEER_UNREACHED] = "configured peer %n has not been reached: %d; values served here may lack its counts",
    [NOTICE_BOOTSTRAP_WAITS] = "this node does not know its cluster yet, and is waiting for %n%d",
    [NOTICE_BOOTSTRAP_DONE] = "this node now knows its cluster",
    [NOTICE_SETTING_DIFFERS] = "peer %n has a different %d; it must be the same on all nodes",
    [NOTICE_PEER_FAR] = "commands wait for %n, which is %u ms away; give distant nodes different --region names",
    [NOTICE_SYNC_PROGRESS] = "initial sync: %u percent received",
    [NOTICE_SYNC_STALLED] = "initial sync stalled: %d; serving incomplete values until it resumes",
    [NOTICE_SYNC_DONE] = "initial sync finished after %u ms",
    [NOTICE_CAUGHT_UP] = "caught up with all peers after %u ms",
};

#define X(name, level) [NOTICE_##name] = LOG_##level,
static const enum log_level levels[NOTICE_COUNT] = { NOTICE_LIST(X) };
#undef X

#define X(name, level) [NOTICE_##name] = #name,
static const char *const names[NOTICE_COUNT] = { NOTICE_LIST(X) };
#undef X

/* The JSON key of %u, where it is not "count". */
static const char *const number_keys[NOTICE_COUNT] = {
    [NOTICE_RETRY] = "retry_ms",         [NOTICE_ROLLBACK] = "sequence",     [NOTICE_RESTORED] = "sequence",
    [NOTICE_SPLIT] = "sequence",         [NOTICE_HISTORIES] = "sequence",    [NOTICE_PAUSED] = "duration_ms",
    [NOTICE_FORMAT_UPGRADED] = "format", [NOTICE_CLOCK_OFF] = "skew_s",      [NOTICE_SYNC_PROGRESS] = "percent",
    [NOTICE_SYNC_DONE] = "duration_ms",  [NOTICE_CAUGHT_UP] = "duration_ms", [NOTICE_CLOCK_SKEWED] = "skew_s",
    [NOTICE_DISK_STUCK] = "duration_ms",
};

static void put(char *text, size_t *len, const char *piece)
{
    size_t room = NOTICE_TEXT_BYTES - *len;
    int written = snprintf(text + *len, room, "%s", piece);
    if (written > 0) *len += (size_t)written < room ? (size_t)written : room - 1;
}

void notice_text(const struct notice *notice, char ret_text[NOTICE_TEXT_BYTES])
{
    size_t len = 0;
    ret_text[0] = '\0';
    for (const char *at = templates[notice->kind]; *at; at++) {
        char piece[24] = { *at };
        const char *text = piece;
        if (*at == '%') {
            at++;
            if (*at == 'n') text = notice->node;
            if (*at == 'd') text = notice->detail[0] ? notice->detail : "no reason given";
            if (*at == 'u') (void)snprintf(piece, sizeof piece, "%" PRIu64, notice->number);
        }
        put(ret_text, &len, text);
    }
}

/* The values that the message shows. Returns their number. */
static size_t notice_fields(const struct notice *notice, struct log_field ret_fields[3])
{
    const char *template = templates[notice->kind], *key = number_keys[notice->kind];
    size_t count = 0;
    if (strstr(template, "%n"))
        ret_fields[count++] = log_json_only(log_text(notice->kind == NOTICE_STARTED ? "node" : "peer", notice->node));
    if (strstr(template, "%u"))
        ret_fields[count++] = log_json_only(log_number(key ? key : "count", (int64_t)notice->number));
    if (strstr(template, "%d")) ret_fields[count++] = log_json_only(log_text("detail", notice->detail));
    return count;
}

void notice_log(const struct notice *notice)
{
    static struct log_site sites[NOTICE_COUNT] = { [0 ... NOTICE_COUNT - 1] = LOG_SITE_INIT };
    char text[NOTICE_TEXT_BYTES];
    if (!log_wants(levels[notice->kind])) return;
    notice_text(notice, text);
    char name[32] = { 0 };
    for (size_t i = 0; i < sizeof name - 1 && names[notice->kind][i]; i++)
        name[i] = (char)tolower((unsigned char)names[notice->kind][i]);
    struct log_field fields[4] = { log_kind(name) };
    log_event_at(&sites[notice->kind], levels[notice->kind], text, fields, 1 + notice_fields(notice, fields + 1));
}
