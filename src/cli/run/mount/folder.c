/* Implements folder.h. */
#include "cli/run/mount/folder.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/path.h"
#include "launch/fuse_mount.h"
#include "launch/node.h"
#include "launch/open_writes.h"
#include "runtime/system/clock.h"
#include "runtime/system/proc.h"
#include "runtime/system/syscalls.h"

#define SCHEME "unix:"
#define SOCKET "/master/sock"
/* A link in the state directory, whose target is the mountpoint's device. */
#define CLEAN_END "%s/log/ended"

/* Each pattern ends with a wildcard, so that glob() does not follow links. */
#define DESCRIPTORS "/proc/[0-9]*/fd/*"
#define USES        "/proc/[0-9]*/{cw[d],fd/*}"
#define ALL_USES    "/proc/[0-9]*/{cw[d],fd/*,map_files/*}"

/* A file browser, or a process that is exiting, uses a folder for a moment.
 * A try can take long if the fuse process is frozen. */
enum { BUSY_TRIES = 10, BUSY_PAUSE_US = 50000, BUSY_MAX_MS = 10000 };

char *folder_state_dir_of(const struct mountpoint *m)
{
	const char *end = strstr(m->masters, SOCKET), *begin;

	if (!end || m->owner != getuid() ||
	    strncmp(m->masters, SCHEME, strlen(SCHEME)) != 0)
		return NULL;
	begin = m->masters + strlen(SCHEME);
	return mem_strn(begin, (size_t)(end - begin));
}

char *folder_state_dir(const char *folder)
{
	struct mountpoint m;
	char *dir;

	if (mountpoint_of(folder, NULL, &m))
		return NULL;
	dir = strcmp(m.point, folder) == 0 ? folder_state_dir_of(&m) : NULL;
	mountpoint_close(&m);
	return dir;
}

bool folder_fuse_runs(const char *state_dir)
{
	struct local_node node;
	bool runs = false;

	if (node_read(&node, state_dir, NULL) == 0)
		for (size_t i = 0; i < node.n; i++)
			runs |= node.roles[i].runs &&
				strcmp(node.roles[i].name, "fuse") == 0;
	node_close(&node);
	return runs;
}

/* The child of a killed command keeps the role's lock while it exits. */
static bool role_is_alive(const struct node_role *role)
{
	struct sys_process command;
	bool is;

	if (!role->runs)
		return false;
	is = !sys_process_open(&command, role->pid) &&
	     !sys_process_wait(&command, 0);
	sys_process_close(&command);
	return is;
}

bool folder_has_all_roles(const char *state_dir)
{
	struct local_node node;
	unsigned alive = 0;

	if (node_read(&node, state_dir, NULL) == 0)
		for (size_t i = 0; i < node.n; i++)
			alive += strcmp(node.roles[i].name, "api") != 0 &&
				 role_is_alive(&node.roles[i]);
	node_close(&node);
	return alive >= 3;
}

static dev_t folder_device(const char *folder)
{
	struct mountpoint m;
	dev_t device;

	if (mountpoint_of(folder, NULL, &m))
		return 0;
	device = m.device;
	mountpoint_close(&m);
	return device;
}

void folder_identify(struct folder *f)
{
	f->device = folder_device(f->path);
}

bool folder_is_mounted(const struct folder *f)
{
	char *dir = folder_state_dir(f->path);
	const bool is = dir && strcmp(dir, f->state_dir) == 0;

	free(dir);
	return is;
}

/* ---- its users ---- */

static int folder_name_user(const char *folder, const char *link,
			    const char *target, struct err *err)
{
	const long pid = strtol(link + strlen("/proc/"), NULL, 10);
	char name[PROC_NAME_SIZE];

	proc_name((pid_t)pid, name);
	return err_set(err, -EBUSY,
		       "%s is in use: process %ld (%s) has %s %s, and unmount "
		       "again",
		       folder, pid, name, target,
		       strstr(link, "cwd")
			       ? "as its working directory; leave the folder"
			       : "open; close it or end that process");
}

