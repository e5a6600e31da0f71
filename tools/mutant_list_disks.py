# SPDX-License-Identifier: Apache-2.0
"""Mutants of the judgement of a node's disk (src/node/disk_health.h). mutant_list.py describes the fields."""
from mutant_list import Mutant

DISK = "src/node/disk_health.c"

DISK_MUTANTS = tuple(Mutant(*fields, scenario="SIM-51f") for fields in (
    ("stuck_disk_stays", "a node whose disk is stuck steps aside", DISK,
     "return n->ready && peer_s != NO_PEER", "return n->failed && peer_s != NO_PEER"),
    ("slow_disks_all_leave", "a disk is stuck only beside a much faster one", DISK,
     "DISK_STUCK_FACTOR * (peer_s + 1)", "DISK_STUCK_FACTOR"),
    ("stuck_disk_leaves_alone", "a node without a ready peer does not step aside", DISK,
     "n->ready && peer_s != NO_PEER &&", "n->ready &&"),
    ("stuck_disk_counts_on_other_region", "only a member of the region can take a node's clients", DISK,
     "return region_includes(m) &&", "return member_is_active(m) &&"),
    ("idle_disk_is_not_tested", "a node tests its disk while a peer's is slow", DISK,
     "could_take_clients(m)) return true;", "could_take_clients(m) && n->failed) return true;"),
    ("stuck_disk_is_not_tested", "a node that has stepped aside tests its disk", DISK,
     "return disk_state_of(n->disk_health->report) != DISK_OK;", "return false;"),
    ("stuck_disk_returns_at_once", "one sync does not show that a disk has recovered", DISK,
     "has_synced && has_recovered(n))", "has_synced && (has_recovered(n) || !n->failed))"),
    ("stuck_disk_keeps_returning", "each relapse keeps a node away for longer", DISK,
     "d->relapse_until_ms = n->now_ms + DISK_RELAPSE_MS;", "d->relapse_until_ms = n->now_ms;"),
    ("slow_disk_stays_away_alone", "a slow node returns once no faster one is left", DISK,
     "return peer_s == NO_PEER ||", "return peer_s == NO_PEER ? n->disk_health->report.delay_s == 0 :"),
    ("stall_counts_as_stuck_disk", "a stall of the process is not the disk's fault", DISK,
     "> STEP_GAP_MS_MAX) d->resumed_ms", "> STEP_GAP_MS_MAX && n->failed) d->resumed_ms"),
))
