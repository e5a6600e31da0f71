/* SPDX-License-Identifier: Apache-2.0 */
/* member_status: what a member reports about itself in FRAME_STATUS. */
#ifndef QUIPU_CLUSTER_MEMBER_STATUS_H
#define QUIPU_CLUSTER_MEMBER_STATUS_H

#include "base/consistency.h"

#define MEMBER_VERSION_BYTES 64u

/* The settings that must be equal on all members, in their order in the frame. */
#define SHARED_SETTING_LIST(X)                                                                                         \
    X(CLUSTER_MODE, "cluster-mode")                                                                                    \
    X(SLOT_MAP, "slot-map")                                                                                            \
    X(SENTINEL, "sentinel")                                                                                            \
    X(ID_WINDOW, "id-window-ms")                                                                                       \
    X(ID_MEMORY, "id-memory")                                                                                          \
    X(FORGET_AFTER, "forget-after-ms")                                                                                 \
    X(USERS, "users-file")                                                                                             \
    X(BARRIER_TIMEOUT, "barrier-timeout-ms")                                                                           \
    X(METER_MINUTES, "meter-minute-retention") /* these four are in ms, and the core reads them */                     \
    X(METER_HOURS, "meter-hour-retention")                                                                             \
    X(METER_DAYS, "meter-day-retention")                                                                               \
    X(METER_IDS, "meter-id-retention")                                                                                 \
    X(BUDGET_IDS, "budget-id-retention")

#define X(name, text) SHARED_##name,
enum shared_setting { SHARED_SETTING_LIST(X) SHARED_SETTING_COUNT };
#undef X

/* Measured outside the core, which only passes it on. */
struct member_usage {
    char version[MEMBER_VERSION_BYTES];      /* printable ASCII, padded with NULs; empty: nothing was reported */
    uint64_t memory_bytes;                   /* resident */
    uint64_t disk_bytes, disk_free_bytes;    /* both 0 without a data directory */
    uint64_t settings[SHARED_SETTING_COUNT]; /* fingerprints; 0: not reported */
};

/* A member's judgement of its own disk (node/disk_health.h). */
struct disk_report {
    uint8_t delay_s; /* the longest recent wait for a sync */
    bool is_stuck;   /* the member has stepped aside */
};

enum disk_state { DISK_OK, DISK_SLOW, DISK_STUCK };

static inline enum disk_state disk_state_of(struct disk_report disk)
{
    return disk.is_stuck ? DISK_STUCK : disk.delay_s > 0 ? DISK_SLOW : DISK_OK;
}

struct member_status {
    bool is_ready;     /* as /readyz */
    bool is_outranked; /* it knows of a member that precedes it as the primary */
    uint32_t rank;     /* 0: not caught up. Members that caught up earlier have lower ranks */
    struct member_usage usage;
    uint64_t primary;     /* name hash of its choice of primary; 0: it has none */
    bool has_consistency; /* it has reported a level that this version knows */
    enum consistency consistency;
    char region[REGION_BYTES];
    struct disk_report disk;
};

/* replacements: see quorum.h. */
void member_status_write(struct buffer *out, const struct member_status *status, struct bytes replacements);
/* Ignores unknown flags, settings and trailing bytes, which later versions may add. ERR_CORRUPT. */
MUST_USE enum err member_status_read(struct bytes body, struct member_status *ret_status,
                                     struct bytes *ret_replacements);

/* Never 0. */
uint64_t member_name_hash(const char *name);
/* A bit for each setting that both have reported, with different values. */
uint32_t shared_settings_differing(const struct member_usage *a, const struct member_usage *b);
const char *shared_setting_name(enum shared_setting setting);

#endif
