/*
 * Serves the call `scan`: one page of a storage's listing, for snapshots.
 *
 * Each listed path is followed in the namespace as far as that knows it.  The
 * namespace supplies the owners, modes and times that the storage cannot hold,
 * and hides what a live mount hides.
 *
 * The leader keeps no state for it, so a listing survives a failover.  It
 * checks no permissions, so only administrators may call it.
 */

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "base/pinned_version.h"
#include "core/acl.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/tree/dir_time.h"
#include "core/temp_name.h"
#include "master/serve/serve.h"

enum { SCAN_LIMIT = 1000, ENTRY_OVERHEAD = 56 };

struct scan_op {
	struct term *term;
	struct rpc_call *call;
	const struct scan_request *req;
	struct storage *storage;
	struct storage_req list;
};

/* What the namespace says about a path. */
struct scan_place {
	enum {
		PLACE_KNOWN,
		PLACE_UNKNOWN,
		PLACE_HIDDEN, /* by another mount, or as a temporary file */
		PLACE_LEAVING,
	} state;
	struct inode_view at; /* if it is known */
};

/* A reply that is being built, within one loop iteration. */
struct scan_page {
	const struct namespace *ns;
	struct mount_view mount;
	schema_bytes path;
	bool shows_times;
	enum { REMOVALS_UNCHECKED, REMOVALS_NONE, REMOVALS_PENDING } removals;
	struct scan_place top;
	struct scanned *entries;
	size_t n, bytes;
	schema_bytes last; /* its directories have been added */
};

static bool paths_overlap(schema_bytes a, schema_bytes b)
{
	const size_t len = a.len < b.len ? a.len : b.len;
	const char *longer = a.len < b.len ? b.ptr : a.ptr;

	return !len || (memcmp(a.ptr, b.ptr, len) == 0 &&
			(a.len == b.len || longer[len] == '/'));
}

static bool scan_find_removal(const struct scan_page *p)
{
	struct persist_op_view op = { 0 };

	while (persist_ops_next(p->ns, op.number, &op))
		if (op.mount == p->mount.id && op.kind != PERSIST_OP_PUT &&
		    op.kind != PERSIST_OP_ATTRS &&
		    paths_overlap(op.path, p->path))
			return true;
	return false;
}

/* Whether an unknown name may have been renamed or removed, so that its mode is
 * lost.  Being hidden is not enough: the destination of a finished rename stays
 * hidden until that is settled. */
static bool scan_is_leaving(struct scan_page *p, uint64_t dir,
			    schema_bytes name)
{
	if (!persist_ops_hide_name(p->ns, dir, name))
		return false;
	if (p->removals == REMOVALS_UNCHECKED)
		p->removals =
			scan_find_removal(p) ? REMOVALS_PENDING : REMOVALS_NONE;
	return p->removals == REMOVALS_PENDING;
}

static void scan_descend(struct scan_page *p, struct scan_place *place,
			 schema_bytes name)
{
	const uint64_t dir = place->at.id;

	if (temp_name_is_upload(name.ptr, name.len) || storage_hides(name))
		place->state = PLACE_HIDDEN;
	if (place->state != PLACE_KNOWN)
		return;
	if (!S_ISDIR(place->at.mode))
		place->state = PLACE_UNKNOWN;
	else if (namespace_child(p->ns, dir, name.ptr, name.len, &place->at))
		place->state = scan_is_leaving(p, dir, name) ? PLACE_LEAVING
							     : PLACE_UNKNOWN;
	else if (place->at.is_mount_point)
		place->state = PLACE_HIDDEN;
	else if (flags_are_scratch(place->at.flags))
		place->state = PLACE_UNKNOWN;
}

static int scan_page_init(struct scan_page *p, const struct term *t,
			  const struct scan_request *req, struct err *err)
{
	schema_bytes name;

	*p = (struct scan_page){ .ns = journal_namespace(t->o.journal),
				 .path = req->path,
				 .shows_times = req->what == SCAN_SHOWN };
	if (namespace_mount(p->ns, req->mount, &p->mount) ||
	    namespace_get(p->ns, p->mount.root, &p->top.at))
		return err_set(err, -ENODEV, "the storage has been unmounted");
	for (size_t at = 0;
	     (name.ptr = path_component(req->path.ptr, req->path.len, &at,
					&name.len));
	     at += name.len)
		scan_descend(p, &p->top, name);
	return 0;
}

static void scan_append(struct scan_page *p, const struct scanned *e)
{
	if (!(p->n & (p->n - 1)))
		p->entries = mem_resize(p->entries, 2 * p->n + 1, sizeof(*e));
	p->entries[p->n++] = *e;
	p->bytes +=
		ENTRY_OVERHEAD + e->name.len + e->version.len + e->target.len;
}

