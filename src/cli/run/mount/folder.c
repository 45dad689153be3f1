/* Implements folder.h. */
#include "cli/run/mount/folder.h"

#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/fuse_mount.h"
#include "launch/node.h"
#include "runtime/system/syscalls.h"

#define SCHEME "unix:"
#define SOCKET "/master/sock"

/* A file browser, or a process that is exiting, uses a folder for a moment. */
enum { BUSY_TRIES = 10, BUSY_PAUSE_US = 50000 };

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

static int folder_name_user(const char *folder, const char *link,
			    const char *target, struct err *err)
{
	const long pid = strtol(link + strlen("/proc/"), NULL, 10);
	char *path = mem_printf("/proc/%ld/comm", pid), name[32] = "";
	FILE *f = fopen(path, "re");

	if (f && fgets(name, sizeof(name), f))
		name[strcspn(name, "\n")] = '\0';
	if (f)
		fclose(f);
	free(path);
	return err_set(err, -EBUSY,
		       "%s is in use: process %ld (%s) has %s %s, and unmount "
		       "again",
		       folder, pid, name, target,
		       strstr(link, "cwd")
			       ? "as its working directory; leave the folder"
			       : "open; close it or end that process");
}

/* Returns -EBUSY if a visible process uses the folder.  Each pattern ends with
 * a wildcard, so that glob() does not follow the links. */
static int folder_find_user(const char *folder, struct err *err)
{
	const size_t len = strlen(folder);
	char target[PATH_MAX];
	glob_t links = { 0 };
	int rv = 0;

	glob("/proc/[0-9]*/{cw[d],fd/*,map_files/*}", GLOB_BRACE, NULL, &links);
	for (size_t i = 0; !rv && i < links.gl_pathc; i++) {
		const char *link = links.gl_pathv[i];
		const ssize_t n = readlink(link, target, sizeof(target) - 1);

		target[n > 0 ? n : 0] = '\0';
		if (strncmp(target, folder, len) == 0 &&
		    (!target[len] || target[len] == '/'))
			rv = folder_name_user(folder, link, target, err);
	}
	globfree(&links);
	return rv;
}

int folder_unmount(char *folder, struct err *err)
{
	const struct fuse_mount m = { .point = folder, .fd = -1 };
	unsigned tries = 0;
	int rv;

	while ((rv = fuse_mount_detach_if_idle(&m, err)) == -EBUSY &&
	       ++tries < BUSY_TRIES)
		usleep(BUSY_PAUSE_US);
	if (rv == -EBUSY && folder_clear(folder, err) == 0)
		return 0;
	if (rv == -EBUSY)
		err_set(err, rv,
			"%s is in use; close its files, leave it, remove any "
			"mount below it, and unmount again",
			folder);
	return rv && folder_find_user(folder, err) ? -EBUSY : rv;
}

int folder_clear(char *folder, struct err *err)
{
	struct fuse_mount m = { .point = folder, .nonempty = true, .fd = -1 };

	return fuse_mount_prepare(&m, err);
}
