/*
 * Tracks the age of cached metadata, and revalidates it against the storage on
 * use.
 */

#include "master/metadata/freshness.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "base/snapshot_mount.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/tree/restored.h"
#include "master/metadata/listing.h"
#include "master/metadata/own_options.h"

#define LOG_MODULE "master"
#include "runtime/report/log_job.h"

enum {
	TIMEOUT_MS = 2000,   /* how long a client waits for the storage */
	JOB_MS = 10000,      /* the same in a job, after each pause */
	EXPIRED_MS = 20000,  /* the same after freshness_expire() */
	RESTORED_MS = 10000, /* the same for the names of a backup */
	RETRY_MS = 5000,     /* between probes of an unreachable storage */
	ASKED_MAX = 65536,   /* names in each map */
	EXPIRED_BITS = 1 << 24,
	/* After this many were used without a pause, guesses do not expire. */
	GUESSES_ENOUGH = 32,
	GUESS_PAUSE_MS = 60000,
};

struct mount_freshness {
	uint64_t interval_ms;
	bool replaceable, is_auto;
	bool unreachable;  /* the storage has failed or timed out */
	bool is_down;      /* the same, by the rules for restored names */
	uint64_t tried_ms; /* time of the last request, to space out probes */
	uint64_t guesses_used, guess_used_ms;
};

/* A revalidation request.  It may continue after its waiter has timed out. */
struct revalidation_request {
	struct loader_wait wait;
	struct timer timeout;
	struct timer patience; /* runs while it waits for a group */
	struct loader *l;
	struct revalidation *waiter; /* NULL: already notified */
	uint32_t mount;
	uint64_t id;      /* the inode being looked up; 0 for a listing */
	uint64_t dir;     /* the directory being listed; 0 for a lookup */
	bool is_restored; /* It checks names of a backup. */
	unsigned pages;   /* pages received when the timer last fired */
};

static struct namespace *tree(const struct loader *l)
{
	return journal_namespace(l->o.journal);
}

void freshness_init(struct freshness *f)
{
	map_init(&f->mounts);
	f->expired = NULL;
	map_init(&f->renewed);
	map_init(&f->asked[0]);
	map_init(&f->asked[1]);
	map_init(&f->tried[0]);
	map_init(&f->tried[1]);
	map_init(&f->guesses[0]);
	map_init(&f->guesses[1]);
}

void freshness_close(struct freshness *f)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&f->mounts, &at)))
		free(slot->value);
	map_close(&f->mounts);
	free(f->expired);
	map_close(&f->renewed);
	map_close(&f->asked[0]);
	map_close(&f->asked[1]);
	map_close(&f->tried[0]);
	map_close(&f->tried[1]);
	map_close(&f->guesses[0]);
	map_close(&f->guesses[1]);
}

void freshness_forget(struct freshness *f, uint32_t mount)
{
	free(map_remove(&f->mounts, mount));
}

/* With an interval of 0, the lookup of each open has just checked the file.
 * Snapshots and commits of the Hub never change. */
bool freshness_mount_is_replaceable(const struct namespace *ns, uint32_t mount)
{
	const uint64_t interval_ms = own_options_of(ns, mount).sync_interval_ms;
	struct mount_view v;

	if (interval_ms != SYNC_NEVER)
		return interval_ms > 0;
	return !namespace_mount(ns, mount, &v) &&
	       !uri_is_snapshot(v.uri.ptr, v.uri.len) &&
	       !hub_has_uri(v.uri.ptr, v.uri.len);
}

bool freshness_mount_is_directory(const struct namespace *ns, uint32_t mount)
{
	struct mount_view v;

	return !namespace_mount(ns, mount, &v) && v.uri.len > strlen("file:") &&
	       memcmp(v.uri.ptr, "file:", strlen("file:")) == 0;
}

static struct mount_freshness *freshness_of(struct loader *l, uint32_t mount)
{
	struct mount_freshness *m = map_get(&l->fresh.mounts, mount);

	if (!m) {
		m = mem_alloc(sizeof(*m));
		m->interval_ms =
			own_options_of(tree(l), mount).sync_interval_ms;
		m->is_auto = own_options_of(tree(l), mount).sync_is_auto;
		m->replaceable = freshness_mount_is_replaceable(tree(l), mount);
		map_put(&l->fresh.mounts, mount, m);
	}
	return m;
}