/* Whether everybody may read the entry, and search it as its owner may. */
static bool is_public(uint32_t mode)
{
	return (mode & 0555) == 0444 || (mode & 0555) == 0555;
}

/* Whether the entry has a time that the storage's listing does not give. */
static bool scan_has_own_time(const struct scan_page *p,
			      const struct inode_view *v, schema_bytes version)
{
	return p->shows_times &&
	       (S_ISDIR(v->mode) ? dir_time_is_own(p->ns, v->id)
				 : version_is(v->version, version));
}

static void scan_add(struct scan_page *p, const struct found *f,
		     const struct scan_place *place, uint32_t flags)
{
	const bool has_owner = f->uid != UINT32_MAX;
	const struct inode_view *v = &place->at;
	struct scanned e = {
		.name = f->name,
		.mode = f->mode,
		.uid = has_owner ? f->uid : p->mount.uid,
		.gid = f->gid,
		.length = f->length,
		.mtime_ns = f->mtime_ns,
		.version = f->version,
		.target = f->target,
		.flags = flags,
	};
	const schema_bytes live = {
		f->version.ptr, version_live_len(f->version.ptr, f->version.len)
	};
	schema_bytes acl;

	if (place->state == PLACE_HIDDEN)
		e.flags = SCANNED_HIDDEN;
	if (place->state == PLACE_LEAVING)
		e.flags = SCANNED_LEAVING;
	if (place->state == PLACE_KNOWN && !((v->mode ^ f->mode) & S_IFMT)) {
		if (!has_owner || persist_ops_keep_owner(p->ns, v->id, live)) {
			e.mode = has_owner ? v->mode & f->mode : v->mode;
			e.uid = v->uid;
			e.gid = v->gid;
		}
		if (scan_has_own_time(p, v, live)) {
			e.mtime_ns = v->mtime_ns;
			e.flags = 0;
		}
		acl = namespace_access_acl(p->ns, v->id);
		if (acl_is_extended(acl.len)) {
			e.mode &= S_IFMT | acl_safe_mode(acl.ptr, acl.len);
			e.flags |= SCANNED_ACL;
		}
	}
	/* The digest should not depend on who has mounted a bucket, or on the
	 * umask of a writer. */
	if (!has_owner && is_public(e.mode)) {
		e.uid = e.gid = UINT32_MAX;
		if (!S_ISLNK(e.mode))
			e.mode = (e.mode & ~022u) | 0200;
	}
	scan_append(p, &e);
}

/* Adds a listed entry, after those of its directories that are new.  The key of
 * a directory marker is empty or ends in a slash. */
static void scan_add_key(struct scan_page *p, const struct storage *s,
			 const struct found *f)
{
	const char *key = f->name.ptr, *slash;
	struct scan_place place = p->top;
	bool valid = f->mode;
	struct found dir;
	size_t end;

	for (size_t at = 0; at < f->name.len; at = end + 1) {
		slash = memchr(key + at, '/', f->name.len - at);
		end = slash ? (size_t)(slash - key) : f->name.len;
		if (end - at > NAME_MAX || !path_name_ok(key + at, end - at)) {
			valid = false;
			break;
		}
		scan_descend(p, &place, (schema_bytes){ key + at, end - at });
		if (!slash && valid)
			scan_add(p, f, &place, 0);
		if (!slash || (end < p->last.len &&
			       memcmp(p->last.ptr, key, end + 1) == 0))
			continue;
		dir = storage_prefix_entry(s, (schema_bytes){ key, end });
		dir.uid = UINT32_MAX;
		if (p->shows_times && end + 1 == f->name.len)
			dir.mtime_ns = f->mtime_ns;
		scan_add(p, &dir, &place, dir.mtime_ns ? SCANNED_MARKER : 0);
	}
	if (!valid)
		scan_append(p, &(struct scanned){ .name = f->name,
						  .flags = SCANNED_INVALID });
	p->last = f->name;
}

