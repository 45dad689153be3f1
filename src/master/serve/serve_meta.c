/* Calls that read the tree: answered from memory where it is known, else after
 * under-storage was asked. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/pinned_version.h"
#include "core/namespace/changes/scratch.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/policy/rules.h"
#include "core/namespace/tree/known_dirs.h"
#include "core/namespace/tree/rename_log.h"
#include "core/namespace/tree/restored.h"
#include "master/serve/serve.h"
#include "master/serve/serve_page.h"
#include "runtime/report/metrics.h"
#include "wire/version_check.h"

#define PATH_BYTES 16384

#define ENTRY_HOLDERS 3 /* named for each of them */
#define STAT_HOLDERS  1000

#define RENAMES_PER_CALL 4096

/* No worker that has its only copies is there.  Those that have not come back
 * to a new leader yet are taken to be. */
static bool is_lost(const struct term *t, const struct staged *staged)
{
	const struct known_worker *k;

	for (size_t i = 0; i < staged->workers.n; i++) {
		k = workers_get(&t->workers, staged->workers.at[i]);
		if (k ? k->live : t->worker_wait.registering)
			return false;
	}
	return staged->draft != 0;
}

/* Of a file with several names only the primary has a draft
 * (core/namespace/links/links.h). */
static const struct inode_view *content_of(const struct term *t,
					   const struct inode_view *v,
					   struct inode_view *primary)
{
	return v->file_id == v->id ||
			       namespace_get(journal_namespace(t->o.journal),
					     v->file_id, primary)
		       ? v
		       : primary;
}

/* No single worker has all of a file with CACHED_PART, but several together
 * may.  Corrects *cached then, and otherwise returns `partly_cached`. */
static uint64_t sum_cached_blocks(const struct term *t,
				  const struct inode_view *v, uint32_t *cached)
{
	const uint64_t bytes =
		*cached == CACHED_PART ? cached_bytes_of(t, v) : 0;

	if (!bytes || bytes < v->length)
		return bytes;
	*cached = CACHED_ALL;
	return 0;
}

/* 0 stands for the mtime.  Tree walks also take it to mean that the entry was
 * never renamed, so a commit must not bring it back. */
static uint64_t shown_ctime(const struct inode_view *v)
{
	if (v->ctime_ns == v->mtime_ns)
		return 0;
	return v->flags & ATTR_CTIME_IS_MTIME ? v->mtime_ns : v->ctime_ns;
}

struct attr stored_attr(const struct inode_view *v, bool replaceable,
			char version[VERSION_MAX])
{
	const bool is_stored = S_ISREG(v->mode) && v->persistence == PERSISTED;
	const schema_bytes text = version_text(v->version, version);

	return (struct attr){
		.id = v->file_id,
		.length = v->length,
		.mode = v->mode,
		.uid = v->uid,
		.gid = v->gid,
		.mtime_ns = v->mtime_ns,
		.version = { text.ptr, version_live_len(text.ptr, text.len) },
		.target = v->target,
		.ino = v->file_ino == v->file_id ? 0 : v->file_ino,
		.ctime_ns = shown_ctime(v),
		.persistence = v->persistence,
		.flags = v->flags |
			 (replaceable && is_stored ? ATTR_REPLACEABLE : 0),
		.other_names = v->other_names,
	};
}

struct attr attr_of(const struct term *t, const struct inode_view *v,
		    char version[VERSION_MAX])
{
	struct attr a = stored_attr(
		v, freshness_is_replaceable(&t->loader, v->mount), version);
	struct inode_view primary;

	if (v->persistence != PERSISTED &&
	    is_lost(t, &content_of(t, v, &primary)->staged))
		a.persistence = LOST;
	return a;
}

static struct namespace *tree(const struct term *t)
{
	return journal_namespace(t->o.journal);
}

struct rules rules_of(const struct term *t, const struct inode_view *v)
{
	struct rules rules;

