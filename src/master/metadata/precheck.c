/*
 * Loads the paths of a journal record from the storage before the record is
 * submitted.
 *
 * The precheck follows the paths through the namespace, and looks up the first
 * missing name.  It then starts over, because anything may have changed in the
 * meantime.
 */

#include "master/metadata/precheck.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/tree/restored.h"
#include "core/temp_name.h"
#include "master/metadata/restored_tree.h"
#include "master/metadata/write_plan.h"
#include "ufs/ufs_links.h"

#define LOG_MODULE "master"
#include "runtime/report/log_job.h"

#define PATH_BYTES 8192
#define VALID_PATH "a" /* in every storage */

enum precheck_item {
	FIRST_PATH = 1,
	SECOND_PATH = 2,
	/* The source's name in the target of a rename with `into`. */
	NAME_INSIDE = 4,
	EMPTINESS = 8,
	NEW_NAME = 16, /* whether the storage supports it */
	/* The entries of a restored directory at the first or second path. */
	FIRST_ENTRIES = 32,
	SECOND_ENTRIES = 64,
};

static void precheck_advance(struct precheck *g);

static struct namespace *tree(const struct precheck *g)
{
	return journal_namespace(g->loader->o.journal);
}

int precheck_follow(const struct namespace *ns, const struct path_at *at,
		    struct inode_view *out, schema_bytes *missing)
{
	struct inode_view child;
	schema_bytes name;
	int rv = namespace_get_ino(ns, at->dir, out);

	if (rv)
		return -ESTALE;
	for (size_t i = 0; (name.ptr = path_component(
				    at->path.ptr, at->path.len, &i, &name.len));
	     i += name.len) {
		if (!path_name_ok(name.ptr, name.len))
			return -EINVAL;
		rv = namespace_child(ns, out->id, name.ptr, name.len, &child);
		if (missing)
			*missing = name;
		if (rv)
			return rv;
		*out = child;
	}
	return 0;
}

static void on_loaded(struct loader_wait *w, int code, const struct err *err)
{
	struct precheck *g = container_of(w, struct precheck, wait);

	g->unchecked |= code == OUTAGE_UNCHECKED;
	if (code < 0 && code != -ENOENT) {
		g->done(g, code, err);
		return;
	}
	/* If the name exists, the next component may be missing too. */
	if (code || g->checking == EMPTINESS)
		g->checked |= g->checking;
	precheck_advance(g);
}

static bool is_writable(const struct inode_view *dir)
{
	return dir->mount && (dir->flags & ATTR_WRITABLE);
}

/* A new name must not hide a stored entry, even if it is never stored. */
static bool checks_names(const struct inode_view *dir)
{
	return dir->mount && flags_allow_names(dir->flags);
}

/* Whether the record creates `name`, the first missing component of `at`. */
static bool creates_name(const struct precheck *g, enum precheck_item item,
			 const struct path_at *at, schema_bytes name)
{
	const struct journal_record *r = g->record;
	size_t end = (size_t)((const char *)name.ptr -
			      (const char *)at->path.ptr) +
		     name.len,
	       len;
	const bool last =
		!path_component(at->path.ptr, at->path.len, &end, &len);

	if (r->type == JOURNAL_create)
		return last || r->create.parents;
	return last && item != FIRST_PATH &&
	       !(r->type == JOURNAL_rename && r->rename.exchange);
}

/* Whether the record may be journalled without a reply from the storage about
 * `dir`.  A mountpoint may have its own write type, which only its lookups
 * carry.  So once a writer has found the storage down, all write types may
 * proceed.  Those that wait for the storage fail at that point. */
static bool may_go_unchecked(const struct precheck *g,
			     const struct inode_view *dir)
{
	const bool is_down = outage_is_active(g->loader, dir->mount) ||
			     outage_is_expiry(g->loader, dir->mount);

	return outage_allows_writing(g->loader, dir,
				     is_down ? WRITE_ASYNC_THROUGH
					     : WRITE_INHERITED);
}

/* During an outage, the loader's earlier results do not prove that a name is
 * absent.  Only pending persist operations do. */
