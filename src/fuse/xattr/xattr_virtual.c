/*
 * The virtual extended attributes user.acached.*, which report the state of the
 * cache.  Files have `version`, `ufs` (their location in the storage) and
 * `cached`.  All entries have `persistence` and `write_type`.  Only
 * `write_type` can be set, which creates a policy for the path.
 *
 * The first three take three calls to the master: for the node's mount and its
 * path in that mount, for the mount's path, and a stat of the full path.
 * `cached` then also queries the worker that caches the file.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/write/deferred.h"
#include "fuse/xattr/xattr.h"

enum {
	XATTR_VERSION,
	XATTR_UFS,
	XATTR_CACHED,
	XATTR_PERSISTENCE,
	XATTR_WRITE_TYPE,
	XATTRS
};

static const char *const names[XATTRS] = {
	XATTR_VIRTUAL "version",    XATTR_VIRTUAL "ufs",
	XATTR_VIRTUAL "cached",     XATTR_VIRTUAL "persistence",
	XATTR_VIRTUAL "write_type",
};

/* Returns XATTRS for an unknown name. */
static unsigned kind_of(const char *name)
{
	unsigned kind = 0;

	while (kind < XATTRS && strcmp(names[kind], name) != 0)
		kind++;
	return kind;
}

/* ---- reading ---- */

/* Directories, files outside any mount and replaced versions have none. */
static void file_fail(struct request *r, int code)
{
	if (code == -EISDIR || code == -ENODEV ||
	    ((code == -ESTALE || code == -ENOENT) &&
	     stale_must_serve(r->req, r->node)))
		code = -ENODATA;
	fs_reply_error(r->req, r->node, "getxattr", code, &r->call.err);
}

static void stat_ask(struct request *r)
{
	request_call(r, client_stat(r->text, false));
}

static void reply_word(struct request *r, const char *word)
{
	xattr_reply(r->req, r->size, word, strlen(word));
}

static void explain_answer(struct request *r, const void *reply)
{
	const struct explain_reply *p = reply;

	reply_word(r, p->complete ? "all" : p->present ? "part" : "none");
}

/* The worker's answer is current; the master has only its last block report. */
static void ask_holder(struct request *r, uint32_t worker)
{
	static const struct request_ops next = {
		"getxattr",
		NULL,
		explain_answer,
		NULL,
	};

	r->ops = &next;
	request_call(r, client_explain(worker, request_id(r), false));
}

/* The stat was by path, so it may describe a later version than the node. */
static void stat_answer(struct request *r, const void *reply)
{
	const struct stat_reply *p = reply;

	if (p->attr.id != request_id(r))
		file_fail(r, -ESTALE);
	else if (r->kind == XATTR_VERSION)
		xattr_reply(r->req, r->size, p->attr.version.ptr,
			    p->attr.version.len);
	else if (r->kind == XATTR_UFS)
		xattr_reply(r->req, r->size, p->uri.ptr, p->uri.len);
	else if (p->unpersisted_bytes && p->attr.persistence != LOST)
		reply_word(r, "all"); /* as a draft, which has no holders */
	else if (p->holders.n)
		ask_holder(r, p->holders.at[0]);
	else
		reply_word(r, "none");
}

static void mounts_ask(struct request *r)
{
	request_call(r, client_mounts());
}

static void mounts_answer(struct request *r, const void *reply)
{
	static const struct request_ops next = {
		"getxattr",
		stat_ask,
		stat_answer,
		file_fail,
	};
	const struct mounts_reply *p = reply;
	const struct mount_info *m;
	char *path;
	size_t i;

	for (i = 0; i < p->mounts.n; i++) {
		m = &p->mounts.at[i];
		if (m->id != r->mount)
			continue;
		path = mem_printf("%.*s/%s", (int)m->path.len, m->path.ptr,
				  r->text);
		free(r->text);
		r->text = path;
		r->ops = &next;
		stat_ask(r);
		return;
	}
	fs_reply_error(r->req, r->node, "getxattr", -ESTALE, NULL);
}

static void file_ask(struct request *r)
{
	request_call(r, client_locate(request_id(r)));
}

