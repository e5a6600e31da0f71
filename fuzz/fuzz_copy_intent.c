/* SPDX-License-Identifier: Apache-2.0 */
/* The record of an unfinished RENAME: any bytes are refused, or name two keys and are stored again unchanged. */
#include "keyspace/keys/copy_intent.h"

#include "crdt/replicas.h"
#include "fuzz/harness.h"
#include "keyspace/change.h"
#include "keyspace/replica.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct replicas *replicas;
    struct keyspace *k;
    uint32_t own;
    REQUIRE(replicas_new(&replicas) == ERR_OK && replicas_intern(replicas, &(struct id128){ { 1 } }, &own) == ERR_OK);
    REQUIRE(keyspace_new(&(struct keyspace_options){ .stripes = 1, .replicas = replicas }, &k) == ERR_OK);
    keyspace_set_own(k, own);
    keyspace_set_clock(k, UINT64_C(1800000000000000));
    struct copy_intent parsed = { 0 }, stored = { 0 };
    buffer_bytes(&parsed.record, bytes_of(data, size));
    if (size <= TEXT_BYTES_MAX && intent_decode(k, &parsed) == ERR_OK) {
        struct copy_intent again = parsed;
        again.record = (struct buffer){ 0 };
        REQUIRE(intent_write(k, &again, &(uint64_t){ 0 }) == ERR_OK);
        REQUIRE(intent_next(k, &(uint32_t){ 0 }, &stored) == ERR_OK && stored.flags == INTENT_FLAGS);
        REQUIRE(bytes_equal(buffer_view(&stored.record), bytes_of(data, size)));
        buffer_release(&again.record);
    }
    intent_release(&parsed);
    intent_release(&stored);
    keyspace_free(k);
    replicas_free(replicas);
    return 0;
}
