/* SPDX-License-Identifier: Apache-2.0 */
/* Malformed blocks, with one defect each. */
#include "sim/shorthands.h"
#include "test/unit/crdt/block_fixture.h"

/* Checks a block of replica a0a0… with these bytes as its entries. */
static enum err check_entries(const struct block_header *header, struct bytes entries)
{
    struct buffer b = { 0 };
    buffer_u8(&b, (uint8_t)header->kind);
    buffer_id(&b, &header->replica);
    buffer_u64(&b, header->incarnation_id);
    buffer_u64(&b, header->prev_incarnation_id);
    buffer_u64(&b, header->finalized);
    buffer_u64(&b, header->voted);
    buffer_u64(&b, header->from);
    buffer_u64(&b, header->to);
    buffer_u32(&b, header->count);
    buffer_bytes(&b, entries);
    enum err err = assert_corrupt_or_canonical(buffer_view(&b));
    buffer_release(&b);
    return err;
}

/* One entry of seq 15 in a delta of (10, 20]. */
static enum err check_entry(const char *bytes, size_t len)
{
    struct block_header header = header_of(BLOCK_DELTA, 10, 20);
    header.count = 1;
    return check_entries(&header, bytes_of(bytes, len));
}

#define OWN "\xa0\xa0\xa0\xa0\xa0\xa0\xa0\xa0\xa0\xa0\xa0\xa0\xa0\xa0\xa0\xa0"
#define ID1 "\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11\x11"
#define ID2 "\x22\x22\x22\x22\x22\x22\x22\x22\x22\x22\x22\x22\x22\x22\x22\x22"
#define NUL "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"
#define NET_OVER "\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x40"  /* 2^110 */
#define NET_EDGE "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x3f"  /* 2^110 - 1 */
#define HALF_OVER "\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x20" /* 2^109 */
#define HALF_EDGE "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x1f" /* 2^109 - 1 */

#define VALID(bytes) assert_ok(check_entry(bytes, sizeof(bytes) - 1))
#define CORRUPT(bytes) assert_err(check_entry(bytes, sizeof(bytes) - 1), ERR_CORRUPT)
/* seq 15, name "n", net 2, and extras */
#define VALID_EXTRAS(bytes) VALID("\x0a\1n\1\4" bytes)
#define CORRUPT_EXTRAS(bytes) CORRUPT("\x0a\1n\1\4" bytes)

static void test_entry_must_be_within_its_bounds(void **state)
{
    (void)state;
    VALID("\x0a\1n\0\4");
    CORRUPT("\x0a\0\0\x84\1");     /* no name */
    CORRUPT("\x8a\0\1n\0\4");      /* overlong seq difference */
    CORRUPT("\x0a\x81\0n\0\4");    /* overlong name length */
    CORRUPT("\x0a\1n\x10\4");      /* unknown flag */
    CORRUPT("\x0a\1n\0\4\0");      /* one byte too many */
    CORRUPT("\x0a\1n\0\x84\0");    /* overlong net */
    VALID("\x0a\1n\0" NET_EDGE);   /* the largest net */
    CORRUPT("\x0a\1n\0" NET_OVER); /* one above */
    VALID("\x02\1n\0\4");          /* the first seq of the interval */
    CORRUPT("\0\1n\0\4");          /* seq at from */
    CORRUPT("\1\1n\0\4");          /* below from */
    VALID("\x14\1n\0\4");          /* the last */
    CORRUPT("\x16\1n\0\4");        /* above to */
    CORRUPT("\xfe\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x03\1n\0\4"); /* 2^127 - 1 */
}

/* seq 15, name "n", net 2, and before-images */
#define VALID_IMAGES(bytes) VALID("\x0a\1n\2\4" bytes)
#define CORRUPT_IMAGES(bytes) CORRUPT("\x0a\1n\2\4" bytes)