/* This sends no FUSE request.  Only root can follow the link of a mapping. */
static bool folder_is_behind(const struct folder *f, const char *link,
			     const char *target)
{
	struct statx st;

	if (statx(AT_FDCWD, link, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &st))
		return strstr(link, "map_files") &&
		       path_inside(f->path, strlen(f->path), target);
	return makedev(st.stx_dev_major, st.stx_dev_minor) == f->device;
}

/* Returns -EBUSY if a visible process uses the folder by one of these links. */
static int folder_find_user(const struct folder *f, const char *pattern,
			    struct err *err)
{
	char target[PATH_MAX];
	glob_t links = { 0 };
	int rv = 0;

	glob(pattern, GLOB_BRACE, NULL, &links);
	for (size_t i = 0; !rv && i < links.gl_pathc; i++) {
		const char *link = links.gl_pathv[i];
		const ssize_t n = readlink(link, target, sizeof(target) - 1);

		target[n > 0 ? n : 0] = '\0';
		if (target[0] == '/' && folder_is_behind(f, link, target))
			rv = folder_name_user(f->path, link, target, err);
	}
	globfree(&links);
	return rv;
}

/* The fuse process knows the files of hidden processes.  /proc has directories,
 * the files of -o dataset, and those of a fuse process that is slow to answer.
 */
static bool folder_is_used(const struct folder *f, const char *pattern)
{
	struct open_writes w = { 0 };
	struct local_node node;
	bool serves = false;

	if (node_read(&node, f->state_dir, NULL) == 0)
		for (size_t i = 0; i < node.n; i++)
			if (node.roles[i].runs &&
			    strcmp(node.roles[i].name, "fuse") == 0)
				serves = open_writes_ask(node.roles[i].folder,
							 &w) != -ECONNREFUSED;
	node_close(&node);
	return serves && (w.open_files || folder_find_user(f, pattern, NULL));
}

bool folder_has_open_files(const struct folder *f)
{
	return folder_is_used(f, DESCRIPTORS);
}

/* ---- its end ---- */

/* The kernel refuses only for users of this very mount, and not for those of a
 * bind mount or of another namespace. */
static int folder_try_unmount(const struct folder *f, struct err *err)
{
	const struct fuse_mount m = { .point = f->path, .fd = -1 };

	if (folder_is_used(f, USES))
		return -EBUSY;
	return folder_is_mounted(f) ? fuse_mount_detach_if_idle(&m, err) : 0;
}

int folder_unmount(const struct folder *f, struct err *err)
{
	const uint64_t end_ms = clock_now_ms() + BUSY_MAX_MS;
	unsigned tries = 0;
	int rv;

	while ((rv = folder_try_unmount(f, err)) == -EBUSY &&
	       ++tries < BUSY_TRIES && clock_now_ms() < end_ms)
		usleep(BUSY_PAUSE_US);
	if (rv == -EBUSY && folder_is_mounted(f) &&
	    folder_clear(f->path, err) == 0)
		return 0;
	if (rv == -EBUSY)
		err_set(err, rv,
			"%s is in use; close its files, also in containers, "
			"leave it, remove any mount below it, and unmount "
			"again",
			f->path);
	return rv && folder_find_user(f, ALL_USES, err) ? -EBUSY : rv;
}

void folder_note_clean_end(const struct folder *f, bool has_ended)
{
	char *link = mem_printf(CLEAN_END, f->state_dir);
	char *device = mem_printf("%llu", (unsigned long long)f->device);

	unlink(link);
	if (has_ended)
		(void)!symlink(device, link);
	free(device);
	free(link);
}

bool folder_has_ended_cleanly(const char *folder)
{
	char *dir = folder_state_dir(folder), device[32] = "";
	char *link = dir ? mem_printf(CLEAN_END, dir) : NULL;
	const bool has = link &&
			 readlink(link, device, sizeof(device) - 1) > 0 &&
			 strtoull(device, NULL, 10) == folder_device(folder);

	free(link);
	free(dir);
	return has;
}

int folder_clear(char *folder, struct err *err)
{
	struct fuse_mount m = { .point = folder, .nonempty = true, .fd = -1 };

	return fuse_mount_prepare(&m, err);
}
