/* Implements outside_links.h. */
#include "fuse/metadata/outside_links.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/path.h"
#include "fuse/coherence/intent.h"
#include "fuse/session/invalidate.h"
#include "runtime/system/mountpoint.h"
#include "runtime/system/proc.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log_job.h"

enum {
	LIMIT_MS = 1000,
	RETRY_US = 200,
	HOPS_MAX = 40,
	/* These bound the cost for a job that never gets the warning. */
	INVALIDATIONS_MAX = 256,
	EAGER_CHECKS = 1024,
	PAUSE_MS = 100, /* after each further check */
};

enum link_use { LINK_SHOWN, LINK_RETURNS, LINK_LEAVES };

struct link_check {
	const struct fs_env *env;
	fuse_req_t req; /* NULL after the reply */
	fuse_ino_t node;
	pid_t thread;
	char *path, *target; /* The path is absolute. */
	unsigned levels;     /* that the target climbs above the mountpoint */
	struct task task;
	struct timer limit;
};

static struct {
	bool is_watching;
	/* An invalidation can wait for a reply, and thus for a check. */
	struct workpool *checks, *invalidations;
	unsigned n_overdue, n_invalidated;
	uint64_t n_checks, paused_until_ms;
} links;

void outside_links_watch(void)
{
	links.is_watching = true;
}

/* ---- on the thread ---- */

/* `names` has a newline on both sides of each name. */
static bool program_is_among(pid_t thread, const char *names)
{
	char name[PROC_NAME_SIZE], line[PROC_NAME_SIZE + 2];

	if (!proc_name(thread, name))
		return false;
	snprintf(line, sizeof(line), "\n%s\n", name);
	return strstr(names, line);
}

static bool link_is_followed(pid_t thread)
{
	enum intent intent;
	unsigned tries = 0;

	while ((intent = intent_of_link(thread)) == INTENT_RUNNING &&
	       ++tries < INTENT_MAX_TRIES)
		usleep(RETRY_US);
	if (intent == INTENT_READING || intent == INTENT_READLINK)
		return intent == INTENT_READING;
	return !program_is_among(
		thread, "\nfind\ngit\nreadlink\nrsync\nstat\ntar\ntree\n");
}

/* Resolves a path, but without a request to a mountpoint of ours. */
struct link_walk {
	/* The job also has the mountpoints that started after this one. */
	struct mountpoints *ours, *theirs;
	char at[PATH_MAX]; /* "" is the root */
	unsigned hops;
};

static bool walk_is_inside(const struct link_walk *w)
{
	return w->at[0] && (mountpoints_find(w->ours, w->at) ||
			    mountpoints_find(w->theirs, w->at));
}

static void walk_up(struct link_walk *w)
{
	char *slash = strrchr(w->at, '/');

	if (slash)
		*slash = '\0';
}

/* Goes from the link at w->at to its target. */
static void walk_follow(struct link_walk *w, const char *target)
{
	char next[PATH_MAX];
	const char *name;
	size_t len, end;
	ssize_t n;

	walk_up(w);
	if (target[0] == '/')
		w->at[0] = '\0';
	for (size_t i = 0;
	     (name = path_component(target, strlen(target), &i, &len));
	     i += len) {
		if (len == 2 && memcmp(name, "..", 2) == 0)
			walk_up(w);
		if (!path_name_ok(name, len))
			continue;
		end = strlen(w->at);
		snprintf(w->at + end, sizeof(w->at) - end, "/%.*s", (int)len,
			 name);
		if (walk_is_inside(w))
			continue;
		n = readlink(w->at, next, sizeof(next) - 1);
		if (n > 0 && w->hops++ < HOPS_MAX) {
			next[n] = '\0';
			walk_follow(w, next);
		}
	}
}

static ssize_t check_work(struct task *t)
{
	const struct link_check *c = container_of(t, struct link_check, task);
	struct link_walk w = { 0 };
	enum link_use use = LINK_RETURNS;
	char table[40];

	/* ls follows links only to choose their colours. */
	if (program_is_among(c->thread, "\nls\n") ||
	    !link_is_followed(c->thread))
		return LINK_SHOWN;
	snprintf(table, sizeof(table), "/proc/%d/mountinfo", (int)c->thread);
	w.ours = mountpoints_read(NULL);
	w.theirs = mountpoints_read(table);
	snprintf(w.at, sizeof(w.at), "%s", c->path);
	/* Without the tables, the walk could enter this mountpoint. */
	if (walk_is_inside(&w)) {
		walk_follow(&w, c->target);
		use = walk_is_inside(&w) ? LINK_RETURNS : LINK_LEAVES;
	}
	mountpoints_free(w.ours);
	mountpoints_free(w.theirs);
	return use;
}

/* ---- on the loop ---- */

static void check_free(struct link_check *c)
{
	free(c->path);
	free(c->target);
	free(c);
}

static void check_log(const struct link_check *c)
{
	char *advice =
		c->levels
			? mem_printf("it misses its target; name the directory "
				     "%u level%s higher as the storage",
				     c->levels, c->levels == 1 ? "" : "s")
			: mem_str("reads through it bypass the cache; use "
				  "relative links, and a storage that also "
				  "contains their targets");

	log_job_notice(
		LOG_LEVEL_WARN, LOG_JOB_NOTICE_LINK,
		"a link leaves the storage",
		"error=\"the link %.250s -> %.250s leaves the storage, so %s\"",
		c->path, c->target, advice);
	free(advice);
}

