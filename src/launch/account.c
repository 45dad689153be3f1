/*
 * Gives acached's files to the service account before a role starts.
 *
 * This runs as root in directories that the account can change.  It therefore
 * works on descriptors, follows only root's symbolic links, and takes only
 * files of root that have a single name.  It leaves a directory that holds
 * other data alone.  Failures are not reported here: the role reports the
 * permission that it lacks, with the fix (runtime/system/permission.h).
 */
#include "launch/account.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/process.h"
#include "launch/role.h"
#include "runtime/config/config.h"

#define MAX_DEPTH 8
#define MAX_LINKS 8 /* nested symbolic links */

struct account {
	uid_t uid;
	gid_t gid;
};

/* Patterns for the entries of each kind of directory. */
static const char *const cache_names[] = { "lock",        "index",
					   "index.new",   "[0-9a-f][0-9a-f]",
					   "drafts-*",    "recency",
					   "recency.new", "probe",
					   NULL };
static const char *const state_names[] = { "master", "worker", "fuse",
					   "cluster.key", NULL };
static const char *const audit_names[] = { "*.jsonl", "*.jsonl.*", NULL };
static const char *const all_names[] = { "*", NULL };

static bool account_name_matches(const char *name, const char *const *patterns)
{
	while (*patterns && fnmatch(*patterns, name, 0) != 0)
		patterns++;
	return *patterns != NULL;
}

/* Returns the next name in `d`, or NULL. */
static const char *account_next_name(DIR *d)
{
	static const char *const skipped[] = { ".", "..", "lost+found", NULL };
	const struct dirent *e;

	while (d && (e = readdir(d)))
		if (!account_name_matches(e->d_name, skipped))
			return e->d_name;
	return NULL;
}

static DIR *account_list(int fd)
{
	const int dir = openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return dir < 0 ? NULL : fdopendir(dir);
}

/* An empty `name` means `dir` itself. */
static bool account_owner_is(uid_t uid, int dir, const char *name)
{
	const int flags = AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH;
	struct stat st;

	return fstatat(dir, name, &st, flags) == 0 && st.st_uid == uid;
}

static bool account_root_owns(int dir, const char *name)
{
	return account_owner_is(0, dir, name);
}

/* Opens `path` relative to `dir`.  Resolves symbolic links itself, because the
 * kernel would also follow other users' links in their targets. */
