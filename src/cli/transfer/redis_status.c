/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/redis_status.h"

static void read_info(struct redis_status *status, const char *info)
{
    status->is_quipu = strstr(info, "\nquipu_version:");
    status->is_cluster = !status->is_quipu && strstr(info, "\ncluster_enabled:1");
    status->is_sharded = strstr(info, "\nquipu_shards:") && !strstr(info, "\nquipu_shards:1\r");
    status->has_duplicates =
        strstr(info, "\nquipu_duplicates_waiting:") && !strstr(info, "\nquipu_duplicates_waiting:0\r");
    status->may_evict = !strstr(info, "\nmaxmemory:0\r") && !strstr(info, "\nmaxmemory_policy:noeviction");
    if (status->is_quipu || !strstr(info, "\nrole:slave"))
        status->role = ROLE_PRIMARY;
    else if (strstr(info, "\nmaster_link_status:up"))
        status->role = ROLE_REPLICA_LINK_UP;
    else
        status->role = strstr(info, "\nmaster_link_status:") ? ROLE_REPLICA_LINK_DOWN : ROLE_REPLICA_LINK_UNKNOWN;
}

bool redis_status_read(struct redis_status *status, struct pipeline *p)
{
    *status = (struct redis_status){ .role = ROLE_UNKNOWN, .may_evict = true };
    pipeline_command(p, "INFO", 0);
    const redisReply *reply = pipeline_read(p);
    if (reply && reply->type == REDIS_REPLY_STRING) {
        status->info = reply->str;
        read_info(status, reply->str);
        return true;
    }
    pipeline_command(p, "HELLO", 1);
    pipeline_integer(p, 2);
    reply = pipeline_read(p);
    status->is_cluster = redis_reply_field_is(reply, "mode", "cluster");
    if (redis_reply_field(reply, "role")->str)
        status->role = redis_reply_field_is(reply, "role", "master") ? ROLE_PRIMARY : ROLE_REPLICA_LINK_UNKNOWN;
    return !p->failed;
}