static bool is_absent(const struct precheck *g, const struct inode_view *dir,
		      schema_bytes name, bool optional)
{
	if (optional && outage_is_active(g->loader, dir->mount))
		return persist_ops_hide_name(tree(g), dir->id, name) &&
		       !persist_ops_dir_waits(tree(g), dir->id);
	return loader_absent(g->loader, dir, name.ptr, name.len);
}

static void on_retry(struct timer *t)
{
	precheck_advance(container_of(t, struct precheck, retry));
}

/* The record must not find that a name is free because it was forgotten. */
static bool waits_for_forgetting(struct precheck *g, const struct inode_view *v)
{
	if (loader_note_used(g->loader, v))
		return false;
	loop_timer_start(g->loader->o.loop, &g->retry, USE_RETRY_MS, on_retry);
	return true;
}

static void on_revalidated(struct revalidation *w)
{
	precheck_advance(container_of(w, struct precheck, revalidation));
}

/* Returns true if it waits for the check of a name from a backup. */
static bool check_restored_path(struct precheck *g, const struct inode_view *v)
{
	struct inode_view unchecked;

	if (!freshness_find_unchecked(g->loader, v, g->began_ms, &unchecked))
		return false;
	freshness_revalidate(g->loader, &unchecked, &g->revalidation,
			     on_revalidated);
	return true;
}

static void on_tree_checked(void *owner)
{
	precheck_advance(owner);
}

/* The same for the entries of `v`, whose ID may be 0, or for its whole tree. */
static bool check_restored_entries(struct precheck *g, enum precheck_item item,
				   const struct inode_view *v, bool recursive)
{
	if (!v->id || (g->checked & item) || !is_writable(v))
		return false;
	if (recursive && restored_may_have_below(tree(g), v->id))
		restored_tree_check(g->loader, v, on_tree_checked, g);
	else if (freshness_listing_is_unchecked(g->loader, v))
		freshness_revalidate_listing(g->loader, v, &g->revalidation,
					     on_revalidated);
	else
		return false;
	g->checked |= item;
	return true;
}

/* Returns true if it has to wait.  Otherwise `v->id` is the id of the
 * entry at the path, or 0 if there is none. */
static bool load_path(struct precheck *g, enum precheck_item item,
		      const struct path_at *at, struct inode_view *v)
{
	schema_bytes name;
	const int rv = precheck_follow(tree(g), at, v, &name);
	const bool undecided =
		rv == -ENOENT && !(g->checked & item) && checks_names(v);
	const bool optional = undecided && creates_name(g, item, at, name) &&
			      may_go_unchecked(g, v);

	if (rv != -ESTALE &&
	    (waits_for_forgetting(g, v) || check_restored_path(g, v)))
		return true;
	if (!undecided || is_absent(g, v, name, optional)) {
		v->id = rv ? 0 : v->id;
		return false;
	}
	g->checking = item;
	if (optional)
		outage_stat(g->loader, v, name, &g->wait, on_loaded);
	else
		loader_stat(g->loader, v->id, name.ptr, name.len, false,
			    &g->wait, on_loaded);
	return true;
}

/* Returns true if a listing was started.  During an outage, a directory that
 * was created unchecked may be removed based on its cached entries alone,
 * unless the record deletes `all` that the storage has below it. */
static bool load_entries(struct precheck *g, const struct inode_view *v,
			 bool all)
{
	if (!v->id || !S_ISDIR(v->mode) || v->complete_ms || !is_writable(v) ||
	    (g->checked & EMPTINESS))
		return false;
	g->checking = EMPTINESS;
	if (!all && (v->flags & ATTR_UNCHECKED) && may_go_unchecked(g, v))
		outage_list(g->loader, v, &g->wait, on_loaded);
	else
		loader_list(g->loader, v->id, false, &g->wait, on_loaded);
	return true;
}

static bool load_for_remove(struct precheck *g, const struct remove_record *r)
{
	struct inode_view v;

	if (load_path(g, FIRST_PATH, &r->at, &v) ||
	    (!r->cache_only && check_restored_entries(g, FIRST_ENTRIES, &v,
						      r->what == REMOVE_ALL)))
		return true;
	if (r->what == REMOVE_ALL && !r->cache_only && v.id &&
	    (v.flags & ATTR_UNCHECKED))
		return load_entries(g, &v, true);
	/* A stored directory can leave the cache without being empty. */
	if (r->cache_only && v.persistence == PERSISTED)
		return false;
	return r->what == REMOVE_DIRECTORY && load_entries(g, &v, false);
}

