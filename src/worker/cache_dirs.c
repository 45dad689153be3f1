/*
 * Implements cache_dirs.h.  The file has a line for each directory that may
 * have drafts: the state, its stamp, capacity and percentage, and its path.
 */

#include "worker/cache_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/io.h"
#include "store/drafts/drafts.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

/* The default directory.  It is listed by this relative path, because it moves
 * with a copy of the worker's directory. */
#define DEFAULT_DIR "cache"

/* Identifies a directory across reboots and renames, by its lock file.  Returns
 * 0 if no store has used it. */
static uint64_t cache_dir_stamp(const char *path)
{
	char *lock = mem_printf("%s/lock", path);
	struct statx st = { 0 };
	const int rv = statx(AT_FDCWD, lock, 0, STATX_INO | STATX_BTIME, &st);

	free(lock);
	return rv ? 0 : st.stx_ino + ((uint64_t)st.stx_btime.tv_nsec << 32);
}

static bool cache_dirs_have_stamp(const struct cache_dirs *dirs, uint64_t stamp)
{
	for (unsigned i = 0; i < dirs->n; i++)
		if (cache_dir_stamp(dirs->at[i].path) == stamp)
			return true;
	return false;
}

static bool cache_dirs_have_path(const struct cache_dirs *dirs,
				 const char *path)
{
	struct stat a, b;

	for (unsigned i = 0; i < dirs->n; i++)
		if (!stat(path, &a) && !stat(dirs->at[i].path, &b) &&
		    a.st_dev == b.st_dev && a.st_ino == b.st_ino)
			return true;
	return false;
}

static void cache_dirs_add(struct cache_dirs *dirs, struct store_dir dir)
{
	dir.path = mem_str(dir.path);
	dirs->at = mem_resize(dirs->at, dirs->n + 1, sizeof(dir));
	dirs->at[dirs->n++] = dir;
}

/* Returns whether the directory has drafts. */
static bool cache_dirs_adopt(struct cache_dirs *dirs,
			     const struct role_env *env, struct store_dir dir)
{
	char *text;

	if (!store_path_has_drafts(dir.path))
		return false;
	if (cache_dirs_have_path(dirs, dir.path))
		return true;
	dir.draining = true;
	cache_dirs_add(dirs, dir);
	text = mem_printf("%s is no longer in worker.dirs, but stays in use "
			  "for its unpersisted data; to release it, run "
			  "`acached fs persist /` and restart the worker",
			  dir.path);
	log_warn("keeping a former cache directory", "why=\"%s\"", text);
	role_warn(env, text);
	free(text);
	return true;
}

static int cache_dirs_check_line(struct cache_dirs *dirs,
				 const struct role_env *env, char *line,
				 struct err *err)
{
	struct store_dir dir = { 0 };
	uint64_t stamp;
	char state, inside[PATH_MAX];
	int at = 0;

	line[strcspn(line, "\n")] = '\0';
	if (sscanf(line, "%c %" SCNx64 " %" SCNu64 " %u %n", &state, &stamp,
		   &dir.capacity, &dir.percent, &at) != 4)
		return 0;
	snprintf(inside, sizeof(inside), "%s/" DEFAULT_DIR, env->dir);
	dir.path = strcmp(line + at, DEFAULT_DIR) ? line + at : inside;
	if (cache_dirs_adopt(dirs, env, dir) ||
	    cache_dir_stamp(dir.path) == stamp ||
	    cache_dirs_have_stamp(dirs, stamp))
		return 0;
	if (state == CACHE_DIRS_HANDED_OVER && env->starts)
		return err_set(
			err, -ENOENT,
			"the cache directory %s has unpersisted data, but the "
			"new process cannot see it; mount it at the same path, "
			"or stop the old worker with `acached stop --persist`",
			dir.path);
	err_set(err, -ENOENT,
		"the cache directory %s %s unpersisted data, and is now "
		"missing or empty; if its disk still exists, mount it, list it "
		"in worker.dirs and restart the worker",
		dir.path, state == CACHE_DIRS_OPEN ? "may have had" : "had");
	log_warn("a cache directory is gone", "why=\"%s\"", err->msg);
	role_warn(env, err->msg);
	return 0;
}

