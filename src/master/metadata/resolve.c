#include "master/metadata/resolve.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"

static void resolve_step(struct resolve *r);

/* The component of `path` that begins at `at`. */
static size_t component(const char *path, size_t len, size_t *at)
{
	const char *end;

	while (*at < len && path[*at] == '/')
		(*at)++;
	end = memchr(path + *at, '/', len - *at);
	return end ? (size_t)(end - path) - *at : len - *at;
}

/* Whether namespace_find() has returned the last entry that it found. */
static bool has_entry(int rv)
{
	return !rv || rv == -ENOENT || rv == -ENOTDIR;
}

int resolve_known(struct loader *l, const void *path, size_t len,
		  struct inode_view *at)
{
	struct inode_view unchecked;
	size_t rest, n;
	int rv = namespace_find(journal_namespace(l->o.journal), path, len, at,
				&rest);

	if (has_entry(rv) &&
	    freshness_find_unchecked(l, at, loop_now_ms(l->o.loop), &unchecked))
		return -EAGAIN;
	if (!rv)
		speculation_note_hit(l, at->parent);
	if (rv != -ENOENT)
		return rv;
	n = component(path, len, &rest);
	if (loader_absent(l, at, (const char *)path + rest, n))
		return -ENOENT;
	return -EAGAIN;
}

static void resolve_end(struct resolve *r, int code, const struct err *err)
{
	free(r->path);
	r->done(r, code, err);
}

static void resolve_fail(struct resolve *r, int code)
{
	struct err err;

	err_set(&err, code, "%s", err_text(code));
	resolve_end(r, code, &err);
}

static void on_name(struct loader_wait *w, int code, const struct err *err)
{
	struct resolve *r = container_of(w, struct resolve, wait);

	r->found = w->found;
	if (code == OUTAGE_UNCHECKED)
		resolve_fail(r, -ENOENT);
	else if (code)
		resolve_end(r, code, err);
	else
		resolve_step(r);
}

/* Another writer may have changed a name just after it was persisted. */
static void resolve_refresh(struct resolve *r, uint64_t dir, const void *name,
			    size_t len)
{
	r->wait.done = on_name;
	if (!hidden_await_settled(r->loader, dir, name, len, &r->wait))
		loader_stat(r->loader, dir, name, len, true, &r->wait, on_name);
}

/* Like resolve_refresh(), for the mounts at and below the path.  The storage is
 * not asked for their roots, and their operations hide no name above them. */
static bool resolve_awaits_settling(const struct resolve *r,
				    const struct namespace *ns)
{
	return r->refresh && !r->loader->stopped &&
	       persist_ops_totals(ns).settled < r->ops_ended &&
	       loop_now_ms(r->loader->o.loop) - r->began_ms < SETTLE_WAIT_MS &&
	       persist_ops_touch_mounts(ns, r->at.id);
}

static void on_retry(struct timer *t)
{
	resolve_step(container_of(t, struct resolve, retry));
}

static void on_checked(struct revalidation *w)
{
	resolve_step(container_of(w, struct resolve, revalidation));
}

/* Returns true if it waits for the check of a name from a backup. */
static bool resolve_check(struct resolve *r)
{
	struct inode_view v;

	if (!freshness_find_unchecked(r->loader, &r->at, r->began_ms, &v))
		return false;
	freshness_revalidate(r->loader, &v, &r->revalidation, on_checked);
	return true;
}

static void resolve_step(struct resolve *r)
{
	struct namespace *ns = journal_namespace(r->loader->o.journal);
	size_t rest, n;
	int rv = namespace_find(ns, r->path, r->len, &r->at, &rest);
	bool fresh;

	if ((rv != -EINVAL && !loader_note_used(r->loader, &r->at)) ||
	    (rv == 0 && resolve_awaits_settling(r, ns))) {
		loop_timer_start(r->loader->o.loop, &r->retry, USE_RETRY_MS,
				 on_retry);
		return;
	}
	if (has_entry(rv) && resolve_check(r))
		return;
	if (rv == 0 && r->refresh && r->at.mount && !r->at.is_mount_point) {
		r->refresh = false;
		resolve_refresh(r, r->at.parent, r->at.name.ptr,
				r->at.name.len);
		return;
	}
	if (rv == 0) {
		resolve_end(r, 0, NULL);
		return;
	}
	if (rv != -ENOENT) {
		resolve_fail(r, rv);
		return;
	}
	n = component(r->path, r->len, &rest);
	fresh = r->refresh;
	if (rest + n == r->len)
		r->refresh = false; /* it is asked for now */
	if (!r->at.mount || n == 0 ||
	    (!fresh && loader_absent(r->loader, &r->at, r->path + rest, n)))
		resolve_fail(r, -ENOENT);
	else if (r->writer &&
		 outage_allows_writing(r->loader, &r->at, WRITE_INHERITED))
		outage_stat(r->loader, &r->at,
			    (schema_bytes){ r->path + rest, n }, &r->wait,
			    on_name);
	else if (fresh)
		resolve_refresh(r, r->at.id, r->path + rest, n);
	else
		loader_find(r->loader, &r->at,
			    (schema_bytes){ r->path + rest, n }, &r->wait,
			    on_name);
}

static void on_start(struct task *t)
{
	resolve_step(container_of(t, struct resolve, task));
}

void resolve_start(struct resolve *r, struct loader *l, const void *path,
		   size_t len, bool refresh, resolve_fn done)
{
	r->loader = l;
	list_init(&r->retry.link);
	r->refresh = refresh;
	r->began_ms = loop_now_ms(l->o.loop);
	r->ops_ended =
		persist_ops_totals(journal_namespace(l->o.journal)).ended;
	r->writer = false;
	r->done = done;
	r->path = mem_strn(path, len);
	r->len = len;
	r->found = (struct loader_found){ 0 };
	loop_post(l->o.loop, &r->task, on_start);
}