uint64_t freshness_interval(struct loader *l, uint32_t mount)
{
	return mount ? freshness_of(l, mount)->interval_ms : SYNC_NEVER;
}

bool freshness_is_replaceable(const struct loader *l, uint32_t mount)
{
	const struct mount_freshness *m = map_get(&l->fresh.mounts, mount);

	return m ? m->replaceable
		 : mount && freshness_mount_is_replaceable(tree(l), mount);
}

static bool was_ever_expired(const struct freshness *f, uint64_t hash)
{
	return f->expired &&
	       f->expired[hash % EXPIRED_BITS / 8] >> hash % 8 & 1;
}

static void note_renewed(struct freshness *f, uint64_t hash)
{
	if (!was_ever_expired(f, hash))
		return;
	if (f->renewed.used >= ASKED_MAX) {
		map_close(&f->renewed);
		map_init(&f->renewed);
	}
	map_put(&f->renewed, hash, f);
}

static void put_bounded(struct map maps[2], uint64_t key, void *value)
{
	if (maps[0].used >= ASKED_MAX) {
		map_close(&maps[1]);
		maps[1] = maps[0];
		map_init(&maps[0]);
	}
	map_put(&maps[0], key, value);
}

void freshness_note(struct loader *l, uint64_t hash, uint64_t asked_ms)
{
	note_renewed(&l->fresh, hash);
	put_bounded(l->fresh.asked, hash, (void *)(uintptr_t)(asked_ms + 1));
}

/* ---- age ---- */

static uint64_t hash_of(const struct inode_view *v)
{
	return negative_hash(v->parent, v->name.ptr, v->name.len);
}

void freshness_expire(struct loader *l, const struct inode_view *v)
{
	struct freshness *f = &l->fresh;
	const uint64_t hash = hash_of(v);

	if (!f->expired)
		f->expired = mem_alloc(EXPIRED_BITS / 8);
	f->expired[hash % EXPIRED_BITS / 8] |= (uint8_t)(1 << hash % 8);
	map_remove(&f->renewed, hash);
}

bool freshness_is_expired(const struct loader *l, const struct inode_view *v)
{
	const struct freshness *f = &l->fresh;

	return f->expired && S_ISDIR(v->mode) &&
	       was_ever_expired(f, hash_of(v)) &&
	       !map_get(&f->renewed, hash_of(v));
}

/* Uses the wall clock, as the journal does.  If the clock was set back,
 * everything counts as stale. */
static uint64_t listing_age_ms(const struct loader *l,
			       const struct inode_view *dir)
{
	const uint64_t now_ms = l->o.wall_ms(l->o.owner);

	return dir->complete_ms && now_ms >= dir->complete_ms
		       ? now_ms - dir->complete_ms
		       : UINT64_MAX;
}

static bool was_listed(const struct loader *l, const struct inode_view *dir,
		       uint64_t interval_ms)
{
	return listing_age_ms(l, dir) < interval_ms;
}

static uint64_t age_in(const struct loader *l, const struct map asked[2],
		       const struct inode_view *v)
{
	const uint64_t hash = hash_of(v);
	uintptr_t at = (uintptr_t)map_get(&asked[0], hash);

	if (!at)
		at = (uintptr_t)map_get(&asked[1], hash);
	return at ? loop_now_ms(l->o.loop) - (at - 1) : UINT64_MAX;
}

static uint64_t lookup_age_ms(const struct loader *l,
			      const struct inode_view *v)
{
	return age_in(l, l->fresh.asked, v);
}

uint64_t freshness_age_ms(const struct loader *l, const struct inode_view *v)
{
	const uint64_t age_ms = lookup_age_ms(l, v);
	struct inode_view dir;

	return !namespace_get(tree(l), v->parent, &dir) &&
			       was_listed(l, &dir, age_ms)
		       ? listing_age_ms(l, &dir)
		       : age_ms;
}

/* An unreachable storage is only probed every RETRY_MS. */
static bool may_query(const struct loader *l, const struct mount_freshness *m)
{
	return !m->unreachable ||
	       loop_now_ms(l->o.loop) - m->tried_ms >= RETRY_MS;
}

