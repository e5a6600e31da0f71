/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/faults.h"

#include "cluster/member_status.h"
#include "journal/segment.h"
#include "node/strict/override.h"
#include "sim/oracle/oracle_save.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define YEAR_MS INT64_C(31557600000)
#define PLAN_RESUME 1000u
#define PLAN_START 1001u
#define PLAN_ROOM 1002u
#define PLAN_UNPLUG 1003u
#define PLAN_LAST_DELTA 1004u
#define PLAN_STOP 1005u

static enum fault_request requests[FAULT_COUNT];

bool fault_allow(const char *name, enum fault_request request)
{
    for (uint32_t i = 0; i < FAULT_COUNT; i++) {
        if (strcmp(fault_name(i), name) != 0) continue;
        if (request > requests[i]) requests[i] = request;
        return true;
    }
    return false;
}

bool fault_is_always_on(enum fault fault)
{
    return requests[fault] >= REQUEST_FAULT_ALWAYS;
}

/* --- drawing --- */

static bool is_continuous(uint32_t fault)
{
    return fault == FAULT_LOSS || fault == FAULT_TAIL || (fault >= FAULT_FRAME_DROP && fault <= FAULT_FRAME_REPLAY);
}

/* Schedules the recoveries that every run needs: restarts and network healing. */
static void draw_recoveries(struct run *r)
{
    r->every_ms[FAULT_START] = 500u << run_draw(r, 4);
    r->every_ms[FAULT_HEAL] = 1000u << run_draw(r, 5);
    r->every_ms[FAULT_DISK_ROOM] = 0; /* planned with each full disk */
}

static bool is_corruption(uint32_t fault)
{
    return fault == FAULT_BIT_FLIP || fault == FAULT_SECTOR_ZERO || fault == FAULT_MISDIRECT;
}

static bool causes_divergence(uint32_t fault)
{
    return fault == FAULT_DISK_OLD || fault == FAULT_DISK_COPIED;
}

/* Corruption and divergence weaken the oracles, so most runs have neither. */
void faults_draw(struct run *r)
{
    for (uint32_t i = 0; i < FAULT_COUNT; i++) {
        const bool is_rare = causes_divergence(i) || is_corruption(i) || i == FAULT_REMOVE_IN_DELTA;
        uint32_t percent = fault_is_always_on(i) ? 100 : requests[i] == REQUEST_FAULT_WITH ? 50 : is_rare ? 8 : 35;
        if (run_draw(r, 100) >= percent) continue;
        r->every_ms[i] = 500u << run_draw(r, requests[i] == REQUEST_FAULT_OFTEN ? 2 : 7);
    }
    for (uint32_t i = 0; i < FAULT_COUNT; i++) r->corrupts |= is_corruption(i) && r->every_ms[i] > 0;
    r->corrupts_once = run_draw(r, 2) == 0;
    for (uint32_t i = 0; i < FAULT_COUNT; i++)
        r->corrupts_once &= !is_corruption(i) || requests[i] != REQUEST_FAULT_OFTEN;
    /* With a single corruption no other fault may lose acknowledged writes, so the checks can be exact. */
    if (r->corrupts && r->corrupts_once) {
        r->every_ms[FAULT_REMOVE] = r->every_ms[FAULT_REMOVE_IN_DELTA] = 0;
        r->every_ms[FAULT_DISK_LOST] = 0;
        r->sim->options.async = false;
    }
    draw_recoveries(r);
}

static uint32_t rate_of(struct run *r, enum fault fault, uint32_t max)
{
    return r->every_ms[fault] > 0 ? 1 + run_draw(r, 1 + run_draw(r, max)) : 0;
}

static void plan_next(struct run *r, enum fault fault)
{
    uint32_t mean = r->every_ms[fault];
    if (mean > 0 && !is_continuous(fault)) sim_plan_at(r->sim, 1 + run_draw(r, 2 * mean), fault, 0);
}

void faults_begin(struct run *r)
{
    r->sim->network.fault_rates = (struct fault_rates){ .loss = rate_of(r, FAULT_LOSS, 3000),
                                                        .tail = rate_of(r, FAULT_TAIL, 500),
                                                        .tail_ms = 100u << run_draw(r, 8),
                                                        .drop = rate_of(r, FAULT_FRAME_DROP, 1000),
                                                        .twice = rate_of(r, FAULT_FRAME_TWICE, 2000),
                                                        .swap = rate_of(r, FAULT_FRAME_SWAP, 1000),
                                                        .late = rate_of(r, FAULT_FRAME_LATE, 500),
                                                        .replay = rate_of(r, FAULT_FRAME_REPLAY, 500) };
    for (uint32_t i = 0; i < FAULT_COUNT; i++) plan_next(r, i);
}

