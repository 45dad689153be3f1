/*
 * Tracks the health of each mount's storage, and applies timeouts and hedging
 * to the lookups and listings of writers.
 */

#include "master/metadata/outage.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/tree/known_dirs.h"
#include "master/metadata/listing.h"
#include "master/metadata/write_plan.h"
#include "wire/persist_errors.h"

#define LOG_MODULE "master"
#include "runtime/report/log_job.h"

enum {
	LOG_EVERY_MS = 60000,
	TIMEOUT_MS = 3000,
	MAX_TIMEOUT_MS = 10000, /* upper limit, for a slow storage */
	PROBE_TIMEOUT_MS = 300,
	PROBE_EVERY_MS = 1000,
	/* An outage expires if no request has confirmed it for this long. */
	CONFIRMED_MS = 30000,
	FAILING_MS = 60000,  /* see outage_cause() */
	CHECK_MS = 3000,     /* see outages_check() */
	ROOT_NAMES = 100000, /* see loader_prepare_outage() */
};

struct mount_health {
	uint64_t answers, failures; /* running totals */
	uint64_t down_until_ms;     /* 0: the last request was answered */
	/* Watches probe separately.  One precedes each lookup in a path, and
	 * would otherwise take every probe. */
	uint64_t next_probe_ms[2]; /* by `is_watch` */
	uint64_t latency_ms;       /* of the last reply to a writer's request */
	uint64_t failing_until_ms;
	uint64_t check_ms;       /* when to list the root; 0: not needed */
	uint64_t quiet_until_ms; /* for errors with the code of `cause` */
	struct err cause;
	bool root_fails, checking;
	bool was_scheduled; /* by outage_check_directory_once() */
	bool last_failed;
	bool hedging;
	bool has_worked, expired; /* the credentials */
};

/* A hedged lookup or a check.  Its reply only shows whether the storage is up.
 */
struct outage_hedge {
	struct storage_req req;
	struct loader *l;
	uint32_t mount;
};

/* A writer's request to the loader.  It may continue after the writer has
 * stopped waiting. */
struct outage_request {
	struct loader_wait wait;
	struct timer timeout;
	struct loader *l;
	struct loader_wait *writer; /* NULL: already notified */
	struct mount_health *health;
	uint32_t mount;
	uint64_t answers, failures; /* of `health` when the timer was started */
	unsigned waits_ended;       /* of the ufs_expiry, at that time */
	uint64_t asked_ms, dir;
	bool is_watch; /* from outage_watch() */
	char name[];   /* empty for a listing */
};

void outages_init(struct outages *o)
{
	map_init(&o->mounts);
	o->hedges = o->opened = 0;
}

void outages_close(struct outages *o)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&o->mounts, &at)))
		free(slot->value);
	map_close(&o->mounts);
}

static struct mount_health *health_of(struct loader *l, uint32_t mount)
{
	struct mount_health *h = map_get(&l->outages.mounts, mount);

	if (!h) {
		h = mem_alloc(sizeof(*h));
		map_put(&l->outages.mounts, mount, h);
	}
	return h;
}

bool outage_is_error(int code)
{
	return loader_is_away(code) && code != -ENOSPC && code != -EOVERFLOW &&
	       persist_error_is_transient((uint32_t)err_errno(code));
}

static bool is_fault(int code)
{
	return outage_is_error(code) || code == -EACCES || code == -EPERM;
}

static const struct ufs_expiry *expiry_of(const struct loader *l,
					  uint32_t mount)
{
	static const struct ufs_expiry unopened;
	const struct storage *s = map_get(&l->o.mounts->by_id, mount);

	return s ? storage_expiry(s) : &unopened;
}

/* Whether a request has waited for a renewal that has not failed, at any time
 * since `waits_ended` was read. */
static bool has_awaited_renewal(const struct ufs_expiry *e,
				unsigned waits_ended)
{
	return e->waits_begun != waits_ended && !e->expired;
}

/* They show that the credentials have worked for an earlier leader. */
static bool mount_has_entries(const struct loader *l, uint32_t mount)
{
	const struct namespace *ns = journal_namespace(l->o.journal);
	struct mount_view v;

	return !namespace_mount(ns, mount, &v) &&
	       namespace_count_children(ns, v.root);
}

void outage_note_checked(struct loader *l, uint32_t mount)
{
	health_of(l, mount)->has_worked = true;
}

/* If the expiry has looked like an outage, the two end together. */
bool outage_is_expiry(struct loader *l, uint32_t mount)
{
	struct mount_health *h = health_of(l, mount);

	if (expiry_of(l, mount)->expired)
		h->expired = h->has_worked || mount_has_entries(l, mount);
	else if (!outage_is_active(l, mount))
		h->expired = false;
	return h->expired;
}