static void test_before_images_have_descending_seqs(void **state)
{
    (void)state;
    VALID_IMAGES("\1\1\0\2");       /* seq 14 */
    CORRUPT_IMAGES("\1\x0f\0\2");   /* seq 0: no version */
    CORRUPT_IMAGES("\1\x10\0\2");   /* below 0 */
    CORRUPT_IMAGES("\1\0\0\2");     /* the entry's own seq */
    CORRUPT_IMAGES("\0");           /* the flag, but a count of 0 */
    CORRUPT_IMAGES("\2\1\0\2");     /* one is missing */
    CORRUPT_IMAGES("\1\1\2\2");     /* before-images do not nest */
    CORRUPT_IMAGES("\1\1\0\2\0");   /* one byte too many */
    CORRUPT_IMAGES("\1\x81\0\0\2"); /* overlong seq difference */
    VALID_IMAGES("\1\1\0" HALF_EDGE);
    CORRUPT_IMAGES("\1\1\0" HALF_OVER);
    VALID("\x0a\1n\2" HALF_EDGE "\1\1\0\2"); /* the entry too, so that differences fit in a net */
    CORRUPT("\x0a\1n\2" HALF_OVER "\1\1\0\2");
    VALID_IMAGES("\1\1\1\2\2\0\0" HALF_EDGE); /* a self baseline */
    CORRUPT_IMAGES("\1\1\1\2\2\0\0" HALF_OVER);
    VALID_IMAGES("\2\1\0\2\x0d\0\3");   /* seq 14, then 1 */
    CORRUPT_IMAGES("\2\1\0\2\0\0\3");   /* 14 twice */
    VALID_IMAGES("\1\1\1\2\1\0\x0e");   /* extras: add_seq 0 */
    CORRUPT_IMAGES("\1\1\1\2\1\0\x0f"); /* below 0 */
    VALID("\x0a\1n\3\4\1\0\1\1\1\0\2"); /* extras and before-images */
}

static void test_before_image_count_is_limited(void **state)
{
    (void)state;
    for (uint32_t count = BEFORE_IMAGES_MAX; count <= BEFORE_IMAGES_MAX + 1; count++) {
        struct block_header header = header_of(BLOCK_DELTA, 0, 100);
        struct buffer b = { 0 };
        header.count = 1;
        buffer_signed(&b, 100); /* the seq */
        buffer_string(&b, bytes_of_text("n"));
        buffer_u8(&b, 2); /* before-images follow */
        buffer_signed(&b, 1);
        buffer_u8(&b, (uint8_t)count);
        for (uint32_t i = 0; i < count; i++) {
            buffer_varint(&b, 1);
            buffer_u8(&b, 0);
            buffer_signed(&b, 1);
        }
        assert_err(check_entries(&header, buffer_view(&b)), count <= BEFORE_IMAGES_MAX ? ERR_OK : ERR_CORRUPT);
        buffer_release(&b);
    }
}

static void test_name_length_is_limited(void **state)
{
    (void)state;
    for (uint64_t len = NAME_BYTES_MAX; len <= NAME_BYTES_MAX + 1; len++) {
        struct block_header header = header_of(BLOCK_DELTA, 0, 1);
        header.count = 1;
        struct buffer b = { 0 };
        buffer_signed(&b, 1);
        buffer_varint(&b, len);
        for (uint64_t i = 0; i < len; i++) buffer_u8(&b, 'n');
        buffer_text(&b, "zz");
        b.ptr[b.len - 2] = 0;
        assert_err(check_entries(&header, buffer_view(&b)), len <= NAME_BYTES_MAX ? ERR_OK : ERR_CORRUPT);
        buffer_release(&b);
    }
}