	if (namespace_rules(tree(t), v->id, &rules))
		return (struct rules){ 0 };
	return rules;
}

/* The tree follows from the commands that were applied, and from nothing
 * else.  But who keeps names of the directory while the number stays does not
 * look whether they have become too old: then it is 0. */
static uint64_t change_of(struct term *t, uint64_t dir)
{
	struct namespace_totals totals;

	if (syncer_is_late(&t->syncer) ||
	    !freshness_is_maintained(&t->loader, dir))
		return 0;
	namespace_totals(tree(t), &totals);
	return totals.change;
}

/* leases */

void serve_renew(void *role, struct rpc_call *call, const void *request)
{
	sessions_renew(&((struct term *)role)->sessions, call, request);
}

static bool may_lease(struct term *t, uint64_t session, uint64_t dir)
{
	struct inode_view v;

	return session && !namespace_get(tree(t), dir, &v) &&
	       freshness_interval(&t->loader, v.mount);
}

uint64_t lease_on(struct term *t, uint64_t session, uint64_t dir,
		  enum lease_cover cover)
{
	return may_lease(t, session, dir) &&
			       !restored_awaits_check(tree(t), dir)
		       ? sessions_lease(&t->sessions, session, dir, cover)
		       : 0;
}

uint64_t lease_on_entry(struct term *t, uint64_t session,
			const struct inode_view *v)
{
	return may_lease(t, session, v->parent) &&
			       !freshness_is_unchecked(&t->loader, v)
		       ? sessions_lease_entry(&t->sessions, session, v)
		       : 0;
}

bool serve_is_deferred(struct term *t, uint64_t dir, const uint64_t *visitor,
		       rpc_handler handler, struct rpc_call *call,
		       const void *req)
{
	if (visitor)
		forgetter_note_visit(&t->forgetter, dir, call, *visitor);
	return forgetter_defers(
		&t->forgetter, dir,
		(struct deferred_call){ handler, t, call, req });
}

/* Like syncer_use().  Only mountpoints with -o dataset have no session, and
 * those want no changes. */
static bool use_waits(struct term *t, const struct rpc_call *call,
		      uint64_t session, uint64_t dir,
		      const struct inode_view *entry)
{
	const uint32_t role = rpc_call_peer(call)->role;

	return (session || (role != RPC_FUSE && role != RPC_WORKER)) &&
	       syncer_use(&t->syncer, dir, entry);
}

/* lookup */

struct lookup {
	struct term *term;
	struct rpc_call *call;
	const struct lookup_request *req;
	struct loader_wait wait;
	struct revalidation revalidation;
};

/* The entries that the caller may look up next.  A lease would not cover the
 * attributes of directories among them. */
static size_t names_behind(struct term *t, const struct lookup_request *req,
			   const struct inode_view *v, struct dirent *out)
{
	struct inode_view at = *v;
	char version[VERSION_MAX];
	size_t n = 0;

	if (req->next &&
	    (restored_has(tree(t), v->parent) ||
	     freshness_listing_is_overdue(&t->loader, v->parent) ||
	     (req->session && syncer_use(&t->syncer, v->parent, NULL))))
		return 0;
	for (size_t i = 0; i < most_next(req->next); i++) {
		if (namespace_next(tree(t), v->parent, at.id, &at))
			break;
		if (req->session && S_ISDIR(at.mode))
			continue;
		out[n] = (struct dirent){ .name = at.name,
					  .attr = attr_of(t, &at, version) };
		out[n++].attr.version.len = 0;
	}
	return n;
}