static void file_answer(struct request *r, const void *reply)
{
	static const struct request_ops next = {
		"getxattr",
		mounts_ask,
		mounts_answer,
		NULL,
	};
	const struct file_reply *p = reply;

	if (!p->file.mount) {
		file_fail(r, -ENODEV);
		return;
	}
	r->text = mem_strn(p->file.path.ptr, p->file.path.len);
	r->mount = p->file.mount;
	r->ops = &next;
	mounts_ask(r);
}

/* The plan describes the file's latest version, whichever the node has. */
static void plan_ask(struct request *r)
{
	request_call(r, client_plan_write(request_id(r)));
}

static void plan_answer(struct request *r, const void *reply)
{
	const struct plan_write_reply *p = reply;
	const enum write_type own = r->env->o.write_type;
	enum persistence state = p->attr.persistence;

	if (state == PERSISTED &&
	    deferred_has_file(r->modules->writes, r->node))
		state = TO_BE_PERSISTED;
	if (r->kind == XATTR_PERSISTENCE)
		reply_word(r, persistence_name(state));
	else
		reply_word(r, write_type_name(own ? own : p->plan.type));
}

static void attr_answer(struct request *r, const void *reply)
{
	const struct getattr_reply *p = reply;

	reply_word(r, persistence_name(p->attr.persistence));
}

/* A read-only entry has no write type, but may still be unpersisted. */
static void plan_fail(struct request *r, int code)
{
	static const struct request_ops next = {
		"getxattr",
		NULL,
		attr_answer,
		NULL,
	};

	if (code == -EROFS && r->kind == XATTR_PERSISTENCE) {
		r->ops = &next;
		request_call(r, client_getattr(request_id(r), 0));
	} else {
		file_fail(r, code == -EROFS ? -ENODATA : code);
	}
}

void xattr_virtual_get(fuse_req_t req, fuse_ino_t node, const char *name,
		       size_t size)
{
	static const struct request_ops by_path = {
		"getxattr",
		file_ask,
		file_answer,
		file_fail,
	};
	static const struct request_ops by_plan = {
		"getxattr",
		plan_ask,
		plan_answer,
		plan_fail,
	};
	const unsigned kind = kind_of(name);
	struct request *r;

	if (kind == XATTRS) {
		fuse_reply_err(req, ENODATA);
		return;
	}
	r = request_new(req, kind < XATTR_PERSISTENCE ? &by_path : &by_plan,
			node, NULL);
	r->kind = kind;
	r->size = size;
	request_start(r);
}

/* ---- setting the write type, which is in r->kind ---- */

static void rule_answer(struct request *r, const void *)
{
	fuse_reply_err(r->req, 0);
}

static void path_answer(struct request *r, const void *reply)
{
	static const struct request_ops next = {
		"setxattr",
		NULL,
		rule_answer,
		NULL,
	};
	const struct paths_reply *p = reply;
	struct client_rule rule = { .given = GIVEN_WRITE_TYPE,
				    .rules.write_type = r->kind };

	if (p->paths.n != 1 || !p->paths.at[0].len) {
		fs_reply_error(r->req, r->node, "setxattr", -ESTALE, NULL);
		return;
	}
	rule.path = r->text = mem_strn(p->paths.at[0].ptr, p->paths.at[0].len);
	r->ops = &next;
	request_call(r, client_set_rule(&rule));
}

static void present_answer(struct request *r, const void *reply)
{
	static const struct request_ops next = {
		"setxattr",
		NULL,
		path_answer,
		NULL,
	};
	const struct plan_write_reply *p = reply;

	r->ops = &next;
	request_call(r, client_paths(&p->attr.id, 1));
}

void xattr_virtual_set(fuse_req_t req, fuse_ino_t node, const char *name,
		       const char *value, size_t len)
{
	static const struct request_ops ops = {
		"setxattr",
		plan_ask,
		present_answer,
		NULL,
	};
	const enum write_type type =
		value ? write_type_named(value, len) : WRITE_INHERITED;
	struct request *r;

	if (kind_of(name) != XATTR_WRITE_TYPE) {
		fuse_reply_err(req, EPERM);
	} else if (value && type == WRITE_INHERITED) {
		fuse_reply_err(req, EINVAL);
	} else {
		r = request_new(req, &ops, node, NULL);
		r->kind = type;
		request_start(r);
	}
}
