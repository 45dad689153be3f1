/* Implements urgent.h. */
#include "fuse/common/urgent.h"

#include <stdio.h>
#include <string.h>

#include "fuse/session/wait.h"
#include "runtime/system/proc_refusals.h"

enum { CHECK_MS = 1000 };

/* The driver and the standby run in the node's PID namespace. */
bool urgent_may_be_kubelet(const struct fs_env *env, int pid)
{
	return env->o.is_volume && proc_shares_namespace(pid, "pid");
}

static FILE *urgent_open(int pid, const char *name)
{
	char path[48];

	snprintf(path, sizeof(path), "/proc/%d/%s", pid, name);
	return pid > 0 ? fopen(path, "re") : NULL;
}

static bool urgent_has_name(int pid)
{
	static const char *const names[] = { "acached\n", "fusermount\n",
					     "fusermount3\n", "umount\n" };
	FILE *comm = urgent_open(pid, "comm");
	bool found = false;
	char name[32];

	if (!comm)
		return false;
	if (fgets(name, sizeof(name), comm))
		for (size_t i = 0; i < ARRAY_SIZE(names); i++)
			found |= strcmp(name, names[i]) == 0;
	fclose(comm);
	return found;
}

static bool urgent_may_have_signal(int pid)
{
	FILE *status = urgent_open(pid, "status");
	const bool ended = !status || wait_is_ended_by(status);

	if (status)
		fclose(status);
	return ended;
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
