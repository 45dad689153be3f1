/*
 * Implements via_mountpoint.h: walks a directory tree on a mountpoint with
 * fts(3), and queries how much of each file is cached with FILE_CACHED_IOCTL.
 */

#include "cli/fs/via_mountpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/text.h"
#include "launch/find.h"
#include "runtime/system/mountpoint.h"
#include "wire/file_cached.h"

/* A load keeps up to AHEAD files open, and starts read-ahead of the first
 * AHEAD_BYTES of each before it reads them in order. */
#define AHEAD       64
#define AHEAD_BYTES (4 << 20)
#define READ_BYTES  (1 << 20)

/* Returns whether this user lacks access to the cluster with these masters. */
static bool is_inaccessible(struct cli *cli, const char *masters)
{
	const char *end = strchrnul(masters, ',');
	char *sock;
	bool closed;

	if (strncmp(masters, "unix:", 5) != 0) {
		const struct find_hints hints = {
			.masters = masters,
			.config_file = cli->config_file,
			.secrets.token_file = cli->token_file,
		};
		struct found_cluster found;
		struct login *login;
		struct err err;

		closed = find_login(&hints, &found, &login, &err) != 0;
		login_free(login);
		found_cluster_close(&found);
		return closed;
	}
	sock = mem_strn(masters + 5, (size_t)(end - masters - 5));
	closed = access(sock, R_OK | W_OK) < 0 && errno == EACCES;
	free(sock);
	return closed;
}

bool via_mountpoint_needed(struct cli *cli, const char *arg)
{
	const struct mountpoint *m;
	char *path;

	if (geteuid() == 0 || cli->master || cli->state_dir)
		return false;
	path = realpath(arg, NULL);
	if (!path)
		return false;
	if (!cli->mountpoints)
		cli->mountpoints = mountpoints_read(NULL);
	m = mountpoints_find(cli->mountpoints, path);
	free(path);
	return m && is_inaccessible(cli, m->masters);
}

/* A walk over the files below a path.  `visit` takes ownership of `fd`. */
struct file_walk {
	struct cli *cli;
	int (*visit)(struct file_walk *w, const char *path, int fd,
		     uint64_t size);
	uint64_t files, bytes, cached, failed;
	struct queued_file {
		int fd;
		uint64_t size;
		char *path;
	} ahead[AHEAD];
	unsigned first, n; /* in `ahead`, a ring */
};

static void skip_file(struct file_walk *w, const char *path, int code)
{
	w->failed++;
	fprintf(w->cli->errors, "acached fs %s: %s: %s\n",
		w->cli->command->name, TEXT_PATH(path), strerror(code));
}

/* Follows a symbolic link only if it was `named` on the command line. */
static void visit_file(struct file_walk *w, const char *path, uint64_t size,
		       bool named)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC | FILE_OPEN_UNCHECKED |
					  (named ? 0 : O_NOFOLLOW));
	const int rv = fd < 0 ? -errno : w->visit(w, path, fd, size);

	if (rv)
		skip_file(w, path, -rv);
}

static int walk(struct file_walk *w, const char *path)
{
	char *const paths[] = { (char *)(uintptr_t)path, NULL };
	FTS *tree = fts_open(
		paths, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR | FTS_XDEV,
		NULL);
	FTSENT *e;

	if (!tree)
		return -errno;
	while ((e = fts_read(tree))) {
		if (e->fts_info == FTS_F)
			visit_file(w, e->fts_path,
				   (uint64_t)e->fts_statp->st_size,
				   e->fts_level == FTS_ROOTLEVEL);
		else if (e->fts_info == FTS_DNR || e->fts_info == FTS_ERR ||
			 e->fts_info == FTS_NS)
			skip_file(w, e->fts_path, e->fts_errno);
	}
	fts_close(tree);
	return 0;
}

static int status_of(const struct file_walk *w)
{
	return !w->failed ? CLI_DONE : w->files ? CLI_PARTLY : CLI_FAILED;
}

static int count_cached(struct file_walk *w, const char *, int fd,
			uint64_t size)
{
	struct file_cached c = { 0 };
	const int rv = ioctl(fd, FILE_CACHED_IOCTL, &c) < 0 ? -errno : 0;

	close(fd);
	if (rv)
		return rv;
	w->files++;
	w->bytes += size;
	w->cached += c.present < size ? c.present : size;
	return 0;
}

