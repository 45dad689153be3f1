/*
 * The gateways' cache of directory entries and extended attributes, which are
 * valid as long as their leases from the master.
 *
 * Unlike a mountpoint, this process passes nothing on to another cache, so it
 * acknowledges invalidations immediately.  Replies that the master will not
 * invalidate are not cached: missing names, and entries that their mount
 * revalidates against the storage periodically.
 *
 * All loops share the cache under one lock, and get copies of its entries.
 */
#include "api/files/files_state.h"
#include "runtime/memory/job_memory.h"

#include <stdlib.h>

enum { XATTRS_BYTES = 64 << 20 }; /* above this, the oldest are evicted */

/* The names and values follow `at` in the same allocation. */
struct cached_xattrs {
	struct list link;
	atomic_uint references; /* the cache, and each user */
	uint64_t id;
	struct lease_stamp stamp;
	size_t bytes;
	schema_xattr_array all;
	struct xattr at[];
};

const schema_xattr_array files_no_xattrs;

/* ---- names ---- */

static const void *bytes_append(char **to, const void *from, size_t len)
{
	const char *at = *to;

	if (len)
		*to = mempcpy(*to, from, len);
	return at;
}

const struct attr *files_cached(const struct api_files *f, uint64_t dir,
				schema_bytes name, struct cached_entry *room)
{
	struct files_shared *s = f->shared;
	struct attr *a = &room->name.attr;
	char *to = room->bytes;
	bool valid;

	mutex_lock(&s->lock);
	valid = s->leases &&
		names_get(&s->names, dir, name.ptr, name.len, &room->name) &&
		leases_is_valid(s->leases, a->id, room->name.stamp) &&
		a->version.len + a->target.len <= sizeof(room->bytes);
	if (valid) {
		a->version.ptr =
			bytes_append(&to, a->version.ptr, a->version.len);
		a->target.ptr = bytes_append(&to, a->target.ptr, a->target.len);
	}
	mutex_unlock(&s->lock);
	return valid ? a : NULL;
}

uint64_t files_cache_epoch(const struct api_files *f)
{
	struct files_shared *s = f->shared;
	uint64_t epoch;

	mutex_lock(&s->lock);
	epoch = s->leases ? leases_epoch(s->leases) : 0;
	mutex_unlock(&s->lock);
	return epoch;
}

/* The first loop's replies arrive in order with the renewals. */
static bool may_cache_locked(const struct api_files *f, uint64_t epoch)
{
	const struct files_shared *s = f->shared;

	return s->leases &&
	       (f->api == s->first || epoch == leases_epoch(s->leases));
}

static void cache_entry(struct api_files *f, uint64_t epoch, uint64_t dir,
			schema_bytes name, const struct attr *a,
			uint64_t leased)
{
	struct files_shared *s = f->shared;

	mutex_lock(&s->lock);
	if (leased && may_cache_locked(f, epoch))
		names_put(&s->names, dir, name.ptr, name.len, a,
			  leases_stamp_entry(s->leases, dir, a, leased, true));
	mutex_unlock(&s->lock);
}

/* A lookup that is reported to the prefetcher on the first loop. */
struct lookup_note {
	struct task task;
	struct files_shared *shared;
	uint64_t dir;
	struct lookup_reply reply; /* without its strings and arrays */
};

static void on_lookup_note(struct task *t)
{
	struct lookup_note *n = container_of(t, struct lookup_note, task);

	name_prefetch_note_lookup(n->shared->prefetch, n->dir, &n->reply);
	free(n);
}

void files_cache_lookup(struct api_files *f, uint64_t epoch, uint64_t dir,
			schema_bytes name, const struct lookup_reply *reply)
{
	struct lookup_note *n;

	if (!reply->attr.id || !reply->change)
		return;
	cache_entry(f, epoch, dir, name, &reply->attr, reply->leased);
	n = mem_alloc(sizeof(*n));
	n->shared = f->shared;
	n->dir = dir;
	n->reply = (struct lookup_reply){
		.attr = { .id = reply->attr.id, .mode = reply->attr.mode },
		.change = reply->change,
		.leased = reply->leased,
	};
	loop_post(f->shared->first->loop, &n->task, on_lookup_note);
}

void files_cache_root(struct api_files *f, uint64_t epoch,
		      const struct getattr_reply *reply)
{
	cache_entry(f, epoch, FILES_ROOT, (schema_bytes){ "", 0 }, &reply->attr,
		    reply->leased);
}

