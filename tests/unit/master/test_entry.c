#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/journal/entry.h"
#include "wire/format.h"

static const uint8_t uuid[] = "0123456789abcdef";

static struct fixture {
	struct entry entry;
	uint8_t *bytes;
	size_t len;
	struct entry_reader reader;
	struct journal_record record;
	msgpack_zone zone;
	struct err err;
} f;

static int setup(void **)
{
	f = (struct fixture){ 0 };
	entry_init(&f.entry);
	assert_true(msgpack_zone_init(&f.zone, 1024));
	return 0;
}

static int teardown(void **)
{
	entry_close(&f.entry);
	msgpack_zone_destroy(&f.zone);
	free(f.bytes);
	return 0;
}

static void add_unmount(const char *path)
{
	struct journal_record r = { .type = JOURNAL_unmount };

	r.unmount.path.ptr = path;
	r.unmount.path.len = strlen(path);
	entry_add(&f.entry, &r);
}

static void write_entry(void)
{
	f.len = entry_size(&f.entry);
	f.bytes = mem_alloc(f.len);
	entry_write(&f.entry, uuid, 0x1234, f.bytes);
}

static int open_entry(void)
{
	return entry_open(&f.reader, f.bytes, f.len, &f.err);
}

static int next(void)
{
	return entry_next(&f.reader, &f.record, &f.zone, &f.err);
}

static void the_next_is_unmount(const char *path)
{
	assert_int_equal(next(), 1);
	assert_int_equal(f.record.type, JOURNAL_unmount);
	assert_int_equal(f.record.unmount.path.len, strlen(path));
	assert_memory_equal(f.record.unmount.path.ptr, path, strlen(path));
}

static void records_come_back_in_order(void **)
{
	add_unmount("/a");
	add_unmount("/bcd");
	write_entry();
	assert_int_equal(f.len % 8, 0);
	assert_int_equal(open_entry(), 0);
	assert_memory_equal(f.reader.uuid, uuid, 16);
	assert_int_equal(f.reader.index, 0x1234);
	the_next_is_unmount("/a");
	the_next_is_unmount("/bcd");
	assert_int_equal(next(), 0);
}

static void the_bytes_on_disk_are_these(void **)
{
	static const char golden[] =
		"ACJ1\2\0\0\0\1\0\0\0\x0e\0\0\0"
		"0123456789abcdef"
		"\x34\x12\0\0\0\0\0\0"
		"\x0a\0\0\0\x93\x03\x93\0\0\0\x92\xa1/\xc2\0\0"
		"\x44\x35\x31\xa3\x41\x63\x6a\x45";

	add_unmount("/");
	write_entry();
	assert_int_equal(f.len, sizeof(golden) - 1);
	assert_memory_equal(f.bytes, golden, f.len);
}

/* Its record has no `force` yet. */
static void the_bytes_of_the_release_are_read(void **)
{
	static const char released[] =
		"ACJ1\2\0\0\0\1\0\0\0\x0d\0\0\0"
		"0123456789abcdef"
		"\x34\x12\0\0\0\0\0\0"
		"\x09\0\0\0\x93\x03\x93\0\0\0\x91\xa1/\0\0\0"
		"\xbb\x57\xab\x27\x41\x63\x6a\x45";

	f.len = sizeof(released) - 1;
	f.bytes = mem_copy(released, f.len);
	assert_int_equal(open_entry(), 0);
	the_next_is_unmount("/");
	assert_false(f.record.unmount.force);
}

static void a_newer_version_is_refused(void **)
{
	add_unmount("/a");
	write_entry();
	assert_false(entry_is_too_new(f.bytes, f.len, NULL));
	f.bytes[4] = 77;
	assert_true(entry_is_too_new(f.bytes, f.len, NULL));
	assert_int_equal(open_entry(), -EPROTONOSUPPORT);
	assert_non_null(strstr(f.err.msg, "version 77: a newer release"));
}

/* Release 0.4.0 names the version in its error.  It must still read the entries
 * of earlier steps. */
static void a_step_to_a_new_format_is_the_version(void **)
{
	for (uint32_t format = FORMAT_0_3; format <= FORMAT_NEWEST; format++) {
		const struct journal_record step = format_step_record(
			format_last_step(format), (schema_str){ "test", 4 });

		entry_add(&f.entry, &step);
		add_unmount("/a");
		free(f.bytes);
		write_entry();
		assert_int_equal(f.bytes[4],
				 format < FORMAT_0_5 ? ENTRY_VERSION : format);
		assert_int_equal(open_entry(), 0);
	}
}

static void an_entry_cut_off_is_refused(void **)
{
	size_t whole;

	add_unmount("/a");
	write_entry();
	for (whole = f.len, f.len = 0; f.len < whole; f.len++)
		assert_int_equal(open_entry(), ERR_BAD_MESSAGE);
}

static void every_flipped_bit_is_seen(void **)
{
	size_t i;

	add_unmount("/a");
	add_unmount("/b");
	write_entry();
	for (i = 0; i < 8 * f.len; i++) {
		f.bytes[i / 8] ^= (uint8_t)(1 << i % 8);
		assert_int_equal(
			open_entry(),
			/* Bits 33 and 35 give the versions 0 and 10. */
			i / 32 == 1 && i != 33 && i != 35 ? -EPROTONOSUPPORT
							  : ERR_BAD_MESSAGE);
		f.bytes[i / 8] ^= (uint8_t)(1 << i % 8);
	}
	assert_int_equal(open_entry(), 0);
}

static void an_unknown_record_cannot_be_skipped(void **)
{
	add_unmount("/a");
	assert_int_equal(f.entry.payload.data[5], JOURNAL_unmount);
	f.entry.payload.data[5] = 0x7f;
	write_entry();
	assert_true(entry_is_too_new(f.bytes, f.len, NULL));
	assert_int_equal(open_entry(), 0);
	assert_int_equal(next(), -EPROTONOSUPPORT);
	assert_non_null(strstr(f.err.msg, "a newer release"));
}

static void a_record_longer_than_its_entry_is_refused(void **)
{
	add_unmount("/a");
	f.entry.payload.data[0] = 0x7f;
	write_entry();
	assert_int_equal(open_entry(), 0);
	assert_int_equal(next(), ERR_BAD_MESSAGE);
}

TEST_MAIN(TEST_WITH(records_come_back_in_order),
	  TEST_WITH(the_bytes_on_disk_are_these),
	  TEST_WITH(the_bytes_of_the_release_are_read),
	  TEST_WITH(a_newer_version_is_refused),
	  TEST_WITH(a_step_to_a_new_format_is_the_version),
	  TEST_WITH(an_entry_cut_off_is_refused),
	  TEST_WITH(every_flipped_bit_is_seen),
	  TEST_WITH(an_unknown_record_cannot_be_skipped),
	  TEST_WITH(a_record_longer_than_its_entry_is_refused))
