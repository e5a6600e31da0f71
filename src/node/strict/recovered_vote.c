/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/recovered_vote.h"

#include "base/little_endian.h"
#include "node/boot_marker.h"
#include "node/context.h"
#include "node/staging.h"
#include "node/strict/acceptor.h"

#define MARKER_TAG "votingin"
#define MARKER_TAG_BYTES (sizeof MARKER_TAG - 1)
#define BOOT_ID_UNDECIDED UINT64_MAX /* rule (3) */

struct recovered_vote {
    struct undecided_keys *keys; /* NULL before the start */
    struct writes writes;        /* none once they are decided */
    bool has_found_marker;
    uint64_t found_boot_id;
    bool has_seen_stop;
};

bool recovered_vote_is_undecided(const struct node *n)
{
    return n->recovered_vote->writes.bytes != NULL;
}

/* --- The marker --- */

/* Each start and the first strict command write a members record, so only the marker's end needs one of its own. */
void recovered_vote_write_marker(const struct node *n, struct buffer *members)
{
    const bool is_undecided = recovered_vote_is_undecided(n);
    if (!is_undecided && (!acceptor_is_used(n) || n->stopping)) return;
    struct member_item item = { .node = bytes_of_text(n->name), .epoch = n->epoch };
    memcpy(item.replica.bytes, MARKER_TAG, MARKER_TAG_BYTES);
    little_endian_store(item.replica.bytes + MARKER_TAG_BYTES,
                        is_undecided ? BOOT_ID_UNDECIDED : boot_marker_boot_id(n), sizeof(uint64_t));
    member_put(members, &item);
}

void recovered_vote_discard_marker(struct node *n)
{
    n->recovered_vote->has_found_marker = false;
}

/* The item's name does not matter: the node may have been renamed. */
bool recovered_vote_recover_marker(struct node *n, const struct member_item *item)
{
    if (memcmp(item->replica.bytes, MARKER_TAG, MARKER_TAG_BYTES) != 0) return false;
    n->recovered_vote->has_found_marker = true;
    n->recovered_vote->found_boot_id = little_endian_load(item->replica.bytes + MARKER_TAG_BYTES, sizeof(uint64_t));
    return true;
}

/* A boot ID of 0 is unknown. */
static bool may_have_lost_commit(const struct node *n, bool is_backup)
{
    const struct recovered_vote *v = n->recovered_vote;
    if (!v->has_found_marker) return false;
    if (v->found_boot_id == BOOT_ID_UNDECIDED) return true;
    return !is_backup && (v->found_boot_id == 0 || v->found_boot_id != boot_marker_boot_id(n));
}

/* --- The keys --- */

enum err recovered_vote_start(struct node *n, struct undecided_keys *keys, bool is_backup)
{
    struct recovered_vote *v = n->recovered_vote;
    const struct writes *accepted = &acceptor_state(n)->writes;
    v->keys = keys;
    if (!accepted->bytes || !may_have_lost_commit(n, is_backup)) return ERR_OK;
    if (writes_are_held(n, accepted) || writes_are_obsolete(n, accepted)) return ERR_OK;
    const enum err err = writes_list_keys(n, accepted, v->keys);
    if (err == ERR_OK) writes_set(&v->writes, accepted);
    return err;
}

/* --- The decision --- */

/* Rule (4). The acceptor drops writes that are obsolete, and has no value at the start of a configuration. */
static bool is_decided(const struct node *n)
{
    const struct writes *recovered = &n->recovered_vote->writes;
    const struct acceptor_state *state = acceptor_state(n);
    const bool is_accepted = state->writes.bytes && state->writes.replica == recovered->replica &&
                             state->writes.header.to == recovered->header.to;
    return writes_are_held(n, recovered) || (state->accepted > 0 && !is_accepted);
}

static void release(struct node *n)
{
    struct recovered_vote *v = n->recovered_vote;
    if (!v->keys) return;
    undecided_keys_clear(v->keys);
    writes_set(&v->writes, NULL);
}

void recovered_vote_step(struct node *n, bool is_supported)
{
    struct recovered_vote *v = n->recovered_vote;
    if (n->stopping && !v->has_seen_stop && acceptor_is_used(n)) staging_request(n, RECORD_MEMBERS); /* rule (1) */
    v->has_seen_stop = n->stopping;
    if (!recovered_vote_is_undecided(n) || (is_supported && !is_decided(n))) return;
    release(n);
    staging_request(n, RECORD_MEMBERS);
    n->view_version++;
}

static const char *check(const struct node *n)
{
    const struct recovered_vote *v = n->recovered_vote;
    const bool is_undecided = recovered_vote_is_undecided(n);
    if (atomic_load(&v->keys->exist) != is_undecided || (v->keys->hashes.len > 0) != is_undecided)
        return "recovered_vote.h (2), (4): workers see the keys for as long as the writes are undecided";
    return NULL;
}

const struct node_part recovered_vote_part = { .size = sizeof(struct recovered_vote),
                                               .release = release,
                                               .check = check };