int via_mountpoint_du(struct cli *cli, int argc, char **argv)
{
	int i, rv, worst = CLI_DONE;
	char bytes[32], cached[64];
	struct file_walk w;

	for (i = 0; i < argc; i++) {
		w = (struct file_walk){ .cli = cli, .visit = count_cached };
		rv = walk(&w, argv[i]);
		if (rv)
			return cli_fail(cli, "%s: %s", argv[i], err_text(rv));
		if (status_of(&w))
			worst = status_of(&w);
		if (cli->json) {
			cli_print_item(
				cli,
				json_pack("{s:o, s:I, s:I, s:I}", "path",
					  text_json(argv[i], strlen(argv[i])),
					  "files", (json_int_t)w.files, "bytes",
					  (json_int_t)w.bytes, "cached",
					  (json_int_t)w.cached));
			continue;
		}
		cli_size(cli, bytes, w.bytes);
		cli_size(cli, cached, w.cached);
		if (i == 0)
			fprintf(cli->out, "%-13s %-16s Path\n", "File Size",
				"In acached");
		snprintf(cached + strlen(cached),
			 sizeof(cached) - strlen(cached), " (%llu%%)",
			 (unsigned long long)(w.bytes ? w.cached * 100 / w.bytes
						      : 0));
		fprintf(cli->out, "%-13s %-16s %s\n", bytes, cached,
			TEXT_PATH(argv[i]));
	}
	return cli_end_items(cli, worst);
}

/* Reads the oldest file in the ring to its end, and closes it. */
static void read_first(struct file_walk *w)
{
	struct queued_file *a = &w->ahead[w->first];
	static char buf[READ_BYTES];
	ssize_t n;

	while ((n = read(a->fd, buf, sizeof(buf))) > 0)
		;
	if (n < 0) {
		skip_file(w, a->path, errno);
	} else {
		w->files++;
		w->bytes += a->size;
	}
	close(a->fd);
	free(a->path);
	w->first = (w->first + 1) % AHEAD;
	w->n--;
}

/* Queues a file unless it is fully cached, and starts read-ahead so that the
 * kernel fetches many files in parallel.  The file's pages are dropped first:
 * reads from the page cache would not reach the workers, which may have evicted
 * the data. */
static int load_file(struct file_walk *w, const char *path, int fd,
		     uint64_t size)
{
	struct file_cached c = { 0 };

	if (ioctl(fd, FILE_CACHED_IOCTL, &c) == 0 && c.present >= size) {
		close(fd);
		w->files++;
		w->bytes += size;
		return 0;
	}
	if (w->n == AHEAD)
		read_first(w);
	posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	posix_fadvise(fd, 0, AHEAD_BYTES, POSIX_FADV_WILLNEED);
	w->ahead[(w->first + w->n++) % AHEAD] =
		(struct queued_file){ fd, size, mem_str(path) };
	return 0;
}

int via_mountpoint_load(struct cli *cli, const char *path)
{
	struct file_walk w = { .cli = cli, .visit = load_file };
	const int rv = walk(&w, path);
	char bytes[32];

	while (w.n)
		read_first(&w);
	if (rv)
		return cli_fail(cli, "%s: %s", path, err_text(rv));
	text_size(bytes, sizeof(bytes), w.bytes);
	if (cli->json)
		cli_print_json(cli, json_pack("{s:o, s:I, s:I, s:I}", "path",
					      text_json(path, strlen(path)),
					      "files", (json_int_t)w.files,
					      "bytes", (json_int_t)w.bytes,
					      "failed", (json_int_t)w.failed));
	else
		fprintf(cli->out,
			"%s: %llu files, %s, read by the mountpoint\n",
			TEXT_PATH(path), (unsigned long long)w.files, bytes);
	return status_of(&w);
}

/* Does not report the last open, which would be this command's own. */
int via_mountpoint_explain(struct cli *cli, const char *path)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC | FILE_OPEN_UNCHECKED);
	struct file_cached c = { 0 };
	struct stat st;
	int rv = 0;

	if (fd < 0 || fstat(fd, &st) < 0 ||
	    ioctl(fd, FILE_CACHED_IOCTL, &c) < 0)
		rv = errno;
	if (fd >= 0)
		close(fd);
	if (rv)
		return cli_fail(cli, "%s: %s", path,
				rv == ENOTTY ? "not a file" : strerror(rv));
	if (c.present >= (uint64_t)st.st_size)
		c.why[0] = '\0'; /* other workers hold the rest */
	if (cli->json)
		return cli_print_json(
			cli, json_pack("{s:o, s:I, s:I, s:s}", "path",
				       text_json(path, strlen(path)), "length",
				       (json_int_t)st.st_size, "present",
				       (json_int_t)c.present, "why", c.why));
	fprintf(cli->out, "%s\n%llu of %llu bytes cached\n", TEXT_PATH(path),
		(unsigned long long)c.present, (unsigned long long)st.st_size);
	if (c.why[0])
		fprintf(cli->out, "  not cached whole: %s\n", TEXT_PATH(c.why));
	return CLI_DONE;
}