static bool load_for_rename(struct precheck *g, const struct rename_record *r)
{
	struct inode_view from, to;

	if (load_path(g, FIRST_PATH, &r->from, &from))
		return true;
	if (!from.id)
		return false;
	if (load_path(g, SECOND_PATH, &r->to, &to))
		return true;
	if (r->into && to.id && S_ISDIR(to.mode) &&
	    load_path(g, NAME_INSIDE, &(struct path_at){ to.id, from.name },
		      &to))
		return true;
	if (check_restored_entries(g, FIRST_ENTRIES, &from, true) ||
	    ((S_ISDIR(from.mode) || r->exchange) &&
	     check_restored_entries(g, SECOND_ENTRIES, &to, r->exchange)))
		return true;
	return !r->keep && !r->exchange && S_ISDIR(from.mode) &&
	       load_entries(g, &to, false);
}

static bool load_missing(struct precheck *g)
{
	const struct journal_record *r = g->record;
	struct inode_view v;

	switch (r->type) {
	case JOURNAL_create:
		return load_path(g, FIRST_PATH, &r->create.at, &v);
	case JOURNAL_rename:
		return load_for_rename(g, &r->rename);
	case JOURNAL_link:
		return load_path(g, FIRST_PATH, &r->link.from, &v) ||
		       load_path(g, SECOND_PATH, &r->link.to, &v);
	case JOURNAL_remove:
		return load_for_remove(g, &r->remove);
	case JOURNAL_set_attr:
		return load_path(g, FIRST_PATH, &r->set_attr.at, &v);
	case JOURNAL_set_xattr:
		return load_path(g, FIRST_PATH, &r->set_xattr.at, &v);
	default:
		return false;
	}
}

/* If the storage could not be opened, it has not rejected the name. */
static void on_name_checked(struct storage_req *r)
{
	struct precheck *g = container_of(r, struct precheck, check);
	const struct err err = r->err;

	storage_req_close(r);
	g->checked |= NEW_NAME;
	if (r->writes && r->code)
		g->done(g, r->code, &err);
	else
		precheck_advance(g);
}

/* Returns the storage path of `name` in the entry `id`, or of the entry itself
 * if `name` is empty.  The caller frees it.  Returns NULL if there is no such
 * path. */
static char *path_in_storage(const struct namespace *ns, uint64_t id,
			     schema_bytes name)
{
	char path[PATH_BYTES];
	const ssize_t len = namespace_ufs_path(ns, id, path, sizeof(path));

	if (len < 0 || (!len && !name.len))
		return NULL;
	return mem_printf("%s%s%.*s", path, len && name.len ? "/" : "",
			  (int)name.len, (const char *)name.ptr);
}

/* Returns the storage that must be able to hold the new entry, or NULL.  `rest`
 * gets the entry's path in the existing directory `dir`. */
static struct storage *storage_of_new(struct loader *l,
				      const struct create_record *r,
				      struct inode_view *dir,
				      schema_bytes *rest)
{
	struct namespace *ns = journal_namespace(l->o.journal);
	const char *end = (const char *)r->at.path.ptr +
			  path_trimmed(r->at.path.ptr, r->at.path.len);
	struct storage *storage;
	schema_bytes name;
	struct err err;

	if (precheck_follow(ns, &r->at, dir, &name) != -ENOENT ||
	    !is_writable(dir))
		return NULL;
	*rest = (schema_bytes){ name.ptr,
				(size_t)(end - (const char *)name.ptr) };
	if ((rest->len > name.len && !r->parents) ||
	    (r->type ? r->type : write_type_of(ns, dir)) == WRITE_MUST_CACHE ||
	    mounts_storage(l->o.mounts, ns, dir->mount, &storage, &err))
		return NULL;
	return storage;
}

/* The keys of link objects and directory markers are longer than their paths.
 */
