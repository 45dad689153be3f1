/*
 * Implements mappings.h.  A *round* lists the files with uncommitted writes to
 * a mapping, searches /proc for those that are still open, and commits the
 * ones that it has not found.
 *
 * Before Linux 6.16, munmap(2) may return while its writes are still queued in
 * the kernel.  So a round that has committed a file is followed by another.
 */
#include "fuse/write/mappings.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "fuse/write/write_handle.h"

enum {
	/* /proc blocks for a process that waits for a file system. */
	SEARCH_TIMEOUT_MS = 2000,
	ROUNDS_MAX = 16, /* Other programs may keep unmapping files. */
};

struct mappings_wait {
	struct fs_writes *writes;
	fs_done_fn done;
	void *arg;
	unsigned rounds;
	size_t commits; /* in flight */
	int error;
};

/* The pool's thread owns `mapper` and `is_mapped` until the task is done. */
struct mappings_round {
	struct mappings_wait *wait; /* NULL once the search has timed out */
	const char *mountpoint;
	struct statx device; /* of the mountpoint */
	pid_t mapper;        /* as in struct fs_writes */
	struct task task;
	struct timer timeout;
	size_t n, missing; /* files; those that may yet be found */
	struct mapped_file {
		fuse_ino_t node;
		uint64_t ino;
		bool is_open, is_mapped;
	} files[];
};

static void round_start(struct mappings_wait *w);

/* ---- searching /proc, on the pool ---- */

static void search_line(struct mappings_round *r, pid_t pid, const char *line)
{
	unsigned major, minor;
	uint64_t ino;
	char mode[5];

	if (sscanf(line, "%*s %4s %*s %x:%x %" SCNu64, mode, &major, &minor,
		   &ino) != 4 ||
	    mode[1] != 'w' || mode[3] != 's' ||
	    major != r->device.stx_dev_major ||
	    minor != r->device.stx_dev_minor)
		return;
	for (struct mapped_file *f = r->files; f < r->files + r->n; f++)
		if (f->ino == ino && f->is_open && !f->is_mapped) {
			f->is_mapped = true;
			r->missing--;
			r->mapper = pid;
		}
}

static void search_process(struct mappings_round *r, pid_t pid)
{
	char path[32], *line = NULL;
	size_t size = 0;
	FILE *maps;

	snprintf(path, sizeof(path), "/proc/%d/maps", (int)pid);
	maps = pid > 0 ? fopen(path, "re") : NULL;
	if (!maps)
		return;
	while (r->missing && getline(&line, &size, maps) > 0)
		search_line(r, pid, line);
	free(line);
	fclose(maps);
}

/* The statx() uses cached attributes, so it sends no request to us. */
static ssize_t search_on_pool(struct task *t)
{
	struct mappings_round *r = container_of(t, struct mappings_round, task);
	glob_t all;

	if (statx(AT_FDCWD, r->mountpoint, AT_STATX_DONT_SYNC, STATX_INO,
		  &r->device))
		return 0;
	search_process(r, r->mapper);
	if (!r->missing || glob("/proc/[0-9]*", GLOB_NOSORT, NULL, &all))
		return 0;
	for (size_t i = 0; i < all.gl_pathc && r->missing; i++) {
		const char *name = all.gl_pathv[i] + strlen("/proc/");

		search_process(r, (pid_t)strtol(name, NULL, 10));
	}
	globfree(&all);
	return 0;
}

/* ---- rounds ---- */

static void wait_end(struct mappings_wait *w)
{
	w->done(w->arg, w->error);
	free(w);
}

/* After ESTALE the kernel would repeat the change, which would then succeed. */
static void round_on_committed(void *arg, int result)
{
	struct mappings_wait *w = arg;

	if (result < 0)
		w->error = result == -ESTALE ? -EIO : result;
	if (--w->commits)
		return;
	if (w->error || ++w->rounds == ROUNDS_MAX)
		wait_end(w);
	else
		round_start(w);
}

/* Unless the round has `searched` to the end, it commits all of its files. */
static void round_commit(struct mappings_round *r, bool searched)
{
	struct mappings_wait *w = r->wait;
	bool any = false;

	r->wait = NULL;
	w->commits = 1;
	for (const struct mapped_file *f = r->files; f < r->files + r->n; f++) {
		if (searched && f->is_mapped)
			continue;
		any = true;
		w->commits++;
		write_handle_commit_mapped(w->writes, f->node,
					   round_on_committed, w);
	}
	if (any)
		round_on_committed(w, 0);
	else
		wait_end(w);
}

static void round_on_timeout(struct timer *t)
{
	round_commit(container_of(t, struct mappings_round, timeout), false);
}

static void round_on_searched(struct task *t)
{
	struct mappings_round *r = container_of(t, struct mappings_round, task);

	loop_timer_stop(&r->timeout);
	if (r->wait) {
		r->wait->writes->mapper = r->mapper;
		round_commit(r, true);
	}
	free(r);
}

static void round_start(struct mappings_wait *w)
{
	struct fs_writes *writes = w->writes;
	const struct map *nodes = &writes->mapped_nodes;
	struct mappings_round *r =
		mem_alloc(sizeof(*r) + nodes->used * sizeof(r->files[0]));
	const struct map_slot *slot;
	size_t at = 0;

	r->wait = w;
	r->mountpoint = writes->env->o.mountpoint;
	r->mapper = writes->mapper;
	while ((slot = map_next(nodes, &at))) {
		const struct node *n = slot->value;
		const bool is_open =
			open_files_count(&writes->view->open, n->s.id).writers;

		if (node_is_removed(n))
			continue;
		r->files[r->n++] = (struct mapped_file){ n->s.id, n->s.ino,
							 is_open, false };
		r->missing += is_open;
	}
	if (!r->missing || !r->mountpoint) {
		round_commit(r, false);
		free(r);
		return;
	}
	list_init(&r->timeout.link);
	loop_timer_start(writes->env->loop, &r->timeout, SEARCH_TIMEOUT_MS,
			 round_on_timeout);
	workpool_submit(writes->slow, writes->env->loop, &r->task,
			search_on_pool, round_on_searched);
}

void mappings_commit_unmapped(struct fs_writes *writes, fs_done_fn done,
			      void *arg)
{
	struct mappings_wait *w = mem_alloc(sizeof(*w));

	*w = (struct mappings_wait){ .writes = writes,
				     .done = done,
				     .arg = arg };
	round_start(w);
}
