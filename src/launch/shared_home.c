/*
 * Keeps the hosts that share a home directory apart, and their caches local.
 *
 * The default state directory DIR serves one host at a time.  A host that finds
 * it taken creates DIR@HOST, which is its default from then on.  The journal
 * stays in the home directory, because local scratch space may be cleaned.
 */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "launch/account.h"
#include "launch/launch.h"
#include "launch/local_disk.h"
#include "launch/node.h"
#include "launch/process.h"

static bool home_has_state(const struct launch *l)
{
	return !l->config.state_dir[0] &&
	       strcmp(l->state_dir, ACCOUNT_STATE_DIR) != 0;
}

static bool is_remote(const char *path)
{
	return disk_kind_of(path, NULL) == DISK_NETWORK;
}

/* Returns 0 if there is no such file. */
static mode_t mode_of(const char *dir, const char *name)
{
	char *path = mem_printf("%s/%s", dir, name);
	struct stat st;
	const mode_t mode = lstat(path, &st) ? 0 : st.st_mode;

	free(path);
	return mode;
}

static void warn_and_free(char *text)
{
	process_warn(text);
	free(text);
}

/* ---- the state directory ---- */

static bool cache_is_our_link(const char *folder)
{
	char *cache = mem_printf("%s/cache", folder), target[PATH_MAX] = "";
	const bool is_link = readlink(cache, target, sizeof(target) - 1) > 0;

	free(cache);
	return is_link && fnmatch("*/acached-*/cache-????????", target, 0) == 0;
}

/*
 * On a local disk, another name is probably a container or a renamed host, so
 * only a collision counts.  On a network, locks may not reach other hosts, so
 * acached.pid counts too, as does a cache that we put on the other host's disk.
 */
static bool home_is_taken_by(const struct launch *l, const char *folder,
			     const struct node_holder *h, bool wanted)
{
	if (!is_remote(l->state_dir))
		return wanted && h->host[0] && h->runs_elsewhere;
	if (h->runs_elsewhere || !h->host[0])
		return h->runs_elsewhere;
	return (!h->shares_locks && mode_of(l->state_dir, "acached.pid")) ||
	       cache_is_our_link(folder);
}

/* A host never leaves a master's or worker's state behind that may be its own.
 */
static bool home_is_taken(const struct launch *l, struct node_holder *by)
{
	char *pattern = mem_printf("%s/{master,worker,fuse/*}", l->state_dir);
	bool taken = false, ours = false;
	glob_t folders = { 0 };

	glob(pattern, GLOB_BRACE, NULL, &folders);
	for (size_t i = 0; i < folders.gl_pathc; i++) {
		const char *folder = folders.gl_pathv[i];
		const char *role = folder + strlen(l->state_dir) + 1;
		const bool server = !strchr(role, '/');
		const struct node_holder h = node_holder_of(folder);
		char *own = launch_role_dir(l, "fuse");
		const bool wanted = command_has_role(l->c, role) ||
				    strcmp(own, folder) == 0;

		free(own);
		if ((server || h.runs_elsewhere) &&
		    home_is_taken_by(l, folder, &h, wanted)) {
			taken = true;
			*by = h;
		} else if (server && !h.host[0]) {
			ours |= wanted || h.is_this_host;
		}
	}
	globfree(&folders);
	free(pattern);
	return taken && !ours;
}

/* The hosts keep sharing the cluster key. */
static int home_create_own(const struct launch *l, const char *other,
			   struct err *err)
{
	char *dir = process_host_dir(l->state_dir);
	char *key = mem_printf("%s/cluster.key", dir);
	int rv = process_make_dir(dir, 0755, err);

	if (!rv && mode_of(l->state_dir, "cluster.key") &&
	    symlink("../acached/cluster.key", key) && errno != EEXIST)
		rv = err_set(err, -errno, "%s: %m", key);
	if (!rv)
		warn_and_free(mem_printf(
			"%s belongs to %s, so the state directory of this host "
			"is now %s; use --state to select another",
			l->state_dir, *other ? other : "another host", dir));
	free(key);
	free(dir);
	return rv;
}

static bool home_is_own(const struct launch *l)
{
	return strchr(strrchr(l->state_dir, '/'), '@');
}