static int check_new_path(const struct storage *s, const char *path,
			  uint32_t mode, struct err *err)
{
	const bool is_link = S_ISLNK(mode) && storage_has_link_objects(s);
	int rv = storage_check_path(s, path, err);

	if (!rv && (is_link || (S_ISDIR(mode) && storage_has_keys(s)))) {
		char *key = mem_printf("%s%s", path,
				       is_link ? UFS_LINK_SUFFIX : "/");

		rv = storage_check_path(s, key, err);
		free(key);
	}
	return rv;
}

int precheck_new_name(struct loader *l, const struct create_record *r,
		      struct err *err)
{
	struct inode_view dir;
	schema_bytes rest;
	const struct storage *s = storage_of_new(l, r, &dir, &rest);
	char *path;
	int rv;

	if (!s || !storage_can_check_paths(s))
		return 0;
	path = path_in_storage(journal_namespace(l->o.journal), dir.id, rest);
	rv = path ? check_new_path(s, path, r->mode, err) : 0;
	free(path);
	/* The final name may be shorter, and is checked at the rename. */
	if (rv == -ENAMETOOLONG && !S_ISDIR(r->mode) && !r->parents &&
	    temp_name_is_upload_or_copy(rest.ptr, rest.len))
		return 0;
	return rv ? err_wrap(err, rv, "%.*s", (int)MIN(rest.len, NAME_MAX),
			     (const char *)rest.ptr)
		  : 0;
}

/* Returns true if the storage must first be opened for precheck_new_name(). */
static bool open_for_create(struct precheck *g, const struct create_record *r)
{
	struct inode_view dir;
	schema_bytes rest;
	struct storage *s = storage_of_new(g->loader, r, &dir, &rest);

	if (!s || storage_can_check_paths(s))
		return false;
	storage_open(s, &g->check, on_name_checked);
	return true;
}

/* Whether the check of the entry's name was left to its rename. */
static bool awaits_name_check(const struct namespace *ns,
			      const struct inode_view *v)
{
	struct backlog_view b;

	return temp_name_is_upload_or_copy(v->name.ptr, v->name.len) &&
	       backlog_get(ns, v->ino, &b) && b.type != WRITE_MUST_CACHE;
}

/* Checks that the storage supports the new name.  Returns true if the check was
 * started. */
static bool check_move(struct precheck *g, const struct rename_record *r)
{
	const schema_bytes itself = { "", 0 };
	struct inode_view from, to;
	struct storage *storage;
	schema_bytes name;
	struct err err;
	const int rv = precheck_follow(tree(g), &r->to, &to, &name);
	char *was, *is;
	bool checks;

	if ((rv && rv != -ENOENT) ||
	    precheck_follow(tree(g), &r->from, &from, NULL) ||
	    !is_writable(&to) || from.mount != to.mount ||
	    mounts_storage(g->loader->o.mounts, tree(g), to.mount, &storage,
			   &err))
		return false;
	if (!rv)
		name = r->into && S_ISDIR(to.mode) ? from.name : itself;
	was = awaits_name_check(tree(g), &from)
		      ? mem_str(VALID_PATH)
		      : path_in_storage(tree(g), from.id, itself);
	is = path_in_storage(tree(g), to.id, name);
	checks = was && is;
	if (checks)
		storage_check_move(storage, &g->check, was, is, r->exchange,
				   on_name_checked);
	free(was);
	free(is);
	return checks;
}

/* The object may have to move to the link's name later, when its other names
 * are removed.  So check that the storage could move a valid name there. */
static bool check_link(struct precheck *g, const struct link_record *r)
{
	struct storage *storage;
	struct inode_view dir;
	schema_bytes name;
	struct err err;
	char *path;

	if (precheck_follow(tree(g), &r->to, &dir, &name) != -ENOENT ||
	    !is_writable(&dir) ||
	    mounts_storage(g->loader->o.mounts, tree(g), dir.mount, &storage,
			   &err) ||
	    !(path = path_in_storage(tree(g), dir.id, name)))
		return false;
	storage_check_move(storage, &g->check, VALID_PATH, path, false,
			   on_name_checked);
	free(path);
	return true;
}

