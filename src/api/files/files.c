/*
 * The gateways' cache of directory entries and extended attributes, which are
 * valid as long as their leases from the master.
 *
 * Unlike a mountpoint, this process passes nothing on to another cache, so it
 * acknowledges invalidations immediately.  Replies that the master will not
 * invalidate are not cached: missing names, and entries that their mount
 * revalidates against the storage periodically.
 */
#include "api/files/files_state.h"

#include <stdlib.h>

enum { XATTRS_BYTES = 64 << 20 }; /* above this, the oldest are evicted */

/* The names and values follow `at` in the same allocation. */
struct cached_xattrs {
	struct list link;
	uint64_t id;
	struct lease_stamp stamp;
	size_t bytes;
	schema_xattr_array all;
	struct xattr at[];
};

/* ---- names ---- */

const struct attr *files_cached(const struct api_files *f, uint64_t dir,
				schema_bytes name, struct known_name *room)
{
	const struct known_name *k =
		names_get(&f->names, dir, name.ptr, name.len, room);

	return k && f->leases &&
			       leases_is_valid(f->leases, k->attr.id, k->stamp)
		       ? &k->attr
		       : NULL;
}

void files_cache_put(struct api_files *f, uint64_t dir, schema_bytes name,
		     const struct attr *a, uint64_t leased, bool lasting)
{
	if (f->leases && leased && lasting)
		names_put(&f->names, dir, name.ptr, name.len, a,
			  leases_stamp_entry(f->leases, dir, a, leased, true));
}

void files_cache_page(struct api_files *f, uint64_t dir,
		      const struct list_reply *page)
{
	struct lease_stamp stamp;
	const struct dirent *e;

	if (!f->leases || !page->leased || !page->change)
		return;
	stamp = leases_stamp(f->leases, dir, page->leased, true);
	for (size_t i = 0; i < page->entries.n; i++) {
		e = &page->entries.at[i];
		names_put(&f->names, dir, e->name.ptr, e->name.len, &e->attr,
			  stamp);
	}
}

void files_invalidate(struct api_files *f, uint64_t id)
{
	if (f->leases)
		leases_invalidate(f->leases, id);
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

static void xattrs_drop(struct api_files *f, struct cached_xattrs *k)
{
	map_remove(&f->xattrs, k->id);
	list_remove(&k->link);
	f->xattrs_bytes -= k->bytes;
	free(k);
}

static void xattrs_trim(struct api_files *f, size_t bytes)
{
	while (f->xattrs_bytes > bytes)
		xattrs_drop(f, list_entry(list_pop_front(&f->xattrs_by_age),
					  struct cached_xattrs, link));
}

static const void *bytes_append(char **to, const void *from, size_t len)
{
	const char *at = *to;

	if (len)
		*to = mempcpy(*to, from, len);
	return at;
}

static void xattrs_cache_put(struct api_files *f, const struct xattrs_call *c,
			     const schema_xattr_array *all)
{
	struct cached_xattrs *k = map_get(&f->xattrs, c->id);
	size_t i, bytes = sizeof(*k);
	struct xattr *x;
	char *to;

	if (k)
		xattrs_drop(f, k);
	for (i = 0; i < all->n; i++)
		bytes +=
			sizeof(*x) + all->at[i].name.len + all->at[i].value.len;
	k = mem_alloc(bytes);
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
	map_put(&f->xattrs, k->id, k);
	list_push_back(&f->xattrs_by_age, &k->link);
	f->xattrs_bytes += bytes;
	xattrs_trim(f, XATTRS_BYTES);
}

const schema_xattr_array *files_cached_xattrs(const struct api_files *f,
					      const struct attr *a)
{
	static const schema_xattr_array none;
	const struct cached_xattrs *k;

	if (!(a->flags & ATTR_HAS_XATTRS))
		return &none;
	k = map_get(&f->xattrs, a->id);
	return k && f->leases && leases_is_valid(f->leases, a->id, k->stamp)
		       ? &k->all
		       : NULL;
}

static void on_xattrs(struct cluster_call *call, int code, const void *reply)
{
	struct xattrs_call *c = container_of(call, struct xattrs_call, call);
	const struct xattrs_reply *r = reply;
	struct api_request *req = c->request;

	if (code)
		req->err = call->err;
	else if (c->stamp.position)
		xattrs_cache_put(req->api->files, c, &r->xattrs);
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
		return;
	}
	c = mem_alloc(sizeof(*c));
	c->request = req;
	c->id = attr->id;
	c->done = done;
	c->arg = arg;
	if (names_get_id(&f->names, attr->id, &name))
		c->stamp = name.stamp;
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

static bool on_changed(void *api ATTR_UNUSED, uint64_t id ATTR_UNUSED)
{
	return true;
}

static void on_relisted(void *api ATTR_UNUSED, uint64_t dir ATTR_UNUSED)
{
}

struct api_files *files_new(struct api *api)
{
	const struct leases_options o = {
		.client = api->client,
		.session = role_lease_session(api->env),
		.changed = on_changed,
		.relisted = on_relisted,
		.owner = api,
	};
	const struct region_options space = {
		.memory = 2 * NAMES_MEMORY,
		.disk = api->env->config->metadata_cache_disk,
		.dir = api->env->dir,
	};
	struct api_files *f = mem_alloc(sizeof(*f));

	f->api = api;
	f->session = o.session;
	f->leases = leases_new(api->loop, &o);
	names_init(&f->names, &space);
	f->names.with_bytes = true;
	f->prefetch = name_prefetch_new(&(struct name_prefetch_options){
		.client = o.client,
		.leases = f->leases,
		.session = o.session,
		.names = &f->names,
	});
	map_init(&f->xattrs);
	list_init(&f->xattrs_by_age);
	list_init(&f->downloads);
	list_init(&f->in_use.link);
	return f;
}

void files_stop(struct api_files *files, void (*closed)(void *api))
{
	struct leases *leases = files->leases;

	name_prefetch_free(files->prefetch);
	files->prefetch = NULL;
	files->leases = NULL;
	files->session = 0;
	leases_close(leases, true, closed);
}

void files_free(struct api_files *files)
{
	xattrs_trim(files, 0);
	map_close(&files->xattrs);
	names_close(&files->names);
	free(files);
}
