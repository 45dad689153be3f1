/* Tests the check of the format that the loaded libraft writes. */

#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <raft.h>
#include <raft/uv.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/tempdir.h"
#include "master/journal/raft_format.h"

#define SEGMENT "0000000000000001-0000000000000001"

typeof(raft_uv_init) __real_raft_uv_init, __wrap_raft_uv_init;

/* Makes the real library look like another one, by changing a file of it. */
static struct {
	const char *dir, *file;
	off_t offset; /* of a byte that becomes 2; -1 renames the file */
	int (*bootstrap)(struct raft_io *io,
			 const struct raft_configuration *conf);
	bool has_written;
} library;

static int changed_bootstrap(struct raft_io *io,
			     const struct raft_configuration *conf)
{
	const int dir = open(library.dir, O_RDONLY | O_CLOEXEC);

	assert_int_equal(library.bootstrap(io, conf), 0);
	library.has_written = true;
	if (library.file && library.offset < 0) {
		assert_int_equal(renameat(dir, library.file, dir, "other"), 0);
	} else if (library.file) {
		const int fd = openat(dir, library.file, O_WRONLY | O_CLOEXEC);

		assert_int_equal(pwrite(fd, "\2", 1, library.offset), 1);
		close(fd);
	}
	close(dir);
	return 0;
}

int __wrap_raft_uv_init(struct raft_io *io, struct uv_loop_s *loop,
			const char *dir, struct raft_uv_transport *transport)
{
	const int rv = __real_raft_uv_init(io, loop, dir, transport);

	library.dir = dir;
	library.bootstrap = io->bootstrap;
	io->bootstrap = changed_bootstrap;
	return rv;
}

static int check_with(const char *file, off_t offset)
{
	char *scratch = tempdir_make();
	struct err err;
	int rv;

	library.file = file;
	library.offset = offset;
	library.has_written = false;
	rv = raft_format_check_library(scratch, &err);
	assert_true(library.has_written);
	assert_true(!rv || strstr(err.msg, "install libraft 0.22.1"));
	assert_int_equal(rmdir(scratch), 0); /* Nothing is left behind. */
	free(scratch);
	return rv;
}

static void the_installed_library_is_accepted(void **)
{
	assert_int_equal(check_with(NULL, 0), 0);
}

static void a_library_with_other_files_is_refused(void **)
{
	assert_int_equal(check_with("metadata1", 0), -EPROTONOSUPPORT);
	assert_int_equal(check_with(SEGMENT, 0), -EPROTONOSUPPORT);
	assert_int_equal(check_with(SEGMENT, 16), -EPROTONOSUPPORT);
	assert_int_equal(check_with(SEGMENT, -1), -EPROTONOSUPPORT);
}

static void missing_scratch_space_stops_no_master(void **)
{
	struct err err;

	assert_int_equal(raft_format_check_library("/dev/null", &err), 0);
}

TEST_MAIN(TEST(the_installed_library_is_accepted),
	  TEST(a_library_with_other_files_is_refused),
	  TEST(missing_scratch_space_stops_no_master))