/* Locking the roles reports any error later. */
static void home_lock(struct launch *l)
{
	char *file = mem_printf("%s/start.lock", l->state_dir);
	struct err ignored;

	if (process_make_dir(l->state_dir, 0755, &ignored) == 0)
		l->home_lock = open(file, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (l->home_lock >= 0)
		flock(l->home_lock, LOCK_EX);
	free(file);
}

/* With --background, the parent has the descriptor too. */
void launch_unlock_home(struct launch *l)
{
	if (l->home_lock < 0)
		return;
	flock(l->home_lock, LOCK_UN);
	close(l->home_lock);
	l->home_lock = -1;
}

int launch_choose_home(struct launch *l, struct err *err)
{
	struct node_holder other;
	int rv = 0;

	if (!home_has_state(l))
		return 0;
	if (!home_is_own(l) && !l->c->takeover && !l->c->stay) {
		home_lock(l);
		if (home_is_taken(l, &other)) {
			launch_unlock_home(l);
			rv = home_create_own(l, other.host, err);
		}
		launch_set_paths(l);
	}
	/* Later children must find it even if the host's name changes. */
	if (home_is_own(l))
		setenv("ACACHED_STATE_DIR", l->state_dir, 1);
	return rv;
}

void launch_mark_folder(const struct launch *l, const char *folder)
{
	if (home_has_state(l) || is_remote(folder) || mode_of(folder, "host"))
		node_set_holder(folder);
}

/* ---- the cache ---- */

/* Unpersisted writes must not vanish with a container's own file system. */
static bool disk_is_lasting(const char *dir)
{
	const char *type;

	return disk_kind_of(dir, &type) == DISK_LOCAL &&
	       strcmp(type, "overlay") != 0;
}

/* Creates the link, or the target of an earlier one: scratch space may have
 * been cleaned, and another user may then have taken the name. */
static int cache_link_to_local_disk(const char *cache, bool create,
				    struct err *err)
{
	char name[16], old[PATH_MAX] = "", *top = NULL, *target, *own;
	int rv = 0;

	snprintf(name, sizeof(name), "/cache-%08x",
		 crc32c(0, cache, strlen(cache)));
	if (readlink(cache, old, sizeof(old) - 1) > 0 &&
	    (own = strstr(old, name)) &&
	    (own = memrchr(old, '/', (size_t)(own - old)))) {
		*own = '\0';
		rv = local_disk_use(&top, old, err);
	} else if (!create || local_disk_choose(&top, err) ||
		   !disk_is_lasting(top)) {
		free(top);
		return 0;
	}
	if (rv)
		return err_wrap(err, rv, "the target of the link %s", cache);
	target = mem_printf("%s%s", top, name);
	rv = process_make_dir(target, 0700, err);
	if (!rv && create && symlink(target, cache) == 0)
		warn_and_free(mem_printf(
			"the home directory is not on a local disk, so the "
			"cache is in %s; set worker.dirs to select another "
			"place",
			target));
	free(target);
	free(top);
	return rv;
}

static void cache_warn_if_remote(const char *dir)
{
	const char *type;

	if (disk_kind_of(dir, &type) == DISK_NETWORK)
		warn_and_free(mem_printf(
			"the cache directory %s is not on a local disk (%s), "
			"and may be slower than the storage; set worker.dirs "
			"to a local directory",
			dir, type));
}

int launch_place_cache(const struct launch *l, struct err *err)
{
	const struct config_dirs *dirs = &l->config.worker_dirs;
	char *cache;
	int rv;

	if (!command_has_role(l->c, "worker") || l->c->owned)
		return 0;
	for (unsigned i = 0; i < dirs->n; i++)
		cache_warn_if_remote(dirs->at[i].path);
	if (dirs->n)
		return 0;
	cache = mem_printf("%s/worker/cache", l->state_dir);
	rv = cache_link_to_local_disk(
		cache,
		home_has_state(l) && is_remote(l->state_dir) &&
			!mode_of(l->state_dir, "worker/cache"),
		err);
	if (!rv)
		cache_warn_if_remote(cache);
	free(cache);
	return rv;
}