static void test_extras_have_no_redundant_fields(void **state)
{
    (void)state;
    CORRUPT_EXTRAS("\0\0");                  /* no field */
    CORRUPT_EXTRAS("\1\x08\1");              /* a value's generation, without a value */
    CORRUPT_EXTRAS("\4\0");                  /* after, without a self baseline */
    CORRUPT_EXTRAS("\5\0\1");                /* the same with an add_seq */
    CORRUPT_EXTRAS("\x20\0\2");              /* a value, without a timestamp */
    CORRUPT_EXTRAS("\x10\0" ID1);            /* an assigning replica, without a timestamp */
    CORRUPT_EXTRAS("\0\1");                  /* exempt, without a legacy TTL */
    CORRUPT_EXTRAS("\0\4\1" ID1 "\1\2");     /* an observed list, without a legacy TTL */
    CORRUPT_EXTRAS("\x80\0" ID1);            /* a setting replica, without a legacy TTL */
    VALID_EXTRAS("\x40\5\5\1\1" ID1 "\1\2"); /* exempt and observed, with a legacy TTL */
}

static void test_seqs_of_extras_are_not_above_the_entry(void **state)
{
    (void)state;
    VALID_EXTRAS("\1\0\x0f");     /* add_seq 0 */
    CORRUPT_EXTRAS("\1\0\x10");   /* below 0 */
    CORRUPT_EXTRAS("\1\0\0");     /* equal to seq: not written */
    VALID_EXTRAS("\2\0\0\2");     /* self baseline at seq */
    VALID_EXTRAS("\6\0\x0e\2");   /* at 1, and after */
    CORRUPT_EXTRAS("\2\0\x0f\2"); /* at 0: none */
    VALID_EXTRAS("\2\0\0" NET_EDGE);
    CORRUPT_EXTRAS("\2\0\0" NET_OVER);
}

static void test_timestamps_have_a_time_and_omit_the_own_id(void **state)
{
    (void)state;
    VALID_EXTRAS("\x08\0\1");
    CORRUPT_EXTRAS("\x08\0\0");
    VALID_EXTRAS("\x18\0\1" ID1);
    CORRUPT_EXTRAS("\x18\0\1" OWN);
    CORRUPT_EXTRAS("\x18\0\1" NUL);
    VALID_EXTRAS("\x28\0\1\xff\xff\xff\xff\xff\xff\xff\xff\xff\1");   /* INT64_MIN */
    CORRUPT_EXTRAS("\x28\0\1\x80\x80\x80\x80\x80\x80\x80\x80\x80\2"); /* INT64_MAX + 1 */
    VALID_EXTRAS("\x40\0\1\0");
    CORRUPT_EXTRAS("\x40\0\0\0");
    VALID_EXTRAS("\xc0\0\1" ID1 "\0");
    CORRUPT_EXTRAS("\xc0\0\1" OWN "\0");
    CORRUPT_EXTRAS("\xc0\0\1" NUL "\0");
}

static void test_lists_are_sorted_by_id(void **state)
{
    (void)state;
    VALID_EXTRAS("\0\2\1" ID1 "\1\2");
    VALID_EXTRAS("\0\2\2" ID1 "\1\2" ID2 "\1\2");
    CORRUPT_EXTRAS("\0\2\2" ID2 "\1\2" ID1 "\1\2");
    CORRUPT_EXTRAS("\0\2\2" ID1 "\1\2" ID1 "\1\2");
    CORRUPT_EXTRAS("\0\2\0");            /* an empty list must be omitted */
    CORRUPT_EXTRAS("\0\2\2" ID1 "\1\2"); /* one is missing */
    CORRUPT_EXTRAS("\0\2\1" OWN "\1\2"); /* the self baseline covers the own entry */
    CORRUPT_EXTRAS("\0\2\1" NUL "\1\2");
    CORRUPT_EXTRAS("\0\2\1" ID1 "\0\2"); /* seq 0: nothing observed */
    VALID_EXTRAS("\0\2\1" ID1 "\1" NET_EDGE);
    CORRUPT_EXTRAS("\0\2\1" ID1 "\1" NET_OVER);
    CORRUPT_EXTRAS("\0\2\xff\xff\xff\xff\xff\xff\xff\xff\xff\1" ID1 "\1\2"); /* 2^64 - 1 of them */
}