bool freshness_may_query(struct loader *l, uint32_t mount)
{
	return may_query(l, freshness_of(l, mount));
}

/* A storage that is only slow, or fails for one name, still gets each check. */
static bool may_check(struct loader *l, uint32_t mount)
{
	const struct mount_freshness *m = freshness_of(l, mount);

	return !m->is_down || may_query(l, m);
}

/* The storage says nothing about a file that is not persisted. */
bool freshness_is_unchecked(const struct loader *l, const struct inode_view *v)
{
	return restored_has(tree(l), v->parent) && !v->is_mount_point &&
	       (S_ISDIR(v->mode) || v->persistence == PERSISTED) &&
	       lookup_age_ms(l, v) == UINT64_MAX;
}

static bool must_check(struct loader *l, const struct inode_view *v,
		       uint64_t waited_ms)
{
	return freshness_is_unchecked(l, v) && !l->stopped &&
	       !persist_ops_hide_dir(tree(l), v->parent) &&
	       !persist_ops_hide_name(tree(l), v->parent, v->name) &&
	       age_in(l, l->fresh.tried, v) >= RETRY_MS + waited_ms &&
	       may_check(l, v->mount);
}

bool freshness_find_unchecked(struct loader *l, const struct inode_view *v,
			      uint64_t began_ms, struct inode_view *out)
{
	const uint64_t waited_ms = loop_now_ms(l->o.loop) - began_ms;
	struct inode_view at = *v;
	bool found = false;

	if (!restored_has_above(tree(l), v->id))
		return false;
	while (at.mount && !at.is_mount_point) {
		if (must_check(l, &at, waited_ms)) {
			*out = at;
			found = true;
		}
		if (namespace_get(tree(l), at.parent, &at))
			break;
	}
	return found;
}

bool freshness_listing_is_unchecked(struct loader *l,
				    const struct inode_view *dir)
{
	return restored_has(tree(l), dir->id) &&
	       !persist_ops_hide_dir(tree(l), dir->id) &&
	       may_check(l, dir->mount);
}

void freshness_note_guess(struct loader *l, uint64_t dir)
{
	put_bounded(l->fresh.guesses, dir, l);
}

static void confirm_guess(struct loader *l, struct mount_freshness *m,
			  uint64_t dir)
{
	const bool was_young = map_remove(&l->fresh.guesses[0], dir);

	if (!map_remove(&l->fresh.guesses[1], dir) && !was_young)
		return;
	m->guesses_used++;
	m->guess_used_ms = loop_now_ms(l->o.loop);
}

/* Call it when a program uses the directory. */
static bool is_old_guess(struct loader *l, uint64_t dir)
{
	struct mount_freshness *m;
	struct inode_view v;

	if ((!map_get(&l->fresh.guesses[0], dir) &&
	     !map_get(&l->fresh.guesses[1], dir)) ||
	    namespace_get(tree(l), dir, &v))
		return false;
	m = freshness_of(l, v.mount);
	if (loop_now_ms(l->o.loop) - m->guess_used_ms >= GUESS_PAUSE_MS)
		m->guesses_used = 0;
	if (m->guesses_used < GUESSES_ENOUGH && v.complete_ms &&
	    !was_listed(l, &v, l->o.negative_ttl_ms))
		return true;
	confirm_guess(l, m, dir);
	return false;
}

bool freshness_is_stale(struct loader *l, const struct inode_view *v)
{
	const struct mount_freshness *m;
	struct inode_view dir;

	if (!v->mount || v->is_mount_point)
		return false;
	if (must_check(l, v, 0))
		return true;
	m = freshness_of(l, v->mount);
	if (freshness_is_expired(l, v) || is_old_guess(l, v->parent))
		return may_query(l, m);
	if (m->interval_ms == SYNC_NEVER || !may_query(l, m))
		return false;
	return !m->interval_ms ||
	       (namespace_get(tree(l), v->parent, &dir) == 0 &&
		!was_listed(l, &dir, m->interval_ms) &&
		lookup_age_ms(l, v) >= m->interval_ms);
}