static void outage_log(struct loader *l, uint32_t mount, struct mount_health *h,
		       const struct err *err)
{
	const uint64_t now_ms = loop_now_ms(l->o.loop);

	if (err->code == h->cause.code && now_ms < h->quiet_until_ms)
		return;
	h->quiet_until_ms = now_ms + LOG_EVERY_MS;
	if (outage_is_expiry(l, mount))
		log_job_warn("the credentials have expired, so writes stay "
			     "in the cache",
			     "storage credentials have expired",
			     "mount=%u error=\"%s\"", mount, err->msg);
	else
		log_job_warn(LOG_JOB_CANNOT_READ, "lookup or listing failed",
			     "mount=%u error=\"%s\"", mount, err->msg);
}

/* A storage cannot be opened if this host lacks a file or a variable that its
 * options need. */
static bool shows_fault(const struct storage_req *req)
{
	return req->unopened || is_fault(req->code);
}

void outage_note(struct loader *l, uint32_t mount,
		 const struct storage_req *req)
{
	struct mount_health *h = health_of(l, mount);

	if (shows_fault(req)) {
		outage_log(l, mount, h, &req->err);
		h->cause = req->err;
		if (!h->check_ms)
			h->check_ms = loop_now_ms(l->o.loop) + CHECK_MS;
	} else {
		h->check_ms = 0;
		h->root_fails = false;
		h->has_worked |= !req->code || req->code == -ENOENT;
	}
	if (outage_is_error(req->code)) {
		h->failures++;
		if (h->last_failed)
			h->failing_until_ms =
				loop_now_ms(l->o.loop) + FAILING_MS;
		h->last_failed = true;
		return;
	}
	if (h->down_until_ms)
		log_info("storage is reachable again", "mount=%u", mount);
	h->answers++;
	h->down_until_ms = h->failing_until_ms = 0;
	h->last_failed = false;
}

static void on_checked(struct storage_req *req)
{
	struct outage_hedge *c = container_of(req, struct outage_hedge, req);
	struct mount_health *h = health_of(c->l, c->mount);

	if (shows_fault(req))
		h->cause = req->err;
	else if (h->root_fails)
		h->failing_until_ms = 0;
	h->root_fails = shows_fault(req);
	h->check_ms = h->root_fails ? loop_now_ms(c->l->o.loop) + CHECK_MS : 0;
	h->checking = false;
	c->l->outages.hedges--;
	storage_req_close(req);
	free(c);
}

static void on_opened(struct storage_req *req)
{
	struct outage_hedge *c = container_of(req, struct outage_hedge, req);

	c->l->outages.hedges--;
	storage_req_close(req);
	free(c);
}

/* Known names hide a directory that has gone while no master led. */
static void outage_check_directory_once(struct loader *l,
					const struct mount_view *v)
{
	struct mount_health *h;

	if (l->o.mounts->env.is_job || v->uri.len < strlen("file:") ||
	    memcmp(v->uri.ptr, "file:", strlen("file:")) != 0)
		return;
	h = health_of(l, v->id);
	if (!h->answers && !h->was_scheduled)
		h->check_ms = loop_now_ms(l->o.loop);
	h->was_scheduled = true;
}

/* Only an open storage says when its credentials end
 * (runtime/secrets/validity.h). */
static void outages_open_next(struct loader *l)
{
	const struct namespace *ns = journal_namespace(l->o.journal);
	struct storage *storage;
	struct outage_hedge *c;
	struct mount_view v;
	struct err err;

	l->outages.opened =
		namespace_next_mount(ns, l->outages.opened, &v) ? 0 : v.id;
	if (l->outages.opened)
		outage_check_directory_once(l, &v);
	if (!l->outages.opened || l->stopped ||
	    map_get(&l->o.mounts->by_id, v.id) ||
	    mounts_storage(l->o.mounts, ns, v.id, &storage, &err))
		return;
	c = mem_alloc(sizeof(*c));
	c->l = l;
	l->outages.hedges++;
	storage_open(storage, &c->req, on_opened);
}

void outages_check(struct loader *l)
{
	const struct map_slot *slot;
	struct storage *storage;
	struct outage_hedge *c;
	struct err err;

	outages_open_next(l);
	for (size_t at = 0; (slot = map_next(&l->outages.mounts, &at));) {
		struct mount_health *h = slot->value;

		if (l->stopped || h->checking || !h->check_ms ||
		    loop_now_ms(l->o.loop) < h->check_ms)
			continue;
		h->check_ms = 0;
		if (mounts_storage(l->o.mounts, journal_namespace(l->o.journal),
				   (uint32_t)slot->key, &storage, &err))
			continue;
		c = mem_alloc(sizeof(*c));
		c->l = l;
		c->mount = (uint32_t)slot->key;
		h->checking = true;
		l->outages.hedges++;
		storage_list(storage, &c->req, "", 1, on_checked);
	}
}