#define BORN_0 "\0\0\0\0\0\0\1\0"                            /* GENERATION_FIRST */
#define MAX_SIGNED "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\1"  /* 2^63 - 1 */
#define OVER_SIGNED "\x80\x80\x80\x80\x80\x80\x80\x80\x80\2" /* 2^63 */
#define MAX_VARINT "\xff\xff\xff\xff\xff\xff\xff\xff\xff\1"  /* 2^64 - 1 */

static void test_generation_is_within_its_range(void **state)
{
    (void)state;
    VALID("\x0a\1n\x08\4" BORN_0);
    VALID("\x0a\1n\x08\4\2\0\0\0\0\0\0\0");
    VALID("\x0a\1n\x08\4\xff\xff\xff\xff\xff\xff\xff\x7f");
    CORRUPT("\x0a\1n\x08\4\0\0\0\0\0\0\0\0");   /* unrecorded: not written */
    CORRUPT("\x0a\1n\x08\4\1\0\0\0\0\0\0\0");   /* discarded */
    CORRUPT("\x0a\1n\x08\4\0\0\0\0\0\0\0\x80"); /* 2^63 */
    CORRUPT("\x0a\1n\x08\4\0\0\0\0\0\0\1");     /* truncated */
    VALID_IMAGES("\1\1\x08\2" BORN_0);
    CORRUPT_IMAGES("\1\1\x08\2\1\0\0\0\0\0\0\0");
}

static void test_value_has_a_recorded_generation_if_set_nx_wrote_it(void **state)
{
    (void)state;
    VALID_EXTRAS("\x28\x08\1\2\4");   /* a SET, in generation 2 */
    CORRUPT_EXTRAS("\x28\x08\1\2\2"); /* discarded */
    CORRUPT_EXTRAS("\x28\x08\1\2\0"); /* unrecorded: not written */
    VALID_EXTRAS("\x28\x08\1\2" MAX_SIGNED);
    CORRUPT_EXTRAS("\x28\x08\1\2" OVER_SIGNED);
    VALID_EXTRAS("\x20\x18\2\4\2");   /* a SET NX at 1 */
    VALID_EXTRAS("\x28\x18\1\2\4\4"); /* after a DEL */
    CORRUPT_EXTRAS("\x20\x18\2\4\0"); /* at 0 */
    CORRUPT_EXTRAS("\x20\x18\2\4\1"); /* at -1 */
    CORRUPT_EXTRAS("\x20\x10\2\2");   /* without a generation */
    CORRUPT_EXTRAS("\0\x18\4\2");     /* without a value */
}

static void test_closed_parts_are_sorted_by_seq(void **state)
{
    (void)state;
    VALID_EXTRAS("\0\x20\1\4\0\2");
    VALID_EXTRAS("\4\x20\1\4\0\2");           /* and an increment after it */
    VALID_EXTRAS("\0\x20\2\0\x0e\2\2\x0e\2"); /* unrecorded and discarded, both of seq 1 */
    CORRUPT_EXTRAS("\0\x20\2\4\1\2\4\2\2");   /* seq 14, then 13 */
    CORRUPT_EXTRAS("\0\x20\1\4\x0f\2");       /* seq 0 */
    CORRUPT_EXTRAS("\0\x20\1\1\0\2");         /* generation -1 */
    CORRUPT_EXTRAS("\0\x20\1" OVER_SIGNED "\0\2");
    CORRUPT_EXTRAS("\0\x20\0");       /* an empty list */
    CORRUPT_EXTRAS("\0\x20\2\4\0\2"); /* one is missing */
    CORRUPT_EXTRAS("\0\x20" MAX_VARINT "\4\0\2");
    VALID_EXTRAS("\0\x20\1\4\0" NET_EDGE);
    CORRUPT_EXTRAS("\0\x20\1\4\0" NET_OVER);
    VALID_IMAGES("\1\1\1\2\0\x20\1\4\0" HALF_EDGE);
    CORRUPT_IMAGES("\1\1\1\2\0\x20\1\4\0" HALF_OVER);
    CORRUPT("\x0a\1n\3\4\0\x20\1\4\0" HALF_OVER "\1\1\0\2"); /* of an entry with before-images */
}

