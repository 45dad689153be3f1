/* Implements mount_watch.h. */
#include "ufs/local/mount_watch.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "runtime/system/mountinfo.h"

void mount_watch_init(struct mount_watch *w)
{
	w->fd = open(MOUNTINFO_OWN, O_RDONLY | O_CLOEXEC);
	w->epoch = 1;
	mutex_init(&w->mutex);
}

void mount_watch_close(struct mount_watch *w)
{
	if (w->fd >= 0)
		close(w->fd);
	mutex_close(&w->mutex);
}

/* The kernel reports a change only once.  So the lock covers the poll, or
 * another thread could miss the change and still get the old epoch. */
uint64_t mount_watch_epoch(struct mount_watch *w)
{
	struct pollfd p = { .fd = w->fd, .events = POLLPRI };
	uint64_t epoch;

	mutex_lock(&w->mutex);
	if (poll(&p, 1, 0) != 0)
		w->epoch++;
	epoch = w->epoch;
	mutex_unlock(&w->mutex);
	return epoch;
}