/* --- injection --- */

static struct machine *machine_of(struct run *r, uint32_t node)
{
    return sim_machine(r->sim, node);
}

static uint32_t nodes_of(const struct run *r)
{
    return r->sim->options.nodes;
}

/* A random node, or UINT32_MAX if that node is down. */
static uint32_t any_up(struct run *r)
{
    uint32_t node = run_draw(r, nodes_of(r));
    return machine_of(r, node)->up ? node : UINT32_MAX;
}

/* That node, or the next one that is down; UINT32_MAX if all are up. */
static uint32_t next_down(struct run *r, uint32_t node)
{
    for (uint32_t i = 0; i < nodes_of(r); i++) {
        const uint32_t next = (node + i) % nodes_of(r);
        if (!machine_of(r, next)->up) return next;
    }
    return UINT32_MAX;
}

static bool start(struct run *r, uint32_t node)
{
    struct machine *m = machine_of(r, node);
    return !m->up && !m->is_removed && sim_try_start(r->sim, node);
}

/* Partitions the cluster in the given shape. */
static void partition(struct run *r, enum fault shape)
{
    struct sim *s = r->sim;
    uint32_t count = nodes_of(r), alone = run_draw(r, count);
    uint64_t sides = random_u64(&r->random);
    for (uint32_t a = 0; a < count; a++) {
        for (uint32_t b = a + 1; b < count; b++) {
            bool apart = (sides >> (a % 64) & 1) != (sides >> (b % 64) & 1);
            if (shape == FAULT_PARTITION_NODE) apart = a == alone || b == alone;
            if (shape == FAULT_PARTITION_RING) apart = b - a != 1 && b - a != count - 1;
            if (shape == FAULT_PARTITION_BRIDGE) apart = apart && a != alone && b != alone;
            if (apart) sim_partition(s, a, b);
        }
    }
}

static bool inject_network(struct run *r, enum fault fault)
{
    struct sim *s = r->sim;
    uint32_t a = run_draw(r, nodes_of(r)), b = run_draw(r, nodes_of(r));
    if (fault >= FAULT_PARTITION_HALVES && fault <= FAULT_PARTITION_BRIDGE) {
        partition(r, fault);
        return true;
    }
    if (fault == FAULT_HEAL) {
        sim_heal_all(s);
        return true;
    }
    if (a == b) return false;
    if (fault == FAULT_SLOW) network_path(s, a, b)->slow_ms = run_draw(r, 2000);
    if (fault == FAULT_SLOW) network_path(s, a, b)->slow_until_ms = s->now_ms + run_draw(r, 30000);
    if (fault == FAULT_CLOG) network_path(s, a, b)->clogged_until_ms = s->now_ms + run_draw(r, 15000);
    if (fault == FAULT_BREAK) sim_break_links(s, a, b);
    if (fault == FAULT_PARTITION_ONE_WAY) sim_partition_one_way(s, a, b);
    if (fault == FAULT_PARTITION_LINK) sim_partition(s, a, b);
    return true;
}

static bool crash_all(struct run *r)
{
    bool power = run_draw(r, 2) == 0;
    for (uint32_t i = 0; i < nodes_of(r); i++) {
        if (power)
            sim_power_cut(r->sim, i);
        else if (machine_of(r, i)->up)
            sim_kill(r->sim, i);
    }
    return true;
}

/* Isolates the node and breaks its links, so that no queued bytes arrive later. */
static void unplug(struct run *r, uint32_t node)
{
    for (uint32_t i = 0; i < nodes_of(r); i++) {
        if (i != node) sim_break_links(r->sim, node, i);
    }
    sim_isolate(r->sim, node);
}

/* Disconnects the next node first and this node a little later, so that its peers miss different ranges of its
 * writes. */
static void unplug_in_stages(struct run *r, uint32_t node)
{
    if (sim_nodes_left(r->sim) <= 2) return;
    const uint32_t unplug_ms = 1 + run_draw(r, 300);
    unplug(r, (node + 1) % nodes_of(r));
    run_burst(r, node);
    sim_plan_at(r->sim, unplug_ms, PLAN_UNPLUG, node);
    sim_plan_at(r->sim, unplug_ms + 1 + run_draw(r, 300), PLAN_LAST_DELTA, node);
}

