/* Searches /proc for held directories (held_dirs.h).  Processes and descriptors
 * may vanish at any point, which is no error. */
#include "runtime/system/held_dirs.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/mem.h"
#include "runtime/system/mountpoint.h"
#include "runtime/system/proc_refusals.h"

#define INITIAL_PID_NAMESPACE 0xEFFFFFFCU /* its inode number */

static dev_t own_device; /* 0: unknown */

struct search {
	struct held_dirs *out;
	struct err *err;
	struct map devices; /* of acached mountpoints */
	struct map views;   /* mount namespaces and roots that have been read */
	const char *thread; /* whose mounts are being read */
	bool has_descriptors; /* of the current process */
};

/* The mountinfo of a zombie gives EINVAL. */
static int search_check(struct search *s, int code, const char *path)
{
	if (!code || code == -ENOENT || code == -ESRCH || code == -EINVAL)
		return 0;
	if (code == -EBUSY)
		return err_set(s->err, code,
			       "an overlay has a layer in a mountpoint");
	return err_set(s->err, code, "cannot examine %s: %s", path,
		       err_text(code));
}

/* Visits the entries of dir/name that are numbers, until one fails. */
static int search_each(struct search *s, const char *dir, const char *name,
		       int (*visit)(struct search *s, const char *path))
{
	char *parent = mem_printf("%s%s", dir, name);
	DIR *all = opendir(parent);
	int rv = all ? 0 : search_check(s, -errno, parent);
	const struct dirent *e;

	while (all && !rv && (e = readdir(all))) {
		char *path = mem_printf("%s/%s", parent, e->d_name);

		if (isdigit((unsigned char)e->d_name[0]))
			rv = visit(s, path);
		free(path);
	}
	if (all)
		closedir(all);
	free(parent);
	return rv;
}

/* Adds dir/name if it is a directory of a mountpoint. */
static int search_stat(struct search *s, const char *dir, const char *name,
		       struct statx *st)
{
	const int flags = AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT;
	char *path = mem_printf("%s%s", dir, name);
	const int rv = statx(AT_FDCWD, path, flags, STATX_TYPE | STATX_INO, st)
			       ? -errno
			       : 0;

	if (!rv && S_ISDIR(st->stx_mode) &&
	    map_get(&s->devices, makedev(st->stx_dev_major, st->stx_dev_minor)))
		map_put(&s->out->inos, st->stx_ino, s->out);
	free(path);
	return rv;
}

/* An error comes from another file system, since ours is not asked. */
static int search_descriptor(struct search *s, const char *path)
{
	struct statx st;

	search_stat(s, path, "", &st);
	return 0;
}

/* ---- mounts ---- */

static void search_add_path(struct held_dirs *h, const char *path)
{
	for (size_t i = 0; i < h->n_paths; i++)
		if (strcmp(h->paths[i], path) == 0)
			return;
	h->paths = mem_resize(h->paths, h->n_paths + 1, sizeof(*h->paths));
	h->paths[h->n_paths++] = mem_str(path);
}

/* The path is outdated if another host has renamed an ancestor, so this also
 * takes the inode number where it can. */
static void search_on_mount(void *owner, const struct mount_hold *hold)
{
	struct search *s = owner;
	char *root;

	map_put(&s->devices, hold->device, s);
	search_add_path(s->out, hold->path);
	if (!hold->point)
		return;
	root = mem_printf("%s/root%s", s->thread, hold->point);
	search_descriptor(s, root);
	free(root);
}

/* Returns what mountpoints_each_hold() does. */
static int search_mounts(struct search *s, const char *thread)
{
	char *file = mem_printf("%s/mountinfo", thread);
	int rv;

	s->thread = thread;
	rv = mountpoints_each_hold(file, search_on_mount, s);
	free(file);
	return rv;
}

/* ---- processes ---- */

static int search_namespace(struct search *s, const char *thread,
			    struct statx *st)
{
	char *path = mem_printf("%s/ns/mnt", thread);
	const int rv = proc_is_refused(path, REFUSAL_OF_FILE)
			       ? -EACCES
			       : search_stat(s, path, "", st);

	proc_refusal_note(path, REFUSAL_OF_FILE, -rv);
	free(path);
	return rv;
}

/* A thread can have its own working directory, root and mount namespace. */
static int search_thread(struct search *s, const char *thread)
{
	struct statx mounts, root = { 0 }, cwd;
	int rv = search_namespace(s, thread, &mounts);
	uint64_t view;

	if (rv) {
		const int holds = search_mounts(s, thread);

		return search_check(s, holds > 0 ? rv : holds, thread);
	}
	search_stat(s, thread, "/root", &root);
	view = mounts.stx_ino << 32 ^ root.stx_ino ^
	       (uint64_t)root.stx_dev_minor << 20;
	if (!map_get(&s->views, view)) {
		rv = search_mounts(s, thread);
		if (rv < 0)
			return search_check(s, rv, thread);
		map_put(&s->views, view, s);
	}
	search_stat(s, thread, "/cwd", &cwd);
	if (s->has_descriptors)
		return 0;
	s->has_descriptors = true;
	return search_each(s, thread, "/fd", search_descriptor);
}

static int search_process(struct search *s, const char *process)
{
	s->has_descriptors = false;
	return search_each(s, process, "/task", search_thread);
}

static void search_note_shared(void *any, const struct mount_hold *hold)
{
	*(bool *)any |= hold->shared;
}

/* A mountpoint leaves a container only by mount propagation.  With the option
 * hidepid, /proc lacks process 1. */
static bool search_sees_all_users(void)
{
	bool shared = false;
	struct stat st;

	return !stat("/proc/1/task", &st) && !stat("/proc/self/ns/pid", &st) &&
	       mountpoints_each_hold(NULL, search_note_shared, &shared) > 0 &&
	       (st.st_ino == INITIAL_PID_NAMESPACE || !shared);
}

void held_dirs_set_mountpoint(const char *point)
{
	struct mountpoint m;

	if (!point || mountpoint_of(point, NULL, &m))
		return;
	own_device = m.device;
	mountpoint_close(&m);
}

int held_dirs_find(struct held_dirs *out, struct err *err)
{
	struct search s = { .out = out, .err = err };
	int rv = search_mounts(&s, "/proc/self");

	if (rv == -EBUSY)
		rv = search_check(&s, rv, "/proc/self");
	else if (rv >= 0 && !map_get(&s.devices, own_device))
		rv = err_set(err, -ENODEV,
			     "the mountpoint is not in /proc/self/mountinfo");
	else if (rv > 0 && search_sees_all_users())
		rv = search_each(&s, "/proc", "", search_process);
	else
		rv = err_set(err, -EPERM,
			     "/proc does not show all users of the mountpoint");
	map_close(&s.devices);
	map_close(&s.views);
	return rv;
}

void held_dirs_close(struct held_dirs *h)
{
	while (h->n_paths)
		free(h->paths[--h->n_paths]);
	free(h->paths);
	map_close(&h->inos);
	*h = (struct held_dirs){ 0 };
}
