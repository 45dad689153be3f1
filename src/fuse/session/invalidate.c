/* Sends an invalidation to the kernel from a short-lived helper
 * process; invalidate.h explains why. */
#include "fuse/session/invalidate.h"

#include <errno.h>
#include <sched.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/syscalls.h"

static void invalidate_notify(const struct invalidation *i)
{
	if (i->name)
		session_drop_name(i->device, i->node, i->name);
	else
		session_drop_pages(i->device, i->node, i->from,
				   i->to == UINT64_MAX ? 0 : i->to - i->from);
}

/* The helper shares our memory.  It must not keep our sockets open. */
static int invalidate_in_helper(void *arg)
{
	const struct invalidation *i = arg;

	if (i->device > 0)
		sys_close_range(0, (unsigned)i->device - 1);
	sys_close_range((unsigned)i->device + 1, ~0U);
	invalidate_notify(i);
	return 0;
}

static ssize_t invalidate_on_pool(struct task *t)
{
	struct invalidation *i = container_of(t, struct invalidation, task);
	_Alignas(16) char stack[32 << 10];
	const pid_t pid = clone(invalidate_in_helper, stack + sizeof(stack),
				CLONE_VM | CLONE_VFORK, i);

	if (pid < 0) /* Stale pages are worse than a delayed restart. */
		invalidate_notify(i);
	while (pid > 0 && waitpid(pid, NULL, __WCLONE) < 0 && errno == EINTR)
		;
	return 0;
}

void invalidate_start(struct invalidation *i, struct workpool *pool,
		      struct loop *loop, task_fn done)
{
	workpool_submit(pool, loop, &i->task, invalidate_on_pool, done);
}