/* Reconnects the peer that is furthest behind, and removes the node in the middle of the delta that it sends. */
static void send_last_delta(struct run *r, uint32_t node)
{
    const uint32_t next = (node + 1) % nodes_of(r);
    if (!sim_is_up(r->sim, node)) return;
    sim_heal(r->sim, node, next);
    sim_heal(r->sim, next, node);
    r->one_in[FORCE_FRAME_SMALL] = 2;
    machine_of(r, node)->crash = CRASH_IN_DELTA;
}

/* One in four stops is that of a shard's node, which first steps down. */
static void stop(struct run *r, uint32_t node)
{
    if (r->sim->now_ms % 4 == 0 && !r->hooks.permits) {
        node_force_unready(sim_node(r->sim, node), true);
        sim_plan_at(r->sim, 1 + r->sim->now_ms % 5000, PLAN_STOP, node);
    } else {
        sim_stop(r->sim, node);
    }
}

/* The forgotten node starts again later, so an operator who follows the manual leaves it to the node to refuse an
 * override. That excludes the overrides that need no consent, and a paused node, which would decide later. */
static bool forget(struct run *r, uint32_t node, uint32_t dead)
{
    const struct machine *m = machine_of(r, node);
    const char *name = machine_of(r, dead)->name;
    bool overrides = r->sim->now_ms % 2 == 0;
    if (r->follows_manual) {
        const enum override_risk risk = override_assess(m->node, member_name_hash(name));
        if (m->paused || risk == OVERRIDE_HARMLESS) return false;
        overrides &= risk == OVERRIDE_NONE;
    }
    (overrides ? sim_override_vote : sim_forget)(r->sim, node, name);
    return true;
}

static bool inject_lifecycle(struct run *r, enum fault fault)
{
    struct sim *s = r->sim;
    if (fault == FAULT_CRASH_ALL) return crash_all(r);
    if (fault == FAULT_START) return start(r, run_draw(r, nodes_of(r)));
    if (fault == FAULT_ADD) {
        if (nodes_of(r) >= r->nodes_max) return false;
        const uint32_t added = sim_add_node(s);
        machine_of(r, added)->is_newcomer = s->options.has_gc;
        return start(r, added);
    }
    uint32_t node = any_up(r);
    if (node == UINT32_MAX) return false;
    if (fault == FAULT_FORGET) {
        const uint32_t dead = next_down(r, run_draw(r, nodes_of(r)));
        if (dead == UINT32_MAX || !forget(r, node, dead)) return false;
    }
    if (fault == FAULT_LEAVE) {
        const uint32_t other = run_draw(r, nodes_of(r)); /* sometimes two at once */
        sim_leave(s, node);
        if (other != node && machine_of(r, other)->up) sim_leave(s, other);
    }
    if (fault == FAULT_KILL) sim_kill(s, node);
    if (fault == FAULT_POWER) sim_power_cut(s, node);
    if (fault == FAULT_KILL_IN_STEP) sim_crash_in_step(s, node, false, run_draw(r, 6));
    if (fault == FAULT_POWER_IN_STEP) sim_crash_in_step(s, node, true, run_draw(r, 6));
    if (fault == FAULT_STOP) stop(r, node);
    if (fault == FAULT_PAUSE) {
        sim_pause(s, node);
        sim_plan_at(s, 100 + run_draw(r, 20000), PLAN_RESUME, node);
    }
    if (fault == FAULT_REMOVE) return sim_remove(s, node);
    if (fault == FAULT_REMOVE_IN_DELTA) unplug_in_stages(r, node);
    /* These are counted when they take effect. */
    return fault != FAULT_KILL_IN_STEP && fault != FAULT_POWER_IN_STEP && fault != FAULT_REMOVE_IN_DELTA;
}

/* An offset in a record header. All record kinds are equally likely; a uniform offset would almost never hit the rare
 * ones. */
static uint64_t aim_at_record(struct run *r, struct bytes file, bool is_snapshot, uint64_t otherwise)
{
    uint64_t last[SEGMENT_KIND_FOOTER + 1], kinds[SEGMENT_KIND_FOOTER + 1] = { 0 };
    uint32_t count = 0;
    struct segment_header header;
    struct segment_block block;
    if (segment_get_header(file, is_snapshot ? SEGMENT_SNAPSHOT_MAGIC : SEGMENT_MAGIC, &header) != ERR_OK)
        return otherwise;
    for (uint64_t at = SEGMENT_HEADER_BYTES;
         at < file.len && segment_get_block(bytes_of(file.ptr + at, file.len - at), &header.file_id, at, &block);
         at += SEGMENT_BLOCK_BYTES + block.record_bytes) {
        uint32_t i = 0;
        while (i < count && kinds[i] != block.kind) i++;
        count += i == count;
        kinds[i] = block.kind;
        last[i] = at;
    }
    return count > 0 ? last[run_draw(r, count)] + run_draw(r, SEGMENT_BLOCK_BYTES) : otherwise;
}

