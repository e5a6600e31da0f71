/* SPDX-License-Identifier: Apache-2.0 */
/* Starts, pauses, crashes and restores nodes, and partitions the network between them. */
#include "sim/world/lifecycle.h"

#include "node/context.h"
#include "node/strict_gate.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

static enum err start(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    sim_trace(s, node, "start", 0, 0);
    enum err err = machine_start(s, node);
    if (err != ERR_OK) {
        bool has_lost_power = disk_has_lost_power(m->disk);
        if (has_lost_power)
            disk_restart(m->disk);
        else
            disk_kill(m->disk);
        oracle_ended(s, node, has_lost_power ? END_POWER : END_KILL);
        return err;
    }
    REQUIRE(node_start(m->node, sim_node_ms(s, node), sim_wall_ms(s, node), &s->actions) == ERR_OK);
    oracle_started(s, node);
    oracle_members_begin(s, node);
    sim_execute_actions(s, node);
    sim_arm(s, node);
    return ERR_OK;
}

bool sim_try_start(struct sim *s, uint32_t node)
{
    return start(s, node) == ERR_OK;
}

void sim_start(struct sim *s, uint32_t node)
{
    enum err err = start(s, node);
    if (err != ERR_OK) oracle_fail(s, node, "RECOVERED", "it does not start: %s", err_text(err));
}

void sim_start_all(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_machine(s, i)->up) sim_start(s, i);
    }
}

void sim_end(struct sim *s, uint32_t node, enum end how)
{
    struct machine *m = sim_machine(s, node);
    if (!m->up) return;
    sim_trace(s, node, how == END_POWER ? "power cut" : "end", 0, 0);
    m->ended_ms = s->now_ms;
    op_log_end(s, node);
    oracle_exiting(s, node);
    disk_freeze(m->disk); /* a killed process does no cleanup */
    machine_end(s, node);
    network_node_gone(s, node, how != END_POWER);
    oracle_ended(s, node, how);
}

void sim_kill(struct sim *s, uint32_t node)
{
    if (disk_has_lost_power(sim_machine(s, node)->disk)) { /* the power failed during an unobserved operation */
        sim_power_cut(s, node);
        return;
    }
    sim_end(s, node, END_KILL);
    disk_kill(sim_machine(s, node)->disk);
}

uint32_t sim_nodes_left(const struct sim *s)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) left += !sim_machine(s, i)->is_removed;
    return left;
}

bool sim_remove(struct sim *s, uint32_t node)
{
    if (sim_nodes_left(s) <= 2) return false;
    sim_kill(s, node);
    sim_machine(s, node)->is_removed = true;
    op_log_lose_data(s, node, NULL);
    return true;
}

void sim_power_cut(struct sim *s, uint32_t node)
{
    bool was_up = sim_is_up(s, node);
    sim_end(s, node, END_POWER);
    if (!was_up) oracle_ended(s, node, END_POWER); /* data that a kill had left in the page cache is lost now */
    disk_restart(sim_machine(s, node)->disk);
}

void sim_lose_disk(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    REQUIRE(!m->up);
    disk_free(m->disk);
    disk_free(m->image);
    m->restored = (struct restored){ 0 };
    m->image = NULL; /* the backup is lost too; DISK_OLD covers rollbacks */
    m->disk = disk_new(random_u64(&s->random), 0);
    m->catches_up = s->options.has_gc;
    s->disks_lost++;
    oracle_ended(s, node, END_LOST);
}

void sim_keep_image(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    if (!m->is_diverged) m->diverged_incarnations = m->up; /* the running incarnation may not have written yet */
    disk_free(m->image);
    m->image = disk_clone(m->disk, random_u64(&s->random));
    m->image_restored = m->restored;
    op_log_image(s, node);
}

bool sim_has_image(const struct sim *s, uint32_t node)
{
    return sim_machine(s, node)->image != NULL;
}

