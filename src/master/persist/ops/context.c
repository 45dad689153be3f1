/* Implements context.h. */

#include "master/persist/ops/context.h"

#include <stdio.h>

#include "base/mem.h"

struct namespace *persister_tree(const struct persister *p)
{
	return journal_namespace(p->o.journal);
}

uint64_t persister_now_ms(const struct persister *p)
{
	return loop_now_ms(p->o.loop);
}

uint64_t persister_wall_ms(const struct persister *p)
{
	const struct workers_options *o = &p->o.workers->o;

	return o->wall_ms(o->owner);
}

bool persister_has_work(const struct persister *p)
{
	struct backlog_view first;

	return p->ops.used ||
	       backlog_next(persister_tree(p), BACKLOG_QUEUED, 0, &first);
}

ssize_t persister_op_path(const struct persister *p,
			  const struct persist_op_view *v,
			  char path[2 * PERSIST_PATH])
{
	const struct namespace *ns = persister_tree(p);
	struct mount_view m;
	ssize_t len = namespace_mount(ns, v->mount, &m);

	if (!len && m.root != NAMESPACE_ROOT)
		len = namespace_path(ns, m.root, path, PERSIST_PATH);
	if (len < 0)
		return len;
	return len + snprintf(path + len, PERSIST_PATH, "/%.*s",
			      (int)v->path.len, (const char *)v->path.ptr);
}

void number_add(struct number_list *l, uint64_t number)
{
	if (l->n == l->capacity) {
		l->capacity = l->capacity ? 2 * l->capacity : 4;
		l->at = mem_resize(l->at, l->capacity, sizeof(*l->at));
	}
	l->at[l->n++] = number;
}

void persister_wake(struct persister *p)
{
	if (p->stopped || p->work_posted)
		return;
	p->work_posted = true;
	loop_post(p->o.loop, &p->work, p->work.run);
}

static void on_alarm(struct timer *t)
{
	persister_wake(container_of(t, struct persister, alarm));
}

void persister_wake_at(struct persister *p, uint64_t at_ms)
{
	const uint64_t now_ms = persister_now_ms(p);

	if (p->stopped ||
	    (!list_empty(&p->alarm.link) && p->alarm.at_ms <= at_ms))
		return;
	loop_timer_stop(&p->alarm);
	loop_timer_start(p->o.loop, &p->alarm,
			 at_ms > now_ms ? at_ms - now_ms : 0, on_alarm);
}
