/* Implements managed.h. */
#include "launch/managed.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/handover/version.h"
#include "launch/service.h"
#include "runtime/system/io.h"

#define LOG_MODULE "start"
#include "runtime/report/log.h"

/* Returns a descriptor or -errno. */
static int managed_open_version(const char *state_dir, int flags)
{
	char *file = mem_printf("%s/version", state_dir);
	const int fd = open(file, flags | O_NOFOLLOW | O_CLOEXEC, 0600);
	const int rv = fd < 0 ? -errno : fd;

	free(file);
	return rv;
}

unsigned managed_read_version(const char *state_dir)
{
	const int fd = managed_open_version(state_dir, O_RDONLY);
	char text[16] = "";
	ssize_t n;

	if (fd < 0)
		return 0;
	n = io_read_at(fd, text, sizeof(text) - 1, 0);
	close(fd);
	return n > 0 ? (unsigned)strtoul(text, NULL, 10) : 0;
}

/* Overwrites the number in place, which needs no free space. */
int managed_write_version(const char *state_dir)
{
	const int fd = managed_open_version(state_dir, O_WRONLY | O_CREAT);
	char text[16];
	const int n =
		snprintf(text, sizeof(text), "%10u\n", handover_version());
	int rv;

	if (fd < 0)
		return fd;
	rv = io_write(fd, text, (size_t)n);
	close(fd);
	return rv;
}

int managed_resume(struct fuse_mount *m, int *memory_fd, const char *state_dir,
		   struct err *err)
{
	m->fd = service_take_fd(MANAGED_DEVICE);
	*memory_fd = service_take_fd(MANAGED_MEMORY);
	if (m->fd < 0 || *memory_fd < 0 || fuse_mount_is_gone(m))
		return err_set(err, -ENODEV,
			       "%s: the FUSE connection has ended", m->point);
	return handover_version_check(managed_read_version(state_dir), err);
}

void managed_note_ready(const struct fuse_mount *m, int memory_fd,
			const char *state_dir)
{
	const int rv = managed_write_version(state_dir);

	if (rv)
		log_warn("cannot record the handover version", "dir=%s why=%s",
			 state_dir, err_text(rv));
	service_keep_fd(MANAGED_DEVICE, m->fd);
	service_keep_fd(MANAGED_MEMORY, memory_fd);
}

void managed_note_failure(const char *why)
{
	char *status = mem_printf("STATUS=%s", why);

	service_notify(status);
	free(status);
}
