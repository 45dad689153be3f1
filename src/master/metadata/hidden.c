/*
 * Answers lookups and listings of paths for which the storage is out of date,
 * and polls those that have to wait.
 */

#include "master/metadata/hidden.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/persist/refusals.h"
#include "master/metadata/loader.h"

enum { POLL_MS = 20, TIMEOUT_MS = 120000 };

struct hidden_request {
	struct list link;
	struct loader_wait *wait;
	uint64_t dir, asked_ms;
	uint64_t settled; /* waits for this persist_ops_totals.settled */
	size_t len;
	char name[];
};

void hidden_init(struct hidden *h)
{
	list_init(&h->requests);
	list_init(&h->poll.link);
}

static bool is_hidden(const struct namespace *ns, uint64_t dir,
		      const void *name, size_t len)
{
	return persist_ops_hide_dir(ns, dir) ||
	       (len &&
		persist_ops_hide_name(ns, dir, (schema_bytes){ name, len }));
}

static void answer(struct hidden_request *q, int code, const char *text)
{
	struct err err = { 0 };

	if (code)
		err_set(&err, code, "%s", text ? text : err_text(code));
	q->wait->found = (struct loader_found){ 0 };
	q->wait->done(q->wait, code, &err);
}

static bool awaits_settling(const struct namespace *ns,
			    const struct hidden_request *q)
{
	return persist_ops_totals(ns).settled < q->settled ||
	       refusals_hide_name(ns, q->dir,
				  (schema_bytes){ q->name, q->len });
}

/* A listing would pass over the names of operations that are not settled. */
static bool listing_is_early(const struct namespace *ns, uint64_t dir,
			     size_t len, uint64_t settled)
{
	return !len && persist_ops_totals(ns).settled < settled &&
	       persist_ops_touch_dir(ns, dir);
}

/* Returns false if the request must keep waiting. */
static bool try_answer(struct loader *l, struct hidden_request *q)
{
	const struct namespace *ns = journal_namespace(l->o.journal);
	struct inode_view v;
	const int rv = q->len ? namespace_child(ns, q->dir, q->name, q->len, &v)
			      : namespace_get(ns, q->dir, &v);
	const bool may_wait =
		loop_now_ms(l->o.loop) - q->asked_ms < SETTLE_WAIT_MS;

	if (l->stopped)
		answer(q, -ESHUTDOWN, NULL);
	else if (may_wait && listing_is_early(ns, q->dir, q->len, q->settled))
		return false;
	else if (!is_hidden(ns, q->dir, q->name, q->len) && q->len)
		loader_stat(l, q->dir, q->name, q->len, true, q->wait,
			    q->wait->done);
	else if (!is_hidden(ns, q->dir, q->name, q->len))
		loader_list(l, q->dir, true, q->wait, q->wait->done);
	else if (may_wait && awaits_settling(ns, q))
		return false;
	else if ((q->len && !rv) || !persist_ops_dir_waits(ns, q->dir))
		answer(q, rv, NULL);
	else if (moving_request(l, q->dir, (schema_bytes){ q->name, q->len },
				q->wait))
		return true;
	else if (loop_now_ms(l->o.loop) - q->asked_ms >= TIMEOUT_MS)
		answer(q, -ETIMEDOUT,
		       "the directory was renamed, and the rename is not "
		       "persisted yet: `acached fs persist` shows its "
		       "progress");
	else
		return false;
	return true;
}

static void on_poll(struct timer *t)
{
	struct loader *l = container_of(t, struct loader, hidden.poll);
	struct list due, *link;
	struct hidden_request *q;

	list_take(&due, &l->hidden.requests);
	while ((link = list_pop_front(&due))) {
		q = list_entry(link, struct hidden_request, link);
		if (try_answer(l, q))
			free(q);
		else
			list_push_back(&l->hidden.requests, link);
	}
	if (!list_empty(&l->hidden.requests) && list_empty(&t->link))
		loop_timer_start(l->o.loop, t, POLL_MS, on_poll);
}

static bool hidden_queue(struct loader *l, uint64_t dir, const void *name,
			 size_t len, struct loader_wait *w, uint64_t settled)
{
	const struct namespace *ns = journal_namespace(l->o.journal);
	struct hidden_request *q;

	if (!is_hidden(ns, dir, name, len) &&
	    !listing_is_early(ns, dir, len, settled))
		return false;
	q = mem_alloc(sizeof(*q) + len);
	q->wait = w;
	q->dir = dir;
	q->asked_ms = loop_now_ms(l->o.loop);
	q->settled = settled;
	q->len = len;
	if (len)
		memcpy(q->name, name, len);
	list_push_back(&l->hidden.requests, &q->link);
	loop_timer_stop(&l->hidden.poll);
	loop_timer_start(l->o.loop, &l->hidden.poll, 0, on_poll);
	return true;
}

bool hidden_intercept(struct loader *l, uint64_t dir, const void *name,
		      size_t len, struct loader_wait *w)
{
	return hidden_queue(l, dir, name, len, w, 0);
}

bool hidden_await_settled(struct loader *l, uint64_t dir, const void *name,
			  size_t len, struct loader_wait *w)
{
	const struct namespace *ns = journal_namespace(l->o.journal);

	return hidden_queue(l, dir, name, len, w, persist_ops_totals(ns).ended);
}