void sim_restore_image(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    REQUIRE(!m->up && m->image);
    m->is_diverged = true;
    disk_restore(m->disk, m->image);
    m->restored = m->image_restored;
    oracle_ended(s, node, END_OLD);
    s->disks_old++;
}

uint32_t sim_add_copy(struct sim *s, uint32_t of)
{
    uint32_t node = sim_add_node(s);
    struct machine *m = sim_machine(s, node);
    disk_free(m->disk);
    m->disk = disk_clone(sim_machine(s, of)->disk, random_u64(&s->random));
    m->restored = sim_machine(s, of)->restored;
    oracle_may_diverge(s, of);
    m->is_diverged = true;
    op_log_copy(s, node, of);
    oracle_ended(s, node, END_COPIED);
    s->disks_copied++;
    return node;
}

void sim_mark_restored(struct sim *s, uint32_t node)
{
    REQUIRE(!sim_is_up(s, node));
    sim_machine(s, node)->restored = (struct restored){ .is_new = true };
    s->disks_restored++;
}

void sim_mark_copied(struct sim *s, uint32_t node)
{
    REQUIRE(!sim_is_up(s, node));
    sim_machine(s, node)->is_file_copy = true;
    s->ids_forced++;
}

void sim_rename(struct sim *s, uint32_t node, uint32_t port)
{
    struct machine *m = sim_machine(s, node);
    REQUIRE(!m->up);
    snprintf(m->name, sizeof m->name, SIM_NAME_FORMAT, node, port);
    s->ids_forced += m->port_max > 0;
    m->port_max = (uint32_t)greater(m->port_max, port);
}

void sim_set_peers(struct sim *s, uint32_t node, uint32_t peers)
{
    sim_machine(s, node)->seeds = peers;
    sim_machine(s, node)->has_own_seeds = true;
}

void sim_pause(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    m->pauses += !m->paused;
    m->paused = true;
}

void sim_resume(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    m->paused = false;
    for (uint32_t i = 0; i < m->deferred_count; i++) *sim_schedule(s, s->now_ms) = m->deferred[i];
    m->deferred_count = 0;
}

void sim_hold_disk(struct sim *s, uint32_t node, bool held)
{
    sim_machine(s, node)->disk_held = held;
}

void sim_slow_disk(struct sim *s, uint32_t node, uint32_t extra_ms)
{
    sim_machine(s, node)->extra_sync_ms = extra_ms;
}

void sim_stop(struct sim *s, uint32_t node)
{
    sim_machine(s, node)->is_stopping = sim_is_up(s, node);
    sim_event(s, node, &(struct event){ .kind = EVENT_STOP });
}

void sim_crash_in_step(struct sim *s, uint32_t node, bool power, uint32_t actions)
{
    struct machine *m = sim_machine(s, node);
    m->crash = power ? CRASH_POWER : CRASH_KILL;
    m->crash_after = actions;
}

bool sim_admits_others(const struct sim *s, uint32_t node)
{
    return !atomic_load(&node_strict_gate(sim_machine(s, node)->node)->is_closed);
}

bool sim_is_up(const struct sim *s, uint32_t node)
{
    return sim_machine(s, node)->up;
}

void sim_partition_one_way(struct sim *s, uint32_t from, uint32_t to)
{
    network_path(s, from, to)->is_partitioned = true;
}

void sim_partition(struct sim *s, uint32_t a, uint32_t b)
{
    sim_partition_one_way(s, a, b);
    sim_partition_one_way(s, b, a);
}

void sim_isolate(struct sim *s, uint32_t node)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (i != node) sim_partition(s, node, i);
    }
}

void sim_heal(struct sim *s, uint32_t from, uint32_t to)
{
    struct path *p = network_path(s, from, to);
    p->is_partitioned = false;
    p->slow_until_ms = p->clogged_until_ms = 0;
}

void sim_heal_all(struct sim *s)
{
    for (uint32_t from = 0; from < s->options.nodes; from++) {
        for (uint32_t to = 0; to < s->options.nodes; to++) sim_heal(s, from, to);
    }
    network_healed(s);
}