void files_cache_page(struct api_files *f, uint64_t epoch, uint64_t dir,
		      const struct list_reply *page)
{
	struct files_shared *s = f->shared;
	struct lease_stamp stamp;
	const struct dirent *e;

	mutex_lock(&s->lock);
	if (page->leased && page->change && may_cache_locked(f, epoch)) {
		stamp = leases_stamp(s->leases, dir, page->leased, true);
		for (size_t i = 0; i < page->entries.n; i++) {
			e = &page->entries.at[i];
			names_put(&s->names, dir, e->name.ptr, e->name.len,
				  &e->attr, stamp);
		}
	}
	mutex_unlock(&s->lock);
}

struct lease_stamp files_stamp(struct api_files *f, uint64_t epoch,
			       uint64_t dir, const struct attr *a,
			       uint64_t leased)
{
	struct files_shared *s = f->shared;
	struct lease_stamp stamp = { 0 };

	mutex_lock(&s->lock);
	if (may_cache_locked(f, epoch))
		stamp = leases_stamp_entry(s->leases, dir, a, leased, true);
	mutex_unlock(&s->lock);
	return stamp;
}

bool files_stamp_is_valid(const struct api_files *f, uint64_t id,
			  struct lease_stamp stamp)
{
	struct files_shared *s = f->shared;
	bool valid;

	mutex_lock(&s->lock);
	valid = s->leases && leases_is_valid_at_any_age(s->leases, id, stamp);
	mutex_unlock(&s->lock);
	return valid;
}

void files_invalidate(struct api_files *f, uint64_t id)
{
	struct files_shared *s = f->shared;

	mutex_lock(&s->lock);
	if (s->leases)
		leases_invalidate(s->leases, id);
	mutex_unlock(&s->lock);
}

/* ---- extended attributes ---- */

struct xattrs_call {
	struct cluster_call call;
	struct api_request *request;
	uint64_t id;
	/* The stamp of the entry's attributes when the call started.  The reply
	 * is at least as recent, and a change of the extended attributes also
	 * invalidates the attributes. */
	struct lease_stamp stamp;
	files_xattrs_fn done;
	void *arg;
};

void files_put_xattrs(const schema_xattr_array *xattrs)
{
	struct cached_xattrs *k;

	if (!xattrs || xattrs == &files_no_xattrs)
		return;
	k = container_of(xattrs, struct cached_xattrs, all);
	if (atomic_fetch_sub(&k->references, 1) == 1)
		free(k);
}

static void xattrs_drop_locked(struct files_shared *s, struct cached_xattrs *k)
{
	map_remove(&s->xattrs, k->id);
	list_remove(&k->link);
	s->xattrs_bytes -= k->bytes;
	files_put_xattrs(&k->all);
}

static void xattrs_trim_locked(struct files_shared *s, size_t bytes)
{
	while (s->xattrs_bytes > bytes)
		xattrs_drop_locked(s,
				   list_entry(list_pop_front(&s->xattrs_by_age),
					      struct cached_xattrs, link));
}

static void xattrs_cache_put(struct files_shared *s,
			     const struct xattrs_call *c,
			     const schema_xattr_array *all)
{
	struct cached_xattrs *k, *old;
	size_t i, bytes = sizeof(*k);
	struct xattr *x;
	char *to;

	for (i = 0; i < all->n; i++)
		bytes +=
			sizeof(*x) + all->at[i].name.len + all->at[i].value.len;
	k = mem_alloc(bytes);
	atomic_init(&k->references, 1);
	k->id = c->id;
	k->stamp = c->stamp;
	k->bytes = bytes;
	k->all = (schema_xattr_array){ k->at, all->n };
	to = (char *)(k->at + all->n);
	for (i = 0; i < all->n; i++) {
		x = &k->at[i];
		*x = all->at[i];
		x->name.ptr = bytes_append(&to, x->name.ptr, x->name.len);
		x->value.ptr = bytes_append(&to, x->value.ptr, x->value.len);
	}
	mutex_lock(&s->lock);
	old = map_get(&s->xattrs, k->id);
	if (old)
		xattrs_drop_locked(s, old);
	map_put(&s->xattrs, k->id, k);
	list_push_back(&s->xattrs_by_age, &k->link);
	s->xattrs_bytes += bytes;
	xattrs_trim_locked(s, XATTRS_BYTES);
	mutex_unlock(&s->lock);
}