const char *outage_cause(struct loader *l, uint32_t mount)
{
	const struct mount_health *h = map_get(&l->outages.mounts, mount);

	if (h &&
	    (h->root_fails || loop_now_ms(l->o.loop) < h->failing_until_ms))
		return h->cause.msg;
	return NULL;
}

bool outage_is_active(struct loader *l, uint32_t mount)
{
	const struct mount_health *h = map_get(&l->outages.mounts, mount);

	return h && loop_now_ms(l->o.loop) < h->down_until_ms;
}

bool outage_allows_writing(struct loader *l, const struct inode_view *dir,
			   enum write_type type)
{
	const struct namespace *ns = journal_namespace(l->o.journal);

	if (!dir->mount || !(dir->flags & ATTR_WRITABLE))
		return false;
	if (type == WRITE_INHERITED)
		type = write_type_of(ns, dir);
	return type == WRITE_ASYNC_THROUGH || type == WRITE_MUST_CACHE;
}

void loader_prepare_outage(struct loader *l, uint64_t dir)
{
	struct namespace *ns = journal_namespace(l->o.journal);
	struct inode_view v;

	if (namespace_get(ns, dir, &v) || v.complete_ms || !v.mount ||
	    !(v.flags & ATTR_WRITABLE) || map_get(&l->listings, dir) ||
	    list_groups_cover(l, dir) || outage_is_active(l, v.mount) ||
	    outage_is_expiry(l, v.mount) || !listing_has_spare_memory(l) ||
	    !listing_may_begin_ahead(l, v.mount) ||
	    persist_ops_hide_dir(ns, dir) || !known_dirs_begin(ns, dir))
		return;
	listing_begin_names(l, dir, v.is_mount_point ? ROOT_NAMES : 0);
}

static void outage_confirm(struct outage_request *q, const char *why)
{
	const uint64_t now_ms = loop_now_ms(q->l->o.loop);

	if (!outage_is_expiry(q->l, q->mount) && !q->health->down_until_ms)
		log_job_warn(
			"the storage is down", "storage is down",
			"mount=%u error=\"%s\" effect=\"writers assume that "
			"uncached names do not exist\"",
			q->mount, why);
	q->health->down_until_ms = now_ms + CONFIRMED_MS;
	q->health->next_probe_ms[q->is_watch] = now_ms + PROBE_EVERY_MS;
}

static void outage_answer(struct outage_request *q, int code,
			  const struct err *err)
{
	struct loader_wait *w = q->writer;

	q->writer = NULL;
	w->found = q->wait.found;
	w->done(w, code, err);
}

static void on_hedge(struct storage_req *req)
{
	struct outage_hedge *h = container_of(req, struct outage_hedge, req);

	if (!outage_is_error(req->code))
		outage_note(h->l, h->mount, req);
	health_of(h->l, h->mount)->hedging = false;
	h->l->outages.hedges--;
	storage_req_close(req);
	free(h);
}

/* One stalled request is not an outage, so send a second one.  A mount has at
 * most one hedge in flight. */
static void outage_hedge(struct outage_request *q)
{
	char dir[LOADER_PATH], *path;
	struct storage *storage;
	struct outage_hedge *h;
	struct err err;
	uint32_t mount;

	if ((!q->name[0] && !q->is_watch) || q->health->hedging ||
	    loader_storage(q->l, q->dir, dir, &mount, &storage, &err) ||
	    mount != q->mount)
		return;
	h = mem_alloc(sizeof(*h));
	h->l = q->l;
	h->mount = mount;
	q->health->hedging = true;
	q->l->outages.hedges++;
	q->l->n_stats++;
	path = mem_printf("%s%s%s", dir, dir[0] && q->name[0] ? "/" : "",
			  q->name);
	storage_stat(storage, &h->req, path, on_hedge);
	free(path);
}

static uint64_t half_timeout_ms(const struct outage_request *q)
{
	const struct mount_health *h = q->health;

	if (q->is_watch)
		return MAX_TIMEOUT_MS / 2;
	if (h->latency_ms < TIMEOUT_MS / 2 || h->latency_ms > MAX_TIMEOUT_MS)
		return TIMEOUT_MS / 2;
	return h->latency_ms < MAX_TIMEOUT_MS / 2 ? h->latency_ms
						  : MAX_TIMEOUT_MS / 2;
}

static void on_timeout(struct timer *t);