bool freshness_listing_is_stale(struct loader *l, const struct inode_view *dir)
{
	const struct mount_freshness *m;

	if (!dir->mount)
		return false;
	if (freshness_listing_is_unchecked(l, dir))
		return true;
	m = freshness_of(l, dir->mount);
	if (is_old_guess(l, dir->id))
		return may_query(l, m);
	return m->interval_ms != SYNC_NEVER && may_query(l, m) &&
	       !was_listed(l, dir, m->interval_ms);
}

bool freshness_listing_is_overdue(struct loader *l, uint64_t dir)
{
	struct inode_view v;

	return !namespace_get(tree(l), dir, &v) && v.complete_ms &&
	       freshness_interval(l, v.mount) &&
	       freshness_listing_is_stale(l, &v);
}

bool freshness_is_maintained(struct loader *l, uint64_t dir)
{
	struct inode_view v;
	uint64_t interval_ms;

	if (namespace_get(tree(l), dir, &v) || restored_has(tree(l), dir))
		return false;
	interval_ms = freshness_interval(l, v.mount);
	return interval_ms == SYNC_NEVER || (interval_ms && v.complete_ms);
}

/* ---- revalidation ---- */

static uint64_t timeout_of(const struct loader *l)
{
	return l->o.mounts->env.is_job ? JOB_MS : TIMEOUT_MS;
}

static void notify_waiter(struct revalidation_request *a)
{
	struct revalidation *w = a->waiter;
	struct loader *l = a->l;
	struct inode_view v;

	/* The waiter must not ask again at once if the check has failed. */
	if (w && a->is_restored) {
		const uint64_t now_ms = loop_now_ms(l->o.loop);

		freshness_of(l, a->mount)->tried_ms = now_ms;
		if (a->id && !namespace_get(tree(l), a->id, &v) &&
		    freshness_is_unchecked(l, &v))
			put_bounded(l->fresh.tried, hash_of(&v),
				    (void *)(uintptr_t)(now_ms + 1));
	}
	a->waiter = NULL;
	if (w)
		w->done(w);
}

static void mark_unreachable(struct loader *l, uint32_t mount, const char *why)
{
	struct mount_freshness *m = freshness_of(l, mount);

	if (!m->unreachable)
		log_job_warn(
			LOG_JOB_UNREACHABLE, "storage is unreachable",
			"mount=%u error=\"%s\" effect=\"cached metadata is "
			"served regardless of its age\"",
			mount, why);
	m->unreachable = true;
}

void freshness_note_outage(struct loader *l, uint32_t mount, const char *why)
{
	mark_unreachable(l, mount, why);
	freshness_of(l, mount)->is_down = true;
	freshness_of(l, mount)->tried_ms = loop_now_ms(l->o.loop);
}

static void on_revalidated(struct loader_wait *wait, int code,
			   const struct err *err)
{
	struct revalidation_request *a =
		container_of(wait, struct revalidation_request, wait);

	loop_timer_stop(&a->timeout);
	freshness_of(a->l, a->mount)->is_down = outage_is_error(code);
	if (loader_is_away(code)) {
		mark_unreachable(a->l, a->mount, err->msg);
	} else {
		freshness_of(a->l, a->mount)->unreachable = false;
		confirm_guess(a->l, freshness_of(a->l, a->mount), a->dir);
	}
	notify_waiter(a);
	free(a);
}

/* The timeout is extended while a listing keeps delivering pages. */
static void on_timeout(struct timer *t)
{
	struct revalidation_request *a =
		container_of(t, struct revalidation_request, timeout);
	const unsigned pages = a->dir ? listing_pages(a->l, a->dir) : 0;

	if (pages != a->pages) {
		a->pages = pages;
		loop_timer_start(a->l->o.loop, t,
				 a->is_restored ? RESTORED_MS
						: timeout_of(a->l),
				 on_timeout);
		return;
	}
	mark_unreachable(a->l, a->mount, "request timed out");
	freshness_of(a->l, a->mount)->is_down |= a->is_restored;
	notify_waiter(a);
}

/* A client does not wait for a storage that was just unreachable.  After a
 * pause in a job or with `auto`, that knowledge is too old to serve stale names
 * at once. */
static uint64_t probe_timeout(const struct loader *l,
			      const struct mount_freshness *m)
{
	const bool has_paused = loop_now_ms(l->o.loop) - m->tried_ms >= JOB_MS;

	return (l->o.mounts->env.is_job || m->is_auto) && has_paused
		       ? TIMEOUT_MS
		       : 0;
}

