/* Implements urgent.h. */
#include "fuse/common/urgent.h"

#include <string.h>

#include "fuse/session/wait.h"
#include "runtime/system/proc.h"
#include "runtime/system/proc_refusals.h"

enum { CHECK_MS = 1000 };

/* The driver and the standby run in the node's PID namespace. */
bool urgent_may_be_kubelet(const struct fs_env *env, int pid)
{
	return env->o.is_volume && proc_shares_namespace(pid, "pid");
}

static bool urgent_has_name(int pid)
{
	static const char *const names[] = { "acached", "fusermount",
					     "fusermount3", "umount" };
	char name[PROC_NAME_SIZE];
	bool found = false;

	if (proc_name(pid, name))
		for (size_t i = 0; i < ARRAY_SIZE(names); i++)
			found |= strcmp(name, names[i]) == 0;
	return found;
}

static bool urgent_may_have_signal(int pid)
{
	struct proc_status status;

	return proc_status(pid, &status) || wait_is_ended_by(&status);
}

/* It repeats, because a request may make several calls. */
static void urgent_on_check(struct timer *t)
{
	struct urgent_watch *w = container_of(t, struct urgent_watch, timer);

	if (w->has_fallback || urgent_may_be_kubelet(w->env, w->pid) ||
	    urgent_has_name(w->pid) ||
	    (w->polls_signals && urgent_may_have_signal(w->pid)))
		client_hurry(w->call);
	urgent_watch_start(w);
}

void urgent_watch_start(struct urgent_watch *w)
{
	urgent_watch_stop(w);
	loop_timer_start(w->env->loop, &w->timer, CHECK_MS, urgent_on_check);
}

void urgent_watch_stop(struct urgent_watch *w)
{
	if (w->timer.link.next)
		loop_timer_stop(&w->timer);
}
