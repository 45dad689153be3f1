/* Implements deferred_wait.h by polling DEFERRED_STATUS_IOCTL. */
#include "cli/deferred_wait.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/mountpoint_probe.h"
#include "cli/text.h"
#include "wire/deferred_status.h"

#define POLL_US         5000
#define LEADER_CHECK_MS 1000

struct deferred_wait {
	struct cli *cli;
	const char *path;
	uint64_t end_ms;
	unsigned failed;
	const struct mountpoint *at;
	struct deferred_status status;
};

bool deferred_wait_covers(const char *dir, const char *path, size_t len)
{
	const size_t n = strlen(dir);

	return len >= n && memcmp(path, dir, n) == 0 &&
	       (n == 1 || len == n || path[n] == '/');
}

/* Mountpoints of other clusters are not touched, since they may hang. */
static bool deferred_wait_concerns(const struct cli *cli, const char *path,
				   const struct mountpoint *m)
{
	return !m->read_only &&
	       (m == cli->first_point || m == cli->second_point ||
		strcmp(m->masters, cli->cluster) == 0) &&
	       (mountpoint_shows(m, path) ||
		deferred_wait_covers(path, m->path, strlen(m->path)));
}

/* Whether an earlier entry of the table is another mount of the same one. */
static bool deferred_wait_has_seen(const struct cli *cli, const char *path,
				   const struct mountpoint *m)
{
	const struct mountpoint *other;
	size_t at = 0;

	while ((other = mountpoints_next(cli->mountpoints, &at)) != m)
		if (other->device == m->device &&
		    deferred_wait_concerns(cli, path, other))
			return true;
	return false;
}

const struct mountpoint *deferred_wait_next_point(struct cli *cli,
						  const char *path, size_t *at)
{
	const struct mountpoint *m;

	if (!cli->mountpoints)
		cli->mountpoints = mountpoints_read(NULL);
	while ((m = mountpoints_next(cli->mountpoints, at)))
		if (deferred_wait_concerns(cli, path, m) &&
		    !deferred_wait_has_seen(cli, path, m))
			break;
	return m;
}

static int deferred_wait_on_paths(void *arg, const void *reply)
{
	const schema_bytes_array *paths =
		&((const struct paths_reply *)reply)->paths;
	struct deferred_wait *w = arg;
	const struct late_error_info *e = w->status.errors;

	for (size_t i = 0; i < paths->n && i < w->status.n_errors; i++, e++) {
		if (!paths->at[i].len && e->error == ESTALE)
			cli_warn(w->cli,
				 "a file that was closed on %s within the last "
				 "hour has lost its writes, because it was "
				 "changed in its storage meanwhile",
				 TEXT_PATH(w->at->point));
		if (!deferred_wait_covers(w->path, paths->at[i].ptr,
					  paths->at[i].len))
			continue;
		w->failed++;
		cli_warn(w->cli,
			 "%s could not be committed after its close: %s; %s",
			 TEXT_SHOWN(paths->at[i]), strerror((int)e->error),
			 e->is_final ? "write it again, or remove it"
				     : "the mountpoint keeps trying");
	}
	return 0;
}

static int deferred_wait_report(struct deferred_wait *w)
{
	uint64_t ids[LATE_ERRORS_MAX];
	size_t n;

	for (n = 0; n < w->status.n_errors && n < LATE_ERRORS_MAX; n++)
		ids[n] = w->status.errors[n].id;
	return n ? cli_call(w->cli, client_paths(ids, n),
			    deferred_wait_on_paths, w)
		 : 0;
}

static uint64_t deferred_wait_now_ms(const struct deferred_wait *w)
{
	return loop_clock_us(w->cli->loop) / 1000;
}

/* The mountpoint waits much longer for a leader than a command should.  Returns
 * 0 if `end_ms` comes first. */
static int deferred_wait_check_leader(struct deferred_wait *w, uint64_t now_ms)
{
	const struct client_operation probe = client_paths(NULL, 0);
	int rv;

	if (!w->end_ms)
		return cli_call(w->cli, probe, NULL, NULL);
	rv = cli_call_within(w->cli, w->end_ms - now_ms, probe, NULL, NULL);
	return deferred_wait_now_ms(w) >= w->end_ms ? 0 : rv;
}

static int deferred_wait_poll(struct deferred_wait *w, int fd)
{
	uint64_t last = UINT64_MAX, checked_ms = deferred_wait_now_ms(w),
		 now_ms;
	int rv;

	while (ioctl(fd, DEFERRED_STATUS_IOCTL, &w->status) == 0) {
		if (last == UINT64_MAX)
			last = w->status.newest;
		if (w->status.oldest > last)
			return deferred_wait_report(w);
		now_ms = deferred_wait_now_ms(w);
		if (w->end_ms && now_ms >= w->end_ms)
			return err_set(&w->cli->err, -ETIMEDOUT,
				       "%s: timed out while %s was committing "
				       "closed files",
				       w->path, w->at->point);
		if (now_ms - checked_ms >= LEADER_CHECK_MS) {
			rv = deferred_wait_check_leader(w, now_ms);
			if (rv)
				return rv;
			checked_ms = deferred_wait_now_ms(w);
		}
		usleep(POLL_US);
	}
	return err_set(&w->cli->err, -errno,
		       "%s: cannot wait for the commits of closed files: %m",
		       w->at->point);
}

/* A mountpoint that is dead, or that this user cannot enter, is skipped. */
static int deferred_wait_at(struct deferred_wait *w)
{
	/* Without a leader the probe would blame the mountpoint. */
	int rv = cli_call(w->cli, client_paths(NULL, 0), NULL, NULL), fd;

	if (rv)
		return rv;
	if (mountpoint_probe(w->at->point) == -ETIMEDOUT) {
		cli_warn(
			w->cli,
			"%s does not respond: files that were closed there may "
			"not be persisted",
			TEXT_PATH(w->at->point));
		return 0;
	}
	fd = open(w->at->point, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return 0;
	rv = deferred_wait_poll(w, fd);
	close(fd);
	return rv;
}

int deferred_wait(struct cli *cli, const char *path, uint64_t end_ms,
		  unsigned *failed)
{
	struct deferred_wait *w = mem_alloc(sizeof(*w));
	int rv = cli_connect(cli);
	size_t at = 0;

	w->cli = cli;
	w->path = path;
	w->end_ms = end_ms;
	while (!rv && (w->at = deferred_wait_next_point(cli, path, &at)))
		if (w->at->async_close)
			rv = deferred_wait_at(w);
	*failed += w->failed;
	free(w);
	return rv;
}

int deferred_wait_fail(struct cli *cli, unsigned failed)
{
	return err_set(&cli->err, -EIO, "%u closed %s not committed", failed,
		       failed == 1 ? "file is" : "files are");
}
