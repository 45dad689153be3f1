/*
 * Implements mappings.h.  A *round* lists the files with uncommitted writes to
 * a mapping, searches /proc for those that are still open, and commits the
 * ones that it has not found.
 *
 * Before Linux 6.16, munmap(2) may return while its writes are still queued in
 * the kernel.  So a round that has committed a file is followed by another.
 *
 * If a process exits while we read its maps, the kernel unmaps its files only
 * at the end of that read, after waitpid(2) may have returned.  So the first
 * round of a change waits for the searches that began before it.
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
#include "fuse/write/deferred.h"
#include "fuse/write/write_handle.h"
#include "runtime/system/proc_refusals.h"

enum {
	/* /proc blocks for a process that waits for a file system. */
	SEARCH_TIMEOUT_MS = 2000,
	ROUNDS_MAX = 16, /* Other programs may keep unmapping files. */
};

/* One change of a name.  It is in `mapping_searches`, in order of arrival,
 * while it searches or waits for earlier searches; then in `mapping_commits`.
 */
struct mappings_wait {
	struct list link;
	struct fs_writes *writes;
	struct name_change change;
	fs_done_fn done;
	void *arg;
	bool is_searching, has_ended;
	unsigned rounds;
	size_t steps; /* commits and checks in flight */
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
	if (pid <= 0 || proc_is_refused(path, REFUSAL_OF_FILE))
		return;
	maps = fopen(path, "re");
	if (!maps) {
		proc_refusal_note(path, REFUSAL_OF_FILE, errno);
		return;
	}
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

/* After ESTALE the kernel would repeat the change, which might then succeed. */
static void wait_on_checked(void *arg, int result)
{
	struct mappings_wait *w = arg;

	if (w->error)
		result = w->error;
	w->done(w->arg, result == -ESTALE ? -EIO : result);
	if (--w->steps == 0)
		free(w);
}

static void wait_end(struct mappings_wait *w)
{
	list_remove(&w->link);
	w->has_ended = true;
	w->steps++;
	late_errors_check_name(w->writes, w->change, wait_on_checked, w);
}

static void round_on_committed(void *arg, int result)
{
	struct mappings_wait *w = arg;

	if (result < 0 && !w->error)
		w->error = result;
	if (--w->steps)
		return;
	if (w->has_ended)
		free(w);
	else if (w->error || ++w->rounds == ROUNDS_MAX)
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
	w->is_searching = false;
	list_remove(&w->link);
	list_push_back(&w->writes->mapping_commits, &w->link);
	w->steps = 1;
	for (const struct mapped_file *f = r->files; f < r->files + r->n; f++) {
		if (searched && f->is_mapped)
			continue;
		any = true;
		w->steps++;
		write_handle_commit_mapped(w->writes, f->node,
					   round_on_committed, w);
	}
	if (!any)
		wait_end(w);
	round_on_committed(w, 0);
}

/* Starts the changes that no search precedes any more.  The searches that they
 * begin do not delay each other. */
static void start_queued_rounds(struct fs_writes *writes)
{
	struct list *queue = &writes->mapping_searches;
	struct mappings_wait *w;

	while (!list_empty(queue)) {
		w = list_entry(queue->next, struct mappings_wait, link);
		if (w->is_searching)
			break;
		round_start(w);
	}
}

static void round_end_search(struct mappings_round *r, bool searched)
{
	struct fs_writes *writes = r->wait->writes;

	round_commit(r, searched);
	start_queued_rounds(writes);
}

static void round_on_timeout(struct timer *t)
{
	round_end_search(container_of(t, struct mappings_round, timeout),
			 false);
}

static void round_on_searched(struct task *t)
{
	struct mappings_round *r = container_of(t, struct mappings_round, task);

	loop_timer_stop(&r->timeout);
	if (r->wait) {
		r->wait->writes->mapper = r->mapper;
		round_end_search(r, true);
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

		if (node_is_removed(n) || n->s.ino == w->change.removed)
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
	w->is_searching = true;
	list_remove(&w->link);
	list_push_back(&writes->mapping_searches, &w->link);
	list_init(&r->timeout.link);
	loop_timer_start(writes->env->loop, &r->timeout, SEARCH_TIMEOUT_MS,
			 round_on_timeout);
	workpool_submit(writes->slow, writes->env->loop, &r->task,
			search_on_pool, round_on_searched);
}

bool mappings_concern_names(const struct fs_writes *writes)
{
	return writes->mapped_nodes.used ||
	       !list_empty(&writes->mapping_searches) ||
	       late_errors_have_mapped(writes);
}

void mappings_before_name(struct fs_writes *writes, struct name_change change,
			  fs_done_fn done, void *arg)
{
	struct mappings_wait *w = mem_alloc(sizeof(*w));

	*w = (struct mappings_wait){
		.writes = writes, .change = change, .done = done, .arg = arg
	};
	list_push_back(&writes->mapping_searches, &w->link);
	start_queued_rounds(writes);
}

/* ---- failures ---- */

struct mappings_retry {
	struct fs_writes *writes;
	fuse_ino_t node;
};

/* The program may keep a descriptor open, and never commit the file itself. */
static void retry_if_timed_out(void *arg, int result)
{
	struct mappings_retry *retry = arg;

	if (result == -ETIMEDOUT)
		write_handle_commit_no_wait(retry->writes, retry->node,
					    retry_if_timed_out, retry);
	else
		free(retry);
}

/* Each queued commit of the file may take its own timeout, so the changes that
 * wait for commits end now. */
void mappings_note_failure(struct fs_writes *writes, const struct node *n,
			   int code, bool lost)
{
	struct mappings_retry retry = { writes, n->s.id };
	struct mappings_wait *w;
	struct list waits, *l;

	if (deferred_uncommitted(writes) < LATE_ERRORS_MAX)
		late_errors_add_mapped(writes, n, code, lost);
	list_take(&waits, &writes->mapping_commits);
	while ((l = list_pop_front(&waits))) {
		w = list_entry(l, struct mappings_wait, link);
		if (w->change.removed == n->s.ino) {
			list_push_back(&writes->mapping_commits, l);
		} else {
			w->error = code;
			wait_end(w);
		}
	}
	if (!lost)
		retry_if_timed_out(mem_copy(&retry, sizeof(retry)), code);
}