static void reply_lookup(struct term *t, struct rpc_call *call,
			 const struct lookup_request *req,
			 const struct inode_view *v)
{
	struct dirent names[NEXT_MAX];
	struct inode_view dir;
	char version[VERSION_MAX];
	struct lookup_reply reply = {
		.attr = attr_of(t, v, version),
		.change = change_of(t, v->parent),
		.leased = lease_on_entry(t, req->session, v),
	};

	if (S_ISDIR(v->mode))
		forgetter_note_visit(&t->forgetter, v->id, call, req->session);
	if (req->next && !req->session)
		last_use_set(&t->loader.use, v->parent, USE_SUBDIRS_BY_ID);
	reply.next.at = names;
	reply.next.n = names_behind(t, req, v, names);
	if (reply.next.n && req->refer &&
	    !namespace_get(tree(t), req->parent, &dir))
		reply.referral = page_refer(t, call, &dir, 0);
	if (reply.referral.member)
		reply.next.n = 0;
	metric_add(METRIC_entries_by_leader, reply.next.n);
	rpc_reply(call, &reply);
}

/* A session may keep that there is no such name, if the tree says so too. */
static void fail_lookup(struct term *t, struct rpc_call *call,
			const struct lookup_request *req, int code,
			const struct err *err)
{
	struct lookup_reply none = { 0 };
	struct inode_view v;

	if (code == -ENOENT &&
	    namespace_child(tree(t), req->parent, req->name.ptr, req->name.len,
			    &v) == -ENOENT)
		none.leased =
			lease_on(t, req->session, req->parent, COVER_NAMES);
	if (none.leased)
		rpc_reply(call, &none);
	else
		rpc_fail_err(call, code, err);
}

#define EXPIRED_TEXT "the storage's credentials have expired: renew them"

/* Whether the names that `dir` is known to have answer a writer's request that
 * the storage has failed with `code`.  This is for requests that have waited
 * for the storage, and not in outage.h. */
static bool known_names_answer(struct term *t, uint64_t dir, int code)
{
	struct inode_view v;

	return code < 0 && known_dirs_has(tree(t), dir) &&
	       !namespace_get(tree(t), dir, &v) && (v.flags & ATTR_WRITABLE) &&
	       (code == -EACCES ? outage_is_expiry(&t->loader, v.mount)
				: loader_is_away(code));
}

/* An earlier listing of the directory counts as a check, however old it is.
 * Older clients would show an unchecked name as missing, so expired credentials
 * give an error. */
static void reply_unchecked(const struct lookup *op)
{
	const struct lookup_reply unchecked = { .unchecked = true };
	struct inode_view dir;

	if (known_dirs_has(tree(op->term), op->req->parent))
		rpc_fail_err(op->call, -ENOENT, NULL);
	else if (!namespace_get(tree(op->term), op->req->parent, &dir) &&
		 outage_is_expiry(&op->term->loader, dir.mount))
		rpc_fail(op->call, -ENOKEY, EXPIRED_TEXT);
	else
		rpc_reply(op->call, &unchecked);
}

static void on_looked_up(struct loader_wait *w, int code, const struct err *err)
{
	struct lookup *op = container_of(w, struct lookup, wait);
	const bool unchecked =
		code == OUTAGE_UNCHECKED ||
		(op->req->writer &&
		 known_names_answer(op->term, op->req->parent, code));
	struct inode_view v;

	if (!code || unchecked)
		code = namespace_child(tree(op->term), op->req->parent,
				       op->req->name.ptr, op->req->name.len,
				       &v);
	if (code == -ENOENT && unchecked)
		reply_unchecked(op);
	else if (code)
		fail_lookup(op->term, op->call, op->req, code, err);
	else
		reply_lookup(op->term, op->call, op->req, &v);
	free(op);
}

static struct lookup *lookup_op(struct term *t, struct rpc_call *call,
				const struct lookup_request *req)
{
	struct lookup *op = mem_alloc(sizeof(*op));

	op->term = t;
	op->call = call;
	op->req = req;
	return op;
}

/* What is known now is what there is, as far as under-storage has told. */
static void on_lookup_revalidated(struct revalidation *w)
{
	on_looked_up(&container_of(w, struct lookup, revalidation)->wait, 0,
		     NULL);
}