/* Release 0.3.0 leaves a uuid but no list.  If none of the known directories
 * has been used, it had others. */
static int cache_dirs_check_unlisted(const struct cache_dirs *dirs,
				     const char *standard,
				     const struct role_env *env,
				     struct err *err)
{
	char *uuid = mem_printf("%s/uuid", env->dir);
	bool dropped = access(uuid, F_OK) == 0 && !cache_dir_stamp(standard);

	free(uuid);
	for (unsigned i = 0; i < dirs->n; i++)
		dropped &= !cache_dir_stamp(dirs->at[i].path);
	if (!dropped)
		return 0;
	err_set(err, -ENOENT,
		"the previous release used other cache directories, which may "
		"have unpersisted data; keep them in worker.dirs for the "
		"upgrade, and remove them afterwards");
	if (env->starts)
		return err->code;
	log_warn("a cache directory is gone", "why=\"%s\"", err->msg);
	role_warn(env, err->msg);
	return 0;
}

static int cache_dirs_check_former(struct cache_dirs *dirs,
				   const char *standard,
				   const struct role_env *env, struct err *err)
{
	char *path = mem_printf("%s/dirs", env->dir), line[PATH_MAX + 64];
	FILE *f = fopen(path, "re");
	int rv = 0;

	free(path);
	if (!f)
		return cache_dirs_check_unlisted(dirs, standard, env, err);
	while (!rv && fgets(line, sizeof(line), f))
		rv = cache_dirs_check_line(dirs, env, line, err);
	fclose(f);
	return rv;
}

int cache_dirs_choose(struct cache_dirs *dirs, const struct role_env *env,
		      struct err *err)
{
	const struct config *c = env->config;
	char *path = mem_printf("%s/" DEFAULT_DIR, env->dir);
	const struct store_dir standard = {
		.path = path,
		.capacity = c->worker_capacity.bytes,
		.percent = c->worker_capacity.percent,
	};
	int rv;

	for (unsigned i = 0; i < c->worker_dirs.n; i++) {
		const struct config_dir *given = &c->worker_dirs.at[i];
		const struct store_dir dir = {
			.path = given->path,
			.capacity = given->capacity.bytes,
			.percent = given->capacity.percent,
			.tier = given->tier ? tier_find(given->tier)
					    : TIER_AUTO,
		};

		cache_dirs_add(dirs, dir);
	}
	if (!dirs->n)
		cache_dirs_add(dirs, standard);
	rv = cache_dirs_check_former(dirs, path, env, err);
	if (!rv) /* Release 0.3.0 leaves no list. */
		cache_dirs_adopt(dirs, env, standard);
	free(path);
	return rv;
}

void cache_dirs_save(const struct cache_dirs *dirs, const struct role_env *env,
		     enum cache_dirs_state state)
{
	char *inside = mem_printf("%s/" DEFAULT_DIR, env->dir);
	char *text = mem_str(""), *longer;
	int rv;

	for (const struct store_dir *d = dirs->at; d < dirs->at + dirs->n;
	     d++) {
		if (state != CACHE_DIRS_OPEN && !store_path_has_drafts(d->path))
			continue;
		longer = mem_printf("%s%c %" PRIx64 " %" PRIu64 " %u %s\n",
				    text, (char)state, cache_dir_stamp(d->path),
				    d->capacity, d->percent,
				    strcmp(d->path, inside) ? d->path
							    : DEFAULT_DIR);
		free(text);
		text = longer;
	}
	rv = io_replace_file(env->dir, "dirs", text, strlen(text));
	if (rv)
		log_warn("cannot save the list of cache directories",
			 "dir=%s error=\"%s\"", env->dir, err_text(rv));
	free(inside);
	free(text);
}