/* Corrupts a random offset of a random file, written or not. Half of the corruptions target a record. */
static bool corrupt(struct run *r, enum fault fault, uint32_t node)
{
    struct disk *disk = sim_disk(r->sim, node);
    char name[STORAGE_NAME_MAX];
    uint64_t bytes;
    if (!disk_pick(disk, random_u64(&r->random), name, &bytes) || bytes == 0) return false;
    uint64_t at = random_below(&r->random, bytes);
    if (run_draw(r, 2) == 0) at = aim_at_record(r, disk_content(disk, name), strstr(name, "snapshot"), at);
    if (fault == FAULT_BIT_FLIP) {
        oracle_flipped(r->sim, node);
        disk_flip_bit(disk, name, at, run_draw(r, 8));
    } else {
        oracle_corrupted(r->sim, node);
        disk_zero_sector(disk, name, at / DISK_SECTOR_BYTES);
    }
    if (run_draw(r, 2) == 0) return true;
    sim_kill(r->sim, node); /* otherwise a snapshot usually replaces the file before it is read */
    sim_plan_at(r->sim, 1 + run_draw(r, 5000), PLAN_START, node);
    return true;
}

/* The files are restored either by hand or with `quipu restore`. */
static void maybe_mark_restored(struct run *r, uint32_t node)
{
    if (run_draw(r, 3) == 0 || r->follows_manual) sim_mark_restored(r->sim, node);
}

/* Clones a disk or rolls it back. The first rollback of a node only takes the backup. */
static bool inject_divergence(struct run *r, enum fault fault, uint32_t node)
{
    struct sim *s = r->sim;
    if (fault == FAULT_DISK_COPIED) {
        if (nodes_of(r) >= r->nodes_max) return false;
        const uint32_t copy = sim_add_copy(s, node);
        maybe_mark_restored(r, copy);
        return start(r, copy);
    }
    if (!sim_has_image(s, node)) {
        sim_keep_image(s, node);
        return false;
    }
    if (s->disks_old >= DISKS_OLD_MAX) return false;
    sim_kill(s, node);
    sim_restore_image(s, node);
    maybe_mark_restored(r, node);
    sim_plan_at(s, 1 + run_draw(r, 5000), PLAN_START, node);
    return true;
}

static bool inject_disk(struct run *r, enum fault fault)
{
    struct sim *s = r->sim;
    uint32_t node = any_up(r);
    if (node == UINT32_MAX || (is_corruption(fault) && s->corruptions && r->corrupts_once)) return false;
    struct disk *disk = sim_disk(s, node);
    disk_count_faults(disk, s->tally);
    if (fault == FAULT_POWER_IN_DISK) disk_cut_at(disk, 1 + run_draw(r, 30));
    if (fault == FAULT_SYNC_STALLS) machine_of(r, node)->stalls = true;
    if (fault == FAULT_SYNC_FAILS) disk_fail_sync(disk);
    if (fault == FAULT_WRITE_SHORT) disk_fail_at(disk, 1 + run_draw(r, 20), ERR_IO);
    if (fault == FAULT_DISK_OLD || fault == FAULT_DISK_COPIED) return inject_divergence(r, fault, node);
    if (fault == FAULT_BIT_FLIP || fault == FAULT_SECTOR_ZERO) return corrupt(r, fault, node);
    if (fault == FAULT_MISDIRECT) {
        oracle_corrupted(s, node);
        disk_misdirect(disk);
    }
    if (fault == FAULT_DISK_FULL) {
        disk_set_capacity(disk, disk_used(disk) + 1 + run_draw(r, 100000));
        sim_plan_at(s, 500 + run_draw(r, 10000), PLAN_ROOM, node);
    }
    if (fault == FAULT_DISK_LOST) {
        if (s->disks_lost >= r->disks_lost_max) return false;
        sim_kill(s, node);
        sim_lose_disk(s, node);
        sim_plan_at(s, 1 + run_draw(r, 5000), PLAN_START, node);
    }
    return fault == FAULT_DISK_LOST; /* the others are counted when they take effect */
}

