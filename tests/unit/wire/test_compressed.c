/* Tests the LZ4 compression of message bodies, including malformed input. */

#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "wire/compressed.h"
#include "wire/messages.h"

#define LEN 100000

static struct fixture {
	msgpack_zone zone;
	uint8_t body[FRAME_HEADER_MAX], out[FRAME_HEADER_MAX];
} f;

static int setup(void **)
{
	size_t i;

	for (i = 0; i < sizeof(f.body); i++)
		f.body[i] = (uint8_t)(i / 50 * 7);
	assert_true(msgpack_zone_init(&f.zone, 256));
	return 0;
}

static int teardown(void **)
{
	msgpack_zone_destroy(&f.zone);
	return 0;
}

static int get(const void *bytes, size_t len, struct envelope *e)
{
	*e = (struct envelope){ .body = bytes, .body_len = len };
	return compressed_get(e, &f.zone);
}

static void a_body_comes_back_as_it_was(void **)
{
	static const size_t lengths[] = { 200, LEN, FRAME_HEADER_MAX };
	struct envelope e;
	size_t i, n;

	for (i = 0; i < ARRAY_SIZE(lengths); i++) {
		n = compressed_put(f.body, lengths[i], f.out);
		assert_in_range(n, 1, lengths[i] / 2);
		assert_int_equal(frame_check(f.out, n), 0);
		assert_int_equal(get(f.out, n, &e), 0);
		assert_int_equal(e.body_len, lengths[i]);
		assert_memory_equal(e.body, f.body, lengths[i]);
	}
}

/* These exact bytes are part of the protocol. */
static void the_wire_format_is_stable(void **)
{
	static const char bytes[] = "\xc6\0\0\0\x09\0\0\0\x04\x40\x93\7\xc2";
	struct envelope e;

	/* Four literals, the last of which is the string's NUL. */
	assert_int_equal(get(bytes, sizeof(bytes), &e), 0);
	assert_int_equal(e.body_len, 4);
	assert_memory_equal(e.body, "\x93\7\xc2", 4);
}

static void incompressible_bodies_are_not_compressed(void **)
{
	size_t i;

	srandom(1);
	for (i = 0; i < LEN; i++)
		f.body[i] = (uint8_t)random();
	assert_int_equal(compressed_put(f.body, LEN, f.out), 0);
	memset(f.body, 0, LEN / 16);
	assert_int_equal(compressed_put(f.body, LEN, f.out), 0);
	memset(f.body, 0, LEN / 4);
	assert_in_range(compressed_put(f.body, LEN, f.out), 1, LEN * 7 / 8);
	assert_int_equal(compressed_put(f.body, 1, f.out), 0);
	assert_int_equal(compressed_put(f.body, 0, f.out), 0);
}

static void an_impossible_length_is_refused(void **)
{
	const size_t n = compressed_put(f.body, LEN, f.out);
	struct envelope e;

	static const uint32_t lengths[] = { 0, LEN - 1, LEN + 1,
					    FRAME_HEADER_MAX + 1, UINT32_MAX };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(lengths); i++) {
		frame_put_lengths(f.out + 1, n - 5, lengths[i]);
		assert_int_equal(get(f.out, n, &e), ERR_BAD_MESSAGE);
	}
	frame_put_lengths(f.out + 1, n - 5, LEN);
	assert_int_equal(get(f.out, n, &e), 0);
	assert_int_equal(get(f.out, n - 1, &e), ERR_BAD_MESSAGE);
	frame_put_lengths(f.out + 1, n - 4, LEN);
	assert_int_equal(get(f.out, n, &e), ERR_BAD_MESSAGE);
}

/* Five bytes cannot expand to 1 MiB, and must not allocate that much. */
static void a_block_too_small_for_its_length_reserves_nothing(void **)
{
	static const char bytes[] = "\xc6\0\0\0\x09\0\x10\0\0\x1f\0\1\0\xff";
	const msgpack_zone before = f.zone;
	struct envelope e;

	assert_int_equal(get(bytes, sizeof(bytes) - 1, &e), ERR_BAD_MESSAGE);
	assert_memory_equal(&before, &f.zone, sizeof(before));
}

static void a_malformed_binary_is_refused(void **)
{
	struct envelope e;

	assert_int_equal(get("", 0, &e), ERR_BAD_MESSAGE);
	assert_int_equal(get("\x90", 1, &e), ERR_BAD_MESSAGE);
	assert_int_equal(get("\xc6\0\0\0\4\0\0\0\0", 9, &e), ERR_BAD_MESSAGE);
	assert_int_equal(
		get("\xdb\0\0\0\x09\0\0\0\x04\x40\x93\7\xc2\0", 14, &e),
		ERR_BAD_MESSAGE);
}