static int scan_reply(const struct scan_op *op, struct err *err)
{
	const struct storage_req *list = &op->list;
	const struct storage_scanned found = storage_scanned(list);
	struct scan_reply reply = {
		.token = { found.token, strlen(found.token) },
		.recursive = found.recursive,
		.skipped = list->skipped,
		.unsettled = list->unsettled,
		.versioning = found.versioning == UFS_VERSIONING_ON
				      ? SCAN_VERSIONING_ON
			      : found.versioning == UFS_VERSIONING_OFF
				      ? SCAN_VERSIONING_OFF
				      : SCAN_VERSIONING_UNKNOWN,
		.note = str_of(found.note),
	};
	struct scan_page p;
	int rv = scan_page_init(&p, op->term, op->req, err);

	for (size_t i = 0; !rv && i < list->page.n; i++) {
		scan_add_key(&p, op->storage, &list->page.at[i]);
		if (p.bytes > REPLY_BYTES)
			rv = err_set(err, -EMSGSIZE,
				     "a page of the listing is too large");
	}
	reply.entries = (schema_scanned_array){ p.entries, p.n };
	if (!rv)
		rpc_reply(op->call, &reply);
	free(p.entries);
	return rv;
}

/* Other errors, such as a timeout, say nothing about the file. */
static bool is_unreadable(int code)
{
	return code == -EACCES || code == -EPERM || code == -ENOENT ||
	       code == -ENOTDIR || code == -EISDIR || code == ERR_CHANGED;
}

static void scan_on_listed(struct storage_req *list)
{
	struct scan_op *op = container_of(list, struct scan_op, list);
	struct err err = list->err;

	if (op->term->state == TERM_ENDED)
		rpc_fail_err(op->call, ERR_NOT_LEADER, NULL);
	else if (op->req->what == SCAN_READ &&
		 (!list->code || is_unreadable(list->code)))
		rpc_reply(op->call,
			  &(struct scan_reply){
				  .note = str_of(list->code ? err.msg : "") });
	else if (list->code)
		rpc_fail_err(op->call, list->code, &err);
	else if (scan_reply(op, &err))
		rpc_fail_err(op->call, err.code, &err);
	storage_req_close(list);
	storage_put(op->storage);
	free(op);
}

static int scan_storage(struct term *t, struct rpc_call *call,
			const struct scan_request *req, struct err *err)
{
	const struct storage_scan scan = {
		.path = req->path,
		.token = req->token,
		.limit = req->limit && req->limit < SCAN_LIMIT ? req->limit
							       : SCAN_LIMIT,
		.listing = req->what == SCAN_PINNED || req->what == SCAN_SHOWN
				   ? UFS_LIST_PINNED
			   : req->what == SCAN_READABLE ? UFS_LIST_READABLE
							: UFS_LIST_LIVE,
	};
	struct storage *s;
	struct scan_op *op;
	const int rv =
		mounts_storage(&t->mounts, journal_namespace(t->o.journal),
			       req->mount, &s, err);

	if (rv)
		return rv;
	op = mem_alloc(sizeof(*op));
	*op = (struct scan_op){
		.term = t, .call = call, .req = req, .storage = s
	};
	storage_get(s);
	if (req->what == SCAN_READ)
		storage_try_read(s, &op->list, req->path, req->token,
				 scan_on_listed);
	else
		storage_scan(s, &op->list, &scan, scan_on_listed);
	return 0;
}

static int scan_self(struct scan_page *p, struct rpc_call *call)
{
	const struct inode_view *v = &p->top.at;
	struct found f = { .mode = v->mode,
			   .uid = UINT32_MAX,
			   .length = v->length,
			   .mtime_ns = v->mtime_ns,
			   .target = v->target };

	if (p->top.state != PLACE_KNOWN)
		return -ENOENT;
	if (S_ISDIR(v->mode) && !dir_time_is_own(p->ns, v->id))
		f.mtime_ns = 0;
	scan_add(p, &f, &p->top, 0);
	rpc_reply(call,
		  &(struct scan_reply){ .entries = { p->entries, p->n } });
	free(p->entries);
	return 0;
}

/* Drivers rely on a path that is relative and has only names. */
static bool scan_path_ok(schema_bytes path)
{
	const char *text = path.ptr;
	size_t from = 0;

	for (size_t at = 0; path.len && at <= path.len; at++) {
		if (at < path.len && text[at] != '/')
			continue;
		if (!path_name_ok(text + from, at - from))
			return false;
		from = at + 1;
	}
	return path.len < PATH_MAX;
}

void serve_scan(void *role, struct rpc_call *call, const void *request)
{
	const struct scan_request *req = request;
	struct err err = { 0 };
	struct scan_page p;
	int rv = -EINVAL;

	if (scan_path_ok(req->path) && req->what <= SCAN_READ)
		rv = scan_page_init(&p, role, req, &err);
	if (!rv && req->what == SCAN_READ && !(req->path.len && req->token.len))
		rv = err_set(&err, -EINVAL,
			     "a read needs a path and a version");
	if (!rv)
		rv = req->what == SCAN_SELF
			     ? scan_self(&p, call)
			     : scan_storage(role, call, req, &err);
	if (rv)
		rpc_fail_err(call, rv, &err);
}