/* One component that may be a name. */
static int check_name(const schema_bytes *name)
{
	const char *s = name->ptr;

	if (name->len == 0 || memchr(s, '/', name->len) ||
	    memchr(s, '\0', name->len))
		return -EINVAL;
	if (name->len > 255)
		return -ENAMETOOLONG;
	if (s[0] == '.' && (name->len == 1 || (name->len == 2 && s[1] == '.')))
		return -EINVAL;
	return 0;
}

void serve_lookup(void *role, struct rpc_call *call, const void *request)
{
	const struct lookup_request *req = request;
	struct inode_view v, dir;
	struct term *t = role;
	struct lookup *op;
	int rv = check_name(&req->name);

	if (!rv)
		rv = namespace_child(tree(t), req->parent, req->name.ptr,
				     req->name.len, &v);
	if (!namespace_get(tree(t), req->parent, &dir) &&
	    serve_is_deferred(t, dir.id, &req->session, serve_lookup, call,
			      req))
		return;
	if (rv == 0 && (freshness_is_stale(&t->loader, &v) ||
			use_waits(t, call, req->session, req->parent, &v))) {
		op = lookup_op(t, call, req);
		syncer_revalidate(&t->syncer, &v, &op->revalidation,
				  on_lookup_revalidated);
		return;
	}
	if (rv == 0) {
		speculation_note_hit(&t->loader, req->parent);
		reply_lookup(t, call, req, &v);
		return;
	}
	if (rv != -ENOENT || namespace_get(tree(t), req->parent, &dir) ||
	    loader_absent(&t->loader, &dir, req->name.ptr, req->name.len)) {
		fail_lookup(t, call, req, rv, NULL);
		return;
	}
	op = lookup_op(t, call, req);
	/* A writer's lookup too, since a reader may join it. */
	op->wait.is_patient = req->writer ? !known_dirs_has(tree(t), dir.id)
					  : !dir.complete_ms;
	if (req->writer &&
	    outage_allows_writing(&t->loader, &dir, req->write_type))
		outage_stat(&t->loader, &dir, req->name, &op->wait,
			    on_looked_up);
	else
		loader_find(&t->loader, &dir, req->name, &op->wait,
			    on_looked_up);
}

/* stat */

struct stat_op {
	struct term *term;
	struct rpc_call *call;
	const struct stat_request *req;
	struct resolve resolve;
	struct revalidation revalidation;
};

/* Where it lies in under-storage, empty above all mounts; its length. */
static size_t uri_of(const struct term *t, const struct inode_view *v,
		     const struct mount_view *mount, char uri[2 * PATH_BYTES])
{
	const bool has_slash =
		mount->uri.len && mount->uri.ptr[mount->uri.len - 1] == '/';
	char below[PATH_BYTES];
	int n;

	if (!v->mount ||
	    namespace_ufs_path(tree(t), v->id, below, sizeof(below)) < 0)
		return 0;
	n = snprintf(uri, 2 * PATH_BYTES, "%.*s%s%s", (int)mount->uri.len,
		     mount->uri.ptr, below[0] && !has_slash ? "/" : "", below);
	return n < 2 * PATH_BYTES ? (size_t)n : 0;
}

struct ruled_by {
	schema_bytes at[RULE_KINDS];
	char paths[RULE_KINDS][PATH_BYTES];
};

/* The path of each rule that holds for an inode. */
static schema_bytes_array ruled_by(const struct term *t,
				   const struct inode_view *v,
				   struct ruled_by *out)
{
	uint64_t by[RULE_KINDS];
	unsigned kind;
	ssize_t n;

	if (namespace_ruled_by(tree(t), v->id, by))
		return (schema_bytes_array){ NULL, 0 };
	for (kind = 0; kind < RULE_KINDS; kind++) {
		n = by[kind] ? namespace_path(tree(t), by[kind],
					      out->paths[kind], PATH_BYTES)
			     : 0;
		out->at[kind] = (schema_bytes){ out->paths[kind],
						n < 0 ? 0 : (size_t)n };
	}
	return (schema_bytes_array){ out->at, RULE_KINDS };
}