static struct revalidation_request *request_new(
	struct loader *l, uint32_t mount, uint64_t timeout_ms,
	struct revalidation *w, void (*done)(struct revalidation *w))
{
	struct mount_freshness *m = freshness_of(l, mount);
	struct revalidation_request *a = mem_alloc(sizeof(*a));

	a->l = l;
	a->mount = mount;
	a->waiter = w;
	w->done = done;
	loop_timer_start(l->o.loop, &a->timeout,
			 m->unreachable ? probe_timeout(l, m) : timeout_ms,
			 on_timeout);
	m->tried_ms = loop_now_ms(l->o.loop);
	return a;
}

static void request_send(struct revalidation_request *a,
			 const struct inode_view *v)
{
	const bool fresh = !freshness_interval(a->l, v->mount);

	if (a->dir)
		loader_list(a->l, v->id, fresh, &a->wait, on_revalidated);
	else
		loader_stat(a->l, v->parent, v->name.ptr, v->name.len, fresh,
			    &a->wait, on_revalidated);
}

static void request_resume(struct revalidation_request *a)
{
	struct inode_view v, dir;

	if (namespace_get(tree(a->l), a->dir ? a->dir : a->id, &v) ||
	    namespace_get(tree(a->l), a->dir ? a->dir : v.parent, &dir) ||
	    was_listed(a->l, &dir, freshness_interval(a->l, a->mount)))
		on_revalidated(&a->wait, 0, NULL);
	else
		request_send(a, &v);
}

static void on_group_ended(struct loader_wait *wait, int, const struct err *)
{
	struct revalidation_request *a =
		container_of(wait, struct revalidation_request, wait);

	loop_timer_stop(&a->patience);
	request_resume(a);
}

static void on_patience_over(struct timer *t)
{
	struct revalidation_request *a =
		container_of(t, struct revalidation_request, patience);

	list_remove(&a->wait.link);
	request_resume(a);
}

/* A backup may be days old, so even a probe waits for the storage. */
static void request_extend(struct revalidation_request *a)
{
	const bool is_probe = freshness_of(a->l, a->mount)->is_down;

	loop_timer_stop(&a->timeout);
	loop_timer_start(a->l->o.loop, &a->timeout,
			 is_probe ? TIMEOUT_MS : RESTORED_MS, on_timeout);
}

/* In a job, it first waits for a group that is to refresh `dir`.  A request of
 * its own would make that group's keys useless for the directory. */
static void request_begin(struct revalidation_request *a,
			  const struct inode_view *v, uint64_t dir)
{
	struct loader *l = a->l;
	struct inode_view d;

	a->is_restored = restored_has(tree(l), dir);
	if (a->is_restored)
		request_extend(a);
	a->wait.done = on_group_ended;
	if (l->o.mounts->env.is_job && freshness_interval(l, a->mount) &&
	    !freshness_is_expired(l, v) && !is_old_guess(l, dir) &&
	    list_groups_cover(l, dir) && !namespace_get(tree(l), dir, &d) &&
	    d.complete_ms && list_groups_await(l, &d, &a->wait))
		loop_timer_start(l->o.loop, &a->patience, TIMEOUT_MS,
				 on_patience_over);
	else
		request_send(a, v);
}

void freshness_revalidate(struct loader *l, const struct inode_view *v,
			  struct revalidation *w,
			  void (*done)(struct revalidation *w))
{
	const bool is_expired = freshness_is_expired(l, v);
	struct revalidation_request *a;
	struct inode_view dir;

	if (!is_expired && is_old_guess(l, v->parent) &&
	    !namespace_get(tree(l), v->parent, &dir)) {
		freshness_revalidate_listing(l, &dir, w, done);
		return;
	}
	a = request_new(l, v->mount, is_expired ? EXPIRED_MS : timeout_of(l), w,
			done);
	a->id = v->id;
	request_begin(a, v, v->parent);
}

void freshness_revalidate_listing(struct loader *l,
				  const struct inode_view *dir,
				  struct revalidation *w,
				  void (*done)(struct revalidation *w))
{
	struct revalidation_request *a =
		request_new(l, dir->mount, timeout_of(l), w, done);

	a->dir = dir->id;
	request_begin(a, dir, dir->id);
}
