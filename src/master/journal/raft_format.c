/* Checks the format of libraft's files, and the one that the library writes. */

#include "master/journal/raft_format.h"

#include <dirent.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <raft.h>
#include <raft/uv.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "master/journal/newer_state.h"
#include "master/journal/raft_files.h"
#include "runtime/system/io.h"

#define LOG_MODULE "raft"
#include "runtime/report/log.h"

#define PLAUSIBLE_FORMAT_MAX 255 /* A larger number is damage. */

/* Returns 0 if the file has no format number, like an unused segment. */
static uint64_t raft_format_of(int dir, const char *name)
{
	static const char *const patterns[] = { "metadata[12]", "open-*",
						"[0-9]*-[0-9]*",
						"snapshot-*.meta" };
	uint64_t format;
	int fd = -1;

	for (size_t i = 0; i < ARRAY_SIZE(patterns) && fd < 0; i++)
		if (fnmatch(patterns[i], name, 0) == 0)
			fd = openat(dir, name, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return 0;
	if (io_read_at(fd, &format, sizeof(format), 0) != sizeof(format))
		format = 0;
	close(fd);
	return le64toh(format);
}

int raft_format_check_files(const char *dir, struct err *err)
{
	DIR *d = opendir(dir);
	const struct dirent *e;
	int rv = 0;

	if (!d)
		return 0;
	while (!rv && (e = readdir(d))) {
		const uint64_t format = raft_format_of(dirfd(d), e->d_name);

		if (format <= RAFT_FILES_FORMAT ||
		    format > PLAUSIBLE_FORMAT_MAX)
			continue;
		rv = err_set(err, -EPROTONOSUPPORT,
			     "%s/%s: unknown libraft format %" PRIu64
			     " (this release knows format %d): use the acached "
			     "and libraft that wrote the file; if neither has "
			     "changed, the file is damaged",
			     dir, e->d_name, format, RAFT_FILES_FORMAT);
	}
	closedir(d);
	return rv ? rv : newer_state_check_log(dir, err);
}

/* ---- the library ---- */

static void raft_format_on_closed(struct raft_io *)
{
}

static bool raft_format_bootstrap(struct raft_io *io, uv_loop_t *loop)
{
	static const char address[] = "unused";
	struct raft_configuration conf;
	bool written;

	if (io->init(io, 1, address))
		return false;
	raft_configuration_init(&conf);
	written = !raft_configuration_add(&conf, 1, address, RAFT_VOTER) &&
		  !io->bootstrap(io, &conf);
	raft_configuration_close(&conf);
	io->close(io, raft_format_on_closed);
	uv_run(loop, UV_RUN_DEFAULT);
	return written;
}

/* The transport is never started, so it opens no socket. */
static bool raft_format_write_sample(const char *dir)
{
	struct raft_uv_transport transport = { .version = 1 };
	struct raft_io io = { 0 };
	bool written = false;
	uv_loop_t loop;

	if (uv_loop_init(&loop))
		return false;
	if (!raft_uv_tcp_init(&transport, &loop)) {
		if (!raft_uv_init(&io, &loop, dir, &transport)) {
			written = raft_format_bootstrap(&io, &loop);
			raft_uv_close(&io);
		}
		raft_uv_tcp_close(&transport);
	}
	uv_loop_close(&loop);
	return written;
}

static void raft_format_remove_sample(const char *dir)
{
	DIR *d = opendir(dir);
	const struct dirent *e;

	while (d && (e = readdir(d)))
		unlinkat(dirfd(d), e->d_name, 0);
	if (d)
		closedir(d);
	rmdir(dir);
}

static int raft_format_check_sample(const char *dir, struct err *err)
{
	bool has_log = false;
	const int rv = raft_files_check(dir, &has_log, err);

	if (rv != -EBADMSG && (rv || has_log))
		return rv;
	return err_set(err, -EPROTONOSUPPORT,
		       "the installed libraft writes its files in an unknown "
		       "format: install libraft 0.22.1, or a release of "
		       "acached that supports this libraft");
}

int raft_format_check_library(const char *scratch, struct err *err)
{
	char *dir = mem_printf("%s/acached-raft-XXXXXX", scratch);
	const bool created = mkdtemp(dir) != NULL;
	int rv = 0;

	if (created && raft_format_write_sample(dir))
		rv = raft_format_check_sample(dir, err);
	else
		log_info("the format that libraft writes was not checked",
			 "reason=\"cannot write to %s\"", scratch);
	if (created)
		raft_format_remove_sample(dir);
	free(dir);
	return rv;
}
