/* Implements open_logs.h with the ioctls of wire/open_writes.h. */
#include "cli/open_logs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/deferred_wait.h"
#include "cli/mountpoint_probe.h"
#include "cli/text.h"
#include "wire/open_writes.h"

#define POLL_US 10000
/* A commit waits for a gap between two writes, and may fail.  After this time,
 * a log whose commit is not in flight counts as any other open file. */
#define COMMIT_START_MS 20000

struct open_file {
	struct open_write first, now;
	char *path;
};

/* The search of one mountpoint. */
struct point_search {
	struct cli *cli;
	struct open_logs *logs;
	const char *point;
	int fd;
	struct open_file *files;
	size_t n;
};

static int search_fail(const struct point_search *s)
{
	return err_set(&s->cli->err, -errno,
		       "%s: cannot ask for its open files: %m", s->point);
}

static void search_clear(struct point_search *s)
{
	while (s->n)
		free(s->files[--s->n].path);
}

/* ---- finding the files ---- */

static int file_on_path(void *arg, const void *reply)
{
	const schema_bytes_array *paths =
		&((const struct paths_reply *)reply)->paths;

	if (paths->n && paths->at[0].len)
		*(char **)arg = mem_strn(paths->at[0].ptr, paths->at[0].len);
	return 0;
}

static int file_on_latest(void *arg, const void *reply)
{
	*(uint64_t *)arg = ((const struct plan_write_reply *)reply)->attr.id;
	return 0;
}

/* Only the latest version has a path.  *path stays NULL if the file was
 * removed, or if this user may not see it. */
static int file_find_path(struct cli *cli, const struct open_write *w,
			  char **path)
{
	uint64_t latest = w->version, id;
	int rv;

	do {
		id = latest;
		rv = cli_call(cli, client_paths(&id, 1), file_on_path, path);
		if (rv || *path)
			return rv;
		rv = cli_call(cli, client_plan_write(w->ino), file_on_latest,
			      &latest);
	} while (!rv && latest != id);
	return rv == -ESTALE || rv == -ENOENT || rv == -EACCES ? 0 : rv;
}

static int search_add(struct point_search *s, const struct open_write *w)
{
	char *path = NULL;
	int rv = 0;

	if (w->ino == s->logs->ino) /* It may have other names too. */
		path = mem_str(s->logs->path);
	else if (w->state != OPEN_WRITE_COMMITTED || w->is_mappable)
		rv = file_find_path(s->cli, w, &path);
	if (!path || !deferred_wait_covers(s->logs->path, path, strlen(path))) {
		free(path);
		return rv;
	}
	s->files = mem_resize(s->files, s->n + 1, sizeof(*s->files));
	s->files[s->n++] = (struct open_file){ *w, *w, path };
	return 0;
}

static int search_list(struct point_search *s)
{
	struct open_writes page = { 0 };
	int rv = 0;

	search_clear(s);
	do {
		if (ioctl(s->fd, OPEN_WRITES_IOCTL, &page))
			return search_fail(s);
		for (size_t i = 0; i < page.n && !rv; i++) {
			page.after = page.files[i].node;
			rv = search_add(s, &page.files[i]);
		}
	} while (!rv && page.n == OPEN_WRITES_MAX);
	return rv;
}

/* The mountpoint learns of writes to a mapping only when they are flushed. */
static int search_list_flushed(struct point_search *s)
{
	const int rv = search_list(s);

	for (size_t i = 0; i < s->n && !rv; i++)
		if (s->files[i].first.is_mappable) {
			syncfs(s->fd); /* The writer gets any error. */
			return search_list(s);
		}
	return rv;
}

/* ---- committing the logs ---- */

/* Whether write-back can store all that the file had when it was found. */
static bool file_is_committed(const struct open_file *f)
{
	return f->now.state == OPEN_WRITE_COMMITTED ||
	       (f->first.state == OPEN_WRITE_LOG &&
		f->now.committed_edit >= f->first.last_edit);
}

/* Returns the number of files to wait for, or -errno. */
static int search_poll(struct point_search *s, bool is_late)
{
	int waiting = 0;

	for (struct open_file *f = s->files; f < s->files + s->n; f++) {
		if (file_is_committed(f))
			continue;
		if (ioctl(s->fd, OPEN_WRITE_COMMIT_IOCTL, &f->now)) {
			if (errno != ENOENT)
				return search_fail(s);
			f->now.state = OPEN_WRITE_COMMITTED; /* by its close */
		}
		waiting += !file_is_committed(f) &&
			   f->now.state == OPEN_WRITE_LOG &&
			   (!is_late || f->now.is_committing);
	}
	return waiting;
}

static int search_commit(struct point_search *s)
{
	const uint64_t start_ms = loop_clock_us(s->cli->loop) / 1000;
	uint64_t now_ms = start_ms;
	int rv;

	while ((rv = search_poll(s, now_ms - start_ms > COMMIT_START_MS)) > 0) {
		if (s->logs->end_ms && now_ms >= s->logs->end_ms)
			return err_set(&s->cli->err, -ETIMEDOUT,
				       "%s: timed out while %s was committing "
				       "open files",
				       s->logs->path, s->point);
		usleep(POLL_US);
		now_ms = loop_clock_us(s->cli->loop) / 1000;
	}
	return rv;
}

static void search_report(const struct point_search *s)
{
	for (const struct open_file *f = s->files; f < s->files + s->n; f++) {
		if (file_is_committed(f))
			continue;
		cli_warn(s->cli,
			 "%s is not persisted: it is open for writing on %s; "
			 "close or sync it first",
			 TEXT_PATH(f->path), TEXT_PATH(s->point));
		s->logs->n_held++;
	}
}

/* Unlike statfs(2), this does not make the mountpoint call the leader. */
static int open_logs_probe(const char *point)
{
	const int fd = open(point, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct open_write none = { 0 };

	return fd < 0 || ioctl(fd, OPEN_WRITE_COMMIT_IOCTL, &none) ? errno : 0;
}

/* A mountpoint that is dead, or that this user cannot enter, is skipped. */
static int open_logs_commit_at(struct cli *cli, struct open_logs *logs,
			       const char *point)
{
	struct point_search s = { .cli = cli, .logs = logs, .point = point };
	int rv;

	if (mountpoint_probe_with(point, open_logs_probe) == -ETIMEDOUT) {
		cli_warn(cli,
			 "%s does not respond: files that are open there may "
			 "not be persisted",
			 TEXT_PATH(point));
		logs->n_held++;
		return 0;
	}
	s.fd = open(point, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (s.fd < 0)
		return 0;
	rv = search_list_flushed(&s);
	if (!rv)
		rv = search_commit(&s);
	if (!rv)
		search_report(&s);
	search_clear(&s);
	free(s.files);
	close(s.fd);
	return rv;
}

int open_logs_commit(struct cli *cli, struct open_logs *s)
{
	const struct mountpoint *m;
	size_t at = 0;
	int rv = 0;

	while (!rv && (m = deferred_wait_next_point(cli, s->path, &at)))
		rv = open_logs_commit_at(cli, s, m->point);
	return rv;
}