/* ---- a realistic listing ---- */

#define ENTRIES 1000
#define ROUNDS  200

static struct name {
	char name[32], etag[40];
	uint32_t holder;
} names[ENTRIES];

static struct dirent entries[ENTRIES];

static uint64_t any(uint64_t below)
{
	return ((uint64_t)random() << 31 | (uint64_t)random()) % below;
}

/* ImageNet-style names, each with an S3 ETag and one worker that caches it. */
static void make_listing(void)
{
	struct name *n;
	size_t i;

	srandom(1);
	for (i = 0; i < ENTRIES; i++) {
		n = &names[i];
		snprintf(n->name, sizeof(n->name), "n01440764_%u.JPEG",
			 (unsigned)any(20000));
		snprintf(n->etag, sizeof(n->etag), "\"%08x%08x%08x%08x\"",
			 (unsigned)any(UINT32_MAX), (unsigned)any(UINT32_MAX),
			 (unsigned)any(UINT32_MAX), (unsigned)any(UINT32_MAX));
		n->holder = 1 + (uint32_t)any(4);
		entries[i].name = (schema_bytes){ n->name, strlen(n->name) };
		entries[i].attr.id = (UINT64_C(1) << 32) + 1000 + i;
		entries[i].attr.length = 50000 + any(200000);
		entries[i].attr.mode = 0100644;
		entries[i].attr.mtime_ns =
			(1700000000 + any(1000)) * 1000000000;
		entries[i].attr.version =
			(schema_bytes){ n->etag, strlen(n->etag) };
		entries[i].holders = (schema_u32_array){ &n->holder, 1 };
	}
}

static double us_a_round(clock_t since)
{
	return (double)(clock() - since) * 1e6 / CLOCKS_PER_SEC / ROUNDS;
}

/* Prints the server's and the client's CPU time, in microseconds. */
static void a_listing_shrinks_to_two_thirds(void **)
{
	const struct list_reply reply = { .entries = { entries, ENTRIES } };
	double encode, compress, decompress, decode;
	struct list_reply got;
	msgpack_packer packer;
	msgpack_sbuffer buf;
	struct envelope e;
	size_t n = 0;
	clock_t t;
	int i;

	make_listing();
	msgpack_sbuffer_init(&buf);
	msgpack_packer_init(&packer, &buf, msgpack_sbuffer_write);
	for (t = clock(), i = 0; i < ROUNDS; i++) {
		msgpack_sbuffer_clear(&buf);
		list_reply_encode(&reply, &packer);
	}
	encode = us_a_round(t);
	for (t = clock(), i = 0; i < ROUNDS; i++)
		n = compressed_put(buf.data, buf.size, f.out);
	compress = us_a_round(t);
	for (t = clock(), i = 0; i < ROUNDS; i++) {
		msgpack_zone_clear(&f.zone);
		assert_int_equal(get(f.out, n, &e), 0);
	}
	decompress = us_a_round(t);
	assert_int_equal(e.body_len, buf.size);
	assert_memory_equal(e.body, buf.data, buf.size);
	for (t = clock(), i = 0; i < ROUNDS; i++) {
		msgpack_zone_clear(&f.zone);
		assert_int_equal(list_reply_decode(&got, buf.data, buf.size,
						   &f.zone, NULL),
				 0);
	}
	decode = us_a_round(t);
	printf("%d entries: %zu bytes, compressed %zu; us: encode %.0f, "
	       "compress %.0f, decompress %.0f, decode %.0f\n",
	       ENTRIES, buf.size, n, encode, compress, decompress, decode);
	assert_in_range(n, 1, buf.size * 7 / 10);
	msgpack_sbuffer_destroy(&buf);
}

TEST_MAIN(TEST_WITH(a_body_comes_back_as_it_was),
	  TEST_WITH(the_wire_format_is_stable),
	  TEST_WITH(incompressible_bodies_are_not_compressed),
	  TEST_WITH(an_impossible_length_is_refused),
	  TEST_WITH(a_block_too_small_for_its_length_reserves_nothing),
	  TEST_WITH(a_malformed_binary_is_refused),
	  TEST_WITH(a_listing_shrinks_to_two_thirds))
