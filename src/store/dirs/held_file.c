#include "store/dirs/held_file.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <unistd.h>

enum { DESCRIPTOR_SHARE = 8 };

static atomic_ulong n_held;

bool held_file_hold(struct held_file *h, int fd)
{
	struct rlimit limit;

	if (h->held)
		return true;
	if (getrlimit(RLIMIT_NOFILE, &limit))
		return false;
	if (atomic_fetch_add(&n_held, 1) < limit.rlim_cur / DESCRIPTOR_SHARE) {
		h->fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
		h->held = h->fd >= 0;
	}
	if (!h->held)
		atomic_fetch_sub(&n_held, 1);
	return h->held;
}

void held_file_release(struct held_file *h)
{
	if (!h->held)
		return;
	close(h->fd);
	h->held = false;
	atomic_fetch_sub(&n_held, 1);
}