/* Checks the name that `at` gives to an entry of this mode, in a storage that
 * has link objects (ufs/ufs_links.h).  With `into`, the name stays. */
static int check_link_name(const struct precheck *g, const struct path_at *at,
			   uint32_t mode, bool into, struct err *err)
{
	struct storage *storage;
	struct inode_view v;
	schema_bytes name = { "", 0 };
	const int rv = precheck_follow(tree(g), at, &v, NULL);
	const char *next;

	if ((rv && rv != -ENOENT) || !(v.flags & ATTR_LINKS_MOUNT) ||
	    !is_writable(&v) || (!rv && into && S_ISDIR(v.mode)) ||
	    mounts_storage(g->loader->o.mounts, tree(g), v.mount, &storage,
			   err) ||
	    !storage_has_link_objects(storage))
		return 0;
	for (size_t i = 0, len;
	     (next = path_component(at->path.ptr, at->path.len, &i, &len));
	     i += len)
		name = (schema_bytes){ next, len };
	if (!rv && g->record->type != JOURNAL_rename)
		return 0; /* The name exists, which the namespace reports. */
	if (S_ISLNK(mode) ? ufs_link_name_is_reserved(name.ptr, name.len)
			  : ufs_link_path_len(name.ptr, name.len) > 0)
		return err_set(err, -EINVAL, "%.*s: " UFS_LINK_RESERVED,
			       (int)name.len, (const char *)name.ptr);
	if (S_ISLNK(mode) && name.len > UFS_LINK_NAME_MAX)
		return err_set(err, -ENAMETOOLONG,
			       "the name of a symbolic link is limited to %d "
			       "bytes on this mount",
			       UFS_LINK_NAME_MAX);
	return 0;
}

/* The same for the entry at `from`. */
static int check_link_rename(const struct precheck *g,
			     const struct path_at *from,
			     const struct path_at *to, bool into,
			     struct err *err)
{
	struct inode_view v;

	return precheck_follow(tree(g), from, &v, NULL)
		       ? 0
		       : check_link_name(g, to, v.mode, into, err);
}

static int check_link_names(const struct precheck *g, struct err *err)
{
	const struct journal_record *r = g->record;
	int rv;

	if (r->type == JOURNAL_create)
		return check_link_name(g, &r->create.at, r->create.mode, false,
				       err);
	if (r->type == JOURNAL_link)
		return check_link_rename(g, &r->link.from, &r->link.to, false,
					 err);
	if (r->type != JOURNAL_rename)
		return 0;
	rv = check_link_rename(g, &r->rename.from, &r->rename.to,
			       r->rename.into, err);
	return rv || !r->rename.exchange
		       ? rv
		       : check_link_rename(g, &r->rename.to, &r->rename.from,
					   false, err);
}

static void precheck_advance(struct precheck *g)
{
	const struct journal_record *r = g->record;
	struct err err;

	if (load_missing(g))
		return;
	g->checking = 0;
	g->wait.done = on_loaded;
	if (stored_acls_load(g->loader, r, &g->wait))
		return;
	if (check_link_names(g, &err) ||
	    (r->type == JOURNAL_create &&
	     precheck_new_name(g->loader, &r->create, &err))) {
		/* A program on a mountpoint gets only the errno. */
		log_job_warn(LOG_JOB_CANNOT_WRITE, "cannot write file",
			     "error=\"%s\"", err.msg);
		g->done(g, err.code, &err);
		return;
	}
	if ((g->checked & NEW_NAME) ||
	    (!(r->type == JOURNAL_create && open_for_create(g, &r->create)) &&
	     !(r->type == JOURNAL_rename && check_move(g, &r->rename)) &&
	     !(r->type == JOURNAL_link && check_link(g, &r->link))))
		g->done(g, 0, NULL);
}

void precheck_start(struct precheck *g, struct loader *l,
		    const struct journal_record *record,
		    void (*done)(struct precheck *g, int code,
				 const struct err *err))
{
	*g = (struct precheck){ .done = done, .loader = l, .record = record };
	g->began_ms = loop_now_ms(l->o.loop);
	list_init(&g->retry.link);
	precheck_advance(g);
}