const schema_xattr_array *files_cached_xattrs(const struct api_files *f,
					      const struct attr *a)
{
	struct files_shared *s = f->shared;
	struct cached_xattrs *k;

	if (!(a->flags & ATTR_HAS_XATTRS))
		return &files_no_xattrs;
	mutex_lock(&s->lock);
	k = map_get(&s->xattrs, a->id);
	if (k && s->leases && leases_is_valid(s->leases, a->id, k->stamp))
		atomic_fetch_add(&k->references, 1);
	else
		k = NULL;
	mutex_unlock(&s->lock);
	return k ? &k->all : NULL;
}

static void on_xattrs(struct cluster_call *call, int code, const void *reply)
{
	struct xattrs_call *c = container_of(call, struct xattrs_call, call);
	const struct xattrs_reply *r = reply;
	struct api_request *req = c->request;

	if (code)
		req->err = call->err;
	else if (c->stamp.position)
		xattrs_cache_put(req->api->files->shared, c, &r->xattrs);
	c->done(req, code, code ? NULL : &r->xattrs, c->arg);
	api_request_release(req);
	free(c);
}

void files_xattrs(struct api_request *req, const struct attr *attr,
		  files_xattrs_fn done, void *arg)
{
	const struct api_files *f = req->api->files;
	const schema_xattr_array *known = files_cached_xattrs(f, attr);
	struct known_name name;
	struct xattrs_call *c;

	if (known) {
		done(req, 0, known, arg);
		files_put_xattrs(known);
		return;
	}
	c = mem_alloc(sizeof(*c));
	c->request = req;
	c->id = attr->id;
	c->done = done;
	c->arg = arg;
	mutex_lock(&f->shared->lock);
	if (names_get_id(&f->shared->names, attr->id, &name))
		c->stamp = name.stamp;
	mutex_unlock(&f->shared->lock);
	api_request_hold(req);
	client_run(req->api->client, &c->call, client_xattrs(attr->id),
		   on_xattrs);
}

const struct xattr *files_xattr(const schema_xattr_array *xattrs,
				const char *name)
{
	const size_t len = strlen(name);

	for (size_t i = 0; i < xattrs->n; i++)
		if (xattrs->at[i].name.len == len &&
		    memcmp(xattrs->at[i].name.ptr, name, len) == 0)
			return &xattrs->at[i];
	return NULL;
}

/* ---- startup and shutdown ---- */

static bool on_changed(void *, uint64_t)
{
	return true;
}

static void on_relisted(void *, uint64_t)
{
}

static struct api_files *files_for_loop(struct files_shared *s, struct api *api)
{
	struct api_files *f = mem_alloc(sizeof(*f));

	f->api = api;
	f->shared = s;
	list_init(&f->downloads);
	list_init(&f->in_use.link);
	return f;
}

struct api_files *files_new(struct api *api)
{
	struct files_shared *s = mem_alloc(sizeof(*s));
	const struct leases_options o = {
		.client = api->client,
		.session = role_lease_session(api->env),
		.changed = on_changed,
		.relisted = on_relisted,
		.owner = api,
		.lock = &s->lock,
	};
	const struct region_options space = {
		.memory = job_memory_cap(JOB_CLIENT_NAMES, 2 * NAMES_MEMORY),
		.disk = api->env->config->metadata_cache_disk,
		.dir = api->env->dir,
	};

	s->first = api;
	s->session = o.session;
	mutex_init(&s->lock);
	s->leases = leases_new(api->loop, &o);
	names_init(&s->names, &space);
	s->names.with_bytes = true;
	s->prefetch = name_prefetch_new(&(struct name_prefetch_options){
		.client = o.client,
		.leases = s->leases,
		.session = o.session,
		.names = &s->names,
		.lock = &s->lock,
	});
	map_init(&s->xattrs);
	list_init(&s->xattrs_by_age);
	return files_for_loop(s, api);
}

struct api_files *files_share(struct api_files *first, struct api *api)
{
	return files_for_loop(first->shared, api);
}

void files_stop(struct api_files *files, void (*closed)(void *api))
{
	struct files_shared *s = files->shared;
	struct leases *leases = s->leases;

	name_prefetch_free(s->prefetch);
	s->prefetch = NULL;
	s->session = 0;
	mutex_lock(&s->lock);
	s->leases = NULL;
	mutex_unlock(&s->lock);
	leases_close(leases, true, closed);
}

void files_free(struct api_files *files)
{
	struct files_shared *s = files->shared;

	if (files->api == s->first) {
		xattrs_trim_locked(s, 0);
		map_close(&s->xattrs);
		names_close(&s->names);
		mutex_close(&s->lock);
		free(s);
	}
	free(files);
}