static void reply_stat(struct term *t, struct rpc_call *call,
		       const struct inode_view *v)
{
	char path[PATH_BYTES], mount_path[PATH_BYTES], uri[2 * PATH_BYTES];
	char version[VERSION_MAX];
	struct stat_reply reply = { .attr = attr_of(t, v, version) };
	const struct backlog_totals backlog =
		backlog_without_scratch(tree(t), v->ino);
	struct mount_view mount = { 0 };
	uint32_t holders[STAT_HOLDERS];
	struct namespace_totals totals;
	struct inode_view primary;
	struct ruled_by by;
	ssize_t n = namespace_path(tree(t), v->id, path, sizeof(path));

	reply.path.ptr = path;
	reply.path.len = n < 0 ? 0 : (size_t)n;
	if (v->mount && namespace_mount(tree(t), v->mount, &mount) == 0) {
		n = namespace_path(tree(t), mount.root, mount_path,
				   sizeof(mount_path));
		reply.mount_path.ptr = mount_path;
		reply.mount_path.len = n < 0 ? 0 : (size_t)n;
	}
	namespace_totals(tree(t), &totals);
	reply.uri.ptr = uri;
	reply.uri.len = uri_of(t, v, &mount, uri);
	reply.block_size = totals.block_size;
	reply.holders.at = holders;
	reply.holders.n =
		workers_having(&t->workers, content_of(t, v, &primary), holders,
			       ARRAY_SIZE(holders), &reply.cached);
	reply.partly_cached = sum_cached_blocks(t, v, &reply.cached);
	reply.unpersisted_files = backlog.files;
	reply.unpersisted_bytes = backlog.bytes;
	reply.complete_ms = restored_has(tree(t), v->id) ? 0 : v->complete_ms;
	reply.rules = rules_of(t, v);
	reply.ruled_by = ruled_by(t, v, &by);
	if (reply.rules.partial)
		partial_pins_describe(&t->partial_pins, t->o.loop, t->o.journal,
				      &t->workers, v->id, &reply);
	rpc_reply(call, &reply);
}

static void on_stat_resolved(struct resolve *r, int code, const struct err *err)
{
	struct stat_op *op = container_of(r, struct stat_op, resolve);

	if (code)
		rpc_fail_err(op->call, code, err);
	else
		reply_stat(op->term, op->call, &r->at);
	free(op);
}

static void on_stat_revalidated(struct revalidation *w)
{
	struct stat_op *op = container_of(w, struct stat_op, revalidation);
	struct inode_view v;
	size_t rest;
	int rv = namespace_find(tree(op->term), op->req->path.ptr,
				op->req->path.len, &v, &rest);

	if (rv)
		rpc_fail_err(op->call, rv, NULL);
	else
		reply_stat(op->term, op->call, &v);
	free(op);
}

