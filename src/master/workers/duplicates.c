/* Implements duplicates.h. */

#include "master/workers/duplicates.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "base/pinned_version.h"
#include "base/server_time.h"

enum {
	MOUNTS_SEARCHED = 16, /* for each file */
	PARTIAL_HOLDERS = 3,  /* named for each duplicate */
	/* Workers keep a file's info for long, and block reports lag.  So some
	 * duplicates without holders are named too.  Each costs a miss one call
	 * to a peer. */
	UNCACHED_MAX = 2,
};

struct mount_root {
	uint32_t mount;
	uint64_t dir;
	char *uri; /* of `dir` in the storage, with a slash at its end */
	size_t len;
	bool snapshot;
	/* The mounts that may have duplicates; NULL until they are needed. */
	const struct mount_root **related;
	size_t n_related;
};

void duplicates_reset(struct duplicates *d)
{
	for (size_t i = 0; i < d->n_roots; i++) {
		free(d->roots[i].uri);
		free(d->roots[i].related);
	}
	free(d->roots);
	d->roots = NULL;
	d->n_roots = 0;
}

/* ---- related mounts ---- */

static const char *missing_slash(schema_str s)
{
	return s.len && s.ptr[s.len - 1] != '/' ? "/" : "";
}

static void roots_load(struct duplicates *d, const struct namespace *ns)
{
	struct mount_view v = { 0 };
	struct mount_origin o;
	struct mount_root *r;

	while (!namespace_next_mount(ns, v.id, &v) &&
	       mounts_origin(ns, v.id, &o)) {
		d->roots = mem_resize(d->roots, d->n_roots + 1, sizeof(*r));
		r = &d->roots[d->n_roots++];
		*r = (struct mount_root){ v.id, v.root,
					  .snapshot = o.snapshot };
		r->uri = mem_printf("%.*s%s%.*s%s", (int)o.uri.len, o.uri.ptr,
				    missing_slash(o.uri), (int)o.prefix.len,
				    o.prefix.ptr, missing_slash(o.prefix));
		r->len = strlen(r->uri);
	}
}

static bool roots_are_related(struct duplicates *d, const struct namespace *ns,
			      const struct mount_root *a,
			      const struct mount_root *b)
{
	struct storage *of_a, *of_b;

	/* hf://a/b is another repository than hf://a, not a directory of it. */
	if (a->len != b->len && strncmp(a->uri, "hf:", 3) == 0)
		return false;
	return a != b && (a->snapshot || b->snapshot) &&
	       memcmp(a->uri, b->uri, MIN(a->len, b->len)) == 0 &&
	       !mounts_storage(d->mounts, ns, a->mount, &of_a, NULL) &&
	       !mounts_storage(d->mounts, ns, b->mount, &of_b, NULL) &&
	       storage_same_options(of_a, of_b);
}

static int root_compare(const void *key, const void *element)
{
	const uint32_t *mount = key;
	const struct mount_root *r = element;

	return (*mount > r->mount) - (*mount < r->mount);
}

/* Live mounts come first in `related`, then the newest. */
static const struct mount_root *root_get(struct duplicates *d,
					 const struct namespace *ns,
					 uint32_t mount)
{
	struct mount_root *r;

	if (!d->roots)
		roots_load(d, ns);
	r = d->roots ? bsearch(&mount, d->roots, d->n_roots, sizeof(*r),
			       root_compare)
		     : NULL;
	if (!r || r->related)
		return r;
	r->related = mem_array(d->n_roots, sizeof(void *));
	for (int snapshot = 0; snapshot < 2; snapshot++)
		for (size_t i = d->n_roots; i-- > 0;)
			if (d->roots[i].snapshot == snapshot &&
			    roots_are_related(d, ns, r, &d->roots[i]))
				r->related[r->n_related++] = &d->roots[i];
	r->related = mem_resize(r->related, r->n_related + 1, sizeof(void *));
	return r;
}

/* ---- files ---- */

/* Whether the storage has the file's bytes, at its path and version. */
static bool is_in_storage(const struct inode_view *v, const struct file_info *f)
{
	return S_ISREG(v->mode) && v->persistence == PERSISTED &&
	       !f->staged.draft && !f->changing;
}

static bool root_find(const struct namespace *ns, const struct mount_root *root,
		      const char *path, struct inode_view *v)
{
	const size_t path_len = strlen(path);
	const char *name;

	*v = (struct inode_view){ .id = root->dir };
	for (size_t at = 0, len;
	     (name = path_component(path, path_len, &at, &len)); at += len)
		if (namespace_child(ns, v->id, name, len, v))
			return false;
	return v->mount == root->mount;
}

/* Whether `v` is the object at `path`, and has the content of `file`. */
static bool is_duplicate(const struct namespace *ns, const struct inode_view *v,
			 const char *path, const struct file_info *file)
{
	struct file_strings strings;
	struct file_info found;

	/* With hard links, another name's object has supplied the bytes. */
	return v->id == v->file_id && v->length == file->length &&
	       !namespace_locate(ns, v, &found, &strings) &&
	       is_in_storage(v, &found) && strcmp(strings.path, path) == 0 &&
	       server_time_accepts(file->server_time, found.server_time) &&
	       version_same_content(found.version.ptr, found.version.len,
				    file->version.ptr, file->version.len);
}

/* Returns one holder that has all of the file, or else several with parts. */
static unsigned duplicate_holders(const struct workers *w, uint64_t id,
				  uint32_t out[PARTIAL_HOLDERS])
{
	const struct known_worker *k;

	if (holders_get_complete(&w->o.reports->holders, id, out, 1) &&
	    (k = workers_get(w, out[0])) && k->live)
		return 1;
	return workers_holders(w, id, out, PARTIAL_HOLDERS);
}

void duplicates_find(struct duplicates *d, const struct inode_view *v,
		     struct file_info *file,
		     struct duplicate room[FILE_DUPLICATES])
{
	const struct namespace *ns = d->workers->o.tree(d->workers->o.owner);
	const struct mount_root *own = root_get(d, ns, file->mount), *other;
	unsigned n = 0, n_uncached = 0, n_holders, searched = 0;
	struct inode_view at;
	uint64_t uncached[UNCACHED_MAX];
	uint32_t holders[PARTIAL_HOLDERS];
	char *uri;

	if (!own || !own->n_related || !is_in_storage(v, file))
		return;
	uri = mem_printf("%s%.*s", own->uri, (int)file->path.len,
			 (const char *)file->path.ptr);
	for (size_t i = 0; i < own->n_related && searched < MOUNTS_SEARCHED &&
			   n < FILE_DUPLICATES;
	     i++) {
		other = own->related[i];
		if (strncmp(uri, other->uri, other->len) != 0)
			continue;
		searched++;
		if (!root_find(ns, other, uri + other->len, &at))
			continue;
		n_holders = duplicate_holders(d->workers, at.id, holders);
		if ((!n_holders && n_uncached == UNCACHED_MAX) ||
		    !is_duplicate(ns, &at, uri + other->len, file))
			continue;
		for (unsigned k = 0; k < n_holders && n < FILE_DUPLICATES; k++)
			room[n++] = (struct duplicate){ at.id, holders[k] };
		if (!n_holders)
			uncached[n_uncached++] = at.id;
	}
	for (unsigned i = 0; i < n_uncached && n < FILE_DUPLICATES; i++)
		room[n++] = (struct duplicate){ .id = uncached[i] };
	file->duplicates = (schema_duplicate_array){ room, n };
	free(uri);
}