static void link_on_invalidated(struct task *t)
{
	free(container_of(t, struct invalidation, task));
}

static void link_invalidate(const struct fs_env *env, fuse_ino_t node)
{
	struct invalidation *i;

	if (links.n_invalidated == INVALIDATIONS_MAX ||
	    (!links.invalidations &&
	     workpool_new(&links.invalidations, "links", 1)))
		return;
	links.n_invalidated++;
	i = mem_alloc(sizeof(*i));
	i->device = env->device;
	i->node = node;
	i->to = UINT64_MAX;
	invalidate_start(i, links.invalidations, env->loop,
			 link_on_invalidated);
}

/* The target may be on a stalled server. */
static void check_on_late(struct timer *t)
{
	struct link_check *c = container_of(t, struct link_check, limit);

	fuse_reply_readlink(c->req, c->target);
	c->req = NULL;
	links.n_overdue++;
	workpool_cancel(links.checks, &c->task);
}

static void check_on_done(struct task *t)
{
	struct link_check *c = container_of(t, struct link_check, task);

	loop_timer_stop(&c->limit);
	if (++links.n_checks >= EAGER_CHECKS)
		links.paused_until_ms = loop_now_ms(c->env->loop) + PAUSE_MS;
	if (links.is_watching && t->status == LINK_LEAVES && c->req) {
		links.is_watching = false;
		check_log(c);
	} else if (links.is_watching && t->status != LINK_RETURNS) {
		link_invalidate(c->env, c->node);
	}
	if (c->req)
		fuse_reply_readlink(c->req, c->target);
	else
		links.n_overdue--;
	check_free(c);
}

/* Returns a copy of the entry's name, or NULL, and moves to its directory. */
static char *entry_go_up(const struct fs_view *view, uint64_t *at)
{
	struct snapshot_entry e;

	if (!view->snapshot)
		return names_copy_name(&view->names, *at, at);
	if (!snapshot_get(view->snapshot, *at, &e))
		return NULL;
	*at = e.parent;
	return mem_str(e.name);
}

/* Sets c->path, and returns the number of directories between the mountpoint
 * and the link.  Returns -1 if a name is no longer cached. */
static int check_find_path(struct link_check *c, const struct fs_view *view)
{
	const uint64_t root = view->snapshot ? SNAPSHOT_ROOT : view->root;
	uint64_t at = view->snapshot ? c->node : view_id(view, c->node);
	char *below = mem_str(""), *name, *longer;
	uint64_t last = 0;
	int depth = -1;

	while (at != root && at != last && strlen(below) < PATH_MAX) {
		last = at;
		name = entry_go_up(view, &at);
		if (!name)
			break;
		longer = mem_printf("/%s%s", name, below);
		free(name);
		free(below);
		below = longer;
		depth++;
	}
	c->path = mem_printf("%s%s", c->env->o.mountpoint, below);
	free(below);
	return at == root ? depth : -1;
}

/* How many directories a relative target climbs above that of its link. */
static int target_height(const char *target)
{
	int now = 0, highest = 0;
	const char *name;

	for (size_t i = 0, len;
	     (name = path_component(target, strlen(target), &i, &len));
	     i += len) {
		if (path_name_ok(name, len))
			now--;
		else if (len == 2 && ++now > highest)
			highest = now;
	}
	return highest;
}

static bool check_is_needed(struct link_check *c, const struct fs_view *view)
{
	const char *top = c->env->o.mountpoint;
	int height, depth;

	if (c->target[0] == '/')
		return !path_inside(top, strlen(top), c->target) &&
		       check_find_path(c, view) >= 0;
	height = target_height(c->target);
	depth = height ? check_find_path(c, view) : 0;
	if (depth >= 0 && height > depth)
		c->levels = (unsigned)(height - depth);
	return c->levels > 0;
}

static bool check_begin(fuse_req_t req, fuse_ino_t node, schema_bytes target)
{
	struct link_check *c = mem_alloc(sizeof(*c));

	c->env = env_of(req);
	c->req = req;
	c->node = node;
	c->thread = fuse_req_ctx(req)->pid;
	c->target = mem_strn(target.ptr, target.len);
	if (!check_is_needed(c, view_of(req)) ||
	    (!links.checks && workpool_new(&links.checks, "links", 1))) {
		check_free(c);
		return false;
	}
	/* The caller's handler is about to be freed. */
	fuse_req_interrupt_func(req, NULL, NULL);
	loop_timer_start(c->env->loop, &c->limit, LIMIT_MS, check_on_late);
	workpool_submit(links.checks, c->env->loop, &c->task, check_work,
			check_on_done);
	return true;
}

void outside_links_reply(fuse_req_t req, fuse_ino_t node, schema_bytes target)
{
	if (!links.is_watching || links.n_overdue ||
	    loop_now_ms(env_of(req)->loop) < links.paused_until_ms ||
	    !check_begin(req, node, target))
		fuse_reply_buf(req, target.ptr, target.len);
}