void serve_stat(void *role, struct rpc_call *call, const void *request)
{
	const struct stat_request *req = request;
	struct term *t = role;
	struct stat_op *op;
	struct inode_view v;
	int rv = req->refresh ? -EAGAIN
			      : resolve_known(&t->loader, req->path.ptr,
					      req->path.len, &v);
	const bool old = rv == 0 && !req->known &&
			 (freshness_is_stale(&t->loader, &v) ||
			  use_waits(t, call, 0, v.parent, &v));
	struct object_place at;

	if (req->known && (rv == -EAGAIN || rv == -ENOENT) &&
	    !objects_locate(&t->objects, req->path, &at) && !at.is_hidden)
		rv = -ENODATA;
	if (rv == 0 && serve_is_deferred(t, S_ISDIR(v.mode) ? v.id : v.parent,
					 NULL, serve_stat, call, req))
		return;
	if (rv == 0 && !old) {
		reply_stat(t, call, &v);
		return;
	}
	if (rv && rv != -EAGAIN) {
		rpc_fail_err(call, rv, NULL);
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	op->req = req;
	if (old) {
		syncer_revalidate(&t->syncer, &v, &op->revalidation,
				  on_stat_revalidated);
		return;
	}
	if (req->refresh)
		sessions_hold_answer(&t->sessions, call);
	resolve_start(&op->resolve, &t->loader, req->path.ptr, req->path.len,
		      req->refresh, on_stat_resolved);
	op->resolve.writer = req->writer && !req->refresh;
}

/* list */

struct list_op {
	struct term *term;
	struct rpc_call *call;
	const struct list_request *req;
	uint64_t dir;
	bool has_vanished; /* The storage had no directory at the path. */
	struct resolve resolve;
	struct loader_wait wait;
	struct revalidation revalidation;
};

/* What an entry refers to and the tree has not as it is. */
struct entry_space {
	uint32_t holders[ENTRY_HOLDERS];
	char version[VERSION_MAX];
};

/* Fills an entry; the bytes that it takes. */
static size_t fill_entry(const struct term *t, const struct inode_view *v,
			 struct dirent *e, struct entry_space *space)
{
	struct inode_view primary;

	*e = dirent_of(v, attr_of(t, v, space->version));
	e->holders.at = space->holders;
	e->holders.n = workers_having(
		&t->workers, content_of(t, v, &primary), space->holders,
		S_ISREG(v->mode) ? ENTRY_HOLDERS : 0, &e->cached);
	return dirent_bytes(e);
}

/* A client fetches known entries ahead of its lookups of files.  That must not
 * delay the writers in subdirectories, which it may never use. */
static enum lease_cover cover_of(const struct list_request *req)
{
	return req->known ? COVER_ENTRIES : COVER_PAGES;
}

void reply_list(struct term *t, struct rpc_call *call,
		const struct list_request *req, const struct inode_view *dir)
{
	struct list_reply reply = {
		.id = dir->id,
		.parent = dir->parent,
		.mtime_ns = dir->mtime_ns,
		.change = dir->mount && !dir->complete_ms && !req->known
				  ? 0
				  : change_of(t, dir->id),
		.leased = lease_on(t, req->session, dir->id, cover_of(req)),
		.rename_position = rename_log_now(tree(t)).read,
		.transient_dirs = req->transient_dirs && dir->mount &&
				  page_dirs_are_transient(t),
	};
	struct entry_space spaces[LIST_MAX];
	struct dirent entries[LIST_MAX];
	struct rules rules[LIST_MAX];
	uint64_t partly_cached[LIST_MAX];
	struct inode_view v;
	size_t n = 0, bytes = 0, left_out = 0;
	int rv = page_first(tree(t), dir->id, req->after, req->after_name, &v);

	if ((req->id || req->session) && !reply.transient_dirs)
		last_use_set(&t->loader.use, dir->id, USE_SUBDIRS_BY_ID);
	if (!rv && req->refer && !req->with_rules)
		reply.referral = page_refer(t, call, dir, v.id);
	if (reply.referral.member) {
		rpc_reply(call, &reply);
		return;
	}
	while (!rv && n < page_limit(req->limit) && bytes <= REPLY_BYTES) {
		if (req->guess && (v.is_mount_point || rules_of(t, &v).never)) {
			rv = ++left_out < LIST_MAX
				     ? namespace_next(tree(t), dir->id, v.id,
						      &v)
				     : -ENOENT;
			continue;
		}
		bytes += fill_entry(t, &v, &entries[n], &spaces[n]);
		partly_cached[n] = sum_cached_blocks(t, &v, &entries[n].cached);
		if (partly_cached[n])
			reply.partly_cached.n = n + 1;
		if (req->with_rules)
			rules[n] = rules_of(t, &v);
		n++;
		rv = namespace_next(tree(t), dir->id, v.id, &v);
	}
	if (rv && rv != -ENOENT && n == 0) {
		rpc_fail_err(call, rv, NULL);
		return;
	}
	metric_add(METRIC_entries_by_leader, n);
	reply.entries.at = entries;
	reply.entries.n = n;
	reply.partly_cached.at = partly_cached;
	reply.rules.at = rules;
	reply.rules.n = req->with_rules ? n : 0;
	reply.more = rv != -ENOENT || (req->guess && !dir->complete_ms);
	rpc_reply(call, &reply);
}

struct renamed_inos {
	uint64_t *at;
	size_t n;
};

static void on_renamed(void *arg, uint64_t ino)
{
	struct renamed_inos *r = arg;

	if ((r->n & (r->n - 1)) == 0)
		r->at = mem_resize(r->at, 2 * r->n + 1, sizeof(*r->at));
	r->at[r->n++] = ino;
}

static void reply_renamed(struct term *t, struct rpc_call *call,
			  const struct list_request *req, uint64_t dir)
{
	struct rename_cursor cursor = { req->walk_began, req->renames_after };
	struct renamed_inos inos = { 0 };
	const int rv = rename_log_read(tree(t), &cursor, dir, RENAMES_PER_CALL,
				       on_renamed, &inos);
	const struct list_reply reply = {
		.id = dir,
		.more = rv > 0,
		.rename_position = rv < 0 ? 0 : cursor.read,
		.renamed = { inos.at, inos.n },
	};

	rpc_reply(call, &reply);
	free(inos.at);
}

static void on_list_resolved(struct resolve *r, int code,
			     const struct err *err);

/* With expired credentials, a job that creates and lists the directory of its
 * checkpoints must not conclude that there are none. */
static bool may_list_unchecked(struct term *t, uint64_t dir)
{
	struct inode_view v;

	return namespace_get(tree(t), dir, &v) ||
	       known_dirs_has(tree(t), dir) ||
	       !outage_is_expiry(&t->loader, v.mount);
}

static void on_listed(struct loader_wait *w, int code, const struct err *err)
{
	struct list_op *op = container_of(w, struct list_op, wait);
	struct inode_view dir;

	/* The path may lead to a file by now. */
	if (code == -ENOENT && !op->req->id && !op->has_vanished) {
		op->has_vanished = true;
		resolve_start(&op->resolve, &op->term->loader,
			      op->req->path.ptr, op->req->path.len, true,
			      on_list_resolved);
		return;
	}
	if (code == OUTAGE_UNCHECKED &&
	    !may_list_unchecked(op->term, op->dir)) {
		rpc_fail(op->call, -EACCES, EXPIRED_TEXT);
		free(op);
		return;
	}
	if (!code || code == OUTAGE_UNCHECKED ||
	    (op->req->writer && !op->req->refresh &&
	     known_names_answer(op->term, op->dir, code)))
		code = namespace_get(tree(op->term), op->dir, &dir);
	if (!code)
		last_use_note(&op->term->loader.use, dir.id);
	if (code)
		rpc_fail_err(op->call, code, err);
	else
		reply_list(op->term, op->call, op->req, &dir);
	free(op);
}

static void on_listing_revalidated(struct revalidation *w)
{
	struct list_op *op = container_of(w, struct list_op, revalidation);

	on_listed(&op->wait, 0, NULL);
}

static struct list_op *list_op(struct term *t, struct rpc_call *call,
			       const struct list_request *req)
{
	struct list_op *op = mem_alloc(sizeof(*op));

	op->term = t;
	op->call = call;
	op->req = req;
	return op;
}

/* Whether a writer may get the known entries without waiting long.  One slow
 * listing is no outage, so a known directory needs other evidence. */
static bool may_list_at_once(struct term *t, const struct inode_view *dir)
{
	return (dir->flags & ATTR_UNCHECKED) ||
	       (outage_is_active(&t->loader, dir->mount) &&
		known_dirs_has(tree(t), dir->id));
}

/* A session fetches known entries to answer later lookups from its cache. */
static bool list_is_stale(struct term *t, const struct rpc_call *call,
			  const struct list_request *req,
			  const struct inode_view *dir)
{
	if (req->known)
		return req->session &&
		       (freshness_listing_is_overdue(&t->loader, dir->id) ||
			syncer_use(&t->syncer, dir->id, NULL));
	return !req->refresh && !req->after &&
	       (freshness_listing_is_stale(&t->loader, dir) ||
		use_waits(t, call, req->session, dir->id, NULL));
}

/* `op`, or NULL if there is none yet. */
static void list_dir(struct term *t, struct rpc_call *call,
		     const struct list_request *req, struct list_op *op,
		     const struct inode_view *dir)
{
	/* A directory that is being merged does not become complete, and is
	 * listed for its first page only. */
	const bool known =
		!dir->mount || dir->complete_ms || req->known ||
		(req->after && persist_ops_dir_waits(tree(t), dir->id));
	const bool as_known = req->refresh || req->after || req->known;

	if (S_ISDIR(dir->mode) && !as_known)
		speculation_note_use(&t->loader, dir->id, USED_BY_LISTING);
	if (!S_ISDIR(dir->mode)) {
		rpc_fail_err(call, -ENOTDIR, NULL);
	} else if (known && list_is_stale(t, call, req, dir)) {
		syncer_note_stale(&t->syncer, dir);
		if (!op)
			op = list_op(t, call, req);
		op->dir = dir->id;
		freshness_revalidate_listing(&t->loader, dir, &op->revalidation,
					     on_listing_revalidated);
		return;
	} else if (known && (!req->refresh || req->after || !dir->mount)) {
		reply_list(t, call, req, dir);
	} else {
		if (!op)
			op = list_op(t, call, req);
		op->dir = dir->id;
		op->wait.done = on_listed;
		if (req->writer && !req->refresh && may_list_at_once(t, dir))
			outage_list(&t->loader, dir, &op->wait, on_listed);
		else if (!req->refresh ||
			 !hidden_await_settled(&t->loader, dir->id, NULL, 0,
					       &op->wait))
			loader_list(&t->loader, dir->id, req->refresh,
				    &op->wait, on_listed);
		return;
	}
	free(op);
}

static void on_list_resolved(struct resolve *r, int code, const struct err *err)
{
	struct list_op *op = container_of(r, struct list_op, resolve);

	if (code) {
		rpc_fail_err(op->call, code, err);
		free(op);
		return;
	}
	list_dir(op->term, op->call, op->req, op, &r->at);
}

void serve_list(void *role, struct rpc_call *call, const void *request)
{
	const struct list_request *req = request;
	struct term *t = role;
	struct inode_view dir;
	struct list_op *op;
	int rv;

	if (req->id)
		rv = namespace_get(tree(t), req->id, &dir);
	else
		rv = resolve_known(&t->loader, req->path.ptr, req->path.len,
				   &dir);
	if (rv == 0 && req->renames_after) {
		reply_renamed(t, call, req, dir.id);
		return;
	}
	if (rv == 0 && S_ISDIR(dir.mode) &&
	    serve_is_deferred(t, dir.id,
			      req->id || req->session ? &req->session : NULL,
			      serve_list, call, req))
		return;
	if (req->refresh)
		sessions_hold_answer(&t->sessions, call);
	if (rv == 0 && req->guess) {
		serve_list_guess(t, call, req, &dir);
		return;
	}
	if (rv == 0) {
		list_dir(t, call, req, NULL, &dir);
		return;
	}
	if (rv != -EAGAIN) {
		rpc_fail_err(call, rv, NULL);
		return;
	}
	op = list_op(t, call, req);
	resolve_start(&op->resolve, &t->loader, req->path.ptr, req->path.len,
		      false, on_list_resolved);
}