static void test_ttl_has_a_generation_and_a_timestamp(void **state)
{
    (void)state;
    VALID_EXTRAS("\0\x40\4\1\0");
    CORRUPT_EXTRAS("\0\x40\4\0\0"); /* timestamp 0 */
    CORRUPT_EXTRAS("\0\x40\2\1\0"); /* since the discarded generation */
    VALID_EXTRAS("\0\x40\4" MAX_VARINT MAX_VARINT);
    CORRUPT_EXTRAS("\0\x40" MAX_SIGNED MAX_VARINT "\0"); /* the timestamp overflows */
    VALID_EXTRAS("\0\xc0\4\2\0\4\1\5");
    CORRUPT_EXTRAS("\0\xc0\4\2\0\4\0\5");
    CORRUPT_EXTRAS("\0\x80\4\1\5"); /* an ended one alone */
}

/* Three entries whose seqs start from 10 and differ by +1, +2 and `difference`. */
static enum err check_third_seq(enum block_kind kind, char difference)
{
    char bytes[] = "\2\1a\0\2"
                   "\4\1b\0\2"
                   "?\1c\0\2";
    bytes[10] = difference;
    struct block_header header = header_of(kind, 10, 20);
    header.count = 3;
    return check_entries(&header, bytes_of(bytes, sizeof bytes - 1));
}

static void test_delta_seqs_ascend_and_snapshot_seqs_need_not(void **state)
{
    (void)state;
    assert_ok(check_third_seq(BLOCK_DELTA, 2));
    assert_err(check_third_seq(BLOCK_DELTA, 0), ERR_CORRUPT);
    assert_err(check_third_seq(BLOCK_DELTA, 1), ERR_CORRUPT);
    assert_ok(check_third_seq(BLOCK_SNAPSHOT, 1));
    assert_ok(check_third_seq(BLOCK_SNAPSHOT, 3));                /* down to 11 */
    assert_err(check_third_seq(BLOCK_SNAPSHOT, 5), ERR_CORRUPT);  /* down to from */
    assert_err(check_third_seq(BLOCK_SNAPSHOT, 16), ERR_CORRUPT); /* above to */
}

/* A reader may allocate by the header's count, so block_open checks the count against the block's length. */
static void assert_count_is_refused_at_open(uint32_t count)
{
    struct buffer b = { 0 };
    struct block_writer w;
    struct block_reader r;
    const struct block_header header = header_of(BLOCK_DELTA, 10, 20);
    block_begin(&w, &b, &header);
    buffer_bytes(&b, bytes_of("\2\1a\0\2\2\1b\0", 9));
    block_end(&w, 20);
    buffer_patch_u32(&b, BLOCK_HEADER_BYTES - 4, count);
    assert_err(block_open(&r, buffer_view(&b)), ERR_CORRUPT);
    buffer_patch_u32(&b, BLOCK_HEADER_BYTES - 4, count - 1);
    assert_ok(block_open(&r, buffer_view(&b)));
    buffer_release(&b);
}

