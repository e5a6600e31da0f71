/* SPDX-License-Identifier: Apache-2.0 */
#include "command/listing.h"

#include "command/admission.h"

enum err command_resume_members(struct command_context *c, struct key key, enum key_type type, struct cursor from,
                                uint32_t count, struct member_page *page)
{
    struct remote_page remote;
    const enum err err =
        command_follow_cursor(c, &(struct page_request){ PAGE_OF_MEMBERS, type, from, count, key.name }, &remote);
    page->cursor = (uint32_t)from.position;
    page->listed = (struct listed_members){ remote.is_remote, remote.entries, (uint32_t)remote.next };
    const struct key_ref ref = command_key_ref(c, key);
    /* Under `local`, this node may not have received all that the origin has. */
    const bool is_behind = remote.is_remote && command_needs_barrier(c) &&
                           keyspace_lacks_members(c->service->keyspace, &ref, type, remote.entries);
    return is_behind && command_await_barrier(c) ? ERR_LOCKED : err;
}

enum err command_scan_members(struct command_context *c, struct key key, enum key_type type, uint32_t count_max,
                              struct member_page *page, struct read_result *ret_key)
{
    const struct key_ref ref = command_key_ref(c, key);
    enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err != ERR_OK) return err;
    const bool is_first_page = page->cursor == 0;
    err = keyspace_scan_members(c->service->keyspace, &ref, type, count_max, page, ret_key);
    command_depend_on_key(c, key.hash, ret_key->commit);
    if (is_first_page) command_record_key_read(c, key, ret_key);
    return err;
}

enum err command_sample_members(struct command_context *c, struct key key, struct member_sample *sample,
                                struct member_page *page)
{
    const struct key_ref ref = command_key_ref(c, key);
    struct read_result reading;
    enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err != ERR_OK) return err;
    const bool is_first_slice = sample->stage == SAMPLE_NOT_BEGUN;
    err = keyspace_sample_members(c->service->keyspace, &ref, sample, page, &reading);
    command_depend_on_key(c, key.hash, reading.commit);
    if (is_first_slice) command_record_key_read(c, key, &reading);
    return err;
}

enum err command_list_first(struct command_context *c, struct key key, enum key_type type, struct listing *l)
{
    l->page.order = &l->order;
    const enum err err = command_scan_members(c, key, type, UINT32_MAX, &l->page, &l->key);
    if (err != ERR_OK || !listing_has_more(l)) return err;
    l->hash = key.hash;
    l->type = type;
    buffer_bytes(&l->name, key.name);
    return buffer_end(&l->name);
}

enum err command_list_next(struct command_context *c, struct listing *l)
{
    REQUIRE(listing_has_more(l));
    key_locks_take(c->service, command_lock_of(c, l->hash));
    return command_scan_members(c, (struct key){ buffer_view(&l->name), l->hash }, l->type, UINT32_MAX, &l->page,
                                &l->key);
}

void listing_release(struct listing *l)
{
    buffer_release(&l->name);
    buffer_release(&l->order);
    buffer_release(&l->page.bytes);
    *l = (struct listing){ 0 };
}
