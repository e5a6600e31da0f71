/* SPDX-License-Identifier: Apache-2.0 */
/* proposal_state: what the keyspace keeps about the commit that may still be aborted (keyspace/proposal.h). */
#ifndef QUIPU_KEYSPACE_STORE_PROPOSAL_STATE_H
#define QUIPU_KEYSPACE_STORE_PROPOSAL_STATE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct proposal_state {
    _Atomic(uint64_t) commit;  /* 0 once its outcome is known */
    _Atomic(uint64_t) expired; /* keys that it has changed, and that have expired since */
    /* Only for the node loop. */
    bool is_open;
    uint64_t began_us;
    struct deferred_repair *repairs; /* merge/repairs.h */
    uint32_t repairs_count, repairs_cap;
};

#endif