static bool inject_clock(struct run *r, enum fault fault)
{
    uint32_t node = run_draw(r, nodes_of(r));
    int64_t years = (int64_t)run_draw(r, 21) - 10;
    /* Nodes use the monotonic clock for expiry, and on a real machine it stays close to the wall clock. */
    const uint32_t jump_bits = r->sim->options.skew_ms > 0 ? 10 : 16;
    if (fault == FAULT_WALL_JUMP) sim_wall_offset(r->sim, node, years * YEAR_MS + (int64_t)run_draw(r, 1000000));
    if (fault == FAULT_CLOCK_DRIFT) sim_clock_rate(r->sim, node, 900 + run_draw(r, 201));
    if (fault == FAULT_CLOCK_JUMP) sim_clock_jump(r->sim, node, 1 + run_draw(r, 1u << run_draw(r, jump_bits)));
    return true;
}

static bool inject(struct run *r, enum fault fault)
{
    switch (fault) {
    case FAULT_SLOW:
    case FAULT_CLOG:
    case FAULT_BREAK:
    case FAULT_PARTITION_ONE_WAY:
    case FAULT_PARTITION_LINK:
    case FAULT_PARTITION_HALVES:
    case FAULT_PARTITION_NODE:
    case FAULT_PARTITION_RING:
    case FAULT_PARTITION_BRIDGE:
    case FAULT_HEAL:
        return inject_network(r, fault);
    case FAULT_KILL:
    case FAULT_KILL_IN_STEP:
    case FAULT_POWER:
    case FAULT_POWER_IN_STEP:
    case FAULT_CRASH_ALL:
    case FAULT_START:
    case FAULT_PAUSE:
    case FAULT_STOP:
    case FAULT_REMOVE:
    case FAULT_REMOVE_IN_DELTA:
    case FAULT_FORGET:
    case FAULT_LEAVE:
    case FAULT_ADD:
        return inject_lifecycle(r, fault);
    case FAULT_POWER_IN_DISK:
    case FAULT_DISK_LOST:
    case FAULT_DISK_OLD:
    case FAULT_DISK_COPIED:
    case FAULT_DISK_FULL:
    case FAULT_SYNC_STALLS:
    case FAULT_SYNC_FAILS:
    case FAULT_WRITE_SHORT:
    case FAULT_BIT_FLIP:
    case FAULT_SECTOR_ZERO:
    case FAULT_MISDIRECT:
        return inject_disk(r, fault);
    case FAULT_WALL_JUMP:
    case FAULT_CLOCK_DRIFT:
    case FAULT_CLOCK_JUMP:
        return inject_clock(r, fault);
    case FAULT_LOSS:
    case FAULT_TAIL:
    case FAULT_FRAME_DROP:
    case FAULT_FRAME_TWICE:
    case FAULT_FRAME_SWAP:
    case FAULT_FRAME_LATE:
    case FAULT_FRAME_REPLAY:
    case FAULT_DISK_ROOM:
    case FAULT_COUNT:
        break;
    }
    return false;
}

/* In one run of eight, a client sends SAVE to some node just before each fault. */
static void save_before_fault(struct run *r)
{
    if (r->sim->options.seed % 8 == 7) oracle_save_request(r->sim, run_draw(r, nodes_of(r)));
}

void fault_inject(struct run *r, uint32_t what, uint32_t node)
{
    if (r->faults_stopped) return;
    if (what == PLAN_RESUME) {
        sim_resume(r->sim, node);
    } else if (what == PLAN_START) {
        start(r, node);
    } else if (what == PLAN_STOP) {
        if (sim_is_up(r->sim, node)) sim_stop(r->sim, node);
    } else if (what == PLAN_UNPLUG) {
        unplug(r, node);
        run_burst(r, node);
    } else if (what == PLAN_LAST_DELTA) {
        send_last_delta(r, node);
    } else if (what == PLAN_ROOM) {
        disk_set_capacity(sim_disk(r->sim, node), 0);
        r->sim->tally->faults[FAULT_DISK_ROOM]++;
    } else {
        enum fault fault = (enum fault)what;
        sim_trace(r->sim, node, fault_name(fault), 0, 0);
        save_before_fault(r);
        if ((!r->hooks.permits || r->hooks.permits(r, fault)) && inject(r, fault)) r->sim->tally->faults[fault]++;
        plan_next(r, fault);
    }
}

void faults_end(struct run *r)
{
    r->sim->network.fault_rates = (struct fault_rates){ 0 };
    network_end_tampered(r->sim);
    for (uint32_t i = 0; i < nodes_of(r); i++) {
        if (sim_is_up(r->sim, i)) node_force_unready(sim_node(r->sim, i), false);
    }
}