static void test_header_must_be_valid(void **state)
{
    (void)state;
    const struct bytes entry = bytes_of("\2\1a\0\2", 5);
    struct block_header valid = header_of(BLOCK_DELTA, 10, 20);
    valid.count = 1;
    struct block_header header = valid;
    assert_ok(check_entries(&header, entry));
    header.kind = (enum block_kind)0;
    assert_err(check_entries(&header, entry), ERR_CORRUPT);
    header.kind = (enum block_kind)4;
    assert_err(check_entries(&header, entry), ERR_CORRUPT);
    header = valid;
    header.replica = id_filled(0);
    assert_err(check_entries(&header, entry), ERR_CORRUPT);
    header = valid;
    header.kind = BLOCK_SNAPSHOT; /* a snapshot has no incarnation fields */
    assert_err(check_entries(&header, entry), ERR_CORRUPT);
    header = header_of(BLOCK_SNAPSHOT, 10, 20);
    header.count = 1;
    assert_ok(check_entries(&header, entry));
    for (int field = 0; field < 4; field++) {
        struct block_header corrupt = header;
        uint64_t *fields[] = { &corrupt.incarnation_id, &corrupt.prev_incarnation_id, &corrupt.finalized,
                               &corrupt.voted };
        *fields[field] = 1;
        assert_err(check_entries(&corrupt, entry), ERR_CORRUPT);
    }
    header = valid;
    header.from = 21;
    assert_err(check_entries(&header, entry), ERR_CORRUPT);
    for (uint32_t count = 0; count < 4; count++) {
        header = valid;
        header.count = count;
        assert_err(check_entries(&header, entry), count == 1 ? ERR_OK : ERR_CORRUPT);
    }
    header.count = UINT32_MAX;
    assert_err(check_entries(&header, entry), ERR_CORRUPT);
    assert_count_is_refused_at_open(2);
    header = valid;
    header.to = header.from;
    header.count = 0;
    assert_ok(check_entries(&header, bytes_of(NULL, 0))); /* an empty interval is valid */
}

static void test_seq_reaches_all_64_bits(void **state)
{
    (void)state;
    struct replicas *replicas = new_replicas();
    struct block_header header = header_of(BLOCK_SNAPSHOT, 0, 0);
    struct buffer out = { 0 };
    struct block_writer w;
    block_begin(&w, &out, &header);
    block_put(&w, replicas, bytes_of_text("a"), &(struct entry){ .seq = UINT64_MAX });
    block_put(&w, replicas, bytes_of_text("b"), &(struct entry){ .seq = 1 });
    block_end(&w, UINT64_MAX);
    assert_ok(assert_corrupt_or_canonical(buffer_view(&out)));
    buffer_release(&out);
    replicas_free(replicas);
}

static void test_ids_of_corrupt_entries_are_not_interned(void **state)
{
    (void)state;
    struct block_header header = header_of(BLOCK_DELTA, 10, 20);
    struct buffer out = { 0 };
    struct block_writer w;
    struct replicas *replicas = new_replicas();
    block_begin(&w, &out, &header);
    block_end(&w, 20);
    buffer_patch_u32(&out, out.len - 4, 1);
    buffer_bytes(&out, bytes_of("\x0a\1n\1\4\0\2\2" ID2 "\1\2" ID1 "\1\2", 8 + 36)); /* not in order */
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    assert_ok(block_open(&r, buffer_view(&out)));
    assert_err(block_next(&r, replicas, &name, &entry), ERR_CORRUPT);
    assert_err(block_next(&r, replicas, &name, &entry), ERR_CORRUPT); /* the error is sticky */
    assert_int_equal(replicas_count(replicas), 1);
    buffer_release(&out);
    replicas_free(replicas);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_entry_must_be_within_its_bounds),
        cmocka_unit_test(test_before_images_have_descending_seqs),
        cmocka_unit_test(test_before_image_count_is_limited),
        cmocka_unit_test(test_name_length_is_limited),
        cmocka_unit_test(test_extras_have_no_redundant_fields),
        cmocka_unit_test(test_seqs_of_extras_are_not_above_the_entry),
        cmocka_unit_test(test_timestamps_have_a_time_and_omit_the_own_id),
        cmocka_unit_test(test_lists_are_sorted_by_id),
        cmocka_unit_test(test_generation_is_within_its_range),
        cmocka_unit_test(test_value_has_a_recorded_generation_if_set_nx_wrote_it),
        cmocka_unit_test(test_closed_parts_are_sorted_by_seq),
        cmocka_unit_test(test_ttl_has_a_generation_and_a_timestamp),
        cmocka_unit_test(test_delta_seqs_ascend_and_snapshot_seqs_need_not),
        cmocka_unit_test(test_header_must_be_valid),
        cmocka_unit_test(test_seq_reaches_all_64_bits),
        cmocka_unit_test(test_ids_of_corrupt_entries_are_not_interned),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