static int account_open_at(int dir, const char *path, unsigned links)
{
	char *copy = mem_str(path), *save, *name, target[PATH_MAX];
	int fd = openat(dir, *path == '/' ? "/" : ".", O_PATH | O_CLOEXEC);
	bool trusted;
	ssize_t len;
	int next;

	for (name = strtok_r(copy, "/", &save); name && fd >= 0;
	     name = strtok_r(NULL, "/", &save)) {
		next = openat(fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
		len = next < 0 ? -1
			       : readlinkat(next, "", target,
					    sizeof(target) - 1);
		if (len >= 0) {
			target[len] = '\0';
			trusted = account_root_owns(next, "") &&
				  account_root_owns(fd, "");
			close(next);
			next = trusted && links < MAX_LINKS
				       ? account_open_at(fd, target, links + 1)
				       : -1;
		}
		close(fd);
		fd = next;
	}
	free(copy);
	return fd;
}

/* Opens the absolute `path` with O_PATH.  Returns -1 if it is missing, or leads
 * through a symbolic link that another user than root controls. */
static int account_open(const char *path)
{
	return account_open_at(AT_FDCWD, *path ? path : "/", 0);
}

/* Like account_open(), but first creates the last directory if it is missing.
 * A missing parent usually means that a disk is not mounted. */
static int account_open_dir(const char *path, mode_t mode)
{
	char *parent = mem_str(path), *slash;
	int dir;

	while ((slash = strrchr(parent, '/')) && !slash[1])
		*slash = '\0';
	if (slash) {
		*slash = '\0';
		dir = account_open(parent);
		if (dir >= 0) {
			(void)mkdirat(dir, slash + 1, mode);
			close(dir);
		}
	}
	free(parent);
	return account_open(path);
}

/* Makes the account the owner of one file of root.  A directory that everybody
 * may write to, such as /dev/shm, needs no change.  A group other than root's
 * stays, because its members may rely on it. */
static void account_take(const struct account *a, int fd)
{
	struct stat st;

	if (fstat(fd, &st) < 0 || st.st_uid != 0)
		return;
	if (S_ISDIR(st.st_mode) ? st.st_mode & S_IWOTH : st.st_nlink > 1)
		return;
	if (fchownat(fd, "", a->uid, st.st_gid == 0 ? a->gid : st.st_gid,
		     AT_EMPTY_PATH) < 0) {
		/* The role reports it if it matters. */
	}
}

/* Takes `fd`, its entries that match the patterns, and everything below those.
 * A directory comes after its contents, so an interrupted run is repeated at
 * the next start. */
static void account_take_tree(const struct account *a, int fd,
			      const char *const *patterns, unsigned depth)
{
	DIR *d = depth < MAX_DEPTH ? account_list(fd) : NULL;
	const char *name;
	int child;

	while ((name = account_next_name(d))) {
		if (!account_name_matches(name, patterns))
			continue;
		child = openat(fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
		if (child < 0)
			continue;
		account_take_tree(a, child, all_names, depth + 1);
		close(child);
	}
	if (d)
		closedir(d);
	account_take(a, fd);
}

struct contents {
	unsigned own;     /* entries that match the patterns */
	unsigned of_root; /* those of them that belong to root */
	unsigned foreign; /* other entries, except those of the account */
};

static struct contents account_survey(const struct account *a, int fd,
				      const char *const *patterns)
{
	DIR *d = account_list(fd);
	struct contents c = { .foreign = !d };
	const char *name;

	while ((name = account_next_name(d))) {
		if (!account_name_matches(name, patterns)) {
			c.foreign += !account_owner_is(a->uid, fd, name);
			continue;
		}
		c.own++;
		c.of_root += account_root_owns(fd, name);
	}
	if (d)
		closedir(d);
	return c;
}

/* Whether a process holds the lock of the directory `fd`. */
static bool account_is_in_use(int fd)
{
	const int lock = openat(fd, "lock",
				O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	const bool used = lock >= 0 && flock(lock, LOCK_SH | LOCK_NB) < 0;

	if (lock >= 0)
		close(lock);
	return used;
}

/* Takes a cache or audit directory.  It may hold many millions of files, so it
 * is searched only if its top level or `used_by_root` calls for that. */
static void account_take_dir(const struct account *a, const char *path,
			     const char *const *patterns, bool used_by_root)
{
	const int fd = account_open_dir(path, 0700);
	struct contents c;

	if (fd < 0)
		return;
	c = account_survey(a, fd, patterns);
	if (c.foreign == 0 && !account_is_in_use(fd)) {
		if (c.of_root || used_by_root)
			account_take_tree(a, fd, patterns, 0);
		else
			account_take(a, fd);
	}
	close(fd);
}

static void account_take_file(const struct account *a, const char *path)
{
	const int fd = *path ? account_open(path) : -1;
	struct stat st;

	if (fd < 0)
		return;
	if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) &&
	    !(st.st_mode & S_IROTH))
		account_take(a, fd);
	close(fd);
}

/* Takes the state directory itself, without its contents.  Returns false if it
 * is somebody else's directory. */
static bool account_take_state_dir(const struct account *a, const char *path)
{
	const int fd = account_open_dir(path, 0755);
	struct contents c;
	bool ours;

	if (fd < 0)
		return false;
	c = account_survey(a, fd, state_names);
	ours = c.own || !c.foreign || !account_root_owns(fd, "") ||
	       strcmp(path, ACCOUNT_STATE_DIR) == 0;
	if (ours)
		account_take(a, fd);
	close(fd);
	return ours;
}

static int account_open_below(const char *state, const char *name)
{
	char *path = process_role_dir(state, name, NULL);
	const int fd = account_open(path);

	free(path);
	return fd;
}

/* Whether the role last ran as root.  Each start replaces "address". */
static bool account_used_by_root(int role_dir)
{
	return account_root_owns(role_dir, "") ||
	       account_root_owns(role_dir, "address");
}

/* A master's files are few, and recovery commands of root may have replaced any
 * of them.  The worker's directory may contain a cache. */
static void account_take_below(const struct account *a, const char *state,
			       const char *name)
{
	const int fd = account_open_below(state, name);

	if (fd < 0)
		return;
	if (!account_is_in_use(fd) &&
	    (strcmp(name, "worker") != 0 || account_used_by_root(fd)))
		account_take_tree(a, fd, all_names, 0);
	close(fd);
}

static int account_prepare(const struct account *a, const struct config *c,
			   const char *state, const char *role)
{
	const int fd = account_open_below(state, role);
	const bool used_by_root = fd >= 0 && account_used_by_root(fd);
	const bool in_use = fd >= 0 && account_is_in_use(fd);
	const unsigned n_caches = strcmp(role, "worker") ? 0 : c->worker_dirs.n;
	char *key;
	unsigned i;

	if (fd >= 0)
		close(fd);
	if (used_by_root && in_use) {
		fprintf(stderr,
			"acached: %s: a %s already runs there as root; stop "
			"it with acached stop %s\n",
			state, role, state);
		return EXIT_FAILURE;
	}
	for (i = 0; i < n_caches; i++)
		account_take_dir(a, c->worker_dirs.at[i].path, cache_names,
				 used_by_root);
	if (account_take_state_dir(a, state)) {
		account_take_below(a, state, role);
		account_take_below(a, state, ROLE_API);
		account_take_below(a, state, "audit");
	}
	/* Again, for cache directories inside a new state directory. */
	for (i = 0; i < n_caches; i++)
		account_take_dir(a, c->worker_dirs.at[i].path, cache_names,
				 false);
	if (c->audit_dir[0])
		account_take_dir(a, c->audit_dir, audit_names, false);
	key = process_key_file(c, state);
	account_take_file(a, key);
	free(key);
	account_take_file(a, c->cluster_token_file);
	account_take_file(a, c->master_events_key_file);
	/* The host's own keytab has the keys of other services too. */
	if (fnmatch("*/krb5.keytab", c->api_webhdfs_keytab, 0) != 0)
		account_take_file(a, c->api_webhdfs_keytab);
	return EXIT_SUCCESS;
}

/* Returns false if the unit runs as root or as an account of the operator. */
static bool account_find(struct account *a)
{
	const char *user = getenv("USER");
	const struct passwd *entry = getpwnam(ACCOUNT_NAME);

	if (!entry || !user || strcmp(user, ACCOUNT_NAME) != 0)
		return false;
	*a = (struct account){ entry->pw_uid, entry->pw_gid };
	return true;
}

static int account_run(const struct config *c, int argc, char **argv)
{
	const char *state = c->state_dir[0] ? c->state_dir : ACCOUNT_STATE_DIR;
	struct account a;
	unsigned i;

	if (argc == 1 && strcmp(argv[0], "state-dir") == 0) {
		puts(state);
	} else if (argc == 1 && strcmp(argv[0], "cache-dirs") == 0) {
		for (i = 0; i < c->worker_dirs.n; i++)
			puts(c->worker_dirs.at[i].path);
		if (c->worker_dirs.n == 0)
			printf("%s/worker/cache\n", state);
	} else if (argc == 2 && strcmp(argv[0], "prepare") == 0 &&
		   (strcmp(argv[1], "master") == 0 ||
		    strcmp(argv[1], "worker") == 0)) {
		if (account_find(&a))
			return account_prepare(&a, c, state, argv[1]);
	} else {
		fputs("usage: acached __account prepare master|worker | "
		      "state-dir | cache-dirs\n",
		      stderr);
		return 2;
	}
	return EXIT_SUCCESS;
}

int account_main(int argc, char **argv)
{
	struct err err = { 0 };
	struct config c;
	int status;

	if (config_load(&c, NULL, NULL, &err) < 0) {
		/* The unit's own command may name another file, and reports the
		 * error if it does not. */
		if (argc > 0 && strcmp(argv[0], "prepare") == 0)
			return EXIT_SUCCESS;
		process_say("", err.msg);
		return EXIT_FAILURE;
	}
	status = account_run(&c, argc, argv);
	config_close(&c);
	return status;
}
