#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/mountinfo.h"

#define PLAIN "1 1 8:1 / / rw - ext4 /dev/sda1 rw\n"

static struct mountinfo t;

static int setup(void **)
{
	return 0;
}

static int teardown(void **)
{
	mountinfo_close(&t);
	return 0;
}

static void parse(const char *text)
{
	FILE *f = tmpfile();

	fputs(text, f);
	rewind(f);
	mountinfo_close(&t);
	assert_int_equal(mountinfo_read_stream(&t, f), 0);
	fclose(f);
}

static void escapes_are_decoded(void **)
{
	parse("60 22 259:70000 /a\\011b /x\\040-\\040(y)\\012\\134040 "
	      "ro,noexec "
	      "- fuse.acached h:/\\0401\\9\\04 rw,lowerdir=/c\\054d\n");
	assert_int_equal(t.n, 1);
	assert_int_equal(t.at->id, 60);
	assert_int_equal(t.at->parent, 22);
	assert_int_equal(t.at->device, makedev(259, 70000));
	assert_string_equal(t.at->root, "/a\tb");
	assert_string_equal(t.at->point, "/x - (y)\n\\040");
	assert_string_equal(t.at->type, "fuse.acached");
	assert_string_equal(t.at->source, "h:/ 1\\9\\04");
	assert_string_equal(t.at->fs_options, "rw,lowerdir=/c,d");
	assert_true(t.at->read_only && !t.at->fs_read_only);
	assert_true(mountinfo_has_option(t.at->options, "noexec"));
	assert_false(mountinfo_has_option(t.at->options, "exec"));
}

static void tags_and_the_source_are_optional(void **)
{
	parse("2 1 0:2 / /a rw master:1 shared:2 unbindable - tmpfs - ro\n"
	      "3 2 0:3 / /a rw master:1 - tmpfs shared:1 rw\n"
	      "4 1 0:4 / /b rw - tmpfs  ro,size=1k\n");
	assert_int_equal(t.n, 3);
	assert_true(t.at[0].shared && t.at[0].fs_read_only);
	assert_string_equal(t.at[0].source, "-");
	assert_false(t.at[1].shared);
	assert_string_equal(t.at[2].source, "");
	assert_string_equal(t.at[2].fs_options, "ro,size=1k");
	assert_ptr_equal(mountinfo_top(&t, "/a"), &t.at[1]);
	assert_null(mountinfo_top(&t, "/"));
	assert_ptr_equal(mountinfo_find(&t, 4), &t.at[2]);
	assert_null(mountinfo_find(&t, 1));
}

static void a_line_may_be_very_long(void **)
{
	char *text = mem_printf(
		"2 1 0:2 / /o rw - overlay o rw,lowerdir=/%0*d\n" PLAIN,
		1 << 20, 0);

	parse(text);
	free(text);
	assert_int_equal(t.n, 2);
	assert_true(strlen(t.at[0].fs_options) > 1 << 20);
	assert_string_equal(t.at[1].type, "ext4");
}

static void incomplete_lines_are_skipped(void **)
{
	for (int len = 0; len <= (int)(strlen(PLAIN) - strlen("rw\n")); len++) {
		char *text = mem_printf("%.*s\n" PLAIN "%.*s", len, PLAIN,
					len + 2, PLAIN);

		parse(text);
		free(text);
		assert_int_equal(t.n, 1);
	}
	parse("");
	assert_int_equal(t.n, 0);
}

static void a_descriptor_leads_to_its_mount(void **)
{
	const int fd = open("/proc/self/stat", O_PATH);
	const struct mountinfo_entry *m;

	assert_int_equal(mountinfo_read(&t, "/proc/0/mountinfo"), -ENOENT);
	mountinfo_each (e, &t)
		fail();
	assert_int_equal(mountinfo_read(&t, MOUNTINFO_OWN), 0);
	m = mountinfo_find(&t, (uint64_t)mountinfo_id_of_fd(fd));
	assert_non_null(m);
	assert_string_equal(m->type, "proc");
	close(fd);
	assert_int_equal(mountinfo_id_of_fd(-1), -EIO);
}

TEST_MAIN(TEST_WITH(escapes_are_decoded),
	  TEST_WITH(tags_and_the_source_are_optional),
	  TEST_WITH(a_line_may_be_very_long),
	  TEST_WITH(incomplete_lines_are_skipped),
	  TEST_WITH(a_descriptor_leads_to_its_mount))
