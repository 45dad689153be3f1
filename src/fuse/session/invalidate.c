/* Sends an invalidation to the kernel from a short-lived helper
 * process; invalidate.h explains why. */
#include "fuse/session/invalidate.h"

#include <errno.h>
#include <sched.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/system/syscalls.h"

/* The thread sanitizer takes clone() for a fork.  The helper shares its state,
 * so it would then ignore the locks of the calling thread.  It does not
 * intercept glibc's other name for the function. */
#ifdef __SANITIZE_THREAD__
int __clone(int (*fn)(void *), void *stack, int flags, void *arg, ...);
#define clone __clone
#endif

static void invalidate_notify(const struct invalidation *i)
{
	uint64_t size;

	if (i->name)
		session_drop_name(i->device, i->node, i->name);
	else
		session_drop_pages(i->device, i->node, i->from,
				   i->to == UINT64_MAX ? 0 : i->to - i->from);
	size = i->size;
	/* The successor of a dead owner may have truncated the file. */
	if (size && (getppid() == i->owner || getpid() == i->owner))
		session_raise_size(i->device, i->node, size);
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
	alignas(16) char stack[32 << 10];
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
	i->owner = getpid();
	workpool_submit(pool, loop, &i->task, invalidate_on_pool, done);
}
