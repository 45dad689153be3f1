/* Saves a mountpoint's descriptors in systemd's file descriptor store, and
 * takes them back after a restart. */

#include "launch/fuse_fdstore.h"

#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/fuse_abort.h"
#include "launch/service.h"
#include "runtime/system/mountinfo.h"
#include "runtime/system/mountpoint.h"

#define LOG_MODULE "start"
#include "runtime/report/log.h"

/* Prefixes of the names of stored descriptors.  The mount's minor device number
 * follows, which is unique for as long as the mount exists. */
#define PREFIX  "acached-"
#define DEVICE  PREFIX "fuse-"
#define MEMORY  PREFIX "memory-"
#define DATASET PREFIX "dataset-"

/* The memfd's name encodes the mount options that are negotiated with the
 * kernel only once.  A restart with other options finds no memfd, and mounts
 * again. */
static const char *memory_kind(const struct fuse_mount *m)
{
	const bool acl = strstr(m->words, "acl");

	if (strstr(m->words, "dataset"))
		return DATASET;
	if (fuse_mount_is_writable(m) && strstr(m->words, "async_close"))
		return acl ? PREFIX "async-acl-" : PREFIX "async-";
	if (fuse_mount_is_writable(m))
		return acl ? PREFIX "writable-acl-" : PREFIX "writable-";
	return acl ? PREFIX "acl-" : MEMORY;
}

/* Gets the minor device number and the source of the topmost mount at `point`.
 * Returns false if there is none, or if it is not an acached mountpoint. */
static bool find_mount(const char *point, unsigned *number, char **source)
{
	const struct mountinfo_entry *top;
	struct mountinfo t;

	mountinfo_read(&t, MOUNTINFO_OWN);
	top = mountinfo_top(&t, point);
	*source = NULL;
	if (top && strcmp(top->type, MOUNTPOINT_TYPE) == 0) {
		*source = mem_str(top->source);
		*number = minor(top->device);
	}
	mountinfo_close(&t);
	return *source != NULL;
}

static int take(const char *kind, unsigned minor)
{
	char *name = mem_printf("%s%u", kind, minor);
	const int fd = service_take_fd(name);

	free(name);
	return fd;
}

static void keep(const char *kind, unsigned minor, int fd)
{
	char *name = mem_printf("%s%u", kind, minor);

	service_keep_fd(name, fd);
	free(name);
}

void fuse_fdstore_save(const struct fuse_mount *m, int memory_fd)
{
	unsigned minor;
	char *source;

	if (find_mount(m->point, &minor, &source)) {
		keep(memory_kind(m), minor, memory_fd);
		keep(DEVICE, minor, m->fd);
	}
	free(source);
}

/* Whether the descriptors taken from the store can continue to be served. */
static bool can_resume(const struct fuse_mount *m, int memory_fd,
		       const char *source)
{
	return memory_fd >= 0 && !fuse_mount_is_gone(m) &&
	       strcmp(source, m->source) == 0;
}

bool fuse_fdstore_take(struct fuse_mount *m, int *memory_fd)
{
	unsigned minor;
	char *source;
	bool taken;

	if (find_mount(m->point, &minor, &source)) {
		m->fd = take(DEVICE, minor);
		*memory_fd = take(memory_kind(m), minor);
	}
	taken = m->fd >= 0 && can_resume(m, *memory_fd, source);
	free(source);
	if (taken) {
		log_info("mountpoint taken over", "mountpoint=%s", m->point);
		return true;
	}
	if (m->fd >= 0) {
		fuse_mount_detach(m);
		close(m->fd);
	}
	if (*memory_fd >= 0)
		close(*memory_fd);
	m->fd = *memory_fd = -1;
	fuse_fdstore_clear();
	return false;
}

void fuse_fdstore_clear(void)
{
	service_drop_fds(PREFIX);
}

int fuse_open_abort_file(const struct fuse_mount *m)
{
	unsigned minor;
	char *source;
	const bool found = find_mount(m->point, &minor, &source);

	free(source);
	return found ? fuse_abort_open(minor) : -1;
}