static void on_half_timeout(struct timer *t)
{
	struct outage_request *q =
		container_of(t, struct outage_request, timeout);

	if (q->health->answers == q->answers)
		outage_hedge(q);
	loop_timer_start(q->l->o.loop, t, half_timeout_ms(q), on_timeout);
}

static void timeout_start(struct outage_request *q)
{
	loop_timer_start(q->l->o.loop, &q->timeout, half_timeout_ms(q),
			 on_half_timeout);
}

static void on_timeout(struct timer *t)
{
	struct outage_request *q =
		container_of(t, struct outage_request, timeout);
	const struct ufs_expiry *e = expiry_of(q->l, q->mount);

	if (has_awaited_renewal(e, q->waits_ended) ||
	    (q->health->answers != q->answers &&
	     !outage_is_expiry(q->l, q->mount))) { /* slow, but not down */
		q->answers = q->health->answers;
		q->waits_ended = e->waits_ended;
		timeout_start(q);
		return;
	}
	outage_confirm(q, "request timed out");
	outage_answer(q, OUTAGE_UNCHECKED, NULL);
}

/* In a completely listed directory, the loader reports a storage failure as
 * -ENOENT. */
static void on_loader_done(struct loader_wait *w, int code,
			   const struct err *err)
{
	struct outage_request *q = container_of(w, struct outage_request, wait);
	const bool silent = q->health->answers == q->answers;
	const bool failed = (outage_is_error(code) && code != -ECANCELED) ||
			    (code == -ENOENT && silent &&
			     q->health->failures != q->failures);
	const bool expired =
		code == -EACCES && outage_is_expiry(q->l, q->mount);

	loop_timer_stop(&q->timeout);
	if (!failed && !silent)
		q->health->latency_ms = loop_now_ms(q->l->o.loop) - q->asked_ms;
	/* Lookups may work although one directory cannot be listed. */
	if (q->writer && failed && silent && !q->is_watch)
		outage_confirm(q, outage_is_error(code) ? err->msg
							: "request failed");
	if (q->writer)
		outage_answer(q, failed || expired ? OUTAGE_UNCHECKED : code,
			      err);
	free(q);
}

/* Returns NULL if the writer has been answered without a request. */
static struct outage_request *outage_begin(struct loader *l,
					   const struct inode_view *dir,
					   schema_bytes name,
					   struct loader_wait *w, bool is_watch)
{
	const uint32_t mount = dir->mount;
	struct mount_health *h = health_of(l, mount);
	const uint64_t now_ms = loop_now_ms(l->o.loop);
	const struct ufs_expiry *e = expiry_of(l, mount);
	const unsigned waits_ended = e->waits_ended;
	const bool down = outage_is_active(l, mount) &&
			  !has_awaited_renewal(e, waits_ended);
	struct outage_request *q;

	if (down && now_ms < h->next_probe_ms[is_watch]) {
		w->found = (struct loader_found){ 0 };
		w->done(w, OUTAGE_UNCHECKED, NULL);
		return NULL;
	}
	h->next_probe_ms[is_watch] = now_ms + PROBE_EVERY_MS;
	q = mem_alloc(sizeof(*q) + name.len + 1);
	memcpy(q->name, name.ptr, name.len);
	q->dir = dir->id;
	q->asked_ms = now_ms;
	q->l = l;
	q->writer = w;
	q->wait.is_patient = w->is_patient;
	q->is_watch = is_watch;
	q->health = h;
	q->mount = mount;
	q->answers = h->answers;
	q->failures = h->failures;
	q->waits_ended = waits_ended;
	if (down)
		loop_timer_start(l->o.loop, &q->timeout, PROBE_TIMEOUT_MS,
				 on_timeout);
	else
		timeout_start(q);
	return q;
}

void outage_stat(struct loader *l, const struct inode_view *dir,
		 schema_bytes name, struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err))
{
	struct outage_request *q;

	w->done = done;
	q = outage_begin(l, dir, name, w, false);
	if (q)
		loader_find(l, dir, name, &q->wait, on_loader_done);
}

void outage_list(struct loader *l, const struct inode_view *dir,
		 struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err))
{
	struct outage_request *q;

	w->done = done;
	q = outage_begin(l, dir, (schema_bytes){ "", 0 }, w, false);
	if (q)
		loader_list(l, dir->id, false, &q->wait, on_loader_done);
}

struct loader_wait *outage_watch(struct loader *l, const struct inode_view *dir,
				 struct loader_wait *w)
{
	struct outage_request *q =
		outage_begin(l, dir, (schema_bytes){ "", 0 }, w, true);

	if (!q)
		return NULL;
	q->wait.done = on_loader_done;
	return &q->wait;
}
